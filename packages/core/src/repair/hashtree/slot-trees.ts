/**
 * The trees of all slots in memory, with what is known about each. The digests and counts of whole
 * partitions are kept up to date too, so that neither an exchange nor a request has to visit the slots.
 */
import type { Bytes } from "../../base/bytes.ts";
import { DEPTH_MIN, LANES, type TreeDigest, addTo, newDigest, takeFrom } from "./tree-digests.ts";
import type { Topology } from "../../model/topology.ts";
import { partitionOfSlot } from "../../algorithms/ring/placement.ts";
import { SLOTS } from "../../algorithms/ring/slot.ts";
import { namespaceOfRecordKey, slotOfRecordKey } from "../../storage/keyspace.ts";
import { CountTable } from "./count-table.ts";
import { Ranks } from "./ranks.ts";
import { SlotTree } from "./slot-tree.ts";
import { TreeChange } from "./tree-change.ts";

/** The sums over the slots of a partition whose counts are right. */
class PartitionCounts {
  slots = 0;
  unjoined = 0;
  /** The live keys and their bytes, by namespace, as of the last `advance`. */
  readonly live = new CountTable();
}

/** Limits one `advance` to a few ms, because buckets end at the same moment in all slots. */
const ADVANCED_SLOTS_MAX = 4_096;

export class SlotTrees {
  readonly ranks: Ranks;
  /** Hash seed, the same throughout the cluster so that all members compute the same digests. */
  readonly seed: number;
  readonly #topology: Topology;
  /** Stands for every slot without a tree. Never changed. */
  readonly #none = new SlotTree(DEPTH_MIN);
  readonly #trees = Array.from({ length: SLOTS }, () => this.#none);
  readonly #exact = new Uint8Array(SLOTS);
  /** Per slot: 1 if its digests match its committed records. */
  readonly exact: Readonly<Uint8Array> = this.#exact;
  /** Per slot: 1 if its counts are right, as they remain while digests are rebuilt for new ranks. */
  readonly counted = new Uint8Array(SLOTS);
  /** Per slot: 1 if its tree omits an unreadable record. A later read of that record may succeed. */
  readonly incomplete = new Uint8Array(SLOTS);
  /** Per slot: the number of appends, range removals and streamed pieces in flight. */
  readonly pending = new Uint32Array(SLOTS);
  /** Per slot: the streamed pieces not flushed yet, whose records in the tree a crash would lose. */
  readonly loading = new Uint16Array(SLOTS);
  /** The sum of `loading`. */
  #loads = 0;
  #partitions = 0;
  /** Per partition: the number of its slots that are exact. */
  #exactOf = new Uint32Array(0);
  /** By rank: the digest of each partition. */
  #digestsOf: (TreeDigest | undefined)[] = [];
  #countsOf: PartitionCounts[] = [];
  /** Per slot: when its share of the live keys next changes without a write. `#dueMs` is the earliest. */
  readonly #nextEndMs = new Float64Array(SLOTS).fill(Infinity);
  #dueMs = Infinity;
  /** The time of the last `advance`, and the slot at which the next one begins. */
  #nowMs = 0;
  #nextSlot = 0;
  #unknown = SLOTS;
  readonly #change = new TreeChange();

  constructor(topology: Topology, seed: number) {
    this.ranks = new Ranks(topology);
    this.seed = seed;
    this.#topology = topology;
    this.onSplit();
  }

  get unknown(): number {
    return this.#unknown;
  }

  of(slot: number): SlotTree {
    return this.#trees[slot] ?? this.#none;
  }

  countsOf(partition: number): Readonly<PartitionCounts> {
    return this.#countsOf[partition] ?? new PartitionCounts();
  }

