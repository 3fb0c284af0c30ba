/**
 * Upper bound on how late current input may be. After a pause, sockets hold old messages, and their deadlines do not
 * reveal it: the sender's clock may be ahead. The member measures for how long it did not run.
 */

/** Shortest gap between beats that counts as a stall. Shorter gaps are normal for an event loop. */
const STALL_MS = 250;
/** An idle member may run only once for each heartbeat, so with rare heartbeats a gap must exceed their interval too. */
const STALL_HEARTBEATS = 1.25;
/** For this long after a stall all input counts as late, because the backlog takes many socket reads to drain. */
const DRAIN_MS = 1_000;

export class StallWatch {
  readonly #stallMs: number;
  #aliveMs: number;
  #lateMs = 0;
  #lateUntilMs = 0;

  constructor(nowMs: number, pingEveryMs: number) {
    this.#stallMs = Math.max(STALL_MS, STALL_HEARTBEATS * pingEveryMs);
    this.#aliveMs = nowMs;
  }

  /** Records that the process is running. Call it on every input, and at every heartbeat. */
  beat(nowMs: number): void {
    const gapMs = nowMs - this.#aliveMs;
    this.#aliveMs = nowMs;
    if (gapMs < this.#stallMs) return;
    this.#lateMs = nowMs < this.#lateUntilMs ? this.#lateMs + gapMs : gapMs;
    this.#lateUntilMs = nowMs + DRAIN_MS;
  }

  /** How long input that arrives now may have waited because this member stalled, in ms. */
  lateMs(nowMs: number): number {
    return nowMs < this.#lateUntilMs ? this.#lateMs : 0;
  }
}
