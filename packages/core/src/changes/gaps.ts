/**
 * Computes which acknowledged writes a reader of a region's journals may have missed (design/backup.md#gaps).
 *
 * A member is *blind* for the time of which its journal has not been read: since its last page, and during a
 * *hole*, whose entries are permanently lost. A write that a majority has acknowledged is in two journals, so
 * one blind member does no harm. A *gap* is a time in which two members that share a partition are blind
 * within the margin (`marginMsOf`) of each other. With one replica, one member is enough. A gap with a hole
 * on both sides is permanent. Others close when the members are read again.
 *
 * A moment has two readings. Its `stamp`, from the hybrid clock, decides whether periods overlap. Its `ms` is
 * the time that users see, and is kept as the member reported it: only a `ClockTimeline` can tell later
 * whether that clock was wrong.
 *
 * A gap is therefore dated only when the archive is read. A time that had been corrected for a wrong step
 * could not be recovered.
 */
import { assert } from "../base/assert.ts";
import type { MemberId } from "../model/member.ts";
import type { NamespaceId } from "../model/namespace.ts";
import type { JournalTime } from "../ports/journal-tail.ts";

/** A time or stamp that is infinitely far in the future. */
export const NEVER = Number.MAX_SAFE_INTEGER;

/** Readings of the cluster's time that contradict each other by more than this show a clock step. */
export const CLOCK_STEP_MS = 1_000;

/** The moment before all others. */
export const BEGINNING: JournalTime = { stamp: 0, ms: 0 };

/** The `namespace` of a gap that affects all of them. IDs begin at 1. */
export const ALL_NAMESPACES: NamespaceId = 0;

/** Writes acknowledged from `from` until `toStamp` may be missing, but are in any later snapshot. */
export interface CoverageGap {
  readonly namespace: NamespaceId;
  readonly from: JournalTime;
  readonly toStamp: number;
}

/** A time in which a member is blind. */
export interface BlindPeriod {
  readonly member: MemberId;
  readonly from: JournalTime;
  readonly toStamp: number;
}

/** The facts that decide whether blind periods are gaps. */
export interface GapRules {
  /** The margin, as a difference of stamps. */
  readonly margin: number;
  /** The last stamp at which two members may have shared a partition, or one member may have held any. */
  readonly sharedUntil: (one: MemberId, other: MemberId) => number;
  /** The namespaces whose keys may have had only one replica at `stamp` or later. */
  readonly unreplicatedSince: (stamp: number) => readonly NamespaceId[];
  /** No new gap can arise before `settled`, except within the gaps in `unsettled`. */
  readonly settled: JournalTime;
  readonly unsettled: readonly CoverageGap[];
}

/** The gaps that a blind period causes, alone or together with one of `others`. */
export function gapsOf(rules: GapRules, one: BlindPeriod, others: readonly BlindPeriod[]): CoverageGap[] {
  const { member, from, toStamp } = one;
  const hasData = rules.sharedUntil(member, member) + rules.margin >= from.stamp;
  const alone = hasData ? rules.unreplicatedSince(from.stamp) : [];
  return [...alone.map((namespace) => ({ namespace, from, toStamp })), ...gapsBetween(rules, one, others)];
}

/** The gaps that are caused by the `unread` ends of the journals, and so may still close. */
export function openGapsOf(
  rules: GapRules,
  unread: readonly BlindPeriod[],
  holes: readonly BlindPeriod[],
): CoverageGap[] {
  const open = unread.toSorted((a, b) => a.from.stamp - b.from.stamp);
  const gaps = open.flatMap((one) => gapsBetween(rules, one, holes));
  // An endless gap of all namespaces contains those that begin later on both clocks, so most pairs need no
  // comparison.
  let endlessMs = NEVER;
  for (const [at, one] of open.entries()) {
    if (one.from.ms >= endlessMs) continue;
    for (const gap of gapsOf(rules, one, open.slice(0, at))) {
      gaps.push(gap);
      if (gap.namespace === ALL_NAMESPACES) endlessMs = Math.min(endlessMs, gap.from.ms);
    }
  }
  return gaps;
}

