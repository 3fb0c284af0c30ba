/**
 * Implements the `Engine` port with RocksDB. Native calls run in a thread pool and may be reordered, so only
 * one write batch is in flight at a time. RocksDB's write-ahead log is neither fsynced nor replayed, because
 * the journal provides durability.
 *
 * Flushes and compactions write with direct I/O. Through the page cache, RocksDB would write at the speed of
 * memory, and the kernel would queue whole files ahead of the journal's next fsync.
 *
 * The price is that new files are not cached. Even if all data fits in memory, the first read of each
 * rewritten block goes to the disk. That is the smaller cost, because it delays one read by one disk access,
 * whereas a full queue delays every request of the member.
 *
 * What remains is the size of RocksDB's requests. A compaction writes 1 MiB at a time and reads up to 2 MiB
 * ahead, and each megabyte occupies a volume with 125 MB/s for 8 ms. A quorum hides that from writes. It does
 * not hide it from a read that misses the caches, because too many reads are affected for hedging. The
 * library cannot change these sizes.
 *
 * An engine of 3 TB has 48,000 table files, so nothing that runs periodically on the event loop may visit
 * each of them.
 *
 * - Sizes come from calls that run in the thread pool. The library's `getProperty` returns a promise, but
 *   runs on the calling thread, and takes 5 to 19 ms for a property that sums over the files.
 * - Only counters are read as properties, because the library has no other way to report compactions. Even a
 *   counter needs a lock that RocksDB holds for tens of milliseconds whenever it installs new files.
 * - Table files are opened in the background. RocksDB opens only 16 at the start. Opening another takes five
 *   disk reads and about 200 kB, or 10 GB in all, for which clients would otherwise wait. Opening all of them
 *   before serving would prolong a restart by minutes, so the member opens one at a time while it serves.
 */
import { statfs } from "node:fs/promises";
import {
  type Bytes,
  type Engine,
  type EngineError,
  type EngineHandler,
  successorOf,
  transientCopy,
} from "@kvorum/core";
import type RocksDB from "rocksdb-native";
import { type EngineSizes, MEMORY_BYTES, engineSizesOf } from "../config/memory.ts";
import { lowerCompactionPriority } from "./compaction-priority.ts";
import { type TableFile, tableFilesOf } from "./engine-files.ts";
import { type EngineRefusal, openRefusal } from "./engine-refusal.ts";
import { engineFilesMax } from "./open-files.ts";
import { ReadScheduler } from "./read-scheduler.ts";
import { PageReader, plainBytes } from "./rocks-page.ts";
import { loadRocksLibrary } from "./rocks-library.ts";
import { compactionSpaceNeeded } from "./compaction-space.ts";
import { SMALL_ENGINE_BYTES } from "./compaction-turns.ts";

/** Size limits of a native write batch, which is filled in one iteration. The rest goes into the next. */
const BATCH_OPERATIONS_MAX = 1024;
const BATCH_BYTES_MAX = 16 * 1024 * 1024;
/** The library reallocates whenever a batch grows, so batches start this large and are reused. */
const WRITE_CAPACITY = 4096;
const READ_CAPACITY = 256;

/** The library's `bottommostLevelCompaction.FORCE`: rewrite files even if nothing can be dropped. */
const FORCE = 2;

const FIRST_KEY = new Uint8Array(1);
const LAST_KEY = new Uint8Array([0xff]);

export interface RocksOptions {
  readonly path: string;
  /** If false, a missing database is refused instead of created. */
  readonly createIfMissing: boolean;
  readonly sizes?: EngineSizes | undefined;
  /** Factor for the write buffer size (see `staggerOf`); 1 by default. */
  readonly stagger?: number;
  /** Called after results have been delivered to their handlers. */
  readonly onAnswered: () => void;
  /** Called with RocksDB's message when it reports corruption, before the failed request is answered. */
  readonly onCorruption: (text: string) => void;
}

interface QueuedWrite {
  readonly keys: readonly Bytes[];
  readonly values: readonly (Bytes | null)[];
  /** If true, this is a range deletion from `keys[0]` to `values[0]`. */
  readonly isRange: boolean;
  readonly handler: EngineHandler;
  readonly tag: number;
}

interface QueuedFlush {
  readonly flushes: true;
  readonly handler: EngineHandler;
  readonly tag: number;
}

