/**
 * Decides whether a member should receive traffic, and whether a restart is safe. A serving member takes
 * traffic unless it turns its clients away (design/requests.md#sick-members). A restart is safe if every
 * partition that the member replicates has a quorum without the stopping member.
 */
import {
  type MemberApi,
  type MemberId,
  type MemberState,
  type MemberStatus,
  availabilityIn,
  localRegion,
} from "@kvorum/core";
import type { CertificateStatus } from "../tls/certificates.ts";

/** `traffic`: may clients be sent here? `restart`: would all keys stay available while a member is down? */
export type ReadyFor = "traffic" | "restart";

export interface Readiness {
  readonly ready: boolean;
  readonly for: ReadyFor;
  readonly member: string;
  readonly state: MemberState;
  /** Reasons why the member is not ready; empty when it is. `code` is stable, so programs may rely on it. */
  readonly missing: readonly {
    readonly code: "state" | "disk" | "quorum" | "unsteady" | "certificate" | "behind" | "warm-up";
    readonly text: string;
  }[];
  /** Peers that this member cannot reach, whether or not a quorum depends on them. */
  readonly unreachable: readonly {
    readonly id: number;
    readonly name: string;
    readonly state: string;
    readonly reason: string;
  }[];
}

const NAMES_SHOWN = 5;

/**
 * Computes the answer of `/readyz`. `certificate` is this member's certificate status, null without TLS.
 * `stopping` is the member whose restart is in question, and `leaving` are others that are about to stop.
 */
export function readiness(
  member: MemberApi,
  wanted: ReadyFor,
  certificate: CertificateStatus | null = null,
  stopping: MemberId = member.id,
  leaving: readonly MemberId[] = [],
): Readiness {
  const { name, state, peers, recovery, disk, maintenance } = member.status();
  const missing: Readiness["missing"][number][] = [];
  // A stalled disk does not block a restart, because the quorum check treats the member as down already.
  if (state === "stalled") {
    if (wanted === "traffic") missing.push({ code: "disk", text: `the disk has stalled: ${disk.stall}` });
  } else if (state !== "serving") {
    const text =
      recovery === "" ? `the member is ${state}; it is ready once its state is "serving"` : recovery;
    missing.push({ code: "state", text });
  }
  if (wanted === "traffic" && localRegion(member.topology).change !== undefined)
    missing.push({
      code: "state",
      text: "this region is not currently serving clients; see: kvorum region list",
    });
  for (const { id, name: starting } of member.topology.members)
    if ((wanted === "traffic") === (id === stopping) && member.isWarmingUp(id))
      missing.push({
        code: "warm-up",
        text: `${starting} is warming up and will accept clients in a few seconds`,
      });
  const gone = wanted === "restart" ? stopping : null;
  if (gone === member.id && certificate !== null) missing.push(...certificateBlockers(name, certificate));
  const turnsAway =
    wanted === "traffic" && member.topology.namespaces.some(({ id }) => member.routing.turnsAway(id));
  if (turnsAway || wanted === "restart") missing.push(...missingQuorums(member, gone, leaving));
  if (turnsAway && missing.every(({ code }) => code === "warm-up"))
    missing.push(
      member.routing.hasUnsteadyLinks
        ? { code: "unsteady", text: "this member or its links keep failing; see: kvorum status" }
        : { code: "quorum", text: "this member cannot reach enough of the other members" },
    );
  if (wanted === "traffic" && !member.users.isKnown && missing.every(({ code }) => code === "warm-up"))
    missing.push({ code: "state", text: "the member has not fetched the cluster's users yet" });
  if (gone !== null)
    missing.push(
      ...catchUpBlockers(member, name, maintenance, gone).map((text) => ({ code: "behind" as const, text })),
    );
  const unreachable = peers
    .filter(({ id }) => !member.reachable(id))
    .map(({ id, name: peer, state: link, reason }) => ({ id, name: peer, state: link, reason }));
  return { ready: missing.length === 0, for: wanted, member: name, state, missing, unreachable };
}

