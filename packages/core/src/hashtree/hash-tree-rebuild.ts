/**
 * Rebuilds the hash sums of slots by reading their records from the engine, page by page, while writes continue:
 *
 * - A change behind the read position updates the sums directly. A change ahead of it is picked up by a later page.
 * - A change that commits while a page is being read may or may not be in that page, so it is buffered and overrides
 *   the page. If a key on the page has an uncommitted write, the committed record in memory is used instead.
 */
import { assert } from "../base/assert.ts";
import { type Bytes, compareBytes, copyBytes } from "../base/bytes.ts";
import { Timer } from "../base/timer-wheel.ts";
import { latin1Decode } from "../base/utf8.ts";
import type { Timers } from "../control/timers.ts";
import type { Storage, StorageError, StorageHandler } from "../ports/storage.ts";
import { SLOTS } from "../ring/slot.ts";
import type { KeyEntry, RecordHandler } from "../storage/records/key-entry.ts";
import { isRecordKey, slotOfRecordKey, slotStart, successorOf } from "../storage/keyspace.ts";
import type { RecordStore } from "../storage/records/record-store.ts";
import { isRecord } from "../version/record.ts";
import type { RecordRepairer } from "../replica/record-merge.ts";
import type { SlotTrees } from "./slot-trees.ts";

export interface HashTreeRebuildParts {
  readonly storage: Storage;
  readonly timers: Timers;
  readonly store: () => RecordStore;
  readonly repairer: () => RecordRepairer;
}

const PAGE_ROWS = 512;
const PAGE_BYTES = 1024 * 1024;
/** Pause between two pages, so that client requests come first. */
const PAUSE_MS = 1;
/** Delay before rereading a slot with a corrupt record. More may turn up, or the same one may be found again and again. */
const CORRUPT_MS = 100;
/** Delay before retrying a page that could not be read. */
const AGAIN_MS = 1_000;

interface Change {
  readonly key: Bytes;
  after: Bytes | null;
}

export class HashTreeRebuild extends Timer implements StorageHandler, RecordHandler {
  readonly #parts: HashTreeRebuildParts;
  readonly #trees: SlotTrees;
  readonly #ended: () => void;
  /** The next storage key to read, or null while no rebuild is running. */
  #from: Bytes | null = null;
  /** Exclusive end of the run of consecutive unknown slots that is being read. */
  #until = 0;
  /** Tag of the page read in flight, or 0 if there is none. Replies with another tag are stale. */
  #page = 0;
  #pages = 0;
  #seeks = 0;
  /** Changes that committed while the current page read was in flight, by key. */
  readonly #meanwhile = new Map<string, Change>();

  /** `ended` is called each time the rebuild finishes with all slots exact. */
  constructor(parts: HashTreeRebuildParts, trees: SlotTrees, ended: () => void) {
    super();
    this.#parts = parts;
    this.#trees = trees;
    this.#ended = ended;
  }

  /** Starts reading all slots whose sums are not exact. */
  start(): void {
    this.#seek(0);
  }

