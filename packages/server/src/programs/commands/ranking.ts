/**
 * Finds members of a sorted set by rank. The set is stored in order of insertion
 * (design/conditional-writes.md#collections), so only the members that a command asks for are decoded and
 * sorted. The others are compared by an estimate of their score, unless that is too close to call.
 */
import type { Bytes } from "@kvorum/core";
import quickselect from "quickselect";
import { argument, latin1 } from "../../protocol/arguments.ts";
import { ENTRY_US, type Entries } from "./entries.ts";
import type { KeyState } from "./key-state.ts";
import { decodeScore, estimateScore, orderOfEstimates } from "./scores.ts";

export interface Scored {
  readonly member: Bytes;
  /** The member as Latin-1, which compares like its bytes. */
  readonly name: string;
  readonly score: number;
}

/** A bound of a range: a score, or a member as Latin-1. Null stands for the lexicographical `-` and `+`. */
export interface Bound {
  readonly value: number | string | null;
  readonly isIncluded: boolean;
}

/** CPU time for estimating one score, and for comparing it a few times, in µs. */
const ESTIMATE_US = 0.2;

/** Orders members by score, and by their bytes if the scores are equal. */
export class Ranking {
  readonly #key: KeyState;
  readonly #entries: Entries;
  /** The members that take part, by their position in `#entries`. */
  #positions: number[] = [];
  readonly #estimates: number[] = [];
  readonly #decoded: (Scored | undefined)[] = [];

  /** Throws `WRONGTYPE`. */
  constructor(key: KeyState) {
    this.#key = key;
    this.#entries = key.entries("zset");
    key.charge(this.#entries.size * ESTIMATE_US);
    this.#entries.visitValues((position, bytes, from, to) => {
      while (this.#estimates.length < position) this.#estimates.push(0);
      this.#estimates.push(estimateScore(bytes, from, to));
      this.#positions.push(position);
    });
    this.#decoded.length = this.#estimates.length;
  }

  get size(): number {
    return this.#positions.length;
  }

  /** Leaves out the members below `bound` if `inward` is 1, and those above it if `inward` is -1. */
  limit({ value, isIncluded }: Bound, inward: 1 | -1): this {
    this.#positions = this.#positions.filter((position) => {
      if (value === null) return isIncluded;
      const order =
        typeof value === "string"
          ? compare(this.#at(position).name, value)
          : orderOfEstimates(this.#estimates[position] ?? 0, value) ||
            compare(this.#at(position).score, value);
      return order === 0 ? isIncluded : inward * order > 0;
    });
    return this;
  }

  /** The number of members that come before `member`, which has this `score`. */
  rankOf(member: Bytes, score: number): number {
    const scored = { member, name: latin1(member), score };
    const isBefore = (position: number): boolean =>
      (orderOfEstimates(this.#estimates[position] ?? 0, score) || orderOf(this.#at(position), scored)) < 0;
    return this.#positions.filter(isBefore).length;
  }

  /** The members from rank `start` to before rank `end`, which are interpreted as by `Array.slice`. */
  slice(start: number, end: number, isReverse: boolean): Scored[] {
    const positions = this.#positions;
    const { length } = positions;
    const clamp = (rank: number): number => (rank < 0 ? Math.max(0, length + rank) : Math.min(rank, length));
    const [from, to] = isReverse ? [length - clamp(end), length - clamp(start)] : [clamp(start), clamp(end)];
    if (from >= to) return [];
    const order = (a: number, b: number): number =>
      a === b
        ? 0
        : orderOfEstimates(this.#estimates[a] ?? 0, this.#estimates[b] ?? 0) ||
          orderOf(this.#at(a), this.#at(b));
    if (from > 0) quickselect(positions, from, 0, length - 1, order);
    if (to < length) quickselect(positions, to, from, length - 1, order);
    this.#key.charge((to - from) * ENTRY_US);
    const sorted = positions.slice(from, to).toSorted(isReverse ? (a, b) => order(b, a) : order);
    return sorted.map((position) => this.#at(position));
  }

  #at(position: number): Scored {
    let scored = this.#decoded[position];
    if (scored !== undefined) return scored;
    this.#key.charge(ENTRY_US);
    const entry = this.#entries.at(position);
    const member = argument(entry, 0);
    scored = { member, name: latin1(member), score: decodeScore(argument(entry, 1)) };
    this.#decoded[position] = scored;
    return scored;
  }
}

function orderOf(a: Scored, b: Scored): number {
  return compare(a.score, b.score) || compare(a.name, b.name);
}

function compare<Value extends number | string>(a: Value, b: Value): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
