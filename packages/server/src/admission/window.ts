/**
 * Limits the requests in flight, so that a client with a thousand pipelined requests does not delay the
 * others (design/requests.md#admission). Each connection belongs to a group, whose connections share one
 * window of requests in flight and take turns when it is full.
 *
 * On a busy member, the window holds about 25 ms of work. A fixed number of requests would be 50 ms on one
 * machine and a second on another.
 */
import type { RespLimits } from "../config/limits.ts";

type Bounds = Pick<RespLimits, "fairShareMax" | "fairShareMin" | "fairShareHeavyMax" | "fairShareBatchMax">;

/** Interval at which the load is sampled and the windows are adjusted. */
const SAMPLE_MS = 100;
/** Target for how long a request waits inside the member while the event loop is busy. */
const QUEUE_MS = 25;
/** Replaces `QUEUE_MS` for a large pool of open loops. */
const POOL_QUEUE_MS = 200;
/** Utilization above which the event loop is the reason why requests wait. */
const SATURATED = 0.95;
/** Replaces `SATURATED` for open loops and batch users. Members that share cores peak at this level. */
const BUSY = 0.6;
/** Floor of the adaptive in-flight limit. With fewer requests, an iteration would do too little work. */
const ADAPTIVE_LIMIT_MIN = 32;
/** Factors by which a window shrinks or grows in one step. */
const SHRINK = 0.8;
const GROW = 1.5;
/** Decay of the peak answer rate per load sample. The peak halves in seven seconds. */
const DECAY = 0.99;
/** Requests that a connection may start in its turn. Their replies can share one write to the socket. */
const QUANTUM = 8;

export class FairShareGroup {
  /** Requests that the group may have in flight. `Infinity` while no other group has priority. */
  window = Infinity;
  inFlight = 0;
  /** Number of connections with requests in flight, plus multi-key commands with a share of their own. */
  busy = 0;
  /** Connections that wait for capacity in the window, oldest first, and those whose turn has come. */
  readonly waiting = new Set<GroupMembership>();
  readonly called = new Set<GroupMembership>();
  #hasMoved = false;

  /** Gives waiting connections their turn, as far as `window` has capacity for them. */
  call(window = this.window): void {
    if (this.waiting.size === 0) return;
    for (const membership of this.waiting) {
      if (this.inFlight + QUANTUM * this.called.size >= window) return;
      this.waiting.delete(membership);
      this.called.add(membership);
      this.#hasMoved = true;
      membership.wake();
    }
  }

  /** Wakes all waiters if none was woken since the last sweep, so that hung requests block nobody. */
  sweep(): void {
    if (!this.#hasMoved) this.call(Infinity);
    this.#hasMoved = false;
  }
}

export class FairShare {
  readonly light = new FairShareGroup();
  /** Connections with long pipelines. They have a window while light ones are active. */
  readonly heavy = new FairShareGroup();
  /** Connections of batch users. They have a window while other users are active. */
  readonly batch = new FairShareGroup();
  /** Connections whose excess load is shed (`isFull`) instead of delayed; see `Shedder`. */
  readonly openLoops = new FairShareGroup();
  readonly #limits: Bounds;
  readonly #idleMs: () => number;
  /** Limit on all requests in flight. It approaches what can be answered in the target queueing time. */
  #adaptiveLimit: number;
  /** Approaches the number of requests answered in `POOL_QUEUE_MS`, which falls as refusals take time. */
  #poolLimit = 0;
  #heavyWindowMax: number;
  #batchWindowMax: number;
  /** Requests answered per millisecond. While there are open loops, the recent peak of that rate. */
  #perMs = 0;
  /** When the current sample began, the event loop's idle time by then, and the requests answered since. */
  #sample: { readonly sinceMs: number; readonly idleMs: number; all: number; ofBatch: number } | null = null;

  /** `idleMs` returns the total time that the event loop has been idle. */
  constructor(limits: Bounds, idleMs = () => performance.eventLoopUtilization().idle) {
    this.#limits = limits;
    this.#idleMs = idleMs;
    this.#adaptiveLimit = limits.fairShareMax;
    this.#heavyWindowMax = limits.fairShareHeavyMax;
    this.#batchWindowMax = limits.fairShareBatchMax;
  }

  get inFlight(): number {
    return this.light.inFlight + this.heavy.inFlight + this.batch.inFlight + this.openLoops.inFlight;
  }

  get busy(): number {
    return this.light.busy + this.heavy.busy + this.batch.busy + this.openLoops.busy;
  }

