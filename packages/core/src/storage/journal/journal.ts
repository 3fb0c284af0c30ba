/**
 * Group-commit journal. Queued appends form a round: one write and, if any of them asks for it, one fsync. The next
 * round fills meanwhile, so one fsync serves many writers.
 *
 * An append completes when the journal has written (or synced) it. The engine receives the round later
 * (engine-feed.ts); only reads wait for it (journaled-storage-reads.ts).
 *
 * Rounds carry two marks (round-codec.ts). The flushed-through mark rises when the engine has flushed. A synced round
 * must carry it (the *claim*) before a segment is deleted, so that recovery knows which rounds it can do without.
 *
 * After a disk failure the journal reports once and stops for good.
 */
import { assert } from "../../base/assert.ts";
import { ByteWriter } from "../../base/byte-writer.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { Files } from "../../ports/files.ts";
import type { Durability, StorageHandler } from "../../ports/storage.ts";
import { Round } from "./round.ts";
import { encodeRound, entryBytes } from "./round-codec.ts";
import { type SealedSegment, SegmentLog, type SegmentLogHandler, type SegmentOwner } from "./segment-log.ts";

export interface JournalListener {
  /** The journal takes appends. */
  onJournalReady(): void;
  /** A round is on its way to the disk; its batch may go to the engine. To be answered by `Journal.onApplied`. */
  onRoundStarted(round: Round): void;
  /** Every entry of the round has been answered, and the engine has applied it; the round is lent until return. */
  onRoundEnded(round: Round): void;
  /** Rounds after this one are in a new segment. */
  onSegmentSealed(lastSequence: number): void;
  /** It is on stable storage that rounds up to this one are needed no more. */
  onClaimed(flushedThrough: number): void;
  onJournalClosed(): void;
  onJournalFailed(text: string): void;
}

export interface JournalLimits {
  /** A segment that would grow beyond this is ended, after at least one round. */
  readonly segmentBytesMax: number;
  /** A round takes no more than this, or one entry. */
  readonly roundBytesMax: number;
  /** Rounds go to the engine when they have so many bytes together; `engineLagBytesMax` at most. */
  readonly engineBatchBytes: number;
  /** No round begins while those that wait for the engine have so many bytes. */
  readonly engineLagBytesMax: number;
}

/** Where a journal goes on after recovery. */
export interface JournalStart {
  /** The last round that recovery found; all of them are in the engine's own files. */
  readonly sequence: number;
  readonly segments: readonly SealedSegment[];
  /** Numbers of segments that may be written over. */
  readonly spares: readonly number[];
  /** The highest segment number ever used. */
  readonly segmentNumber: number;
}

/** To begin with; it grows. */
const WRITER_BYTES = 4 * 1024;

