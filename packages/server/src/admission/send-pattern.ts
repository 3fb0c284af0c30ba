/**
 * Tells clients that send requests at their own pace (an open loop) from those that wait for answers (a closed loop).
 * Both have to wait when a member is busy. A closed loop never has more requests unanswered than it began with, however
 * slow the answers are, so waiting is all that it needs. In an open loop they become more and more until all time out.
 *
 * A client that sends a lot and only then waits looks like an open loop until it has sent all. So it takes time to tell.
 */

/** A client whose oldest request without an answer is older than this has to wait. */
const LATE_MS = 50;
/** So long after that began, it is known how many requests it has unanswered. */
const LEARN_MS = 100;
/**
 * An open loop gets to more than so many times that number, and a few more. A closed loop over the connections to three
 * members can get near it, when one of them is slow and all its requests wait there in the end.
 */
const GROWTH = 3;
const FEW = 2;
/** An open loop of which nothing was refused for so long is served like any other client. */
const CALM_MS = 500;
/** So long after its last refusal, an open loop that has to wait again is known at once. */
const RELAPSE_MS = 3_000;

const STAR = 0x2a;
const NEXT_REQUEST = "\r\n*";

/** What is known of a connection when bytes come in. */
export interface Backlog {
  /** Everything that came before has begun. */
  readonly isDrained: boolean;
  /** Requests that have begun and that have been answered, since the connection was opened. */
  readonly begun: number;
  readonly answered: number;
  /** When the oldest without an answer began; now, if there is none. */
  readonly oldestMs: number;
  /** The member answers nothing, so a backlog says nothing about the load. */
  readonly isStalled: boolean;
}

export class SendPattern {
  /** It sends more than is answered, whether or not it is answered. */
  isOpenLoop = false;
  #refusedMs = -Infinity;
  /** Since when it has to wait; `Infinity`: it does not. */
  #lateMs = Infinity;
  /** The most that it had unanswered until `LEARN_MS` after that. */
  #usual = 0;
  /** Requests that have come in since the connection was opened; `NaN`: they were not counted. */
  #sent = NaN;
  /** When bytes last came in behind no others. */
  #drainedMs = 0;
  readonly #surplusMsMax: number;

  /** `surplusMsMax`: for how long a client may send more than is answered before it is an open loop. */
  constructor(surplusMsMax: number) {
    this.#surplusMsMax = surplusMsMax;
  }

  /** Bytes came in. `backlog` is null for a client that always waits. */
  onRead(nowMs: number, chunk: Buffer, backlog: Backlog | null): void {
    if (backlog === null || nowMs - this.#refusedMs > CALM_MS) this.isOpenLoop = false;
    if (backlog?.isDrained === true) {
      this.#drainedMs = nowMs;
      this.#sent = backlog.begun;
    }
    // Also while the client is served at once: by the next read, commands of this chunk may be waiting.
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

  /** Whether commands have been waiting to begin for long. */
  isBehind(nowMs: number): boolean {
    return nowMs - this.#drainedMs > LATE_MS / 2;
  }

  onRefused(nowMs: number): void {
    this.#refusedMs = nowMs;
  }
}

/** Whether the client has all its answers, or has hardly waited for them. */
function isPrompt({ isDrained, begun, answered, oldestMs }: Backlog, nowMs: number): boolean {
  return isDrained && (begun === answered || nowMs - oldestMs < LATE_MS);
}

/** How many requests begin in a chunk, or seem to: a value can contain what looks like one. */
function requestsIn(chunk: Buffer): number {
  let count = chunk[0] === STAR ? 1 : 0;
  for (let at = chunk.indexOf(NEXT_REQUEST); at >= 0; at = chunk.indexOf(NEXT_REQUEST, at + 1)) count++;
  return count;
}
