/**
 * Builds new trees for slots by reading their records from the engine, page by page, while writes continue:
 *
 * - A change behind the read position updates the new tree directly. A change ahead of it is picked up by a
 *   later page.
 * - A change that commits while a page is being read may or may not be in that page, so it is buffered and
 *   overrides the page. If a key on the page has an uncommitted write, the committed record in memory is used
 *   instead.
 *
 * The slot's old tree stays in use until the new one is complete.
 */
import { assert } from "../../base/assert.ts";
import { type Bytes, compareBytes } from "../../base/bytes.ts";
import { latin1Decode } from "../../base/utf8.ts";
import { DEPTH_MAX, DEPTH_MIN } from "./tree-digests.ts";
import type { Storage, StorageHandler } from "../../ports/storage.ts";
import type { SlotRange } from "../../algorithms/ring/placement.ts";
import {
  hashOfRecordKey,
  isRecordKey,
  slotOfRecordKey,
  slotStart,
  successorOf,
} from "../../storage/keyspace.ts";
import type { RecordStore } from "../../storage/records/record-store.ts";
import { isRecord } from "../../algorithms/version/record.ts";
import { SlotTree } from "./slot-tree.ts";
import type { SlotTrees } from "./slot-trees.ts";

export interface TreeBuilderDeps {
  readonly storage: Storage;
  readonly store: () => RecordStore;
  readonly trees: SlotTrees;
  /** The depth that the tree of a slot with so many records should have. */
  readonly depthOf: (slot: number, records: number) => number;
  /** Receives a slot that was read to its end. `tree` is null if it has no records. */
  readonly onBuilt: (slot: number, tree: SlotTree | null, hasCorruptRecord: boolean) => void;
}

export interface BuiltPage {
  readonly rows: number;
  readonly bytes: number;
  /** Storage keys of the records that fail their checksum, or that the store knows to be corrupt. */
  readonly corrupt: readonly Bytes[];
}

const PAGE_ROWS = 512;
const PAGE_BYTES = 1024 * 1024;
const LARGE_BELOW_HASH = 1_024;

export class TreeBuilder {
  readonly #deps: TreeBuilderDeps;
  #from = slotStart(0);
  /** The new trees of the slots that have been partly read. Between two pages that is at most one. */
  readonly #trees = new Map<number, SlotTree>();
  readonly #incomplete = new Set<number>();
  /** Partly read slots whose new trees must be discarded. */
  #discarded: SlotRange[] = [];
  /** Changes that committed while the current page was being read, by key. Null between pages. */
  #meanwhile: Map<string, { readonly key: Bytes; readonly after: Bytes | null }> | null = null;
  #until = 0;

  constructor(deps: TreeBuilderDeps) {
    this.#deps = deps;
  }

  get from(): Bytes {
    return this.#from;
  }

  /** Whether the next page continues a slot whose tree is being built. */
  get isWithinSlot(): boolean {
    return this.#isBegun && !this.#isDiscarded(slotOfRecordKey(this.#from));
  }

