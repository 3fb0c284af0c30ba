/** In-memory index of the conflict ledger: the position, key hash and size of each entry, oldest first. */
import type { ConflictPosition } from "../../storage/keyspace.ts";

export interface IndexedConflict extends ConflictPosition {
  /** Hash of the storage key of the record in which the conflict occurred. */
  readonly keyHash: number;
  /** Size of the entry on disk, key and row together. */
  readonly bytes: number;
}

/** The array is compacted only after this many items have been removed from its front. */
const SLACK = 1024;

export class ConflictIndex {
  #items: IndexedConflict[] = [];
  /** Index of the oldest live item. Earlier items have been removed. */
  #from = 0;
  #bytes = 0;

  get size(): number {
    return this.#items.length - this.#from;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get oldest(): IndexedConflict | null {
    return this.#items[this.#from] ?? null;
  }

  get newest(): IndexedConflict | null {
    return this.size === 0 ? null : (this.#items.at(-1) ?? null);
  }

  /** Adds `item`, unless its position is taken. An entry of another member need not be the newest. */
  add(item: IndexedConflict): void {
    const at = this.#firstNotBelow(item);
    const next = this.#items[at];
    if (next !== undefined && comparePositions(next, item) === 0) return;
    this.#items.splice(at, 0, item);
    this.#bytes += item.bytes;
  }

  /** Adds the entries that were on disk at startup. None of them may be in the index already. */
  addEarlier(items: readonly IndexedConflict[]): void {
    this.#items = [...items, ...this.#items.slice(this.#from)].toSorted(comparePositions);
    this.#from = 0;
    for (const { bytes } of items) this.#bytes += bytes;
  }

  removeOldest(): void {
    const oldest = this.oldest;
    if (oldest === null) return;
    this.#bytes -= oldest.bytes;
    this.#from++;
    if (this.#from < SLACK || 2 * this.#from < this.#items.length) return;
    this.#items = this.#items.slice(this.#from);
    this.#from = 0;
  }

  remove(position: ConflictPosition): void {
    const at = this.#firstNotBelow(position);
    const item = this.#items[at];
    if (item === undefined || comparePositions(item, position) !== 0) return;
    this.#bytes -= item.bytes;
    this.#items.splice(at, 1);
  }

  /**
   * Returns up to `count` entries older than `position`, newest first; a null `position` starts at the newest
   * entry. A non-null `keyHash` selects the entries of one key.
   */
  below(position: ConflictPosition | null, keyHash: number | null, count: number): IndexedConflict[] {
    const found: IndexedConflict[] = [];
    let at = position === null ? this.#items.length : this.#firstNotBelow(position);
    for (at--; at >= this.#from && found.length < count; at--) {
      const item = this.#items[at];
      if (item !== undefined && (keyHash === null || item.keyHash === keyHash)) found.push(item);
    }
    return found;
  }

  #firstNotBelow(position: ConflictPosition): number {
    let low = this.#from;
    let high = this.#items.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const item = this.#items[middle];
      if (item !== undefined && comparePositions(item, position) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

export function comparePositions(a: ConflictPosition, b: ConflictPosition): number {
  return a.instant - b.instant || a.number - b.number;
}
