/**
 * Keeps a member's Merkle (hash) trees exact after every commit and across crashes
 * (design/repair.md#merkle-trees), and deepens the tree of a slot as it grows. Records are read for that only
 * when a slot has grown eightfold, has a corrupt record, or may have lost records.
 */
import { type Bytes, copyBytes } from "../../base/bytes.ts";
import { Timer } from "../../base/timer-wheel.ts";
import { DEPTH_MAX, depthFor, nodesAt } from "./tree-digests.ts";
import type { Topology } from "../../model/topology.ts";
import type { Events } from "../../ports/events.ts";
import type { Row } from "../../ports/storage.ts";
import { type SlotRange, slotsOfPartition } from "../../algorithms/ring/placement.ts";
import { SLOTS } from "../../algorithms/ring/slot.ts";
import { slotOfRecordKey, slotStart } from "../../storage/keyspace.ts";
import type { RecordWatcher } from "../../storage/records/record-watcher.ts";
import { SlotCounts } from "./slot-counts.ts";
import { SlotTree } from "./slot-tree.ts";
import { SlotTrees } from "./slot-trees.ts";
import { TreeBuilder, type BuiltPage } from "./tree-builder.ts";
import { TreeStore, type TreeStoreDeps } from "./tree-store.ts";
import type { Budget, BudgetWaiter, WorkClass } from "../../control/budget.ts";
import { Pacer, cleanupPeriodMs, phaseOf } from "../../control/pacer.ts";
import type { Limits } from "../../model/limits.ts";
import type { MemberId } from "../../model/member.ts";
import type { Timers } from "../../control/timers.ts";
import type { RecordRepairer } from "../../replication/replica/record-merge.ts";
import type { RecordStore } from "../../storage/records/record-store.ts";
import { healRecord } from "./heal-record.ts";

export interface HashTreesDeps extends TreeStoreDeps, HashTreeRebuildDeps {
  readonly topology: Topology;
  readonly events: Events;
  /** Hash seed, the same throughout the cluster so that all members compute the same digests. */
  readonly seed: number;
  /** The clock that values expire by. */
  readonly nowMs: () => number;
  /** Called with a key's new committed record, or only its metadata. Both buffers are borrowed. */
  readonly onCommitted: (storageKey: Bytes, record: Bytes) => void;
}

/** Size of a partition's slots that have exact digests. `keys` and `bytes` include deleted records. */
export interface PartitionSize {
  readonly slots: number;
  readonly slotsKnown: number;
  readonly keys: number;
  readonly bytes: number;
}

/** Expired keys leave the counts at each tick. The rarer checks visit each slot about once a minute. */
const TICK_MS = 500;
const TIDY_SLOTS = 128;
const LOG_EVERY_MS = 1_000;

export class HashTrees extends Timer implements RecordWatcher {
  readonly trees: SlotTrees;
  readonly counts: SlotCounts;
  /** Records that were read to build trees since the start, not counting the scrub. */
  recordsRead = 0;
  readonly #deps: HashTreesDeps;
  readonly #disk: TreeStore;
  readonly #rebuild: HashTreeRebuild;
  readonly #builders: TreeBuilder[] = [];
  /** Minimum tree depths for slots that are about to receive a peer's records. */
  readonly #expected = new Map<number, number>();
  /** Slots in which an append completed during a range removal. */
  readonly #written = new Set<number>();
  #tidied = 0;
  /** When wrong digests were last logged. */
  #loggedMs = -Infinity;

  /** `stored` has the rows of `treeSpace`. */
  constructor(deps: HashTreesDeps, stored: readonly Row[]) {
    super();
    this.#deps = deps;
    this.trees = new SlotTrees(deps.topology, deps.seed);
    this.counts = new SlotCounts(this.trees, deps.topology, deps.nowMs);
    this.#disk = new TreeStore(deps, this.trees);
    this.#disk.load(stored);
    this.trees.advanceAll(deps.nowMs());
    const builder = this.newBuilder((records) => (this.recordsRead += records));
    this.#rebuild = new HashTreeRebuild(deps, this.trees, builder, () => this.#disk.mark());
  }

  start(): void {
    this.#rebuild.onTimer();
    this.#deps.timers.after(this, TICK_MS);
  }

  /** Number of slots whose digests have to be rebuilt. */
  get unknown(): number {
    return this.trees.unknown;
  }

