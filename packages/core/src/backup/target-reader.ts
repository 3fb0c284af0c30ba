/** Reads the keys that a restore's target already has, in the order in which the restore visits them. */
import { type Bytes, compareBytes } from "../base/bytes.ts";
import type { Task } from "../base/task.ts";
import type { ExportPage, ExportRequest } from "./changes/export-page.ts";
import type { NamespaceId } from "../model/namespace.ts";
import type { Row } from "../ports/storage.ts";
import type { SlotRange } from "../algorithms/ring/placement.ts";
import { bucketStart, namespaceOfRecordKey } from "../storage/keyspace.ts";

export class TargetReader {
  readonly #read: (request: ExportRequest) => Task<ExportPage>;
  readonly #namespaces: readonly NamespaceId[];
  readonly #lastSlot: number;
  /** Where the next page begins; empty after the last. */
  #from: Bytes;
  #rows: Row[] = [];

  constructor(
    read: (request: ExportRequest) => Task<ExportPage>,
    namespaces: readonly NamespaceId[],
    slots: SlotRange,
  ) {
    this.#read = read;
    this.#namespaces = namespaces;
    this.#lastSlot = slots.last;
    this.#from = bucketStart(slots.first, 0, 0);
  }

  /** Returns the next rows below the storage key `end`, or null if there are no more. Throws `TaskError`. */
  *next(end: Bytes): Task<Row[] | null> {
    while (this.#rows.length === 0 && this.#from.length > 0 && compareBytes(this.#from, end) < 0) {
      const [only = 0, ...others] = this.#namespaces;
      const namespace = others.length === 0 ? only : 0;
      const page = yield* this.#read({ from: this.#from, lastSlot: this.#lastSlot, namespace });
      this.#rows = page.rows.filter(({ key }) => this.#namespaces.includes(namespaceOfRecordKey(key)));
      this.#from = page.next;
    }
    const count = this.#rows.findIndex(({ key }) => compareBytes(key, end) >= 0);
    const rows = this.#rows.splice(0, count < 0 ? this.#rows.length : count);
    return rows.length === 0 ? null : rows;
  }
}
