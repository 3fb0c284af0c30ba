/**
 * Flushes the engine after a segment was sealed, so that the journal can delete it, and on request. One flush at a
 * time; it covers every round answered before it began. A request completes when the journal has synced the claim.
 */
import type { Engine, EngineError, EngineHandler } from "../../ports/engine.ts";
import type { MemberId } from "../../model/member.ts";
import type { StorageHandler } from "../../ports/storage.ts";
import { flushedKey, encodeMark } from "./engine-marks.ts";

/** What the flusher asks of the storage around it. */
export interface FlushHost {
  readonly hasFailed: boolean;
  /** Every round up to this one has been answered. */
  readonly endedSequence: number;
  /** So many entries have been answered. */
  readonly endedCount: number;
  /** The engine's own files hold every round up to this one; it was not known before. */
  onEngineFlushed(sequence: number): void;
  onEngineFailed(operation: string, error: EngineError): void;
}

/** Waits until the first `count` entries are in the engine's own files. */
interface FlushRequest {
  readonly count: number;
  readonly handler: StorageHandler;
  readonly tag: number;
  /** The last round covered by the flush that serves it. */
  sequence: number;
}

const NOT_BEGUN = -1;

/** Tags of engine calls. */
const MARK = 0;
const FLUSH = 1;

export class Flusher implements EngineHandler {
  readonly #engine: Engine;
  readonly #host: FlushHost;
  readonly #member: MemberId;
  #requests: FlushRequest[] = [];
  #sealedThrough = 0;
  #flushedThrough: number;
  #claimedThrough: number;
  /** What the flush under way covers. */
  #covering = NOT_BEGUN;
  #isClosing = false;

  constructor(engine: Engine, host: FlushHost, member: MemberId, claimedThrough: number) {
    this.#engine = engine;
    this.#host = host;
    this.#member = member;
    this.#flushedThrough = claimedThrough;
    this.#claimedThrough = claimedThrough;
  }

  /** Whether a request has not been answered yet. */
  get isRequested(): boolean {
    return this.#requests.length > 0;
  }

  /** The last flush: only the claim about it is written to the journal afterwards, and holds no entries. */
  close(count: number, handler: StorageHandler): void {
    this.#isClosing = true;
    this.request(count, handler, 0);
  }

  request(count: number, handler: StorageHandler, tag: number): void {
    this.#requests.push({ count, handler, tag, sequence: NOT_BEGUN });
    this.beginIfDue();
  }

  onSealed(sequence: number): void {
    this.#sealedThrough = sequence;
    this.beginIfDue();
  }

  /** To be called whenever rounds have been answered. */
  beginIfDue(): void {
    if (this.#covering !== NOT_BEGUN || this.#host.hasFailed) return;
    const { endedSequence, endedCount } = this.#host;
    let isDue = this.#sealedThrough > this.#flushedThrough && endedSequence >= this.#sealedThrough;
    for (const request of this.#requests) {
      if (request.sequence !== NOT_BEGUN || request.count > endedCount) continue;
      request.sequence = endedSequence;
      isDue = true;
    }
    if (!isDue) return;
    this.#covering = endedSequence;
    const isLast = this.#isClosing && this.#requests.every(({ sequence }) => sequence !== NOT_BEGUN);
    const isClaimed = isLast && endedSequence > this.#flushedThrough;
    const mark = encodeMark(this.#member, endedSequence + (isClaimed ? 1 : 0));
    this.#engine.write([flushedKey()], [mark], this, MARK);
  }

  onEngine(tag: number, error: EngineError | null): void {
    if (this.#host.hasFailed) return;
    if (error !== null) return this.#host.onEngineFailed("flush", error);
    if (tag === MARK) return this.#engine.flush(this, FLUSH);
    const covered = this.#covering;
    this.#covering = NOT_BEGUN;
    if (covered > this.#flushedThrough) {
      this.#flushedThrough = covered;
      this.#host.onEngineFlushed(covered);
    }
    this.#answer();
    this.beginIfDue();
  }

  onRows(): void {
    // A flush has no rows.
  }

  onClaimed(sequence: number): void {
    this.#claimedThrough = sequence;
    this.#answer();
  }

  #answer(): void {
    const waiting: FlushRequest[] = [];
    const done: FlushRequest[] = [];
    for (const request of this.#requests) {
      const isDone = request.sequence !== NOT_BEGUN && request.sequence <= this.#claimedThrough;
      (isDone ? done : waiting).push(request);
    }
    this.#requests = waiting;
    for (const { handler, tag } of done) handler.onStored(tag, null);
  }
}