  /** Takes the keys that have expired by `nowMs` out of the counts of their partitions. */
  advance(nowMs: number): void {
    const nextEndMs = this.#nextEndMs;
    // After a clock is set back, keys that had expired may be live again.
    if (nowMs < this.#nowMs) nextEndMs.fill((this.#dueMs = 0));
    this.#nowMs = nowMs;
    if (nowMs < this.#dueMs) return;
    let [dueMs, left] = [Infinity, ADVANCED_SLOTS_MAX];
    for (let at = this.#nextSlot, end = at + SLOTS; at < end; at++) {
      const slot = at % SLOTS;
      if ((nextEndMs[slot] ?? 0) <= nowMs && left-- > 0) {
        this.#advanceSlot(slot);
        this.#nextSlot = slot;
      }
      dueMs = Math.min(dueMs, nextEndMs[slot] ?? 0);
    }
    this.#dueMs = dueMs;
  }

  /** Like `advance`, but for all slots at once. */
  advanceAll(nowMs: number): void {
    this.#nowMs = nowMs;
    for (let slot = 0; slot < SLOTS; slot++) this.#advanceSlot(slot);
  }

  /** Describes the replacement of a record. The result is valid until the next call. */
  describe(storageKey: Bytes, before: Bytes | null, after: Bytes | null): TreeChange {
    return this.#change.set(this.seed, storageKey, before, after);
  }

  /** Applies a committed change to its slot and partition, unless the slot's content is unknown. */
  apply(change: TreeChange): void {
    const { slot } = change;
    const rank = this.ranks.of(change.namespace);
    if (rank < 0 || this.counted[slot] === 0) return;
    if (this.of(slot) === this.#none) this.#replace(slot, new SlotTree(DEPTH_MIN));
    const tree = this.of(slot);
    const { unjoined } = tree;
    tree.apply(rank, change);
    addTo(this.#totalsOf(rank), LANES * partitionOfSlot(slot, this.#partitions), change.difference);
    if (tree.unjoined !== unjoined) this.#countsAround(slot).unjoined += tree.unjoined - unjoined;
    if (change.after.untilMs < Infinity) this.#schedule(slot);
  }

  /** Makes `tree` the exact tree of a slot. Null stands for a slot without records. */
  install(slot: number, tree: SlotTree | null, hasCorruptRecord = false): void {
    this.#replace(slot, tree ?? this.#none);
    this.#setExact(slot, 1);
    this.#setCounted(slot, 1);
    this.incomplete[slot] = hasCorruptRecord ? 1 : 0;
  }

  forget(slot: number): void {
    this.#replace(slot, this.#none);
    this.#setExact(slot, 0);
    this.#setCounted(slot, 0);
  }

  discardDigests(): void {
    for (let slot = 0; slot < SLOTS; slot++) {
      this.of(slot).digests.length = 0;
      this.#setExact(slot, 0);
    }
    this.#digestsOf = [];
  }

  /** Recomputes the partitions' digests and counts if their number has changed. */
  onSplit(): void {
    const { length } = this.#topology.preferenceLists;
    if (this.#partitions === length) return;
    this.#partitions = length;
    this.#exactOf = new Uint32Array(length);
    this.#countsOf = Array.from({ length }, () => new PartitionCounts());
    this.#digestsOf = [];
    for (let slot = 0; slot < SLOTS; slot++) {
      const partition = partitionOfSlot(slot, length);
      this.#exactOf[partition] = (this.#exactOf[partition] ?? 0) + (this.#exact[slot] ?? 0);
      this.#countsAround(slot).slots += this.counted[slot] ?? 0;
      this.#updatePartition(slot, 1);
    }
  }

  countLoading(slot: number, more: 1 | -1): void {
    this.loading[slot] = (this.loading[slot] ?? 0) + more;
    this.#loads += more;
  }

  /** Whether the slot's digests match the records that a restart would find. */
  isComparable(slot: number): boolean {
    return this.#exact[slot] === 1 && this.loading[slot] === 0;
  }

  /**
   * The digest of the records that have the key's slot and rank, as a view that the next commit changes. Null
   * if it may not describe exactly the committed records.
   */
  digestAround(storageKey: Bytes): Bytes | null {
    const slot = slotOfRecordKey(storageKey);
    if (!this.isComparable(slot) || this.incomplete[slot] === 1) return null;
    const root = this.of(slot).digests[this.ranks.of(namespaceOfRecordKey(storageKey))];
    return root === undefined ? null : new Uint8Array(root.buffer, root.byteOffset, 4 * LANES);
  }

  /** Whether all slots of the partition are comparable. */
  isPartitionExact(partition: number): boolean {
    const slots = SLOTS / this.#partitions;
    const isLoading =
      this.#loads > 0 &&
      this.loading.subarray(partition * slots, (partition + 1) * slots).some((count) => count > 0);
    return this.#exactOf[partition] === slots && !isLoading;
  }

  /** The total of a partition's digests over `ranks`. */
  digestOfPartition(partition: number, ranks: readonly number[]): TreeDigest {
    const digest = newDigest();
    for (const rank of ranks) addTo(digest, 0, this.#totalsOf(rank), LANES * partition);
    return digest;
  }

  /** A lower bound on the number of records in a slot that are deleted or expired at `nowMs`. */
  deadRecords(slot: number, nowMs: number): number {
    const { records, counts } = this.of(slot);
    return counts.transient === 0 ? 0 : records - counts.live("keys", nowMs);
  }

  /** The bytes of the records that `deadRecords` counts, including their storage keys. */
  deadBytes(slot: number, nowMs: number): number {
    const { bytes, counts } = this.of(slot);
    return bytes - counts.live("bytes", nowMs);
  }

  #replace(slot: number, tree: SlotTree): void {
    this.#updatePartition(slot, -1);
    this.#trees[slot] = tree;
    this.#advanceSlot(slot);
    this.#updatePartition(slot, 1);
  }

  /** Adds the roots and counts of a slot's tree to those of its partition, or subtracts them. */
  #updatePartition(slot: number, sign: 1 | -1): void {
    if (this.of(slot) === this.#none) return;
    const { digests, counts, unjoined } = this.of(slot);
    const update = sign > 0 ? addTo : takeFrom;
    for (let rank = 0; rank < digests.length; rank++) {
      const root = digests[rank];
      if (root !== undefined)
        update(this.#totalsOf(rank), LANES * partitionOfSlot(slot, this.#partitions), root);
    }
    const totals = this.#countsAround(slot);
    totals.unjoined += sign * unjoined;
    counts.countIn(sign > 0 ? totals.live : null);
  }

  #advanceSlot(slot: number): void {
    this.#nextEndMs[slot] = Infinity;
    if (this.of(slot) === this.#none) return;
    this.of(slot).counts.advance(this.#nowMs);
    this.#schedule(slot);
  }

  #schedule(slot: number): void {
    const { nextEndMs } = this.of(slot).counts;
    this.#nextEndMs[slot] = nextEndMs;
    this.#dueMs = Math.min(this.#dueMs, nextEndMs);
  }

  #countsAround(slot: number): PartitionCounts {
    return this.countsOf(partitionOfSlot(slot, this.#partitions));
  }

  #setCounted(slot: number, isCounted: 0 | 1): void {
    this.#countsAround(slot).slots += isCounted - (this.counted[slot] ?? 0);
    this.counted[slot] = isCounted;
  }

  #setExact(slot: number, isExact: 0 | 1): void {
    const more = isExact - (this.#exact[slot] ?? 0);
    const partition = partitionOfSlot(slot, this.#partitions);
    this.#exact[slot] = isExact;
    this.#unknown -= more;
    this.#exactOf[partition] = (this.#exactOf[partition] ?? 0) + more;
  }

  #totalsOf(rank: number): TreeDigest {
    return (this.#digestsOf[rank] ??= new Int32Array(LANES * this.#partitions));
  }
}
