/**
 * Group-commit journal. Queued appends form a *commit group*: one write and, if any append asks for it, one
 * fsync. The next commit group fills meanwhile, so one fsync serves many writers.
 *
 * An append completes when the journal has written (or synced) it. The storage engine receives the commit
 * group later (engine-feed.ts); only reads wait for that (journaled-storage-reads.ts).
 *
 * Each commit group carries a synced-through and a flushed-through mark (commit-group-codec.ts). The
 * flushed-through mark rises when the engine has flushed. A segment is deleted only after a synced commit
 * group carries such a mark (the *checkpoint*), so that recovery knows that the deleted commit groups are not
 * needed.
 *
 * After a disk failure the journal reports the error once and stops permanently.
 */
import { assert } from "../../base/assert.ts";
import { ByteWriter } from "../../base/byte-writer.ts";
import type { Bytes } from "../../base/bytes.ts";
import { TaskError, runTask, type Task, attempt, wait } from "../../base/task.ts";
import type { Files, FileError, FileHandle, FileHandler } from "../../ports/files.ts";
import type {
  JournalPosition,
  JournalTail,
  JournalTime,
  TailOutcome,
  TailVisitor,
} from "../../ports/journal-tail.ts";
import type { Durability, StorageHandler } from "../../ports/storage.ts";
import { CommitGroup } from "./commit-group.ts";
import {
  encodeCommitGroup,
  entryBytes,
  GROUP_HEADER_BYTES,
  CommitGroupEntries,
  announcedLength,
  readCommitGroupHeader,
} from "./commit-group-codec.ts";
import {
  type NeededFile,
  type Segment,
  SegmentLog,
  type SegmentLogHandler,
  type SegmentOwner,
} from "./segment-log.ts";
import { SEGMENT_HEADER_BYTES, segmentName } from "./segment-header.ts";

export interface JournalListener {
  /** Called once, when the journal is open and accepts appends. */
  onJournalReady(): void;
  /** Called when a non-empty commit group is closed. The listener may `append` one last entry to it. */
  onGroupFull(): void;
  /**
   * Called when a commit group's write has been issued, so that the group may go to the engine. The listener
   * must call `Journal.onApplied` when the engine has it.
   */
  onGroupStarted(group: CommitGroup): void;
  /** Called when a group's appends have completed and the engine has applied it. `group` is then reused. */
  onGroupEnded(group: CommitGroup): void;
  /** Called when a segment is full. Commit groups after `lastSequence` go to a new segment. */
  onSegmentSealed(lastSequence: number): void;
  /** Called when the journal has durably recorded that groups up to `flushedThrough` need no replay. */
  onCheckpointed(flushedThrough: number): void;
  onJournalClosed(): void;
  onJournalFailed(text: string): void;
}

export interface JournalLimits {
  /** A new segment begins when a commit group would exceed this size. A segment holds at least one group. */
  readonly segmentBytesMax: number;
  /** Maximum size of a commit group before `onGroupFull`. A larger entry gets a group of its own. */
  readonly groupBytesMax: number;
  /** Commit groups go to the engine once they total this many bytes. At most `engineLagBytesMax`. */
  readonly engineBatchBytes: number;
  /** Backpressure: no commit group begins while the engine has yet to apply this many bytes. */
  readonly engineLagBytesMax: number;
}

export interface JournalStart {
  /** Sequence of the last recovered commit group. The engine has flushed everything up to it. */
  readonly sequence: number;
  /** The last commit group that the segments hold. It is below `sequence` if the engine was ahead. */
  readonly lastWritten: number;
  readonly segments: readonly Segment[];
  /** Numbers of the spare segment files, which new segments may overwrite. */
  readonly spares: readonly number[];
  /** The highest segment number ever used. */
  readonly segmentNumber: number;
}

/** Initial size of the buffer for encoding commit groups, which grows as needed. */
const WRITER_BYTES = 4 * 1024;

