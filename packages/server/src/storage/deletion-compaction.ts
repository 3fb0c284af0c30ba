/**
 * Compacts a database from which much was deleted. RocksDB keeps deleted rows until their files are compacted, which it begins
 * by size alone. Until then, a scan walks over all of them.
 *
 * A compaction rewrites everything, so each deleted row pays for a few kilobytes. Large databases are left to RocksDB: there the
 * next compaction is never far. This is for the speed of scans; `space-reclaimer.ts` frees space.
 */
import type RocksDB from "rocksdb-native";

/** So many deleted rows are worth it at once, and so many when no more have come for a while. */
const ROWS = 65_536;
const ROWS_AT_REST = 1_024;
const REST_MS = 30_000;
const BYTES_OF_ROW = 4_096;
const BYTES_MAX = 1024 * 1024 * 1024;

const FIRST_KEY = new Uint8Array(1);
const LAST_KEY = new Uint8Array([0xff]);

export class DeletionCompaction {
  readonly #db: RocksDB;
  /** Rows that were deleted since the last compaction. */
  #rows = 0;
  /** At so many the size of the database is looked at next. */
  #enough = ROWS;
  #isBusy = false;
  #timer: NodeJS.Timeout | null = null;

  constructor(db: RocksDB) {
    this.#db = db;
  }

  note(rows: number): void {
    if (rows === 0) return;
    this.#rows += rows;
    if (this.#rows >= this.#enough) this.#begin();
    else if (this.#timer === null) this.#timer = setTimeout(() => this.#rest(), REST_MS).unref();
    else this.#timer.refresh();
  }

  stop(): void {
    clearTimeout(this.#timer ?? undefined);
    this.#isBusy = true;
  }

  #rest(): void {
    if (this.#rows >= ROWS_AT_REST) this.#begin();
  }

  #begin(): void {
    if (this.#isBusy) return;
    this.#isBusy = true;
    const ended = (): void => {
      this.#isBusy = false;
    };
    // What stops it stops the next write too, which is where it is reported.
    this.#compact().then(ended, ended);
  }

  async #compact(): Promise<void> {
    const rows = this.#rows;
    const bytes = await this.#db.approximateSize(FIRST_KEY, LAST_KEY);
    if (bytes > Math.min(BYTES_MAX, rows * BYTES_OF_ROW)) {
      this.#enough = Math.max(ROWS, 2 * rows);
      return;
    }
    this.#rows -= rows;
    this.#enough = ROWS;
    await this.#db.compactRange();
  }
}
