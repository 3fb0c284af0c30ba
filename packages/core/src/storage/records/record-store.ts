/**
 * The records of one member, above the Storage port. It tracks two states of each key: *latest*, on which the
 * next write builds, and *committed*, which reads see. Concurrent appends of a key are merged in order.
 *
 * A record that fails its checksum is *corrupt*, never absent: nothing builds on it until `replaceCorrupt`.
 */
import { assert } from "../../base/assert.ts";
import { ByteMap, keyHash } from "../../base/byte-map.ts";
import { type Bytes, EMPTY_BYTES, compareBytes } from "../../base/bytes.ts";
import type { Durability, Storage, StorageError, StorageHandler } from "../../ports/storage.ts";
import type { SlotRange } from "../../algorithms/ring/placement.ts";
import { sameRecord } from "../../algorithms/version/reconcile.ts";
import { isRecord } from "../../algorithms/version/record.ts";
import { type KeySpace, isWithin, slotStart, slotOfRecordKey, successorOf, overlaps } from "../keyspace.ts";
import { KeyEntry, type RecordHandler, isInUse, isReady, isWhole } from "./key-entry.ts";
import { RangeReaders, type RangeWatch } from "../range-watch.ts";
import { NO_WATCHER, type RecordWatcher } from "./record-watcher.ts";
import { KEEPS_ALL, type Reducer } from "./reducer.ts";
import { type RecordCacheLimits, CommittedRecordCache } from "./committed-record-cache.ts";

const LOAD = 0;
const NOOP_HANDLER: RecordHandler = { onEntry: () => undefined, onCommitted: () => undefined };

/** The entries of corrupt keys are objects, so far fewer fit in memory than in the metadata cache. */
const CORRUPT_ENTRIES_MAX = 100_000;

export class RecordStore implements StorageHandler {
  readonly #storage: Storage;
  readonly #limits: RecordCacheLimits;
  readonly reducer: Reducer;
  readonly #coverClocks: (record: Bytes) => boolean;
  readonly #watcher: RecordWatcher;
  /** Entries of the keys that are in use or have a corrupt record. */
  readonly #entries = new ByteMap<KeyEntry>();
  readonly #cache: CommittedRecordCache;
  /** Idle entries that stay in `#entries` because their record is corrupt, least recently used first. */
  readonly #corruptEntries = new Set<KeyEntry>();
  /** Slot ranges being removed. Reads of their keys wait, because the storage may return the old records. */
  readonly #removals = new Set<SlotRange>();
  readonly #readers = new RangeReaders();
  readonly unflushed = new UnflushedRanges();
  readonly #appends: PendingAppend[] = [];
  readonly #freeTags: number[] = [];
  #sequence = 0;
  /** Counters for metrics: entries found in memory, entries that were waited for, and corrupt records. */
  hits = 0;
  misses = 0;
  corruptRecords = 0;
  /** Called right after a record is appended, so that rows that depend on it can join its commit group. */
  onAppending: (key: Bytes, record: Bytes, durability: Durability) => void = () => undefined;
  #pending = 0;
  #pendingBytes = 0;
  #waiting = 0;

  /** `coverClocks` runs before each append, and returns whether to fsync (`TimestampIssuer.cover`). */
  constructor(
    storage: Storage,
    limits: RecordCacheLimits,
    reducer: Reducer = KEEPS_ALL,
    watcher: RecordWatcher = NO_WATCHER,
    coverClocks: (record: Bytes) => boolean = () => false,
  ) {
    this.#coverClocks = coverClocks;
    this.#storage = storage;
    this.#limits = limits;
    this.reducer = reducer;
    this.#watcher = watcher;
    this.#cache = new CommittedRecordCache(limits);
  }

  get entries(): number {
    return this.#entries.size + this.#cache.size;
  }

  /** Total size of the whole records in the cache. */
  get valueBytes(): number {
    return this.#cache.valueBytes;
  }

  /** Number of appends in flight. `pendingBytes` is their total size. */
  get pendingAppends(): number {
    return this.#pending;
  }

  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  get waiting(): number {
    return this.#waiting;
  }

