/**
 * Limits a member's background work (design/repair.md#throttling). Three throttles differ in their floors,
 * and in whose clients they protect:
 *
 * - *Repair* keeps this member's p99 below `targetP99Ms`, with additive increase and multiplicative decrease
 *   (Chiu and Jain, 1989).
 * - *Moves* yield to the clients of all members, almost down to a standstill.
 * - *Recovery* yields to them too, but keeps `minRecoveryBytesPerSec`: until it ends, one more failure may
 *   lose a quorum.
 *
 * The member that copies usually has no clients yet, so each member says in its pings whether its own clients
 * are slowed down. Only the member that asks for the data paces a move. If its sources slowed down as far,
 * its requests would time out. In a large cluster, some member is always slow for reasons of its own, so
 * beyond 16 members, a sixteenth of them must complain, or one of the sources.
 *
 * A move starts slowly, at 50 pages per second, and begins its pages one by one. The first complaint arrives
 * only after half a second, and a faster start would by then have delayed every request of that time. Without
 * clients, the rate doubles four times a second. The next move starts slowly again, because the last one may
 * have run at a quieter hour, or only deleted partitions.
 *
 * A move speeds up quickly until it finds its limit. Four times a second, its rate grows by 1.6 MiB/s, the
 * step of repair, but by at most a half and at least a sixteenth. With a constant factor, a move would either
 * spend most of its time at rates that no client notices, or be far beyond its limit when the first complaint
 * arrives.
 *
 * After a complaint, a move keeps its distance. Each time that it reaches its limit, it delays the requests
 * of about half a second, and doing so every few seconds would set the p99. So the halved rate grows by
 * sixteenths, stays at three quarters of the harmful rate until 8 seconds have passed, and takes larger steps
 * only beyond the harmful rate. A complaint near the floor sets no such limit, because it has another cause,
 * such as the topology change that begins the move. A recovery follows the same rules above its floor.
 */
import { assert } from "../base/assert.ts";
import type { Limits } from "../model/limits.ts";
import type { ClientState, MemberId, MemberLoad } from "../model/member.ts";
import type { Topology } from "../model/topology.ts";
import { ClientLatency } from "./client-latency.ts";
import { LatencyTracker } from "./latency-tracker.ts";
import { Account, type Harm, type Rates, Throttle, type ThrottleDeps } from "./throttle.ts";
import type { Timers } from "./timers.ts";

/**
 * The classes of background work in each throttle, highest priority first. `housekeeping` is the scrub,
 * tombstone GC, and the removal of namespaces that have left the region. `sending` is the reading for another
 * member's move. That member paces it, and a low limit here would only make its requests time out.
 */
const CLASSES = {
  repair: ["hints", "readRepair", "exchange", "regions", "housekeeping"],
  recovery: ["recovery", "sending"],
  moves: ["moves"],
} as const;

type ThrottleName = keyof typeof CLASSES;
export type WorkClass = (typeof CLASSES)[ThrottleName][number];

export interface BudgetWaiter {
  /** The waiter may start one operation, already charged. Called once per `request`, possibly inside it. */
  onGranted(workClass: WorkClass): void;
}

export interface BudgetDeps {
  readonly self: MemberId;
  readonly topology: Pick<Topology, "preferenceLists">;
  readonly timers: Timers;
  readonly limits: Limits;
  /** How long current input may have waited unread because this member stalled, in ms (see `StallWatch`). */
  readonly lateMs: () => number;
  readonly peerLoads: () => ReadonlyMap<MemberId, MemberLoad>;
}

/** The budget's state for status reports. Rates are per second, and those of repair unless stated. */
export interface BudgetStatus {
  readonly operationsRate: number;
  readonly operationsRateMax: number;
  readonly bytesRate: number;
  readonly bytesRateMax: number;
  readonly moveBytesRate: number;
  /** The p99 latency of the requests that this member coordinated recently; 0 if there were none. */
  readonly observedLatencyMs: number;
  /** The p99 latency above which the rates are halved. */
  readonly targetLatencyMs: number;
  readonly backoffs: number;
  /** For each class of work: queued waiters, operations started, and bytes charged. */
  readonly waiting: Readonly<Record<string, number>>;
  readonly operations: Readonly<Record<string, number>>;
  readonly bytes: Readonly<Record<string, number>>;
}

