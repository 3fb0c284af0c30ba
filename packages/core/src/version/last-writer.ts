/**
 * The policy `lww`: of concurrent versions the last one stays. The others go, but their dots stay claimed, so that they cannot
 * come back; the caller logs them in the conflict ledger before it stores the result.
 *
 * Plain writes are ordered by their clocks, and a conditional write stands directly after its base. This joins like any other merge
 * because the last of all versions that two records claim is never superseded: a write stands after everything its author had
 * seen. So whatever the order, the same version is left.
 */
import type { Bytes } from "../base/bytes.ts";
import { contextDots } from "./causal-context.ts";
import { type Version, compareStamps, stampOf } from "./dot.ts";
import { contextOf, encodeRecord, isLiveVersion, versionsOf } from "./record.ts";
import { ENTRY_BYTES, writeEntry } from "./record-layout.ts";
import { type SeenContext, seenOf } from "./seen-context.ts";

/** The versions of a record or head, the winner last. Ties stay in the order of their dots. */
export function rankedVersions(record: Bytes | null): Version[] {
  return versionsOf(record).sort((a, b) => compareStamps(a.base ?? stampOf(a.dot), b.base ?? stampOf(b.dot)));
}

/** The last version of a record or head; null: none. */
export function winnerOf(record: Bytes | null): Version | null {
  return rankedVersions(record).at(-1) ?? null;
}

/** The winner of a record or head, if it is a value that has not expired: what a reader goes by. */
export function liveWinnerOf(record: Bytes | null, nowMs: number): Version | null {
  const winner = winnerOf(record);
  return winner !== null && isLiveVersion(winner, nowMs) ? winner : null;
}

/** All the others, oldest first. */
export function losersOf(record: Bytes): Version[] {
  return rankedVersions(record).slice(0, -1);
}

/** A whole record with its winner alone, under the claims of all. */
export function keepWinner(record: Bytes): Bytes {
  return encodeRecord(contextOf(record), rankedVersions(record).slice(-1));
}

/**
 * What the reader of a record (or of its head) has seen when he is shown the winner alone: not the losers. A write
 * with this must not pass for one that had seen them, so the claims on their runs end before them.
 */
export function seenOfWinner(record: Bytes | null, nowMs = 0): SeenContext {
  const versions = rankedVersions(record);
  if (record === null || versions.length < 2) return seenOf(record, nowMs);
  const winner = versions.slice(-1);
  const losers = versions.slice(0, -1);
  const entries = contextDots(contextOf(record)).flatMap(({ member, start, clock }) => {
    let seen = clock;
    for (const { dot } of losers)
      if (dot.member === member && dot.start === start) seen = Math.min(seen, dot.clock - 1);
    return seen < start || seen === 0 ? [] : [{ member, start, clock: seen }];
  });
  const claims = new Uint8Array(entries.length * ENTRY_BYTES);
  for (const [i, { member, start, clock }] of entries.entries())
    writeEntry(claims, i * ENTRY_BYTES, member, start, clock);
  const live = winner.filter((version) => isLiveVersion(version, nowMs));
  const dots = new Uint8Array(live.length * ENTRY_BYTES);
  for (const { dot } of live) writeEntry(dots, 0, dot.member, dot.start, dot.clock);
  return { claims, dots, isDeleted: false };
}