  /**
   * Loads the key's entry and calls `handler.onEntry`, synchronously if the entry is in memory. `key` is
   * retained, not copied.
   *
   * With `whole`, `latest` and `committed` include their values, not only their metadata. With `settled`, the
   * call waits until all versions dropped from `latest` are durable in the conflict ledger. Use `settled`
   * when `latest`, or a record built on it, goes to peers before the local append completes.
   */
  withEntry(key: Bytes, whole: boolean, handler: RecordHandler, tag: number, settled = false): void {
    const hash = keyHash(key);
    const entry = this.#entries.get(key, hash) ?? this.#begin(key, hash, whole);
    if (whole && !isWhole(entry.committed)) this.#cache.complete(entry);
    if (isReady(entry, whole, settled)) {
      this.hits++;
      this.#serve(entry, handler, tag);
      this.#settle(entry);
      return;
    }
    this.misses++;
    this.#waiting++;
    entry.waiters ??= [];
    entry.waiters.push({ handler, tag, whole, settled });
    this.#read(entry);
  }

  /** Like `withEntry`, but an uncached key stays uncached, so that a backlog evicts no client's keys. */
  withBackgroundEntry(
    key: Bytes,
    whole: boolean,
    handler: RecordHandler,
    tag: number,
    settled = false,
  ): void {
    const hash = keyHash(key);
    const entry = this.#entries.get(key, hash) === null ? this.#begin(key, hash, whole) : null;
    if (entry !== null) entry.isBackgroundOnly = !entry.loaded;
    this.withEntry(key, whole, handler, tag, settled);
  }

  /**
   * Makes `record` the key's latest record and appends it. The caller must have built `record` on
   * `entry.latest` within the same callback.
   *
   * The append is upgraded to fsync if an fsync of this key is still in flight, because `record` includes
   * that write. It is also upgraded if the namespace's policy drops versions from `record`. For `isCopy` see
   * `Storage.append`.
   */
  put(
    entry: KeyEntry,
    record: Bytes,
    durability: Durability,
    handler: RecordHandler,
    tag: number,
    isCopy = false,
  ): void {
    assert(entry.loaded && !entry.corrupt, "a record must be loaded and valid before it is updated");
    this.#append(entry, record, entry.pendingSyncs > 0 ? "fsync" : durability, handler, tag, isCopy);
  }

  /**
   * Returns the key's in-memory state for reading only, without any I/O. Null if the key is not in memory:
   * then a value read from storage is the committed record, or was when that read was issued.
   */
  peek(key: Bytes): KeyEntry | null {
    const hash = keyHash(key);
    const inUse = this.#entries.get(key, hash);
    if (inUse !== null) return inUse;
    const settled = new KeyEntry(key, hash);
    this.#cache.populate(settled, false);
    return settled.loaded ? settled : null;
  }

