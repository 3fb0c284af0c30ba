/**
 * Quorums of several regions: a majority of the regions, each by a majority of its own electorate. Two such quorums have a region in
 * common, and in it a member (Kumar, "Hierarchical Quorum Consensus", 1991). See ADR 90.
 */
import type { MemberId } from "../../model/member.ts";
import type { Electorate } from "../../model/topology.ts";
import { QUORUM, replicasNeeded } from "./needed.ts";
import { QuorumPoll, type QuorumTally } from "./poll.ts";

/** Whether `holds` is true for more than half of `items`. */
export function holdsForMajority<T>(items: readonly T[], holds: (item: T) => boolean): boolean {
  return items.filter((item) => holds(item)).length > items.length / 2;
}

/** The number of members that make a majority of one region. The empty electorate of a lost region has none. */
export function majorityOf({ members, extra }: Electorate): number {
  return members.length > extra ? replicasNeeded(QUORUM, members.length, extra) : Infinity;
}

/** Whether the members for which `counts` is true are a quorum of these regions. */
export function hasQuorum(regions: readonly Electorate[], counts: (member: MemberId) => boolean): boolean {
  return holdsForMajority(
    regions,
    (region) => region.members.filter((member) => counts(member)).length >= majorityOf(region),
  );
}

/**
 * Chooses a quorum of these regions to read from, or returns null if there is none. Members that are `chosen` already come first,
 * and then those with the lowest `cost`. A cost of Infinity excludes a member.
 */
export function cheapestQuorum(
  regions: readonly Electorate[],
  chosen: ReadonlySet<MemberId>,
  cost: (member: MemberId) => number,
): MemberId[] | null {
  const isAble = (member: MemberId): boolean => cost(member) < Infinity;
  if (!hasQuorum(regions, isAble)) return null;
  const byPreference = (a: MemberId, b: MemberId): number =>
    Number(chosen.has(b)) - Number(chosen.has(a)) || cost(a) - cost(b);
  return regions
    .filter((region) => hasQuorum([region], isAble))
    .map((region) => region.members.filter(isAble).sort(byPreference).slice(0, majorityOf(region)))
    .sort((a, b) => byPreference(a.at(-1) ?? 0, b.at(-1) ?? 0))
    .slice(0, Math.floor(regions.length / 2) + 1)
    .flat();
}

export function tallyOf(regions: readonly Electorate[]): QuorumTally {
  const polls = regions.map((region) => new QuorumPoll(region.members, majorityOf(region)));
  return polls.length === 1 && polls[0] !== undefined ? polls[0] : new RegionsPoll(polls);
}

/** Passes each answer to the polls of all regions, which ignore members that are not theirs. */
class RegionsPoll implements QuorumTally {
  readonly #polls: readonly QuorumPoll[];

  constructor(polls: readonly QuorumPoll[]) {
    this.#polls = polls;
  }

  reset(): void {
    for (const poll of this.#polls) poll.reset();
  }

  ask(replica: MemberId): void {
    for (const poll of this.#polls) poll.ask(replica);
  }

  onSuccess(replica: MemberId): void {
    for (const poll of this.#polls) poll.onSuccess(replica);
  }

  onFailure(replica: MemberId, isCorrupt: boolean): void {
    for (const poll of this.#polls) poll.onFailure(replica, isCorrupt);
  }

  wasAsked(replica: MemberId): boolean {
    return this.#polls.some((poll) => poll.wasAsked(replica));
  }

  isAwaited(replica: MemberId): boolean {
    return this.#polls.some((poll) => poll.isAwaited(replica));
  }

  hasPositiveReply(replica: MemberId): boolean {
    return this.#polls.some((poll) => poll.hasPositiveReply(replica));
  }

  get isReached(): boolean {
    return holdsForMajority(this.#polls, ({ isReached }) => isReached);
  }

  get isLost(): boolean {
    return !holdsForMajority(this.#polls, ({ isLost }) => !isLost);
  }

  get needsMore(): boolean {
    return !holdsForMajority(this.#polls, ({ needsMore }) => !needsMore);
  }

  get lastCorrupt(): MemberId {
    return this.#polls.find(({ lastCorrupt }) => lastCorrupt !== 0)?.lastCorrupt ?? 0;
  }
}
