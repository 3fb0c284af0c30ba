/** Chooses the key of each request: uniformly, or by Zipf's law as in YCSB. */
import type { Random } from "@kvorum/core";

/** `hot` always picks the same key, which lies outside the key range of the other distributions. */
export type Distribution = "uniform" | "zipfian" | "hot";

/** The skew that YCSB uses. The hottest of a million keys gets 1 request in 15. */
export const ZIPF_SKEW = 0.99;

const TWO_32 = 2 ** 32;

export interface KeyChooser {
  /** Returns a key index from 0 to `count` − 1. The `hot` distribution returns `count`. */
  next(): number;
}

/** A random number in [0, 1). */
function unit(random: Random): number {
  return random.u32() / TWO_32;
}

class Uniform implements KeyChooser {
  readonly #count: number;
  readonly #random: Random;

  constructor(count: number, random: Random) {
    this.#count = count;
    this.#random = random;
  }

  next(): number {
    return Math.floor(unit(this.#random) * this.#count);
  }
}

/** Draws rank k with probability proportional to 1 ÷ k^skew. Exact: it searches a table of cumulative sums. */
class Zipfian implements KeyChooser {
  readonly #sums: Float64Array;
  readonly #random: Random;
  readonly #step: number;

  constructor(count: number, random: Random) {
    this.#sums = new Float64Array(count);
    this.#random = random;
    this.#step = coprimeStep(count);
    let sum = 0;
    for (let rank = 1; rank <= count; rank++) {
      sum += 1 / rank ** ZIPF_SKEW;
      this.#sums[rank - 1] = sum;
    }
  }

  next(): number {
    const sums = this.#sums;
    const at = unit(this.#random) * (sums[sums.length - 1] ?? 0);
    let low = 0;
    let high = sums.length - 1;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((sums[middle] ?? 0) > at) high = middle;
      else low = middle + 1;
    }
    return keyOfRank(low, this.#step, sums.length);
  }
}

/** Maps a rank to a key so that hot keys are scattered, as in real data. A bijection, since `step` and `count` are coprime. */
function keyOfRank(rank: number, step: number, count: number): number {
  return (rank * step) % count;
}

function coprimeStep(count: number): number {
  let step = Math.floor(count * 0.618) | 1;
  while (greatestDivisor(step, count) !== 1) step += 2;
  return step;
}

function greatestDivisor(a: number, b: number): number {
  return b === 0 ? a : greatestDivisor(b, a % b);
}

export function keyChooser(distribution: Distribution, count: number, random: Random): KeyChooser {
  if (distribution === "hot") return { next: () => count };
  return distribution === "uniform" ? new Uniform(count, random) : new Zipfian(count, random);
}

/** The name of a key, in the format that `redis-benchmark` uses. */
export function keyName(index: number): string {
  return `key:${String(index).padStart(12, "0")}`;
}
