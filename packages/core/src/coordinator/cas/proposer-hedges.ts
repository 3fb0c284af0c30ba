/**
 * Decides when to send a conditional write to a second proposer although the first still answers probes (its disk may
 * hang). Two proposers contend with each other, so the delay is several times the usual answer time, and hedges are
 * rate-limited like those of reads.
 */
import { ReadHedges } from "../../control/read-hedges.ts";

const DELAY_MS_MIN = 20;
const USUAL_TIMES = 4;
const TOLERATED_TIMES = 2;

export class ProposerHedges {
  readonly #budget = new ReadHedges(DELAY_MS_MIN);
  /** Moving average of the time that a remote proposer takes to answer. */
  #usualMs = 0;

  get delayMs(): number {
    return Math.max(DELAY_MS_MIN, USUAL_TIMES * this.#usualMs);
  }

  /**
   * A proposer whose late probes take less than this is not replaced, although it counts as slow. Under load, requests queue for
   * longer than such a pause anyway, and a second proposer would cost the clients of a hot key more than it saves.
   */
  get toleratedMs(): number {
    return TOLERATED_TIMES * this.#usualMs;
  }

  onAsked(): void {
    this.#budget.onRead();
  }

  /** Adds a sample to the average answer time. `tookMs` excludes the round trip to another region. */
  onAnswered(tookMs: number): void {
    this.#usualMs += (Math.min(Math.max(0, tookMs), this.delayMs) - this.#usualMs) / 32;
  }

  /** Takes one hedge from the budget. Returns false if the budget is exhausted. */
  tryHedge(): boolean {
    return this.#budget.tryHedge();
  }
}
