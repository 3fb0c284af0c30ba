/**
 * Replicas get the same writes. With buffers of the same size they would all flush and compact at the same moment, and no
 * quorum could pass over a busy one. So each member has sizes of its own.
 */

/** Its multiples spread most evenly over an interval (Knuth, volume 3, 6.4). */
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2;

/** The factor, above 0.75 and at most 1, for a member's write buffers and journal segments. */
export function staggerOf(memberId: number): number {
  return 1 - ((memberId * GOLDEN_RATIO) % 1) / 4;
}
