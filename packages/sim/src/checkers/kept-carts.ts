/** Checks that under `merge` a write with a context is replaced exactly by the writes that have seen it. */
import type { Dot } from "@kvorum/core";

export interface CartWrite {
  readonly key: string;
  /** Unique among all writes. Null for a delete. */
  readonly value: string | null;
  /** The values that the client knew when it got its context. */
  readonly seen: readonly string[];
  readonly w: number;
  readonly beganUs: number;
  readonly region: string;
  dot: Dot | null;
  /** Whether the write was acknowledged, and has not been lost with all the disks that had it. */
  isCertain: boolean;
  /** Whether the reply said that nothing was written. */
  isRefused: boolean;
}

/**
 * Returns the problems of a key that shows `shown` after all its `writes` have ended and all replicas agree.
 */
export function checkCart(writes: readonly CartWrite[], shown: readonly string[]): string[] {
  return writes.flatMap(({ key, value, isCertain, isRefused }) => {
    if (value === null) return [];
    const successors = writes.filter((other) => !other.isRefused && other.seen.includes(value));
    if (!shown.includes(value))
      return isCertain && successors.length === 0
        ? [`dropped: ${key} lacks ${value}, which no write has seen`]
        : [];
    if (isRefused) return [`refused but written: ${key} has ${value}`];
    return successors.some((other) => other.isCertain) ? [`not replaced: ${key} still has ${value}`] : [];
  });
}
