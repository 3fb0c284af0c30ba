/**
 * One anti-entropy exchange with one peer, over all partitions that both replicate. It compares hash trees from the
 * root down: partitions, slots, leaves, record heads. Keys that differ are merged in both directions. Equal trees cost
 * one request; differences cost in proportion to their number. Slots of which this member has less than half are
 * copied whole, and then their partitions are compared anew.
 *
 * A partition is *in sync* when, at some moment since the exchange began, everything that both members held was equal
 * or was made equal. Concurrent writes do not prevent that.
 */
import { ByteReader } from "../base/byte-reader.ts";
import { type Bytes, EMPTY_BYTES, copyBytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { Budget } from "../control/budget.ts";
import { LANES, LEAVES_PER_SLOT, sameSum } from "../merkle/leaf-sums.ts";
import type { MemberId } from "../model/member.ts";
import type { RegionId, Topology } from "../model/topology.ts";
import { PeerOperation } from "../replica/operation.ts";
import type { ScanServer } from "../replica/scan-server.ts";
import { slotsOfPartition } from "../ring/placement.ts";
import { regionOf } from "../ring/regions.ts";
import { namespaceOfRecordKey, slotOfRecordKey } from "../storage/keyspace.ts";
import { encodeTree } from "../wire/encode-trees.ts";
import type { HashTrees } from "./hash-trees.ts";
import { KeyRepair, type KeyRepairHandler, type RepairParts } from "./key-repair.ts";
import { LeafComparison, type LeafHandler } from "./leaf-comparison.ts";
import type { Difference } from "./leaf-difference.ts";
import { RecordCopy, recordsOf } from "./record-copy.ts";
import type { RowRange } from "./row-fetch.ts";
import {
  IDS_MAX,
  LEAVES,
  LEAVES_MAX,
  ROOTS,
  ROWS,
  SLOT_KEYS_BYTES,
  SLOT_SUMS,
  type SumsRead,
  comparedPartitions,
  leafId,
  partitionId,
  partitionOf,
  readSums,
  sharedPosition,
  slotOfLeafId,
} from "./tree-parts.ts";

export interface ExchangeParts extends RepairParts {
  readonly topology: Topology;
  readonly scans: ScanServer;
  readonly hashTrees: HashTrees;
  readonly budget: Budget;
  /** This member has handed the partition over and deletes it: that it has nothing is no difference. */
  readonly isEmptied: (partition: number) => boolean;
}

export interface ExchangeResult {
  readonly code: OutcomeCode;
  /** Partitions in which both were the same, or are now. */
  readonly inSync: readonly number[];
  /** Keys that differed, and of these the ones that were made the same. */
  readonly different: number;
  readonly repaired: number;
  /** Of sums, heads and records, in both directions, about. */
  readonly bytes: number;
}

export interface ExchangeHandler {
  onExchanged(peer: MemberId, result: ExchangeResult): void;
}

const ANSWER_MS = 10_000;
/** Keys that are repaired at a time. */
const REPAIRS_MAX = 32;
/** Leaves that are compared at a time: each page waits for the network and for two disks. */
const COMPARISONS_MAX = 16;
/** Ranges that are copied at a time. */
const COPIES_MAX = 4;
/** Leaves that one exchange looks into; what is left is for the next. */
const LEAVES_OF_EXCHANGE = 32_768;

export class Exchange extends PeerOperation<ExchangeParts> implements LeafHandler, KeyRepairHandler {
  readonly #handler: ExchangeHandler;
  /** Of which both are replicas. */
  readonly #partitions: readonly number[];
  /** At which they were, for each of these, when it began. */
  readonly #positions: readonly number[];
  /** How many partitions there were then. */
  readonly #count: number;
  readonly #unverified = new Set<number>();
  /** What is to be asked for at this level. */
  #queue: number[] = [];
  #asked: readonly number[] = [];
  #level = ROOTS;
  /** Ids that differ, for the next level. */
  #differing: number[] = [];
  /** Slots of which this member has less than half of what the peer has. */
  readonly #sparse = new Set<number>();
  /** Page copies of the slots that are sparse or empty here; an exchange makes them once. */
  readonly #copies = new Set<RecordCopy>();
  #hasCopied = false;
  readonly #comparisons = new Set<LeafComparison>();
  readonly #keys: { readonly key: Bytes; readonly isThere: boolean }[] = [];
  #repairing = 0;
  #different = 0;
  #repaired = 0;
  #bytes = 0;
  #done = false;

  constructor(
    parts: ExchangeParts,
    peer: MemberId,
    handler: ExchangeHandler,
    partitions: readonly number[] = comparedPartitions(parts.topology, parts.self, peer),
  ) {
    super(parts, peer);
    this.#handler = handler;
    this.#partitions = partitions;
    this.#positions = this.#partitions.map((partition) => this.#positionIn(partition));
    this.#count = parts.topology.preferenceLists.length;
  }

  start(): void {
    this.#queue = [...this.#partitions];
    this.#next();
  }

  override onTreeReply(peer: MemberId, code: OutcomeCode, _next: Bytes, bytes: Bytes): void {
    if (peer !== this.peer || this.#done) return;
    this.#charge(bytes.length);
    if (code !== "OK") this.end(code);
    else this.#onSums(bytes);
  }

  onDifferences(found: readonly Difference[], bytes: number): void {
    this.#charge(bytes);
    const region = regionOf(this.parts.topology, this.peer);
    for (const { key, isThere, isCorrupt } of found) {
      const partition = partitionOf(this.parts.topology, slotOfRecordKey(key));
      const position = this.#positionIn(partition);
      if (!this.parts.hashTrees.trees.isShared(namespaceOfRecordKey(key), position, region)) continue;
      this.#different++;
      if (isCorrupt) this.#unverified.add(partition);
      this.#keys.push({ key: copyBytes(key), isThere });
    }
    this.#repairMore();
  }

  onLeafEnd(comparison: LeafComparison, code: OutcomeCode): void {
    this.#comparisons.delete(comparison);
    if (code === "INVALID")
      this.#unverified.add(partitionOf(this.parts.topology, slotOfLeafId(comparison.leaf)));
    else if (code !== "OK") {
      this.end(code);
      return;
    }
    this.#next();
  }

  onRepaired(code: OutcomeCode, bytes: number): void {
    this.#repairing--;
    this.#charge(bytes);
    if (code === "OK") this.#repaired++;
    this.#repairMore();
    this.#next();
  }

  /** Asks the next question, unless one is under way or enough is in hand. */
  #next(): void {
    if (this.#done || this.#asked.length > 0 || this.#copies.size > 0) return;
    if (this.#queue.length === 0 && this.#level === SLOT_SUMS && this.#copyMissing()) return;
    if (this.#queue.length === 0 && this.#level !== ROWS) this.#descend();
    if (this.#level === ROWS) this.#compareLeaves();
    else if (this.#queue.length > 0) this.#ask();
    else this.end("OK");
  }

  /**
   * Begins to copy the slots that differ because little or nothing of them is here; false: there are none. A member that has
   * lost its disk gets new writes at once, so its slots do not stay empty. A copy merges, so what is here is kept.
   */
  #copyMissing(): boolean {
    if (this.#hasCopied) return false;
    const ranges: RowRange[] = [];
    const { records, pending } = this.parts.hashTrees.trees;
    const isEmpty = (slot: number): boolean => records[slot] === 0 && pending[slot] === 0;
    let first = -1;
    let last = -1;
    for (const slot of this.#differing) {
      if (!isEmpty(slot) && !this.#sparse.has(slot)) continue;
      // What lies between two that differ is the same in both, so it is empty too, or else a range ends.
      let next = last + 1;
      while (next < slot && isEmpty(next)) next++;
      if (first < 0 || next < slot || this.#partitionOf(slot) !== this.#partitionOf(first)) {
        if (first >= 0) ranges.push(recordsOf(first, last));
        first = slot;
      }
      last = slot;
    }
    if (first < 0) return false;
    this.#hasCopied = true;
    ranges.push(recordsOf(first, last));
    for (let i = 0; i < Math.min(COPIES_MAX, ranges.length); i++) {
      const own = ranges.filter((_, at) => at % COPIES_MAX === i);
      const copy = new RecordCopy(this.parts, this.peer, own, (code) => this.#onCopied(copy, code));
      this.#copies.add(copy);
    }
    for (const copy of this.#copies) copy.start();
    return true;
  }

  #onCopied(copy: RecordCopy, code: OutcomeCode): void {
    const { records, bytes } = copy;
    this.#copies.delete(copy);
    this.#bytes += bytes;
    this.#different += records;
    this.#repaired += records;
    if (code !== "OK") this.end(code);
    else if (this.#copies.size === 0) {
      // Most partitions are the same now, and one question shows it.
      this.#queue = [...new Set(this.#differing.map((slot) => this.#partitionOf(slot)))];
      this.#differing = [];
      this.#level = ROOTS;
      this.#next();
    }
  }

  #compareLeaves(): void {
    while (this.#comparisons.size < COMPARISONS_MAX && this.#keys.length <= REPAIRS_MAX) {
      const leaf = this.#queue.shift();
      if (leaf === undefined) break;
      const comparison = new LeafComparison(this.parts, this.peer, leaf, this);
      this.#comparisons.add(comparison);
      comparison.start();
    }
    if (this.#comparisons.size === 0 && this.#repairing === 0) this.end("OK");
  }

  #ask(): void {
    this.#asked = this.#queue.splice(0, this.#level === LEAVES ? LEAVES_MAX : IDS_MAX);
    this.#sendInTurn();
  }

  /** Every question costs the other one a look at its trees or its disk. */
  #sendInTurn(): void {
    this.parts.budget.request("exchange", { onGranted: () => this.#send() });
  }

  #send(): void {
    if (this.#done) return;
    this.register();
    this.parts.timers.after(this, ANSWER_MS);
    const writer = this.parts.peers.writer(this.peer, "bulk");
    if (writer === null) {
      this.end("QUORUM");
      return;
    }
    const deadline = this.deadlineClock(ANSWER_MS);
    const { topology } = this.parts;
    const isOfPartitions = this.#level === ROOTS;
    const ids = isOfPartitions ? this.#asked.map((each) => partitionId(topology, each)) : this.#asked;
    encodeTree(writer, this.id, deadline, this.#level, ids, EMPTY_BYTES);
    this.#charge(4 * this.#asked.length);
  }

  #onSums(bytes: Bytes): void {
    const count = this.#level === LEAVES ? LEAVES_PER_SLOT : 1;
    const keysAt = bytes.length - (this.#level === SLOT_SUMS ? SLOT_KEYS_BYTES * this.#asked.length : 0);
    const theirs = keysAt < 0 ? null : readSums(bytes.subarray(0, keysAt), this.#asked.length, count);
    if (theirs === null) {
      this.end("CORRUPT");
      return;
    }
    const region = regionOf(this.parts.topology, this.peer);
    for (const [i, id] of this.#asked.entries()) this.#onId(id, theirs, i, region);
    if (this.#level === SLOT_SUMS) this.#noteSparse(new ByteReader(bytes, keysAt, bytes.length), region);
    this.#answered();
  }

  #noteSparse(theirKeys: ByteReader, region: RegionId): void {
    for (const slot of this.#asked) {
      const position = this.#positionIn(this.#partitionOf(slot));
      if (this.parts.hashTrees.counts.isSparse(slot, position, region, theirKeys.u32()))
        this.#sparse.add(slot);
    }
  }

  #onId(id: number, { known, sums }: SumsRead, index: number, region: RegionId): void {
    const { hashTrees } = this.parts;
    const partition = this.#partitionOf(id);
    const isKnown = this.#level === ROOTS ? hashTrees.isExact(id) : hashTrees.trees.exact[id] === 1;
    const position = this.#positionIn(partition);
    // It may have moved away since the question.
    if (known[index] !== 1 || !isKnown || position < 0 || this.parts.isEmptied(partition)) {
      this.#unverified.add(partition);
      return;
    }
    if (this.#level === LEAVES) {
      const first = index * LEAVES_PER_SLOT;
      for (const [leaf, sum] of hashTrees.trees.sumsOfLeaves(id, position, region).entries())
        if (!sameSum(sum, sums, (first + leaf) * LANES)) this.#differing.push(leafId(id, leaf));
      return;
    }
    const own =
      this.#level === ROOTS
        ? hashTrees.sumOfPartition(id, position, region)
        : hashTrees.trees.sumOfSlot(id, position, region);
    if (!sameSum(own, sums, index * LANES)) this.#differing.push(id);
  }

  #partitionOf(id: number): number {
    if (this.#level === ROOTS) return id;
    return partitionOf(this.parts.topology, id);
  }

  #positionIn(partition: number): number {
    const { topology, self } = this.parts;
    return sharedPosition(topology, partition, self, this.peer);
  }

  #answered(): void {
    this.retire();
    this.#asked = [];
    this.#next();
  }

  /** To the next level, with what differs at this one. */
  #descend(): void {
    const differing = this.#differing;
    this.#differing = [];
    if (this.#level === ROOTS) {
      const { length } = this.parts.topology.preferenceLists;
      this.#queue = differing.flatMap((partition) => {
        const { first, last } = slotsOfPartition(partition, length);
        return Array.from({ length: last - first + 1 }, (_, i) => first + i);
      });
    } else this.#queue = differing;
    this.#level++;
    if (this.#level !== ROWS || this.#queue.length <= LEAVES_OF_EXCHANGE) return;
    for (const leaf of this.#queue.splice(LEAVES_OF_EXCHANGE))
      this.#unverified.add(partitionOf(this.parts.topology, slotOfLeafId(leaf)));
  }

  #repairMore(): void {
    while (!this.#done && this.#repairing < REPAIRS_MAX) {
      const next = this.#keys.shift();
      if (next === undefined) return;
      this.#repairing++;
      const repair = new KeyRepair(this.parts, this.peer, next.key, next.isThere, new OneKey(this, next.key));
      this.parts.budget.request("exchange", { onGranted: () => repair.start() });
    }
  }

  /** For `OneKey`: the two may differ still. */
  failed(key: Bytes): void {
    this.#unverified.add(partitionOf(this.parts.topology, slotOfRecordKey(key)));
  }

  #charge(bytes: number): void {
    this.#bytes += bytes;
    this.parts.budget.charge("exchange", bytes);
  }

  protected override end(code: OutcomeCode): void {
    if (this.#done) return;
    this.#done = true;
    this.retire();
    for (const comparison of this.#comparisons) comparison.stop();
    for (const copy of this.#copies) copy.stop();
    // After a split a number means another partition.
    const isWhole = code === "OK" && this.#count === this.parts.topology.preferenceLists.length;
    // With another topology the two may share more of a partition than was compared.
    const isCompared = (partition: number, i: number): boolean =>
      !this.#unverified.has(partition) && this.#positionIn(partition) === this.#positions[i];
    const inSync = isWhole ? this.#partitions.filter(isCompared) : [];
    this.#handler.onExchanged(this.peer, {
      code,
      inSync,
      different: this.#different,
      repaired: this.#repaired,
      bytes: this.#bytes,
    });
  }
}

/** Remembers which key a repair was of. */
class OneKey implements KeyRepairHandler {
  readonly #exchange: Exchange;
  readonly #key: Bytes;

  constructor(exchange: Exchange, key: Bytes) {
    this.#exchange = exchange;
    this.#key = key;
  }

  onRepaired(code: OutcomeCode, bytes: number): void {
    if (code !== "OK") this.#exchange.failed(this.#key);
    this.#exchange.onRepaired(code, bytes);
  }
}