export class Journal implements SegmentLogHandler, JournalTail {
  readonly #files: Files;
  readonly #limits: JournalLimits;
  readonly #listener: JournalListener;
  readonly #log: SegmentLog;
  /** Full commit groups waiting to be written, oldest first. */
  readonly #waiting: CommitGroup[] = [];
  /** The commit group that collects new appends. */
  #filling = new CommitGroup();
  /** Commit groups whose write has begun, until they are both completed and applied, oldest first. */
  readonly #begun: CommitGroup[] = [];
  /** Number of commit groups at the front of `#begun` whose appends have all completed. */
  #answered = 0;
  /** Total size of the begun commit groups that the engine has not applied. */
  #lagBytes = 0;
  /** The commit group being written or synced; null while the disk is idle. */
  #inFlight: CommitGroup | null = null;
  readonly #spare: CommitGroup[] = [];
  #writer = new ByteWriter(WRITER_BYTES);
  #isReady = false;
  #isAnswering = false;
  /** True during `onGroupFull`, whose entry joins the commit group whatever its size. */
  #isClosingGroup = false;
  #isStopped = false;
  #isClosing = false;
  #sequence: number;
  readonly #lastWritten: number;
  /** The position after the last commit group that is on stable storage. */
  #end: JournalPosition;
  /** The last non-empty commit group, and whether a reader of the journal wants it synced. */
  #filledSequence = 0;
  #isSyncWanted = false;
  #now: () => JournalTime = () => ({ stamp: 0, ms: 0 });
  #flushedThrough: number;
  #checkpointedThrough: number;
  #commitGroups = 0;
  #syncs = 0;
  #queued = 0;

  constructor(
    files: Files,
    owner: SegmentOwner,
    start: JournalStart,
    limits: JournalLimits,
    listener: JournalListener,
  ) {
    this.#limits = limits;
    this.#listener = listener;
    this.#log = new SegmentLog(files, owner, start.segments, start.spares, start.segmentNumber, this);
    this.#sequence = start.sequence;
    this.#files = files;
    this.#lastWritten = start.lastWritten;
    this.#end = { commit: start.sequence, segment: 0, offset: 0 };
    this.#flushedThrough = start.sequence;
    this.#checkpointedThrough = start.sequence;
  }

  get bytes(): number {
    return this.#log.bytes;
  }

  get segments(): number {
    return this.#log.segments;
  }

  get neededFiles(): NeededFile[] {
    return this.#log.neededFiles;
  }

  get commitGroups(): number {
    return this.#commitGroups;
  }

  get syncs(): number {
    return this.#syncs;
  }

  get syncedThrough(): number {
    return this.#end.commit;
  }

  get end(): JournalPosition {
    return this.#end;
  }

  /** Number of entries that are waiting to be written or are in the commit group in flight. */
  get queued(): number {
    return this.#queued;
  }

  /** Whether the engine lags by a quarter of the limit that blocks the journal, plus one unsent batch. */
  get isEngineBehind(): boolean {
    return this.#lagBytes > this.#limits.engineBatchBytes + this.#limits.engineLagBytesMax / 4;
  }

  /** Sequence of the commit group being written or synced; 0 if there is none. */
  get sequenceInFlight(): number {
    return this.#inFlight?.sequence ?? 0;
  }

  /** The last commit group written to the operating system. No append in a later one has completed. */
  get writtenSequence(): number {
    for (let at = this.#answered; at < this.#begun.length; at++) {
      const group = this.#begun[at];
      if (group?.isWritten === false) return group.sequence - 1;
    }
    return this.#sequence;
  }

