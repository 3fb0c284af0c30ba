/**
 * In a handover, the members of some regions fetch all writes that others have acknowledged: before they
 * decide conditional writes in their place, before they first serve clients, or before the other region
 * leaves. The topology records the regions and the members that are ready, so any member may crash at any
 * moment. `membership/moves/handover-sync.ts` compares the data.
 */
import type { MemberId } from "../../model/member.ts";
import {
  type DecidingRegions,
  type NamespaceId,
  type NamespaceInfo,
  decidesByMajority,
} from "../../model/namespace.ts";
import type { Epoch, Region, RegionChange, RegionId, Topology } from "../../model/topology.ts";
import { holdsForMajority } from "../../algorithms/quorum/regions.ts";
import { fencedIn, involves, listsOfAll, systemNamespaceOf } from "../../algorithms/ring/regions.ts";
import { mapDecisions, withAutomaticDecisions } from "./decisions.ts";
import { lostAmong } from "./lost-replicas.ts";
import { withCleanupStarted } from "./namespace-region-change.ts";
import { regionGone } from "./region-change.ts";
import { followedBy } from "./succession.ts";

/** Regions of which a majority has every acknowledged write, each at a majority of its replicas. */
export interface HandoverSources {
  readonly from: readonly RegionId[];
  /** Those of `from` that do not count toward that majority. See `DecidingRegions.damaged`. */
  readonly damaged: readonly RegionId[];
  /** Number of each partition's replicas that hold the data. */
  readonly n: number;
  /** Whether `from` is giving up the data. Then all its replicas must be compared, not only a majority. */
  readonly isLast: boolean;
}

export interface Handover extends HandoverSources {
  /** The decision or the data of the namespace `id`, or all data of the added or removed region `id`. */
  readonly subject: "decision" | "namespace" | "region";
  readonly id: number;
  /** Uniquely identifies the handover among all past and present ones. */
  readonly name: string;
  readonly to: readonly RegionId[];
  /**
   * The epoch in which the handover began. From this epoch on, the replicas in `from` either
   * reject requests routed earlier, or replicate new writes to `to`.
   */
  readonly since: Epoch;
  readonly ready: readonly MemberId[];
  /** True for a region that leaves while it is still needed for a takeover, which comes first. */
  readonly isDeferred: boolean;
}

function nameOf(subject: Handover["subject"], id: NamespaceId, { since }: { readonly since: Epoch }): string {
  return `${subject} ${id} ${since}`;
}

/** Every decision, with the ID and the replica count of its namespace. */
export function decisionsOf(
  topology: Topology,
): readonly (DecidingRegions & Pick<NamespaceInfo, "id" | "n">)[] {
  return [...topology.namespaces, systemNamespaceOf(topology)].map(({ id, n, decision }) => ({
    ...decision,
    id,
    n,
  }));
}

export function handoversOf(topology: Topology): readonly Handover[] {
  const { namespaces, regions, replicas } = topology;
  const decisions = decisionsOf(topology);
  const takeovers = decisions.flatMap((decision) => {
    const { id, regions: to, from, damaged = [], since, ready = [], n } = decision;
    if (from === undefined) return [];
    return {
      subject: "decision" as const,
      id,
      name: nameOf("decision", id, decision),
      from,
      to,
      damaged,
      since,
      n,
      ready,
      isLast: false,
      isDeferred: false,
    };
  });
  const namespaceChanges = namespaces.flatMap(({ id, change, n, decision }) => {
    if (change === undefined || change.kind === "deleting") return [];
    const isDeferred = change.kind === "leaving" && involves(decision, change.region);
    return { ...copyOf("namespace", id, change.region, { ...change, kind: change.kind }, n), isDeferred };
  });
  const regionChanges = regions.flatMap(({ id, change }) => {
    if (change === undefined) return [];
    const isDeferred = change.kind === "leaving" && decisions.some((decision) => involves(decision, id));
    return { ...copyOf("region", id, id, change, replicas), isDeferred };
  });
  return [...takeovers, ...namespaceChanges, ...regionChanges];
}

function copyOf(
  subject: Handover["subject"],
  id: number,
  region: RegionId,
  { kind, other, since, ready }: RegionChange,
  n: number,
): Handover {
  const isLast = kind === "leaving";
  const [from, to] = isLast ? [region, other] : [other, region];
  const name = nameOf(subject, id, { since });
  return {
    subject,
    id,
    name,
    from: [from],
    to: [to],
    damaged: [],
    since,
    n,
    ready,
    isLast,
    isDeferred: false,
  };
}

/**
 * The regions of which a quorum has the latest votes of `region` under this decision. In a takeover those are
 * the old regions. If `region` is the only old one, only the new regions can have its votes, which they have
 * cast too in joint quorums.
 */
export function fellowVoters(
  { regions, from = regions }: DecidingRegions,
  region: RegionId,
): readonly RegionId[] {
  return from.length === 1 && from[0] === region ? regions : from;
}

/** Whether `region` is one of several whose acceptors have the latest votes under this decision. */
export function votesWithOthers(decision: DecidingRegions, region: RegionId): boolean {
  const voters = fellowVoters(decision, region);
  return voters.length > 1 && voters.includes(region);
}

/**
 * Whether a member of region `to` copies the acceptor rows under this decision from members of region `from`:
 * in a takeover, and while it recovers if both regions vote.
 */
export function copiesRows(
  decision: DecidingRegions,
  from: RegionId,
  to: RegionId,
  isRecovering: boolean,
): boolean {
  if (decision.from?.includes(from) === true && decision.regions.includes(to)) return true;
  return isRecovering && votesWithOthers(decision, to) && fellowVoters(decision, to).includes(from);
}

