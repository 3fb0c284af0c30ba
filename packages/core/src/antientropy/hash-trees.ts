/**
 * The hash trees of one member, exact after every commit and every crash:
 *
 * - Before the first change of a slot whose sums are on disk, a mark is appended ahead of the record. It says that the
 *   stored sums are out of date.
 * - Sums of slots that have not changed for a while are written periodically, and all of them at an orderly stop.
 *   That removes the mark.
 * - After a start, stored sums are trusted, and only marked slots are read again. If the directory may have lost
 *   records, all slots are.
 *
 * A slot with a corrupt record is read again, because its sum is unknown.
 */
import { assert } from "../base/assert.ts";
import { ByteReader } from "../base/byte-reader.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import { type Bytes, EMPTY_BYTES, bytesEqual } from "../base/bytes.ts";
import { Timer } from "../base/timer-wheel.ts";
import { utf8Encode } from "../base/utf8.ts";
import type { Limits } from "../config/limits.ts";
import type { Timers } from "../control/timers.ts";
import type { Sum } from "../merkle/leaf-sums.ts";
import type { RegionId, Topology } from "../model/topology.ts";
import type { Storage, StorageError, StorageHandler } from "../ports/storage.ts";
import { type SlotRange, slotsOfPartition } from "../ring/placement.ts";
import { SLOTS } from "../ring/slot.ts";
import {
  metadataKey,
  slotOfRecordKey,
  slotOfTreeKey,
  successorOf,
  treeKey,
  treeSpace,
} from "../storage/keyspace.ts";
import type { RecordStore } from "../storage/records/record-store.ts";
import { changedRow, exactRow, sequenceOfRow, totalsOfRow } from "../storage/tree-row.ts";
import type { RecordWatcher } from "../storage/records/record-watcher.ts";
import type { RecordRepairer } from "../replica/record-merge.ts";
import { HashTreeRebuild } from "./hash-tree-rebuild.ts";
import { SlotCounts } from "./slot-counts.ts";
import { AT_REST, CHANGED, SlotTrees, WORTHLESS, WRITTEN } from "./slot-trees.ts";

export interface HashTreesParts {
  readonly storage: Storage;
  readonly timers: Timers;
  /** Starts of this member, this one too. */
  readonly lives: number;
  /** Records may be missing that sums on disk tell of. */
  readonly isDoubted: boolean;
  readonly limits: Limits;
  readonly topology: Topology;
  /** The cluster's, so that all members have the same digests. */
  readonly seed: number;
  /** By which expiry is judged. */
  readonly nowMs: () => number;
  readonly store: () => RecordStore;
  readonly repairer: () => RecordRepairer;
  /** A record, whole or its head, is what is committed of a key from now on; both are lent. */
  readonly onCommitted: (storageKey: Bytes, record: Bytes) => void;
}

/** Of the slots of a partition that are known: keys with a record, deleted ones too, and the bytes of both. */
export interface PartitionSize {
  readonly slots: number;
  readonly slotsKnown: number;
  readonly keys: number;
  readonly bytes: number;
}

/**
 * Says that what has no row has no records, from which sequence on rows are to be believed (u64), what sequences are
 * made of (once clocks, which a restart may set back), and which digests the sums are made of.
 */
const MARKER_KEY = metadataKey("trees");
const MARKER_TAG = 0;
const ROWS_TAG = 1;
const PAGE_ROWS = 1_000;
const PAGE_BYTES = 1024 * 1024;
/** Rows of sums that are written in one turn. */
const WRITTEN_MAX = 256;
/** Slots that are looked at in a turn: each has a few counts to bring up to date. */
const VISITED_MAX = 2_048;
const WRITE_AGAIN_MS = 10;
const SLOTS_OF_WORD = 4;
/** Room for 1,000 rows a second for two years, and for 131,072 lives. */
const SEQUENCES_OF_LIFE = 2 ** 36;

