/** Builds the successor of a topology, with a later epoch, and checks the successors that peers send. */
import { assert } from "../../base/assert.ts";
import { bytesEqual } from "../../base/bytes.ts";
import { hex } from "../../base/utf8.ts";
import { DEFAULT_LIMITS, type Limits } from "../../model/limits.ts";
import {
  type MemberAddresses,
  type MemberId,
  type MemberInfo,
  addressText,
  isActive,
  memberOf,
  unknownAddresses,
} from "../../model/member.ts";
import {
  type NamespaceId,
  type NamespaceInfo,
  type NamespaceSettings,
  withSettings,
  SYSTEM_NAMESPACE,
  POLICIES,
} from "../../model/namespace.ts";
import {
  BACKUP_PREFIX,
  DELETED_NAMESPACES_MAX,
  type PreferenceList,
  type Topology,
} from "../../model/topology.ts";
import { readTopology } from "../../algorithms/ring/read-topology.ts";
import {
  fromAll,
  regionsServing,
  regionNames,
  regionsWith,
  withLists,
  automaticDeciders,
  firstDecision,
} from "../../algorithms/ring/regions.ts";
import { topologyViolation } from "../../algorithms/ring/topology-violation.ts";
import { policyNamed, topologyProblems } from "../../algorithms/ring/topology-problems.ts";
import { automaticDatabaseProblem, retiredAfter } from "./databases.ts";
import { namespacesAfter } from "./global-keys.ts";
import { type RegionalNamespaceSpec, listProblem, regionIdsOf, withInfo } from "./namespace-regions.ts";
import { printable, topologyDigest, withDigest } from "../../algorithms/ring/topology-text.ts";

export type NextTopology =
  | { readonly ok: true; readonly topology: Topology }
  | { readonly ok: false; readonly text: string };

/** Whether `member` is lost or no longer listed in the topology. Such a member stops. */
export function isGone(topology: Topology, member: MemberId): boolean {
  const info = memberOf(topology, member);
  return info === undefined || info.state === "lost";
}

/** A change without a vote skips more epochs than the abandoned members can have decided meanwhile. */
export const EPOCHS_SKIPPED = 1_000_000;

/** Whether `member` once belonged to the cluster, and has left it or was declared lost. */
export function wasRemoved(topology: Topology, member: MemberId): boolean {
  return member <= topology.lastMemberId && !isActive(memberOf(topology, member));
}

/**
 * Whether the topology in `text` has a higher epoch, but belongs to the other side of a split brain: it has
 * none of our active members, and keeps one that we have removed.
 */
export function isSplitFrom(topology: Topology, text: string): boolean {
  // The epoch of at least one side has jumped, and other texts need not be parsed.
  if (Number(EPOCH.exec(text.slice(0, EPOCH_WITHIN))?.[1]) < EPOCHS_SKIPPED) return false;
  const relation = relationOf(topology, text);
  const theirs = relation.kind === "newer" ? relation.topology.members.filter(isActive) : [];
  const isShared = ({ id, name }: MemberInfo): boolean =>
    !wasRemoved(topology, id) && memberOf(topology, id)?.name === name;
  return theirs.some(({ id }) => wasRemoved(topology, id)) && !theirs.some(isShared);
}

type Changes = Partial<
  Omit<Topology, "cluster" | "epoch" | "origin" | "digest" | "retiredDatabases" | "deletedNamespaces">
>;

/**
 * Returns `topology` with `changes` applied, for the next epoch or the given one. `changes.preferenceLists`
 * replaces only the lists of the region that the topology is seen from.
 */
export function followedBy(topology: Topology, changes: Changes, epoch = topology.epoch + 1): Topology {
  const retiredDatabases = retiredAfter(topology, changes.namespaces ?? topology.namespaces);
  const deletedNamespaces = deletedAfter(topology, changes.namespaces ?? topology.namespaces);
  const merged = {
    ...topology,
    ...changes,
    namespaces: namespacesAfter(topology, { ...topology, ...changes }),
    epoch,
    origin: originOf(topology),
    retiredDatabases,
    deletedNamespaces,
  };
  return withDigest({ ...merged, ...withLists(merged, merged.preferenceLists) });
}

