/**
 * Trims the acceptor rows that their commits have not trimmed, so that a value is stored only once
 * (`storage/acceptor-store.ts`). A *pass* reads the slots that may have such rows. The first pass after a
 * start reads all slots, because a crash forgets which they were.
 *
 * Trimming a row drops the accepted value if this member's committed record includes it, and the outcomes of
 * requests that have ended. The ballots stay, because they show that the values at other acceptors are older.
 */
import { assert } from "../../base/assert.ts";
import { type Bytes, EMPTY_BYTES, copyBytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { type Task, all, runTask, wait } from "../../base/task.ts";
import { Timer } from "../../base/timer-wheel.ts";
import type { Limits } from "../../model/limits.ts";
import type { MemberId } from "../../model/member.ts";
import type { Row, Storage, StorageHandler } from "../../ports/storage.ts";
import type { Budget } from "../../control/budget.ts";
import { Pacer, cleanupPeriodMs, phaseOf } from "../../control/pacer.ts";
import { type Timers, sleep } from "../../control/timers.ts";
import { type AcceptorState, decodeAcceptorRow } from "../../algorithms/paxos/acceptor-row.ts";
import { SLOTS } from "../../algorithms/ring/slot.ts";
import { HLC_TICKS, type HybridClock } from "../../algorithms/version/hlc.ts";
import { flush } from "../../storage/flush.ts";
import {
  acceptorKey,
  slotOfRecordKey,
  slotStart,
  successorOf,
  recordKeyOfAcceptorKey,
} from "../../storage/keyspace.ts";
import type { HashTrees } from "../hashtree/hash-trees.ts";
import { PAGE_BYTES_MAX } from "../pages/record-page.ts";
import type { Topology } from "../../model/topology.ts";
import { compareBallots } from "../../algorithms/paxos/ballot.ts";
import { Outcomes } from "../../algorithms/paxos/outcomes.ts";
import { ttlOriginOf } from "../../algorithms/version/dot.ts";
import { supersedes } from "../../algorithms/version/reconcile.ts";
import { isMergeRecord, versionsOf } from "../../algorithms/version/record.ts";
import type { RecordRepairer } from "../../replication/replica/record-merge.ts";
import type { AcceptorStore } from "../../storage/acceptor-store.ts";
import type { KeyEntry } from "../../storage/records/key-entry.ts";
import type { RecordStore } from "../../storage/records/record-store.ts";

export interface AcceptorTrimmerDeps extends TrimRowDeps {
  readonly self: MemberId;
  readonly hashTrees: Pick<HashTrees, "trees">;
  readonly limits: Limits;
  readonly timers: Timers;
  readonly clock: HybridClock;
  readonly budget: Budget;
  readonly storage: Storage;
  readonly storable: () => OutcomeCode;
  /** Called for a row that must keep its value, which no commit has followed. */
  readonly onUnfinished: (storageKey: Bytes) => void;
}

/** The timer fires this many times in `recordAgeMsMax`. */
const TICKS = 3;
/** Outcomes up to this size stay until the next write, as dropping them would cost a read and a write. */
export const OUTCOME_BYTES_KEPT = 384;
/** The rows of a page are trimmed concurrently. The limit bounds memory, because each needs its record. */
const PAGE_ROWS = 32;
/** The trimmed rows that count as one operation of the background budget. */
const TRIMS_PER_OPERATION = 8;
/** A pass reads at most this many rows per ms and per written row, so a large one lasts many periods. */
const READS_PER_MS = 2;
const READS_PER_WRITE = 4;

export class AcceptorTrimmer extends Timer {
  readonly #deps: AcceptorTrimmerDeps;
  /** 1 for each slot that may have untrimmed rows. */
  readonly #dirty = new Uint8Array(SLOTS).fill(1);
  /** Per slot: the rows that were written since the last pass, and that no commit has trimmed. */
  readonly #untrimmed = new Uint32Array(SLOTS);
  /** The readings of the hybrid clock at the last `TICKS` ticks. */
  readonly #readings: number[] = [];
  /** A clock that is `recordAgeMsMax` in the past, or 0 until this member has run for that long. */
  #oldest = 0;
  /** When a row was last written or this member started, by the timers and by the hybrid clock. */
  #lastWriteMs = 0;
  #lastWriteClock = 0;
  readonly #pacer: Pacer;
  /** The rows that were written since the last tick, and the records in the slots of the running pass. */
  #writes = 0;
  #records = 0;
  #isRunning = false;
  /** The callers of `trimNow` that wait for the next pass. */
  readonly #waiters: (() => void)[] = [];
  /** Bytes dropped from acceptor rows since the process started. The engine frees them when it compacts. */
  trimmedBytes = 0;

  constructor(deps: AcceptorTrimmerDeps) {
    super();
    this.#deps = deps;
    this.#pacer = new Pacer(deps);
    deps.acceptors.onWritten = (key) => {
      this.#count(key, 1);
      this.#noteWrite();
      this.#writes++;
    };
    deps.acceptors.onTrimmed = (key, { length }) => this.#count(key, length <= OUTCOME_BYTES_KEPT ? -1 : 0);
  }

  #count(key: Bytes, more: number): void {
    const slot = slotOfRecordKey(key);
    this.#untrimmed[slot] = Math.max(0, (this.#untrimmed[slot] ?? 0) + more);
  }

  start(): void {
    this.#noteWrite();
    this.onTimer();
  }

  /**
   * Trims all rows that were written before this call, and calls `ended` when the result is in the engine's
   * files. First waits until the last write is `requestTimeoutMs` old. A member that cannot store anything,
   * as with a full disk, trims nothing.
   */
  trimNow(ended: () => void): void {
    this.#waiters.push(ended);
    this.#pacer.hurry();
    this.#run();
  }

  override onTimer(): void {
    const { timers, clock, limits } = this.#deps;
    timers.after(this, limits.recordAgeMsMax / TICKS);
    if (this.#readings.push(clock.reading()) <= TICKS) return;
    // Timers measure the age too, or a clock jump would drop the outcome of a request that is retried.
    this.#oldest = Math.min(this.#readings.shift() ?? 0, clock.reading() - limits.recordAgeMsMax * HLC_TICKS);
    this.#run();
    // The number of records stands in for that of the rows. A pass ends a little early, so that the next tick
    // can begin another.
    const periodMs = 0.9 * cleanupPeriodMs(limits);
    const rowsMax = READS_PER_MS * periodMs + READS_PER_WRITE * this.#writes;
    this.#pacer.spread(Math.min(this.#records, rowsMax), periodMs);
    this.#writes = 0;
  }

  #noteWrite(): void {
    this.#lastWriteMs = this.#deps.timers.nowMs();
    this.#lastWriteClock = this.#deps.clock.reading();
  }

  #run(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    const waiters = this.#waiters.splice(0);
    runTask(waiters.length > 0 ? this.#requestedPass() : this.#pass(() => this.#oldest), (failure) => {
      assert(failure === undefined, "a pass skips the rows that it cannot trim instead of failing");
      this.#isRunning = false;
      for (const ended of waiters) ended();
      if (this.#waiters.length > 0) this.#run();
    });
  }

  *#requestedPass(): Task {
    const { timers, limits, storage, storable } = this.#deps;
    // A proposer's clock may be slightly ahead of this member's.
    const slackMs = limits.requestTimeoutMs / 10;
    const idleSince = this.#lastWriteClock + slackMs * HLC_TICKS;
    const dueMs = this.#lastWriteMs + slackMs + limits.requestTimeoutMs;
    if (dueMs > timers.nowMs()) yield* sleep(timers, dueMs - timers.nowMs());
    this.#pacer.hurry();
    yield* this.#pass(() => idleSince);
    if (this.trimmedBytes > 0 && storable() === "OK") yield* flush(storage);
  }

  /** Trims the rows of dirty slots whose last ballot is not above the clock that `idleSince` returns. */
  *#pass(idleSince: () => number): Task {
    const { self, hashTrees } = this.#deps;
    const due = this.#dirty.map((isDirty, slot) => (this.#untrimmed[slot] === 0 ? isDirty : 1));
    this.#untrimmed.fill(0);
    this.#dirty.fill(0);
    this.#records = due.reduce((sum, isDue, slot) => sum + isDue * hashTrees.trees.of(slot).records, 0);
    const first = Math.floor(phaseOf(self) * SLOTS);
    yield* this.#trimSlots(due, first, idleSince);
    yield* this.#trimSlots(due.subarray(0, first), 0, idleSince);
    this.#records = 0;
    this.#pacer.finish();
  }

  /** Trims the slots from `first` on that are marked in `due`. */
  *#trimSlots(due: Uint8Array, first: number, idleSince: () => number): Task {
    const { storable } = this.#deps;
    let from = acceptorKey(slotStart(first));
    for (let slot = due.indexOf(1, first); slot >= 0; slot = due.indexOf(1, slotOfRecordKey(from))) {
      if (slot > slotOfRecordKey(from)) from = acceptorKey(slotStart(slot));
      yield* wait<void>((resume) => this.#pacer.request(resume));
      if (storable() !== "OK") {
        this.#dirty.fill(1, slot, due.length);
        return;
      }
      const clean = due.indexOf(0, slot);
      const { rows, next } = yield* this.#read(from, acceptorKey(slotStart(clean < 0 ? due.length : clean)));
      this.#pacer.charge(rows.length);
      yield* this.#trimPage(rows, idleSince());
      from = next;
    }
  }

  /** Reads one page. If that fails, leaves the rest of the slot to a later pass. */
  #read(from: Bytes, to: Bytes): Task<{ rows: Row[]; next: Bytes }> {
    return wait((resume) => {
      const onRows: StorageHandler["onRows"] = (_tag, error, keys, values, more) => {
        const slot = slotOfRecordKey(from);
        const last = keys.at(-1);
        if (error === null) {
          const rows = keys.map((key, at) => ({ key, value: values[at] ?? EMPTY_BYTES }));
          resume({ rows, next: more && last !== undefined ? successorOf(last) : to });
        } else {
          this.#dirty[slot] = 1;
          resume({ rows: [], next: acceptorKey(slotStart(slot + 1)) });
        }
      };
      this.#deps.storage.range(from, to, PAGE_ROWS, PAGE_BYTES_MAX, { onRows, onStored: () => undefined }, 0);
    });
  }

  *#trimPage(rows: readonly Row[], idleSince: number): Task {
    const trims: Task[] = [];
    let bytes = 0;
    for (const { key, value } of rows) {
      bytes += value.length;
      const state = decodeAcceptorRow(value);
      if (state === null || isTrimmed(state)) continue;
      if (state.promised.clock > idleSince) this.#dirty[slotOfRecordKey(key)] = 1;
      else trims.push(this.#trim(copyBytes(key), state));
    }
    this.#deps.budget.charge("housekeeping", bytes, Math.floor(trims.length / TRIMS_PER_OPERATION));
    yield* all(trims);
  }

  *#trim(key: Bytes, scanned: AcceptorState): Task {
    const state = yield* trimRow(this.#deps, key, scanned, this.#oldest);
    if (!isTrimmed(state)) this.#dirty[slotOfRecordKey(key)] = 1;
    if (state.record.length > 0) this.#deps.onUnfinished(recordKeyOfAcceptorKey(key));
    this.trimmedBytes += payloadBytesOf(scanned) - payloadBytesOf(state);
  }
}

