/**
 * A machine's disk: the journal's files and the engine. It outlives processes. What a process that is killed had
 * written stays, synced or not; what was not synced is at the mercy of the next power cut, also when another
 * process has read it in the meantime.
 *
 * Files: a call takes effect when it completes, in one step. Of the calls under way when the process dies the first
 * few, as drawn, have still taken effect. Engine: as MemoryEngine has it; a power cut leaves a prefix of the writes
 * since the last flush, as an unsynced write-ahead log does.
 */
import {
  type Bytes,
  type Doubt,
  type Engine,
  type FileError,
  type Files,
  type FileHandler,
  type JournaledStorage,
  type MemberId,
  type Random,
} from "@kvorum/core";
import {
  type DiskContents,
  ForgetfulFiles,
  KEEP_EVERYTHING,
  MemoryEngine,
  type Survival,
} from "@kvorum/core/memory";
import { between, exponential, oneIn } from "./draws.ts";
import { PendingEngineCall, PendingFileCall } from "./disk-calls.ts";
import { type FileCall, type FileCalls, SimEngine, SimFiles } from "./disk-ports.ts";
import type { EventLog } from "./event-log.ts";
import type { Host } from "./host.ts";
import { type EngineRows, Remains, withRounds } from "./engine-rows.ts";
import { Misread } from "./misread.ts";
import type { Scheduler } from "./scheduler.ts";

export interface DiskOptions {
  /** Mean latencies, exponentially distributed above a fifth of themselves. */
  readonly writeUs: number;
  readonly syncUs: number;
  readonly readUs: number;
}

/** A disk as it was at one time. */
export interface DiskCopy {
  readonly files: DiskContents;
  readonly rows: EngineRows;
}

/** What of the unsynced a power cut takes. */
export type PowerLoss = "everything" | "drawn";

/** Which calls of a disk that hangs do not return: its fsyncs, the engine's reads, or all. */
export type Hang = "syncs" | "reads" | "all";

/** The slowest call. So calls of a slow disk have ended soon after `heal`, when requests must succeed again. */
const LATENCY_US_MAX = 2_000_000;

const LOSE_EVERYTHING: Survival = { keepsSector: () => false, keepsChange: () => false };

const IO_ERROR: FileError = { code: "EIO", text: "input/output error" };

export class SimDisk implements FileCalls {
  readonly #member: MemberId;
  readonly #scheduler: Scheduler;
  readonly #random: Random;
  readonly #log: EventLog;
  readonly #options: DiskOptions;
  #files: ForgetfulFiles;
  #engine: MemoryEngine;
  #host: Host | null = null;
  /** Calls to files under way, the oldest first. */
  #fileCalls: PendingFileCall[] = [];
  /** Calls to the engine under way, the oldest first. */
  #engineCalls: PendingEngineCall[] = [];
  /** The next call of this kind fails. */
  #failing: FileCall | null = null;
  readonly misread = new Misread();
  #failures = 0;
  readonly #rows = new Remains(Infinity);
  readonly #durableRows = new Remains(0);
  /** Of the last process, if it holds rounds back from the engine. */
  #storage: JournaledStorage | null = null;
  /** The last result of `rows`, and what it was made of. */
  #merged: { readonly base: EngineRows; readonly through: number; readonly rows: EngineRows } | null = null;
  #hang: Hang | null = null;
  /** Calls that would have completed but for the hang, and since when each waits; the oldest first. */
  #held: { readonly call: PendingFileCall | PendingEngineCall; readonly sinceUs: number }[] = [];
  /** All latencies are multiplied; 1 is usual. */
  slowness = 1;
  /** Nothing is left but what is reserved: the member is told so. */
  isFull = false;
  /** What the machine knows of its directory when a process starts. */
  doubt: Doubt | null = null;
  /** It was lost, or put back to an earlier state. */
  hasGoneBack = false;

