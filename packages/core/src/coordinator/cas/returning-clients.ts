/**
 * Decides how long a proposer waits after a round that has answered clients in other regions
 * (design/regions.md#two-round-trips). They need a round trip to ask again, and so does the next prepare
 * phase. Without a head start they would just miss that round, and wait for a whole further one.
 */

/** The limits of the wait, as shares of a prepare phase. A longer wait would cost more than it saves. */
const SHARE_MIN = 1 / 8;
const SHARE_MAX = 1 / 2;
/** The wait is this multiple of what the clients have last needed, because their speed varies. */
const MARGIN = 1.5;

export class ReturningClients {
  /** How long the latest prepare phase took. */
  prepareMs = 0;
  #answeredMs = 0;
  /** The number of answered requests that have no successor yet. */
  #missing = 0;
  /** How long it took until all requests of the last such round had one. */
  #returnMs = Infinity;

  /** Called when a round has answered `count` requests. Returns the time to wait, in ms. */
  onAnswered(count: number, nowMs: number): number {
    const { prepareMs } = this;
    const neededMs = this.#missing === 0 ? this.#returnMs - prepareMs : Infinity;
    this.#answeredMs = nowMs;
    this.#missing = count;
    // Clients that take much longer are not waiting for their replies, so no head start would help them.
    const wantedMs = neededMs > SHARE_MAX * prepareMs ? 0 : MARGIN * neededMs;
    return Math.min(SHARE_MAX * prepareMs, Math.max(SHARE_MIN * prepareMs, wantedMs));
  }

  onArrived(nowMs: number): void {
    if (this.#missing > 0 && --this.#missing === 0) this.#returnMs = nowMs - this.#answeredMs;
  }
}
