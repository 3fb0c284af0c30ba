/**
 * Gives each member slightly different buffer sizes. Replicas receive the same writes, so with equal buffers they would
 * all flush and compact at the same moment, and no quorum could avoid the busy replica.
 */

/** Multiples of the golden ratio, modulo 1, spread most evenly over the unit interval (Knuth, volume 3, 6.4). */
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2;

/** Returns the factor in (0.75, 1] by which a member scales its write buffers and journal segments. */
export function staggerOf(memberId: number): number {
  return 1 - ((memberId * GOLDEN_RATIO) % 1) / 4;
}
