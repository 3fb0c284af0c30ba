/**
 * Runs one anti-entropy exchange with one peer, by default over all partitions that both replicate. It compares hash
 * trees from the root down: partitions, slots, leaves, record heads. Keys that differ are merged in both directions.
 * Equal trees cost one request; differences cost in proportion to their number. If this member has less than half of a
 * slot's keys, the slot is copied whole and its partition is compared again.
 *
 * A partition is *in sync* when everything that both members held was equal, or was made equal, at some moment since
 * the exchange began. Concurrent writes do not prevent that.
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
import type { HashTrees } from "../hashtree/hash-trees.ts";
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
  /** True if this member has handed the partition over and is deleting it. The missing records must not be repaired. */
  readonly isEmptied: (partition: number) => boolean;
}

export interface ExchangeResult {
  readonly code: OutcomeCode;
  /** Partitions that were found equal on both members, or were made equal. */
  readonly inSync: readonly number[];
  /** Number of keys that differed. `repaired` counts those that were made equal. */
  readonly different: number;
  readonly repaired: number;
  /** Approximate bytes of sums, heads and records transferred, in both directions. */
  readonly bytes: number;
}

export interface ExchangeHandler {
  onExchanged(peer: MemberId, result: ExchangeResult): void;
}

const ANSWER_MS = 10_000;
/** Maximum number of key repairs in flight. */
const REPAIRS_MAX = 32;
/** Maximum number of leaf comparisons in flight. Several overlap because each page waits for the network and two disks. */
const COMPARISONS_MAX = 16;
/** Maximum number of bulk copies (`RecordCopy`) in flight. */
const COPIES_MAX = 4;
/** Maximum number of differing leaves that one exchange compares. The rest are left for the next exchange. */
const LEAVES_OF_EXCHANGE = 32_768;

export class Exchange extends PeerOperation<ExchangeParts> implements LeafHandler, KeyRepairHandler {
  readonly #handler: ExchangeHandler;
  /** The partitions to compare. Both members are replicas of each. */
  readonly #partitions: readonly number[];
  /** `sharedPosition` of each entry of `#partitions` when the exchange began, to detect a move during the exchange. */
  readonly #positions: readonly number[];
  /** Number of partitions in the topology when the exchange began, to detect a split. */
  readonly #count: number;
  readonly #unverified = new Set<number>();
  /** Ids (partitions, slots or leaves) still to be compared at the current `#level`. */
  #queue: number[] = [];
  #asked: readonly number[] = [];
  #level = ROOTS;
  /** Ids found to differ at the current level. They are examined at the next level down. */
  #differing: number[] = [];
  /** Slots in which this member has less than half as many keys as the peer. */
  readonly #sparse = new Set<number>();
  /** Running bulk copies of slots that are sparse or empty here. An exchange copies at most once (`#hasCopied`). */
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

  /** Advances the exchange: sends the next request, descends a level, or ends. Waits while a request or copy is in flight. */
  #next(): void {
    if (this.#done || this.#asked.length > 0 || this.#copies.size > 0) return;
    if (this.#queue.length === 0 && this.#level === SLOT_SUMS && this.#copyMissing()) return;
    if (this.#queue.length === 0 && this.#level !== ROWS) this.#descend();
    if (this.#level === ROWS) this.#compareLeaves();
    else if (this.#queue.length > 0) this.#ask();
    else this.end("OK");
  }

  /**
   * Starts bulk copies of the differing slots that are empty or sparse here. Returns false if it started none.
   *
   * Sparse slots count because a member that lost its disk receives new writes at once, so its slots do not stay empty.
   * A copy merges records, so local data is kept.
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
      // Extend the current range across empty slots: they did not differ, so they are empty on the peer too. A slot
      // with records, or a partition boundary, ends the range.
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
      // Restart from the roots. After the copy most partitions are equal, and a single request confirms that.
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

  /** Waits for the background budget before sending, because each request makes the peer read its trees or its disk. */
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
    // Skip the id if either side does not know its sum, or if the partition has moved away since the request was sent.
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

  /** Moves one level down the tree and queues the children of the ids that differed. */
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

  /** Called by `OneKey` when a repair fails. The key may still differ, so its partition is not in sync. */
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
    // A split renumbers the partitions, which invalidates all results.
    const isWhole = code === "OK" && this.#count === this.parts.topology.preferenceLists.length;
    // If a member's position among the replicas has changed, the two may now share namespaces that were not compared.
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

/** Callback for one `KeyRepair` that remembers the key, so that a failure can be attributed to its partition. */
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
