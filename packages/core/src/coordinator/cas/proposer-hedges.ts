/**
 * Decides when a conditional write is sent to a second proposer although the first one answers probes: its disk may hang. Two
 * proposers get in each other's way, so this waits several times as long as answers usually take, and is rationed like the hedges of
 * reads.
 */
import { ReadHedges } from "../../control/read-hedges.ts";

const DELAY_MS_MIN = 20;
const USUAL_TIMES = 4;
const TOLERATED_TIMES = 2;

export class ProposerHedges {
  readonly #budget = new ReadHedges(DELAY_MS_MIN);
  /** How long another member usually takes to answer. */
  #usualMs = 0;

  get delayMs(): number {
    return Math.max(DELAY_MS_MIN, USUAL_TIMES * this.#usualMs);
  }

  /**
   * A proposer whose probes take less than this is not replaced, although it counts as slow. Under load a request queues for longer
   * than such a pause lasts, and a second proposer would cost all clients of a hot key more than it saves.
   */
  get toleratedMs(): number {
    return TOLERATED_TIMES * this.#usualMs;
  }

  onAsked(): void {
    this.#budget.onRead();
  }

  /** `tookMs`: without the way to another region. */
  onAnswered(tookMs: number): void {
    this.#usualMs += (Math.min(Math.max(0, tookMs), this.delayMs) - this.#usualMs) / 32;
  }

  /** Counts one hedge; false: there have been too many. */
  tryHedge(): boolean {
    return this.#budget.tryHedge();
  }
}
