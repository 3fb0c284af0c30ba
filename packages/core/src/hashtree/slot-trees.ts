/**
 * The in-memory hash sums of all leaves, with each slot's state and record counts.
 *
 * Namespaces can have different numbers of replicas, so each slot has one set of sums per replica count, called a
 * *rank*. Namespaces that are stored in only some regions get extra ranks, one for each list of regions, created with
 * their first record. Two members compare the total of the ranks that both hold, so they need not have the same ranks.
 *
 * The sums of whole partitions are cached, because every exchange asks for them and usually for nothing else.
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

/**
 * States of a slot's row on disk:
 * - `WRITTEN`: the row has the current sums.
 * - `CHANGED`: the row is a dirty mark, and the slot has changed since the last write pass.
 * - `AT_REST`: the row is a dirty mark, and the slot has not changed since that pass.
 * - `WORTHLESS`: the row, if there is one, is invalid.
 */
export const WRITTEN = 0;
export const CHANGED = 1;
export const AT_REST = 2;
export const WORTHLESS = 3;

const RANK_NUMBERS = LEAVES_PER_SLOT * LANES;

export class SlotTrees {
  readonly #seed: number;
  /** Per slot: its sums, laid out by rank, leaf and lane. Null stands for all zeros. */
  readonly #sums: (Sum | null)[] = new Array<Sum | null>(SLOTS).fill(null);
  readonly #exact = new Uint8Array(SLOTS);
  /** Per slot: 1 if its sums match its committed records. Change it only through `setExact`. */
  readonly exact: Readonly<Uint8Array> = this.#exact;
  /** Per slot: the state of its row on disk (`WRITTEN`, `CHANGED`, `AT_REST` or `WORTHLESS`). */
  readonly changed = new Uint8Array(SLOTS);
  /** Per slot: 1 if its sums omit a record that could not be read. A later read of that record may succeed. */
  readonly flawed = new Uint8Array(SLOTS);
  /** Per slot: the number of committed records, including tombstones. `bytes` has their size, including storage keys. */
  readonly records = new Float64Array(SLOTS);
  readonly bytes = new Float64Array(SLOTS);
  /** True once the stored sums have been loaded. Until then, the sums and counts here are only deltas to the stored ones. */
  isLoaded = false;
  readonly keys = new SlotKeys();
  /** Per slot: the number of appends in flight. */
  readonly pending = new Uint32Array(SLOTS);
  #partitions = 0;
  /** Per partition: the number of its slots that are exact. */
  #exactOf = new Uint32Array(0);
  /** Per rank: the cached sum of each partition. */
  #sumsOf: Sum[] = [];
  #unknown = SLOTS;
  readonly #topology: Topology;
  readonly #rankOf = new Map<NamespaceId, number>();
  readonly #digest = newSum();
  /** The replica count of each ordinary rank, ascending. A cluster with too few hosts has fewer actual replicas. */
  readonly replicasOfRank: readonly number[];
  /** A representative namespace for each extra rank. The namespaces of a rank have the same replica count and regions. */
  readonly #apart: NamespaceId[] = [];
  readonly #placement: KeyPlacement;
  /** The namespaces as of the last call to `onTopology`. */
  #namespaces: readonly NamespaceInfo[] = [];

  /** The ordinary ranks are fixed here: a namespace created later must have the replica count of an existing one (ADR 24). */
  constructor(topology: Topology, seed: number) {
    const { namespaces } = topology;
    this.#seed = seed;
    this.#topology = topology;
    this.#placement = new KeyPlacement(topology);
    this.replicasOfRank = [...new Set(namespaces.map(({ n }) => n))].toSorted((a, b) => a - b);
    this.onTopology();
  }

