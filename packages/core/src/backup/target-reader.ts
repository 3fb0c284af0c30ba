/** Reads the keys that a restore's target already has, in the order in which the restore visits them. */
import type { Bytes } from "../base/bytes.ts";
import type { Task } from "../base/task.ts";
import type { ExportPage, ExportRequest } from "./changes/export-page.ts";
import type { NamespaceId } from "../model/namespace.ts";
import type { Row } from "../ports/storage.ts";
import type { SlotRange } from "../algorithms/ring/placement.ts";
import { bucketStart, namespaceOfRecordKey, slotOfRecordKey } from "../storage/keyspace.ts";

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

  /** Returns the next rows of the slots below `slotEnd`, or null if there are no more. Throws `TaskError`. */
  *next(slotEnd: number): Task<Row[] | null> {
    while (this.#rows.length === 0 && this.#from.length > 0 && slotOfRecordKey(this.#from) < slotEnd) {
      const [only = 0, ...others] = this.#namespaces;
      const namespace = others.length === 0 ? only : 0;
      const page = yield* this.#read({ from: this.#from, lastSlot: this.#lastSlot, namespace });
      this.#rows = page.rows.filter(({ key }) => this.#namespaces.includes(namespaceOfRecordKey(key)));
      this.#from = page.next;
    }
    const end = this.#rows.findIndex(({ key }) => slotOfRecordKey(key) >= slotEnd);
    const rows = this.#rows.splice(0, end < 0 ? this.#rows.length : end);
    return rows.length === 0 ? null : rows;
  }
}
