/** Selects what a reader sees of a record, by the policy of its namespace. */
import { type Bytes, bytesEqual } from "../../base/bytes.ts";
import { joinedVersion, needsJoin } from "../../algorithms/merge/join.ts";
import { seenOfJoin, siblingsOf } from "../../algorithms/merge/siblings.ts";
import { type TokenScope, encodeToken } from "../../algorithms/version/context-token.ts";
import type { Version } from "../../algorithms/version/dot.ts";
import { versionsByPrecedence } from "../../algorithms/version/global-keys.ts";
import { liveWinnerOf, seenOfWinner, winnerAmong } from "../../algorithms/version/last-writer.ts";
import { isMetadataOnly, isLiveVersion, isMergeRecord, newestLive } from "../../algorithms/version/record.ts";
import { seenOf } from "../../algorithms/version/seen-context.ts";

/** The newest live version, or under `merge` the join of all versions. Null if the key has no value. */
export function liveVersionOf(record: Bytes | null, lww: boolean, nowMs: number): Version | null {
  if (record !== null && needsJoin(record)) {
    const joined = joinedVersion(record, nowMs);
    return isLiveVersion(joined, nowMs) ? joined : null;
  }
  return lww ? liveWinnerOf(record, nowMs) : newestLive(record, nowMs);
}

/**
 * The versions shown to a reader, global values and then the newest first; under `lww` only the winner, and
 * under `merge` the values of the join. Versions with equal kind, type, value and expiry are shown once,
 * unless only the record's metadata is available.
 */
export function shownVersions(record: Bytes | null, lww: boolean, nowMs: number): Version[] {
  if (record !== null && isMergeRecord(record)) return siblingsOf(joinedVersion(record, nowMs));
  if (lww) return winnerAmong(record, nowMs);
  const metadataOnly = record !== null && isMetadataOnly(record);
  const shown: Version[] = [];
  for (const version of versionsByPrecedence(record, nowMs).toReversed()) {
    if (metadataOnly || !shown.some((other) => looksEqual(other, version))) shown.push(version);
  }
  return shown;
}

/** The context token for a read. Under `lww` it omits losing versions, which the reader was not shown. */
export function readToken(
  record: Bytes | null,
  lww: boolean,
  scope: TokenScope,
  key: Bytes,
  nowMs: number,
): string {
  if (record !== null && isMergeRecord(record))
    return encodeToken(scope, key, seenOfJoin(joinedVersion(record, nowMs), nowMs));
  return encodeToken(scope, key, lww ? seenOfWinner(record, nowMs) : seenOf(record, nowMs));
}

function looksEqual(a: Version, b: Version): boolean {
  return a.kind === b.kind && a.type === b.type && a.expiryMs === b.expiryMs && bytesEqual(a.value, b.value);
}
