/** Runs password checks in the order of arrival, a few at a time. */

interface CheckLimits {
  readonly runningMax: number;
  readonly waitingMax: number;
  /**
   * After a check, its slot stays idle for this multiple of the check's duration. A factor of 9 caps a slot at a tenth of a core.
   */
  readonly restFactor: number;
}

export class CheckQueue {
  readonly #limits: CheckLimits;
  readonly #waiting: (() => void)[] = [];
  #running = 0;

  constructor(limits: CheckLimits) {
    this.#limits = limits;
  }

  /**
   * Runs `check` when a slot is free and returns its result. Returns `full` without calling it if `waitingMax` checks are queued.
   */
  async run<T>(check: () => Promise<T>): Promise<T | "full"> {
    const { runningMax, waitingMax, restFactor } = this.#limits;
    if (this.#waiting.length >= waitingMax) return "full";
    if (this.#running >= runningMax) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    else this.#running++;
    const startMs = performance.now();
    try {
      return await check();
    } finally {
      setTimeout(() => this.#next(), restFactor * (performance.now() - startMs));
    }
  }

  #next(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#running--;
    else next();
  }
}