/** Timer lateness that is never tolerated, because peers suspect a member that stays silent. */
const LATE_MS_MAX = 200;
/** Number of additive increases that take repair from zero to its maximum. */
const STEPS = 160;
/** Copying grows by at least this factor, because clusters bear rates that differ by orders of magnitude. */
const COPYING_GROWTH = 17 / 16;
/** The largest factor. The first complaint about a rate arrives two increases later. */
const COPYING_GROWTH_MAX = 3 / 2;
/** After a complaint, copying stays below this share of the rate that caused it, for `HOLD_MS`. */
const HOLD_SHARE = 3 / 4;
const HOLD_MS = 8_000;
/** The floor of moves, as a share of that of repair. It is 320 KiB/s by default. */
const MOVE_FLOOR_SHARE = 1 / 16;
/** A move begins at this share, because the first feedback on its rate takes half a second. */
const MOVE_START_SHARE = 1 / 8;
/** This is longer than the pause between two stages of a move. */
const MOVE_RESTART_MS = 4_000;
/** This many operations share frames and journal writes. Singly, small ones cost several times as much. */
const BATCH_OPERATIONS = 20;
/** Copying ignores this share of the uninvolved members, because in a large cluster some are always slow. */
const IGNORED_SHARE = 1 / 16;
/** The status reports a yielding move for this long. */
const YIELDING_MS = 15_000;
/** A page holds at most this many ms of work, so that it delays a slow member's other work only briefly. */
const PAGE_MS = 50;

export class Budget {
  readonly #deps: BudgetDeps;
  readonly #latencies: LatencyTracker;
  readonly #clients: ClientLatency;
  readonly #classes = new Map<WorkClass, { readonly account: Account; readonly throttle: Throttle }>();
  readonly #throttles: Readonly<Record<ThrottleName, Throttle>>;
  #max: Rates;
  #yieldedMs = -Infinity;