  get appliedSequence(): number {
    for (const group of this.#begun) if (!group.isApplied) return group.sequence - 1;
    return this.#sequence;
  }

  /** Begins a new segment; `onJournalReady` follows. The segments of earlier runs are removed afterwards. */
  open(): void {
    this.#log.begin(this.#sequence + 1, this.#flushedThrough, this.#lastWritten);
  }

  setClock(now: () => JournalTime): void {
    this.#now = now;
  }

  keep(group: number, bytesMax: number): void {
    this.#log.keep(group, bytesMax);
  }

  sync(): void {
    this.#isSyncWanted = this.#filledSequence > this.#end.commit && !this.#isClosing;
  }

  read(
    from: JournalPosition,
    bytesMax: number,
    visitor: TailVisitor,
    ended: (outcome: TailOutcome) => void,
  ): void {
    if (from.commit >= this.#end.commit) return ended(from.commit === this.#end.commit ? from : "lost");
    const segment = this.#log.segmentAfter(from.commit, this.#end);
    // Nothing has been synced since startup, so the reader is up to date if it has read the earlier segments.
    if (segment === null) return ended(from.commit >= this.#lastWritten ? this.#end : "lost");
    runTask(readSegment(this.#files, segment, from, bytesMax, visitor), (outcome) =>
      ended(outcome instanceof TaskError ? "busy" : outcome),
    );
  }

  append(
    key: Bytes,
    value: Bytes | null,
    durability: Durability,
    handler: StorageHandler,
    tag: number,
    isCopy = false,
  ): void {
    const group = this.#groupFor(entryBytes(key, value));
    if (isCopy && value !== null) group.copies.push(group.count);
    group.add(key, value, durability, handler, tag);
  }

  /** A range removal gets its own commit group, because the engine cannot batch it with other entries. */
  removeRange(from: Bytes, to: Bytes, handler: StorageHandler, tag: number): void {
    this.#closeFilling();
    this.#groupFor(entryBytes(from, to)).addRange(from, to, handler, tag);
    this.#closeFilling();
  }

  /** Begins a commit group if there is anything to write and no commit group is in flight. */
  onIterationEnd(): void {
    this.#beginNext();
  }

  /** Must be called when the engine has applied `group`. */
  onApplied(group: CommitGroup): void {
    assert(!group.isApplied, "a commit group must be applied only once");
    group.isApplied = true;
    this.#lagBytes -= group.bytes;
    this.#answer();
    this.#beginNext();
  }

  /**
   * Must be called when the engine has flushed all commit groups up to `sequence`. `onCheckpointed` follows
   * once a synced commit group records that.
   */
  onFlushed(sequence: number): void {
    assert(sequence > this.#checkpointedThrough, "a checkpoint must advance the flushed-through mark");
    this.#flushedThrough = sequence;
    this.#beginNext();
  }

  /** Stops the journal: no further commit group begins and no further append completes. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Announces `close`. Readers can no longer request a sync, because no write may be in flight then. */
  prepareClose(): void {
    this.#isClosing = true;
    this.#isSyncWanted = false;
  }

  /** Closes the journal's file; `onJournalClosed` follows. No append may be queued or in flight. */
  close(): void {
    assert(
      this.#begun.length === 0 && this.#queued === 0,
      "all appends must complete before the journal is closed",
    );
    this.#log.close();
  }

  onSegmentReady(): void {
    if (this.#isReady) return this.#write();
    this.#isReady = true;
    this.#log.release(this.#checkpointedThrough);
    this.#listener.onJournalReady();
    this.#beginNext();
  }

  onBytesWritten(): void {
    const group = this.#inFlight;
    assert(group !== null, "a completed write must belong to the commit group in flight");
    group.isWritten = true;
    if (group.needsSync) this.#log.sync();
    else this.#endFlight(group);
    this.#answer();
    this.#beginNext();
  }

  onBytesSynced(): void {
    const group = this.#inFlight;
    assert(group !== null, "a completed sync must belong to the commit group in flight");
    this.#syncs++;
    this.#end = this.#log.positionAfter(group.sequence);
    this.#isSyncWanted = false;
    this.#endFlight(group);
    const { flushedThrough } = group;
    const isNewCheckpoint = flushedThrough > this.#checkpointedThrough;
    if (isNewCheckpoint) {
      this.#checkpointedThrough = flushedThrough;
      this.#log.release(flushedThrough);
    }
    this.#answer();
    if (isNewCheckpoint) this.#listener.onCheckpointed(flushedThrough);
    this.#beginNext();
  }

  onClosed(): void {
    this.#listener.onJournalClosed();
  }

  onLogFailed(text: string): void {
    this.#listener.onJournalFailed(text);
  }

  /** Returns the commit group for a new entry of `bytes`, which is a new group if the current one is full. */
  #groupFor(bytes: number): CommitGroup {
    if (this.#filling.bytes + bytes > this.#limits.groupBytesMax) this.#closeFilling();
    this.#queued++;
    return this.#filling;
  }

  #closeFilling(): void {
    if (this.#filling.count === 0 || this.#isClosingGroup) return;
    this.#isClosingGroup = true;
    this.#listener.onGroupFull();
    this.#isClosingGroup = false;
    this.#waiting.push(this.#filling);
    this.#filling = this.#spare.pop() ?? new CommitGroup();
  }

  #beginNext(): void {
    if (!this.#isReady || this.#isStopped || this.#isAnswering || this.#inFlight !== null) return;
    const isCheckpointDue = this.#flushedThrough > this.#checkpointedThrough;
    if (this.#waiting.length === 0 && this.#filling.count === 0 && !isCheckpointDue && !this.#isSyncWanted)
      return;
    if (this.#lagBytes >= this.#limits.engineLagBytesMax) return;
    if (this.#waiting.length === 0) this.#closeFilling();
    const group = this.#waiting.shift() ?? this.#spare.pop() ?? new CommitGroup();
    group.sequence = ++this.#sequence;
    if (isCheckpointDue || this.#isSyncWanted) group.needsSync = true;
    if (group.count > 0) this.#filledSequence = group.sequence;
    this.#inFlight = group;
    this.#begun.push(group);
    this.#lagBytes += group.bytes;
    if (!this.#log.isFull(group.bytes, this.#limits.segmentBytesMax)) return this.#write();
    this.#listener.onSegmentSealed(group.sequence - 1);
    this.#log.begin(group.sequence, this.#flushedThrough);
  }

  #write(): void {
    const group = this.#inFlight;
    assert(group !== null, "a commit group must have begun before it is written");
    group.flushedThrough = this.#flushedThrough;
    const stamp = {
      syncedThrough: this.#end.commit,
      flushedThrough: this.#flushedThrough,
      seed: this.#log.seed,
      moment: this.#now(),
    };
    encodeCommitGroup(group, stamp, this.#writer);
    this.#log.write(this.#writer.view(), group.bytes);
    this.#commitGroups++;
    this.#listener.onGroupStarted(group);
  }

  #endFlight(group: CommitGroup): void {
    group.isJournaled = true;
    this.#queued -= group.count;
    this.#inFlight = null;
    // Release the encoding buffer after an oversized commit group, so that its memory is not kept.
    if (group.bytes > 2 * this.#limits.groupBytesMax) this.#writer = new ByteWriter(WRITER_BYTES);
  }

  /** Calls the handlers of completed appends in order. Their own appends join the next commit group. */
  #answer(): void {
    if (this.#isAnswering || this.#isStopped) return;
    this.#isAnswering = true;
    for (;;) {
      const group = this.#begun[this.#answered];
      if (group === undefined || !group.isWritten) break;
      group.answerWritten();
      if (!group.isJournaled) break;
      group.answerSynced();
      this.#answered++;
    }
    this.#endApplied();
    this.#isAnswering = false;
  }

  #endApplied(): void {
    while (this.#answered > 0) {
      const group = this.#begun[0];
      if (group === undefined || !group.isApplied) return;
      this.#begun.shift();
      this.#answered--;
      this.#listener.onGroupEnded(group);
      group.clear();
      this.#spare.push(group);
    }
  }
}

/** Errors that a retry would hit again. All others, such as too many open files, are transient. */
const PERMANENT_ERRORS = new Set(["ENOENT", "EIO"]);

/**
 * Reads commit groups from one segment for `JournalTail.read`, while the journal keeps writing and removing
 * segments.
 *
 * `segment` is the first one with commit groups after `from`. Its `lastSequence` and `bytes` must include
 * synced commit groups only.
 */
function* readSegment(
  files: Files,
  segment: Segment,
  from: JournalPosition,
  bytesMax: number,
  visitor: TailVisitor,
): Task<TailOutcome> {
  if (from.commit < segment.previousSequence) return "lost";
  const start =
    from.commit < segment.firstSequence
      ? { commit: segment.firstSequence - 1, segment: segment.number, offset: SEGMENT_HEADER_BYTES }
      : from;
  if (start.segment !== segment.number || start.offset >= segment.bytes) return "lost";
  const bytes = yield* attempt(readFrom(files, segment, start.offset, bytesMax));
  if (bytes instanceof TaskError) return PERMANENT_ERRORS.has(bytes.code) ? "lost" : "busy";
  const entries = {
    onPut: (key: Bytes, value: Bytes, isCopy: boolean) => (isCopy ? undefined : visitor.onEntry(key, value)),
    onRemove: (key: Bytes) => visitor.onEntry(key, null),
    onRemoveRange: () => undefined,
  };
  let { commit } = start;
  let at = 0;
  for (; commit < segment.lastSequence; commit++) {
    // If the segment has been reused meanwhile, the new commit groups fail this segment's checksum.
    const header = readCommitGroupHeader(bytes, at, segment.seed, commit + 1, commit + 1);
    if (header === null) break;
    visitor.onCommitGroup(header.moment);
    for (const left = new CommitGroupEntries(bytes, at, header); left.next(entries););
    at += header.length;
  }
  return at === 0 ? "lost" : { commit, segment: segment.number, offset: start.offset + at };
}

function* readFrom(files: Files, segment: Segment, offset: number, bytesMax: number): Task<Bytes> {
  const file: FileHandle = yield* called((handler) =>
    files.open(segmentName(segment.number), "read", handler, 0),
  );
  function* read(length: number): Task<Bytes> {
    const into = new Uint8Array(Math.min(length, segment.bytes - offset));
    return into.subarray(0, yield* called((handler) => files.read(file, offset, into, handler, 0)));
  }
  try {
    const bytes = yield* read(Math.max(bytesMax, GROUP_HEADER_BYTES));
    const firstLength = announcedLength(bytes);
    return firstLength > bytes.length ? yield* read(firstLength) : bytes;
  } finally {
    yield* attempt(called((handler) => files.close(file, handler, 0)));
  }
}

function* called(call: (handler: FileHandler) => void): Task<number> {
  const outcome = yield* wait<FileError | number>((resume) =>
    call({ onFile: (_tag, error, result) => resume(error ?? result), onNames: () => undefined }),
  );
  if (typeof outcome === "number") return outcome;
  throw new TaskError(outcome.code, outcome.text);
}
