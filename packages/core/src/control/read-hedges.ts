/**
 * Decides when a slow read asks further replicas: hedged requests (Dean and Barroso, "The Tail at Scale", 2013).
 *
 * The delay follows the 97th percentile of reads: each read shortens it a little, each late one lengthens it. A token
 * bucket allows one hedge for 20 reads, so that hedges add little load when all replicas are slow. A replica that a hedge
 * has overtaken is asked last for a while.
 */
import type { MemberId } from "../model/member.ts";

/** Timers are not finer. */
const DELAY_MS_MIN = 2;
const LATE_SHARE = 0.03;
/** A late read lengthens the delay by this part. */
const STEP = 0.05;
const READS_PER_HEDGE = 20;
/** Enough for the reads that are under way when a replica stalls. */
const BURST_HEDGES = 100;
const PASS_OVER_MS = 250;

export class ReadHedges {
  readonly #delayMsMax: number;
  #delayMs: number;
  /** In reads. */
  #credit = BURST_HEDGES * READS_PER_HEDGE;
  readonly #passedOverUntilMs = new Map<MemberId, number>();

  constructor(delayMsMax: number) {
    this.#delayMsMax = delayMsMax;
    this.#delayMs = delayMsMax;
  }

  /** A read begins. Returns after how many ms it is late. */
  onRead(): number {
    this.#credit = Math.min(BURST_HEDGES * READS_PER_HEDGE, this.#credit + 1);
    const delayMs = this.#delayMs;
    if (delayMs > DELAY_MS_MIN) this.#delayMs *= 1 - LATE_SHARE * STEP;
    return delayMs;
  }

  /** Once for each read that is late. */
  onLate(): void {
    this.#delayMs = Math.min(this.#delayMsMax, this.#delayMs * (1 + STEP));
  }

  /** Counts one hedge; false: there have been too many. */
  tryHedge(): boolean {
    if (this.#credit < READS_PER_HEDGE) return false;
    this.#credit -= READS_PER_HEDGE;
    return true;
  }

  /** A replica that was asked later has answered before this one. */
  onOvertaken(replica: MemberId, nowMs: number): void {
    this.#passedOverUntilMs.set(replica, nowMs + PASS_OVER_MS);
  }

  /** What to add to a replica's round trip when replicas are chosen, in ms. It falls to 0 as time passes. */
  penaltyMs(replica: MemberId, nowMs: number): number {
    return Math.max(0, (this.#passedOverUntilMs.get(replica) ?? 0) - nowMs);
  }
}