/** Opens the database and takes its lock, which keeps other processes out until this one ends. */
export async function openRocksEngine(options: RocksOptions): Promise<RocksEngine | EngineRefusal> {
  const Library = await loadRocksLibrary();
  if ("code" in Library) return Library;
  const { backgroundJobs, writeBufferBytes } = options.sizes ?? engineSizesOf(MEMORY_BYTES.default);
  const open = async (useDirectIOForFlushAndCompaction: boolean): Promise<RocksDB> => {
    const db = new Library(options.path, {
      createIfMissing: options.createIfMissing,
      maxBackgroundJobs: backgroundJobs,
      maxOpenFiles: engineFilesMax(),
      // Keep indexes and filters out of the 32 MB block cache, which 16 million keys would fill.
      tableCacheIndexAndFilterBlocks: false,
      skipStatsUpdateOnOpen: true,
      useDirectIOForFlushAndCompaction,
      writeBufferSize: Math.round((options.stagger ?? 1) * writeBufferBytes),
      maxWriteBufferNumber: 2,
    });
    await db.ready();
    return db;
  };
  let db: RocksDB;
  try {
    // Direct I/O keeps a flush from filling the disk's queue.
    db = await open(true).catch((error: unknown) => {
      if (errorOf(error).text.includes("Direct I/O is not supported")) return open(false);
      throw error;
    });
  } catch (error) {
    return openRefusal(options.path, errorOf(error).text);
  }
  lowerCompactionPriority();
  return new RocksEngine(db, options);
}

export class RocksEngine implements Engine {
  readonly #db: RocksDB;
  readonly #path: string;
  readonly #onAnswered: () => void;
  readonly #onCorruption: (text: string) => void;
  readonly #writer: RocksDB.WriteBatch;
  readonly #deletions: DeletionCompaction;
  readonly #readers: RocksDB.ReadBatch[] = [];
  readonly #scheduler = new ReadScheduler();
  readonly #pages = new PageReader();
  #queue: (QueuedWrite | QueuedFlush)[] = [];
  #isWriting = false;
  #isClosed = false;
  /** Whether a block has failed its checksum. It is unreadable until a restart rebuilds the engine. */
  hasCorruptBlock = false;

  constructor(db: RocksDB, { path, onAnswered, onCorruption }: RocksOptions) {
    this.#path = path;
    this.#db = db;
    this.#onAnswered = onAnswered;
    this.#onCorruption = onCorruption;
    this.#writer = db.write({ capacity: WRITE_CAPACITY });
    this.#deletions = new DeletionCompaction(db, () => this.freeDiskBytes());
  }

  write(
    keys: readonly Bytes[],
    values: readonly (Bytes | null)[],
    handler: EngineHandler,
    tag: number,
  ): void {
    this.#enqueue({ keys, values, isRange: false, handler, tag });
  }

  deleteRange(from: Bytes, to: Bytes, handler: EngineHandler, tag: number): void {
    this.#enqueue({ keys: [from], values: [to], isRange: true, handler, tag });
  }

  flush(handler: EngineHandler, tag: number): void {
    this.#enqueue({ flushes: true, handler, tag });
  }

  batchKeysMax(keys: number): number {
    return this.#scheduler.batchKeysMax(keys);
  }

  getMany(keys: readonly Bytes[], handler: EngineHandler, tag: number): void {
    if (keys.length === 0) {
      setImmediate(() => {
        handler.onRows(tag, null, keys, [], false);
        this.#onAnswered();
      });
    } else this.#scheduler.begin(() => this.#read(keys, handler, tag));
  }

  #read(keys: readonly Bytes[], handler: EngineHandler, tag: number): void {
    const reader = this.#readers.pop() ?? this.#db.read({ capacity: READ_CAPACITY });
    const values = Promise.all(keys.map((key) => reader.get(key)));
    reader.tryFlush();
    const answer = (error: EngineError | null, rows: readonly (Bytes | null)[]) => {
      this.#readers.push(reader);
      this.#scheduler.end();
      handler.onRows(tag, error, keys, rows, false);
      this.#onAnswered();
    };
    values.then(
      (rows) =>
        answer(
          null,
          rows.map((row) => row && plainBytes(row)),
        ),
      (error: unknown) => answer(this.#failure(error), []),
    );
  }

