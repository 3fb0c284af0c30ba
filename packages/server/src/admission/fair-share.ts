/**
 * Limits the requests that each connection may have in flight when many compete, so that a client with a thousand
 * pipelined requests does not delay the others. A lone client has no such limit. While light ("modest") clients are
 * active, heavy ("greedy") clients share `fairShareGreedyMax` requests.
 */
import type { RespLimits } from "../config/limits.ts";
import { type Load, LoadWatch } from "./load-watch.ts";

type Bounds = Pick<RespLimits, "fairShareMax" | "fairShareMin" | "fairShareGreedyMax">;

/** Target for how long a request waits inside the member while the event loop is busy. */
const QUEUE_MS = 25;
/**
 * Replaces `QUEUE_MS` while there are open-loop clients (ADR 40). Shorter, because replies keep their order, so an
 * `OVERLOADED` reply waits for the requests before it.
 */
const OPEN_LOOP_QUEUE_MS = 12;
/** Floor of the adaptive in-flight limit. With fewer requests in flight, an event-loop turn would do too little work. */
const LEAST = 32;
/** Factors by which the adaptive in-flight limits shrink or grow in one step. */
const SHRINK = 0.8;
const GROW = 1.5;
/** Decay of the peak answer rate per load sample. The peak halves in seven seconds. */
const FADE = 0.99;

export class FairShare {
  readonly load: LoadWatch;
  readonly #limits: Bounds;
  underWay = 0;
  /** Number of connections with at least one request in flight. */
  busy = 0;
  /** Number of busy connections, plus multi-key commands, that want more than their fair share. */
  greedy = 0;
  /**
   * Totals of open-loop connections, which send without waiting for replies (see `SendPattern`): their requests in
   * flight, and how many of these connections have any.
   */
  readonly openLoops = { underWay: 0, busy: 0 };
  /** Whether light clients were active recently, so that greedy connections must be throttled. */
  hasLightClients = false;
  /** Whether the last load sample saw no request answered. Requests then wait because of a fault, not because of load. */
  isStalled = false;
  /**
   * Adaptive limit on all requests in flight. Under load it approaches the number that can be answered within the
   * target queueing time.
   */
  #soon: number;
  /** Requests answered per millisecond. While there are open loops, the recent peak of that rate. */
  #perMs = 0;
  #greedyMost: number;

  /** `idleMs` returns the event loop's total idle time; see `LoadWatch`. */
  constructor(limits: Bounds, idleMs?: () => number) {
    this.load = new LoadWatch(idleMs);
    this.#limits = limits;
    this.#soon = limits.fairShareMax;
    this.#greedyMost = limits.fairShareGreedyMax;
  }

  onTurnEnd(nowMs: number, hasLightClients: boolean): void {
    this.hasLightClients = hasLightClients;
    const load = this.load.look(nowMs, this.openLoops.busy > 0);
    if (load !== null) this.adapt(load);
  }

  /**
   * Adjusts the in-flight limits to a new load sample. The limits grow while the event loop is not busy: requests then
   * wait for something other than the CPU, such as another region, so more may be in flight.
   */
  adapt({ isBusy, perMs }: Load): void {
    const { fairShareMax, fairShareGreedyMax } = this.#limits;
    const more = (bound: number): number => Math.min(fairShareMax, GROW * bound);
    const fewer = (bound: number, least: number): number =>
      Math.min(fairShareMax, Math.max(least, SHRINK * bound));
    // With open loops, use the recent peak rate. Refusals lower the current rate, and a limit that followed it would
    // cause ever more refusals.
    this.#perMs = this.openLoops.busy > 0 ? Math.max(perMs, FADE * this.#perMs) : perMs;
    const queueMs = this.openLoops.busy > 0 ? OPEN_LOOP_QUEUE_MS : QUEUE_MS;
    this.#soon = isBusy ? fewer(this.#soon, Math.max(LEAST, queueMs * this.#perMs)) : more(this.#soon);
    const wantsMore = !isBusy && this.greedy > 0;
    this.#greedyMost = wantsMore ? more(this.#greedyMost) : fewer(this.#greedyMost, fairShareGreedyMax);
    this.isStalled = perMs === 0;
  }

  /** How many requests one connection, or one multi-key command, may have in flight now. Never more than `most`. */
  share(most: number, isGreedy: boolean): number {
    if (isGreedy && this.hasLightClients) return Math.min(most, partOf(this.#greedyMost, this.greedy, 1));
    const { fairShareMax, fairShareMin } = this.#limits;
    if (this.underWay < this.#soon) return most;
    return Math.min(most, partOf(this.#soon, this.busy, this.underWay < fairShareMax ? fairShareMin : 1));
  }

  /**
   * Whether an open-loop connection with `underWay` requests in flight has used up its share. Open loops together may
   * have the adaptive limit, or as many requests as all other connections if that is more.
   */
  isFull(underWay: number): boolean {
    const { openLoops } = this;
    const all = Math.max(this.#soon, this.underWay - openLoops.underWay);
    return openLoops.underWay >= all && underWay * openLoops.busy >= all;
  }
}

function partOf(all: number, connections: number, least: number): number {
  return Math.max(least, Math.floor(all / Math.max(1, connections)));
}

/** Counts one connection's requests in flight, and keeps the totals in `FairShare` up to date. */
export class Place {
  readonly #fairShare: FairShare;
  #underWay = 0;
  #isGreedy = false;
  #isOpenLoop = false;

  constructor(fairShare: FairShare) {
    this.#fairShare = fairShare;
  }

  begin(): void {
    if (this.#underWay++ === 0) this.#count(1);
    this.#fairShare.underWay++;
    if (this.#isOpenLoop) this.#fairShare.openLoops.underWay++;
  }

  end(): void {
    if (--this.#underWay === 0) this.#count(-1);
    this.#fairShare.underWay--;
    if (this.#isOpenLoop) this.#fairShare.openLoops.underWay--;
  }

  set isGreedy(isGreedy: boolean) {
    if (isGreedy === this.#isGreedy) return;
    this.#isGreedy = isGreedy;
    if (this.#underWay > 0) this.#fairShare.greedy += isGreedy ? 1 : -1;
  }

  /** Records whether the client keeps sending without waiting for replies. */
  set isOpenLoop(isOpenLoop: boolean) {
    if (isOpenLoop === this.#isOpenLoop) return;
    this.#isOpenLoop = isOpenLoop;
    const { openLoops } = this.#fairShare;
    openLoops.underWay += isOpenLoop ? this.#underWay : -this.#underWay;
    if (this.#underWay > 0) openLoops.busy += isOpenLoop ? 1 : -1;
  }

  /** Whether this connection, as an open loop, has used up its share of requests in flight. */
  get isFull(): boolean {
    return this.#fairShare.isFull(this.#underWay);
  }

  #count(change: 1 | -1): void {
    this.#fairShare.busy += change;
    if (this.#isGreedy) this.#fairShare.greedy += change;
    if (this.#isOpenLoop) this.#fairShare.openLoops.busy += change;
  }
}