export class Journal implements SegmentLogHandler {
  readonly #limits: JournalLimits;
  readonly #listener: JournalListener;
  readonly #log: SegmentLog;
  /** Full rounds that wait, the oldest first. */
  readonly #waiting: Round[] = [];
  /** Takes appends. */
  #filling = new Round();
  /** Begun and not yet ended, the oldest first. */
  readonly #begun: Round[] = [];
  /** How many of them have been answered in full. */
  #answered = 0;
  /** Of those that the engine has not applied. */
  #lagBytes = 0;
  /** The one that the disk is busy with. */
  #inFlight: Round | null = null;
  readonly #spare: Round[] = [];
  #writer = new ByteWriter(WRITER_BYTES);
  #isReady = false;
  #isAnswering = false;
  #isStopped = false;
  #sequence: number;
  #syncedThrough: number;
  #flushedThrough: number;
  #claimedThrough: number;
  #rounds = 0;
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
    this.#syncedThrough = start.sequence;
    this.#flushedThrough = start.sequence;
    this.#claimedThrough = start.sequence;
  }

  get bytes(): number {
    return this.#log.bytes;
  }

  get segments(): number {
    return this.#log.segments;
  }

  get rounds(): number {
    return this.#rounds;
  }

  get syncs(): number {
    return this.#syncs;
  }

  /** The last round that is on stable storage. */
  get syncedThrough(): number {
    return this.#syncedThrough;
  }

  /** Entries that have not been handed to the disk, or not come back from it. */
  get queued(): number {
    return this.#queued;
  }

  /** The round that the disk is busy with; 0: none. */
  get sequenceInFlight(): number {
    return this.#inFlight?.sequence ?? 0;
  }

  /** The operating system has the rounds up to this one, so some of their entries have been answered. */
  get writtenSequence(): number {
    for (let at = this.#answered; at < this.#begun.length; at++) {
      const round = this.#begun[at];
      if (round?.isWritten === false) return round.sequence - 1;
    }
    return this.#sequence;
  }

  /** The engine has applied the rounds up to this one. */
  get appliedSequence(): number {
    for (const round of this.#begun) if (!round.isApplied) return round.sequence - 1;
    return this.#sequence;
  }

  /** Begins a new segment; `onJournalReady` follows. The old ones go afterwards. */
  open(): void {
    this.#log.begin(this.#sequence + 1, this.#flushedThrough);
  }

  append(
    key: Bytes,
    value: Bytes | null,
    durability: Durability,
    handler: StorageHandler,
    tag: number,
  ): void {
    this.#roundFor(entryBytes(key, value)).add(key, value, durability, handler, tag);
  }

  removeRange(from: Bytes, to: Bytes, handler: StorageHandler, tag: number): void {
    this.#roundFor(entryBytes(from, to)).addRange(from, to, handler, tag);
  }

  /** Begins a round if there is anything to write and the disk is free. */
  onTurnEnd(): void {
    this.#beginNext();
  }

  /** The engine has applied the round. */
  onApplied(round: Round): void {
    assert(!round.isApplied, "a round is applied once");
    round.isApplied = true;
    this.#lagBytes -= round.bytes;
    this.#answer();
    this.#beginNext();
  }

  /** The engine's own files hold every round up to this one; `onClaimed` follows when a synced round says so. */
  onFlushed(sequence: number): void {
    assert(sequence > this.#claimedThrough, "a claim says something new");
    this.#flushedThrough = sequence;
    this.#beginNext();
  }

  /** Begins no round and answers nothing any more. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Nothing may be queued or under way; `onJournalClosed` follows. */
  close(): void {
    assert(this.#begun.length === 0 && this.#queued === 0, "a journal is closed when all is answered");
    this.#log.close();
  }

  onSegmentReady(): void {
    if (this.#isReady) return this.#write();
    this.#isReady = true;
    this.#log.release(this.#claimedThrough);
    this.#listener.onJournalReady();
    this.#beginNext();
  }

  onBytesWritten(): void {
    const round = this.#inFlight;
    assert(round !== null, "what was written is the round in flight");
    round.isWritten = true;
    if (round.needsSync) this.#log.sync();
    else this.#endFlight(round);
    this.#answer();
    this.#beginNext();
  }

  onBytesSynced(): void {
    const round = this.#inFlight;
    assert(round !== null, "what was synced is the round in flight");
    this.#syncs++;
    this.#syncedThrough = round.sequence;
    this.#endFlight(round);
    const claim = round.flushedThrough;
    const isNews = claim > this.#claimedThrough;
    if (isNews) {
      this.#claimedThrough = claim;
      this.#log.release(claim);
    }
    this.#answer();
    if (isNews) this.#listener.onClaimed(claim);
    this.#beginNext();
  }

  onClosed(): void {
    this.#listener.onJournalClosed();
  }

  onLogFailed(text: string): void {
    this.#listener.onJournalFailed(text);
  }

  /** The round that has room for an entry of this size. */
  #roundFor(bytes: number): Round {
    this.#queued++;
    if (this.#filling.count > 0 && this.#filling.bytes + bytes > this.#limits.roundBytesMax) {
      this.#waiting.push(this.#filling);
      this.#filling = this.#spare.pop() ?? new Round();
    }
    return this.#filling;
  }

  #beginNext(): void {
    if (!this.#isReady || this.#isStopped || this.#isAnswering || this.#inFlight !== null) return;
    const isClaimDue = this.#flushedThrough > this.#claimedThrough;
    if (this.#waiting.length === 0 && this.#filling.count === 0 && !isClaimDue) return;
    if (this.#lagBytes >= this.#limits.engineLagBytesMax) return;
    let round = this.#waiting.shift();
    if (round === undefined) {
      round = this.#filling;
      this.#filling = this.#spare.pop() ?? new Round();
    }
    round.sequence = ++this.#sequence;
    if (isClaimDue) round.needsSync = true;
    this.#inFlight = round;
    this.#begun.push(round);
    this.#lagBytes += round.bytes;
    if (!this.#log.isFull(round.bytes, this.#limits.segmentBytesMax)) return this.#write();
    this.#listener.onSegmentSealed(round.sequence - 1);
    this.#log.begin(round.sequence, this.#flushedThrough);
  }

  #write(): void {
    const round = this.#inFlight;
    assert(round !== null, "a round is written when it has begun");
    round.flushedThrough = this.#flushedThrough;
    const stamp = {
      syncedThrough: this.#syncedThrough,
      flushedThrough: this.#flushedThrough,
      seed: this.#log.seed,
    };
    encodeRound(round, stamp, this.#writer);
    this.#log.write(this.#writer.view(), round.bytes);
    this.#rounds++;
    this.#listener.onRoundStarted(round);
  }

  #endFlight(round: Round): void {
    round.isJournalled = true;
    this.#queued -= round.count;
    this.#inFlight = null;
    // The memory of an unusually large round is not kept.
    if (round.bytes > this.#limits.roundBytesMax) this.#writer = new ByteWriter(WRITER_BYTES);
  }

  /** Answers what is done, in order. What a handler does in its answer joins the next round. */
  #answer(): void {
    if (this.#isAnswering || this.#isStopped) return;
    this.#isAnswering = true;
    for (;;) {
      const round = this.#begun[this.#answered];
      if (round === undefined || !round.isWritten) break;
      round.answerWritten();
      if (!round.isJournalled) break;
      round.answerSynced();
      this.#answered++;
    }
    this.#endApplied();
    this.#isAnswering = false;
  }

  #endApplied(): void {
    while (this.#answered > 0) {
      const round = this.#begun[0];
      if (round === undefined || !round.isApplied) return;
      this.#begun.shift();
      this.#answered--;
      this.#listener.onRoundEnded(round);
      round.clear();
      this.#spare.push(round);
    }
  }
}
