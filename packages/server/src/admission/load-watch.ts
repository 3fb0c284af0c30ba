/** Tells whether this process has more to do than it can, and how many requests it answers meanwhile. */

const EVERY_MS = 100;
/** Of its time an event loop that waits now and then is not the reason why requests wait. */
const BUSY_SHARE = 0.95;
/**
 * The same while queues are known to grow. Members that share cores, or wait for each other, are at their limit well below
 * `BUSY_SHARE`.
 */
const BEHIND_BUSY_SHARE = 0.6;

export interface Load {
  /** The event loop had something to do all the time. */
  readonly isBusy: boolean;
  /** Requests that were answered in a millisecond. */
  readonly perMs: number;
}

export class LoadWatch {
  readonly #idleMs: () => number;
  #ended = 0;
  #sinceMs = Number.NaN;
  #idleSinceMs = 0;

  /** `idleMs`: for how long the event loop has waited for something to do since the start. */
  constructor(idleMs: () => number = () => performance.eventLoopUtilization().idle) {
    this.#idleMs = idleMs;
  }

  /** A request was answered, not refused. */
  onEnd(): void {
    this.#ended++;
  }

  /**
   * The load since the last time, or null: that was a moment ago, or never. What a start costs is no load. `isBehind`: clients
   * send more than is answered.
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
