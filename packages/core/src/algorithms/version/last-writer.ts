/**
 * The `lww` (last writer wins) policy: of concurrent versions, only the last one is kept. The dots of the
 * losers stay in the context, so that they cannot come back. The caller logs the losers in the conflict
 * ledger before it stores the result.
 *
 * Plain writes are ordered by their clocks, and a conditional write sorts directly after its base. The result
 * does not depend on the order of merges: a write sorts after everything that its writer had seen, so the
 * last of all versions that two records cover is never superseded.
 *
 * Global versions compete only with each other, so a record may keep two versions. Which of them is shown
 * depends on the time. If a merge dropped the other one, two replicas could each drop the other's winner.
 */
import type { Bytes } from "../../base/bytes.ts";
import { contextDots } from "./causal-context.ts";
import { type Version, compareStamps, isGlobalVersion, sameDot, stampOf } from "./dot.ts";
import { contextOf, encodeRecord, isLiveVersion, versionsOf } from "./record.ts";
import { ENTRY_BYTES, writeEntry } from "./record-layout.ts";
import { type SeenContext, seenOf } from "./seen-context.ts";

/**
 * The global and the other versions of a record or its metadata, each in `lww` order with the winner last.
 */
function rankings(record: Bytes | null): [global: Version[], others: Version[]] {
  const versions = versionsOf(record);
  const others = versions
    .filter((version) => !isGlobalVersion(version))
    .sort((a, b) => compareStamps(a.base ?? stampOf(a.dot), b.base ?? stampOf(b.dot)));
  return [versions.filter(isGlobalVersion), others];
}

/** The one version of a record (or its metadata) that a reader is shown, or none if it has no versions. */
export function winnerAmong(record: Bytes | null, nowMs: number): Version[] {
  const [global, others] = rankings(record);
  const last = global.at(-1);
  const hidesOthers = last !== undefined && (others.length === 0 || isLiveVersion(last, nowMs));
  return hidesOthers ? [last] : others.slice(-1);
}

/** The `lww` winner of a record or its metadata; null if the winner is a tombstone or has expired. */
export function liveWinnerOf(record: Bytes | null, nowMs: number): Version | null {
  return winnerAmong(record, nowMs).find((winner) => isLiveVersion(winner, nowMs)) ?? null;
}

/** The versions that `withoutLosers` drops, each with the version that it has lost to. */
export function losersOf(record: Bytes): { readonly loser: Version; readonly winner: Version }[] {
  return rankings(record).flatMap((ranked) => {
    const winner = ranked.pop();
    return winner === undefined ? [] : ranked.map((loser) => ({ loser, winner }));
  });
}

/** Returns `record` without its `lww` losers. The context is unchanged, so it still covers them. */
export function withoutLosers(record: Bytes): Bytes {
  const winners = rankings(record).flatMap((ranked) => ranked.slice(-1));
  return encodeRecord(contextOf(record), winners);
}

/**
 * Returns the context for a client that is shown only the winner of a record (or its metadata). The client
 * has not seen the losers, and its next write must not replace them as if it had. So the version vector entry
 * for each loser's actor is cut off below the loser's dot.
 */
export function seenOfWinner(record: Bytes | null, nowMs = 0): SeenContext {
  const versions = versionsOf(record);
  if (record === null || versions.length < 2) return seenOf(record, nowMs);
  const winner = winnerAmong(record, nowMs);
  const losers = versions.filter(({ dot }) => !winner.some((shown) => sameDot(shown.dot, dot)));
  const entries = contextDots(contextOf(record)).flatMap(({ member, start, clock }) => {
    let seen = clock;
    for (const { dot } of losers)
      if (dot.member === member && dot.start === start) seen = Math.min(seen, dot.clock - 1);
    return seen < start || seen === 0 ? [] : [{ member, start, clock: seen }];
  });
  const vectorEntries = new Uint8Array(entries.length * ENTRY_BYTES);
  for (const [i, { member, start, clock }] of entries.entries())
    writeEntry(vectorEntries, i * ENTRY_BYTES, member, start, clock);
  const live = winner.filter((version) => isLiveVersion(version, nowMs));
  const dots = new Uint8Array(live.length * ENTRY_BYTES);
  for (const { dot } of live) writeEntry(dots, 0, dot.member, dot.start, dot.clock);
  return { vectorEntries, dots, isDeleted: false };
}
