/**
 * The replica's side of a scan: returns one page of committed record metadata in key order. A page costs at most a few
 * engine reads. Long runs of empty slots are skipped, because the engine may have to step over many deleted rows there.
 *
 * Pages must include tombstones, because another replica may still have the deleted value. A request for zero rows
 * returns only the first position at which this replica may have a live value; the coordinator can skip everything
 * before the lowest such position.
 */
import { ByteWriter } from "../../base/byte-writer.ts";
import { type Bytes, EMPTY_BYTES, compareBytes, copyBytes } from "../../base/bytes.ts";
import { assert } from "../../base/assert.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { Limits } from "../../model/limits.ts";
import type { NamespaceId } from "../../model/namespace.ts";
import type { Storage, StorageError, StorageHandler } from "../../ports/storage.ts";
import {
  type KeySpace,
  bucketStart,
  isRecordKey,
  namespaceOfRecordKey,
  slotOfRecordKey,
  slotStart,
  successorOf,
} from "../../storage/keyspace.ts";
import type { RecordStore } from "../../storage/records/record-store.ts";
import { metadataOf, isRecord } from "../../algorithms/version/record.ts";
import { putScanRow } from "../../wire/scan-rows.ts";

/** A page ends at this size, because its coordinator merges it in one event-loop iteration, and must not delay other requests. */
const REPLY_BYTES_MAX = 48 * 1024;

/** Gaps of more empty slots than this are skipped. Opening a new engine iterator costs as much as stepping over this many. */
const GAP_SLOTS = 64;
/** Maximum number of engine range reads for one page. */
const RANGE_READS_MAX = 8;

export interface SlotContents {
  /** Whether this member may have records in a slot. */
  mayHold(slot: number): boolean;
  /** Whether this member may have live (not deleted) keys of `namespace` in a slot. */
  mayLive(slot: number, namespace: NamespaceId): boolean;
}

export interface ScanPageRequest {
  /** The namespace to scan; null for all namespaces. */
  readonly namespace: NamespaceId | null;
  /** The storage key at which the page starts, inclusive. Retained, not copied. */
  readonly from: Bytes;
  /** The storage key at which the range ends, exclusive. Retained, not copied. */
  readonly to: Bytes;
  /** Maximum number of rows. 0 asks only for the position where live keys may begin. */
  readonly rows: number;
}

export interface ScanPageHandler {
  /**
   * Receives a page, with the fields of a SCANNED message: `next` is where the next page begins, or empty at the end of
   * the range. Never called inside `read`.
   */
  onScanPage(tag: number, code: OutcomeCode, next: Bytes, rows: Bytes): void;
}

export class ScanServer {
  readonly #storage: Storage;
  readonly #store: RecordStore;
  readonly #limits: Limits;
  readonly #slots: SlotContents;
  #pages = 0;

  constructor(storage: Storage, store: RecordStore, limits: Limits, slots: SlotContents) {
    this.#storage = storage;
    this.#store = store;
    this.#limits = limits;
    this.#slots = slots;
  }