  /** Caches the metadata of a key that is not in memory. It must be that of the committed record. */
  remember(key: Bytes, metadata: Bytes): void {
    if (this.#removals.size > 0 || this.peek(key) !== null) return;
    const entry = new KeyEntry(key, keyHash(key));
    entry.committed = metadata;
    this.#cache.keep(entry);
  }

  /** Like `peek`, but null for a key that is only cached, whose record is the same as the storage's. */
  inUse(key: Bytes): KeyEntry | null {
    return this.#entries.get(key, keyHash(key));
  }

  appendingIn(slot: number): readonly KeyEntry[] {
    return this.#entriesOf({ first: slot, last: slot }).filter(({ pendingAppends }) => pendingAppends > 0);
  }

  /** Calls `ended` after all appends now in flight, when all rows read so far are committed. */
  afterAppends(ended: () => void): void {
    this.#readers.after(this.#sequence, this.#pending, ended);
  }

  /** Watches a range that is about to be read, for `withStored`. Each call needs a matching `unwatch`. */
  watch(range: KeySpace): RangeWatch {
    return this.#readers.watch(range, this.#removals.size > 0);
  }

  unwatch(watch: RangeWatch): void {
    this.#readers.unwatch(watch);
  }

  /**
   * Like `withEntry`, for a key that a range read under `watch` has covered. `stored` is the valid record
   * that it found, or null. The key is read again only if it has changed since, and is not cached.
   */
  withStored(key: Bytes, stored: Bytes | null, watch: RangeWatch, handler: RecordHandler, tag: number): void {
    if (!this.isUntouched(key, watch)) return this.withEntry(key, false, handler, tag);
    const entry = new KeyEntry(key, keyHash(key));
    entry.loaded = true;
    entry.isBackgroundOnly = true;
    entry.latest = stored;
    entry.committed = stored;
    this.#entries.set(entry);
    this.#serve(entry, handler, tag);
    this.#settle(entry);
  }

  /** Whether the result of a read under `watch` still holds for the key, and no operation is using it. */
  isUntouched(key: Bytes, watch: RangeWatch): boolean {
    return this.inUse(key) === null && watch.isUnchanged(key);
  }

  /**
   * Stores records without the journal and without notifying the watcher (see `Storage.ingest`). Each key
   * must be in an `unflushed` range, must have been absent in the read under `watch`, and must be untouched.
   */
  ingest(keys: readonly Bytes[], records: readonly Bytes[], watch: RangeWatch, ended: () => void): void {
    const first = keys[0];
    const last = keys.at(-1);
    if (first === undefined || last === undefined) return ended();
    assert(this.#storage.ingest !== undefined, "a member that streams has a storage that can ingest");
    // The cache and other readers may know these keys as absent.
    this.#cache.evictSlots({ first: slotOfRecordKey(first), last: slotOfRecordKey(last) });
    this.#readers.onIngested({ from: first, to: successorOf(last) }, watch);
    this.#storage.ingest(keys, records, ended);
  }

  #begin(key: Bytes, hash: number, whole: boolean): KeyEntry {
    const entry = new KeyEntry(key, hash);
    this.#entries.set(entry);
    this.#cache.populate(entry, whole);
    return entry;
  }

  #serve(entry: KeyEntry, handler: RecordHandler, tag: number): void {
    entry.pins++;
    handler.onEntry(tag, entry);
    entry.pins--;
  }

  /** Pins an entry in memory. Each `hold` needs a matching `release`. */
  hold(entry: KeyEntry): void {
    entry.pins++;
  }

  release(entry: KeyEntry): void {
    entry.pins--;
    this.#settle(entry);
  }

  /**
   * Durably replaces a corrupt record with `record`, or removes it if `record` is null. Readers wait until
   * the replacement is committed, so that the key cannot appear absent meanwhile.
   */
  replaceCorrupt(entry: KeyEntry, record: Bytes | null, handler: RecordHandler, tag: number): void {
    assert(entry.corrupt && !entry.replacing, "only a corrupt record can be replaced, and only once");
    entry.replacing = true;
    this.#append(entry, record, "fsync", handler, tag);
  }

  /**
   * Removes a valid record without leaving a tombstone. Meant for records that need no reconciling with other
   * replicas, such as hinted copies.
   */
  remove(entry: KeyEntry, handler: RecordHandler, tag: number): void {
    assert(entry.loaded && !entry.corrupt, "a record must be loaded and valid before it is removed");
    this.#append(entry, null, entry.pendingSyncs > 0 ? "fsync" : "os", handler, tag);
  }