/** Returns the decisions for which `copiesRows` holds, each by its `since`. */
export function decisionsToCopy(
  topology: Topology,
  from: RegionId,
  to: RegionId,
  isRecovering: boolean,
): Epoch[] {
  return decisionsOf(topology)
    .filter((decision) => copiesRows(decision, from, to, isRecovering))
    .map(({ since }) => since);
}

/** Returns the handovers in which the region that the topology is seen from receives data. */
export function takenOver(topology: Topology): readonly Handover[] {
  return handoversOf(topology).filter(({ to }) => to.includes(topology.region));
}

/**
 * Returns the handovers that wait for members of the region that the topology is seen from: those in which it
 * receives data, and those in which it leaves, since its members must be ready before they are compared.
 */
export function awaitedHere(topology: Topology): readonly Handover[] {
  const { region } = topology;
  return handoversOf(topology).filter(
    ({ to, from, isLast }) => to.includes(region) || (isLast && from.includes(region)),
  );
}

/** The first `n` replicas of a partition in a region; none if the region is lost. */
export function replicasIn(
  { regions }: Topology,
  region: RegionId,
  partition: number,
  n: number,
): readonly MemberId[] {
  return regions.find(({ id }) => id === region)?.preferenceLists[partition]?.replicas.slice(0, n) ?? [];
}

/** Whether the `isCopied` replicas together have every write to the partition that `sources` acknowledged. */
export function coversQuorum(
  topology: Topology,
  { from, damaged, n, isLast }: HandoverSources,
  partition: number,
  isCopied: (replica: MemberId) => boolean,
): boolean {
  const isCovered = (region: RegionId): boolean =>
    !damaged.includes(region) && holdsForMajority(replicasIn(topology, region, partition, n), isCopied);
  return !isLast && holdsForMajority(from, isCovered);
}

/** The members that are ready in a handover, or null when it is complete. */
type Progress = readonly MemberId[] | null;

/** Marks `member` as ready in the named handovers. Null if it is ready already, or they are over. */
export function withReady(topology: Topology, member: MemberId, names: readonly string[]): Topology | null {
  const { regions, epoch } = topology;
  const progress = new Map<string, Progress>();
  for (const handover of awaitedHere(topology).filter(({ name }) => names.includes(name))) {
    const ready = [...new Set([...handover.ready, member])].toSorted((a, b) => a - b);
    if (isComplete(topology, { ...handover, ready })) progress.set(handover.name, null);
    else if (ready.length > handover.ready.length) progress.set(handover.name, ready);
  }
  if (progress.size === 0) return null;
  const progressOf = ({ id, change }: Region): Progress | undefined =>
    change && progress.get(nameOf("region", id, change));
  const gone = regions.find((region) => region.change?.kind === "leaving" && progressOf(region) === null);
  if (gone !== undefined) return regionGone(topology, gone);
  const { namespaces, systemDecision } = mapDecisions(topology, (decision, { id }) =>
    decisionAfter(decision, progress.get(nameOf("decision", id, decision))),
  );
  const after = { ...topology, regions: regions.map((region) => regionAfter(region, progressOf(region))) };
  // In joint quorums, ballots carry the highest fencing epoch of all regions. It must not fall afterward.
  const endsJointQuorums = [...topology.namespaces, systemNamespaceOf(topology)].some(
    (info) => decidesByMajority(info) && progress.get(nameOf("decision", info.id, info.decision)) === null,
  );
  const lists = listsOfAll(after, ({ preferenceLists }) =>
    endsJointQuorums ? fencedIn(preferenceLists, epoch + 1) : preferenceLists,
  );
  return withAutomaticDecisions(
    followedBy(topology, {
      ...lists,
      systemDecision,
      namespaces: namespaces.map((info) =>
        namespaceAfter(
          info,
          info.change && progress.get(nameOf("namespace", info.id, info.change)),
          epoch + 1,
        ),
      ),
    }),
  );
}

function decisionAfter(decision: DecidingRegions, ready: Progress | undefined): DecidingRegions {
  const { regions, since, actorEpoch } = decision;
  if (ready === undefined) return decision;
  return ready === null ? { regions, since, actorEpoch } : { ...decision, ready };
}

function namespaceAfter(info: NamespaceInfo, ready: Progress | undefined, epoch: Epoch): NamespaceInfo {
  const { change, ...rest } = info;
  if (change === undefined || ready === undefined) return info;
  if (ready !== null) return { ...info, change: { ...change, ready } };
  return change.kind === "leaving" ? withCleanupStarted(info, change.region, epoch) : rest;
}

function regionAfter(each: Region, ready: Progress | undefined): Region {
  const { change, ...region } = each;
  if (change === undefined || ready === undefined) return each;
  return ready === null ? region : { ...region, change: { ...change, ready } };
}

/**
 * Whether a quorum of each partition's receivers is ready. Where lost members leave a region no majority, all
 * the others have to be ready instead: the members that replace the lost ones will copy from them.
 */
export function isComplete(topology: Topology, { to, n, ready }: Handover): boolean {
  const lost = lostAmong(topology.members);
  const isReady = new Set(ready);
  return topology.preferenceLists.every((_, partition) =>
    holdsForMajority(to, (region) => {
      const replicas = replicasIn(topology, region, partition, n);
      const areAllReady = replicas.length > 0 && replicas.every((id) => isReady.has(id) || lost.has(id));
      return areAllReady || holdsForMajority(replicas, (id) => isReady.has(id));
    }),
  );
}
