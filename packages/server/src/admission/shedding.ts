/**
 * Identifies the clients whose excess requests are rejected under overload
 * (design/requests.md#load-shedding). A client is _behind_ while its backlog grows, or while it keeps sending
 * although its requests wait for half of their timeout. One that stays behind for the grace period is shed. A
 * batch is not, because its client stops sending.
 *
 * A connection is shed only if it also sends reads, which shows that it looks at its replies. A queue behind
 * one request that hangs does not count as being behind.
 *
 * The backlog is counted in requests, because bytes would mislead when small reads turn into large writes.
 * Once a member sheds one connection, a second of growth is enough for the others, because the connections of
 * a pool fall behind one after another. If even refusals do not catch up with a connection within its
 * timeout, the member closes it.
 *
 * Shedding begins with three seconds of requests to reject. An event-loop iteration spends at most 50 ms on
 * that backlog, because the requests that are already running need several iterations to finish, and have
 * only two seconds left. They are never rejected, since they may have written.
 */
import type { FairShare, GroupMembership } from "./window.ts";

/** A client counts as delayed when its oldest unanswered request is older than this. */
const LATE_MS = 50;
/** The backlog is sampled at this share of the grace period. One that is answered by then is harmless. */
const SAMPLE_SHARE = 1 / 6;
/** No answer for this share of the grace period shows a fault or slow command, unless others are shed. */
const HANG_SHARE = 1 / 2;
/** Growth for this share suffices while others are shed, because a pool's connections lag one by one. */
const OVERLOADED_SHARE = 1 / 3;
/** The commands of an open loop are refused once its input has been waiting for this long. */
const INPUT_WAIT_MS_MAX = LATE_MS / 2;
/** An open loop is a normal client again once it has caught up, and had no refusal for this long. */
const CALM_MS = 500;
/** A former open loop that is delayed within this time of its last refusal counts as one at once. */
const RELAPSE_MS = 3_000;
/** A client counts as a reader if it has recently sent more than one read for this many writes. */
const WRITES_PER_READ = 32;
const READ_CREDIT_MAX = 16 * WRITES_PER_READ;

/** The requests that one connection has received and not answered. */
export interface Backlog {
  /** How long the backlog may grow before its client counts as an open loop. 0 means never refuse it. */
  readonly graceMs: number;
  readonly timeoutMs: number;
  readonly unanswered: number;
  /** Number of requests answered since the connection was opened. */
  readonly answered: number;
  /** Whether no request is running, because other connections come first. */
  readonly awaitsTurn: boolean;
  /** Start time of the oldest request in flight, or `Infinity`. */
  readonly oldestMs: number;
}

export class Shedder {
  /** Whether input was left in the socket for lack of memory, so the backlog is longer than it seems. */
  isCapped = false;
  readonly #backlog: Backlog;
  readonly #window: FairShare;
  #isOpenLoop = false;
  #readCredit = 0;
  /** When the shedding began, and when it last refused a command. */
  #beganMs = 0;
  #refusedMs = -Infinity;
  /** When input last arrived with no earlier input waiting. */
  #drainedMs = 0;
  /** The last sample of the backlog, and for how long the client had been behind by then. */
  readonly #sample = { ms: 0, unanswered: 0, answered: 0 };
  #behindMs = 0;

  constructor(backlog: Backlog, window: FairShare) {
    this.#backlog = backlog;
    this.#window = window;
  }

  get isShedding(): boolean {
    return this.#isOpenLoop && this.#backlog.graceMs > 0;
  }

  /** Whether even refusals do not keep up with the client: it has not caught up for a whole timeout. */
  isHopeless(nowMs: number): boolean {
    return (
      this.isShedding &&
      this.#behindMs > 0 &&
      nowMs - Math.max(this.#drainedMs, this.#beganMs) > this.#backlog.timeoutMs
    );
  }

  /** A client that reads notices a refusal. One that only writes may be a loader that ignores replies. */
  get isReader(): boolean {
    return this.#readCredit > WRITES_PER_READ;
  }

  onCommand(isRead: boolean): void {
    const credit = this.#readCredit + (isRead ? WRITES_PER_READ : -1);
    this.#readCredit = Math.max(0, Math.min(READ_CREDIT_MAX, credit));
  }

  /** Reclassifies the client on new or unread input. `isDrained` means that no earlier input waits. */
  onInput(nowMs: number, isDrained: boolean): void {
    const isExempt = this.#backlog.graceMs === 0;
    if (isExempt || (isDrained && nowMs - this.#refusedMs > CALM_MS)) this.#isOpenLoop = false;
    if (isDrained) this.#drainedMs = nowMs;
    if (isExempt || (isDrained && nowMs - this.#backlog.oldestMs < LATE_MS)) {
      this.#behindMs = 0;
      this.#takeSample(nowMs);
      return;
    }
    const staysBehind = this.#staysBehind(nowMs);
    if (nowMs - this.#refusedMs < RELAPSE_MS) this.#isOpenLoop = true;
    else if (staysBehind) {
      this.#isOpenLoop = true;
      this.#beganMs = this.#refusedMs = nowMs;
    }
  }

  #takeSample(nowMs: number): void {
    const sample = this.#sample;
    sample.ms = nowMs;
    sample.unanswered = this.#backlog.unanswered;
    sample.answered = this.#backlog.answered;
  }

  #staysBehind(nowMs: number): boolean {
    const { graceMs, timeoutMs, unanswered, awaitsTurn } = this.#backlog;
    const isOverloaded = this.#window.openLoops.busy > 0;
    const ms = nowMs - this.#sample.ms;
    const answered = this.#backlog.answered - this.#sample.answered;
    const mayHang = answered === 0 && !awaitsTurn && !isOverloaded;
    if (ms < graceMs * (mayHang ? HANG_SHARE : SAMPLE_SHARE)) return false;
    const growth = unanswered - this.#sample.unanswered;
    this.#takeSample(nowMs);
    // The wait follows from Little's law.
    const waitMs = this.isCapped ? Infinity : (unanswered * ms) / answered;
    const isStanding = waitMs > timeoutMs / 2 && (this.isCapped || growth > -answered / 2);
    this.#behindMs = !mayHang && (growth > 0 || isStanding) ? this.#behindMs + ms : 0;
    const isUrgent = growth > 0 && isOverloaded;
    return this.#behindMs >= graceMs * (isUrgent ? OVERLOADED_SHARE : 1) && waitMs >= graceMs * SAMPLE_SHARE;
  }

  /** Whether to refuse an open loop's command: it is over its share, has a backlog, or `mustWait`. */
  refuses(nowMs: number, membership: GroupMembership, mustWait: boolean): boolean {
    if (!this.isShedding) return false;
    // Commands wait for keys at any load, so such a wait does not prolong the shedding.
    if (!this.#window.isFull(membership) && nowMs - this.#drainedMs <= INPUT_WAIT_MS_MAX) return mustWait;
    this.#refusedMs = nowMs;
    return true;
  }
}
