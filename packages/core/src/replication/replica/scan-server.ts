/**
 * The replica's side of a scan: returns one page of committed record metadata in key order.
 *
 * Pages must include tombstones, because another replica may still have the deleted value. A request for zero
 * rows returns only the first position at which this replica may have a live value; the coordinator can skip
 * everything before the lowest such position.
 */
import { ByteWriter } from "../../base/byte-writer.ts";
import { type Bytes, EMPTY_BYTES, compareBytes, copyBytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { Limits } from "../../model/limits.ts";
import type { NamespaceId } from "../../model/namespace.ts";
import type { Storage } from "../../ports/storage.ts";
import { bucketStart, isRecordKey, slotOfRecordKey } from "../../storage/keyspace.ts";
import { type NamespacePage, type SlotContents, readNamespacePage } from "../../storage/namespace-page.ts";
import type { RecordStore } from "../../storage/records/record-store.ts";
import { metadataOf, isRecord } from "../../algorithms/version/record.ts";
import { putScanRow } from "../../wire/scan-rows.ts";

/** A page ends at this size, because the coordinator merges it at once and must not delay other requests. */
const REPLY_BYTES_MAX = 48 * 1024;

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
   * Receives a page, with the fields of a SCANNED message: `next` is where the next page begins, or empty at
   * the end of the range. Never called inside `read`.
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
    const answer = (code: OutcomeCode, next: Bytes, encoded: Bytes): void => {
      this.#pages--;
      handler.onScanPage(tag, code, next, encoded);
    };
    if (rows === 0 && namespace !== null) {
      const onRows = (): void => answer("OK", firstLive(this.#slots, namespace, from, to), EMPTY_BYTES);
      // The point read serves only to defer the answer: the handler must not be called inside `read`.
      this.#storage.get(from, { onRows, onStored: () => undefined }, 0);
      return "OK";
    }
    const { scanPageRowsMax, scanPageBytesMax: bytesMax } = this.#limits;
    const rowsMax = Math.min(rows, scanPageRowsMax);
    readNamespacePage(this.#storage, this.#slots, { namespace, from, to, rowsMax, bytesMax }, (page) => {
      if (page === null) return answer("CORRUPT", EMPTY_BYTES, EMPTY_BYTES);
      const out = new ByteWriter(4096);
      const next = this.#writePage(out, page);
      answer("OK", next, out.view());
    });
    return "OK";
  }

  /** Writes as many rows as fit into a reply, and returns where the next page begins. */
  #writePage(out: ByteWriter, { rows, next }: NamespacePage): Bytes {
    for (const { key, value: stored } of rows) {
      if (out.length >= REPLY_BYTES_MAX) return copyBytes(key);
      // An entry in memory takes precedence if the row may not be committed yet, or is corrupt.
      const isValid = isRecord(stored);
      const entry = isValid ? this.#store.inUse(key) : this.#store.peek(key);
      if (entry === null || !entry.loaded) putScanRow(out, key, isValid ? metadataOf(stored) : null);
      else if (entry.corrupt) putScanRow(out, key, null);
      else if (entry.committed !== null) putScanRow(out, key, metadataOf(entry.committed));
    }
    return next;
  }
}

/** The first position in `[from, to)` at which `namespace` may have a live key; empty if there is none. */
function firstLive(slots: SlotContents, namespace: NamespaceId, from: Bytes, to: Bytes): Bytes {
  const first = slotOfRecordKey(from);
  const last = slotOfRecordKey(to);
  let slot = first;
  while (slot <= last && !slots.mayLive(slot, namespace)) slot++;
  const next = slot === first ? from : bucketStart(slot, namespace, 0);
  return compareBytes(next, to) >= 0 ? EMPTY_BYTES : next;
}