  constructor(deps: BudgetDeps) {
    const { timers, limits } = deps;
    this.#deps = deps;
    this.#max = { operations: limits.backgroundOpsMax, bytes: limits.maxBackgroundBytesPerSec };
    this.#latencies = new LatencyTracker(timers.nowMs());
    this.#clients = new ClientLatency(timers, () => this.#isAnyoneCopying());
    const copying = {
      increased: (rate: number, harm: Harm) => this.#increasedCopying(rate, harm),
      assess: (lateMs: number) => this.#assessCopying(lateMs),
    };
    this.#throttles = {
      repair: this.#newThrottle("repair", {
        floor: () => limits.backgroundOpsMin,
        increased: (rate) => rate + this.#step,
        assess: (lateMs) => this.#assessRepair(lateMs),
      }),
      recovery: this.#newThrottle("recovery", {
        ...copying,
        floor: () => (this.#max.operations * limits.minRecoveryBytesPerSec) / this.#max.bytes,
      }),
      moves: this.#newThrottle("moves", {
        ...copying,
        floor: () => MOVE_FLOOR_SHARE * limits.backgroundOpsMin,
        initialRate: MOVE_START_SHARE * limits.backgroundOpsMin,
        restartAfterMs: MOVE_RESTART_MS,
        // Each operation is a whole page, so a batch would only hold the event loops for many ms.
        batch: 1,
      }),
    };
    this.#of("hints").account.floor = limits.backgroundHintsMin;
  }

  get load(): MemberLoad {
    const { recovery, moves } = this.#throttles;
    const clients = this.#clients.state(this.#deps.timers.nowMs());
    return { clients, isCopying: recovery.isAboveFloor || moves.isAboveFloor };
  }

  /** Whether slow client requests have recently slowed copying down. */
  get isYielding(): boolean {
    return this.#deps.timers.nowMs() - this.#yieldedMs < YIELDING_MS;
  }

  /**
   * Records the latency of a successful client request. Failed requests are left out: they say more about
   * peers than about this machine's load. A request that `isDistant` has waited for another region, so
   * `targetP99Ms` does not apply to it.
   */
  onForeground(durationMs: number, isDistant = false): void {
    const nowMs = this.#deps.timers.nowMs();
    this.onClientActivity(nowMs);
    if (!isDistant) this.#latencies.add(durationMs, nowMs);
    this.#clients.add(durationMs, nowMs, isDistant);
  }

  onClientActivity(nowMs = this.#deps.timers.nowMs()): void {
    if (this.#clients.state(nowMs) === "none")
      for (const { throttle } of this.#classes.values()) throttle.onClientsReturned();
    this.#clients.onActivity(nowMs);
  }

  /** Queues `waiter` for one operation. `onGranted` is called when there is room, possibly at once. */
  request(workClass: WorkClass, waiter: BudgetWaiter): void {
    const { account, throttle } = this.#of(workClass);
    throttle.request(account, () => waiter.onGranted(workClass));
  }

  waiting(workClass: WorkClass): number {
    return this.#of(workClass).account.waiting.length;
  }

  /** Charges one operation without waiting. Returns false if there is no room, or waiters are queued. */
  tryTake(workClass: WorkClass, bytes: number): boolean {
    const { account, throttle } = this.#of(workClass);
    const isTaken = throttle.tryTake(account);
    if (isTaken) this.charge(workClass, bytes);
    return isTaken;
  }

  /** Charges an operation's bytes once they are known, and further `operations` for a page of many rows. */
  charge(workClass: WorkClass, bytes: number, operations = 0): void {
    const { account, throttle } = this.#of(workClass);
    account.bytes += bytes;
    // The floor of a recovery is promised in bytes, however small the rows are.
    throttle.spend(account, throttle === this.#throttles.recovery ? 0 : operations, bytes);
  }

  /** The size of a streamed page. It is smaller under a low maximum rate, where large ones would time out. */
  get streamPageBytes(): number {
    return Math.min(this.#deps.limits.streamPageBytes, (this.#max.bytes * PAGE_MS) / 1000);
  }

  /**
   * Like `request`, for a streamed page. A full page is charged in advance, or the many pages in flight would
   * all start at once. `settle` corrects that to the real size.
   */
  requestPage(workClass: WorkClass, onGranted: (settle: (bytes: number) => void) => void): void {
    const { account, throttle } = this.#of(workClass);
    throttle.request(account, () => {
      const prepaid = this.streamPageBytes;
      throttle.spend(account, 0, prepaid);
      onGranted((bytes) => {
        throttle.spend(account, 0, -prepaid);
        this.charge(workClass, bytes);
      });
    });
  }

  /** How many operations a page of this class should amount to at the current rate; at least 1. */
  operationsOfPage(workClass: WorkClass): number {
    const { account, throttle } = this.#of(workClass);
    return Math.ceil((throttle.rateOf(account) * PAGE_MS) / 1000);
  }

  /** Sets each throttle's maximum rates per second until the member restarts. Both must be at least 1. */
  adjust(operations: number, bytes: number): void {
    assert(operations >= 1 && bytes >= 1, "the maximum rates of background work are at least 1");
    this.#max = { operations, bytes };
  }

  status(): BudgetStatus {
    const nowMs = this.#deps.timers.nowMs();
    const { repair, recovery, moves } = this.#throttles;
    const of = (value: (account: Account) => number) =>
      Object.fromEntries([...this.#classes].map(([name, { account }]) => [name, value(account)]));
    return {
      operationsRate: Math.round(repair.rate),
      operationsRateMax: this.#max.operations,
      bytesRate: Math.round(repair.bytesRate),
      bytesRateMax: this.#max.bytes,
      moveBytesRate: Math.round(moves.bytesRate),
      observedLatencyMs: this.#latencies.p99Ms(nowMs),
      targetLatencyMs: this.#deps.limits.targetP99Ms,
      backoffs: repair.backoffs + recovery.backoffs + moves.backoffs,
      waiting: of(({ waiting }) => waiting.length),
      operations: of(({ operations }) => operations),
      bytes: of(({ bytes }) => bytes),
    };
  }

  #newThrottle(
    name: ThrottleName,
    rules: Pick<ThrottleDeps, "floor" | "increased" | "assess"> & Partial<ThrottleDeps>,
  ): Throttle {
    const { timers, limits } = this.#deps;
    const accounts = new Map(CLASSES[name].map((workClass) => [workClass, new Account()]));
    const deps = {
      timers,
      max: () => this.#max,
      initialRate: limits.backgroundOpsMin,
      restartAfterMs: Infinity,
      batch: BATCH_OPERATIONS,
      ...rules,
    };
    const throttle = new Throttle(deps, [...accounts.values()]);
    for (const [workClass, account] of accounts) this.#classes.set(workClass, { account, throttle });
    return throttle;
  }

  #of(workClass: WorkClass): { readonly account: Account; readonly throttle: Throttle } {
    const found = this.#classes.get(workClass);
    assert(found !== undefined, "every class of work has a throttle");
    return found;
  }

  get #step(): number {
    return this.#max.operations / STEPS;
  }

  /**
   * Copying takes the steps of repair while no limit is known. Each time that it reaches its limit, it delays
   * some requests, so it then keeps its distance for a while, and approaches the limit in small steps.
   */
  #increasedCopying(rate: number, harm: Harm): number {
    const cautious = COPYING_GROWTH * rate;
    if (rate > harm.rate) return Math.max(cautious, Math.min(COPYING_GROWTH_MAX * rate, rate + this.#step));
    const isHeld = this.#deps.timers.nowMs() - harm.atMs < HOLD_MS;
    return isHeld ? Math.min(cautious, HOLD_SHARE * harm.rate) : cautious;
  }

  /** Catching up another region takes hours, so it may delay requests only as much as a copy may. */
  #assessRepair(timerLateMs: number): ClientState {
    const { timers, limits, lateMs } = this.#deps;
    const nowMs = timers.nowMs();
    const clients = this.#clients.state(nowMs);
    const lateMsMax = Math.max(limits.backgroundLateMs, clients === "none" ? LATE_MS_MAX : 0);
    const isLate = Math.max(timerLateMs, lateMs()) > lateMsMax;
    // A lagging replica is a missing copy, so hints have a higher floor, unless we are overloaded.
    this.#of("hints").account.floor = isLate ? 0 : limits.backgroundHintsMin;
    if (isLate || this.#latencies.p99Ms(nowMs) > limits.targetP99Ms) {
      // The samples are dropped, or the same slow requests would halve the rate again.
      this.#latencies.reset(nowMs);
      return "slow";
    }
    return clients === "slow" && this.waiting("regions") === 0 ? "fast" : clients;
  }

  #assessCopying(timerLateMs: number): ClientState {
    const { self, topology, timers, lateMs, peerLoads } = this.#deps;
    const all = [[self, this.load] as const, ...peerLoads()];
    const slow = all.filter(([, { clients }]) => clients === "slow").map(([id]) => id);
    const isInvolved = (id: MemberId): boolean =>
      id === self ||
      topology.preferenceLists.some(({ move, replicas }) => move?.member === self && replicas.includes(id));
    const withClients = all.filter(([, { clients }]) => clients !== "none").length;
    if (slow.length >= Math.max(1, IGNORED_SHARE * withClients) || slow.some(isInvolved)) {
      this.#yieldedMs = timers.nowMs();
      return "slow";
    }
    if (Math.max(timerLateMs, lateMs()) > LATE_MS_MAX) return "slow";
    return withClients > 0 ? "fast" : "none";
  }

  #isAnyoneCopying(): boolean {
    const { repair, recovery, moves } = this.#throttles;
    if (recovery.isAboveFloor || moves.isAboveFloor || (repair.isAboveFloor && this.waiting("regions") > 0))
      return true;
    return [...this.#deps.peerLoads().values()].some(({ isCopying }) => isCopying);
  }
}