/** Like `readiness` for traffic, but also requires a local quorum for each of this member's partitions. */
export function missingAtStart(member: MemberApi): Readiness["missing"] {
  const { missing } = readiness(member, "traffic");
  return missing.some(({ code }) => code === "quorum")
    ? missing
    : [...missing, ...missingQuorums(member, null, [])];
}

/**
 * Reasons why the certificate files make a restart unsafe. A running member keeps its old certificate when
 * the files go bad, but a restarted member has only the files.
 */
function certificateBlockers(
  name: string,
  { problem, isUnchecked }: CertificateStatus,
): Readiness["missing"] {
  if (isUnchecked)
    return [{ code: "certificate", text: `${name} has not checked its new certificate files yet` }];
  if (problem === "") return [];
  return [
    {
      code: "certificate",
      text: `${name} would fail to restart with its current certificate files: ${problem}`,
    },
  ];
}

/**
 * Describes the members that are up but cannot yet tolerate losing `gone`: this member while it rebuilds its
 * Merkle trees, because it cannot repair or be repaired then, and those that still lack writes from an
 * earlier outage.
 */
function catchUpBlockers(
  member: MemberApi,
  name: string,
  { slotsUnknown, hints }: MemberStatus["maintenance"],
  gone: MemberId,
): string[] {
  const isRebuilding = slotsUnknown > 0 && gone !== member.id;
  const texts = isRebuilding ? [`${name} is rebuilding the Merkle trees of ${slotsUnknown} slots`] : [];
  for (const { target, references, copies, lastCode } of hints) {
    // Records that the target refuses for their content may never arrive, and must not hold up every restart.
    const isRefused = lastCode === "INVALID" || lastCode === "CLOCK";
    if (references + copies === 0 || target === gone || isRefused || !member.reachable(target)) continue;
    const behind = member.topology.members.find(({ id }) => id === target)?.name;
    texts.push(
      `${behind} has not yet received ${references + copies} missed ${references + copies === 1 ? "write" : "writes"} from ${name}; see: kvorum hints --watch`,
    );
  }
  return texts;
}

/**
 * Describes the namespaces in which a partition lacks a quorum, counting `gone` and `leaving` as down too.
 * One sentence per replication factor `n`.
 */
function missingQuorums(
  member: MemberApi,
  gone: MemberId | null,
  leaving: readonly MemberId[],
): Readiness["missing"] {
  const { topology } = member;
  const up = new Set(topology.members.map(({ id }) => id).filter((id) => member.reachable(id)));
  if (gone !== null) for (const id of [gone, ...leaving]) up.delete(id);
  // A restart must not make a quorum depend on an unsteady member.
  if (gone !== null) for (const id of up) if (member.routing.avoids(id)) up.delete(id);
  const availabilityOf = availabilityIn(topology, (id) => up.has(id));
  const region = topology.regions.length > 1 ? ` in ${localRegion(topology).name}` : "";
  const own = topology.namespaces.filter(({ id }) => availabilityOf(id).length > 0);
  return [...new Set(own.map(({ n }) => n))].flatMap((n) => {
    const group = own.filter((info) => info.n === n);
    const names = group.map(({ name }) => name);
    const held = availabilityOf(group[0]?.id ?? 0).filter(({ replicas }) => replicas.includes(member.id));
    const short = held.filter(({ spare }) => spare < 0);
    const needed = new Set(short.flatMap(({ replicas }) => replicas));
    const unavailable = topology.members.flatMap(({ id, name }) =>
      needed.has(id) && !up.has(id) ? name : [],
    );
    if (short.length === 0) return [];
    const shown = names.length > NAMES_SHOWN ? [...names.slice(0, NAMES_SHOWN), "..."] : names;
    const where = names.length === 1 ? `namespace ${names[0]}` : `namespaces ${shown.join(", ")}`;
    // This sentence has no counts: each member knows only its own, and the CLI merges equal sentences.
    const text =
      gone !== null
        ? `keys of ${where} would have no quorum${region} without ${unavailable.join(", ")}`
        : `${short.length} of ${held.length} partitions of ${where} have no quorum: this member cannot reach ${unavailable.join(", ")}`;
    return [{ code: "quorum" as const, text }];
  });
}
