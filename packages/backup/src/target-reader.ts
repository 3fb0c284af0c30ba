/** Reads the keys that a restore's target already has, in the order in which the restore visits them. */
import {
  type Bytes,
  type ExportPage,
  type ExportRequest,
  type NamespaceInfo,
  type Row,
  type SlotRange,
  type Task,
  bucketStart,
  compareBytes,
  namespaceOfRecordKey,
} from "@kvorum/core/for-backup";

export interface TargetNamespace extends Pick<NamespaceInfo, "id" | "name" | "policy"> {
  /** The region in which its keys are read and written. */
  readonly region?: string;
}

export interface TargetPages {
  /** Reads in the region of `namespace`, which is the one that the request names. */
  export(request: ExportRequest, namespace: TargetNamespace): Task<ExportPage>;
}

export class TargetReader {
  readonly #target: TargetPages;
  readonly namespace: TargetNamespace;
  readonly #lastSlot: number;
  /** Where the next page begins; empty after the last. */
  #from: Bytes;
  #rows: Row[] = [];

  constructor(target: TargetPages, namespace: TargetNamespace, slots: SlotRange) {
    this.#target = target;
    this.namespace = namespace;
    this.#lastSlot = slots.last;
    this.#from = bucketStart(slots.first, 0, 0);
  }

  /** Returns the next rows below the storage key `end`, or null if there are no more. Throws `TaskError`. */
  *next(end: Bytes): Task<Row[] | null> {
    while (this.#rows.length === 0 && this.#from.length > 0 && compareBytes(this.#from, end) < 0) {
      const { id } = this.namespace;
      const request = { from: this.#from, lastSlot: this.#lastSlot, namespace: id };
      const page = yield* this.#target.export(request, this.namespace);
      this.#rows = page.rows.filter(({ key }) => namespaceOfRecordKey(key) === id);
      this.#from = page.next;
    }
    const count = this.#rows.findIndex(({ key }) => compareBytes(key, end) >= 0);
    const rows = this.#rows.splice(0, count < 0 ? this.#rows.length : count);
    return rows.length === 0 ? null : rows;
  }
}