export class HashTrees extends Timer implements RecordWatcher, StorageHandler {
  readonly trees: SlotTrees;
  readonly counts: SlotCounts;
  /** `trees.changed`, several slots at a time: nearly all are `WRITTEN`, which is 0, and are passed over. */
  readonly #changedWords: Int32Array;
  readonly #parts: HashTreesParts;
  /** Of the digests that sums are made of, and of which records are in one sum. */
  #signature: Bytes;
  readonly #scan: HashTreeRebuild;
  /** On disk, what has no row has no records. */
  #isMarked = false;
  /** One sum may have records that are in different regions by now. */
  #isMixed = false;
  /** Rows with a lower sequence are not to be believed. */
  #era = 0;
  /** Slots whose row says nothing, while rows are read. */
  readonly #unknown = new Set<number>();
  /** Ranges of slots that are being removed, and slots that appends have completed in meanwhile. */
  #removals = 0;
  readonly #written = new Set<number>();
  #sequence = 0;
  /** Where the next writing of sums begins. */
  #next = 0;

  constructor(parts: HashTreesParts) {
    super();
    this.#parts = parts;
    this.trees = new SlotTrees(parts.topology, parts.seed);
    this.counts = new SlotCounts(this.trees, parts.topology, parts.nowMs);
    this.#changedWords = new Int32Array(this.trees.changed.buffer);
    this.#signature = utf8Encode(this.trees.signature);
    this.#scan = new HashTreeRebuild(parts, this.trees, () => this.#onScanned());
  }

