/** Copies all records of a range of slots to a member that has few of them: a new replica, or one that lost its disk. */
import { type Bytes, bytesEqual } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import { defineCall } from "../calls/call.ts";
import type { Calls } from "../calls/calls.ts";
import { bytes, fields, u16 } from "../calls/codec.ts";
import type { Budget } from "../control/budget.ts";
import type { HashTrees } from "../hashtree/hash-trees.ts";
import type { MemberId } from "../model/member.ts";
import type { Storage } from "../ports/storage.ts";
import { LocalMerge } from "../replica/local-merge.ts";
import type { MergeParts } from "../replica/record-merge.ts";
import type { SlotRange } from "../ring/placement.ts";
import { namespaceOfRecordKey, slotStart } from "../storage/keyspace.ts";
import type { KeyEntry } from "../storage/records/key-entry.ts";
import type { RecordStore } from "../storage/records/record-store.ts";
import type { HybridClock } from "../version/hlc.ts";
import { latestClock, isHeadOnly, isRecord } from "../version/record.ts";
import { RowFetch, type RowRange, type RowSink } from "./row-fetch.ts";
import { type RowPage, replyWithPage, rowPage } from "./row-pages.ts";
import { type SharingParts, slotSharesWith } from "./shared-partitions.ts";

export interface FetchRecordsParts extends SharingParts {
  readonly clock: HybridClock;
  readonly budget: Budget;
  readonly storage: Storage;
  readonly store: RecordStore;
  readonly hashTrees: HashTrees;
}

/** Returns one page of whole records, from the storage key `from` on. Both slots are inclusive, and in one partition. */
export const fetchRecords = defineCall({
  number: 5,
  name: "FetchRecords",
  request: fields({ firstSlot: u16, lastSlot: u16, from: bytes }),
  reply: rowPage,
  serve(parts: FetchRecordsParts, { firstSlot, lastSlot, from }, caller) {
    const { clock, budget, storage, store, hashTrees } = parts;
    const [first, last] = slotSharesWith(parts, caller, [firstSlot, lastSlot]) ?? [];
    if (first === undefined) return;
    const choose = (key: Bytes, stored: Bytes): Bytes | null =>
      hashTrees.trees.isShared(namespaceOfRecordKey(key), first.position, first.region)
        ? committedRecord(store, key, stored)
        : null;
    const reply = (page: RowPage): number => {
      const size = caller.reply(page);
      budget.charge("exchange", size);
      return size;
    };
    const range = { from: slotStart(firstSlot), to: slotStart(lastSlot + 1) };
    const onGranted = (): void => {
      if (clock.reading() <= caller.deadline)
        replyWithPage(storage, { ...caller, reply }, range, from, choose);
    };
    if (first.partition !== last?.partition) caller.refuse("INVALID");
    // The sender paces the copy too: the receiver often has no clients yet, so its own budget does not slow down.
    else budget.request("exchange", { onGranted });
  },
});

/** The committed record of a key for which the engine returned `stored`. Null if there is none, or it cannot be told without a read. */
function committedRecord(store: RecordStore, key: Bytes, stored: Bytes): Bytes | null {
  const entry = store.peek(key);
  if (entry === null || !entry.loaded) return stored;
  const { corrupt, committed } = entry;
  if (corrupt || committed === null) return null;
  if (!isHeadOnly(committed)) return committed;
  return bytesEqual(stored.subarray(0, committed.length), committed) ? stored : null;
}

export interface RecordCopyParts extends MergeParts {
  readonly calls: Calls;
  readonly budget: Budget;
}

/** Returns a fetch, not yet started, that merges the peer's records of these slots into the local ones. */
export function recordCopy(
  parts: RecordCopyParts,
  peer: MemberId,
  slots: readonly SlotRange[],
  counts: { different: number; repaired: number; bytes: number },
  ended: (code: OutcomeCode) => void,
): RowFetch {
  const ranges = slots.map(({ first, last }): RowRange => ({
    from: slotStart(first),
    to: slotStart(last + 1),
    fetch: (from, onPage) =>
      parts.calls.call(peer, fetchRecords, { firstSlot: first, lastSlot: last, from }, onPage),
  }));
  // A record that is corrupt on either side is skipped. The comparison that follows the copy finds it.
  const merge: RowSink = (key, value, deadline, stored) => {
    counts.different++;
    counts.repaired++;
    counts.bytes += key.length + value.length;
    if (!isRecord(value)) stored("OK");
    else if (!parts.clock.observe(latestClock(value))) stored("CLOCK");
    else {
      const merged = (code: OutcomeCode): void => stored(code === "CORRUPT" ? "OK" : code);
      new CopyMerge(parts, key, value, "fsync", deadline, merged).start();
    }
  };
  return new RowFetch(parts.budget, ranges, merge, ended);
}

/** Marks new entries as not requested by a client, so that a large copy does not evict the clients' keys from the caches. */
class CopyMerge extends LocalMerge {
  override onEntry(tag: number, entry: KeyEntry): void {
    entry.isUnasked = entry.latest === null;
    super.onEntry(tag, entry);
  }
}
