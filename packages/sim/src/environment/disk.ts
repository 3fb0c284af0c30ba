/**
 * A machine's disk: the journal's files and the engine. The disk outlives processes. Data written by a killed
 * process stays, synced or not. Unsynced data can still be lost in the next power cut, even if a later
 * process has read it.
 *
 * A file call takes effect atomically when it completes. When the process dies, a random prefix of its
 * in-flight calls still takes effect. The engine is a `MemoryEngine`: a power cut keeps a prefix of the
 * writes since the last flush, as an unsynced write-ahead log does.
 */
import {
  type Bytes,
  type SuspectedDataLoss,
  type Engine,
  type FileError,
  type Files,
  type FileHandler,
  type JournaledStorage,
  type MemberId,
  type Random,
  bytesEqual,
} from "@kvorum/core";
import {
  type DiskContents,
  MemoryFiles,
  KEEP_EVERYTHING,
  MemoryEngine,
  type PowerCutSurvival,
} from "@kvorum/core/for-simulator";
import { between, exponential, oneIn } from "./draws.ts";
import { PendingEngineCall, PendingFileCall } from "./disk-calls.ts";
import { type FileCall, type FileCalls, SimEngine, SimFiles } from "./disk-ports.ts";
import type { EventLog } from "./event-log.ts";
import type { ProcessHost } from "./host.ts";
import { type EngineRows, SurvivingRows, withCommitGroups } from "./engine-rows.ts";
import { ReadFailure } from "./read-failure.ts";
import type { Scheduler } from "./scheduler.ts";

export interface DiskOptions {
  /**
   * Mean latencies. A call takes a fifth of the mean, plus an exponentially distributed time with that mean.
   */
  readonly writeUs: number;
  readonly syncUs: number;
  readonly readUs: number;
}

/** A point-in-time snapshot of a disk. */
export interface DiskCopy {
  readonly files: DiskContents;
  readonly rows: EngineRows;
}

/** How much unsynced data a power cut destroys: all of it, or a random part. */
export type PowerLoss = "everything" | "drawn";

/**
 * The calls that block on a hung disk: fsyncs, the engine's point reads, the engine's writes, or all calls.
 */
export type Hang = "syncs" | "reads" | "engine-writes" | "all";

const HANG_OF_CALL: Readonly<Record<string, Hang>> = {
  datasync: "syncs",
  "engine-get": "reads",
  "engine-write": "engine-writes",
  "engine-delete-range": "engine-writes",
};

/**
 * Cap on the latency of a call, so that a slow disk's calls finish soon after `heal`, when requests must
 * succeed again.
 */
const LATENCY_US_MAX = 2_000_000;

const LOSE_EVERYTHING: PowerCutSurvival = { keepsSector: () => false, keepsChange: () => false };

const IO_ERROR: FileError = { code: "EIO", text: "input/output error" };

export class SimDisk implements FileCalls {
  readonly #member: MemberId;
  readonly #scheduler: Scheduler;
  readonly #random: Random;
  readonly #log: EventLog;
  readonly #options: DiskOptions;
  #files: MemoryFiles;
  #engine: MemoryEngine;
  #host: ProcessHost | null = null;
  /** In-flight file calls, oldest first. */
  #fileCalls: PendingFileCall[] = [];
  /** In-flight engine calls, oldest first. */
  #engineCalls: PendingEngineCall[] = [];
  /** The next file call of this kind fails with EIO; null if no failure is planned. */
  #failing: FileCall | null = null;
  readonly misread = new ReadFailure();
  #failures = 0;
  readonly #rows = new SurvivingRows(Infinity);
  readonly #durableRows = new SurvivingRows(0);
  /**
   * The storage of the latest process, if it batches commit groups before it writes them to the engine;
   * otherwise null.
   */
  #storage: JournaledStorage | null = null;
  #opened: JournaledStorage | null = null;
  /**
   * Cached result of `rows()`, with its inputs: the engine's rows and the sequence number of the last
   * unapplied commit group.
   */
  #merged: { readonly base: EngineRows; readonly through: number; readonly rows: EngineRows } | null = null;
  #hang: Hang | null = null;
  /** Calls that are due but blocked by the hang, oldest first, with the time at which each was blocked. */
  #held: { readonly call: PendingFileCall | PendingEngineCall; readonly sinceUs: number }[] = [];
  /** Called when the process begins a call of the engine or of the streaming worker. */
  onCall: ((operation: string) => void) | null = null;
  /** Factor applied to all latencies; 1 is normal speed. */
  slowness = 1;
  /** The records and acceptor rows that range reads have returned, to all processes of this machine. */
  recordsScanned = 0;
  acceptorRowsScanned = 0;
  /** When set, the member is told that the disk has no free space. Writes do not actually fail. */
  isFull = false;
  /**
   * Unresolved suspicion that the data directory has lost data, passed to each new process; null if there is
   * none.
   */
  suspectedLoss: SuspectedDataLoss | null = null;
  /** Whether the disk was ever wiped or restored to an earlier state. */
  wasRolledBack = false;