function gapsBetween(rules: GapRules, one: BlindPeriod, others: readonly BlindPeriod[]): CoverageGap[] {
  return others.flatMap((other) => {
    const from = later(one.from, other.from);
    // The second acknowledgment of a write comes at most the margin after the first.
    const toStamp = Math.min(
      Math.max(one.toStamp, other.toStamp),
      Math.min(one.toStamp, other.toStamp) + rules.margin,
    );
    const isGap =
      one.member !== other.member &&
      from.stamp <= toStamp &&
      from.stamp <= rules.sharedUntil(one.member, other.member) + rules.margin;
    return isGap ? unsettledParts(rules, { namespace: ALL_NAMESPACES, from, toStamp }) : [];
  });
}

/** The parts of a gap that no checkpoint has shown to be complete. */
function unsettledParts({ settled, unsettled }: GapRules, gap: CoverageGap): CoverageGap[] {
  if (gap.from.ms >= settled.ms) return [gap];
  const earlier = unsettled.map(({ from, toStamp }) => ({
    ...gap,
    from: gap.from.ms < from.ms ? later(gap.from, from) : gap.from,
    toStamp: Math.min(gap.toStamp, toStamp),
  }));
  return [
    ...earlier.filter(({ from, toStamp }) => from.stamp <= toStamp),
    { ...gap, from: later(gap.from, settled) },
  ];
}

export function isEndless({ toStamp }: CoverageGap): boolean {
  return toStamp === NEVER;
}

/** The permanent gaps that stand for deleted namespaces. Each begins when the deletion was noticed. */
export function deletionsIn(gaps: readonly CoverageGap[]): CoverageGap[] {
  return gaps.filter(isEndless);
}

/** The time until which all writes of a namespace are known, given a snapshot from `snapshotStamp`. */
export function completeUntil(
  gaps: readonly CoverageGap[],
  namespace: NamespaceId,
  snapshotStamp: number,
  timeOf = ({ ms }: JournalTime): number => ms,
): number {
  return gaps.reduce(
    (untilMs, gap) =>
      gap.toStamp >= snapshotStamp && (gap.namespace === ALL_NAMESPACES || gap.namespace === namespace)
        ? Math.min(untilMs, timeOf(gap.from))
        : untilMs,
    NEVER,
  );
}

/**
 * Merges overlapping gaps. A bounded gap is not merged with an unbounded one, because its end would be lost,
 * and neither are two gaps if the clocks disagree on which begins first.
 */
export function joined(gaps: readonly CoverageGap[]): CoverageGap[] {
  const kindOf = (gap: CoverageGap): number => 2 * gap.namespace + (isEndless(gap) ? 1 : 0);
  const result: CoverageGap[] = [];
  const compare = (a: CoverageGap, b: CoverageGap): number =>
    kindOf(a) - kindOf(b) || a.from.stamp - b.from.stamp || a.from.ms - b.from.ms;
  for (const gap of gaps.toSorted(compare)) {
    const last = result.at(-1);
    if (
      last === undefined ||
      kindOf(last) !== kindOf(gap) ||
      last.toStamp < gap.from.stamp ||
      gap.from.ms < last.from.ms
    )
      result.push(gap);
    else result[result.length - 1] = { ...last, toStamp: Math.max(last.toStamp, gap.toStamp) };
    const { from, toStamp } = result.at(-1) ?? gap;
    assert(from.ms <= gap.from.ms && gap.toStamp <= toStamp, "merging gaps never shortens a gap");
  }
  return result;
}

/** Updates a moment with a newer reading. The time may go back, if the clock was stepped. */
export function advanced(known: JournalTime, reading: JournalTime): JournalTime {
  const isStepped = reading.stamp > 0 && reading.ms < known.ms - CLOCK_STEP_MS;
  return {
    stamp: Math.max(known.stamp, reading.stamp),
    ms: isStepped ? reading.ms : Math.max(known.ms, reading.ms),
  };
}

function later(one: JournalTime, other: JournalTime): JournalTime {
  return one.stamp <= other.stamp ? advanced(one, other) : advanced(other, one);
}
