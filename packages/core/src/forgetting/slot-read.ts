/** Reads the record heads of a slot, page by page, within the background budget. */
import { type Bytes, copyBytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { Budget } from "../control/budget.ts";
import type { ScanPageHandler, ScanServer } from "../replica/scan-server.ts";
import { bucketStart, slotStart } from "../storage/keyspace.ts";
import { readScanRows } from "../wire/scan-rows.ts";

export interface SlotReadParts {
  readonly budget: Budget;
  readonly scans: ScanServer;
}

export const SLOT_PAGE_ROWS = 512;

export class SlotRead implements ScanPageHandler {
  readonly #parts: SlotReadParts;
  readonly #slot: number;
  readonly #found: (storageKey: Bytes, head: Bytes) => void;
  readonly #ended: (isWhole: boolean) => void;

  /**
   * `found` is called for each readable record, with buffers borrowed for the call. Corrupt records are skipped.
   * `ended` receives false if a page could not be read.
   */
  constructor(
    parts: SlotReadParts,
    slot: number,
    found: (storageKey: Bytes, head: Bytes) => void,
    ended: (isWhole: boolean) => void,
  ) {
    this.#parts = parts;
    this.#slot = slot;
    this.#found = found;
    this.#ended = ended;
  }

  start(from = bucketStart(this.#slot, 0, 0)): void {
    const { budget, scans } = this.#parts;
    const page = { namespace: null, from, to: slotStart(this.#slot + 1), rows: SLOT_PAGE_ROWS };
    const onGranted = (): void => {
      if (scans.read(page, this, 0) !== "OK") this.#ended(false);
    };
    budget.request("housekeeping", { onGranted });
  }

  onScanPage(_tag: number, code: OutcomeCode, next: Bytes, rows: Bytes): void {
    this.#parts.budget.charge("housekeeping", rows.length);
    const read = code === "OK" ? readScanRows(rows, SLOT_PAGE_ROWS) : null;
    for (const { storageKey, head } of read ?? []) if (head !== null) this.#found(storageKey, head);
    if (read === null || next.length === 0) this.#ended(read !== null);
    else this.start(copyBytes(next));
  }
}
