/**
 * Keeps a member's hash trees exact after every commit and across crashes (ADR 13):
 *
 * - Before the first change of a slot whose sums are on disk, a dirty mark is appended ahead of the record. It says
 *   that the stored sums are out of date.
 * - The sums of slots that have not changed for a while are written periodically, and all sums at an orderly stop.
 *   Writing them replaces the mark.
 * - At startup, stored sums are trusted, and only marked slots are rebuilt from their records. If the directory may
 *   have lost records, all slots are rebuilt.
 *
 * A slot with a corrupt record is rebuilt too, because its sum is unknown.
 */
import { assert } from "../base/assert.ts";
import { ByteReader } from "../base/byte-reader.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import { type Bytes, EMPTY_BYTES, bytesEqual } from "../base/bytes.ts";
import { Timer } from "../base/timer-wheel.ts";
import { utf8Encode } from "../base/utf8.ts";
import type { Limits } from "../config/limits.ts";
import type { Timers } from "../control/timers.ts";
import type { Topology } from "../model/topology.ts";
import type { Storage, StorageError, StorageHandler } from "../ports/storage.ts";
import { type SlotRange, slotsOfPartition } from "../ring/placement.ts";
import { SLOTS } from "../ring/slot.ts";
import { metadataKey, slotOfRecordKey, slotOfTreeKey, treeKey, treeSpace } from "../storage/keyspace.ts";
import type { RecordStore } from "../storage/records/record-store.ts";
import { RowScan } from "../storage/row-scan.ts";
import { changedRow, exactRow, sequenceOfRow, totalsOfRow } from "../storage/tree-row.ts";
import type { RecordWatcher } from "../storage/records/record-watcher.ts";
import type { RecordRepairer } from "../replica/record-merge.ts";
import { HashTreeRebuild } from "./hash-tree-rebuild.ts";
import { SlotCounts } from "./slot-counts.ts";
import { AT_REST, CHANGED, SlotTrees, WORTHLESS, WRITTEN } from "./slot-trees.ts";

export interface HashTreesParts {
  readonly storage: Storage;
  readonly timers: Timers;
  /** How many times this member has started, including the current start. */
  readonly startCount: number;
  /** True if the directory may have lost records that the stored sums still include. */
  readonly isDoubted: boolean;
  readonly limits: Limits;
  readonly topology: Topology;
  /** Hash seed, the same throughout the cluster so that all members compute the same digests. */
  readonly seed: number;
  /** The clock that values expire by. */
  readonly nowMs: () => number;
  readonly store: () => RecordStore;
  readonly repairer: () => RecordRepairer;
  /** Called when a key has a new committed record (whole, or only its head). Both buffers are borrowed for the call. */
  readonly onCommitted: (storageKey: Bytes, record: Bytes) => void;
}

/** Size of a partition, counting only the slots with exact sums. `keys` and `bytes` include deleted records. */
export interface PartitionSize {
  readonly slots: number;
  readonly slotsKnown: number;
  readonly keys: number;
  readonly bytes: number;
}

/**
 * Key of the marker row. While it exists, a slot without a row of sums is known to be empty. Its value is the lowest
 * valid row sequence (u64), followed by the signature of the digests that the sums were built from. Sequences count the
 * member's starts; they used to be clocks, which a restart may set back.
 */
const MARKER_KEY = metadataKey("trees");
/** Maximum number of rows of sums written per event loop turn. */
const WRITTEN_MAX = 256;
/** Maximum number of slots visited per event loop turn. Each visit has to compact the slot's key counts. */
const VISITED_MAX = 2_048;
const WRITE_AGAIN_MS = 10;
const SLOTS_OF_WORD = 4;
/** Sequence numbers per process start: enough for 1,000 rows a second for two years, and for 131,072 starts. */
const SEQUENCES_OF_LIFE = 2 ** 36;

