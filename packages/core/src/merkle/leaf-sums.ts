/**
 * The sums that make up the hash trees. A *leaf* is one sixteenth of a slot, chosen by the hash of the key; its records are one
 * contiguous key range of the engine, whatever the number of partitions. A leaf's sum is the sum of its records' digests, in four
 * 32-bit lanes that are added independently. So it does not depend on the order in which records arrive, and a change costs one
 * subtraction and one addition. A slot's sum is the sum of its leaves, and a partition's is the sum of its slots, so inner nodes
 * need not be stored. After Merkle, "A Digital Signature Based on a Conventional Encryption Function", 1987, with sums of hashes
 * instead of hashes of hashes (Bellare and Micciancio, "A New Paradigm for Collision-free Hashing", 1997).
 */
export const LEAVES_PER_SLOT = 16;
export const LANES = 4;
/** Low bits of a key's 16-bit hash. The four bits above them select the key's leaf. */
const BITS_IN_LEAF = 12;

/** The hash sum of a leaf, slot or partition: `LANES` 32-bit integers. */
export type Sum = Int32Array;

export function newSum(): Sum {
  return new Int32Array(LANES);
}

/** Returns the leaf (0 .. 15) within its slot of a key with this 16-bit hash. */
export function leafOfHash(hash: number): number {
  return hash >>> BITS_IN_LEAF;
}

/** Returns the lowest key hash in `leaf`. Leaf 16 gives the exclusive end of the slot. */
export function firstHashOfLeaf(leaf: number): number {
  return leaf << BITS_IN_LEAF;
}

/** Adds a digest to a sum, lane by lane: `sums[at..] += digest[from..]`. */
export function addTo(sums: Sum, at: number, digest: Sum, from = 0): void {
  for (let lane = 0; lane < LANES; lane++)
    sums[at + lane] = ((sums[at + lane] ?? 0) + (digest[from + lane] ?? 0)) | 0;
}

/** Subtracts a digest from a sum, lane by lane: `sums[at..] -= digest`. */
export function takeFrom(sums: Sum, at: number, digest: Sum): void {
  for (let lane = 0; lane < LANES; lane++)
    sums[at + lane] = ((sums[at + lane] ?? 0) - (digest[lane] ?? 0)) | 0;
}

/** Whether sum `a` equals the sum that starts at index `at` of `b`. */
export function sameSum(a: Sum, b: Sum, at: number): boolean {
  return a[0] === b[at] && a[1] === b[at + 1] && a[2] === b[at + 2] && a[3] === b[at + 3];
}
