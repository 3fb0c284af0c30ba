/**
 * Tombstone GC removes tombstones, expired values and obsolete version vector entries from all replicas, so
 * that disk space and scan work depend only on live data. There is no grace period: each record needs proof
 * that no member can bring its old value back.
 *
 * A record's first replica queues it when it is committed. It finds expired records by reading where
 * `ExpiryTimes` says, and missed tombstones by reading slots that have many. Then it runs a round:
 *
 * 1. It sends a *GC prepare* to the members of the partition's lists (`holdings.ts`), in each region that has
 *    the namespace: does your record have all these version vector entries and no live value under them, has
 *    your acceptor accepted nothing beyond the record, and do you keep no copy of the key as a fallback? If
 *    all say yes, no store has the deleted value.
 * 2. It waits for `recordAgeMsMax`. After that, replicas refuse any record that was read from a store before
 *    the answers (`isTooOld`).
 * 3. It sends a second GC prepare, because a record that was in flight during the first GC prepare may have
 *    arrived. Acceptors clear their obsolete values. A member answers only when everything it held at the
 *    first GC prepare has reached all replicas. So a copy of a directory from before the first GC prepare is
 *    never the last copy of a key while a directory from after the purge request exists (`last-copy.ts`).
 * 4. It sends a *purge request*, on which the replicas drop the version vector entries, with the tombstones
 *    and expired values under them.
 *
 * No round proceeds while one of its members is unreachable. Rounds are idempotent: a replica that misses the
 * purge request returns the tombstone to the others, and a later round removes it. Each step prevents a
 * specific failure (design/tombstone-gc.md#protocol).
 */