  /** A builder whose trees replace those in use if they are better. `onSlot` gets each slot's size. */
  newBuilder(onSlot: (records: number) => void = () => undefined): TreeBuilder {
    const builder = new TreeBuilder({
      ...this.#deps,
      trees: this.trees,
      depthOf: (slot, records) => this.#depthOf(slot, records),
      onBuilt: (slot, tree, hasCorruptRecord) => {
        onSlot(tree?.records ?? 0);
        this.#onBuilt(slot, tree, hasCorruptRecord);
      },
    });
    this.#builders.push(builder);
    return builder;
  }

  /** If a namespace's regions have changed, the digests may have to be regrouped and rebuilt. */
  onTopology(): void {
    this.trees.onSplit();
    if (!this.trees.ranks.onTopology()) {
      this.trees.discardDigests();
      this.#disk.reset();
      this.#invalidate({ first: 0, last: SLOTS - 1 });
      this.#rebuild.wake(0);
    }
    this.#disk.mark();
  }

  /** Deepens a slot while it is cheap to read, before it gets the records of a peer's tree of `depth`. */
  expect(slot: number, depth: number): void {
    if (depth <= this.trees.of(slot).depth) return;
    this.#expected.set(slot, depth);
    this.#readAgain(slot);
  }

  /** Whether the slot has yet to get the depth that `expect` has asked for. */
  isDeepening(slot: number): boolean {
    return this.#expected.has(slot);
  }

  /**
   * Prepares slots for ingested records, which the caller adds to `trees` itself. The log does not get these
   * changes, so the slots are stored as unknown. Fsync that before the first record is ingested, and call the
   * result when the last one is flushed.
   */
  onLoading(slots: readonly number[]): () => void {
    const count = (slot: number, more: 1 | -1): void => {
      this.trees.countLoading(slot, more);
      this.#countPending(slot, more);
      this.#disk.save(slot);
    };
    for (const slot of slots) count(slot, 1);
    return () => {
      for (const slot of slots) {
        count(slot, -1);
        this.#invalidate({ first: slot, last: slot });
        this.#deepenIfFull(slot);
      }
    };
  }

  /** Discards the trees of slots that may have lost records, and has them rebuilt. */
  distrust(slots: SlotRange): void {
    for (let slot = slots.first; slot <= slots.last; slot++) {
      const wasExact = this.trees.exact[slot] === 1;
      this.trees.forget(slot);
      if (wasExact) this.#disk.save(slot);
    }
    this.#invalidate(slots);
    this.#rebuild.wake();
  }

  onAppending(storageKey: Bytes, before: Bytes | null, after: Bytes | null): void {
    this.#countPending(slotOfRecordKey(storageKey), 1);
    if (before !== after) this.#disk.log(this.trees.describe(storageKey, before, after));
  }