function deletedAfter(
  topology: Topology,
  namespaces: readonly NamespaceInfo[],
): Topology["deletedNamespaces"] {
  const hasBackup = topology.readers.some(({ name }) => name.startsWith(BACKUP_PREFIX));
  if (!hasBackup || namespaces === topology.namespaces) return topology.deletedNamespaces;
  const kept = new Set(namespaces.map(({ id }) => id));
  const deleted = topology.namespaces.flatMap(({ id, name, policy }) =>
    kept.has(id) ? [] : { id, name, policy },
  );
  return [...topology.deletedNamespaces, ...deleted].slice(-DELETED_NAMESPACES_MAX);
}

/** A joining member's description of itself. */
export type MemberSpec = Omit<MemberInfo, "id" | "state">;

/**
 * Returns the next topology, with the member added; it holds no data until partitions move to it. Returns
 * null if it is a member already. A member may ask again because it missed the reply, lost its disk, or moved
 * to another machine with its configuration.
 */
export function withMember(topology: Topology, spec: MemberSpec, limits: Limits): NextTopology | null {
  const known = topology.members.find(({ name }) => name === spec.name);
  if (known?.state === "lost" || known?.state === "left") {
    const text = `member ${spec.name} was removed from the cluster but is still listed; give the new member a different name`;
    return { ok: false, text };
  }
  if (known !== undefined) {
    const isSame = known.host === spec.host && known.zone === spec.zone && known.region === spec.region;
    if (isSame || addressText(known.peer) === addressText(spec.peer)) return null;
    const text = `a member named ${spec.name} already exists, with host ${known.host}, zone ${known.zone} and region ${known.region}. If you are moving that member to another machine, change only its addresses. Otherwise, give the new member a different name`;
    return { ok: false, text };
  }
  const names = regionNames(topology);
  if (!names.includes(spec.region) && topology.announced?.name !== spec.region) {
    const name = printable(spec.region);
    const text = `${name} is not a region of this cluster, which has ${names.join(", ")}; add it with: kvorum region add ${name}`;
    return { ok: false, text };
  }
  const id = topology.lastMemberId + 1;
  const members = [...topology.members, { ...spec, id }];
  const { cluster, namespaces, preferenceLists } = topology;
  const lists = {
    cluster,
    members,
    namespaces,
    partitions: preferenceLists.length,
    maxFallbacks: 0,
    replicas: topology.replicas,
  };
  const [problem] = topologyProblems(lists, limits);
  if (problem !== undefined) return { ok: false, text: problem.text };
  return { ok: true, topology: followedBy(topology, { members, lastMemberId: id }) };
}

/** Marks a leaving member as `left`. Null if it is not leaving, or a preference list still names it. */
export function afterLeaving(topology: Topology, id: MemberId): Topology | null {
  const { members, preferenceLists } = topology;
  const has = ({ replicas, fallbacks, move }: PreferenceList) =>
    replicas.includes(id) || fallbacks.includes(id) || move?.member === id;
  const state = members.find((member) => member.id === id)?.state;
  if (state !== "leaving" || preferenceLists.some(has)) return null;
  const next = members.map((member) => (member.id === id ? { ...member, state: "left" as const } : member));
  return followedBy(topology, { members: next });
}

/**
 * Returns the next topology, with the namespace added, or the reason why it cannot be created. Unless a
 * majority of its regions decides, the first full region that `isUp` does.
 */
