/**
 * The key ranges that an exchange has found to differ. Neighbors are joined and long ranges are cut, so that each piece is worth
 * its calls and several can be worked on concurrently. A *position* is a slot times 65,536 plus a key hash.
 */
import type { Bytes } from "../../base/bytes.ts";
import { HASH_BITS, nodesAt } from "../hashtree/tree-digests.ts";
import { type KeySpace, bucketStart } from "../../storage/keyspace.ts";
import type { TreeNode } from "./digest-calls.ts";

const POSITIONS_OF_SLOT = 1 << HASH_BITS;
/** Two ranges are joined if at most about this many equal rows lie between them. Reading those costs as much as one more call. */
const GAP_ROWS_MAX = 128;
const PIECE_ROWS = 4_096;

interface Range {
  readonly partition: number;
  from: number;
  to: number;
  /** An estimate. */
  rows: number;
}

export class RangeQueue {
  readonly #ranges: Range[] = [];
  readonly #recordsOf: (slot: number) => number;

  /** `recordsOf` returns the number of this member's records in a slot. */
  constructor(recordsOf: (slot: number) => number) {
    this.#recordsOf = recordsOf;
  }

  get length(): number {
    return this.#ranges.length;
  }

  /** Adds the keys of a node whose slot has about `records`. Returns false if they were joined to the last range. */
  add(partition: number, { slot, level, index }: TreeNode, records: number): boolean {
    const width = POSITIONS_OF_SLOT / nodesAt(level);
    const from = slot * POSITIONS_OF_SLOT + index * width;
    const rows = records / nodesAt(level);
    const last = this.#ranges.at(-1);
    const gap =
      last?.partition === partition && last.to <= from ? this.#rowsBetween(last.to, from) : Infinity;
    if (last === undefined || gap > GAP_ROWS_MAX) {
      this.#ranges.push({ partition, from, to: from + width, rows });
      return true;
    }
    last.to = from + width;
    last.rows += gap + rows;
    return false;
  }

  /** Takes the next piece, of about `pieceRows` rows. `isLast` says that it ends a range for which `add` returned true. */
  take(pieceRows = PIECE_ROWS): (KeySpace & { readonly partition: number; readonly isLast: boolean }) | null {
    const [range] = this.#ranges;
    if (range === undefined) return null;
    const { partition, from, rows } = range;
    const to = rows < 2 * pieceRows ? range.to : from + Math.ceil(((range.to - from) * pieceRows) / rows);
    const isLast = to >= range.to;
    range.rows -= (rows * (to - from)) / (range.to - from);
    range.from = to;
    if (isLast) this.#ranges.shift();
    return { partition, from: keyAt(from), to: keyAt(to), isLast };
  }

  #rowsBetween(from: number, to: number): number {
    let rows = 0;
    for (let at = from; at < to && rows <= GAP_ROWS_MAX;) {
      const slot = at >>> HASH_BITS;
      const end = Math.min(to, (slot + 1) * POSITIONS_OF_SLOT);
      rows += (this.#recordsOf(slot) * (end - at)) / POSITIONS_OF_SLOT;
      at = end;
    }
    return rows;
  }
}

function keyAt(position: number): Bytes {
  return bucketStart(position >>> HASH_BITS, position % POSITIONS_OF_SLOT, 0);
}
