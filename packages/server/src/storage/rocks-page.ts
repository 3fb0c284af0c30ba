/**
 * Reads one page of a key range in several parts. The library prefetches a fixed number of rows regardless of
 * their size, so the first part is small, and its average row size determines the size of the next. Each part
 * takes three calls to the thread pool, so a page that continues a recent one starts from its average.
 */
import type { Bytes } from "@kvorum/core";
import { compareBytes, successorOf } from "@kvorum/core/for-bulk-thread";
import type RocksDB from "rocksdb-native";

const FIRST_ROWS = 16;
/** The number of scans whose row sizes are remembered. */
const SCANS_MAX = 16;
/** A scan may read this many of a page's last rows again, because it returns only whole buckets. */
const REPEATED_ROWS_MAX = 32;
/** A part can hold the largest page and one further row, which shows whether more rows follow. */
const PART_ROWS_MAX = 1_025;
/** Rows that the library hands over in one iteration. Each takes the event loop about 6 µs. */
const ITERATION_ROWS_MAX = 128;

export interface PageRequest {
  readonly from: Bytes;
  readonly to: Bytes;
  readonly rowsMax: number;
  readonly bytesMax: number;
}

export type PageAnswer = (error: Error | null, keys: Bytes[], values: Bytes[], more: boolean) => void;

/** A `Buffer` from the library would make V8 discard the code that it optimized for plain arrays. */
export function plainBytes({ buffer, byteOffset, length }: Bytes): Bytes {
  return new Uint8Array(buffer, byteOffset, length);
}

/** The keys from which a scan may continue after a page, including `next`. */
interface RecentPage {
  readonly from: Bytes;
  readonly next: Bytes;
  readonly rowBytes: number;
}

export class PageReader {
  readonly #recent: RecentPage[] = [];

  read(db: RocksDB, request: PageRequest, answer: PageAnswer): void {
    const { from } = request;
    const at = this.#recent.findLastIndex(
      (page) => compareBytes(page.from, from) <= 0 && compareBytes(from, page.next) <= 0,
    );
    const [previous] = at < 0 ? [] : this.#recent.splice(at, 1);
    const page: Page = new Page(db, request, previous?.rowBytes, (error, keys, values, more) => {
      const [tail, last] = [keys.at(-REPEATED_ROWS_MAX), keys.at(-1)];
      if (more && tail !== undefined && last !== undefined)
        this.#recent.push({ from: tail, next: successorOf(last), rowBytes: page.rowBytes });
      if (this.#recent.length > SCANS_MAX) this.#recent.shift();
      answer(error, keys, values, more);
    });
    page.readPart();
  }
}

class Page {
  readonly #db: RocksDB;
  readonly #request: PageRequest;
  readonly #answer: PageAnswer;
  readonly #keys: Bytes[] = [];
  readonly #values: Bytes[] = [];
  readonly #expectedRowBytes: number | undefined;
  #bytes = 0;

  constructor(db: RocksDB, request: PageRequest, expectedRowBytes: number | undefined, answer: PageAnswer) {
    this.#expectedRowBytes = expectedRowBytes;
    this.#db = db;
    this.#request = request;
    this.#answer = answer;
  }

  /** The average size of the rows so far. */
  get rowBytes(): number {
    return Math.max(1, this.#bytes / this.#keys.length);
  }

  readPart(): void {
    const { from, to } = this.#request;
    const last = this.#keys.at(-1);
    const limit = this.#partRows();
    let error: Error | null = null;
    let rows = 0;
    let isFull = false;
    const range = last === undefined ? { gte: from, lt: to } : { gt: last, lt: to };
    this.#db
      // With room for one more row, the library sees the end without another call to its thread.
      .iterator(range, { limit, capacity: Math.min(limit + 1, ITERATION_ROWS_MAX) })
      .on("data", ({ key, value }) => {
        rows++;
        if (this.#isFull()) isFull = true;
        else this.#add(key, value);
      })
      .on("error", (failure) => {
        error = failure;
      })
      .on("close", () => {
        if (error !== null) this.#answer(error, [], [], false);
        else if (isFull || rows < limit) this.#answer(null, this.#keys, this.#values, isFull);
        else this.readPart();
      });
  }

  /** Number of rows to request next: one more than the page can take, to learn whether more rows follow. */
  #partRows(): number {
    const { rowsMax, bytesMax } = this.#request;
    const count = this.#keys.length;
    const left = Math.max(1, rowsMax - count + 1);
    const rowBytes = count === 0 ? this.#expectedRowBytes : this.rowBytes;
    if (rowBytes === undefined) return Math.min(left, FIRST_ROWS);
    const fitting = Math.ceil(Math.max(0, bytesMax - this.#bytes) / rowBytes) + 1;
    return Math.min(left, fitting, PART_ROWS_MAX);
  }

  #isFull(): boolean {
    const { rowsMax, bytesMax } = this.#request;
    return this.#keys.length > 0 && (this.#keys.length >= rowsMax || this.#bytes >= bytesMax);
  }

  #add(key: Bytes, value: Bytes): void {
    this.#keys.push(plainBytes(key));
    this.#values.push(plainBytes(value));
    this.#bytes += key.length + value.length;
  }
}
