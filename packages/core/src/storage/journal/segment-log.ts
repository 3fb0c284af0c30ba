/**
 * Manages the journal's files: one active segment, and sealed segments that are kept until the engine has
 * flushed their commit groups and readers of the journal have passed them. Writes one commit group at a time,
 * begins a new segment when told to, and removes old ones.
 *
 * A segment is used only after its header and name are durable and the previous segment is fully synced, so a
 * gap between two segments can only be corruption. Old segments are removed oldest first, each durably before
 * the next, so the remaining ones have no gaps.
 *
 * A few removed segments are kept as *spares* for new segments to overwrite: if a file does not grow, a
 * datasync need not wait for file system metadata. A spare gets its new header before it is renamed. Its old
 * commit groups are invalid under the new header (segment-header.ts), so the segment ends where the new
 * commit groups end.
 *
 * On a busy disk, the sync of a growing file took 2 to 5 ms, and that of a spare 0.3 ms.
 */
import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { FileError, FileHandle, Files, FileHandler } from "../../ports/files.ts";
import type { JournalPosition } from "../../ports/journal-tail.ts";
import {
  encodeSegmentHeader,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
  segmentName,
  segmentSeed,
  spareName,
} from "./segment-header.ts";

export interface SegmentLogHandler {
  /** Called when the segment started by `begin` is ready for commit groups. */
  onSegmentReady(): void;
  onBytesWritten(): void;
  onBytesSynced(): void;
  onClosed(): void;
  /** Called once, when a file operation has failed. Nothing more may be written or acknowledged. */
  onLogFailed(text: string): void;
}

export interface SegmentOwner {
  readonly cluster: string;
  readonly member: number;
}

/** A segment's file and its commit groups. `lastSequence` is below `firstSequence` if it has none. */
export interface Segment extends Pick<SegmentHeader, "number" | "previousSequence" | "firstSequence"> {
  readonly lastSequence: number;
  readonly bytes: number;
  /** See `segmentSeed`. */
  readonly seed: number;
}

/** A segment that a replay would read. */
export interface NeededFile {
  readonly name: string;
  /** The least size that the file must have. */
  readonly bytes: number;
  /** Whether the first bytes of a file are the header of this segment. */
  readonly isHeader: (start: Bytes) => boolean;
}

const SEAL_SYNC = 1;
const SEAL_CLOSE = 2;
const CREATE = 3;
const HEADER_WRITE = 4;
const HEADER_SYNC = 5;
const CREATED_SYNC = 6;
const WRITE = 7;
const SYNC = 8;
const CLOSE = 9;
const REMOVE = 10;
const REMOVED_SYNC = 11;
const SPARE = 12;
const SPARED_SYNC = 13;
const RENAME = 14;

/** Spare files to keep: one for the next segment, and one more in case the engine is slow to flush. */
const SPARES_MAX = 2;

const OPERATIONS: Readonly<Record<number, JournalOperation>> = {
  [SEAL_SYNC]: "fsync",
  [SEAL_CLOSE]: "close",
  [CREATE]: "create",
  [HEADER_WRITE]: "write",
  [HEADER_SYNC]: "fsync",
  [CREATED_SYNC]: "fsync of the directory of",
  [WRITE]: "write",
  [SYNC]: "fsync",
  [CLOSE]: "close",
  [REMOVE]: "remove",
  [REMOVED_SYNC]: "fsync of the directory of",
  [SPARE]: "rename",
  [SPARED_SYNC]: "fsync of the directory of",
  [RENAME]: "rename",
};

const NO_FILE = -1;

export class SegmentLog implements FileHandler {
  readonly #files: Files;
  readonly #owner: SegmentOwner;
  readonly #handler: SegmentLogHandler;
  /** Sealed segments that have not been removed yet, oldest first. */
  readonly #sealed: Segment[];
  /** The numbers in the file names of the spare segments. */
  readonly #spares: number[];
  /** Number of the spare that the new segment overwrites, until it is renamed; otherwise -1. */
  #reused = -1;
  #number: number;
  #file: FileHandle = NO_FILE;
  #header: Bytes = new Uint8Array(SEGMENT_HEADER_BYTES);
  #bytes = 0;
  #sealedBytes = 0;
  /** The initial state of the active segment, before its first commit group. */
  #begun: Segment | null = null;
  #starting = { previousSequence: 0, firstSequence: 0 };
  /** The flushed-through mark in the active segment's header. A replay reads the segments after it. */
  #replayedAfter = 0;
  /** The bytes of the active segment whose write has completed; 0 until the segment has its name. */
  #writtenBytes = 0;
  /** See `JournalTail.keep`. */
  #kept = { commit: Infinity, bytesMax: 0 };
  #hasUnsynced = false;
  #removeThrough = -1;
  #isRemoving = false;
  #isClosing = false;
  #hasFailed = false;