  start(): void {
    if (this.#parts.isDoubted) this.#distrust();
    else this.#parts.storage.get(MARKER_KEY, this, MARKER_TAG);
    this.#parts.timers.after(this, this.#parts.limits.treeWriteEveryMs);
  }

  /** The regions of a namespace may have changed, and with them what is in one sum. */
  onTopology(): void {
    const isGrouped = this.trees.onTopology();
    const signature = utf8Encode(this.trees.signature);
    if (bytesEqual(signature, this.#signature)) return;
    this.#signature = signature;
    this.#isMixed ||= !isGrouped;
    if (!this.#isMixed && this.#isMarked) this.#putMarker();
    if (this.#isMixed && this.trees.isLoaded) this.#regroup();
  }

  #regroup(): void {
    this.#isMixed = false;
    this.trees.regroup();
    this.#distrust();
  }

  onAppending(storageKey: Bytes): void {
    this.#onChanging(slotOfRecordKey(storageKey));
  }

  #onChanging(slot: number): void {
    const { pending, changed } = this.trees;
    pending[slot] = (pending[slot] ?? 0) + 1;
    const before = changed[slot];
    changed[slot] = CHANGED;
    if (before !== CHANGED && before !== AT_REST) this.#put(slot, changedRow(this.#nextSequence()));
  }

  onAppended(storageKey: Bytes, before: Bytes | null, after: Bytes | null): void {
    const { pending, exact } = this.trees;
    const slot = slotOfRecordKey(storageKey);
    pending[slot] = (pending[slot] ?? 0) - 1;
    if (this.#removals > 0) this.#written.add(slot);
    if (before === after) return;
    if (after !== null) this.#parts.onCommitted(storageKey, after);
    // Before the rows are read it is a change of what they will say.
    if (exact[slot] === 1 || !this.trees.isLoaded) this.trees.change(storageKey, before, after);
    else this.#scan.onChanged(storageKey, before, after);
  }

  onCorrupt(storageKey: Bytes): void {
    const slot = slotOfRecordKey(storageKey);
    this.trees.setExact(slot, false);
    if (this.trees.isLoaded) this.#scan.again(slot);
    else this.#unknown.add(slot);
  }

  onRemoving({ first, last }: SlotRange): void {
    this.#removals++;
    for (let slot = first; slot <= last; slot++) this.#onChanging(slot);
  }

  onRemoved({ first, last }: SlotRange): void {
    const { pending, exact, isLoaded } = this.trees;
    const unknown = this.trees.unknown;
    for (let slot = first; slot <= last; slot++) {
      pending[slot] = (pending[slot] ?? 0) - 1;
      if (!isLoaded) this.#unknown.add(slot);
      else if (exact[slot] === 1 && pending[slot] === 0 && !this.#written.has(slot)) this.trees.clear(slot);
      else this.trees.setExact(slot, false);
    }
    if (--this.#removals === 0) this.#written.clear();
    // What was written meanwhile is there, or is not: the disk knows.
    if (isLoaded && (unknown > 0 || this.trees.unknown > 0)) this.#scan.start();
  }

  /**
   * Writes the sums of all slots now, also of those that change all the time, so that the next start need not read their
   * records. It is safe at any moment: a later change marks its slot again.
   */
  save(): void {
    const { changed } = this.trees;
    for (let slot = 0; slot < SLOTS; slot++) if (changed[slot] === CHANGED) changed[slot] = AT_REST;
    this.#next = 0;
    for (let isDone = false; !isDone;) isDone = this.#write();
  }

  /** Whether all slots of a partition are exact. */
  isExact(partition: number): boolean {
    return this.trees.isPartitionExact(partition);
  }

  /** The sum of all that a partition holds of namespaces whose keys have more than `position` replicas in both regions. */
  sumOfPartition(partition: number, position: number, region: RegionId): Sum {
    return this.trees.sumOfPartition(partition, position, region);
  }

  /** What this member holds of a partition, as far as its slots are exact. */
  sizeOf(partition: number): PartitionSize {
    const { exact, records, bytes } = this.trees;
    const { first, last } = this.#slotsOf(partition);
    const size = { slots: last - first + 1, slotsKnown: 0, keys: 0, bytes: 0 };
    for (let slot = first; slot <= last; slot++) {
      if (exact[slot] !== 1) continue;
      size.slotsKnown++;
      size.keys += records[slot] ?? 0;
      size.bytes += bytes[slot] ?? 0;
    }
    return size;
  }

  /** False only if it is known that this member has no record of the partition. */
  mayHold(partition: number): boolean {
    const { slots, slotsKnown, keys } = this.sizeOf(partition);
    return keys > 0 || slotsKnown < slots;
  }

  /** What the average partition holds of those that hold anything here. */
  averageBytes(): number {
    const partitions = this.#parts.topology.preferenceLists.map(
      (_, partition) => this.sizeOf(partition).bytes,
    );
    const filled = partitions.filter((bytes) => bytes > 0);
    return filled.reduce((sum, bytes) => sum + bytes, 0) / Math.max(1, filled.length);
  }

  /** Slots whose sums are being found out. */
  get unknown(): number {
    return this.trees.unknown;
  }

  onRows(
    tag: number,
    error: StorageError | null,
    keys: readonly Bytes[],
    values: readonly (Bytes | null)[],
    more: boolean,
  ): void {
    if (tag === MARKER_TAG) this.#onMarker(error === null ? (values[0] ?? null) : null);
    else if (error !== null) this.#distrust();
    else this.#onPage(keys, values, more);
  }

  onStored(_tag: number, error: StorageError | null): void {
    assert(error === null, "a failed append stops the member before it is answered");
  }

  override onTimer(): void {
    const { timers, limits } = this.#parts;
    const isDone = this.#write();
    timers.after(this, isDone ? limits.treeWriteEveryMs : WRITE_AGAIN_MS);
  }

  #slotsOf(partition: number): { readonly first: number; readonly last: number } {
    return slotsOfPartition(partition, this.#parts.topology.preferenceLists.length);
  }

  #onMarker(marker: Bytes | null): void {
    const reader = new ByteReader(marker ?? EMPTY_BYTES);
    this.#era = reader.u64();
    if (!bytesEqual(reader.bytes(reader.left), this.#signature) || reader.failed) this.#distrust();
    else {
      this.#isMarked = true;
      this.#page(treeSpace().from);
    }
  }

  #page(from: Bytes): void {
    this.#parts.storage.range(from, treeSpace().to, PAGE_ROWS, PAGE_BYTES, this, ROWS_TAG);
  }

  #onPage(keys: readonly Bytes[], values: readonly (Bytes | null)[], more: boolean): void {
    for (const [i, key] of keys.entries()) this.#onRow(slotOfTreeKey(key), values[i] ?? null);
    const last = keys.at(-1);
    if (more && last !== undefined) {
      this.#page(successorOf(last));
      return;
    }
    this.trees.setAllExact(true);
    for (const slot of this.#unknown) this.trees.setExact(slot, false);
    this.#begin();
  }

  #onRow(slot: number, row: Bytes | null): void {
    if (slot < 0 || slot >= SLOTS || row === null || (sequenceOfRow(row) ?? Infinity) < this.#era) return;
    const totals = totalsOfRow(row, this.trees.width);
    if (totals !== null && [...totals.apart.keys()].every((namespace) => this.trees.isKnown(namespace))) {
      this.trees.load(slot, totals);
      return;
    }
    this.#unknown.add(slot);
    // Its sums may be written as soon as they are known.
    this.trees.changed[slot] = AT_REST;
  }

  /**
   * No row on disk is to be believed that is there by now. They need not go: the next marker is younger than they are. The one
   * that is there goes, or the next life would believe them if this one ends before it has written its own.
   */
  #distrust(): void {
    this.#isMarked = false;
    this.#parts.storage.append(MARKER_KEY, null, "os", this, 0);
    this.#era = this.#nextSequence();
    this.trees.setAllExact(false);
    this.trees.changed.fill(WORTHLESS);
    this.#begin();
  }

  #begin(): void {
    this.trees.isLoaded = true;
    this.#unknown.clear();
    if (this.#isMixed) this.#regroup();
    else this.#scan.start();
  }

  #onScanned(): void {
    this.#parts.timers.after(this, WRITE_AGAIN_MS);
  }

  /** Writes the sums of slots at rest, some of them; true when it has come round. */
  #write(): boolean {
    if (!this.trees.isLoaded) return true;
    const { changed, exact, pending, flawed } = this.trees;
    const nowMs = this.#parts.nowMs();
    let visited = 0;
    for (let written = 0; written < WRITTEN_MAX && this.#next < SLOTS; this.#next++) {
      const slot = this.#next;
      if (slot % SLOTS_OF_WORD === 0 && this.#changedWords[slot / SLOTS_OF_WORD] === 0) {
        this.#next += SLOTS_OF_WORD - 1;
        continue;
      }
      if (++visited > VISITED_MAX) return false;
      this.trees.compact(slot, nowMs);
      if (changed[slot] === WRITTEN || exact[slot] === 0 || pending[slot] !== 0) continue;
      if (changed[slot] === CHANGED) {
        // It may be written to all the time: its row would be worth nothing in a moment.
        changed[slot] = AT_REST;
        continue;
      }
      if (flawed[slot] === 1) {
        this.trees.setExact(slot, false);
        this.#scan.again(slot);
        continue;
      }
      const needsRow = changed[slot] === AT_REST || this.trees.sums(slot) !== null;
      changed[slot] = WRITTEN;
      // Where there never was a record there need not be a row.
      if (!needsRow) continue;
      this.#put(slot, exactRow(this.#nextSequence(), this.trees.totals(slot)));
      written++;
    }
    if (this.#next < SLOTS) return false;
    this.#next = 0;
    this.#mark();
    return true;
  }

  #put(slot: number, row: Bytes): void {
    this.#parts.storage.append(treeKey(slot), row, "os", this, 0);
  }

  /** Higher than those of earlier lives, whatever has become of the clock. */
  #nextSequence(): number {
    return this.#parts.lives * SEQUENCES_OF_LIFE + ++this.#sequence;
  }

  /** Once every slot that needs one has a row that is to be believed, what has none has no records. */
  #mark(): void {
    if (this.#isMarked || this.unknown > 0 || this.trees.changed.includes(WORTHLESS)) return;
    this.#isMarked = true;
    this.#putMarker();
  }

  #putMarker(): void {
    const writer = new ByteWriter(8 + this.#signature.length);
    writer.u64(this.#era);
    writer.bytes(this.#signature);
    this.#parts.storage.append(MARKER_KEY, writer.copy(), "os", this, 0);
  }
}
