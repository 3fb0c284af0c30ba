/**
 * The time after which a request is late, and may ask further replicas. It follows a percentile of the
 * requests: each request shortens it a little, and each late one lengthens it.
 */

/** Shortest delay. Timers have no finer resolution. */
export const HEDGE_MS_MIN = 2;
/** A late request lengthens the delay by this fraction. */
const STEP = 0.05;

export class HedgeDelay {
  readonly #lateShare: number;
  readonly #msMax: number;
  #ms: number;

  /** The delay begins at `firstMs`, and settles where `lateShare` of the requests are late. */
  constructor(lateShare: number, firstMs: number, msMax: number) {
    this.#lateShare = lateShare;
    this.#ms = firstMs;
    this.#msMax = msMax;
  }

  /** Records the start of a request, and returns its delay in ms. */
  next(): number {
    const ms = this.#ms;
    if (ms > HEDGE_MS_MIN) this.#ms *= 1 - this.#lateShare * STEP;
    return ms;
  }

  /** Call once for each late request. */
  onLate(): void {
    this.#ms = Math.min(this.#msMax, this.#ms * (1 + STEP));
  }
}