  /** Counts a read or write that ran and was answered. */
  onAnswered(group: FairShareGroup): void {
    if (this.#sample === null) return;
    this.#sample.all++;
    if (group === this.batch) this.#sample.ofBatch++;
  }

  onIterationEnd(nowMs: number, hasLightClients: boolean): void {
    const last = this.#sample;
    if (last === null || nowMs - last.sinceMs >= SAMPLE_MS) {
      this.#sample = { sinceMs: nowMs, idleMs: this.#idleMs(), all: 0, ofBatch: 0 };
      if (last === null) return;
      const ms = nowMs - last.sinceMs;
      this.adapt(1 - (this.#sample.idleMs - last.idleMs) / ms, last.all / ms);
      this.batch.window = last.all > last.ofBatch ? this.#batchWindowMax : Infinity;
    }
    this.heavy.window = hasLightClients || this.light.busy > 0 ? this.#heavyWindowMax : Infinity;
    // Connections that must take turns get half the window, since each costs reads and writes of its own
    // socket. They may have as many requests as the light connections, so that a large number of light
    // connections cannot starve them.
    this.heavy.call(Math.max(this.heavy.window / 2, this.light.inFlight));
    this.batch.call();
  }

  sweep(): void {
    this.heavy.sweep();
    this.batch.sweep();
  }

  /** The windows grow while the event loop has spare capacity, as when requests wait for another region. */
  adapt(utilization: number, perMs: number): void {
    const { fairShareMax, fairShareHeavyMax, fairShareBatchMax } = this.#limits;
    const step = (window: number, grows: boolean, least: number, most = fairShareMax): number =>
      Math.min(most, grows ? GROW * window : Math.max(least, SHRINK * window));
    const isShedding = this.openLoops.busy > 0;
    const hasTime = utilization <= (isShedding ? BUSY : SATURATED);
    // Refusals lower the current rate, and a limit that followed it would cause ever more refusals.
    this.#perMs = isShedding ? Math.max(perMs, DECAY * this.#perMs) : perMs;
    this.#adaptiveLimit = step(
      this.#adaptiveLimit,
      hasTime,
      Math.max(ADAPTIVE_LIMIT_MIN, QUEUE_MS * this.#perMs),
    );
    this.#poolLimit = Math.min(fairShareMax, Math.max(POOL_QUEUE_MS * perMs, SHRINK * this.#poolLimit));
    this.#heavyWindowMax = step(this.#heavyWindowMax, hasTime && this.heavy.busy > 0, fairShareHeavyMax);
    this.#batchWindowMax = step(
      this.#batchWindowMax,
      utilization <= BUSY,
      fairShareBatchMax / 8,
      fairShareBatchMax,
    );
  }

  /** How many requests one connection, or one multi-key command, of `group` may have in flight now. */
  share(group: FairShareGroup): number {
    if (group.window < Infinity)
      return partOf(group.window, group.busy + group.waiting.size + group.called.size, 1);
    const { inFlight } = this;
    if (inFlight < this.#adaptiveLimit) return Infinity;
    return partOf(
      this.#adaptiveLimit,
      this.busy,
      inFlight < this.#limits.fairShareMax ? this.#limits.fairShareMin : 1,
    );
  }

  /**
   * Whether an open loop has used up its share. Open loops together may have the adaptive limit, or as many
   * requests as all other connections if that is more. A large pool gets a few for each connection, or its
   * sockets would take most of the CPU.
   */
  isFull({ inFlight }: GroupMembership): boolean {
    const { openLoops } = this;
    const least = Math.min(this.#poolLimit, QUANTUM * openLoops.busy);
    const all = Math.max(this.#adaptiveLimit, least, this.inFlight - openLoops.inFlight);
    return openLoops.inFlight >= all && inFlight * openLoops.busy >= all;
  }
}

function partOf(all: number, connections: number, least: number): number {
  return Math.max(least, Math.floor(all / Math.max(1, connections)));
}

export class GroupMembership {
  group: FairShareGroup;
  inFlight = 0;
  readonly wake: () => void;

  constructor(group: FairShareGroup, wake: () => void) {
    this.group = group;
    this.wake = wake;
  }

  begin(): void {
    if (this.inFlight++ === 0) this.group.busy++;
    this.group.inFlight++;
  }

  end(): void {
    if (--this.inFlight === 0) this.group.busy--;
    this.group.inFlight--;
  }

  /** Whether a connection with `unanswered` requests may start another. If not, it is woken in its turn. */
  admits(unanswered: number, share: number): boolean {
    const { window, inFlight, waiting, called } = this.group;
    if (window === Infinity) return unanswered < share;
    if (called.has(this)) return Math.max(unanswered, this.inFlight) < Math.max(share, QUANTUM);
    if (unanswered >= share) return false;
    if (inFlight < window && waiting.size + called.size === 0) return true;
    waiting.add(this);
    return false;
  }

  /** Ends the connection's turn, and moves it with its requests in flight to `group`. */
  endIteration(group: FairShareGroup): void {
    const { group: old, inFlight } = this;
    if (old.called.size > 0) old.called.delete(this);
    if (group === old) return;
    this.group = group;
    old.inFlight -= inFlight;
    group.inFlight += inFlight;
    old.busy -= Math.sign(inFlight);
    group.busy += Math.sign(inFlight);
    if (old.waiting.delete(this)) this.wake();
  }

  onClosed(): void {
    this.group.waiting.delete(this);
    this.group.called.delete(this);
  }
}