  constructor(member: MemberId, scheduler: Scheduler, random: Random, log: EventLog, options: DiskOptions) {
    this.#member = member;
    this.#scheduler = scheduler;
    this.#random = random;
    this.#log = log;
    this.#options = options;
    this.#files = this.#newFiles(new Map());
    this.#engine = this.#newEngine([]);
  }

  /** Attaches a new process to the disk and returns its ports. */
  mount(host: ProcessHost): { readonly files: Files; readonly engine: Engine } {
    this.#host = host;
    this.#storage = null;
    this.misread.restarted();
    return { files: new SimFiles(this, host), engine: new SimEngine(this.#engine, this.misread, host, this) };
  }

  /** Settles the in-flight calls of a killed process. The process's `isAlive` must be false already. */
  afterKill(): void {
    this.#endCalls(false);
  }

  /**
   * Applies a random prefix of the in-flight file calls. With `discardsAll` none is applied, because an
   * in-flight fsync would save data that the power cut is meant to destroy.
   */
  #endCalls(discardsAll: boolean): void {
    const pending = this.#takeFileCalls();
    const done = discardsAll ? 0 : between(this.#random, 0, pending.length);
    for (const call of pending.slice(0, done)) call.takeEffect();
    // Engine calls have already reached the operating system, so they take effect. Only their callbacks are
    // lost.
    for (const call of this.#engineCalls.splice(0)) call.deliver();
  }

  /**
   * Discards unsynced data after a power cut: all of it or a random part, depending on `loss`. The process
   * must be dead.
   */
  afterPowerCut(loss: PowerLoss): void {
    this.#endCalls(loss === "everything");
    const survival = loss === "everything" ? LOSE_EVERYTHING : this.#drawSurvival();
    this.#files = this.#newFiles(this.#files.remains(survival));
    const unflushed = this.#engine.unflushedWrites;
    const losesAll = loss === "everything" || oneIn(this.#random, 3);
    const kept = losesAll ? 0 : between(this.#random, 0, unflushed);
    this.#engine = this.#newEngine(this.#engine.remains(kept));
  }

  /** Replaces the disk with an empty one. The process must be dead. */
  lose(): void {
    this.restoreSnapshot({ files: new Map(), rows: [] });
  }

  /** Takes a snapshot of the volume, including unsynced data. May be called while a process runs. */
  copy(): DiskCopy {
    return { files: this.#files.remains(KEEP_EVERYTHING), rows: this.#engine.remains(Infinity) };
  }

  /** Takes a snapshot of what would remain if the power failed now and destroyed all unsynced data. */
  syncedCopy(): DiskCopy {
    return { files: this.#files.remains(LOSE_EVERYTHING), rows: this.durableRows() };
  }

  /** Restores the whole disk from a snapshot. The process must be dead. */
  restoreSnapshot({ files, rows }: DiskCopy): void {
    this.afterKill();
    this.wasRolledBack = true;
    this.misread.clear();
    this.#failing = null;
    this.#files = this.#newFiles(files);
    this.#engine = this.#newEngine(rows);
  }

  /** Restores only the engine from a snapshot and leaves the journal as it is. The process must be dead. */
  restoreEngine({ rows }: DiskCopy): void {
    this.afterKill();
    this.wasRolledBack = true;
    this.#engine = this.#newEngine(rows);
  }

  /**
   * Records that the engine has lost commit groups, so that later processes know it too until the suspicion
   * is resolved.
   */
  noteLoss(): SuspectedDataLoss {
    this.suspectedLoss = {
      text: "the engine is missing commit groups",
      resolve: () => (this.suspectedLoss = null),
    };
    return this.suspectedLoss;
  }

  /** Number of injected I/O failures so far, in file calls and engine reads. */
  get failures(): number {
    return this.#failures + this.misread.failures;
  }

  /** Makes the next file call of this kind fail with EIO. */
  failNext(kind: FileCall): void {
    this.#failing = kind;
  }

  /** Registers the storage of the running process, for `latestValueOf`. */
  onOpened(storage: JournaledStorage): void {
    this.#opened = storage;
  }

  /**
   * The last value that the running process has written to the journal for `key`, even if the engine has yet
   * to apply it.
   */
  latestValueOf(key: Bytes): Bytes | null {
    const known = this.#opened?.knownValueOf(key);
    return known === undefined
      ? (this.engineRows().find(([row]) => bytesEqual(row, key))?.[1] ?? null)
      : known;
  }

  /**
   * Registers a storage that batches commit groups before writing them to the engine, so that `rows()` can
   * include them.
   */
  buffersCommitGroups(storage: JournaledStorage): void {
    this.#storage = storage;
    this.#merged = null;
  }

  /**
   * The engine's rows with the commit groups that are still batched applied on top. Returns the same array
   * until the contents change.
   */
  rows(): EngineRows {
    const base = this.engineRows();
    const groups = this.#storage?.unapplied ?? [];
    const through = groups.at(-1)?.sequence;
    if (through === undefined) return base;
    if (this.#merged?.base !== base || this.#merged.through !== through)
      this.#merged = { base, through, rows: withCommitGroups(base, groups) };
    return this.#merged.rows;
  }

  /** The engine's rows, without the commit groups that are still batched. */
  engineRows(): EngineRows {
    return this.#rows.of(this.#engine);
  }

  /** The engine's flushed rows, which survive any power cut. */
  durableRows(): EngineRows {
    return this.#durableRows.of(this.#engine);
  }

  /** Start time of the oldest engine write still in flight; Infinity if there is none. */
  get applyingUs(): number {
    return this.#engineCalls.find(({ isWrite }) => isWrite)?.sinceUs ?? Infinity;
  }

  /** Corrupts one byte of the value stored under `key`. */
  corruptValue(key: Bytes, at: number): void {
    this.#engine.corruptValue(key, at);
    this.note("engine", "spoil", at);
  }

  /**
   * Ends all disk faults: planned failures, slowness, lack of space and hangs. Corrupt records stay corrupt.
   */
  heal(): void {
    this.#failing = null;
    this.misread.clear();
    this.slowness = 1;
    this.isFull = false;
    this.holdSyncs(false);
  }

  /** Whether an fsync is in flight. */
  get isSyncing(): boolean {
    return this.#fileCalls.some(({ kind }) => kind === "datasync");
  }

  /** Blocks all fsyncs, or with `false` ends any hang. */
  holdSyncs(isHeld: boolean): void {
    this.hang(isHeld ? "syncs" : null);
  }

  /** Blocks the given kind of calls from now on. Null ends the hang, and the blocked calls complete first. */
  hang(calls: Hang | null): void {
    this.#hang = calls;
    if (calls === null) for (const { call } of this.#held.splice(0)) this.#scheduler.after(0, call, 0);
  }

  /**
   * The time since which a hang has blocked a journal fsync or a point read; Infinity if neither is blocked.
   */
  get hungSinceUs(): number {
    return (
      this.#held.find(({ call }) => call.kind === "datasync" || call.kind === "engine-get")?.sinceUs ??
      Infinity
    );
  }

  /**
   * Blocks `call` if the current hang applies to it, and returns whether it did. The call is rescheduled when
   * the hang ends.
   */
  holds(call: PendingFileCall | PendingEngineCall): boolean {
    if (this.#hang !== "all" && this.#hang !== HANG_OF_CALL[call.kind]) return false;
    this.#held.push({ call, sinceUs: this.#scheduler.nowUs });
    return true;
  }

  /** Queues a call from `SimFiles`, to complete after a random latency. */
  callFile(
    host: ProcessHost,
    kind: FileCall,
    bytes: number,
    run: (handler: FileHandler) => void,
    handler: FileHandler,
  ): void {
    if (!host.isAlive) return;
    const call = new PendingFileCall(this, host, kind, bytes, run, handler);
    this.#fileCalls.push(call);
    this.#scheduler.after(this.#latencyUs(kind, bytes), call, 0);
  }

  /**
   * Removes a file call that is due from the in-flight list. Returns false, and keeps the call, if a hang
   * blocks it.
   */
  completes(call: PendingFileCall): boolean {
    if (this.holds(call)) return false;
    this.#fileCalls.splice(this.#fileCalls.indexOf(call), 1);
    return true;
  }

  note(kind: "file" | "engine", operation: string, bytes: number): void {
    this.#log.note(this.#scheduler.nowUs, this.#member, kind, bytes);
    if (this.#log.tracing) {
      this.#log.trace(this.#scheduler.nowUs, this.#member, kind, `${operation} ${bytes} bytes`);
    }
  }

  /** Removes a completed engine call from the in-flight list. */
  remove(call: PendingEngineCall): void {
    this.#engineCalls.splice(this.#engineCalls.indexOf(call), 1);
  }

  get inner(): MemoryFiles {
    return this.#files;
  }

  #takeFileCalls(): PendingFileCall[] {
    this.#held = [];
    return this.#fileCalls.splice(0);
  }

  #newFiles(contents: ReadonlyMap<string, Bytes>): MemoryFiles {
    return new MemoryFiles((_operation, _bytes, deliver) => deliver(), contents, {
      fault: ({ operation }) => this.#faultOf(operation),
    });
  }

  #newEngine(rows: EngineRows): MemoryEngine {
    this.#storage = null;
    return new MemoryEngine((operation, bytes, deliver) => this.defer(operation, bytes, deliver), rows);
  }

  /** Completes a call of the engine or of the streaming worker after a random latency. */
  defer(operation: string, bytes: number, deliver: () => void): void {
    const host = this.#host;
    if (host === null || !host.isAlive) return;
    const call = new PendingEngineCall(this, host, operation, bytes, this.#scheduler.nowUs, deliver);
    this.#engineCalls.push(call);
    this.onCall?.(operation);
    this.#scheduler.after(
      this.#latencyUs(operation === "engine-flush" ? "datasync" : "read", bytes),
      call,
      0,
    );
  }

  #faultOf(operation: FileCall): FileError | null {
    if (operation !== this.#failing) return null;
    this.#failures++;
    this.#failing = null;
    return IO_ERROR;
  }

  #latencyUs(kind: FileCall, bytes: number): number {
    const { writeUs, syncUs, readUs } = this.#options;
    const isSync = kind === "datasync" || kind === "syncDirectory";
    const meanUs = isSync ? syncUs : kind === "write" ? writeUs : readUs;
    const usualUs = meanUs / 5 + exponential(this.#random, meanUs) + bytes / 1000;
    return Math.min(Math.round(usualUs * this.slowness), LATENCY_US_MAX);
  }

  /**
   * Draws which unsynced data survives a power cut: none, all, or each sector and directory change by its own
   * coin toss.
   */
  #drawSurvival(): PowerCutSurvival {
    const manner = between(this.#random, 0, 3);
    const keeps = () => (manner === 0 ? false : manner === 1 ? true : oneIn(this.#random, 2));
    const isTorn = !oneIn(this.#random, 4);
    const filler = () => (isTorn ? between(this.#random, 0, 255) : 0);
    return { keepsSector: keeps, keepsChange: keeps, filler };
  }
}