  onAppended(storageKey: Bytes, before: Bytes | null, after: Bytes | null): void {
    const { trees } = this;
    const slot = slotOfRecordKey(storageKey);
    this.#countPending(slot, -1);
    if (this.#disk.removals[slot] !== 0) this.#written.add(slot);
    if (before === after) return;
    if (after !== null) this.#deps.onCommitted(storageKey, after);
    trees.apply(trees.describe(storageKey, before, after));
    for (const builder of this.#builders) builder.onChanged(storageKey, before, after);
    if (before === null) this.#deepenIfFull(slot);
  }

  onCorrupt(storageKey: Bytes): void {
    const slot = slotOfRecordKey(storageKey);
    this.distrust({ first: slot, last: slot });
  }

  onRemoving({ first, last }: SlotRange): () => void {
    const { removals } = this.#disk;
    const slots: number[] = [];
    for (let slot = first; slot <= last; slot++) if (this.counts.mayHold(slot)) slots.push(slot);
    for (const slot of slots) {
      this.#countPending(slot, 1);
      removals[slot] = (removals[slot] ?? 0) + 1;
      // The removal and the empty snapshot are not atomic, so a start between the two has to read the slot.
      this.#disk.save(slot);
    }
    return () => {
      this.#invalidate({ first, last });
      for (const slot of slots) this.#onRemoved(slot);
      this.#rebuild.wake(0);
    };
  }

  /** The size of the partition on this member, counting only slots with exact digests. */
  sizeOf(partition: number): PartitionSize {
    const { first, last } = slotsOfPartition(partition, this.#deps.topology.preferenceLists.length);
    const size = { slots: last - first + 1, slotsKnown: 0, keys: 0, bytes: 0 };
    for (let slot = first; slot <= last; slot++) {
      if (this.trees.exact[slot] !== 1) continue;
      const { records, bytes } = this.trees.of(slot);
      size.slotsKnown++;
      size.keys += records;
      size.bytes += bytes;
    }
    return size;
  }

  /** Whether this member may have records of the partition. False only if it is known to have none. */
  mayHold(partition: number): boolean {
    const { slots, slotsKnown, keys } = this.sizeOf(partition);
    return keys > 0 || slotsKnown < slots;
  }

  averageBytes(): number {
    const partitions = this.#deps.topology.preferenceLists.map(
      (_, partition) => this.sizeOf(partition).bytes,
    );
    const filled = partitions.filter((bytes) => bytes > 0);
    return filled.reduce((sum, bytes) => sum + bytes, 0) / Math.max(1, filled.length);
  }

  override onTimer(): void {
    const { timers, nowMs } = this.#deps;
    const atMs = nowMs();
    timers.after(this, TICK_MS);
    this.trees.advance(atMs);
    for (let slot = this.#tidied; slot < this.#tidied + TIDY_SLOTS; slot++) {
      this.trees.of(slot).expiries?.checkClock(atMs);
      if (this.trees.incomplete[slot] === 1) this.#readAgain(slot);
    }
    this.#tidied = (this.#tidied + TIDY_SLOTS) % SLOTS;
  }

  #onRemoved(slot: number): void {
    const { removals } = this.#disk;
    this.#countPending(slot, -1);
    removals[slot] = (removals[slot] ?? 0) - 1;
    const wasWritten = removals[slot] === 0 && this.#written.delete(slot);
    // If the slot was written during the removal, only the disk can tell which of those writes survived.
    if (wasWritten || this.trees.pending[slot] !== 0) this.trees.forget(slot);
    else {
      this.trees.install(slot, null);
      this.#disk.save(slot);
    }
  }

  #onBuilt(slot: number, built: SlotTree | null, hasCorruptRecord: boolean): void {
    const { trees } = this;
    const depth = this.#expected.get(slot) ?? 0;
    const tree = built ?? (depth > 0 ? new SlotTree(depth) : null);
    const old = trees.of(slot);
    const wasReliable = trees.exact[slot] === 1 && trees.incomplete[slot] === 0;
    this.#rebuild.wanted.delete(slot);
    if (this.#disk.removals[slot] !== 0 || trees.loading[slot] !== 0) return;
    const isSame = tree?.equals(old) ?? old.records === 0;
    if (
      wasReliable &&
      !hasCorruptRecord &&
      !isSame &&
      this.#deps.timers.nowMs() >= this.#loggedMs + LOG_EVERY_MS
    ) {
      this.#loggedMs = this.#deps.timers.nowMs();
      const text =
        "a Merkle tree used for anti-entropy did not match the records on disk, so the tree was rebuilt; check this member's disk";
      this.#deps.events.event("error", "digest-mismatch", text, { slot });
    }
    // Keep a reliable tree over one that omits a corrupt record. The repair has the slot read again.
    if (!wasReliable || !hasCorruptRecord) {
      // Even an equal tree is better, because it has narrower buckets and current expiry times.
      trees.install(slot, tree, hasCorruptRecord);
      if (!wasReliable || !isSame || (tree?.depth ?? 1) !== old.depth) this.#disk.save(slot);
    }
    if (trees.of(slot).depth >= depth) this.#expected.delete(slot);
    else if (!hasCorruptRecord) this.#readAgain(slot);
    if (!hasCorruptRecord) this.#deepenIfFull(slot);
  }

  /** A tree shrinks only by two levels or more, so that a slot near a threshold does not oscillate. */
  #depthOf(slot: number, records: number): number {
    const needed = depthFor(records, this.#deps.limits.leafKeysMax);
    const { depth } = this.trees.of(slot);
    return Math.max(needed + 1 === depth ? depth : needed, this.#expected.get(slot) ?? 0);
  }

  #deepenIfFull(slot: number): void {
    const { records, depth } = this.trees.of(slot);
    if (depth < DEPTH_MAX && records > this.#deps.limits.leafKeysMax * nodesAt(depth)) this.#readAgain(slot);
  }

  #readAgain(slot: number): void {
    this.#rebuild.wanted.add(slot);
    this.#rebuild.wake(0);
  }

  #invalidate(slots: SlotRange): void {
    for (const builder of this.#builders) builder.discard(slots);
  }

  #countPending(slot: number, more: number): void {
    const { pending } = this.trees;
    pending[slot] = (pending[slot] ?? 0) + more;
  }
}

