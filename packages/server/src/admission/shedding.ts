/**
 * Identifies the clients whose excess requests are rejected under overload (design/requests.md#load-shedding). A client that waits for
 * replies (a closed loop) has a bounded backlog, however slow the replies are, so it can simply wait. The backlog of a client that
 * sends at its own pace (an open loop) grows until all its requests time out. A large batch looks like an open loop until it is sent,
 * so detection takes time.
 */
import type { FairShare, GroupMembership } from "./window.ts";

/** A client counts as delayed when its oldest unanswered request is older than this. */
const LATE_MS = 50;
/** For this long after a backlog begins to grow, its size is measured as the baseline. */
const LEARN_MS = 100;
/**
 * The backlog of an open loop exceeds `GROWTH` times the baseline, plus `FEW`. A closed loop spread over connections to three
 * members can come close, when one member is slow and all requests pile up there.
 */
const GROWTH = 3;
const FEW = 2;
/**
 * Replaces `GROWTH` if the member is already shedding load, and the backlog would take longer than the grace period to answer. A busy
 * member accepts only one connection in each iteration, so the baseline of a new one can be seconds' worth of requests.
 */
const OVERLOADED_GROWTH = 1.25;
/** After growing for this share of the grace period, a backlog is gradual. A batch grows as fast as the network allows, and then stops. */
const GRADUAL_SHARE = 1 / 3;
/** Growth counts as interrupted if it pauses, or no request is answered, for this share of the grace period. */
const INTERRUPTION_SHARE = 1 / 2;
/** This share of the grace period is enough while others are being shed, because a pool's connections fall behind one after another. */
const OVERLOADED_GRACE_SHARE = 1 / 3;
/** A backlog is harmless if it can be answered within this share of the time for which it must have grown. */
const HARMLESS_WAIT_SHARE = 1 / 6;
/** The commands of an open loop are refused once its input has been waiting for this long. */
const INPUT_WAIT_MS_MAX = LATE_MS / 2;
/** An open loop is treated as a normal client again after this long without a refusal. */
const CALM_MS = 500;
/** For this long after its last refusal, a former open loop that is delayed again counts as an open loop immediately. */
const RELAPSE_MS = 3_000;
/** A client counts as a reader if it has recently sent more than one read for this many writes. */
const WRITES_PER_READ = 32;
const READ_CREDIT_MAX = 16 * WRITES_PER_READ;

/** The requests that one connection has received and not answered. */
export interface Backlog {
  /** How long the backlog may grow before its client counts as an open loop. 0 for a client that must not be refused. */
  readonly graceMs: number;
  readonly unanswered: number;
  /** Number of requests answered since the connection was opened. */
  readonly answered: number;
  /** Start time of the oldest request in flight, or `Infinity`. */
  readonly oldestMs: number;
}

export class Shedder {
  /** Whether the member has left input in the socket for lack of memory, so that the backlog is longer than it seems. */
  isCapped = false;
  readonly #backlog: Backlog;
  readonly #window: FairShare;
  #isOpenLoop = false;
  #readCredit = 0;
  #refusedMs = -Infinity;
  /** When input last arrived, and when it did so with no earlier input waiting. */
  #inputMs = 0;
  #drainedMs = 0;
  /** Number of requests answered, and when that was last seen to change. */
  #answered = 0;
  #answeredMs = 0;
  /** The largest backlog since the client became delayed, and when it was reached. */
  #peak = 0;
  #peakMs = -Infinity;
  /** When the backlog began to grow without a pause, how many requests had been answered by then, and its size at first. */
  #sinceMs = 0;
  #answeredBefore = 0;
  #baseline = 0;

  constructor(backlog: Backlog, window: FairShare) {
    this.#backlog = backlog;
    this.#window = window;
  }

  get isShedding(): boolean {
    return this.#isOpenLoop && this.#backlog.graceMs > 0;
  }

  /** A client that reads checks its replies, and so notices a refusal. One that only writes may be a loader that does not. */
  get isReader(): boolean {
    return this.#readCredit > WRITES_PER_READ;
  }

