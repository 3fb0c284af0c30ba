/**
 * In-memory hash sums of all leaves, with the state of each slot and how much is in it. Namespaces can have different
 * numbers of replicas, so each slot has one sum per number (a *rank*): two members compare the ranks that both hold.
 * Namespaces that are in some of the regions only have further ranks, one for each list of regions, from the first record on.
 * What is compared is the sum of all shared ranks, so members need not have the same ones.
 *
 * Sums of whole partitions are cached, because every exchange asks for them and mostly for nothing else.
 */
import type { Bytes } from "../base/bytes.ts";
import { assert } from "../base/assert.ts";
import { digestLanes, hash32 } from "../base/hash.ts";
import {
  LANES,
  LEAVES_PER_SLOT,
  type Sum,
  addTo,
  leafOfHash,
  newSum,
  takeFrom,
} from "../merkle/leaf-sums.ts";
import { type NamespaceId, type NamespaceInfo, SYSTEM_NAMESPACE } from "../model/namespace.ts";
import type { RegionId, Topology } from "../model/topology.ts";
import { partitionOfSlot } from "../ring/placement.ts";
import { SLOTS } from "../ring/slot.ts";
import { hashOfRecordKey, namespaceOfRecordKey, slotOfRecordKey } from "../storage/keyspace.ts";
import type { SlotTotals } from "../storage/tree-row.ts";
import { SlotKeys, countAlike } from "./slot-keys.ts";
import { KeyPlacement } from "../topology/key-placement.ts";
import { listOf, staysGrouped } from "../topology/namespace-regions.ts";
import { lastExpiryMs } from "../version/record.ts";
import { headLength, recordLength } from "../version/record-layout.ts";

/** What is on disk of a slot: its sums; a mark that they have changed, lately or before the last pass; or an invalid row. */
export const WRITTEN = 0;
export const CHANGED = 1;
export const AT_REST = 2;
export const WORTHLESS = 3;

const RANK_NUMBERS = LEAVES_PER_SLOT * LANES;

export class SlotTrees {
  readonly #seed: number;
  /** By slot; then by rank, leaf and lane. Null: all zero. */
  readonly #sums: (Sum | null)[] = new Array<Sum | null>(SLOTS).fill(null);
  readonly #exact = new Uint8Array(SLOTS);
  /** By slot, 1: its sums are those of what is committed. `setExact` says so. */
  readonly exact: Readonly<Uint8Array> = this.#exact;
  /** By slot: `WRITTEN`, `CHANGED`, `AT_REST` or `WORTHLESS`. */
  readonly changed = new Uint8Array(SLOTS);
  /** By slot, 1: its sums lack a record that could not be read. It may be sound when it is read again. */
  readonly flawed = new Uint8Array(SLOTS);
  /** By slot: records that are committed, tombstones too, and the bytes of these with their storage keys. */
  readonly records = new Float64Array(SLOTS);
  readonly bytes = new Float64Array(SLOTS);
  /** All rows have been read: until then, what is counted here is a difference to them. */
  isLoaded = false;
  readonly keys = new SlotKeys();
  /** By slot: appends that have not completed. */
  readonly pending = new Uint32Array(SLOTS);
  #partitions = 0;
  /** By partition: its slots that are exact. */
  #exactOf = new Uint32Array(0);
  /** By rank: the sums of all slots of each partition. */
  #sumsOf: Sum[] = [];
  #unknown = SLOTS;
  readonly #topology: Topology;
  readonly #rankOf = new Map<NamespaceId, number>();
  readonly #digest = newSum();
  /** Replicas of a key in each rank, ascending; fewer while there are fewer hosts. */
  readonly replicasOfRank: readonly number[];
  /** For each further rank one of its namespaces: all have the same replicas and regions. */
  readonly #apart: NamespaceId[] = [];
  readonly #placement: KeyPlacement;
  /** As they were when this was asked last. */
  #namespaces: readonly NamespaceInfo[] = [];

  /** Namespaces that are created later have as many replicas as one of the first. */
  constructor(topology: Topology, seed: number) {
    const { namespaces } = topology;
    this.#seed = seed;
    this.#topology = topology;
    this.#placement = new KeyPlacement(topology);
    this.replicasOfRank = [...new Set(namespaces.map(({ n }) => n))].toSorted((a, b) => a - b);
    this.onTopology();
  }

