/**
 * What a client has seen of a key, as it comes back in a token: claims (a causal context), and dots by themselves.
 * Dots are needed because a claim covers an actor up to a clock. A client that wrote beside a sibling of the same run has
 * seen his own dot, but not that sibling. (Dotted version vectors keep the same distinction.)
 */
import type { Bytes } from "../base/bytes.ts";
import { claimedOf, contextDots, contextMaxClock, isInRun } from "./causal-context.ts";
import { type Dot, type Version, sameDot } from "./dot.ts";
import { contextOf, isLiveVersion, versionsOf } from "./record.ts";
import { ENTRY_BYTES, readU32, readU64, writeEntry } from "./record-layout.ts";

export interface SeenContext {
  readonly claims: Bytes;
  /**
   * Of the values that were there: dots of 20 bytes each (member u32, start u64, clock u64), in order of clock, member and
   * start.
   */
  readonly dots: Bytes;
  /** The one dot is that of a delete: then nothing was there. */
  readonly isDeleted: boolean;
}

/** What the reader of a record (or of its head) has seen at `nowMs`: all of it. 0: before any of it expired. */
export function seenOf(record: Bytes | null, nowMs = 0): SeenContext {
  return { claims: contextOf(record), dots: dotTable(liveDots(record, nowMs)), isDeleted: false };
}

function liveDots(record: Bytes | null, nowMs: number): Dot[] {
  return versionsOf(record)
    .filter((version) => isLiveVersion(version, nowMs))
    .map(({ dot }) => dot);
}

/** What the author of a write with a context has seen: what the context covered, and his own dot. */
export function seenWith(seen: SeenContext, { dot, kind }: Pick<Version, "dot" | "kind">): SeenContext {
  return { claims: seen.claims, dots: dotTable([dot]), isDeleted: kind === "tombstone" };
}

/**
 * Whether the values that were seen are those that are there now, no more and no less. Deletes do not count: replicas forget
 * them. `shown`: of the record, what a reader would be shown.
 */
export function isAsSeen(shown: readonly Version[], seen: SeenContext, nowMs: number): boolean {
  const live = shown.filter((version) => isLiveVersion(version, nowMs)).map(({ dot }) => dot);
  const were = seen.isDeleted ? [] : contextDots(seen.dots);
  return live.length === were.length && live.every((dot) => were.some((other) => sameDot(dot, other)));
}

function dotTable(dots: readonly Dot[]): Bytes {
  const table = new Uint8Array(dots.length * ENTRY_BYTES);
  for (const [i, { member, start, clock }] of dots.entries())
    writeEntry(table, i * ENTRY_BYTES, member, start, clock);
  return table;
}

export function hasSeen(seen: SeenContext, { member, start, clock }: Dot): boolean {
  if (claimedOf(seen.claims, member, start) >= clock) return true;
  for (let at = 0; at < seen.dots.length; at += ENTRY_BYTES) {
    if (
      readU64(seen.dots, at + 12) === clock &&
      readU32(seen.dots, at) === member &&
      readU64(seen.dots, at + 4) === start
    ) {
      return true;
    }
  }
  return false;
}

/**
 * Whether a record's claims cover all that was seen, so that a write built on it can supersede all of it. What was written
 * before the clock `forgotten` and is not known any more is gone.
 */
export function knowsSeen(record: Bytes | null, seen: SeenContext, forgotten = 0): boolean {
  const context = contextOf(record);
  return contextDots(seen.dots).every(
    ({ member, start, clock }) =>
      clock < forgotten ||
      claimedOf(context, member, start) >= clock ||
      claimedOf(seen.claims, member, start) >= clock,
  );
}

/** The highest clock named anywhere in it. */
export function seenMaxClock(seen: SeenContext): number {
  return Math.max(contextMaxClock(seen.claims), contextMaxClock(seen.dots));
}

/** Whether foreign bytes are a table of dots in its one form. */
export function isDotTable(dots: Bytes): boolean {
  if (dots.length % ENTRY_BYTES !== 0) return false;
  let previous: Dot | null = null;
  for (const dot of contextDots(dots)) {
    if (!isInRun(dot.member, dot.start, dot.clock)) return false;
    if (previous !== null && compareDots(previous, dot) >= 0) return false;
    previous = dot;
  }
  return true;
}

function compareDots(a: Dot, b: Dot): number {
  return a.clock - b.clock || a.member - b.member || a.start - b.start;
}
