/**
 * Distinguishes clients that send requests at their own pace (open loop) from clients that wait for replies (closed
 * loop); see ADR 40. Both have to wait when a member is busy. A closed loop never has more unanswered requests than it
 * began with, however slow the replies are, so it can simply wait. The backlog of an open loop grows until all its
 * requests time out.
 *
 * A client that sends a large batch and only then waits looks like an open loop until the batch is sent, so detection
 * takes time.
 */

/** A client counts as delayed when its oldest unanswered request is older than this. */
const LATE_MS = 50;
/** For this long after a client becomes delayed, its unanswered requests are measured as the baseline for growth. */
const LEARN_MS = 100;
/**
 * A client is an open loop when its unanswered requests exceed `GROWTH` times the baseline, plus `FEW`. A closed loop
 * spread over connections to three members can come close, when one member is slow and all requests pile up there.
 */
const GROWTH = 3;
const FEW = 2;
/** An open loop is treated as a normal client again after this long without a refusal. */
const CALM_MS = 500;
/** For this long after its last refusal, a former open loop that is delayed again counts as an open loop at once. */
const RELAPSE_MS = 3_000;

const STAR = 0x2a;
const NEXT_REQUEST = "\r\n*";

/** State of a connection at the moment when new input arrives. */
export interface Backlog {
  /** Whether all commands of earlier input have been started or queued. */
  readonly isDrained: boolean;
  /** Numbers of requests started and answered since the connection was opened. */
  readonly begun: number;
  readonly answered: number;
  /** Start time of the oldest unanswered request; the current time if there is none. */
  readonly oldestMs: number;
  /** Whether the member is answering no requests at all, in which case a backlog says nothing about the load. */
  readonly isStalled: boolean;
}

export class SendPattern {
  /** Whether the client keeps sending without waiting for replies, so that its backlog grows. */
  isOpenLoop = false;
  #refusedMs = -Infinity;
  /** When the client became delayed, in monotonic ms. `Infinity` while it is served promptly. */
  #lateMs = Infinity;
  /** Baseline: the highest number of unanswered requests in the first `LEARN_MS` of the delay. */
  #usual = 0;
  /** Estimated number of requests received since the connection was opened. `NaN` if some input was not counted. */
  #sent = NaN;
  /** When input last arrived with no earlier input waiting. */
  #drainedMs = 0;
  readonly #surplusMsMax: number;

  /** `surplusMsMax` is how long a client must be delayed, with a growing backlog, before it counts as an open loop. */
  constructor(surplusMsMax: number) {
    this.#surplusMsMax = surplusMsMax;
  }

  /** Updates the classification when `chunk` arrives. `backlog` is null for a client that must never count as an open loop. */
  onRead(nowMs: number, chunk: Buffer, backlog: Backlog | null): void {
    if (backlog === null || nowMs - this.#refusedMs > CALM_MS) this.isOpenLoop = false;
    if (backlog?.isDrained === true) {
      this.#drainedMs = nowMs;
      this.#sent = backlog.begun;
    }
    // Count requests even while the client is served promptly: by the next read, commands of this chunk may be waiting.
    this.#sent = backlog === null ? NaN : this.#sent + requestsIn(chunk);
    if (backlog === null || Number.isNaN(this.#sent) || isPrompt(backlog, nowMs)) {
      this.#lateMs = Infinity;
      this.#usual = 0;
      return;
    }
    if (nowMs - this.#refusedMs < RELAPSE_MS) this.isOpenLoop = true;
    const unanswered = this.#sent - backlog.answered;
    this.#lateMs = backlog.isStalled ? nowMs : Math.min(this.#lateMs, nowMs);
    const lateMs = nowMs - this.#lateMs;
    if (lateMs < LEARN_MS) this.#usual = Math.max(this.#usual, unanswered);
    else if (!this.isOpenLoop && lateMs >= this.#surplusMsMax && unanswered > GROWTH * this.#usual + FEW) {
      this.isOpenLoop = true;
      this.#refusedMs = nowMs;
    }
  }

  /** Whether the connection's input has been backed up for more than half of `LATE_MS`. */
  isBehind(nowMs: number): boolean {
    return nowMs - this.#drainedMs > LATE_MS / 2;
  }

  onRefused(nowMs: number): void {
    this.#refusedMs = nowMs;
  }
}

/** Whether the client is served promptly: no input is backed up, and no request has been unanswered for `LATE_MS`. */
function isPrompt({ isDrained, begun, answered, oldestMs }: Backlog, nowMs: number): boolean {
  return isDrained && (begun === answered || nowMs - oldestMs < LATE_MS);
}

/** Estimates how many requests start in `chunk`. May overcount, because a value can contain bytes that look like a request. */
function requestsIn(chunk: Buffer): number {
  let count = chunk[0] === STAR ? 1 : 0;
  for (let at = chunk.indexOf(NEXT_REQUEST); at >= 0; at = chunk.indexOf(NEXT_REQUEST, at + 1)) count++;
  return count;
}
