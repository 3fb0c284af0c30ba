/**
 * Implements `Storage` with a journal in front of a storage engine. An append completes when the journal has
 * it; the engine gets it later (engine-feed.ts). Until then, point reads find it in memory, and range reads
 * wait.
 *
 * A failure of the journal or the engine stops the storage: the failure is reported once, and no call is
 * answered afterwards.
 */
import { assert } from "../../base/assert.ts";
import { type Bytes, compareBytes } from "../../base/bytes.ts";
import { TaskError, runTask } from "../../base/task.ts";
import type { Engine, EngineError } from "../../ports/engine.ts";
import type { Events } from "../../ports/events.ts";
import type { Files } from "../../ports/files.ts";
import type { JournalTail } from "../../ports/journal-tail.ts";
import type {
  Durability,
  PendingCalls,
  Storage,
  StorageSizes,
  StorageHandler,
  Trailer,
} from "../../ports/storage.ts";
import { Journal, type JournalLimits, type JournalListener, type JournalStart } from "./journal.ts";
import { Flusher, type FlushHost } from "./journaled-storage-flusher.ts";
import { PointReads, RangeReads, type ReadBarrier } from "./journaled-storage-reads.ts";
import { EngineFeed, type FeedHost } from "./engine-feed.ts";
import { KeyFilter } from "./key-filter.ts";
import type { CommitGroup } from "./commit-group.ts";
import type { CommitGroupContents } from "./commit-group-codec.ts";
import { IDENTITY_FILE, type StorageIdentity, encodeIdentity } from "./identity.ts";
import type { NeededFile } from "./segment-log.ts";
import { DiskTasks } from "./disk-tasks.ts";

export interface JournaledStorageDeps {
  readonly files: Files;
  readonly engine: Engine;
  readonly events: Events;
  readonly owner: StorageIdentity;
  readonly start: JournalStart;
  readonly isEmpty: boolean;
  readonly limits: JournalLimits;
  readonly awaitsReaders: boolean;
}

export interface JournaledStorageOpener {
  onStorageReady(): void;
  onStorageNotReady(text: string): void;
}

/** An `ingest` in flight: its first and last key, and the reads that wait for it. */
interface Ingestion {
  readonly first: Bytes;
  readonly last: Bytes;
  readonly reads: (() => void)[];
}

const NOOP_HANDLER: StorageHandler = { onStored: () => undefined, onRows: () => undefined };

export class JournaledStorage implements Storage, FeedHost, JournalListener, FlushHost, ReadBarrier {
  readonly #events: Events;
  readonly #feed: EngineFeed;
  readonly #journal: Journal;
  /** Bloom filter of all appended keys; null if the engine has others, from before startup or `ingest`. */
  #stored: KeyFilter | null;
  readonly #engine: Engine;
  readonly #files: Files;
  #identity: StorageIdentity;
  /** The calls of `requireFormat` that wait while the identity file is replaced; null at other times. */
  #afterIdentity: (() => void)[] | null = null;
  readonly #ingestions: Ingestion[] = [];
  readonly #points: PointReads;
  readonly #ranges: RangeReads;
  readonly #flusher: Flusher;
  /** Notified when opening succeeds or fails; null afterwards. */
  #opener: JournaledStorageOpener | null;
  #trailer: Trailer | null = null;
  #appended = 0;
  #hasFailed = false;
  #closer: StorageHandler | null = null;
  #closerTag = 0;
  #endedSequence: number;
  #endedCount = 0;

  /** Opens the journal. `opener` is notified when the storage accepts appends. */
  constructor(deps: JournaledStorageDeps, opener: JournaledStorageOpener) {
    this.#events = deps.events;
    const { engineBatchBytes, engineLagBytesMax } = deps.limits;
    assert(
      engineBatchBytes <= engineLagBytesMax,
      "the engine batch size must not exceed the engine lag limit",
    );
    this.#feed = new EngineFeed(deps.engine, this, deps.owner.member, deps.limits);
    this.#engine = deps.engine;
    this.#files = deps.files;
    this.#identity = deps.owner;
    this.#opener = opener;
    this.#endedSequence = deps.start.sequence;
    this.#stored = deps.isEmpty ? new KeyFilter() : null;
    this.#points = new PointReads(deps.engine, this);
    this.#ranges = new RangeReads(deps.engine, this);
    this.#flusher = new Flusher(deps.engine, this, deps.owner.member, deps.start.sequence);
    this.#journal = new Journal(deps.files, deps.owner, deps.start, deps.limits, this);
    if (deps.awaitsReaders) this.#journal.keep(0, Infinity);
    this.#journal.open();
  }

  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  get hasEnded(): boolean {
    return this.#hasFailed || this.#closer !== null;
  }

