/** The record store's in-memory state of one key, and the callbacks that wait for it. */
import type { ByteKeyed } from "../../base/byte-map.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { Durability } from "../../ports/storage.ts";
import { isMetadataOnly } from "../../algorithms/version/record.ts";

export interface RecordHandler {
  /**
   * Called when the key's state is in memory. `entry` does not change until the call returns. Check
   * `entry.corrupt` before using its records.
   */
  onEntry(tag: number, entry: KeyEntry): void;
  onCommitted(tag: number, durability: Durability): void;
}

/** A pending `withEntry` call. See there for `whole` and `settled`. */
export interface Waiter {
  readonly handler: RecordHandler;
  readonly tag: number;
  readonly whole: boolean;
  readonly settled: boolean;
}

/** The in-memory state of one key. Its records are either whole or only *metadata*, without their values. */
export class KeyEntry implements ByteKeyed {
  readonly key: Bytes;
  readonly hash: number;
  /** False until the key's record has been loaded from the cache or the engine. */
  loaded = false;
  /** True if `committed` was read from the engine, because the key was not cached. */
  isFromDisk = false;
  /** 0 if the record is valid. Otherwise a number for this detection (design/storage.md#corruption). */
  corruption = 0;
  /** The newest record that this member built or merged, perhaps not committed yet; null if there is none. */
  latest: Bytes | null = null;
  /** The newest record whose append has completed; null if there is none. */
  committed: Bytes | null = null;
  committedSequence = 0;
  pendingAppends = 0;
  pendingSyncs = 0;
  /** Number of appends in flight from which the reducer dropped versions into the conflict ledger. */
  pendingDrops = 0;
  /** True while a corrupt record is replaced, or an ingested one is made durable. Callers wait meanwhile. */
  replacing = false;
  /** Pin count: the entry stays in the store's table while a handler is using or holding it. */
  pins = 0;
  reading = false;
  /** The value of `committedSequence` when the read in flight was issued. */
  readSequence = 0;
  /** Callers waiting for this entry; null if there are none. */
  waiters: Waiter[] | null = null;
  /** True if `committed` must be written to the cache when the entry is no longer in use. */
  changed = false;
  /** True if only background work has used the entry. It is not cached, so it evicts no client's keys. */
  isBackgroundOnly = false;

  constructor(key: Bytes, hash: number) {
    this.key = key;
    this.hash = hash;
  }

  get corrupt(): boolean {
    return this.corruption !== 0;
  }
}

export function isInUse({ pendingAppends, waiters, reading, pins }: KeyEntry): boolean {
  return pendingAppends > 0 || waiters !== null || reading || pins > 0;
}

export function isReady(entry: KeyEntry, whole: boolean, settled: boolean): boolean {
  if (!entry.loaded || entry.replacing || (settled && entry.pendingDrops > 0)) return false;
  if (entry.corrupt || !whole) return true;
  return isWhole(entry.latest) && isWhole(entry.committed);
}

export function isWhole(record: Bytes | null): boolean {
  return record === null || !isMetadataOnly(record);
}