export function withNamespace(
  topology: Topology,
  spec: RegionalNamespaceSpec,
  limits: Limits,
  isUp: (region: string) => boolean = () => true,
): NextTopology {
  const { cluster, members, preferenceLists } = topology;
  const taken = topology.namespaces.find(({ name }) => name === spec.name);
  // A namespace that was lost with its regions may be created again, and then gets a new ID.
  const isLost = taken?.regions?.length === 0;
  const namespaces = topology.namespaces.filter((each) => each !== taken || !isLost);
  if (taken !== undefined && !isLost) {
    const where = regionsText(topology, taken);
    const hint =
      withSettings(taken, spec) === taken && taken.policy === spec.policy
        ? ""
        : "; to see what you can change, run: kvorum namespace set --help";
    const text = `namespace ${spec.name} already exists, with policy '${taken.policy}' and replication factor ${taken.n}${where}${hint}`;
    return { ok: false, text };
  }
  const conflict = databaseConflict(namespaces, spec);
  if (conflict !== null) return conflict;
  const refusal = spec.isAutomatic === true ? automaticDatabaseProblem(topology, spec.database ?? 0) : null;
  if (refusal !== null) return { ok: false, text: refusal };
  const lists = {
    cluster,
    members,
    partitions: preferenceLists.length,
    maxFallbacks: 0,
    replicas: topology.replicas,
  };
  const [problem] = topologyProblems({ ...lists, namespaces: [...namespaces, spec] }, limits);
  if (problem !== undefined) return { ok: false, text: problem.text };
  const numbers = [...new Set(namespaces.map(({ n }) => n))].toSorted((a, b) => a - b);
  // Only an existing n is allowed, because hash trees and preference lists are laid out for those.
  if (!numbers.includes(spec.n)) {
    const text = `replication factor ${spec.n} is not available; use one of the replication factors that the cluster was initialized with: ${numbers.join(" or ")}`;
    return { ok: false, text };
  }
  const id = topology.lastNamespaceId + 1;
  if (id === SYSTEM_NAMESPACE)
    return {
      ok: false,
      text: `a cluster can create at most ${id - 1} namespaces, including deleted ones; reuse an existing namespace`,
    };
  const created = withSettings(
    {
      id,
      name: spec.name,
      policy: policyNamed(spec.policy) ?? "siblings",
      n: spec.n,
      decision: firstDecision([]),
    },
    spec,
  );
  const regions = spec.regions && regionIdsOf(topology, spec.regions);
  const text = typeof regions === "object" ? listProblem(namespaces, spec.n, regions) : null;
  if (typeof regions === "string" || text !== null) return { ok: false, text: text ?? String(regions) };
  const placed = withFirstDecision(topology, regions === undefined ? created : { ...created, regions }, isUp);
  return {
    ok: true,
    topology: followedBy(topology, { namespaces: [...namespaces, placed], lastNamespaceId: id }),
  };
}

/** Names the deciding regions of a new namespace. */
function withFirstDecision(
  topology: Topology,
  info: NamespaceInfo,
  isUp: (region: string) => boolean,
): NamespaceInfo {
  if (POLICIES[info.policy].decidedBy === "each") return info;
  const majority = automaticDeciders(topology, info);
  if (majority.length > 1)
    return { ...info, decision: { ...firstDecision(majority), since: topology.epoch + 1 } };
  const serving = regionsServing(topology, info);
  const region = serving.find(({ name, isWitness }) => !isWitness && isUp(name)) ?? serving[0];
  assert(region !== undefined, "a new namespace is stored in a region that serves clients");
  return { ...info, decision: firstDecision([region.id]) };
}

/** Returns the next topology, in which the namespace has `settings`. Null if it has them already. */
export function withNamespaceSettings(
  topology: Topology,
  namespace: NamespaceId,
  settings: NamespaceSettings,
): NextTopology | null {
  const { namespaces } = topology;
  const info = namespaces.find(({ id }) => id === namespace);
  if (info === undefined) return { ok: false, text: "there is no such namespace" };
  const next = withSettings(info, settings);
  if (next === info) return null;
  return (
    databaseConflict(
      namespaces.filter((each) => each !== info),
      settings,
    ) ?? { ok: true, topology: followedBy(topology, { namespaces: withInfo(namespaces, next) }) }
  );
}

function databaseConflict(
  others: readonly NamespaceInfo[],
  { database = 0 }: NamespaceSettings,
): NextTopology | null {
  const { name } = others.find((each) => each.database === database) ?? {};
  if (name === undefined) return null;
  const text = `namespace ${name} already uses database number ${database}; nothing was changed; choose another number, or first run: kvorum namespace set ${name} --database none`;
  return { ok: false, text };
}