  knownValueOf(key: Bytes): Bytes | null | undefined {
    return this.#stored?.mayHold(key) === false ? null : this.#feed.unappliedValueOf(key);
  }

  prepareRangeRead(): number {
    const sequence = this.#journal.writtenSequence;
    this.#feed.send(sequence);
    return sequence;
  }

  get appliedSequence(): number {
    return this.#journal.appliedSequence;
  }

  /**
   * Commit groups that the engine has not applied, oldest first, for checkers that inspect the engine
   * directly. The objects are reused later, so callers must not keep them.
   */
  get unapplied(): readonly CommitGroupContents[] {
    return this.#feed.unapplied;
  }

  get endedSequence(): number {
    return this.#endedSequence;
  }

  get endedCount(): number {
    return this.#endedCount;
  }

  append(
    key: Bytes,
    value: Bytes | null,
    durability: Durability,
    handler: StorageHandler,
    tag: number,
    isCopy = false,
  ): void {
    if (this.hasEnded) return;
    this.#appended++;
    if (value !== null) this.#stored?.add(key);
    this.#journal.append(key, value, durability, handler, tag, isCopy);
  }

  requireFormat(format: number, ended: () => void): void {
    if (this.#afterIdentity === null && format <= this.#identity.format) return ended();
    const isReplacing = this.#afterIdentity !== null;
    const waiting = (this.#afterIdentity ??= []);
    waiting.push(() => this.requireFormat(format, ended));
    if (isReplacing) return;
    this.#identity = { ...this.#identity, format };
    const disk = new DiskTasks(this.#files, this.#engine);
    runTask(disk.replaceFile(IDENTITY_FILE, encodeIdentity(this.#identity)), (outcome) => {
      if (outcome instanceof TaskError) return this.#fail("journal-failed", outcome.message);
      this.#afterIdentity = null;
      for (const retry of waiting) retry();
    });
  }

  setTrailer(trailer: Trailer): void {
    this.#trailer = trailer;
  }

  onGroupFull(): void {
    const row = this.#trailer?.takeRow() ?? null;
    if (row === null) return;
    this.#appended++;
    this.#journal.append(row.key, row.value, "os", NOOP_HANDLER, 0);
  }

  deleteRange(from: Bytes, to: Bytes, handler: StorageHandler, tag: number): void {
    if (this.hasEnded) return;
    this.#appended++;
    this.#journal.removeRange(from, to, handler, tag);
  }

  ingest(keys: readonly Bytes[], values: readonly Bytes[], ended: () => void): void {
    const first = keys[0];
    const last = keys.at(-1);
    assert(first !== undefined && last !== undefined, "an ingestion has at least one row");
    if (this.hasEnded) return;
    this.#stored = null;
    this.#ingestions.push({ first, last, reads: [] });
    const onEngine = (_tag: number, error: EngineError | null): void => {
      if (error !== null) this.onEngineFailed("write", error);
      if (this.hasEnded) return;
      for (const read of this.#ingestions.shift()?.reads ?? []) read();
      ended();
    };
    this.#engine.write(keys, values, { onEngine, onRows: () => undefined }, 0);
  }

  /** Calls `read` when no earlier ingestion into the range is in flight. */
  #afterIngestions(from: Bytes, to: Bytes, read: () => void): void {
    const overlapping = this.#ingestions.findLast(
      ({ first, last }) => compareBytes(first, to) <= 0 && compareBytes(from, last) <= 0,
    );
    if (overlapping === undefined) read();
    else overlapping.reads.push(read);
  }

  get(key: Bytes, handler: StorageHandler, tag: number): void {
    if (this.hasEnded) return;
    if (this.#ingestions.length === 0) this.#points.get(key, handler, tag);
    else this.#afterIngestions(key, key, this.#points.get.bind(this.#points, key, handler, tag));
  }

  range(
    from: Bytes,
    to: Bytes,
    rowsMax: number,
    bytesMax: number,
    handler: StorageHandler,
    tag: number,
  ): void {
    if (this.hasEnded) return;
    this.#afterIngestions(from, to, () => this.#ranges.range(from, to, rowsMax, bytesMax, handler, tag));
  }

  flush(handler: StorageHandler, tag: number): void {
    if (this.hasEnded) return;
    this.#feed.send();
    this.#flusher.request(this.#appended, handler, tag);
  }

  onIterationEnd(): void {
    if (this.#hasFailed) return;
    this.#points.answerKnown();
    this.#journal.onIterationEnd();
    this.#points.send();
  }

  get tail(): JournalTail {
    return this.#journal;
  }

  /** The journal's files that a replay would read, for the host to watch. */
  get neededFiles(): NeededFile[] {
    return this.#journal.neededFiles;
  }

  get syncedCommit(): number {
    return this.#journal.syncedThrough;
  }

  get isEngineBehind(): boolean {
    return this.#journal.isEngineBehind;
  }

  sizes(): StorageSizes {
    return {
      journalBytes: this.#journal.bytes,
      journalSegments: this.#journal.segments,
      queuedAppends: this.#journal.queued,
      commitGroups: this.#journal.commitGroups,
      syncs: this.#journal.syncs,
      engineLag: this.#feed.lag,
    };
  }

  pendingCalls(): PendingCalls {
    return {
      journal: this.#journal.sequenceInFlight,
      engineRead: this.#points.oldestSent,
      engineWrite: this.#feed.oldestSent,
    };
  }

  /**
   * Flushes the engine, so that the next start has nothing to replay, and closes the journal's file. Earlier
   * appends still complete. Reads and later calls are never answered, as if the member had crashed. If the
   * storage has failed, `handler` is never called either.
   */
  close(handler: StorageHandler, tag: number): void {
    assert(this.#closer === null, "the storage must be closed only once");
    const closes = { onStored: () => this.#journal.close(), onRows: () => undefined };
    if (!this.#hasFailed) {
      this.#journal.prepareClose();
      this.#feed.send();
      this.#flusher.close(this.#appended, closes);
    }
    this.#closer = handler;
    this.#closerTag = tag;
    this.onIterationEnd();
  }

  onJournalReady(): void {
    const opener = this.#opener;
    this.#opener = null;
    opener?.onStorageReady();
  }

  onGroupStarted(group: CommitGroup): void {
    if (group.count === 0) return this.#journal.onApplied(group);
    this.#feed.add(group);
    if (this.#flusher.isRequested) this.#feed.send();
  }

  onGroupEnded(group: CommitGroup): void {
    this.#endedSequence = group.sequence;
    this.#endedCount += group.count;
    this.#flusher.beginIfDue();
  }

  onSegmentSealed(lastSequence: number): void {
    this.#feed.send();
    this.#flusher.onSealed(lastSequence);
  }

  onCheckpointed(flushedThrough: number): void {
    this.#flusher.onCheckpointed(flushedThrough);
  }

  onJournalClosed(): void {
    this.#closer?.onStored(this.#closerTag, null);
  }

  onJournalFailed(text: string): void {
    this.#fail("journal-failed", text);
  }

  onApplied(commitGroups: readonly CommitGroup[]): void {
    for (const group of commitGroups) this.#journal.onApplied(group);
    this.#ranges.release();
  }

  onEngineFlushed(sequence: number): void {
    this.#journal.onFlushed(sequence);
  }

  onEngineFailed(operation: string, error: EngineError): void {
    this.#fail(
      "engine-failed",
      `${operation} in the storage engine failed (${error.code}: ${error.text}); the member is stopping. Acknowledged writes are in its journal and will be replayed on restart. Before restarting, check the disk and its free space`,
    );
  }

  #fail(code: string, text: string): void {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    this.#journal.stop();
    const opener = this.#opener;
    this.#opener = null;
    if (opener === null) this.#events.fatal(code, text);
    else opener.onStorageNotReady(text);
  }
}
