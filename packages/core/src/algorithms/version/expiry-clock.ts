/**
 * The clock by which values expire: this member's wall clock, clamped to the range in which most members' wall clocks
 * lie. So a single wrong clock changes no time to live, not even at its own member. The hybrid clock would not work
 * here, because it follows the member that is furthest ahead.
 *
 * A value that has expired at one member must not be live at another. So every frame carries the sender's latest
 * reading, and the receiver advances to it. This applies up to `EXPIRY_AHEAD_MS`; beyond that, one of the two clocks
 * must be wrong.
 */
import type { Clock } from "../../ports/clock.ts";

/** How far the expiry clock may run ahead of the majority's wall-clock time. */
export const EXPIRY_AHEAD_MS = 500;

export class ExpiryClock {
  readonly #clock: Clock;
  /** Bounds on the majority's wall-clock time, as offsets from this member's monotonic clock. */
  #lowMs = -Infinity;
  #highMs = Infinity;
  #latestMs = 0;
  /** Number of wall clocks that the bounds are based on, including this member's. */
  clocks = 1;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * The current time for expiry, in whole ms since 1970. It steps back only if the majority's time falls more than
   * `EXPIRY_AHEAD_MS` behind it.
   */
  nowMs(): number {
    const majorityMs = this.#majorityMs();
    if (this.#latestMs < majorityMs || this.#latestMs > majorityMs + EXPIRY_AHEAD_MS)
      this.#latestMs = majorityMs;
    return this.#latestMs;
  }

  /** This member's uncorrected wall clock, in whole ms since 1970. */
  wallMs(): number {
    return Math.floor(this.#clock.wallMs());
  }

  /** Advances to a peer's reading, so that values that have expired there are expired here too. Ignores a reading too far ahead. */
  observe(judgedMs: number): void {
    if (judgedMs > this.nowMs() && judgedMs <= this.#majorityMs() + EXPIRY_AHEAD_MS)
      this.#latestMs = judgedMs;
  }

  /** Sets the bounds on the majority's time, as offsets from the monotonic clock. `clocks` is the number of clocks behind them. */
  keepWithin(lowMs: number, highMs: number, clocks: number): void {
    this.clocks = clocks;
    this.#lowMs = lowMs;
    this.#highMs = highMs;
  }

  #majorityMs(): number {
    const monoMs = this.#clock.monoMs();
    const atLeast = Math.max(this.#clock.wallMs(), monoMs + this.#lowMs);
    return Math.floor(Math.min(atLeast, monoMs + this.#highMs));
  }
}