  range(
    from: Bytes,
    to: Bytes,
    rowsMax: number,
    bytesMax: number,
    handler: EngineHandler,
    tag: number,
  ): void {
    this.#scheduler.beginRange(() =>
      this.#pages.read(this.#db, { from, to, rowsMax, bytesMax }, (error, keys, values, more) => {
        this.#scheduler.endRange();
        handler.onRows(tag, error === null ? null : this.#failure(error), keys, values, more);
        this.#onAnswered();
      }),
    );
  }

  /**
   * Opens the table files one by one, so that no client's read has to load a file's index and filter. Call
   * before the member serves (see `tableFilesOf`). Resolves when the files are open, or the engine is closed.
   */
  async openTableFiles(): Promise<void> {
    const files = await this.tableFiles();
    for (const { from } of files.slice(0, engineFilesMax())) {
      if (this.#isClosed) return;
      // To measure a range that ends inside a file, RocksDB opens that file, but reads none of its rows.
      await this.#scheduler.occupy(this.fileBytes(from, successorOf(from)));
    }
  }

  tableFiles(): Promise<TableFile[]> {
    return tableFilesOf(this.#db);
  }

  /** Approximate bytes of table files for `from <= key < to`, including overwritten and deleted rows. */
  async fileBytes(from: Bytes, to: Bytes): Promise<number> {
    // The library does not check this, and would pass a closed database to native code.
    if (this.#isClosed) throw new Error("the storage engine is closed");
    return this.#db.approximateSize(from, to);
  }

  tableBytes(): Promise<number> {
    return this.fileBytes(FIRST_KEY, LAST_KEY);
  }

  /**
   * The bytes in the current write buffer, which a flush will add to the files. A buffer that is being
   * flushed is not counted, because the end of that flush also frees the buffer's write-ahead log.
   */
  async bufferBytes(): Promise<number> {
    return (await this.#db.currentWalFile()).size;
  }

  /** Whether the write-ahead log of the current write buffer still has its name. */
  hasLog(): Promise<boolean> {
    return this.bufferBytes().then(
      () => true,
      (error: unknown) => errorOf(error).code !== "ENOENT",
    );
  }

  async freeDiskBytes(): Promise<number> {
    const { bavail, bsize } = await statfs(this.#path);
    return bavail * bsize;
  }

  async hasFailedInBackground(): Promise<boolean> {
    return (await this.#counters("background-errors")).some((count) => count > 0);
  }

  async isCompacting(): Promise<boolean> {
    return (await this.#counters("num-running-compactions")).some((count) => count > 0);
  }

  /** Makes one call at a time, so that this takes at most one thread of the pool. */
  async compactionUsage(): Promise<{ running: number; pendingBytes: number; tableBytes: number }> {
    const [running = 0, pendingBytes = 0] = await this.#counters(
      "num-running-compactions",
      "estimate-pending-compaction-bytes",
    );
    return { running, pendingBytes, tableBytes: await this.tableBytes() };
  }

  /** Compacts a key range, dropping overwritten and deleted rows. Reads and writes continue meanwhile. */
  compact(from: Bytes, to: Bytes): Promise<void> {
    return this.#scheduler.occupy(this.#db.compactRange(from, to));
  }

  /** Replaces every table file that has keys from `from` on. */
  rewriteFrom(from: Bytes): Promise<void> {
    return this.#scheduler.occupy(this.#db.compactRange(from, { bottommostLevelCompaction: FORCE }));
  }

  /** Runs one read less at a time until `work`, which uses the same thread pool, has ended. */
  leaveThreadTo(work: Promise<void>): Promise<void> {
    return this.#scheduler.occupy(work);
  }

  /** Closes the database. Call only after all writes and flushes have been answered. Reads need not be. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#deletions.stop();
    this.#scheduler.dropWaiting();
    this.#writer.destroy();
    for (const reader of this.#readers.splice(0)) reader.destroy();
    await this.#db.close();
  }

  /**
   * Reads properties that RocksDB keeps as counters. The library does that on the event loop, under a lock
   * that RocksDB holds for long while it installs new files. So a call that takes the same lock in the thread
   * pool does the waiting first.
   */
  async #counters(...names: string[]): Promise<number[]> {
    await this.bufferBytes().catch(() => undefined);
    return Promise.all(names.map(async (name) => Number(await this.#db.getProperty(`rocksdb.${name}`))));
  }

  #failure(error: unknown): EngineError {
    const failure = errorOf(error);
    if (isCorruption(failure)) {
      this.hasCorruptBlock = true;
      this.#onCorruption(failure.text);
    }
    return failure;
  }

  #enqueue(operation: QueuedWrite | QueuedFlush): void {
    this.#queue.push(operation);
    this.#next();
  }

  /** Starts the flushes at the head of the queue and the next batch of writes, unless one is in flight. */
  #next(): void {
    if (this.#isWriting) return;
    const writes = this.#takeWrites();
    if (writes.length > 0) this.#write(writes);
  }

  #takeWrites(): QueuedWrite[] {
    const writes: QueuedWrite[] = [];
    let operations = 0;
    let bytes = 0;
    let taken = 0;
    for (const operation of this.#queue) {
      if ("flushes" in operation) {
        // A flush starts only after all earlier writes have been applied. Later writes need not wait for it.
        if (writes.length > 0) break;
        this.#flush(operation);
      } else {
        if (operations >= BATCH_OPERATIONS_MAX || bytes >= BATCH_BYTES_MAX) break;
        writes.push(operation);
        operations += operation.keys.length;
        for (let i = 0; i < operation.keys.length; i++) bytes += operation.values[i]?.length ?? 0;
      }
      taken++;
    }
    this.#queue = taken === this.#queue.length ? [] : this.#queue.slice(taken);
    return writes;
  }

  #write(writes: readonly QueuedWrite[]): void {
    this.#isWriting = true;
    let deleted = 0;
    for (const { keys, values, isRange } of writes) {
      for (let i = 0; i < keys.length; i++) {
        const key = keys[i];
        const value = values[i] ?? null;
        if (key === undefined) continue;
        if (value === null) {
          deleted++;
          this.#writer.tryDelete(key);
        } else if (isRange) this.#writer.tryDeleteRange(key, value);
        // Native code would give each small key its own allocation, unless it is in a larger buffer.
        else this.#writer.tryPut(key.byteOffset > 0 ? key : transientCopy(key), value);
      }
    }
    const answer = (error: EngineError | null) => {
      this.#isWriting = false;
      this.#deletions.note(deleted);
      this.#next();
      for (const { handler, tag } of writes) handler.onEngine(tag, error);
      this.#onAnswered();
    };
    this.#writer.flush().then(
      () => answer(null),
      (error: unknown) => answer(this.#failure(error)),
    );
  }

  #flush({ handler, tag }: QueuedFlush): void {
    const answer = (error: EngineError | null) => {
      handler.onEngine(tag, error);
      this.#onAnswered();
    };
    this.#scheduler.occupy(this.#db.flush()).then(
      () => answer(null),
      (error: unknown) => answer(this.#failure(error)),
    );
  }
}

export function isCorruption({ text }: EngineError): boolean {
  return /corrupt|checksum mismatch|truncated block/i.test(text);
}

/** Converts a library error to an `EngineError`. RocksDB's own message is in the innermost `cause`. */
export function errorOf(error: unknown): EngineError {
  if (!(error instanceof Error)) return { code: "UNKNOWN", text: String(error) };
  if (error.cause !== undefined) return errorOf(error.cause);
  const code = "code" in error && typeof error.code === "string" ? error.code : "UNKNOWN";
  return { code, text: error.message };
}

/** `ROWS` deleted rows trigger a compaction at once, and `ROWS_AT_REST` after a pause of `REST_MS`. */
const ROWS = 65_536;
const ROWS_AT_REST = 1_024;
const REST_MS = 30_000;
const BYTES_OF_ROW = 4_096;

/**
 * Compacts a small database after many deletions, to keep scans fast. RocksDB triggers compactions by size
 * alone, and until then a scan has to step over every deleted row.
 *
 * A compaction rewrites everything, so it runs only if that costs at most a few kilobytes per deleted row.
 * Large databases are left to RocksDB and to `space-reclaimer.ts`, with which replicas take turns.
 */
class DeletionCompaction {
  readonly #db: RocksDB;
  readonly #freeDiskBytes: () => Promise<number>;
  /** Rows that were deleted since the last compaction. */
  #rows = 0;
  /** The `#rows` at which a compaction is next considered. Grows while one would not pay off. */
  #enough = ROWS;
  #isBusy = false;
  #timer: NodeJS.Timeout | null = null;

  constructor(db: RocksDB, freeDiskBytes: () => Promise<number>) {
    this.#db = db;
    this.#freeDiskBytes = freeDiskBytes;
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
    // Ignore a failure here: the same fault fails the next write, which reports it.
    this.#compact().then(ended, ended);
  }

  async #compact(): Promise<void> {
    const rows = this.#rows;
    const bytes = await this.#db.approximateSize(FIRST_KEY, LAST_KEY);
    if (
      bytes > Math.min(SMALL_ENGINE_BYTES, rows * BYTES_OF_ROW) ||
      compactionSpaceNeeded(bytes) > (await this.#freeDiskBytes())
    ) {
      this.#enough = Math.max(ROWS, 2 * rows);
      return;
    }
    this.#rows -= rows;
    this.#enough = ROWS;
    await this.#db.compactRange();
  }
}
