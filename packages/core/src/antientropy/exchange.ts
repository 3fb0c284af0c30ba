/**
 * One anti-entropy exchange of some partitions with one peer. It compares hash trees from the root down: partitions, slots,
 * leaves, record heads. Keys that differ are merged in both directions. Equal trees cost one call, and differences cost in
 * proportion to their number. Slots of which this member has less than half are copied whole, and their partitions are then
 * compared again.
 *
 * A partition is *in sync* when, at some moment since the exchange began, everything that both members held was equal
 * or was made equal. Concurrent writes do not prevent that.
 */
import { assert } from "../base/assert.ts";
import { type Bytes, copyBytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { CallFormat } from "../calls/call.ts";
import { type Sum, sameSum } from "../merkle/leaf-sums.ts";
import type { MemberId } from "../model/member.ts";
import type { RegionId } from "../model/topology.ts";
import { type SlotRange, slotsOfPartition } from "../ring/placement.ts";
import { regionOf } from "../ring/regions.ts";
import { namespaceOfRecordKey, slotOfRecordKey } from "../storage/keyspace.ts";
import { KeyRepair, type RepairParts } from "./key-repair.ts";
import { type Leaf, type LeafHandler, type LeafParts, compareLeaf } from "./leaf-comparison.ts";
import type { Difference } from "./leaf-difference.ts";
import { type RecordCopyParts, recordCopy } from "./record-copy.ts";
import type { RowFetch } from "./row-fetch.ts";
import { type Share, partitionOf, sharedPosition } from "./shared-partitions.ts";
import {
  LEAF_SLOTS_MAX,
  SUMS_MAX,
  type SumParts,
  leafSums,
  partitionSum,
  partitionSums,
  slotSum,
  slotSums,
  sumsOfLeaves,
} from "./sum-calls.ts";

export interface ExchangeParts extends SumParts, LeafParts, RepairParts, RecordCopyParts {}

export interface ExchangeResult {
  readonly code: OutcomeCode;
  /** Partitions that were found equal or were made equal. Empty unless `code` is `OK`. */
  readonly inSync: readonly number[];
}

/** Counters that an exchange adds to while it runs, so that a long one shows its progress. */
export interface ExchangeCounts {
  /** Keys that differed, and how many of those were made equal. */
  different: number;
  repaired: number;
  /** Approximate wire bytes of sums, heads and records, in both directions. */
  bytes: number;
}

/** Keys that are repaired at a time. */
const REPAIRS_MAX = 32;
/** Leaves that are compared at a time. Each page waits for the network and two disks, so one at a time would be slow. */
const COMPARISONS_MAX = 16;
/** Ranges of slots that are copied at a time. */
const COPIES_MAX = 4;
/** Leaves that one exchange compares at most. The partitions of the rest stay unverified until a later exchange. */
const LEAVES_MAX = 32_768;

export class Exchange implements LeafHandler {
  isEnded = false;
  readonly #parts: ExchangeParts;
  readonly #peer: MemberId;
  readonly #region: RegionId;
  readonly #counts: ExchangeCounts;
  readonly #ended: (result: ExchangeResult) => void;
  /** The part of each partition that the two members shared when the exchange began. */
  readonly #shares: readonly Share[];
  readonly #partitionCount: number;
  readonly #unverified = new Set<number>();
  /** Slots of which this member has less than half of the peer's keys. */
  readonly #sparse = new Set<number>();
  readonly #copies = new Set<RowFetch>();
  #hasCopied = false;
  /** Leaves and keys that differ and have not been started yet. */
  #leaves: Leaf[] = [];
  readonly #keys: Difference[] = [];
  #comparing = 0;
  #repairing = 0;

  /** `ended` runs once. */
  constructor(
    parts: ExchangeParts,
    peer: MemberId,
    partitions: readonly number[],
    counts: ExchangeCounts,
    ended: (result: ExchangeResult) => void,
  ) {
    this.#parts = parts;
    this.#peer = peer;
    this.#region = regionOf(parts.topology, peer);
    this.#counts = counts;
    this.#ended = ended;
    this.#shares = partitions.map((partition) => this.#shareOf(partition));
    this.#partitionCount = parts.topology.preferenceLists.length;
  }

  start(): void {
    this.#comparePartitions(this.#shares.map(({ partition }) => partition));
  }

  #comparePartitions(all: readonly number[]): void {
    const partitionCount = this.#partitionCount;
    const slots: number[] = [];
    this.#askForSums(partitionSums, all, SUMS_MAX, {
      request: (partitions) => ({ partitionCount, partitions }),
      compare: (partition, { sums }, i) => {
        if (!this.#differs(partition, partitionSum(this.#parts, this.#shareOf(partition)), sums[i])) return;
        const { first, last } = slotsOfPartition(partition, partitionCount);
        for (let slot = first; slot <= last; slot++) slots.push(slot);
      },
      done: () => this.#compareSlots(slots),
    });
  }

  #compareSlots(all: readonly number[]): void {
    const differing: number[] = [];
    this.#askForSums(slotSums, all, SUMS_MAX, {
      request: (slots) => ({ slots }),
      compare: (slot, { sums, liveKeys }, i) => {
        const share = this.#shareOf(this.#partitionOf(slot));
        if (!this.#differs(share.partition, slotSum(this.#parts, slot, share), sums[i])) return;
        differing.push(slot);
        if (this.#parts.hashTrees.counts.isSparse(slot, share.position, share.region, liveKeys[i] ?? 0))
          this.#sparse.add(slot);
      },
      done: () => {
        const ranges = this.#hasCopied ? [] : this.#rangesToCopy(differing);
        if (ranges.length === 0) this.#compareLeafSums(differing);
        // After the copy most partitions are equal, which one call at the root shows.
        else
          this.#copy(ranges, () =>
            this.#comparePartitions([...new Set(differing.map((slot) => this.#partitionOf(slot)))]),
          );
      },
    });
  }

  #compareLeafSums(all: readonly number[]): void {
    const leaves: Leaf[] = [];
    this.#askForSums(leafSums, all, LEAF_SLOTS_MAX, {
      request: (slots) => ({ slots }),
      compare: (slot, { sums }, i) => {
        const share = this.#shareOf(this.#partitionOf(slot));
        const own = sumsOfLeaves(this.#parts, slot, share);
        if (own === null) this.#unverified.add(share.partition);
        for (const [leaf, sum] of own?.entries() ?? [])
          if (this.#differs(share.partition, sum, sums[i]?.[leaf])) leaves.push({ slot, leaf });
      },
      done: () => {
        for (const { slot } of leaves.splice(LEAVES_MAX)) this.#unverified.add(this.#partitionOf(slot));
        this.#leaves = leaves;
        this.#compareKeys();
      },
    });
  }

  /** Asks for the sums of one level of the tree, `batch` ids in each call, and passes every id with its reply to `compare`. */
  #askForSums<Request, Reply>(
    call: CallFormat<Request, Reply>,
    ids: readonly number[],
    batch: number,
    level: {
      request(ids: readonly number[]): Request;
      compare(id: number, reply: Reply, index: number): void;
      done(): void;
    },
    at = 0,
  ): void {
    const asked = ids.slice(at, at + batch);
    const onGranted = (): void =>
      this.#parts.calls.call(this.#peer, call, level.request(asked), ({ code, reply, bytes }) => {
        this.#charge(bytes);
        if (reply === null || this.#isSplit) {
          this.#end(code);
          return;
        }
        for (const [i, id] of asked.entries()) level.compare(id, reply, i);
        this.#askForSums(call, ids, batch, level, at + batch);
      });
    if (asked.length === 0) level.done();
    else this.#parts.budget.request("exchange", { onGranted });
  }

  /** Whether two sums are known to differ. If either is unknown, the partition cannot be verified by this exchange. */
  #differs(partition: number, own: Sum | null, theirs: Sum | null = null): boolean {
    if (own !== null && theirs !== null) return !sameSum(own, theirs, 0);
    this.#unverified.add(partition);
    return false;
  }

  /**
   * Selects the differing slots of which this member has little or nothing, as ranges within one partition each. "Little" is
   * included because a member that lost its disk gets new writes at once, so its slots do not stay empty.
   */
  #rangesToCopy(differing: readonly number[]): SlotRange[] {
    const { records, pending } = this.#parts.hashTrees.trees;
    const isEmpty = (slot: number): boolean => records[slot] === 0 && pending[slot] === 0;
    const ranges: { first: number; last: number }[] = [];
    for (const slot of differing) {
      if (!isEmpty(slot) && !this.#sparse.has(slot)) continue;
      const range = ranges.at(-1);
      // A range may span slots that are empty here and equal, because they are empty at the peer too.
      let next = (range?.last ?? slot) + 1;
      while (next < slot && isEmpty(next)) next++;
      if (range !== undefined && next === slot && this.#partitionOf(slot) === this.#partitionOf(range.first))
        range.last = slot;
      else ranges.push({ first: slot, last: slot });
    }
    return ranges;
  }

  #copy(ranges: readonly SlotRange[], done: () => void): void {
    this.#hasCopied = true;
    for (let i = 0; i < Math.min(COPIES_MAX, ranges.length); i++) {
      const own = ranges.filter((_, at) => at % COPIES_MAX === i);
      const copy = recordCopy(this.#parts, this.#peer, own, this.#counts, (code) => {
        this.#copies.delete(copy);
        if (code !== "OK") this.#end(code);
        else if (this.#copies.size === 0) done();
      });
      this.#copies.add(copy);
    }
    for (const copy of this.#copies) copy.start();
  }

  /** Keeps repairs and leaf comparisons going, and ends the exchange when none is left. Both may finish synchronously. */
  #compareKeys(): void {
    this.#repairKeys();
    while (!this.isEnded && this.#comparing < COMPARISONS_MAX && this.#keys.length <= REPAIRS_MAX) {
      const leaf = this.#leaves.shift();
      if (leaf === undefined) break;
      this.#comparing++;
      compareLeaf(this.#parts, this.#peer, leaf, this);
    }
    if (this.#comparing === 0 && this.#repairing === 0) this.#end("OK");
  }

  onDifferences(found: readonly Difference[], wireBytes: number): void {
    this.#charge(wireBytes);
    for (const difference of found) {
      const { partition, position, region } = this.#shareOf(this.#partitionOfKey(difference.key));
      if (!this.#parts.hashTrees.trees.isShared(namespaceOfRecordKey(difference.key), position, region))
        continue;
      this.#counts.different++;
      if (difference.isCorrupt) this.#unverified.add(partition);
      this.#keys.push({ ...difference, key: copyBytes(difference.key) });
    }
    this.#repairKeys();
  }

  onLeafEnd({ slot }: Leaf, code: OutcomeCode): void {
    this.#comparing--;
    if (code === "INVALID") this.#unverified.add(this.#partitionOf(slot));
    if (code === "OK" || code === "INVALID") this.#compareKeys();
    else this.#end(code);
  }

  #repairKeys(): void {
    while (!this.isEnded && this.#repairing < REPAIRS_MAX) {
      const next = this.#keys.shift();
      if (next === undefined) return;
      const onRepaired = (code: OutcomeCode, bytes: number): void => {
        this.#repairing--;
        this.#charge(bytes);
        if (code === "OK") this.#counts.repaired++;
        else this.#unverified.add(this.#partitionOfKey(next.key));
        this.#compareKeys();
      };
      this.#repairing++;
      const repair = new KeyRepair(this.#parts, this.#peer, next.key, next.peerMayBeNewer, onRepaired);
      this.#parts.budget.request("exchange", { onGranted: () => repair.start() });
    }
  }

  /** After a split, the partition numbers of this exchange mean other slots, so it proves nothing. */
  get #isSplit(): boolean {
    return this.#partitionCount !== this.#parts.topology.preferenceLists.length;
  }

  /** The part of a partition that the two members share now. The position is -1 if the partition has moved away from one of them. */
  #shareOf(partition: number): Share {
    const { topology, self } = this.#parts;
    const position = sharedPosition(topology, partition, self, this.#peer);
    return { partition, position, region: this.#region };
  }

  #partitionOf(slot: number): number {
    return partitionOf(this.#parts.topology, slot);
  }

  #partitionOfKey(storageKey: Bytes): number {
    return this.#partitionOf(slotOfRecordKey(storageKey));
  }

  #charge(bytes: number): void {
    this.#counts.bytes += bytes;
    this.#parts.budget.charge("exchange", bytes);
  }

  #end(code: OutcomeCode): void {
    if (this.isEnded) return;
    this.isEnded = true;
    for (const copy of this.#copies) copy.stop();
    const isComplete = code === "OK" && !this.#isSplit;
    const open =
      this.#leaves.length + this.#keys.length + this.#comparing + this.#repairing + this.#copies.size;
    assert(
      !isComplete || open === 0,
      "an exchange verifies partitions only when all their differences are handled",
    );
    // If a position has changed, the two may now share namespaces that were not compared.
    const isVerified = ({ partition, position }: Share): boolean =>
      !this.#unverified.has(partition) && this.#shareOf(partition).position === position;
    const inSync = isComplete ? this.#shares.filter(isVerified).map(({ partition }) => partition) : [];
    this.#ended({ code, inSync });
  }
}
