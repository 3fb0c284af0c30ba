/**
 * The entries of a hash, set, or sorted set, read in their stored form (`encodeItems`). Most commands touch
 * few entries of a large collection, so only those are decoded, and changes are kept apart until the end.
 */
import { type Bytes, EMPTY_BYTES, ITEM_EXTRA_BYTES, decodeItems, encodeItems, joinBytes } from "@kvorum/core";
import { latin1 } from "../../protocol/arguments.ts";

/** `[field, value]` of a hash, `[member]` of a set, or `[member, score]` of a sorted set. */
export type Entry = readonly Bytes[];

/** Adds to the CPU time of a program, in µs. Throws if that exceeds its limit. */
type Charge = (us: number) => void;

/** CPU time for decoding or encoding one field or member, in µs. */
export const ENTRY_US = 0.5;
/** CPU time for stepping over one entry, and for copying one byte, in µs. */
export const STEP_US = 0.02;
const BYTE_US = 0.0005;
/** After this many linear searches, an index of the names costs less than further searches would. */
const SEARCHES_MAX = 16;

/**
 * Each entry has a _position_. The stored entries come first, and added ones follow in order of insertion. A
 * removed entry's position is not used again.
 */
export class Entries {
  readonly #stored: Bytes;
  readonly #offsets: readonly number[];
  readonly #width: number;
  readonly #charge: Charge;
  readonly #storedCount: number;
  /** The entries that were added, replaced, or removed (null), by position. */
  readonly #changes = new Map<number, Entry | null>();
  /** Positions by name as Latin-1. Has only the added entries until the searches are used up. */
  readonly #index = new Map<string, number>();
  #searchesLeft = SEARCHES_MAX;
  #positions: number;
  #size: number;

  /** `offsets` are the `itemOffsets` of `stored`. Each entry consists of `width` items. */
  constructor(stored: Bytes, offsets: readonly number[], width: number, charge: Charge) {
    this.#stored = stored;
    this.#offsets = offsets;
    this.#width = width;
    this.#charge = charge;
    this.#size = this.#positions = this.#storedCount = (offsets.length - 1) / width;
  }

  get size(): number {
    return this.#size;
  }

  /** The CPU time of `encode`, which does not charge it, so that finished work is not refused. */
  get encodingUs(): number {
    return this.#changes.size * ENTRY_US + this.#stored.length * BYTE_US;
  }

  get(name: Bytes): Entry | undefined {
    const position = this.#positionOf(name);
    return position < 0 ? undefined : this.at(position);
  }

  /** The entry at a position that `visitValues` has reported. */
  at(position: number): Entry {
    const first = position * this.#width;
    const stored = (): Entry =>
      this.#width === 1 ? [this.#item(first)] : [this.#item(first), this.#item(first + 1)];
    return this.#changes.get(position) ?? stored();
  }

  /** Adds an entry, or replaces the one with the same name in its place. Returns the replaced entry. */
  set(entry: Entry): Entry | undefined {
    const [name = EMPTY_BYTES] = entry;
    let position = this.#positionOf(name);
    const old = position < 0 ? undefined : this.at(position);
    if (old === undefined) {
      this.#index.set(latin1(name), (position = this.#positions++));
      this.#size++;
    }
    this.#changes.set(position, entry);
    return old;
  }

  /** Returns whether there was such an entry. */
  delete(name: Bytes): boolean {
    const position = this.#positionOf(name);
    if (position < 0) return false;
    this.#changes.set(position, null);
    this.#size--;
    return true;
  }

  /** The items of all entries, in order. */
  items(): Bytes[] {
    this.#charge(this.#size * ENTRY_US + this.encodingUs);
    return decodeItems(this.encode()) ?? [];
  }

  /** All entries, in order. */
  list(): Entry[] {
    const items = this.items();
    return Array.from({ length: this.#size }, (_, i) => items.slice(i * this.#width, (i + 1) * this.#width));
  }

  /** Calls `visit` with the position of each pair, and with its second item as a range of `bytes`. */
  visitValues(visit: (position: number, bytes: Bytes, from: number, to: number) => void): void {
    const hasChanges = this.#changes.size > 0;
    for (let position = 0; position < this.#positions; position++) {
      const changed = hasChanges ? this.#changes.get(position) : undefined;
      const item = 2 * position + 1;
      if (changed === undefined) visit(position, this.#stored, this.#start(item), this.#offset(item + 1));
      else if (changed?.[1] !== undefined) visit(position, changed[1], 0, changed[1].length);
    }
  }

  /** The stored form, in which each run of unchanged entries is copied as a whole. */
  encode(): Bytes {
    if (this.#changes.size === 0) return this.#stored;
    const parts: Bytes[] = [];
    let items: Bytes[] = [];
    let next = 0;
    const copyUpTo = (position: number): void => {
      const end = Math.min(position, this.#storedCount);
      if (end <= next) return;
      const run = this.#stored.subarray(this.#offset(next * this.#width), this.#offset(end * this.#width));
      parts.push(encodeItems(items), run);
      items = [];
    };
    for (const position of Uint32Array.from(this.#changes.keys()).toSorted()) {
      copyUpTo(position);
      items.push(...(this.#changes.get(position) ?? []));
      next = position + 1;
    }
    copyUpTo(this.#storedCount);
    return joinBytes([...parts, encodeItems(items)]);
  }

  /** Returns -1 if no entry has this name. */
  #positionOf(name: Bytes): number {
    if (this.#searchesLeft-- === 0) this.#indexStored();
    const position = this.#index.get(latin1(name)) ?? (this.#searchesLeft < 0 ? -1 : this.#search(name));
    return this.#changes.get(position) === null ? -1 : position;
  }

  #search(name: Bytes): number {
    this.#charge(this.#storedCount * STEP_US);
    const stored = this.#stored;
    for (let position = 0; position < this.#storedCount; position++) {
      const item = position * this.#width;
      const start = this.#start(item);
      if (this.#offset(item + 1) - start !== name.length) continue;
      // Names tend to share a prefix, so they are compared from the end.
      let at = name.length - 1;
      while (at >= 0 && stored[start + at] === name[at]) at--;
      if (at < 0) return position;
    }
    return -1;
  }

  #indexStored(): void {
    this.#charge(this.#storedCount * ENTRY_US);
    for (let position = 0; position < this.#storedCount; position++)
      if (this.#changes.get(position) !== null)
        this.#index.set(latin1(this.#item(position * this.#width)), position);
  }

  #item(item: number): Bytes {
    return this.#stored.subarray(this.#start(item), this.#offset(item + 1));
  }

  #start(item: number): number {
    return this.#offset(item) + ITEM_EXTRA_BYTES;
  }

  #offset(item: number): number {
    return this.#offsets[item] ?? 0;
  }
}
