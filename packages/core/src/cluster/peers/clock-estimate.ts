/**
 * Bounds on another member's clock (ADR 23). If a peer read its clock between two instants of our monotonic clock, its offset is
 * known to within that interval, however slow the network is.
 */

/** Allowance for clock drift: an estimate is widened by this much when a new reading contradicts it. */
const DRIFT_MS = 100;

/** A reading of unknown age that is this far behind the estimate probably comes from a clock that was set back. */
const DELAY_MS_MAX = 30_000;

/** Bounds on a clock minus our monotonic clock, in ms. */
export interface ClockBounds {
  readonly lowMs: number;
  /** `Infinity` while the only reading is from a caller's first frame, which may have waited long if this process was paused. */
  readonly highMs: number;
}

export class ClockEstimate implements ClockBounds {
  lowMs = -Infinity;
  highMs = Infinity;

  /**
   * Records that the clock showed `readingMs` (whole ms) between the monotonic times `sinceMs` and `nowMs`. Returns whether the
   * bounds have changed.
   *
   * A reading that contradicts the estimate replaces it, since a clock was set or has drifted. The new estimate stays about as
   * narrow as the old one, because with a wide one this member would briefly expire values by its own clock alone.
   */
  note(readingMs: number, sinceMs: number, nowMs: number): boolean {
    const lowMs = readingMs - nowMs;
    const highMs = readingMs + 1 - sinceMs;
    if (highMs === Infinity && lowMs < this.lowMs - DELAY_MS_MAX) {
      this.lowMs = lowMs;
      this.highMs = highMs;
    } else if (lowMs > this.highMs || highMs < this.lowMs) {
      const widthMs = this.highMs - this.lowMs + DRIFT_MS;
      const isLater = lowMs > this.highMs;
      this.lowMs = isLater ? lowMs : Math.max(lowMs, highMs - widthMs);
      this.highMs = isLater ? Math.min(highMs, lowMs + widthMs) : highMs;
    } else if (lowMs > this.lowMs || highMs < this.highMs) {
      this.lowMs = Math.max(this.lowMs, lowMs);
      this.highMs = Math.min(this.highMs, highMs);
    } else return false;
    return true;
  }
}

/** The most likely value within the bounds. */
export function likelyMs({ lowMs, highMs }: ClockBounds): number {
  return highMs === Infinity ? lowMs : (lowMs + highMs) / 2;
}

/** The smallest offset from `other` that the bounds allow, so that uncertainty alone never counts as skew. Negative if behind. */
export function certainOffsetMs({ lowMs, highMs }: ClockBounds, other: ClockBounds): number {
  return Math.round(Math.max(0, lowMs - other.highMs) + Math.min(0, highMs - other.lowMs));
}

export function exactly(ms: number): ClockBounds {
  return { lowMs: ms, highMs: ms };
}

/** Bounds on the clock at position `rank`, counted from the slowest at 0. The default is the median, or the slower middle clock. */
export function rankedClock(clocks: readonly ClockBounds[], rank = (clocks.length - 1) >> 1): ClockBounds {
  return {
    lowMs: clocks.map(({ lowMs }) => lowMs).toSorted((a, b) => a - b)[rank] ?? -Infinity,
    highMs: clocks.map(({ highMs }) => highMs).toSorted((a, b) => a - b)[rank] ?? Infinity,
  };
}
