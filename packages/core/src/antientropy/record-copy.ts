/**
 * Bulk-copies all records of a range of slots from one peer. Used when this member has few records there, because it is
 * new or has lost its disk.
 */
import { type Bytes, bytesEqual } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { MemberId } from "../model/member.ts";
import { LocalMerge } from "../replica/local-merge.ts";
import type { MergeParts } from "../replica/record-merge.ts";
import { slotStart } from "../storage/keyspace.ts";
import type { KeyEntry } from "../storage/records/key-entry.ts";
import type { RecordStore } from "../storage/records/record-store.ts";
import { latestClock, isHeadOnly, isRecord } from "../version/record.ts";
import { RowFetch, type RowFetchParts, type RowRange, type RowTaken } from "./row-fetch.ts";
import { RECORDS } from "./tree-parts.ts";

export interface RecordCopyParts extends RowFetchParts, MergeParts {}

/** The key range of the records in slots `first` to `last`, inclusive. Both slots must be in the same partition. */
export function recordsOf(first: number, last: number): RowRange {
  return { ids: [first, last], from: slotStart(first), to: slotStart(last + 1) };
}

/**
 * Returns the committed record of `key`, given the row `stored` that the engine returned, which may be uncommitted.
 * Null if the key has no committed record, is corrupt, or only its head is in memory and `stored` does not match it.
 */
export function committedRecord(store: RecordStore, key: Bytes, stored: Bytes): Bytes | null {
  const entry = store.peek(key);
  if (entry === null || !entry.loaded) return stored;
  const { corrupt, committed } = entry;
  if (corrupt || committed === null) return null;
  if (!isHeadOnly(committed)) return committed;
  return bytesEqual(stored.subarray(0, committed.length), committed) ? stored : null;
}

export class RecordCopy extends RowFetch<RecordCopyParts> {
  /** Number of records received so far. */
  records = 0;

  constructor(
    parts: RecordCopyParts,
    peer: MemberId,
    ranges: readonly RowRange[],
    onEnd: (code: OutcomeCode) => void,
  ) {
    super(parts, peer, RECORDS, ranges, onEnd);
  }

  /** Merges one copied record. Corrupt records are skipped and left to the comparison that follows the copy. */
  protected override take(key: Bytes, value: Bytes, taken: RowTaken): void {
    if (!isRecord(value)) taken("OK");
    else if (!this.parts.clock.observe(latestClock(value))) taken("CLOCK");
    else {
      this.records++;
      const ended = (code: OutcomeCode): void => taken(code === "CORRUPT" ? "OK" : code);
      new CopyMerge(this.parts, key, value, "fsync", this.deadline, ended).start();
    }
  }
}

/** A merge that keeps copied values out of the value cache, so that a bulk copy does not evict the keys that clients read. */
class CopyMerge extends LocalMerge {
  override onEntry(tag: number, entry: KeyEntry): void {
    entry.isUnasked = entry.latest === null;
    super.onEntry(tag, entry);
  }
}
