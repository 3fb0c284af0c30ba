/**
 * Flushes the engine on request, and after a segment is sealed so that the journal can delete the segment.
 * Only one flush runs at a time; it covers every commit group that ended before it began. A request completes
 * when the journal has synced the *checkpoint*, its record of how far the engine has flushed.
 */
import type { Engine, EngineError, EngineHandler } from "../../ports/engine.ts";
import type { MemberId } from "../../model/member.ts";
import type { StorageHandler } from "../../ports/storage.ts";
import { closedKey, flushedKey, encodeMark } from "./engine-marks.ts";

export interface FlushHost {
  readonly hasFailed: boolean;
  /** The last commit group that has ended: its appends have completed, and the engine has applied it. */
  readonly endedSequence: number;
  /** Total number of entries in the commit groups that have ended. */
  readonly endedCount: number;
  /** Called when a flush has advanced: the engine's files now hold every commit group up to `sequence`. */
  onEngineFlushed(sequence: number): void;
  onEngineFailed(operation: string, error: EngineError): void;
}

/** A request that waits until the engine has flushed the first `count` appended entries. */
interface FlushRequest {
  readonly count: number;
  readonly handler: StorageHandler;
  readonly tag: number;
  /** The last commit group covered by this request's flush; `NOT_BEGUN` until that flush starts. */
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
  #checkpointedThrough: number;
  /** The last commit group covered by the flush in flight; `NOT_BEGUN` if there is none. */
  #covering = NOT_BEGUN;
  #isClosing = false;

  constructor(engine: Engine, host: FlushHost, member: MemberId, checkpointedThrough: number) {
    this.#engine = engine;
    this.#host = host;
    this.#member = member;
    this.#flushedThrough = checkpointedThrough;
    this.#checkpointedThrough = checkpointedThrough;
  }

  get isRequested(): boolean {
    return this.#requests.length > 0;
  }

  /** Requests the final flush. Afterward the journal writes only one empty commit group, to record it. */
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

  /** Starts a flush if a sealed segment or a request needs one. Call it whenever a commit group has ended. */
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
    const isCheckpointed = isLast && endedSequence > this.#flushedThrough;
    const mark = encodeMark(this.#member, endedSequence + (isCheckpointed ? 1 : 0));
    if (isLast) this.#engine.write([flushedKey(), closedKey()], [mark, mark], this, MARK);
    else this.#engine.write([flushedKey()], [mark], this, MARK);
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
    // The flusher reads nothing, so the engine never returns rows.
  }

  onCheckpointed(sequence: number): void {
    this.#checkpointedThrough = sequence;
    this.#answer();
  }

  #answer(): void {
    const waiting: FlushRequest[] = [];
    const done: FlushRequest[] = [];
    for (const request of this.#requests) {
      const isDone = request.sequence !== NOT_BEGUN && request.sequence <= this.#checkpointedThrough;
      (isDone ? done : waiting).push(request);
    }
    this.#requests = waiting;
    for (const { handler, tag } of done) handler.onStored(tag, null);
  }
}