export class HashTrees extends Timer implements RecordWatcher, StorageHandler {
  readonly trees: SlotTrees;
  readonly counts: SlotCounts;
  /** `trees.changed` viewed as 32-bit words, to skip four slots at a time. Nearly all slots are `WRITTEN`, which is 0. */
  readonly #changedWords: Int32Array;
  readonly #parts: HashTreesParts;
  /** Identifies how digests are computed and which namespaces share a sum. Stored sums with another signature are invalid. */
  #signature: Bytes;
  readonly #scan: HashTreeRebuild;
  /** True once the marker row (`MARKER_KEY`) is written: slots without a stored row are then known to be empty. */
  #isMarked = false;
  /** True if namespaces that share a sum are now in different regions, so that all sums must be rebuilt. */
  #isMixed = false;
  /** The lowest valid sequence number. Stored rows with a lower one are ignored. */
  #era = 0;
  /** Slots that turn out to need a rebuild while the stored sums are being loaded. */
  readonly #unknown = new Set<number>();
  /** Number of range removals in flight. `#written` has the slots in which an append completed during them. */
  #removals = 0;
  readonly #written = new Set<number>();
  #sequence = 0;
  /** The slot at which `#write` continues. */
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
    else this.#parts.storage.get(MARKER_KEY, this, 0);
    this.#parts.timers.after(this, this.#parts.limits.treeWriteEveryMs);
  }

  /** Reacts to a new topology. If a namespace's regions have changed, the sums may have to be regrouped and rebuilt. */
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
    // Until the stored sums are loaded, changes accumulate as a delta that is added to them.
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
    // Rebuild the slots that were written during the removal: only the disk can tell which of those writes survived.
    if (isLoaded && (unknown > 0 || this.trees.unknown > 0)) this.#scan.start();
  }

  /**
   * Writes the sums of all slots now, including busy ones, so that the next start need not read their records. Safe to
   * call at any time, because a later change marks its slot dirty again.
   */
  save(): void {
    const { changed } = this.trees;
    for (let slot = 0; slot < SLOTS; slot++) if (changed[slot] === CHANGED) changed[slot] = AT_REST;
    this.#next = 0;
    for (let isDone = false; !isDone;) isDone = this.#write();
  }

  /** The size of the partition on this member, counting only slots with exact sums. */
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

  /** Whether this member may have records of the partition. False only if it is known to have none. */
  mayHold(partition: number): boolean {
    const { slots, slotsKnown, keys } = this.sizeOf(partition);
    return keys > 0 || slotsKnown < slots;
  }

  /** Average size in bytes of the partitions that have any data on this member. */
  averageBytes(): number {
    const partitions = this.#parts.topology.preferenceLists.map(
      (_, partition) => this.sizeOf(partition).bytes,
    );
    const filled = partitions.filter((bytes) => bytes > 0);
    return filled.reduce((sum, bytes) => sum + bytes, 0) / Math.max(1, filled.length);
  }

  /** Number of slots whose sums are still being loaded or rebuilt. */
  get unknown(): number {
    return this.trees.unknown;
  }

  /** Receives the marker row. */
  onRows(_tag: number, error: StorageError | null, _keys: unknown, values: readonly (Bytes | null)[]): void {
    const reader = new ByteReader((error === null ? values[0] : null) ?? EMPTY_BYTES);
    this.#era = reader.u64();
    this.#isMarked = bytesEqual(reader.bytes(reader.left), this.#signature) && !reader.failed;
    const onRow = (key: Bytes, row: Bytes): void => this.#onRow(slotOfTreeKey(key), row);
    const onRowsRead = (isWhole: boolean): void => (isWhole ? this.#onLoaded() : this.#distrust());
    if (this.#isMarked) new RowScan(this.#parts.storage, [treeSpace()], { onRow, onRowsRead }).start();
    else this.#distrust();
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

  #onLoaded(): void {
    this.trees.setAllExact(true);
    for (const slot of this.#unknown) this.trees.setExact(slot, false);
    this.#begin();
  }

  #onRow(slot: number, row: Bytes): void {
    if (slot < 0 || slot >= SLOTS || (sequenceOfRow(row) ?? Infinity) < this.#era) return;
    const totals = totalsOfRow(row, this.trees.width);
    if (totals !== null && [...totals.apart.keys()].every((namespace) => this.trees.isKnown(namespace))) {
      this.trees.load(slot, totals);
      return;
    }
    this.#unknown.add(slot);
    // Mark the slot as idle, so that its sums are written as soon as they are rebuilt.
    this.trees.changed[slot] = AT_REST;
  }

  /**
   * Invalidates all stored sums and rebuilds them. The old rows can stay, because the next marker has a higher sequence. The
   * current marker must be deleted: after a crash before the new one is written, the next start would trust them.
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

  /** Writes the sums of a limited number of idle slots. Returns true when a pass over all slots is complete. */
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
        // Wait one more pass: if the slot is written constantly, its stored sums would be stale at once.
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
      // A slot that has never had a record needs no row.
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

  /** Returns a row sequence above those of all earlier starts, even if the clock has gone back. */
  #nextSequence(): number {
    return this.#parts.startCount * SEQUENCES_OF_LIFE + ++this.#sequence;
  }

  /** Writes the marker once every non-empty slot has a valid row. From then on, a missing row means an empty slot. */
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