  /** Removes all records of `slots`, even those in use. Calls `ended` when the removal is durable. */
  removeSlots(slots: SlotRange, ended: () => void): void {
    const onRemoved = this.#watcher.onRemoving?.(slots);
    this.#readers.invalidate();
    this.#cache.evictSlots(slots);
    for (const entry of this.#entriesOf(slots)) {
      // Callers waiting for this entry will see a key without a record.
      entry.loaded = true;
      entry.replacing = entry.corrupt;
      this.#append(entry, null, "fsync", NOOP_HANDLER, 0);
    }
    this.#removals.add(slots);
    const onStored = (): void => {
      this.#removals.delete(slots);
      onRemoved?.();
      for (const entry of this.#entriesOf(slots)) if (entry.waiters !== null) this.#read(entry);
      ended();
    };
    const from = slotStart(slots.first);
    const to = slotStart(slots.last + 1);
    this.#storage.deleteRange(from, to, { onStored, onRows: () => undefined }, 0);
  }

  #entriesOf(slots: SlotRange): readonly KeyEntry[] {
    return [...this.#entries].filter(({ key }) => isWithin(key, slots));
  }

  onStored(tag: number, error: StorageError | null): void {
    assert(error === null, "a failed append must stop the member instead of calling back");
    const append = this.#appends[tag];
    const entry = append?.entry ?? null;
    const handler = append?.handler ?? null;
    assert(append !== undefined && entry !== null && handler !== null, "an append must complete only once");
    const { record, durability, sequence, drops, tag: userTag } = append;
    append.clear();
    this.#freeTags.push(tag);
    this.#pending--;
    this.#pendingBytes -= record.length;
    entry.pendingAppends--;
    if (durability === "fsync") entry.pendingSyncs--;
    if (drops) entry.pendingDrops--;
    const before = entry.committed;
    if (sequence > entry.committedSequence) {
      entry.committedSequence = sequence;
      entry.isFromDisk = false;
      entry.committed = record.length === 0 ? null : record;
      entry.changed = true;
    }
    if (entry.replacing) {
      entry.replacing = false;
      entry.corruption = 0;
    }
    this.#watcher.onAppended(entry.key, before, entry.committed);
    this.#readers.onAppended(entry.key, sequence);
    // Pin the entry until the handler and all waiters have been served.
    entry.pins++;
    handler.onCommitted(userTag, durability);
    this.#serveWaiters(entry);
    this.release(entry);
    this.#readers.release();
  }

  onRows(
    _tag: number,
    error: StorageError | null,
    keys: readonly Bytes[],
    values: readonly (Bytes | null)[],
  ): void {
    for (let i = 0; i < keys.length; i++) {
      const key = keys[i];
      if (key === undefined) continue;
      const entry = this.#entries.get(key, keyHash(key));
      if (entry !== null) this.#onRead(entry, error, values[i] ?? null);
    }
  }

  #onRead(entry: KeyEntry, error: StorageError | null, stored: Bytes | null): void {
    entry.reading = false;
    const broken = error !== null || (stored !== null && !isRecord(stored));
    if (!entry.loaded) {
      entry.loaded = true;
      entry.isFromDisk = true;
      this.#onFound(entry, stored, broken);
      // An ingested record is journaled before anyone sees it, because a crash could still lose it.
      entry.replacing = entry.latest !== null && this.unflushed.has(entry.key);
      if (entry.replacing) this.#append(entry, entry.latest, "fsync", NOOP_HANDLER, 0, true);
    } else if (
      !isWhole(entry.committed) &&
      entry.pendingAppends === 0 &&
      entry.readSequence === entry.committedSequence
    ) {
      // Only the metadata was cached and nothing was written since, so the engine must hold that same record.
      // Anything else is corruption.
      this.#onFound(entry, stored, broken || !sameRecord(stored, entry.committed));
    }
    this.#serveWaiters(entry);
    this.#settle(entry);
  }