  /** Starts reading a page. Returns `OK` if `handler` will be called, or else the reason for rejecting. */
  read(request: ScanPageRequest, handler: ScanPageHandler, tag: number): OutcomeCode {
    const { namespace, from, to, rows } = request;
    if (!isRecordKey(from) || compareBytes(from, to) >= 0) return "INVALID";
    if (rows === 0 && namespace === null) return "INVALID";
    if (this.#pages >= this.#limits.scansMax) return "OVERLOADED";
    this.#pages++;
    const answer: ScanPageHandler["onScanPage"] = (...page) => {
      this.#pages--;
      handler.onScanPage(...page);
    };
    const deps = { storage: this.#storage, store: this.#store, limits: this.#limits, slots: this.#slots };
    if (rows === 0 && namespace !== null) {
      const onRows = (): void => answer(tag, "OK", firstLive(this.#slots, namespace, from, to), EMPTY_BYTES);
      // The point read serves only to defer the answer: the handler must not be called inside `read`.
      this.#storage.get(from, { onRows, onStored: () => undefined }, 0);
    } else new ScanPage(deps, request, tag, answer).start();
    return "OK";
  }
}

interface ScanPageDeps {
  readonly storage: Storage;
  readonly store: RecordStore;
  readonly limits: Limits;
  readonly slots: SlotContents;
}

class ScanPage implements StorageHandler {
  readonly #deps: ScanPageDeps;
  readonly #request: ScanPageRequest;
  readonly #tag: number;
  readonly #answer: ScanPageHandler["onScanPage"];
  readonly #out = new ByteWriter(4096);
  #rowsLeft: number;
  #bytesLeft: number;
  #rangeReads = 0;
  /** Exclusive end of the key range being read. */
  #rangeEnd = EMPTY_BYTES;

  constructor(
    deps: ScanPageDeps,
    request: ScanPageRequest,
    tag: number,
    answer: ScanPageHandler["onScanPage"],
  ) {
    this.#deps = deps;
    this.#request = request;
    this.#tag = tag;
    this.#answer = answer;
    this.#rowsLeft = Math.min(request.rows, deps.limits.scanPageRowsMax);
    this.#bytesLeft = deps.limits.scanPageBytesMax;
  }

  start(): void {
    const { storage, slots } = this.#deps;
    const { from, to } = this.#request;
    const range = nextRange(slots, from, to);
    if (range !== null) this.#read(range);
    else {
      // The range is empty, but the answer must be asynchronous. Defer it with a point read, which unlike a range read
      // does not step over deleted rows.
      this.#rangeEnd = to;
      storage.get(from, this, 0);
    }
  }

  onRows(
    _tag: number,
    error: StorageError | null,
    keys: readonly Bytes[],
    values: readonly (Bytes | null)[],
    more: boolean,
  ): void {
    if (error !== null) {
      this.#answer(this.#tag, "CORRUPT", EMPTY_BYTES, EMPTY_BYTES);
      return;
    }
    const { namespace: only, to } = this.#request;
    for (let i = 0; i < keys.length; i++) {
      const key = keys[i];
      const stored = values[i] ?? null;
      if (key === undefined || stored === null) continue;
      if (this.#out.length >= REPLY_BYTES_MAX) {
        this.#end(copyBytes(key));
        return;
      }
      if (only === null || namespaceOfRecordKey(key) === only) this.#add(key, stored);
    }
    this.#rowsLeft -= keys.length;
    for (const [i, key] of keys.entries()) this.#bytesLeft -= key.length + (values[i]?.length ?? 0);
    const last = keys.at(-1);
    const next = more && last !== undefined ? successorOf(last) : this.#rangeEnd;
    const range = nextRange(this.#deps.slots, next, to);
    if (range === null) this.#end(EMPTY_BYTES);
    else if (more || this.#rowsLeft <= 0 || this.#bytesLeft <= 0 || this.#rangeReads === RANGE_READS_MAX)
      this.#end(range.from);
    else this.#read(range);
  }

  #read({ from, to }: KeySpace): void {
    this.#rangeReads++;
    this.#rangeEnd = to;
    this.#deps.storage.range(from, to, this.#rowsLeft, this.#bytesLeft, this, 0);
  }

  #end(next: Bytes): void {
    this.#answer(this.#tag, "OK", next, this.#out.view());
  }

  onStored(): void {
    assert(false, "a scan never appends");
  }

  /**
   * Adds a row to the page. The key's in-memory entry takes precedence over `stored`, because the engine's row may not
   * be committed yet.
   */
  #add(key: Bytes, stored: Bytes): void {
    const out = this.#out;
    const entry = this.#deps.store.peek(key);
    if (entry === null || !entry.loaded) putScanRow(out, key, isRecord(stored) ? metadataOf(stored) : null);
    else if (entry.corrupt) putScanRow(out, key, null);
    else if (entry.committed !== null) putScanRow(out, key, metadataOf(entry.committed));
  }
}

/** The first position in `[from, to)` at which `namespace` may have a live key; empty if there is none. */
function firstLive(slots: SlotContents, namespace: NamespaceId, from: Bytes, to: Bytes): Bytes {
  const first = slotOfRecordKey(from);
  const last = slotOfRecordKey(to);
  let slot = first;
  while (slot <= last && !slots.mayLive(slot, namespace)) slot++;
  const next = slot === first ? from : bucketStart(slot, 0, namespace);
  return compareBytes(next, to) >= 0 ? EMPTY_BYTES : next;
}

/**
 * The next key range in `[from, to)` that may hold records, ending at the first gap of more than `GAP_SLOTS` empty
 * slots; null if there is none.
 */
function nextRange(slots: SlotContents, from: Bytes, to: Bytes): KeySpace | null {
  const last = slotOfRecordKey(to);
  const first = slotOfRecordKey(from);
  let slot = first;
  while (slot <= last && !slots.mayHold(slot)) slot++;
  const start = slot === first ? from : bucketStart(slot, 0, 0);
  if (compareBytes(start, to) >= 0) return null;
  let full = slot;
  while (++slot <= last && slot - full <= GAP_SLOTS) if (slots.mayHold(slot)) full = slot;
  return { from: start, to: slot > last ? to : slotStart(full + 1) };
}
