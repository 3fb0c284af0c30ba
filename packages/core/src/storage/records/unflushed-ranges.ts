/** The key ranges that may have ingested records which a crash would lose. No decision may rely on such a record. */
import { type Bytes, compareBytes } from "../../base/bytes.ts";
import { type KeySpace, overlaps } from "../keyspace.ts";

export class UnflushedRanges {
  readonly #ranges = new Set<KeySpace & { readonly waiters: (() => void)[] }>();

  /** Adds a range before its first record is ingested. Call the result when the engine has flushed its last one. */
  add({ from, to }: KeySpace): () => void {
    const range = { from, to, waiters: new Array<() => void>() };
    this.#ranges.add(range);
    return () => {
      this.#ranges.delete(range);
      for (const waiter of range.waiters) waiter();
    };
  }

  has(key: Bytes): boolean {
    for (const { from, to } of this.#ranges)
      if (compareBytes(from, key) <= 0 && compareBytes(key, to) < 0) return true;
    return false;
  }

  /** Calls `ended` when all records that have been ingested into `range` so far are durable, possibly before this returns. */
  afterFlush(range: KeySpace, ended: () => void): void {
    const awaited = [...this.#ranges].filter((each) => overlaps(each, range));
    let left = awaited.length;
    const onFlushed = (): void => {
      if (--left === 0) ended();
    };
    if (left === 0) ended();
    for (const { waiters } of awaited) waiters.push(onFlushed);
  }
}