  onCommand(isRead: boolean): void {
    const credit = this.#readCredit + (isRead ? WRITES_PER_READ : -1);
    this.#readCredit = Math.max(0, Math.min(READ_CREDIT_MAX, credit));
  }

  /** Updates the classification when input arrives. `isDrained` says that all earlier commands have been started or queued. */
  onInput(nowMs: number, isDrained: boolean): void {
    const isExempt = this.#backlog.graceMs === 0;
    if (isExempt || nowMs - this.#refusedMs > CALM_MS) this.#isOpenLoop = false;
    if (isDrained) this.#drainedMs = nowMs;
    if (isExempt || (isDrained && nowMs - this.#backlog.oldestMs < LATE_MS)) {
      this.#peak = 0;
      this.#peakMs = -Infinity;
    } else if (nowMs - this.#refusedMs < RELAPSE_MS) this.#isOpenLoop = true;
    else if (this.#keepsGrowing(nowMs)) {
      this.#isOpenLoop = true;
      this.#refusedMs = nowMs;
    }
    this.#inputMs = nowMs;
  }

  /** Measures the backlog of a delayed client, and returns whether it grows like that of an open loop. */
  #keepsGrowing(nowMs: number): boolean {
    const { unanswered, answered } = this.#backlog;
    if (answered > this.#answered) this.#answeredMs = nowMs;
    this.#answered = answered;
    if (unanswered <= this.#peak && !this.#growsUnseen) return false;
    if (this.#wasInterrupted(nowMs)) {
      this.#sinceMs = nowMs;
      this.#answeredBefore = answered;
    }
    this.#peak = Math.max(this.#peak, unanswered);
    this.#peakMs = nowMs;
    if (nowMs - this.#sinceMs < LEARN_MS) this.#baseline = this.#peak;
    return this.#hasGrownTooFar(nowMs - this.#sinceMs);
  }

  /** Whether the member is shedding the load of some client. */
  get #isOverloaded(): boolean {
    return this.#window.openLoops.busy > 0;
  }

  /**
   * Whether gradual growth is assumed to continue although it is masked: either input is left in the socket, or other clients are
   * refused and this one gets their capacity.
   */
  get #growsUnseen(): boolean {
    const wasGradual = this.#peakMs - this.#sinceMs >= this.#backlog.graceMs * GRADUAL_SHARE;
    return wasGradual && (this.isCapped || this.#isOverloaded);
  }

  /** Whether the growth has paused, or a request hangs. A backlog behind such a request shows a fault or a slow command, not load. */
  #wasInterrupted(nowMs: number): boolean {
    const { graceMs, oldestMs } = this.#backlog;
    const pauseMs = (this.#growsUnseen ? this.#inputMs : nowMs) - this.#peakMs;
    const hangsMs = nowMs - Math.max(this.#answeredMs, oldestMs);
    return Math.max(pauseMs, hangsMs) > graceMs * INTERRUPTION_SHARE;
  }

  /** Whether the backlog has grown for long enough, would take long to answer at the rate so far, and far exceeds its baseline. */
  #hasGrownTooFar(grownMs: number): boolean {
    const { graceMs, unanswered, answered } = this.#backlog;
    const neededMs = this.#isOverloaded ? graceMs * OVERLOADED_GRACE_SHARE : graceMs;
    const waitMs = (unanswered * grownMs) / (answered - this.#answeredBefore);
    const growth = this.#isOverloaded && waitMs >= graceMs ? OVERLOADED_GROWTH : GROWTH;
    return (
      grownMs >= neededMs &&
      waitMs >= neededMs * HARMLESS_WAIT_SHARE &&
      this.#peak > growth * this.#baseline + FEW
    );
  }

  /** Whether to refuse a command: its client is an open loop, and is over its share, has a backlog, or `mustWait` for a key. */
  refuses(nowMs: number, membership: GroupMembership, mustWait: boolean): boolean {
    if (!this.isShedding) return false;
    // Commands wait for keys at any load, so such a wait does not prolong the shedding.
    if (!this.#window.isFull(membership) && nowMs - this.#drainedMs <= INPUT_WAIT_MS_MAX) return mustWait;
    this.#refusedMs = nowMs;
    return true;
  }
}