  /**
   * Sums of partitions are added up anew when these were split. False: namespaces that may be in one sum are in different regions
   * from now on, so everything has to be summed anew.
   */
  onTopology(): boolean {
    this.#onSplit();
    const before = this.#namespaces;
    this.#namespaces = this.#topology.namespaces;
    return staysGrouped(before, this.#namespaces);
  }

  /** Of digests, and of which records are in one sum. The first word changes with what is summed, so that all is summed anew. */
  get signature(): string {
    const apart = this.#topology.namespaces.filter(({ regions }) => regions !== undefined);
    return [
      `system ${this.#seed}`,
      this.replicasOfRank.join(),
      ...apart.map((info) => `${info.id}:${listOf(info)}`),
    ].join(" ");
  }

  /** Nothing is known of any slot, nor which namespaces are in one sum. Keys count as before until they are counted anew. */
  regroup(): void {
    if (this.#unknown === 0) this.keys.beginAnew();
    for (let slot = 0; slot < SLOTS; slot++) this.clear(slot);
    this.#rankOf.clear();
    this.#apart.length = 0;
    this.#sumsOf.length = this.replicasOfRank.length;
  }

  #onSplit(): void {
    const { length } = this.#topology.preferenceLists;
    const before = this.#partitions;
    if (before === length) return;
    this.#partitions = length;
    this.#exactOf = new Uint32Array(length);
    this.#sumsOf = [...this.replicasOfRank, ...this.#apart].map(() => new Int32Array(length * LANES));
    if (before === 0) return;
    for (const [slot, sums] of this.#sums.entries()) {
      const partition = partitionOfSlot(slot, length);
      this.#exactOf[partition] = (this.#exactOf[partition] ?? 0) + (this.#exact[slot] ?? 0);
      if (sums !== null) this.#addToPartition(slot, sums, 1);
    }
  }

  /** How many numbers a slot's sums are, without further ranks. */
  get width(): number {
    return this.replicasOfRank.length * RANK_NUMBERS;
  }

  /** Slots whose sums are not known. */
  get unknown(): number {
    return this.#unknown;
  }

  setExact(slot: number, isExact: boolean): void {
    const is = isExact ? 1 : 0;
    const more = is - (this.#exact[slot] ?? 0);
    if (more === 0) return;
    this.#exact[slot] = is;
    this.#unknown -= more;
    if (this.#unknown === 0) this.keys.endAnew();
    const partition = partitionOfSlot(slot, this.#partitions);
    this.#exactOf[partition] = (this.#exactOf[partition] ?? 0) + more;
  }

  setAllExact(isExact: boolean): void {
    this.#exact.fill(isExact ? 1 : 0);
    this.#exactOf.fill(isExact ? SLOTS / this.#partitions : 0);
    this.#unknown = isExact ? 0 : SLOTS;
  }

  /** Whether the keys of a partition are known, or how many there were a while ago. */
  isPartitionCounted(partition: number): boolean {
    return this.keys.hasBefore || this.isPartitionExact(partition);
  }

  /** The same of a slot. */
  isSlotCounted(slot: number): boolean {
    return this.keys.hasBefore || this.#exact[slot] === 1;
  }

  /** Whether all slots of a partition are exact. */
  isPartitionExact(partition: number): boolean {
    return this.#exactOf[partition] === SLOTS / this.#partitions;
  }

  /** Null: all zero. */
  sums(slot: number): Sum | null {
    return this.#sums[slot] ?? null;
  }

  /** What was on disk of a slot: what has changed since the start is here already, as a difference. */
  load(slot: number, { records, bytes, sums, apart, live }: SlotTotals): void {
    const changes = this.#sums[slot] ?? new Int32Array(0);
    this.#addToPartition(slot, changes, -1);
    this.#sums[slot] = sums;
    for (const [namespace, own] of apart) this.#addTo(slot, this.#rank(namespace) * RANK_NUMBERS, own);
    this.#addTo(slot, 0, changes);
    this.#addToPartition(slot, this.#sums[slot] ?? sums, 1);
    this.#count(slot, records, bytes);
    this.keys.load(slot, live);
  }

  /** Nothing is known of a slot. */
  clear(slot: number): void {
    const sums = this.#sums[slot] ?? null;
    if (sums !== null) this.#addToPartition(slot, sums, -1);
    this.#sums[slot] = null;
    this.records[slot] = 0;
    this.bytes[slot] = 0;
    this.keys.clear(slot);
  }

  totals(slot: number): SlotTotals {
    const sums = this.#sums[slot] ?? new Int32Array(this.width);
    const live = this.keys.of(slot);
    const apart = new Map<NamespaceId, Sum>();
    for (const [i, namespace] of this.#apart.entries()) {
      const own = sums.subarray(this.width + i * RANK_NUMBERS, this.width + (i + 1) * RANK_NUMBERS);
      if (own.some((number) => number !== 0)) apart.set(namespace, own);
    }
    const [records = 0, bytes = 0] = [this.records[slot], this.bytes[slot]];
    return { records, bytes, sums: sums.subarray(0, this.width), apart, live };
  }

  /** Whether sums on disk of this namespace, and of those like it, can be loaded. */
  isKnown(namespace: NamespaceId): boolean {
    return this.#rank(namespace) >= 0;
  }

  /** Keys of a namespace in a slot that have a value at `nowMs`, as `LiveKeys` counts them. */
  liveKeys(slot: number, namespace: NamespaceId, nowMs: number): number {
    return this.keys.at(slot, namespace, nowMs, this.#exact[slot] === 1);
  }

  /** Records of a slot that have no value at `nowMs`. */
  deadRecords(slot: number, nowMs: number): number {
    let dead = this.records[slot] ?? 0;
    if (dead === 0) return 0;
    for (const keys of this.keys.of(slot).values()) dead -= keys.at(nowMs);
    return dead;
  }

  /** Bytes of these records, with their storage keys. */
  deadBytes(slot: number, nowMs: number): number {
    let dead = this.bytes[slot] ?? 0;
    for (const keys of this.keys.of(slot).values()) dead -= keys.bytesAt(nowMs);
    return dead;
  }

  /** Counts of keys that expire take no more room than they must. Not before the slot is loaded. */
  compact(slot: number, nowMs: number): void {
    for (const keys of this.keys.of(slot).values()) keys.compact(nowMs);
  }

  /** A record came to be in the place of another (null: none), whole or heads. */
  change(storageKey: Bytes, before: Bytes | null, after: Bytes | null): void {
    const rank = this.#rank(namespaceOfRecordKey(storageKey));
    if (rank < 0 || before === after) return;
    const slot = slotOfRecordKey(storageKey);
    const sums = this.#roomFor(slot, (rank + 1) * RANK_NUMBERS);
    const at = rank * RANK_NUMBERS + leafOfHash(hashOfRecordKey(storageKey)) * LANES;
    const totals = this.#totalsOf(rank);
    const total = partitionOfSlot(slot, this.#partitions) * LANES;
    const seed = hash32(storageKey, 0, storageKey.length, this.#seed);
    // Many overwrites change no count, and the counts of a slot are rarely in the processor's cache.
    const isCounted = before !== null && after !== null && countAlike(before, after);
    if (before !== null) {
      const digest = this.#digestOf(seed, before);
      takeFrom(sums, at, digest);
      takeFrom(totals, total, digest);
      if (!isCounted) this.#countRecord(slot, storageKey, before, -1);
    }
    if (after !== null) {
      const digest = this.#digestOf(seed, after);
      addTo(sums, at, digest);
      addTo(totals, total, digest);
      if (!isCounted) this.#countRecord(slot, storageKey, after, 1);
    }
  }

  /** The sum of a partition, of namespaces whose keys have more than `position` replicas and that `region` has too. */
  sumOfPartition(partition: number, position: number, region: RegionId): Sum {
    const sum = newSum();
    for (const [rank, totals] of this.#sumsOf.entries())
      if (this.#isRankShared(rank, position, region)) addTo(sum, 0, totals, partition * LANES);
    return sum;
  }

  /** The same of a slot. */
  sumOfSlot(slot: number, position: number, region: RegionId): Sum {
    const sum = newSum();
    const sums = this.sums(slot);
    if (sums === null) return sum;
    for (let rank = 0; rank * RANK_NUMBERS < sums.length; rank++) {
      if (!this.#isRankShared(rank, position, region)) continue;
      for (let at = 0; at < RANK_NUMBERS; at += LANES) addTo(sum, 0, sums, rank * RANK_NUMBERS + at);
    }
    return sum;
  }

  /** The same of each leaf. */
  sumsOfLeaves(slot: number, position: number, region: RegionId): Sum[] {
    const leaves = Array.from({ length: LEAVES_PER_SLOT }, newSum);
    const sums = this.sums(slot);
    if (sums === null) return leaves;
    for (let rank = 0; rank * RANK_NUMBERS < sums.length; rank++) {
      if (!this.#isRankShared(rank, position, region)) continue;
      for (const [leaf, sum] of leaves.entries()) addTo(sum, 0, sums, rank * RANK_NUMBERS + leaf * LANES);
    }
    return leaves;
  }

  /** Whether a namespace's keys have a replica at this position of their list, here and in a region; 0: the only one. */
  isShared(namespace: NamespaceId, position: number, region: RegionId): boolean {
    const { region: here = 0, replicas } = this.#topology;
    const { n = 0 } = this.#placement.namespace(namespace) ?? {};
    const isThere = this.#placement.isIn(region, namespace) && this.#placement.isIn(here, namespace);
    return isThere && Math.min(n, replicas) > position;
  }

  #isRankShared(rank: number, position: number, region: RegionId): boolean {
    const namespace = this.#apart[rank - this.replicasOfRank.length];
    if (namespace === undefined)
      return Math.min(this.replicasOfRank[rank] ?? 0, this.#topology.replicas) > position;
    return this.isShared(namespace, position, region);
  }

  /** -1: the topology has no such namespace. */
  #rank(namespace: NamespaceId): number {
    const known = this.#rankOf.get(namespace);
    if (known !== undefined) return known;
    const info = this.#placement.namespace(namespace);
    if (info === null) return -1;
    // The system's has the most replicas that there can be: more and more, while a small cluster grows.
    const n = namespace === SYSTEM_NAMESPACE ? Math.max(...this.replicasOfRank) : info.n;
    const rank = info.regions === undefined ? this.replicasOfRank.indexOf(n) : this.#rankApart(info);
    this.#rankOf.set(namespace, rank);
    return rank;
  }

  /** The further rank of namespaces with the same replicas and regions. */
  #rankApart(info: NamespaceInfo): number {
    const isLike = (other: NamespaceId): boolean => {
      const known = this.#placement.namespace(other);
      return known !== null && listOf(known) === listOf(info);
    };
    const at = this.#apart.findIndex(isLike);
    if (at >= 0) return this.replicasOfRank.length + at;
    this.#sumsOf.push(new Int32Array(this.#partitions * LANES));
    return this.replicasOfRank.length + this.#apart.push(info.id) - 1;
  }

  /** Of each partition. */
  #totalsOf(rank: number): Sum {
    const totals = this.#sumsOf[rank];
    assert(totals !== undefined, "each rank has sums");
    return totals;
  }

  /** A slot's sums, with room for so many numbers at least. */
  #roomFor(slot: number, numbers: number): Sum {
    const known = this.#sums[slot] ?? null;
    if (known !== null && known.length >= numbers) return known;
    const sums = new Int32Array(Math.max(this.width, numbers));
    if (known !== null) sums.set(known);
    this.#sums[slot] = sums;
    return sums;
  }

  #addTo(slot: number, from: number, numbers: Sum): void {
    const sums = this.#roomFor(slot, from + numbers.length);
    for (const [i, number] of numbers.entries()) sums[from + i] = (sums[from + i] ?? 0) + number;
  }

  /** Adds the sums of a slot's leaves to those of its partition, or takes them away. */
  #addToPartition(slot: number, sums: Sum, sign: 1 | -1): void {
    const total = partitionOfSlot(slot, this.#partitions) * LANES;
    for (let rank = 0; rank * RANK_NUMBERS < sums.length; rank++) {
      const totals = this.#totalsOf(rank);
      for (let i = 0; i < RANK_NUMBERS; i++) {
        const at = total + (i % LANES);
        totals[at] = (totals[at] ?? 0) + sign * (sums[rank * RANK_NUMBERS + i] ?? 0);
      }
    }
  }

  #count(slot: number, records: number, bytes: number): void {
    this.records[slot] = (this.records[slot] ?? 0) + records;
    this.bytes[slot] = (this.bytes[slot] ?? 0) + bytes;
  }

  #countRecord(slot: number, storageKey: Bytes, record: Bytes, sign: 1 | -1): void {
    const bytes = sign * (storageKey.length + recordLength(record));
    this.#count(slot, sign, bytes);
    const untilMs = lastExpiryMs(record);
    if (untilMs === 0) return;
    const keys = this.keys.in(slot, namespaceOfRecordKey(storageKey));
    keys.add(untilMs, sign, bytes);
    if (this.isLoaded) keys.bound();
  }

  /**
   * Of the hash of a storage key and the head of its record. The head names every dot and carries a CRC of the whole, so equal heads
   * mean equal records; and a record need not be read from the disk to be taken out of a sum.
   */
  #digestOf(seed: number, record: Bytes): Sum {
    digestLanes(record, headLength(record), seed, this.#digest);
    return this.#digest;
  }
}
