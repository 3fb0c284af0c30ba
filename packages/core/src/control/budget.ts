/**
 * Rate limiter for a member's background work, in operations and bytes per second. Additive increase, multiplicative
 * decrease (Chiu and Jain, 1989): the rate grows while requests and timers are on time, and halves when they are late,
 * down to a floor. It grows only while work is waiting for it (as in RFC 7661 for TCP), so that bursts stay small.
 * Without client requests it doubles at each step and tolerates late timers, since background work then delays only
 * itself. The next request restores the last rate that was in effect while requests were being served.
 *
 * Copying and catching up another region continue for hours, so they may delay requests less than other work may. As in
 * LEDBAT (RFC 6817), the added delay counts: requests are late when they take longer than they did while the budget was
 * at its floor.
 *
 * Waiters are queued, never rejected, and served in the order of `WORK_CLASSES`. The least urgent waiting work class gets one of
 * every 16 grants, so that it never starves. Hints have a higher floor, since a replica that is behind is a missing copy; that
 * floor does not apply while timers are late. A region's backlog has no such floor, because the other regions hold all its copies.
 * Recovery and moves share an allowance of bytes in addition to the budget, which no load reduces: until a recovery ends, one more
 * failure may lose a quorum, and a cluster needs a new member most when it is busy.
 *
 * Waiters are released in batches, so that about twenty operations share frames and journal writes: one by one they
 * cost several times as much.
 *
 * Operations are charged before they begin, bytes once their number is known. The budget runs no timer while it is
 * unused.
 */
import { assert } from "../base/assert.ts";
import { Timer } from "../base/timer-wheel.ts";
import type { Limits } from "../model/limits.ts";
import { LatencyTracker } from "./latency-tracker.ts";
import type { Timers } from "./timers.ts";

/**
 * Kinds of background work, highest priority first. `recovery` replaces a lost replica. `moves` is the copying for other
 * changes of the topology. `housekeeping` is the scrub, tombstone GC, and the removal of namespaces that have left the region.
 */
export const WORK_CLASSES = [
  "hints",
  "readRepair",
  "recovery",
  "moves",
  "exchange",
  "regions",
  "housekeeping",
] as const;

export type WorkClass = (typeof WORK_CLASSES)[number];

/** The classes that share the allowance for copying, highest priority first. */
const COPYING: readonly WorkClass[] = ["recovery", "moves"];

export interface BudgetWaiter {
  /** The waiter may start one operation, already charged. Called once for each `request`, possibly inside that call. */
  onGranted(workClass: WorkClass): void;
}

export interface BudgetDeps {
  readonly timers: Timers;
  readonly limits: Limits;
  /** How long current input may have waited unread because this member stalled, in ms (see `StallWatch`). */
  readonly lateMs: () => number;
}

/** Snapshot of the budget for status reports. Rates are per second. */
export interface BudgetStatus {
  readonly operationsRate: number;
  readonly operationsRateMax: number;
  readonly bytesRate: number;
  readonly bytesRateMax: number;
  /** The p99 latency of the requests that this member coordinated recently; 0 if there were none. */
  readonly observedLatencyMs: number;
  /** The p99 latency above which the rates are halved. */
  readonly targetLatencyMs: number;
  /** Number of times that the rates were halved. */
  readonly backoffs: number;
  /** For each kind of work: queued waiters, operations started, and bytes charged. */
  readonly waiting: Readonly<Record<WorkClass, number>>;
  readonly operations: Readonly<Record<WorkClass, number>>;
  readonly bytes: Readonly<Record<WorkClass, number>>;
}

