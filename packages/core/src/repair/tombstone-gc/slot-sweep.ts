/**
 * Visits all slots in turn, and reads the record metadata of those that are worth it, one slot at a time and
 * at a steady rate. Tombstone GC, the freeing of expired values, and background joins find their work this
 * way.
 */
import { type Bytes, copyBytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { Pacer, type PacerDeps, cleanupPeriodMs } from "../../control/pacer.ts";
import type { Limits } from "../../model/limits.ts";
import type { ScanServer } from "../../replication/replica/scan-server.ts";
import { SLOTS } from "../../algorithms/ring/slot.ts";
import { type KeySpace, bucketStart, slotStart } from "../../storage/keyspace.ts";
import { ROWS_OF_SEEK } from "../../storage/namespace-page.ts";
import { readScanRows } from "../../wire/scan-rows.ts";

export interface SlotSweepDeps extends PacerDeps {
  readonly limits: Limits;
  readonly scans: ScanServer;
}

export interface SlotReader {
  /** The parts of the slot to read. By default, it is read whole. */
  readonly parts?: readonly KeySpace[];
  /** Called for each readable record, with buffers borrowed for the call. Corrupt records are skipped. */
  onMetadata(storageKey: Bytes, metadata: Bytes): void;
  /** Called when all parts have been read. The sweep continues when `next` is called. */
  onSlotRead(next: () => void): void;
}

/** The interval at which owners advance their sweep. A visit of all slots then takes four seconds. */
export const SWEEP_EVERY_MS = 500;
const SLOTS_AT_ONCE = 2_048;
export const SLOT_PAGE_ROWS = 512;

export function wholeSlot(slot: number): KeySpace {
  return { from: bucketStart(slot, 0, 0), to: slotStart(slot + 1) };
}

export class SlotSweep {
  readonly #deps: SlotSweepDeps;
  readonly #readerOf: (slot: number) => SlotReader | null;
  readonly #pacer: Pacer;
  /** The slots that wait to be read, oldest first, each with its rows to read. `#backlog` is the sum. */
  readonly #due = new Map<number, number>();
  #backlog = 0;
  #isReading = false;
  /** Per slot: the earliest time (monotonic ms) at which the owner wants to read it again. */
  readonly restsUntil = new Float64Array(SLOTS);
  /** The first slot of the next stretch. 0 between two passes. */
  slot = 0;

  /** `readerOf` is called just before a slot is read, and returns null while the owner is too busy. */
  constructor(deps: SlotSweepDeps, readerOf: (slot: number) => SlotReader | null) {
    this.#deps = deps;
    this.#readerOf = readerOf;
    this.#pacer = new Pacer(deps);
  }

  /**
   * Visits the next slots. `rowsToRead` is 0 for a slot that is not due. One that is due is read within a
   * period, unless it ceases to be due.
   */
  advance(rowsToRead: (slot: number) => number): void {
    for (let slot = this.slot; slot < this.slot + SLOTS_AT_ONCE; slot++) this.#setDue(slot, rowsToRead(slot));
    this.slot = (this.slot + SLOTS_AT_ONCE) % SLOTS;
    this.#pacer.spread(this.#backlog, cleanupPeriodMs(this.#deps.limits));
    if (!this.#isReading) this.#readNext();
  }

  #setDue(slot: number, rows: number): void {
    this.#backlog += rows - (this.#due.get(slot) ?? 0);
    if (rows > 0) this.#due.set(slot, rows);
    else this.#due.delete(slot);
  }

  /** Reading stops if the owner has no reader or a read fails, and continues with the next stretch. */
  #readNext(): void {
    this.#isReading = this.#due.size > 0;
    if (!this.#isReading) return this.#pacer.finish();
    this.#pacer.request(() => {
      const [slot = -1] = this.#due.keys();
      const reader = slot < 0 ? null : this.#readerOf(slot);
      this.#setDue(slot, 0);
      this.#isReading = reader !== null;
      if (reader !== null) this.#readPage((reader.parts ?? [wholeSlot(slot)]).toReversed(), reader, 0);
    });
  }

  /** Reads from the last of `parts`. Short parts share a step of the pacer, which has cost `spent` rows. */
  #readPage(parts: KeySpace[], reader: SlotReader, spent: number): void {
    const { budget, scans } = this.#deps;
    const part = parts.pop();
    if (part === undefined) return reader.onSlotRead(() => this.#readNext());
    const onScanPage = (_tag: number, code: OutcomeCode, rest: Bytes, bytes: Bytes): void => {
      budget.charge("housekeeping", bytes.length);
      const rows = code === "OK" ? readScanRows(bytes, SLOT_PAGE_ROWS) : null;
      this.#isReading = rows !== null;
      if (rows === null) return;
      for (const { storageKey, metadata } of rows)
        if (metadata !== null) reader.onMetadata(storageKey, metadata);
      this.#pacer.charge(rows.length);
      if (rest.length > 0) parts.push({ from: copyBytes(rest), to: part.to });
      const cost = spent + ROWS_OF_SEEK + rows.length;
      if (parts.length === 0 || (rest.length === 0 && cost < SLOT_PAGE_ROWS))
        this.#readPage(parts, reader, cost);
      else this.#pacer.request(() => this.#readPage(parts, reader, 0));
    };
    const page = { namespace: null, ...part, rows: SLOT_PAGE_ROWS };
    if (scans.read(page, { onScanPage }, 0) !== "OK") this.#isReading = false;
  }
}
