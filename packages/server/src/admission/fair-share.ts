/**
 * Limits the requests that each connection may have in flight when many compete, so that a client with a thousand
 * pipelined requests does not delay the others. A lone client has no such limit. While light clients are active, heavy
 * ones share `fairShareGreedyMax`.
 */
import type { RespLimits } from "../config/limits.ts";
import { type Load, LoadWatch } from "./load-watch.ts";

type Bounds = Pick<RespLimits, "fairShareMax" | "fairShareMin" | "fairShareGreedyMax">;

/** While the process is busy, requests should not wait in the member for longer than this. */
const QUEUE_MS = 25;
/** The same beside open loops: replies keep their order, so a refusal waits for the requests before it. */
const OPEN_LOOP_QUEUE_MS = 12;
/** With fewer under way, too little would be done in a turn. */
const LEAST = 32;
/** The bounds move by so much at a time. */
const SHRINK = 0.8;
const GROW = 1.5;
/** What is left of the best rate after each look: half after seven seconds. */
const FADE = 0.99;

export class FairShare {
  readonly load: LoadWatch;
  readonly #limits: Bounds;
  underWay = 0;
  /** Connections that have something under way. */
  busy = 0;
  /** Connections among them, and commands on many keys, that ask for more than a share. */
  greedy = 0;
  /** What connections have under way that send more than is answered (`SendPattern`), and how many these are. */
  readonly openLoops = { underWay: 0, busy: 0 };
  /** Modest clients are about. */
  isPressed = false;
  /** Nothing was answered lately: requests wait for a fault to end, not because of the load. */
  isStalled = false;
  /** As many as are answered in the time that requests may wait. */
  #soon: number;
  /** Answers in a millisecond; with open loops, the most lately. */
  #perMs = 0;
  #greedyMost: number;

  /** `idleMs`: see `LoadWatch`. */
  constructor(limits: Bounds, idleMs?: () => number) {
    this.load = new LoadWatch(idleMs);
    this.#limits = limits;
    this.#soon = limits.fairShareMax;
    this.#greedyMost = limits.fairShareGreedyMax;
  }

  onTurnEnd(nowMs: number, isPressed: boolean): void {
    this.isPressed = isPressed;
    const load = this.load.look(nowMs, this.openLoops.busy > 0);
    if (load !== null) this.adapt(load);
  }

  /**
   * Moves the bounds towards what the load allows. If requests wait although the process is not busy, they wait for
   * something else, such as another region, and more of them may be under way.
   */
  adapt({ isBusy, perMs }: Load): void {
    const { fairShareMax, fairShareGreedyMax } = this.#limits;
    const more = (bound: number): number => Math.min(fairShareMax, GROW * bound);
    const fewer = (bound: number, least: number): number =>
      Math.min(fairShareMax, Math.max(least, SHRINK * bound));
    // Refusals lower the rate. A bound that followed it would cause more of them, and so on.
    this.#perMs = this.openLoops.busy > 0 ? Math.max(perMs, FADE * this.#perMs) : perMs;
    const queueMs = this.openLoops.busy > 0 ? OPEN_LOOP_QUEUE_MS : QUEUE_MS;
    this.#soon = isBusy ? fewer(this.#soon, Math.max(LEAST, queueMs * this.#perMs)) : more(this.#soon);
    const wantsMore = !isBusy && this.greedy > 0;
    this.#greedyMost = wantsMore ? more(this.#greedyMost) : fewer(this.#greedyMost, fairShareGreedyMax);
    this.isStalled = perMs === 0;
  }

  /** How many requests one connection, or one command on several keys, may have under way, at most `most`. */
  share(most: number, isGreedy: boolean): number {
    if (isGreedy && this.isPressed) return Math.min(most, partOf(this.#greedyMost, this.greedy, 1));
    const { fairShareMax, fairShareMin } = this.#limits;
    if (this.underWay < this.#soon) return most;
    return Math.min(most, partOf(this.#soon, this.busy, this.underWay < fairShareMax ? fairShareMin : 1));
  }

  /**
   * Whether an open loop that has so many under way may not have more: all of them together may have what is answered
   * soon, or as many as all other connections.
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

/** What one connection has under way. */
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

  /** It sends more than is answered. */
  set isOpenLoop(isOpenLoop: boolean) {
    if (isOpenLoop === this.#isOpenLoop) return;
    this.#isOpenLoop = isOpenLoop;
    const { openLoops } = this.#fairShare;
    openLoops.underWay += isOpenLoop ? this.#underWay : -this.#underWay;
    if (this.#underWay > 0) openLoops.busy += isOpenLoop ? 1 : -1;
  }

  /** One request more would be too much. */
  get isFull(): boolean {
    return this.#fairShare.isFull(this.#underWay);
  }

  #count(change: 1 | -1): void {
    this.#fairShare.busy += change;
    if (this.#isGreedy) this.#fairShare.greedy += change;
    if (this.#isOpenLoop) this.#fairShare.openLoops.busy += change;
  }
}