interface HashTreeRebuildDeps {
  readonly self: MemberId;
  readonly limits: Limits;
  readonly timers: Timers;
  readonly budget: Budget;
  readonly store: () => RecordStore;
  readonly repairer: () => RecordRepairer;
}

/** Delay before a slot with a corrupt record is read, because more reports may follow. */
const AGAIN_MS = 100;
/** Delay before retrying a page that could not be read. */
const UNREADABLE_MS = 1_000;
/** Rows that count as one operation of the background budget. */
const ROWS_OF_OPERATION = 64;

/**
 * Reads the slots that need a new tree, within the background budget: first those whose digests are unknown,
 * because no exchange can verify them, then those that have outgrown their leaves or omit a corrupt record.
 *
 * The latter are paced, because a slot grows at the same time on all its replicas.
 */
class HashTreeRebuild extends Timer implements BudgetWaiter {
  /** Slots that must be read even though their digests are exact. */
  readonly wanted = new Set<number>();
  readonly #deps: HashTreeRebuildDeps;
  readonly #trees: SlotTrees;
  readonly #builder: TreeBuilder;
  readonly #onPage: () => void;
  readonly #pacer: Pacer;
  #isBusy = false;

  /** `onPage` is called after each page, when its slots have been reported. */
  constructor(deps: HashTreeRebuildDeps, trees: SlotTrees, builder: TreeBuilder, onPage: () => void) {
    super();
    this.#deps = deps;
    this.#trees = trees;
    this.#builder = builder;
    this.#onPage = onPage;
    this.#pacer = new Pacer(deps);
  }

  /** Makes sure that the slots that need it will be read. */
  wake(afterMs = AGAIN_MS): void {
    if (this.#trees.unknown > 0) this.#pacer.hurry();
    if (!this.#isBusy && !this.scheduled) this.#deps.timers.after(this, afterMs);
  }

  override onTimer(): void {
    if (this.#isBusy) return;
    const { unknown } = this.#trees;
    this.#isBusy = unknown > 0 || this.wanted.size > 0;
    if (!this.#isBusy) return this.#pacer.finish();
    if (unknown > 0) return this.#deps.budget.request("recovery", this);
    const backlog = [...this.wanted].reduce((sum, slot) => sum + this.#trees.of(slot).records, 0);
    this.#pacer.spread(backlog, cleanupPeriodMs(this.#deps.limits));
    this.#pacer.request(() => this.onGranted("housekeeping"));
  }

  onGranted(workClass: WorkClass): void {
    const builder = this.#builder;
    const reached = slotOfRecordKey(builder.from);
    const goesOn = builder.isWithinSlot && (this.#trees.exact[reached] === 0 || this.wanted.has(reached));
    const first = goesOn ? reached : this.#nextSlot(reached);
    if (first < 0) {
      this.#isBusy = false;
      return;
    }
    if (!goesOn) builder.seek(slotStart(first));
    let until = first + 1;
    while (until < SLOTS && this.#trees.exact[until] === 0) until++;
    builder.read(until, (page) => this.#onRead(workClass, page, until));
  }

  /** The next slot to read, or -1. The search wraps around, so that a failing slot blocks no other. */
  #nextSlot(from: number): number {
    const { exact } = this.#trees;
    const ahead = exact.indexOf(0, from);
    const unknown = ahead >= 0 ? ahead : exact.indexOf(0);
    if (unknown >= 0) return unknown;
    const wanted = [...this.wanted].toSorted((a, b) => a - b);
    return wanted.find((slot) => slot >= phaseOf(this.#deps.self) * SLOTS) ?? wanted[0] ?? -1;
  }

  #onRead(workClass: WorkClass, page: BuiltPage | null, until: number): void {
    const { budget, store, repairer } = this.#deps;
    this.#isBusy = false;
    if (page === null) {
      this.wake(UNREADABLE_MS);
      return;
    }
    if (workClass === "housekeeping") this.#pacer.charge(page.rows);
    budget.charge(workClass, page.bytes, page.rows / ROWS_OF_OPERATION);
    for (const key of page.corrupt) healRecord({ store: store(), repairer: repairer() }, copyBytes(key));
    this.#onPage();
    // A slot that is unknown after a full read has met corruption or a removal, which may take a while.
    const hasFailed = slotOfRecordKey(this.#builder.from) === until && this.#trees.exact[until - 1] === 0;
    if (hasFailed || page.corrupt.length > 0) this.wake();
    else if (!this.scheduled) this.onTimer();
  }
}
