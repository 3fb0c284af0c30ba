/** Samples the load of this process: whether the event loop is saturated, and how many requests are answered per ms. */

const EVERY_MS = 100;
/** Utilization above which the event loop counts as busy. Below it, the event loop is not the reason why requests wait. */
const BUSY_SHARE = 0.95;
/**
 * Replaces `BUSY_SHARE` while queues are known to grow. Members that share cores, or wait for each other, reach their
 * limit at a much lower utilization.
 */
const BEHIND_BUSY_SHARE = 0.6;

export interface Load {
  /** Whether the event loop's utilization was above the busy threshold during the sample. */
  readonly isBusy: boolean;
  /** Requests answered per millisecond. */
  readonly perMs: number;
}

export class LoadWatch {
  readonly #idleMs: () => number;
  #ended = 0;
  #sinceMs = Number.NaN;
  #idleSinceMs = 0;

  /** `idleMs` returns the total time that the event loop has been idle since the process started. */
  constructor(idleMs: () => number = () => performance.eventLoopUtilization().idle) {
    this.#idleMs = idleMs;
  }

  /** Counts a request that ran and was answered. Refused requests do not count. */
  onEnd(): void {
    this.#ended++;
  }

  /**
   * Returns the load since the previous sample. Null if that sample is less than `EVERY_MS` old, and on the first call,
   * so that startup work does not count as load. `isBehind` says that clients send faster than they are answered.
   */
  look(nowMs: number, isBehind = false): Load | null {
    const ms = nowMs - this.#sinceMs;
    if (ms < EVERY_MS) return null;
    const idleMs = this.#idleMs();
    const busyShare = isBehind ? BEHIND_BUSY_SHARE : BUSY_SHARE;
    const load = Number.isNaN(ms)
      ? null
      : { isBusy: idleMs - this.#idleSinceMs < (1 - busyShare) * ms, perMs: this.#ended / ms };
    this.#ended = 0;
    this.#sinceMs = nowMs;
    this.#idleSinceMs = idleMs;
    return load;
  }
}
