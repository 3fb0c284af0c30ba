/** The parts of a member that streaming uses, on an in-memory disk, and an event loop in which their calls complete in random order. */
import { HybridClock } from "../../algorithms/version/hlc.ts";
import { assert, unreachable } from "../../base/assert.ts";
import { compareBytes, type Bytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { Prng } from "../../base/prng.ts";
import { Budget } from "../../control/budget.ts";
import { Timers } from "../../control/timers.ts";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import type { MemberId } from "../../model/member.ts";
import type { Topology } from "../../model/topology.ts";
import type { Events } from "../../ports/events.ts";
import type { Row } from "../../ports/storage.ts";
import { LocalMerge } from "../../replication/replica/local-merge.ts";
import type { RecordRepairer } from "../../replication/replica/record-merge.ts";
import { TimestampIssuer } from "../../replication/replica/timestamp-issuer.ts";
import {
  DEFAULT_JOURNAL_LIMITS,
  openJournaledStorage,
} from "../../storage/journal/journaled-storage-open.ts";
import type { JournaledStorage } from "../../storage/journal/journaled-storage.ts";
import { treeSpace, type KeySpace } from "../../storage/keyspace.ts";
import { type MemoryRows, MemoryEngine, type Defer } from "../../storage/memory/memory-engine.ts";
import { type DiskContents, MemoryFiles } from "../../storage/memory/memory-files.ts";
import {
  isDirectoryStateKey,
  decodeDirectoryState,
  NEW_DIRECTORY_STATE,
} from "../../storage/metadata-store.ts";
import type { RecordHandler } from "../../storage/records/key-entry.ts";
import { RecordStore } from "../../storage/records/record-store.ts";
import { KEEPS_ALL } from "../../storage/records/reducer.ts";
import { HashTrees } from "../hashtree/hash-trees.ts";
import { MergeQueue } from "../pages/merge-queue.ts";
import { MemoryBulkWorker } from "./memory-worker.ts";

export const LIMITS = { ...DEFAULT_LIMITS, streamKeysMin: 1, streamPageBytes: 300, leafKeysMax: 0.5 };

export function ignore(): void {
  // The caller does not wait for the result.
}

export class EventLoop {
  readonly random: Prng;
  readonly members = new Set<StreamingMember>();
  nowMs = 0;
  /** The latest event comes first. */
  readonly #events: { readonly atMs: number; readonly run: () => void }[] = [];

  constructor(seed: number) {
    this.random = new Prng(seed);
  }

  after(ms: number, run: () => void): void {
    const atMs = this.nowMs + Math.max(0, ms);
    this.#events.splice(this.#events.findLastIndex((each) => each.atMs > atMs) + 1, 0, { atMs, run });
  }

  /** Runs `run` within a millisecond, and sometimes ten times later. */
  soon(run: () => void): void {
    this.after(this.random.below(this.random.below(4) === 0 ? 1_000 : 100) / 100, run);
  }

  /** Returns false if `msMax` passes first. */
  runUntil(isMet: () => boolean, msMax = 600_000): boolean {
    let isOver = false;
    this.after(msMax, () => (isOver = true));
    while (!isMet() && !isOver) {
      for (const { storage } of this.members) storage.onIterationEnd();
      const { atMs, run } = this.#events.pop() ?? unreachable("the time limit is an event");
      this.nowMs = atMs;
      run();
    }
    return isMet();
  }

  pass(ms: number): void {
    this.runUntil(() => false, ms);
  }

  /** Runs the loop until `begin` has called back. */
  wait<Value>(begin: (ended: (value: Value) => void) => void): Value {
    const values: Value[] = [];
    begin((value) => void values.push(value));
    assert(
      this.runUntil(() => values.length > 0),
      "a call is answered",
    );
    return values[0] as Value;
  }
}

interface Disk {
  readonly files: DiskContents;
  readonly rows: MemoryRows;
}

export class StreamingMember {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits = LIMITS;
  readonly files: MemoryFiles;
  readonly engine: MemoryEngine;
  readonly storage: JournaledStorage;
  readonly timers: Timers;
  readonly clock: HybridClock;
  readonly budget: Budget;
  readonly issuer: TimestampIssuer;
  readonly hashTrees: HashTrees;
  readonly store: RecordStore;
  readonly merges: MergeQueue;
  readonly bulkWorker: MemoryBulkWorker;
  readonly repairer: RecordRepairer = { repair: (_entry, resumed) => resumed?.resume(0) };
  readonly handedOver = new Set<number>();
  readonly reported: string[] = [];
  readonly streamed = { keys: 0 };
  isDiskFull = false;
  directory = 1;
  readonly storable = (): OutcomeCode => (this.isDiskFull ? "DISKFULL" : "OK");
  readonly directoryId = (): number => this.directory;
  readonly isRecovering = (): boolean => false;
  readonly isOutdated = this.isRecovering;
  readonly isCatchingUp = this.isRecovering;
  readonly #loop: EventLoop;
  #isAlive = true;

  constructor(
    loop: EventLoop,
    self: MemberId,
    topology: Topology,
    disk: Disk = { files: new Map(), rows: [] },
  ) {
    [this.#loop, this.self, this.topology] = [loop, self, topology];
    const defer: Defer = (_operation, _bytes, deliver) => loop.soon(() => this.#isAlive && deliver());
    const events: Events = {
      event: (_level, name) => void this.reported.push(name),
      fatal: (_code, text) => unreachable(text),
    };
    const [files, engine] = ([this.files, this.engine] = [
      new MemoryFiles(defer, disk.files),
      new MemoryEngine(defer, disk.rows),
    ]);
    const names = { cluster: topology.cluster, member: self, createdBy: "test", directoryPath: "memory" };
    const journal = {
      ...DEFAULT_JOURNAL_LIMITS,
      segmentBytesMax: 64 * 1024,
      engineBatchBytes: 2_000 * loop.random.below(2),
    };
    const storage = (this.storage = loop.wait((onStorageOpened) =>
      openJournaledStorage(
        { ...names, files, engine, events, limits: journal },
        { onStorageOpened, onStorageRefused: ({ text }) => unreachable(text) },
      ),
    ));
    loop.members.add(this);
    const time = { monoMs: () => loop.nowMs, wallMs: () => 1_700_000_000_000 + loop.nowMs };
    let alarms = 0;
    const wakeAt = (ms: number): void => {
      const alarm = ++alarms;
      loop.after(
        Math.max(0.1, ms - loop.nowMs),
        () => this.#isAlive && alarm === alarms && this.timers.onAlarm(),
      );
    };
    const timers = (this.timers = new Timers(time, { wakeAt }));
    const state = this.rows().find(({ key }) => isDirectoryStateKey(key));
    this.clock = new HybridClock(
      time,
      LIMITS.maxClockDriftMs,
      (state && decodeDirectoryState(state.value)?.ceiling) ?? 0,
    );
    const budget = (this.budget = new Budget({ timers, limits: LIMITS, lateMs: () => 0 }));
    this.issuer = new TimestampIssuer(self, this.clock, storage, timers, LIMITS, () => NEW_DIRECTORY_STATE);
    const parts = { topology, storage, timers, budget, events, limits: LIMITS, seed: 1, nowMs: time.wallMs };
    const trees = { ...parts, store: () => this.store, repairer: () => this.repairer, onCommitted: ignore };
    this.hashTrees = new HashTrees(trees, this.rows(treeSpace()));
    const caches = { valueCacheBytesMax: 64 * 1024, contextCacheEntriesMax: 1_000 };
    this.store = new RecordStore(storage, caches, KEEPS_ALL, this.hashTrees, (record) =>
      this.issuer.cover(record),
    );
    this.merges = new MergeQueue(timers, storage);
    this.bulkWorker = new MemoryBulkWorker(() => engine.remains(0), defer);
  }

  /** The rows that the engine has applied. */
  rows({ from, to }: KeySpace = { from: Uint8Array.of(0), to: Uint8Array.of(0xff) }): Row[] {
    const rows = this.engine.remains(Infinity).map(([key, value]) => ({ key, value }));
    return rows.filter(({ key }) => compareBytes(from, key) <= 0 && compareBytes(key, to) < 0);
  }

  flush(): void {
    this.#loop.wait((onStored) => this.storage.flush({ onStored, onRows: ignore }, 0));
  }

  merge(key: Bytes, record: Bytes, ended: (code: OutcomeCode) => void = ignore): void {
    new LocalMerge(this, key, record, "fsync", this.clock.reading(), ended).start();
  }

  /** Removes a record without a tombstone, as tombstone GC does. */
  purge(key: Bytes): void {
    this.#loop.wait((onCommitted) => {
      const handler: RecordHandler = {
        onEntry: (_tag, entry) => this.store.remove(entry, handler, 0),
        onCommitted,
      };
      this.store.withEntry(key, false, handler, 0);
    });
  }

  /** Cuts the power, and returns the member after its restart. */
  afterPowerCut(): StreamingMember {
    const { random, members } = this.#loop;
    const keeps = random.below(2) === 0;
    const files = this.files.remains({ keepsSector: () => keeps, keepsChange: () => keeps });
    const rows = this.engine.remains(
      [0, Infinity][random.below(3)] ?? random.below(this.engine.unflushedWrites + 1),
    );
    this.#isAlive = false;
    members.delete(this);
    return new StreamingMember(this.#loop, this.self, this.topology, { files, rows });
  }
}