  /** Moves the read position, between two pages. If `from` is inside a slot, that slot gets no tree. */
  seek(from: Bytes): void {
    // Otherwise the page in flight would count for other slots, and those between would seem empty.
    assert(this.#meanwhile === null, "a builder does not seek during a read");
    const slot = slotOfRecordKey(from);
    this.#from = from;
    this.#trees.clear();
    this.#incomplete.clear();
    this.#discarded = [];
    this.discard({ first: slot, last: slot });
  }

  /** Reads a page before slot `until`, and reports the completed slots. `ended` gets null on failure. */
  read(until: number, ended: (page: BuiltPage | null) => void): void {
    assert(this.#meanwhile === null, "a builder reads one page at a time");
    this.#meanwhile = new Map();
    this.#until = until;
    const onRows: StorageHandler["onRows"] = (_tag, error, keys, values, more) => {
      const last = keys.at(-1);
      const next = more && last !== undefined ? successorOf(last) : slotStart(until);
      const page = error === null ? this.#take(keys, values, next) : null;
      this.#meanwhile = null;
      if (page !== null) this.#reach(next);
      ended(page);
    };
    const handler = { onRows, onStored: () => undefined };
    this.#deps.storage.range(this.#from, slotStart(until), PAGE_ROWS, PAGE_BYTES, handler, 0);
  }

  onChanged(key: Bytes, before: Bytes | null, after: Bytes | null): void {
    const slot = slotOfRecordKey(key);
    const reached = slotOfRecordKey(this.#from);
    if (slot < reached || (slot > reached && this.#meanwhile === null)) return;
    if (compareBytes(key, this.#from) < 0) this.#apply(key, before, after, -1);
    else if (slot < this.#until) this.#meanwhile?.set(latin1Decode(key), { key, after });
  }

  /** Discards the partial trees of these slots, after changes that `onChanged` did not report. */
  discard({ first, last }: SlotRange): void {
    const reached = slotOfRecordKey(this.#from);
    if (this.#meanwhile !== null) this.#discarded.push({ first, last });
    else if (this.#isBegun && first <= reached && reached <= last)
      this.#discarded = [{ first: reached, last: reached }];
  }

  get #isBegun(): boolean {
    return compareBytes(this.#from, slotStart(slotOfRecordKey(this.#from))) > 0;
  }

  #isDiscarded(slot: number): boolean {
    return this.#discarded.some(({ first, last }) => first <= slot && slot <= last);
  }

  #take(keys: readonly Bytes[], values: readonly (Bytes | null)[], next: Bytes): BuiltPage {
    const store = this.#deps.store();
    const meanwhile = this.#meanwhile ?? new Map<string, never>();
    // Keys are in hash order, so a slot is likely large if a whole page does not get far into it.
    const large = hashOfRecordKey(next) < LARGE_BELOW_HASH ? slotOfRecordKey(next) : -1;
    const corrupt: Bytes[] = [];
    let bytes = 0;
    for (const [i, key] of keys.entries()) {
      const stored = values[i] ?? null;
      if (stored === null || !isRecordKey(key)) continue;
      bytes += key.length + stored.length;
      if (meanwhile.size > 0 && meanwhile.has(latin1Decode(key))) continue;
      const isValid = isRecord(stored);
      const entry = isValid ? store.inUse(key) : store.peek(key);
      const isKnown = entry !== null && entry.loaded;
      if (!isValid || entry?.corrupt === true) corrupt.push(key);
      if (isKnown ? entry.corrupt : !isValid) this.#incomplete.add(slotOfRecordKey(key));
      else this.#apply(key, null, isKnown ? entry.committed : stored, large);
    }
    for (const { key, after } of meanwhile.values())
      if (compareBytes(key, next) < 0) this.#apply(key, null, after, large);
    return { rows: keys.length, bytes, corrupt };
  }

  /** `large` is a slot that seems to have many more records than have been read. */
  #apply(key: Bytes, before: Bytes | null, after: Bytes | null, large: number): void {
    const { trees, depthOf } = this.#deps;
    const change = trees.describe(key, before, after);
    const { slot } = change;
    const rank = trees.ranks.of(change.namespace);
    if (rank < 0 || before === after) return;
    let tree = this.#trees.get(slot);
    if (tree === undefined) {
      // Build a large slot of unknown size at full depth and fold it later, to avoid reading it twice.
      const isOpen = trees.counted[slot] === 0 && slot === large;
      const { records } = trees.of(slot);
      tree = new SlotTree(isOpen ? DEPTH_MAX : Math.max(DEPTH_MIN, depthOf(slot, records)), records);
      this.#trees.set(slot, tree);
    }
    tree.apply(rank, change);
  }

  #reach(next: Bytes): void {
    const { depthOf, onBuilt } = this.#deps;
    const reached = slotOfRecordKey(next);
    for (let slot = slotOfRecordKey(this.#from); slot < reached; slot++) {
      const tree = this.#trees.get(slot);
      const hasCorruptRecord = this.#incomplete.delete(slot);
      this.#trees.delete(slot);
      if (!this.#isDiscarded(slot))
        onBuilt(slot, tree?.foldedTo(depthOf(slot, tree.records)) ?? null, hasCorruptRecord);
    }
    const isDiscarded = this.#isDiscarded(reached);
    this.#from = next;
    this.#discarded = [];
    if (isDiscarded) this.discard({ first: reached, last: reached });
  }
}
