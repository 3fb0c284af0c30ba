/**
 * Decides when a slow read asks further replicas: hedged requests (Dean and Barroso, "The Tail at Scale",
 * 2013).
 *
 * The delay follows the 97th percentile of reads. A token bucket allows one hedge for 20 reads, so that
 * hedges add little load when all replicas are slow. A replica that a hedge has overtaken is asked last for a
 * while.
 */
import type { MemberId } from "../model/member.ts";
import { HedgeDelay } from "./hedge-delay.ts";

const LATE_SHARE = 0.03;
const READS_PER_HEDGE = 20;
/** Capacity of the token bucket: enough hedges for the reads in flight when a replica stalls. */
const BURST_HEDGES = 100;
const PASS_OVER_MS = 250;

export class ReadHedges {
  readonly #delay: HedgeDelay;
  /** Tokens in the bucket. Each read adds one, and a hedge costs `READS_PER_HEDGE`. */
  #credit = BURST_HEDGES * READS_PER_HEDGE;
  readonly #passedOverUntilMs = new Map<MemberId, number>();

  constructor(delayMsMax: number) {
    this.#delay = new HedgeDelay(LATE_SHARE, delayMsMax, delayMsMax);
  }

  /** Records the start of a read. Returns the ms after which the read counts as late and may hedge. */
  onRead(): number {
    this.#credit = Math.min(BURST_HEDGES * READS_PER_HEDGE, this.#credit + 1);
    return this.#delay.next();
  }

  /** Lengthens the hedge delay. Call it once for each late read. */
  onLate(): void {
    this.#delay.onLate();
  }

  /** Takes the tokens for one hedge. Returns false if the rate limit forbids hedging now. */
  tryHedge(): boolean {
    if (this.#credit < READS_PER_HEDGE) return false;
    this.#credit -= READS_PER_HEDGE;
    return true;
  }

  /** Penalizes `replica` for a while, because a replica that was asked later answered before it. */
  onOvertaken(replica: MemberId, nowMs: number): void {
    this.#passedOverUntilMs.set(replica, nowMs + PASS_OVER_MS);
  }

  /** The ms to add to a replica's round trip when choosing replicas for a read. Decays to 0 over time. */
  penaltyMs(replica: MemberId, nowMs: number): number {
    return Math.max(0, (this.#passedOverUntilMs.get(replica) ?? 0) - nowMs);
  }
}