import type { Bytes } from "../../base/bytes.ts";
import { Timer } from "../../base/timer-wheel.ts";
import { partitionOfSlot } from "../../algorithms/ring/placement.ts";
import { cleanupPeriodMs } from "../../control/pacer.ts";
import { SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import { SLOTS } from "../../algorithms/ring/slot.ts";
import { hashOfRecordKey, namespaceOfRecordKey, slotOfRecordKey } from "../../storage/keyspace.ts";
import { lastExpiryMs } from "../../algorithms/version/record.ts";
import { contextCount } from "../../algorithms/version/record-layout.ts";
import type { ExpiredServer } from "./expired-server.ts";
import { VECTOR_ENTRIES_TOLERATED, GcQueue, type GcQueueDeps } from "./gc-queue.ts";
import { isPurgedHere } from "./gc-scope.ts";
import { GcBlockers } from "./gc-blockers.ts";
import { ALL_HASHES, dueHashes, keySpacesOf, rowsIn } from "./expiry-read.ts";
import type { HashRange } from "../hashtree/expiry-times.ts";
import type { HashTrees } from "../hashtree/hash-trees.ts";
import {
  SLOT_PAGE_ROWS,
  SWEEP_EVERY_MS,
  type SlotReader,
  SlotSweep,
  type SlotSweepDeps,
} from "./slot-sweep.ts";

export interface TombstoneGcDeps extends GcQueueDeps, SlotSweepDeps {
  readonly expiredServer: ExpiredServer;
  readonly isRecovering: () => boolean;
}

export interface TombstoneGcStatus {
  /** Number of deleted and expired records in the partitions for which this member runs the rounds. */
  readonly waiting: number;
  readonly waitingBytes: number;
  /** How long (ms) no waiting record was purged while members were unreachable, even intermittently; or 0. */
  readonly blockedMs: number;
  /** Names of the unreachable members that block tombstone GC, or that did so most recently. */
  readonly awaited: readonly string[];
  /** Number of records purged, or stripped of version vector entries, since the process started. */
  readonly purged: number;
  /** Bytes of expired values replaced with tombstones since startup (`expired-values.ts`). */
  readonly freedBytes: number;
}

/**
 * Maximum number of rows worth reading to find one missed tombstone. A slot with a lower share of them is
 * read whole only once a day, unless it fits in one page.
 */
const ROWS_OF_DEAD = 32;
const DAY_MS = 24 * 3600 * 1000;

export class TombstoneGc extends Timer {
  readonly #deps: TombstoneGcDeps;
  readonly #trees: HashTrees;
  readonly #queue: GcQueue;
  readonly #sweep: SlotSweep;
  /** Per slot: the earliest time (monotonic ms) at which any part of it is read again. */
  readonly #pausesUntil = new Float64Array(SLOTS);
  /** Dead records and their bytes: `#waiting` from the last complete pass, `#counted` from this one. */
  #waiting = { records: 0, bytes: 0 };
  #counted = { records: 0, bytes: 0 };
  readonly #blockers: GcBlockers;

  constructor(deps: TombstoneGcDeps, trees: HashTrees) {
    super();
    this.#deps = deps;
    this.#trees = trees;
    this.#sweep = new SlotSweep(deps, (slot) => this.#readerOf(slot));
    this.#queue = new GcQueue(deps, (slot, asked) =>
      this.#blockers.onPurged(slot, asked, deps.timers.nowMs()),
    );
    this.#blockers = new GcBlockers(deps, (info) => isPurgedHere(deps.topology, info));
  }

  start(): void {
    this.#deps.timers.after(this, SWEEP_EVERY_MS);
  }

  override onTimer(nowMs: number): void {
    this.#deps.timers.after(this, SWEEP_EVERY_MS);
    this.#blockers.onTick(nowMs);
    this.#queue.onTick(nowMs);
    this.#findDueSlots(nowMs);
  }

  /**
   * Queues a newly committed record if it is dead or has too many version vector entries. Runs on every
   * write, so it must be cheap. `record` is a whole record or metadata, borrowed for the duration of the
   * call.
   */
  onCommitted(storageKey: Bytes, record: Bytes): void {
    if (lastExpiryMs(record) > 0 && contextCount(record) <= VECTOR_ENTRIES_TOLERATED) return;
    const slot = slotOfRecordKey(storageKey);
    if (!this.#isBlocked(slot) && this.#isOwn(slot)) this.#queue.add(storageKey, record);
  }

  status(): TombstoneGcStatus {
    const { records, bytes } = this.#waiting;
    return {
      waiting: records,
      waitingBytes: bytes,
      blockedMs: records > 0 ? this.#blockers.blockedMs(this.#deps.timers.nowMs()) : 0,
      awaited: this.#blockers.longest().names,
      purged: this.#queue.purged,
      freedBytes: this.#deps.expiredServer.freedBytes,
    };
  }

  #isBlocked(slot: number): boolean {
    return this.#blockers.of(slot)?.isBlocked === true;
  }

  /**
   * Whether this member runs the rounds for `slot`: it is the first replica, its region is responsible for
   * some namespace, and the partition is not moving. A member loses its rounds when it restarts, so the next
   * replica also runs them for one that keeps restarting (`gc-server.ts`).
   */
  #isOwn(slot: number): boolean {
    const { self, topology } = this.#deps;
    if (!topology.namespaces.some((info) => isPurgedHere(topology, info))) return false;
    const lists = topology.preferenceLists;
    const { replicas, move } = lists[partitionOfSlot(slot, lists.length)] ?? {};
    const flapping = this.#blockers.of(slot)?.flapping ?? [];
    return replicas?.find((id) => id === self || !flapping.includes(id)) === self && move === undefined;
  }

  /** Counts the dead records in the next stretch of slots, and has the slots read that are worth it. */
  #findDueSlots(nowMs: number): void {
    const { trees } = this.#trees;
    const atMs = this.#deps.clock.nowMs();
    this.#sweep.advance((slot) => {
      const tree = trees.of(slot);
      if (tree.counts.transient === 0 || !this.#isOwn(slot)) return 0;
      const dead = trees.deadRecords(slot, atMs);
      const waiting = Math.max(dead, this.#queue.countOf(slot));
      this.#counted.records += waiting;
      if (waiting > 0) this.#blockers.onWaiting(slot, nowMs);
      if (dead > 0) this.#counted.bytes += trees.deadBytes(slot, atMs);
      return rowsIn(tree, this.#hashesToRead(slot, dead, nowMs, atMs));
    });
    if (this.#sweep.slot === 0) {
      this.#waiting = this.#counted;
      this.#counted = { records: 0, bytes: 0 };
    }
  }

  /** The hash ranges of a slot with `dead` records that are due. `atMs` is the time that values expire by. */
  #hashesToRead(slot: number, dead: number, nowMs: number, atMs: number): readonly HashRange[] {
    const { trees } = this.#trees;
    // A read may overlook streamed records that are not ingested yet, and would forget when they expire.
    if (this.#isBlocked(slot) || !trees.isComparable(slot)) return [];
    if (nowMs < (this.#pausesUntil[slot] ?? 0)) return [];
    const missed = dead - this.#queue.countOf(slot);
    if (missed > 0 && this.#isWorthReading(slot, missed, nowMs)) return ALL_HASHES;
    return dueHashes(trees.of(slot), atMs);
  }

  /** Weighs the cost of reading a slot's rows against the gain: `missed` dead records, not yet queued. */
  #isWorthReading(slot: number, missed: number, nowMs: number): boolean {
    const restsUntil = this.#sweep.restsUntil[slot] ?? 0;
    const rows = this.#trees.trees.of(slot).records;
    if (nowMs < restsUntil) return false;
    return rows <= Math.max(SLOT_PAGE_ROWS, missed * ROWS_OF_DEAD) || nowMs >= restsUntil + DAY_MS;
  }

  /** Queues the dead records of a slot, and notes when the others expire. Null if it cannot be read now. */
  #readerOf(slot: number): SlotReader | null {
    const { timers, clock, limits } = this.#deps;
    const { trees } = this.#trees;
    if (this.#queue.isFull) return null;
    const [nowMs, atMs] = [timers.nowMs(), clock.nowMs()];
    const tree = trees.of(slot);
    const { expiries } = tree;
    expiries?.fit(tree.records);
    const hashes = this.#hashesToRead(slot, trees.deadRecords(slot, atMs), nowMs, atMs);
    if (hashes.length === 0) return null;
    if (hashes === ALL_HASHES) this.#sweep.restsUntil[slot] = nowMs + limits.recordAgeMsMax + SWEEP_EVERY_MS;
    this.#pausesUntil[slot] = nowMs + cleanupPeriodMs(limits) / 2;
    expiries?.beginRead(hashes);
    return {
      parts: keySpacesOf(slot, tree, hashes),
      onMetadata: (key, metadata) => {
        this.#queue.add(key, metadata);
        const untilMs = lastExpiryMs(metadata);
        if (untilMs === Infinity || namespaceOfRecordKey(key) === SYSTEM_NAMESPACE) return;
        if (untilMs > atMs) expiries?.note(hashOfRecordKey(key), untilMs);
        else expiries?.postpone(hashOfRecordKey(key), atMs, this.#queue.roundMs);
      },
      onSlotRead: (next) => {
        expiries?.endRead(tree.records);
        next();
      },
    };
  }
}