  /**
   * `sealed` (oldest first) and `spares` are the files left by earlier runs. `number` is the highest segment
   * number ever used in this directory.
   */
  constructor(
    files: Files,
    owner: SegmentOwner,
    sealed: readonly Segment[],
    spares: readonly number[],
    number: number,
    handler: SegmentLogHandler,
  ) {
    this.#files = files;
    this.#owner = owner;
    this.#sealed = [...sealed];
    this.#spares = [...spares];
    for (const segment of sealed) this.#sealedBytes += segment.bytes;
    this.#number = number;
    this.#handler = handler;
  }

  get seed(): number {
    return segmentSeed(this.#header);
  }

  get bytes(): number {
    return this.#bytes + this.#sealedBytes;
  }

  get segments(): number {
    return this.#sealed.length + (this.#file === NO_FILE ? 0 : 1);
  }

  /** The files that a replay would read if the process died now. */
  get neededFiles(): NeededFile[] {
    const sealed = this.#sealed
      .slice(this.#isRemoving ? 1 : 0)
      .filter(({ lastSequence }) => lastSequence > this.#replayedAfter);
    const active =
      this.#begun === null || this.#writtenBytes === 0 ? [] : [{ ...this.#begun, bytes: this.#writtenBytes }];
    return [...sealed, ...active].map(({ number, bytes, seed }) => ({
      name: segmentName(number),
      bytes,
      isHeader: (start) => segmentSeed(start) === seed,
    }));
  }

  /** Whether `groupBytes` more would exceed `segmentBytesMax`. An empty segment takes a group of any size. */
  isFull(groupBytes: number, segmentBytesMax: number): boolean {
    return this.#bytes > SEGMENT_HEADER_BYTES && this.#bytes + groupBytes > segmentBytesMax;
  }

  /** Ends the current segment, if there is one, and begins the next; `onSegmentReady` follows. */
  begin(firstSequence: number, flushedThrough: number, previousSequence = firstSequence - 1): void {
    this.#starting = { previousSequence, firstSequence };
    this.#replayedAfter = flushedThrough;
    this.#header = encodeSegmentHeader({
      ...this.#owner,
      number: this.#number + 1,
      ...this.#starting,
      flushedThrough,
    });
    if (this.#file === NO_FILE) this.#create();
    else if (this.#hasUnsynced) this.#files.datasync(this.#file, this, SEAL_SYNC);
    else this.#files.close(this.#file, this, SEAL_CLOSE);
  }

  /** Appends a commit group; `onBytesWritten` follows. */
  write(bytes: Bytes, length: number): void {
    this.#hasUnsynced = true;
    this.#bytes += length;
    this.#files.write(this.#file, bytes, length, this, WRITE);
  }

  /** Makes everything written durable; `onBytesSynced` follows. */
  sync(): void {
    this.#files.datasync(this.#file, this, SYNC);
  }

  /** Removes the sealed segments that hold only commit groups up to `sequence`. */
  release(sequence: number): void {
    if (sequence <= this.#removeThrough) return;
    this.#removeThrough = sequence;
    this.#removeNext();
  }

  /** See `JournalTail.keep`. */
  keep(commit: number, bytesMax: number): void {
    this.#kept = { commit, bytesMax };
    if (!this.#isClosing && !this.#hasFailed) this.#removeNext();
  }

  /** The position after commit group `commit`, which must be the last one written. */
  positionAfter(commit: number): JournalPosition {
    return { commit, segment: this.#number, offset: this.#bytes };
  }

  /** The first segment with commit groups after `commit`, cut off at `end`. `commit` must be before `end`. */
  segmentAfter(commit: number, end: JournalPosition): Segment | null {
    const sealed = this.#sealed.find(({ lastSequence }) => lastSequence > commit);
    if (sealed !== undefined) return { ...sealed, lastSequence: Math.min(sealed.lastSequence, end.commit) };
    return this.#begun?.number === end.segment
      ? { ...this.#begun, lastSequence: end.commit, bytes: end.offset }
      : null;
  }

  /** Closes the active segment once removals in flight have finished; `onClosed` follows. */
  close(): void {
    this.#isClosing = true;
    if (!this.#isRemoving) this.#files.close(this.#file, this, CLOSE);
  }

  onFile(tag: number, error: FileError | null, result: number): void {
    if (this.#hasFailed) return;
    // A spare holds no data, so it does not matter if something has deleted it.
    if (tag === CREATE && this.#reused >= 0 && error?.code === "ENOENT") return this.#openFile();
    const isGone = (tag === REMOVE || tag === SPARE) && error?.code === "ENOENT";
    if (error !== null && !isGone) return this.#fail(tag, error);
    switch (tag) {
      case SEAL_SYNC:
        this.#hasUnsynced = false;
        return this.#files.close(this.#file, this, SEAL_CLOSE);
      case SEAL_CLOSE:
        return this.#onSealed();
      case CREATE:
        this.#file = result;
        return this.#files.write(result, this.#header, SEGMENT_HEADER_BYTES, this, HEADER_WRITE);
      case HEADER_WRITE:
        return this.#files.datasync(this.#file, this, HEADER_SYNC);
      case HEADER_SYNC:
        return this.#name();
      case RENAME:
        this.#reused = -1;
        return this.#name();
      case CREATED_SYNC:
        this.#writtenBytes = this.#bytes;
        return this.#handler.onSegmentReady();
      case WRITE:
        this.#writtenBytes = this.#bytes;
        return this.#handler.onBytesWritten();
      case SYNC:
        this.#hasUnsynced = false;
        return this.#handler.onBytesSynced();
      case REMOVE:
        return this.#files.syncDirectory(this, REMOVED_SYNC);
      case SPARE:
        return this.#files.syncDirectory(this, isGone ? REMOVED_SYNC : SPARED_SYNC);
      case SPARED_SYNC:
        this.#spares.push(this.#sealed[0]?.number ?? 0);
        return this.#onRemoved();
      case REMOVED_SYNC:
        return this.#onRemoved();
      default:
        return this.#handler.onClosed();
    }
  }

  onNames(): void {
    // Never called: the log does not list the directory.
  }

  #onSealed(): void {
    assert(this.#begun !== null, "a segment must have begun before it is sealed");
    this.#sealed.push({ ...this.#begun, lastSequence: this.#starting.previousSequence, bytes: this.#bytes });
    this.#sealedBytes += this.#bytes;
    this.#file = NO_FILE;
    this.#create();
    this.#removeNext();
  }

  #create(): void {
    this.#number++;
    this.#writtenBytes = 0;
    this.#bytes = SEGMENT_HEADER_BYTES;
    this.#begun = {
      ...this.#starting,
      number: this.#number,
      lastSequence: 0,
      bytes: this.#bytes,
      seed: this.seed,
    };
    this.#openFile();
  }

  #openFile(): void {
    this.#reused = this.#spares.shift() ?? -1;
    if (this.#reused < 0) this.#files.open(segmentName(this.#number), "create", this, CREATE);
    else this.#files.open(spareName(this.#reused), "overwrite", this, CREATE);
  }

  /** Makes the new segment's name durable: renames the spare if one was reused, and syncs the directory. */
  #name(): void {
    if (this.#reused < 0) return this.#files.syncDirectory(this, CREATED_SYNC);
    this.#files.rename(spareName(this.#reused), segmentName(this.#number), this, RENAME);
  }

  #removeNext(): void {
    const oldest = this.#sealed[0];
    if (this.#isRemoving || oldest === undefined || oldest.lastSequence > this.#removeThrough) return;
    if (oldest.lastSequence > this.#kept.commit && this.#sealedBytes <= this.#kept.bytesMax) return;
    this.#isRemoving = true;
    const name = segmentName(oldest.number);
    if (this.#spares.length >= SPARES_MAX) this.#files.unlink(name, this, REMOVE);
    else this.#files.rename(name, spareName(oldest.number), this, SPARE);
  }

  #onRemoved(): void {
    this.#sealedBytes -= this.#sealed.shift()?.bytes ?? 0;
    this.#isRemoving = false;
    this.#removeNext();
    if (this.#isClosing && !this.#isRemoving) this.#files.close(this.#file, this, CLOSE);
  }

  #fail(tag: number, error: FileError): void {
    this.#hasFailed = true;
    const isRemoval = [REMOVE, REMOVED_SYNC, SPARE, SPARED_SYNC].includes(tag);
    const number = isRemoval ? (this.#sealed[0]?.number ?? 0) : this.#number;
    this.#handler.onLogFailed(journalFailureText(OPERATIONS[tag] ?? "write", segmentName(number), error));
  }
}

type JournalOperation =
  | "create"
  | "write"
  | "fsync"
  | "close"
  | "remove"
  | "rename"
  | "fsync of the directory of";

const FULL = new Set(["ENOSPC", "EDQUOT"]);

function journalFailureText(operation: JournalOperation, file: string, error: FileError): string {
  const what = `${operation} ${file} failed (${error.code}: ${error.text})`;
  if (FULL.has(error.code)) {
    return `no space left on device: ${what}; the member is stopping to avoid acknowledging writes that it cannot store; free up space, then restart it`;
  }
  if (operation.startsWith("fsync")) {
    return `fsync failed: ${what}; the member is stopping because the kernel may have discarded the data, and retrying the fsync would falsely report success; check the disk, then restart the member`;
  }
  return `${what}; the member is stopping to avoid acknowledging writes that it cannot store; check the disk, then restart it`;
}