/** Whether an existing namespace has the name, policy, n, settings and regions that `spec` asks for. */
export function matchesSpec(topology: Topology, info: NamespaceInfo, spec: RegionalNamespaceSpec): boolean {
  const { name, policy, n, regions } = info;
  if (name !== spec.name || policy !== spec.policy || n !== spec.n || withSettings(info, spec) !== info)
    return false;
  if (regions === undefined || spec.regions === undefined) return regions === spec.regions;
  const requested = new Set(spec.regions);
  const stored = regionsWith(topology, info);
  return stored.length === requested.size && stored.every((region) => requested.has(region));
}

function regionsText(topology: Topology, info: NamespaceInfo): string {
  return info.regions === undefined ? "" : `, in ${regionsWith(topology, info).join(" and ")} only`;
}

/**
 * How a topology text relates to the local topology. `newer` and `older` are other epochs of this cluster.
 * `other` is a text of another cluster, a different text for the same epoch, or an invalid later topology;
 * for the last, `fault` says why.
 */
export type TopologyRelation =
  | { readonly kind: "same" | "older" }
  | { readonly kind: "other"; readonly fault?: string }
  | { readonly kind: "newer"; readonly topology: Topology };

const EPOCH = /\nepoch (\d+)\n(?:origin (\w+)\n)?/;
/** The lines with the epoch and the origin are within this many characters of a topology's text. */
const EPOCH_WITHIN = 200;

/** Compares a peer's topology text with `topology`. `text` is untrusted and may be any string. */
export function relationOf(topology: Topology, text: string): TopologyRelation {
  // Most received texts are for the current epoch, which is faster to detect by digest than by parsing.
  const [, epoch = NaN, origin] = EPOCH.exec(text.slice(0, EPOCH_WITHIN)) ?? [];
  if (Number(epoch) === topology.epoch && bytesEqual(topologyDigest(text), topology.digest))
    return { kind: "same" };
  // An older text is never used, so skip parsing it. A starting member gets one from each peer.
  if (Number(epoch) < topology.epoch && origin === originOf(topology)) return { kind: "older" };
  const addressesOf = (member: MemberId): MemberAddresses =>
    memberOf(topology, member) ?? unknownAddresses(member);
  const before = ([] as PreferenceList[]).concat(
    ...fromAll(topology).map(({ preferenceLists }) => preferenceLists),
  );
  const theirs = readTopology(text, addressesOf, before);
  if (theirs === null || originOf(theirs) !== originOf(topology) || theirs.epoch === topology.epoch)
    return { kind: "other" };
  if (theirs.epoch < topology.epoch) return { kind: "older" };
  const fault = successorViolation(topology, theirs);
  return fault === null ? { kind: "newer", topology: theirs } : { kind: "other", fault };
}

/**
 * Returns why a member that uses `topology` must not adopt `next`, or null if it may. Uses the default limits
 * and not the configured ones, so that all members reach the same result.
 */
export function successorViolation(topology: Topology, next: Topology): string | null {
  const fault = topologyViolation(next, DEFAULT_LIMITS, topology);
  if (fault !== null) return fault;
  if (next.cluster !== topology.cluster) return `it belongs to cluster ${next.cluster}`;
  // Hash trees have digests only for the numbers of replicas that the cluster was formed with.
  const odd = next.namespaces.find(({ n }) => !topology.namespaces.some((known) => known.n === n));
  if (odd !== undefined)
    return `namespace ${odd.name} has replication factor ${odd.n}, but must use that of an existing namespace`;
  // Stored records name their namespace by its ID, so an ID is never given to another one.
  const changed = topology.namespaces.find(({ id, name, policy, n }) =>
    next.namespaces.some(
      (now) =>
        now.id === id &&
        (now.name !== name || ![now.policy, now.formerPolicy].includes(policy) || now.n !== n),
    ),
  );
  return changed === undefined
    ? null
    : `it changes the name, policy or replication factor of namespace ${changed.name}`;
}

/** Identifies the cluster by the digest of its first topology, because another cluster may share its name. */
function originOf({ origin, digest }: Topology): string {
  return origin === "" ? hex(digest) : origin;
}