  /**
   * Schedules another read of `slot`, which the caller has marked as not exact. If a pass is running, a slot that is
   * being read restarts, and any other waits until this pass or the next reaches it.
   */
  again(slot: number): void {
    if (this.#from === null) this.#parts.timers.after(this, CORRUPT_MS);
    else if (slot === slotOfRecordKey(this.#from)) this.#seek(slot, CORRUPT_MS);
  }

  /** Handles a committed change in a slot whose sums are not exact yet. */
  onChanged(key: Bytes, before: Bytes | null, after: Bytes | null): void {
    if (this.#from === null) return;
    const slot = slotOfRecordKey(key);
    if (slot >= this.#until) return;
    if (compareBytes(key, this.#from) < 0) {
      if (slot === slotOfRecordKey(this.#from)) this.#trees.change(key, before, after);
    } else if (this.#page > 0) this.#meanwhile.set(latin1Decode(key), { key, after });
  }

  override onTimer(): void {
    if (this.#from === null) this.#seek(0);
    else this.#read();
  }

  onRows(
    page: number,
    error: StorageError | null,
    keys: readonly Bytes[],
    values: readonly (Bytes | null)[],
    more: boolean,
  ): void {
    if (page !== this.#page || this.#from === null) return;
    this.#page = 0;
    if (error !== null) {
      this.#meanwhile.clear();
      this.#parts.timers.after(this, AGAIN_MS);
      return;
    }
    const last = keys.at(-1);
    const next = more && last !== undefined ? successorOf(last) : slotStart(this.#until);
    const seeks = this.#seeks;
    for (const [i, key] of keys.entries()) {
      this.#add(key, values[i] ?? null);
      // `#add` may evict a corrupt record from memory, which restarts its slot. The rest of this page is then stale.
      if (this.#seeks !== seeks) return;
    }
    for (const { key, after } of this.#meanwhile.values())
      if (compareBytes(key, next) < 0) this.#trees.change(key, null, after);
    this.#meanwhile.clear();
    this.#reach(next);
  }

  onStored(): void {
    assert(false, "a scan appends nothing");
  }

  /**
   * Called when the record store has loaded a record that looked corrupt on a page. The store now knows its state, so
   * the slot is read again.
   */
  onEntry(_tag: number, entry: KeyEntry): void {
    if (entry.corrupt) this.#parts.repairer().repair(entry, null);
    const slot = slotOfRecordKey(entry.key);
    this.#trees.setExact(slot, false);
    this.again(slot);
  }

  onCommitted(): void {
    assert(false, "a scan appends nothing");
  }

  /** Continues the rebuild, after `pauseMs`, at the first slot from `slot` on whose sums are not exact. */
  #seek(slot: number, pauseMs = 0): void {
    this.#seeks++;
    const { exact } = this.#trees;
    this.#page = 0;
    this.#meanwhile.clear();
    let first = slot;
    while (first < SLOTS && exact[first] === 1) first++;
    if (first === SLOTS) {
      this.#end();
      return;
    }
    let until = first + 1;
    while (until < SLOTS && exact[until] === 0) until++;
    for (let each = first; each < until; each++) {
      this.#trees.clear(each);
      this.#trees.flawed[each] = 0;
    }
    this.#until = until;
    this.#from = slotStart(first);
    if (pauseMs > 0) this.#parts.timers.after(this, pauseMs);
    else this.#read();
  }

  /**
   * Ends a pass. Slots in which corruption was found behind the read position need another pass. That pass is delayed,
   * because the corruption may persist.
   */
  #end(): void {
    this.#from = null;
    if (this.#trees.unknown > 0) this.#parts.timers.after(this, CORRUPT_MS);
    else this.#ended();
  }

  #read(): void {
    if (this.#from === null || this.#page > 0) return;
    this.#page = ++this.#pages;
    this.#parts.storage.range(this.#from, slotStart(this.#until), PAGE_ROWS, PAGE_BYTES, this, this.#page);
  }

  #add(key: Bytes, stored: Bytes | null): void {
    if (!isRecordKey(key)) return;
    if (this.#meanwhile.size > 0 && this.#meanwhile.has(latin1Decode(key))) return;
    const entry = this.#parts.store().peek(key);
    const isKnown = entry !== null && entry.loaded;
    // Retry the repair: an earlier attempt may have found no replica to ask.
    if (isKnown && entry.corrupt) this.#parts.repairer().repair(entry, null);
    if (isKnown ? entry.corrupt : stored !== null && !isRecord(stored))
      this.#trees.flawed[slotOfRecordKey(key)] = 1;
    if (isKnown) this.#trees.change(key, null, entry.committed);
    else if (stored !== null && isRecord(stored)) this.#trees.change(key, null, stored);
    else if (stored !== null) this.#parts.store().withEntry(copyBytes(key), false, this, 0);
  }

  /** Advances the read position to `next`, and marks the slots that are now fully read as exact. */
  #reach(next: Bytes): void {
    if (this.#from === null) return;
    const slot = slotOfRecordKey(next);
    for (let done = slotOfRecordKey(this.#from); done < slot; done++) this.#trees.setExact(done, true);
    this.#from = next;
    if (slot >= this.#until) this.#seek(slot);
    else this.#parts.timers.after(this, PAUSE_MS);
  }
}
