/** Estimates the data loss from abandoning several members. */
import { POLICIES } from "@kvorum/core";
import { MAJORITY_REGIONS_MIN } from "@kvorum/core/for-clients";
import type { AdminAnswers } from "@kvorum/server/admin-answers";
import { type Decision, type Placement, canVote, hasMajority } from "@kvorum/server/findings/deciders";
import { usage } from "../shell/failure.ts";

export interface Loss {
  readonly partitions: number;
  /** Number of partitions that would have no replica left. */
  readonly gone: number;
  /** Number of partitions left with some replicas but no quorum, until other members have copied them. */
  readonly withoutQuorum: number;
  /** Number of additional hosts needed before every key can have all its replicas again. */
  readonly hostsMissing: number;
  readonly hasOtherRegions: boolean;
}

/** Computes the loss if the members in `names` are abandoned, from the `rings` of their regions. */
export function lossOf(
  rings: readonly AdminAnswers["RING"][],
  members: AdminAnswers["MEMBERS"],
  names: readonly string[],
): Loss {
  const lost = names.map((name) => {
    const member = members.find((each) => each.name === name);
    if (member === undefined)
      throw usage(`there is no member ${name}`, "list the members with: kvorum members");
    return member.id;
  });
  const left = rings.flatMap(({ ranges, replicas }) =>
    ranges.map((range) => ({
      partitions: range.lastPartition - range.firstPartition + 1,
      replicas: range.replicas.filter((id) => !lost.includes(id)).length,
      majority: Math.floor(replicas / 2) + 1,
    })),
  );
  const countOf = (matches: (range: (typeof left)[number]) => boolean): number =>
    left.reduce((sum, range) => sum + (matches(range) ? range.partitions : 0), 0);
  const hostsMissingIn = (ring: (typeof rings)[number]): number => {
    const own = new Set(ring.members.map(({ id }) => id));
    const staying = members.filter(
      ({ id, state }) => own.has(id) && state === "active" && !lost.includes(id),
    );
    return Math.max(0, ring.replicas - new Set(staying.map(({ host }) => host)).size);
  };
  return {
    partitions: countOf(() => true),
    hostsMissing: rings.reduce((sum, ring) => sum + hostsMissingIn(ring), 0),
    hasOtherRegions:
      new Set(members.flatMap(({ region, state }) => (state === "lost" ? [] : region))).size > 1,
    gone: countOf(({ replicas }) => replicas === 0),
    withoutQuorum: countOf(({ replicas, majority }) => replicas > 0 && replicas < majority),
  };
}

export function lossLines(
  names: readonly string[],
  { partitions, gone, withoutQuorum, hostsMissing, hasOtherRegions }: Loss,
): string[] {
  const lines = [
    [
      withoutQuorum,
      `${withoutQuorum} of ${partitions} partitions would have no quorum: reads would fail until those partitions are re-replicated.`,
    ],
    [
      hostsMissing,
      `Too few hosts would remain: keys would be under-replicated until you add members on ${hostsMissing} more ${hostsMissing === 1 ? "host" : "hosts"}.`,
    ],
  ] as const;
  const lastCopies =
    gone === 0
      ? `All ${partitions} partitions have another replica.`
      : `${gone} of ${partitions} partitions have no other replica${hasOtherRegions ? " in their region: their keys would be lost, unless another region stores them" : ": their keys would be lost"}.`;
  return [
    `${names.join(", ")} would be permanently barred from rejoining, even with intact disks. Acknowledged writes that no other member has would be lost, including changes of users and passwords. The remaining members cannot count those writes.`,
    ...(partitions === 0 ? [] : [lastCopies]),
    ...lines.filter(([count]) => count > 0).map(([, line]) => line),
  ];
}

/** Describes what happens to namespaces when a region loses all members, and warns if none can vote. */
export function decisionLines(
  names: readonly string[],
  members: AdminAnswers["MEMBERS"],
  { namespaces, deciders }: Placement,
): string[] {
  const others = members.filter(
    ({ name, state }) => !names.includes(name) && state !== "lost" && state !== "left",
  );
  const isLeft = (region: string): boolean => others.some((member) => member.region === region);
  const fateOf = ({ decides, before }: Decision): "untouched" | "kept" | "restarted" => {
    const seats = before.length > 0 ? before : decides;
    if (seats.every((seat) => seat === null || isLeft(seat))) return "untouched";
    return hasMajority(seats, isLeft) ? "kept" : "restarted";
  };
  const isLost = (regions: readonly string[]): boolean => regions.length > 0 && !regions.some(isLeft);
  const outcomeOf = (each: Placement["namespaces"][number]): string => {
    const fate = isLost(each.regions ?? []) ? "lost" : fateOf(each);
    return fate === "kept" && POLICIES[each.policy].hasPlainWrites ? "keptExceptPlain" : fate;
  };
  const lines = Object.entries({
    lost: "No other region stores these namespaces, so they would be lost",
    restarted:
      "A lock could be granted twice, because the region that takes over conditional writes (such as SET NX) may lack the latest ones. The affected namespaces are",
    kept: "Most of the regions that vote on these namespaces' writes would remain, so the namespaces would lose no acknowledged write",
    keptExceptPlain:
      "These namespaces would lose no acknowledged conditional write, but any SET, DEL, or EXPIRE of a plain key that has not been replicated",
  }).flatMap(([fate, text]) => {
    const some = namespaces.filter((each) => outcomeOf(each) === fate);
    return some.length === 0 ? [] : `${text}: ${some.map(({ name }) => name).join(", ")}.`;
  });
  const reduced = namespaces.filter(
    (each) =>
      fateOf(each) === "kept" &&
      each.decides.filter((seat) => seat !== null && isLeft(seat)).length < MAJORITY_REGIONS_MIN,
  );
  if (reduced.length > 0)
    lines.push(
      `Until you add a region, these namespaces might not survive the loss of another one: ${reduced.map(({ name }) => name).join(", ")}.`,
    );
  if (fateOf(deciders.system) === "restarted")
    lines.push("The most recent changes to ACL users could be lost.");
  if (!canVote(deciders, (voter) => others.some(({ name, reachable }) => name === voter && reachable)))
    lines.push(
      "Too few members are left to approve this change, so a single member would apply it without a vote. All remaining members must be running. If the missing members are only partitioned, they may keep operating as a second cluster, whose changes will be lost.",
    );
  return lines;
}