  #onFound(entry: KeyEntry, stored: Bytes | null, isCorrupt: boolean): void {
    entry.corruption = isCorrupt ? ++this.corruptRecords : 0;
    entry.latest = isCorrupt ? null : stored;
    entry.committed = entry.latest;
    entry.changed = true;
    if (!isCorrupt) return;
    this.#cache.evict(entry);
    this.#watcher.onCorrupt(entry.key);
  }

  /** Appends the record `given`, or the removal of the key if it is null. */
  #append(
    entry: KeyEntry,
    given: Bytes | null,
    asked: Durability,
    handler: RecordHandler,
    tag: number,
    isCopy = false,
  ): void {
    const record = given === null ? null : this.reducer.reduce(entry.key, given);
    const drops = record !== given;
    const isAboveCeiling = record !== null && this.#coverClocks(record);
    const durability = drops || isAboveCeiling ? "fsync" : asked;
    this.#pending++;
    this.#pendingBytes += record === null ? 0 : record.length;
    entry.pendingAppends++;
    if (durability === "fsync") entry.pendingSyncs++;
    if (drops) entry.pendingDrops++;
    const ticket = this.#freeTags.pop() ?? this.#appends.push(new PendingAppend()) - 1;
    const append = this.#appends[ticket];
    assert(append !== undefined && append.entry === null, "a pooled append must not be in use");
    append.entry = entry;
    append.record = record ?? EMPTY_BYTES;
    append.durability = durability;
    append.handler = handler;
    append.tag = tag;
    append.sequence = ++this.#sequence;
    append.drops = drops;
    const before = entry.latest;
    entry.latest = record;
    this.#storage.append(entry.key, record, durability, this, ticket, isCopy);
    this.#watcher.onAppending(entry.key, before, record);
    if (record !== null) this.onAppending(entry.key, record, durability);
  }

  #read(entry: KeyEntry): void {
    // No read is needed during an append: its record is whole in memory, and then becomes `committed`.
    if (entry.reading || entry.pendingAppends > 0) return;
    for (const slots of this.#removals) if (isWithin(entry.key, slots)) return;
    entry.reading = true;
    entry.readSequence = entry.committedSequence;
    this.#storage.get(entry.key, this, LOAD);
  }

  #serveWaiters(entry: KeyEntry): void {
    const { waiters } = entry;
    if (waiters === null) return;
    entry.waiters = null;
    this.#waiting -= waiters.length;
    entry.pins++;
    for (const waiter of waiters) {
      if (isReady(entry, waiter.whole, waiter.settled)) this.#serve(entry, waiter.handler, waiter.tag);
      else {
        this.#waiting++;
        entry.waiters ??= [];
        entry.waiters.push(waiter);
      }
    }
    entry.pins--;
    if (entry.waiters !== null) this.#read(entry);
  }

  /** Moves an unused entry to the cache. A corrupt entry stays in the table, having no record to cache. */
  #settle(entry: KeyEntry): void {
    if (isInUse(entry)) return;
    if (entry.corrupt) {
      this.#corruptEntries.delete(entry);
      this.#corruptEntries.add(entry);
      this.#evictCorrupt();
      return;
    }
    if (this.#corruptEntries.size > 0) this.#corruptEntries.delete(entry);
    if (entry.changed) this.#cache.keep(entry);
    this.#entries.delete(entry.key, entry.hash);
  }

  #evictCorrupt(): void {
    if (this.#corruptEntries.size <= Math.min(CORRUPT_ENTRIES_MAX, this.#limits.contextCacheEntriesMax))
      return;
    for (const oldest of this.#corruptEntries) {
      if (isInUse(oldest)) continue;
      this.#corruptEntries.delete(oldest);
      this.#entries.delete(oldest.key, oldest.hash);
      // Report the evicted key again: the next read may succeed, and the watcher would not be told of that.
      this.#watcher.onCorrupt(oldest.key);
      return;
    }
  }
}

/** An append in flight, with the handler to call when it completes. Instances are pooled. */
class PendingAppend {
  /** The key's entry; null once the append has completed and this object is free for reuse. */
  entry: KeyEntry | null = null;
  /** The appended record; empty for a removal. */
  record: Bytes = EMPTY_BYTES;
  durability: Durability = "fsync";
  handler: RecordHandler | null = null;
  tag = 0;
  sequence = 0;
  /** True if the reducer dropped versions from the record, which now exist only in the conflict ledger. */
  drops = false;

  /** Drops all references, so that the pooled object keeps nothing from being garbage collected. */
  clear(): void {
    this.entry = null;
    this.record = EMPTY_BYTES;
    this.handler = null;
  }
}

/** The key ranges with ingested records that a crash could lose. No decision may rely on such a record. */
class UnflushedRanges {
  readonly #ranges = new Set<KeySpace & { readonly waiters: (() => void)[] }>();

  /** Adds a range before its first record is ingested. Call the result when the last one is flushed. */
  add({ from, to }: KeySpace): () => void {
    const range = { from, to, waiters: new Array<() => void>() };
    this.#ranges.add(range);
    return () => {
      this.#ranges.delete(range);
      for (const waiter of range.waiters) waiter();
    };
  }

  has(key: Bytes): boolean {
    for (const { from, to } of this.#ranges)
      if (compareBytes(from, key) <= 0 && compareBytes(key, to) < 0) return true;
    return false;
  }

  /** Calls `ended`, possibly at once, when all records ingested into `range` so far are durable. */
  afterFlush(range: KeySpace, ended: () => void): void {
    const awaited = [...this.#ranges].filter((each) => overlaps(each, range));
    let left = awaited.length;
    const onFlushed = (): void => {
      if (--left === 0) ended();
    };
    if (left === 0) ended();
    for (const { waiters } of awaited) waiters.push(onFlushed);
  }
}