interface TrimRowDeps {
  readonly topology: Topology;
  readonly store: RecordStore;
  readonly acceptors: AcceptorStore;
  readonly repairer: RecordRepairer;
}

function isTrimmed({ record, outcomes }: AcceptorState): boolean {
  return (
    record.length === 0 && (outcomes.length <= OUTCOME_BYTES_KEPT || !new Outcomes(outcomes, 0).hasRequests)
  );
}

/** The bytes of a row that trimming may drop. */
function payloadBytesOf({ record, outcomes }: AcceptorState): number {
  return record.length + outcomes.length;
}

/**
 * Trims the row at `key`, which a scan has read as `scanned`. Requests with an ID below the clock `oldest`
 * must have ended. Returns the state that was written, or `scanned` if the row was left alone.
 */
function* trimRow(
  deps: TrimRowDeps,
  key: Bytes,
  scanned: AcceptorState,
  oldest: number,
): Task<AcceptorState> {
  const { store, acceptors, repairer } = deps;
  return yield* wait<AcceptorState>((resume) => {
    const onEntry = (_tag: number, entry: KeyEntry): void => {
      // A prepare reads the record before the row. Reading in the same order ensures that a prepare that sees
      // the trimmed row has seen this record too.
      const { committed } = entry;
      if (entry.corrupt) repairer.repair(entry, null);
      const onState = (state: AcceptorState | null): void => {
        const isUnchanged = entry.committed === committed && entry.pendingAppends === 0;
        const mayTrim = state !== null && committed !== null && isUnchanged;
        const next = mayTrim ? trimmed(deps, scanned, state, committed, oldest) : null;
        store.release(entry);
        if (next === null) resume(scanned);
        else acceptors.putTrimmed(key, next, { onDurable: () => resume(next) });
      };
      store.hold(entry);
      acceptors.withState(key, { onState });
    };
    store.withBackgroundEntry(
      recordKeyOfAcceptorKey(key),
      false,
      { onEntry, onCommitted: () => undefined },
      0,
    );
  });
}

/** Returns the trimmed form of the `current` state, or null if it must stay as it is or would not shrink. */
function trimmed(
  { topology }: TrimRowDeps,
  scanned: AcceptorState,
  current: AcceptorState,
  committed: Bytes,
  oldest: number,
): AcceptorState | null {
  if (compareBallots(current.accepted, scanned.accepted) > 0) return null;
  if (current.record.length > 0 && !supersedes(committed, current.record)) return null;
  const kept = topology.regions.length > 1 ? expiringWritesOf(committed) : [];
  const outcomes = new Outcomes(current.outcomes, oldest).encodeTrimmed(kept);
  const next = { ...current, outcomes, record: EMPTY_BYTES };
  return isTrimmed(next) || payloadBytesOf(next) < payloadBytesOf(scanned) ? next : null;
}

/** The clocks of the writes whose outcomes tell in which region's time a value expires (`plan.ts`). */
function expiringWritesOf(record: Bytes): number[] {
  if (isMergeRecord(record)) return [];
  return versionsOf(record)
    .filter(({ expiryMs }) => expiryMs !== 0)
    .map((version) => Math.max(version.dot.clock, ttlOriginOf(version).ttlUpdate.clock));
}