  /**
   * Adapts to a new topology, and recomputes the partition sums after a split. Returns false if namespaces that may
   * share a sum are now in different regions, in which case all sums must be rebuilt.
   */
  onTopology(): boolean {
    this.#onSplit();
    const before = this.#namespaces;
    this.#namespaces = this.#topology.namespaces;
    return staysGrouped(before, this.#namespaces);
  }

  /**
   * Identifies how digests are computed and which namespaces share a sum. The first word is a format version: change it
   * when the summed data changes, so that stored sums are rebuilt.
   */
  get signature(): string {
    const apart = this.#topology.namespaces.filter(({ regions }) => regions !== undefined);
    return [
      `system ${this.#seed}`,
      this.replicasOfRank.join(),
      ...apart.map((info) => `${info.id}:${listOf(info)}`),
    ].join(" ");
  }

  /** Discards all sums and the assignment of namespaces to ranks. The old key counts stand in until the recount is done. */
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

  /** Number of 32-bit integers in a slot's sums, not counting extra ranks. */
  get width(): number {
    return this.replicasOfRank.length * RANK_NUMBERS;
  }

  /** Number of slots whose sums are not exact. */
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

  /** Whether key counts are available for the partition, either exact or from before a running recount. */
  isPartitionCounted(partition: number): boolean {
    return this.keys.hasBefore || this.isPartitionExact(partition);
  }

  /** Whether key counts are available for the slot, either exact or from before a running recount. */
  isSlotCounted(slot: number): boolean {
    return this.keys.hasBefore || this.#exact[slot] === 1;
  }

  /** Whether the sums of all slots of the partition are exact. */
  isPartitionExact(partition: number): boolean {
    return this.#exactOf[partition] === SLOTS / this.#partitions;
  }

  /** The slot's leaf sums, or null if they are all zero. */
  sums(slot: number): Sum | null {
    return this.#sums[slot] ?? null;
  }

  /** Installs a slot's totals from disk, and adds the changes that have accumulated since startup. */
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

  /** Resets a slot's sums and counts to zero. */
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

  /** Whether the namespace has a rank, so that sums stored under its id can be loaded. */
  isKnown(namespace: NamespaceId): boolean {
    return this.#rank(namespace) >= 0;
  }

  /** Number of live keys of a namespace in a slot at `nowMs`, as `LiveKeys` counts them. */
  liveKeys(slot: number, namespace: NamespaceId, nowMs: number): number {
    return this.keys.at(slot, namespace, nowMs, this.#exact[slot] === 1);
  }

  /** Number of records in a slot that are deleted or expired at `nowMs`. */
  deadRecords(slot: number, nowMs: number): number {
    let dead = this.records[slot] ?? 0;
    if (dead === 0) return 0;
    for (const keys of this.keys.of(slot).values()) dead -= keys.at(nowMs);
    return dead;
  }

  /** Bytes of the slot's deleted and expired records, including their storage keys. */
  deadBytes(slot: number, nowMs: number): number {
    let dead = this.bytes[slot] ?? 0;
    for (const keys of this.keys.of(slot).values()) dead -= keys.bytesAt(nowMs);
    return dead;
  }

  /** Shrinks the slot's counts of expiring keys to save memory. Must not be called before the slot is loaded. */
  compact(slot: number, nowMs: number): void {
    for (const keys of this.keys.of(slot).values()) keys.compact(nowMs);
  }

  /** Updates sums and counts when record `before` is replaced by `after`. Each is a whole record, a head, or null for none. */
  change(storageKey: Bytes, before: Bytes | null, after: Bytes | null): void {
    const rank = this.#rank(namespaceOfRecordKey(storageKey));
    if (rank < 0 || before === after) return;
    const slot = slotOfRecordKey(storageKey);
    const sums = this.#roomFor(slot, (rank + 1) * RANK_NUMBERS);
    const at = rank * RANK_NUMBERS + leafOfHash(hashOfRecordKey(storageKey)) * LANES;
    const totals = this.#totalsOf(rank);
    const total = partitionOfSlot(slot, this.#partitions) * LANES;
    const seed = hash32(storageKey, 0, storageKey.length, this.#seed);
    // Skip the counts if the overwrite leaves them unchanged, as many do. Touching them is usually a CPU cache miss.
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

  /** The partition's hash sum over the namespaces that have more than `position` replicas and are also stored in `region`. */
  sumOfPartition(partition: number, position: number, region: RegionId): Sum {
    const sum = newSum();
    for (const [rank, totals] of this.#sumsOf.entries())
      if (this.#isRankShared(rank, position, region)) addTo(sum, 0, totals, partition * LANES);
    return sum;
  }

  /** The slot's hash sum, over the same namespaces as `sumOfPartition`. */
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

  /** The hash sum of each leaf of the slot, over the same namespaces as `sumOfPartition`. */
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

  /**
   * Whether the namespace has a replica at `position` of the preference list, both in this region and in `region`.
   * Region 0 stands for the only region of a cluster that has just one.
   */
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

  /** The rank of a namespace, or -1 if the topology has no such namespace. */
  #rank(namespace: NamespaceId): number {
    const known = this.#rankOf.get(namespace);
    if (known !== undefined) return known;
    const info = this.#placement.namespace(namespace);
    if (info === null) return -1;
    // The system namespace always takes the highest rank, because its replica count rises while a small cluster grows.
    const n = namespace === SYSTEM_NAMESPACE ? Math.max(...this.replicasOfRank) : info.n;
    const rank = info.regions === undefined ? this.replicasOfRank.indexOf(n) : this.#rankApart(info);
    this.#rankOf.set(namespace, rank);
    return rank;
  }

  /** Returns the extra rank for namespaces with the replica count and regions of `info`, creating it if necessary. */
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

  /** The cached sums of all partitions for one rank. */
  #totalsOf(rank: number): Sum {
    const totals = this.#sumsOf[rank];
    assert(totals !== undefined, "each rank has sums");
    return totals;
  }

  /** Returns the slot's sums, allocated or grown to at least `numbers` integers. */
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

  /** Adds a slot's leaf sums to the cached sums of its partition, or subtracts them if `sign` is -1. */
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
   * Digests a record's head, seeded with the hash of its storage key. The head names every dot and has a CRC of the whole record,
   * so equal heads mean equal records. A record can thus be subtracted from a sum without reading its value from disk.
   */
  #digestOf(seed: number, record: Bytes): Sum {
    digestLanes(record, headLength(record), seed, this.#digest);
    return this.#digest;
  }
}
