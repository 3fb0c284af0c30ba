/** Limits a frequent event to one report per interval, with the number of suppressed ones. */

const EVERY_MS = 1_000;

export class Rarely {
  readonly #everyMs: number;
  #saidMs = Number.NEGATIVE_INFINITY;
  #unsaid = 0;

  constructor(everyMs = EVERY_MS) {
    this.#everyMs = everyMs;
  }

  /**
   * Returns null if this event should be suppressed, otherwise the number suppressed since the last report. `nowMs`
   * must be monotonic.
   */
  admit(nowMs: number): number | null {
    if (nowMs - this.#saidMs < this.#everyMs) {
      this.#unsaid++;
      return null;
    }
    const unsaid = this.#unsaid;
    this.#saidMs = nowMs;
    this.#unsaid = 0;
    return unsaid;
  }
}
