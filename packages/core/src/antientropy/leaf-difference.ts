/** Finds the keys of a leaf that differ between two replicas, by comparing record heads. */
import { type Bytes, compareBytes } from "../base/bytes.ts";
import { sameRecord, supersedes } from "../version/reconcile.ts";
import type { ScanRow } from "../wire/scan-rows.ts";

export interface Difference {
  readonly key: Bytes;
  /** True if the peer may have versions that this member lacks. */
  readonly peerMayBeNewer: boolean;
  /** True if the record is unreadable on at least one of the two replicas. */
  readonly isCorrupt: boolean;
}

/** Compares two lists of heads, both sorted by storage key. Only keys below `end` are compared, or all if `end` is null. */
export function differingKeys(
  own: readonly ScanRow[],
  theirs: readonly ScanRow[],
  end: Bytes | null,
): Difference[] {
  const found: Difference[] = [];
  const isBelow = (row: ScanRow | undefined): row is ScanRow =>
    row !== undefined && (end === null || compareBytes(row.storageKey, end) < 0);
  for (let i = 0, j = 0; ;) {
    const mine = isBelow(own[i]) ? own[i] : undefined;
    const other = isBelow(theirs[j]) ? theirs[j] : undefined;
    const key = least(mine, other);
    if (key === null) return found;
    const isHere = mine !== undefined && compareBytes(mine.storageKey, key) === 0;
    const isThere = other !== undefined && compareBytes(other.storageKey, key) === 0;
    if (isHere) i++;
    if (isThere) j++;
    const isCorrupt = (isHere && mine.head === null) || (isThere && other.head === null);
    const isSame = isHere && isThere && !isCorrupt && sameRecord(mine.head, other.head);
    const head = isHere && !isCorrupt ? mine.head : null;
    const isKnown = isThere && head !== null && supersedes(head, other.head);
    if (!isSame) found.push({ key, peerMayBeNewer: isThere && !isKnown, isCorrupt });
  }
}

function least(a: ScanRow | undefined, b: ScanRow | undefined): Bytes | null {
  if (a === undefined || b === undefined) return (a ?? b)?.storageKey ?? null;
  return compareBytes(a.storageKey, b.storageKey) <= 0 ? a.storageKey : b.storageKey;
}