  constructor(member: MemberId, scheduler: Scheduler, random: Random, log: EventLog, options: DiskOptions) {
    this.#member = member;
    this.#scheduler = scheduler;
    this.#random = random;
    this.#log = log;
    this.#options = options;
    this.#files = this.#newFiles(new Map());
    this.#engine = this.#newEngine([]);
  }

  /** The ports for a new process. */
  mount(host: Host): { readonly files: Files; readonly engine: Engine } {
    this.#host = host;
    this.#storage = null;
    this.misread.restarted();
    return { files: new SimFiles(this, host), engine: new SimEngine(this.#engine, this.misread, host) };
  }

  /** The process is dead (its host says so already). */
  afterKill(): void {
    this.#endCalls(false);
  }

  /** Of what was under way some is done, or nothing: a sync in the air would save what is to be lost. */
  #endCalls(inVain: boolean): void {
    const pending = this.#takeFileCalls();
    const done = inVain ? 0 : between(this.#random, 0, pending.length);
    for (const call of pending.slice(0, done)) call.takeEffect();
    // What the engine had been given is with the operating system. The answer is lost with the process.
    for (const call of this.#engineCalls.splice(0)) call.deliver();
  }

  /** The process is dead, and what was not synced is lost: all of it, or as drawn. */
  afterPowerCut(loss: PowerLoss): void {
    this.#endCalls(loss === "everything");
    const survival = loss === "everything" ? LOSE_EVERYTHING : this.#drawSurvival();
    this.#files = this.#newFiles(this.#files.remains(survival));
    const unflushed = this.#engine.unflushedWrites;
    const losesAll = loss === "everything" || oneIn(this.#random, 3);
    const kept = losesAll ? 0 : between(this.#random, 0, unflushed);
    this.#engine = this.#newEngine(this.#engine.remains(kept));
  }

  /** The disk is replaced by a new one. The process must be dead. */
  lose(): void {
    this.goBack({ files: new Map(), rows: [] });
  }

  /** As a snapshot of the volume has it, also while a process runs. */
  copy(): DiskCopy {
    return { files: this.#files.remains(KEEP_EVERYTHING), rows: this.#engine.remains(Infinity) };
  }

  /** The disk is as it was then, restored from a copy. The process must be dead. */
  goBack({ files, rows }: DiskCopy): void {
    this.afterKill();
    this.hasGoneBack = true;
    this.misread.clear();
    this.#failing = null;
    this.#files = this.#newFiles(files);
    this.#engine = this.#newEngine(rows);
  }

  /** The engine's files are as they were then, and the journal is not. The process must be dead. */
  engineGoesBack({ rows }: DiskCopy): void {
    this.afterKill();
    this.hasGoneBack = true;
    this.#engine = this.#newEngine(rows);
  }

  /** A process has found that its directory lacks something. */
  noteLoss(): Doubt {
    this.doubt = { text: "the engine lacks rounds", resolve: () => (this.doubt = null) };
    return this.doubt;
  }

  /** How many calls have failed so far. */
  get failures(): number {
    return this.#failures + this.misread.failures;
  }

  /** The next call of this kind fails, and with it whatever the process makes of that. */
  failNext(kind: FileCall): void {
    this.#failing = kind;
  }

  /** The process holds journal rounds back from the engine. */
  holdsRounds(storage: JournaledStorage): void {
    this.#storage = storage;
    this.#merged = null;
  }

  /** What the engine holds, with the rounds that are held back from it; the same array for as long as that is the same. */
  rows(): EngineRows {
    const base = this.engineRows();
    const rounds = this.#storage?.unapplied ?? [];
    const through = rounds.at(-1)?.sequence;
    if (through === undefined) return base;
    if (this.#merged?.base !== base || this.#merged.through !== through)
      this.#merged = { base, through, rows: withRounds(base, rounds) };
    return this.#merged.rows;
  }

  /** The same without these rounds. */
  engineRows(): EngineRows {
    return this.#rows.of(this.#engine);
  }

  /** What of it no power cut can take away. */
  durableRows(): EngineRows {
    return this.#durableRows.of(this.#engine);
  }

  /** When the oldest write was begun that the engine has not applied yet; Infinity: it has all that it was given. */
  get applyingUs(): number {
    return this.#engineCalls.find(({ isWrite }) => isWrite)?.sinceUs ?? Infinity;
  }

  /** A byte of a stored value changes. */
  spoil(key: Bytes, at: number): void {
    this.#engine.spoil(key, at);
    this.note("engine", "spoil", at);
  }

  /** The disk is as good and as fast as new. */
  heal(): void {
    this.#failing = null;
    this.misread.clear();
    this.slowness = 1;
    this.isFull = false;
    this.holdSyncs(false);
  }

  /** Whether anything is on its way to stable storage. */
  get isSyncing(): boolean {
    return this.#fileCalls.some(({ kind }) => kind === "datasync");
  }

  /** While held, no datasync completes. */
  holdSyncs(isHeld: boolean): void {
    this.hang(isHeld ? "syncs" : null);
  }

  /** From now on these calls do not return. Null: the disk answers again, first the calls that it has held. */
  hang(calls: Hang | null): void {
    this.#hang = calls;
    if (calls === null) for (const { call } of this.#held.splice(0)) this.#scheduler.after(0, call, 0);
  }

  /** Since when an fsync of the journal or a point read has been held by a hang; Infinity: none is. */
  get hungSinceUs(): number {
    return (
      this.#held.find(({ call }) => call.kind === "datasync" || call.kind === "engine-get")?.sinceUs ??
      Infinity
    );
  }

  /** For pending calls: whether a hang holds this one. It is due again when the hang ends. */
  holds(call: PendingFileCall | PendingEngineCall): boolean {
    const kind = call.kind === "datasync" ? "syncs" : call.kind === "engine-get" ? "reads" : "all";
    if (this.#hang !== "all" && this.#hang !== kind) return false;
    this.#held.push({ call, sinceUs: this.#scheduler.nowUs });
    return true;
  }

  /** For `SimFiles`. */
  callFile(
    host: Host,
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

  /** For `PendingFileCall`: whether it may complete now. */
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

  /** For `PendingEngineCall`. */
  forget(call: PendingEngineCall): void {
    this.#engineCalls.splice(this.#engineCalls.indexOf(call), 1);
  }

  get inner(): ForgetfulFiles {
    return this.#files;
  }

  #takeFileCalls(): PendingFileCall[] {
    this.#held = [];
    return this.#fileCalls.splice(0);
  }

  #newFiles(contents: ReadonlyMap<string, Bytes>): ForgetfulFiles {
    return new ForgetfulFiles((_operation, _bytes, deliver) => deliver(), contents, {
      fault: ({ operation }) => this.#faultOf(operation),
    });
  }

  #newEngine(rows: EngineRows): MemoryEngine {
    this.#storage = null;
    return new MemoryEngine((operation, bytes, deliver) => {
      const host = this.#host;
      if (host === null || !host.isAlive) return;
      const call = new PendingEngineCall(this, host, operation, bytes, this.#scheduler.nowUs, deliver);
      this.#engineCalls.push(call);
      this.#scheduler.after(
        this.#latencyUs(operation === "engine-flush" ? "datasync" : "read", bytes),
        call,
        0,
      );
    }, rows);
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

  /** All, nothing, or each sector and change by a throw of its own. */
  #drawSurvival(): Survival {
    const manner = between(this.#random, 0, 3);
    const keeps = () => (manner === 0 ? false : manner === 1 ? true : oneIn(this.#random, 2));
    const isTorn = !oneIn(this.#random, 4);
    const filler = () => (isTorn ? between(this.#random, 0, 255) : 0);
    return { keepsSector: keeps, keepsChange: keeps, filler };
  }
}