/** Control interval: the rate is raised or halved at most this often. */
const CONTROL_MS = 250;
/** After this long without a client request, the member counts as idle and background work may speed up faster. */
const IDLE_MS = 5_000;
/** Timer lateness that an idle member tolerates. It is bounded because peers suspect a member that stays silent. */
const IDLE_LATE_MS = 200;
/** Window size of the baseline p99, which covers the latest 1,000 to 2,000 requests made while the budget was at its floor. */
const BASELINE_SAMPLES = 1_000;
/** During copying or a region's catch-up, the p99 may reach `SLOWDOWN_MAX` times the baseline, and always `TAIL_MS_MIN`. */
const SLOWDOWN_MAX = 1.5;
const TAIL_MS_MIN = 5;
/** Work up to this multiple of the floor still counts as at the floor, because control intervals vary in length. */
const FLOOR_FACTOR = 1.5;
/** For this long after background work exceeded the floor, requests are left out of the baseline p99. */
const COOLDOWN_MS = 2_000;
/** Number of additive increases that take the rate from zero to its maximum. */
const STEPS = 160;
/** Waiters are released in batches of about this many operations, at intervals from `PACE_MS_MIN` to `PACE_MS_MAX`. */
const STEP_OPERATIONS = 20;
const PACE_MS_MIN = 10;
const PACE_MS_MAX = 50;
/** A page of hints holds at most this many ms of work at the current rate, so that it delays a slow member's other work only briefly. */
const PAGE_MS = 50;
/** Bytes that a grant takes from the allowance for copying in advance. They limit a burst until the page's real size is known. */
const COPYING_GRANT_BYTES = 4_096;
/** An operation of a move takes at least this much of the allowance: small or equal records cost much CPU for few bytes. */
const MOVE_OPERATION_BYTES = 32 * 1024;
/** Streaming gets this multiple of the allowance for copying, because a streamed byte costs the event loop that much less. */
const STREAM_SPEEDUP = 4;
/** The lowest-priority waiting work class gets one grant out of this many, so that it never starves. */
const FAIRNESS_INTERVAL = 16;

class Account {
  readonly workClass: WorkClass;
  readonly waiting: BudgetWaiter[] = [];
  operations = 0;
  bytes = 0;

  constructor(workClass: WorkClass) {
    this.workClass = workClass;
  }
}

