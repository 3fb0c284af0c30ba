/** Copies all records of a range of slots from one peer to a member that has few there: a newcomer, or one that lost its disk. */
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

/** Both slots inclusive, and in one partition. */
export function recordsOf(first: number, last: number): RowRange {
  return { ids: [first, last], from: slotStart(first), to: slotStart(last + 1) };
}

/** What is committed under a key for which the engine showed `stored`; null: nothing, or it cannot be told here. */
export function committedRecord(store: RecordStore, key: Bytes, stored: Bytes): Bytes | null {
  const entry = store.peek(key);
  if (entry === null || !entry.loaded) return stored;
  const { corrupt, committed } = entry;
  if (corrupt || committed === null) return null;
  if (!isHeadOnly(committed)) return committed;
  return bytesEqual(stored.subarray(0, committed.length), committed) ? stored : null;
}

export class RecordCopy extends RowFetch<RecordCopyParts> {
  /** What has come so far. */
  records = 0;

  constructor(
    parts: RecordCopyParts,
    peer: MemberId,
    ranges: readonly RowRange[],
    onEnd: (code: OutcomeCode) => void,
  ) {
    super(parts, peer, RECORDS, ranges, onEnd);
  }

  /** What is corrupt there is left to the comparison that follows. */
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

/** What clients ask for keeps its place in the caches, however much is copied. */
class CopyMerge extends LocalMerge {
  override onEntry(tag: number, entry: KeyEntry): void {
    entry.isUnasked = entry.latest === null;
    super.onEntry(tag, entry);
  }
}