export class Budget extends Timer {
  readonly #deps: BudgetDeps;
  readonly #latencies: LatencyTracker;
  /** Baseline latencies: requests served while background work was at or below the floor. */
  readonly #baseline: LatencyTracker;
  #tailMsMax: number;
  readonly #accounts: Readonly<Record<WorkClass, Account>> = {
    hints: new Account("hints"),
    readRepair: new Account("readRepair"),
    recovery: new Account("recovery"),
    moves: new Account("moves"),
    exchange: new Account("exchange"),
    regions: new Account("regions"),
    housekeeping: new Account("housekeeping"),
  };
  /** Current and maximum rate in operations per second. The byte rate scales in proportion. */
  #rate: number;
  #rateMax: number;
  #bytesRateMax: number;
  #tokens = 1;
  #byteTokens = 1;
  /** The bytes that are left of the allowance for copying. */
  #copyingBytes = 1;
  #filledMs: number;
  #controlMs: number;
  /** When this member last coordinated a client request or served a part of one. */
  #requestMs = -Infinity;
  /** The last rate in force while clients were active. Restored when a request ends an idle period. */
  #sharedRate: number;
  /** The worst lateness of this timer in the current control interval. */
  #lateMs = 0;
  #wasLate = false;
  #backoffs = 0;
  /** Tokens spent in the current control interval: in total, and on copying or catching up other regions. */
  #spent = 0;
  #spentOnBulk = 0;
  /** When the spending of a control interval last exceeded the floor. */
  #aboveFloorMs = -Infinity;
  #picks = 0;
  /** Whether any work was requested or granted in the current control interval. */
  #isUsed = false;
  /** Whether demand exceeded the budget in the current control interval. The rate grows only then. */
  #isSaturated = false;
  #isGranting = false;

  constructor(deps: BudgetDeps) {
    super();
    this.#deps = deps;
    const nowMs = deps.timers.nowMs();
    this.#latencies = new LatencyTracker(nowMs);
    this.#baseline = new LatencyTracker(nowMs, BASELINE_SAMPLES, Infinity);
    this.#tailMsMax = deps.limits.targetP99Ms;
    this.#filledMs = nowMs;
    this.#controlMs = nowMs;
    this.#rateMax = deps.limits.backgroundOpsMax;
    this.#bytesRateMax = deps.limits.maxBackgroundBytesPerSec;
    this.#rate = this.#rateMin;
    this.#sharedRate = this.#rate;
  }

  /**
   * Records the latency of a successful client request. Failed requests are left out: they say more about peers than
   * about this machine's load.
   */
  onForeground(durationMs: number): void {
    this.onClientActivity();
    this.#latencies.add(durationMs, this.#requestMs);
    const isDisturbed = this.#requestMs - this.#aboveFloorMs < COOLDOWN_MS;
    if (!isDisturbed) this.#baseline.add(durationMs, this.#requestMs);
  }

  /** Notes that this member serves a part of a client request, so it is not idle. The coordinator measures the latency. */
  onClientActivity(): void {
    const nowMs = this.#deps.timers.nowMs();
    if (this.#isIdle(nowMs)) this.#rate = Math.min(this.#rate, this.#sharedRate);
    this.#requestMs = nowMs;
  }

  /** Queues `waiter` for one operation. `onGranted` is called when the budget has room, possibly inside this call. */
  request(workClass: WorkClass, waiter: BudgetWaiter): void {
    const isFirst = this.#waitingAccounts().length === 0;
    this.#accounts[workClass].waiting.push(waiter);
    this.#wake();
    if (isFirst || COPYING.includes(workClass)) this.#grant();
    // While nothing waits, the timer is set for the end of the control interval, which is too late for this waiter.
    const paceAtMs = this.#deps.timers.nowMs() + this.#paceMs;
    if (this.waiting(workClass) > 0 && this.dueMs > paceAtMs) this.#deps.timers.at(this, paceAtMs);
  }

  /** Number of waiters queued for `workClass`. */
  waiting(workClass: WorkClass): number {
    return this.#accounts[workClass].waiting.length;
  }

  /** Charges one operation of `bytes` bytes without waiting. Returns false if the budget has no room or waiters are queued. */
  tryTake(workClass: WorkClass, bytes: number): boolean {
    this.#wake();
    if (this.#waitingAccounts().length > 0 || !this.#hasCapacity()) {
      this.#isSaturated = true;
      return false;
    }
    this.#take(this.#accounts[workClass]);
    this.charge(workClass, bytes);
    return true;
  }

  /** Charges the bytes of an operation once their number is known, and further `operations` if it was a page of many rows. */
  charge(workClass: WorkClass, bytes: number, operations = 0): void {
    const account = this.#accounts[workClass];
    account.bytes += bytes;
    const cost = workClass === "moves" ? Math.max(bytes, (1 + operations) * MOVE_OPERATION_BYTES) : bytes;
    // Copying draws on the budget only while its allowance is used up.
    if (COPYING.includes(workClass) && this.#copyingBytes > -this.#copyingBurst) this.#copyingBytes -= cost;
    else this.#spend(account, operations, bytes);
  }

  /** The size of a streamed page. It is smaller under a low maximum rate, at which requests for large pages would time out. */
  get streamPageBytes(): number {
    return Math.min(this.#deps.limits.streamPageBytes, (this.#bytesRateMax * PAGE_MS) / 1000);
  }

  /**
   * Like `request`, for a streamed page. A full page is charged in advance, and `settle` corrects that to its real size. Otherwise the
   * many pages in flight would leave the budget with a debt that blocks hints.
   */
  requestPage(workClass: WorkClass, onGranted: (settle: (bytes: number) => void) => void): void {
    const account = this.#accounts[workClass];
    const prepay = (): void => {
      const prepaid = this.streamPageBytes;
      const usesAllowance = this.#copyingBytes > -COPYING_GRANT_BYTES;
      const pay = (bytes: number): void => {
        if (!usesAllowance) this.#spend(account, bytes / MOVE_OPERATION_BYTES, bytes);
        else this.#copyingBytes -= bytes / Math.min(STREAM_SPEEDUP, this.#bytesRateMax / this.#copyingRate);
      };
      pay(prepaid);
      onGranted((bytes) => {
        account.bytes += bytes;
        pay(bytes - prepaid);
      });
    };
    this.request(workClass, { onGranted: prepay });
  }

  /** How many operations a page of this class should amount to at the current rate; at least 1. */
  operationsOfPage(workClass: WorkClass): number {
    return Math.ceil((this.#rate * PAGE_MS) / 1000 / this.#costOf(this.#accounts[workClass]));
  }

  /** Sets the maximum rates per second, until the member restarts. Both must be at least 1. */
  adjust(operations: number, bytes: number): void {
    assert(operations >= 1 && bytes >= 1, "the maximum rates of background work are at least 1");
    this.#rateMax = operations;
    this.#bytesRateMax = bytes;
    this.#rate = Math.min(this.#rate, operations);
  }

  status(): BudgetStatus {
    const of = (value: (account: Account) => number): Readonly<Record<WorkClass, number>> => {
      const { hints, readRepair, recovery, moves, exchange, regions, housekeeping } = this.#accounts;
      return {
        hints: value(hints),
        readRepair: value(readRepair),
        recovery: value(recovery),
        moves: value(moves),
        exchange: value(exchange),
        regions: value(regions),
        housekeeping: value(housekeeping),
      };
    };
    return {
      operationsRate: Math.round(this.#rate),
      operationsRateMax: this.#rateMax,
      bytesRate: Math.round(this.#bytesRate),
      bytesRateMax: this.#bytesRateMax,
      observedLatencyMs: this.#latencies.p99Ms(this.#deps.timers.nowMs()),
      targetLatencyMs: this.#tailMsMax,
      backoffs: this.#backoffs,
      waiting: of(({ waiting }) => waiting.length),
      operations: of(({ operations }) => operations),
      bytes: of(({ bytes }) => bytes),
    };
  }

  override onTimer(nowMs: number): void {
    this.#lateMs = Math.max(this.#lateMs, nowMs - this.dueMs);
    if (nowMs >= this.#controlMs) this.#control(nowMs);
    this.#grant();
    if (this.#waitingAccounts().length > 0)
      this.#deps.timers.at(this, Math.min(this.#controlMs, nowMs + this.#paceMs));
    else if (this.#isUsed) this.#deps.timers.at(this, Math.max(this.#controlMs, nowMs + PACE_MS_MIN));
  }

  get #rateMin(): number {
    return Math.min(this.#deps.limits.backgroundOpsMin, this.#rateMax);
  }

  /** Tokens charged for one hint. Below 1 while the rate is under `backgroundHintsMin`, which gives hints their higher floor. */
  get #hintCost(): number {
    if (this.#wasLate) return 1;
    return Math.min(1, this.#rate / Math.min(this.#deps.limits.backgroundHintsMin, this.#rateMax));
  }

  get #bytesRate(): number {
    return (this.#bytesRateMax * this.#rate) / this.#rateMax;
  }

  /** The allowance for copying, in bytes per second. An operator's maximum limits it too. */
  get #copyingRate(): number {
    return Math.min(this.#deps.limits.minRecoveryBytesPerSec, this.#bytesRateMax);
  }

  get #copyingBurst(): number {
    return (this.#copyingRate * 2 * PACE_MS_MAX) / 1000;
  }

  get #paceMs(): number {
    return Math.min(
      PACE_MS_MAX,
      Math.max(PACE_MS_MIN, (1000 * STEP_OPERATIONS * this.#hintCost) / this.#rate),
    );
  }

  /** Returns the accounts that have waiters, highest priority first. */
  #waitingAccounts(): Account[] {
    return WORK_CLASSES.map((workClass) => this.#accounts[workClass]).filter(
      ({ waiting }) => waiting.length > 0,
    );
  }

  #wake(): void {
    this.#isUsed = true;
    if (this.scheduled) return;
    const { timers } = this.#deps;
    const nowMs = timers.nowMs();
    // The budget was idle, so the p99 is stale. Wait a full control interval before adjusting the rate.
    if (nowMs >= this.#controlMs) this.#controlMs = nowMs + CONTROL_MS;
    timers.at(this, Math.min(this.#controlMs, nowMs + this.#paceMs));
  }

  #isIdle(nowMs: number): boolean {
    return nowMs - this.#requestMs > IDLE_MS;
  }

  /** The p99 latency above which requests count as slow. It is lower while most work is copying, or catching up other regions. */
  #tailMsAllowed(nowMs: number): number {
    const { targetP99Ms } = this.#deps.limits;
    const baselineMs = this.#baseline.p99Ms(nowMs);
    const isMostlyBulk = 2 * this.#spentOnBulk > this.#spent;
    if (!isMostlyBulk || baselineMs === 0) return targetP99Ms;
    return Math.min(targetP99Ms, Math.max(TAIL_MS_MIN, SLOWDOWN_MAX * baselineMs));
  }

  #control(nowMs: number): void {
    const { limits, lateMs } = this.#deps;
    const isIdle = this.#isIdle(nowMs);
    const lateMsMax = isIdle ? Math.max(IDLE_LATE_MS, limits.backgroundLateMs) : limits.backgroundLateMs;
    const isLate = Math.max(this.#lateMs, lateMs()) > lateMsMax;
    this.#tailMsMax = this.#tailMsAllowed(nowMs);
    const isSlow = this.#latencies.p99Ms(nowMs) > this.#tailMsMax;
    if (isLate || isSlow) {
      if (this.#rate > this.#rateMin) this.#backoffs++;
      this.#rate = Math.max(this.#rateMin, this.#rate / 2);
      // Drop the latency samples from before this halving, or the same slow requests would halve the rate again.
      this.#latencies.reset(nowMs);
    } else if (this.#isSaturated) {
      const more = isIdle ? this.#rate : this.#rateMax / STEPS;
      this.#rate = Math.min(this.#rateMax, this.#rate + more);
    }
    if (!isIdle) this.#sharedRate = this.#rate;
    if (this.#spent > (FLOOR_FACTOR * this.#rateMin * CONTROL_MS) / 1000) this.#aboveFloorMs = nowMs;
    this.#spent = 0;
    this.#spentOnBulk = 0;
    this.#wasLate = isLate;
    this.#lateMs = 0;
    this.#isUsed = false;
    this.#isSaturated = false;
    this.#controlMs = nowMs + CONTROL_MS;
  }

  #grant(): void {
    if (this.#isGranting) return;
    this.#isGranting = true;
    this.#refill();
    for (const workClass of COPYING) {
      const account = this.#accounts[workClass];
      while (this.#copyingBytes > 0 && account.waiting.length > 0) {
        this.#copyingBytes -= COPYING_GRANT_BYTES;
        account.operations++;
        this.#isUsed = true;
        account.waiting.shift()?.onGranted(workClass);
      }
    }
    while (this.#hasCapacity()) {
      const account = this.#next();
      const waiter = account?.waiting.shift();
      if (account === null || waiter === undefined) break;
      this.#take(account);
      waiter.onGranted(account.workClass);
    }
    if (this.#waitingAccounts().length > 0) this.#isSaturated = true;
    this.#isGranting = false;
  }

  #next(): Account | null {
    const isLast = ++this.#picks % FAIRNESS_INTERVAL === 0;
    return this.#waitingAccounts().at(isLast ? -1 : 0) ?? null;
  }

  #hasCapacity(): boolean {
    this.#refill();
    return this.#tokens >= 1 && this.#byteTokens > 0;
  }

  #refill(): void {
    const nowMs = this.#deps.timers.nowMs();
    const seconds = (nowMs - this.#filledMs) / 1000;
    this.#filledMs = nowMs;
    // Unused tokens accumulate for up to two pacing intervals, so that a late timer loses no budget.
    const burstSeconds = (2 * this.#paceMs) / 1000;
    const burst = Math.max(1, this.#rate * burstSeconds);
    const byteBurst = Math.max(1, this.#bytesRate * burstSeconds);
    this.#tokens = Math.min(burst, this.#tokens + seconds * this.#rate);
    this.#byteTokens = Math.min(byteBurst, this.#byteTokens + seconds * this.#bytesRate);
    this.#copyingBytes = Math.min(this.#copyingBurst, this.#copyingBytes + seconds * this.#copyingRate);
  }

  #take(account: Account): void {
    assert(this.#tokens >= 1, "background work starts only while the budget has a token for it");
    this.#spend(account, 1, 0);
    account.operations++;
    this.#isUsed = true;
  }

  #costOf(account: Account): number {
    return account === this.#accounts.hints ? this.#hintCost : 1;
  }

  #spend(account: Account, operations: number, bytes: number): void {
    const cost = this.#costOf(account);
    this.#tokens -= cost * operations;
    this.#byteTokens -= cost * bytes;
    this.#spent += cost * operations;
    if (account === this.#accounts.regions || COPYING.includes(account.workClass))
      this.#spentOnBulk += operations;
  }
}
