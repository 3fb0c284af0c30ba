/**
 * The Engine port over RocksDB. Native calls run in a thread pool and may overtake each other, so one write batch is
 * in flight at a time. RocksDB's own log is never synced, because the journal covers it.
 */
import { type Bytes, type Engine, type EngineError, type EngineHandler, transientCopy } from "@kvorum/core";
import type RocksDB from "rocksdb-native";
import { lowerCompactionPriority } from "./compaction-priority.ts";
import { DeletionCompaction } from "./deletion-compaction.ts";
import { type EngineRefusal, openRefusal } from "./engine-refusal.ts";
import { engineFilesMax } from "./open-files.ts";
import { readPage } from "./rocks-page.ts";
import { loadRocksLibrary } from "./rocks-library.ts";

/** One write buffer; there are at most two. Larger ones make flushes long and the memory of a member large. */
const WRITE_BUFFER_BYTES = 16 * 1024 * 1024;
/** Beyond this the queue makes more than one native batch. */
const BATCH_OPERATIONS_MAX = 8192;
const BATCH_BYTES_MAX = 16 * 1024 * 1024;
/** The library allocates for each capacity anew, so batches start large and are kept. */
const WRITE_CAPACITY = 4096;
const READ_CAPACITY = 256;

/** What RocksDB says of a block or a file that is not what it has written. */
const CORRUPT = /corrupt|checksum mismatch|truncated block/i;

export interface RocksOptions {
  /** Of RocksDB's own directory. */
  readonly path: string;
  /** False: a directory that is not there is refused. */
  readonly createIfMissing: boolean;
  /** Scales the write buffers (`staggerOf`); 1 by default. */
  readonly stagger?: number;
  /** Called after answers have been handed over. */
  readonly onAnswered: () => void;
  /** A block fails its checksum; `text` is what RocksDB says. Called before the request is answered. */
  readonly onCorruption: (text: string) => void;
}

interface QueuedWrite {
  readonly keys: readonly Bytes[];
  readonly values: readonly (Bytes | null)[];
  /** The only key and value are the two ends of a range to remove. */
  readonly isRange: boolean;
  readonly handler: EngineHandler;
  readonly tag: number;
}

interface QueuedFlush {
  readonly flushes: true;
  readonly handler: EngineHandler;
  readonly tag: number;
}

/** Opens the database, and with it takes the lock that keeps every other process out; kill -9 releases it. */
export async function openRocksEngine(options: RocksOptions): Promise<RocksEngine | EngineRefusal> {
  const Library = await loadRocksLibrary();
  if ("code" in Library) return Library;
  const db = new Library(options.path, {
    createIfMissing: options.createIfMissing,
    maxBackgroundJobs: 2,
    maxOpenFiles: engineFilesMax(),
    // The library's block cache has 32 MB, which indexes and filters would fill from 16 million keys on.
    tableCacheIndexAndFilterBlocks: false,
    skipStatsUpdateOnOpen: true,
    writeBufferSize: Math.round((options.stagger ?? 1) * WRITE_BUFFER_BYTES),
    maxWriteBufferNumber: 2,
  });
  try {
    await db.ready();
  } catch (error) {
    return openRefusal(options.path, errorOf(error).text);
  }
  lowerCompactionPriority();
  return new RocksEngine(db, options);
}

export class RocksEngine implements Engine {
  readonly #db: RocksDB;
  readonly #onAnswered: () => void;
  readonly #onCorruption: (text: string) => void;
  readonly #writer: RocksDB.WriteBatch;
  readonly #deletions: DeletionCompaction;
  readonly #readers: RocksDB.ReadBatch[] = [];
  #queue: (QueuedWrite | QueuedFlush)[] = [];
  #isWriting = false;
  /** Whether a block has failed its checksum. Its rows stay unreadable until the next start rebuilds the engine. */
  hasCorruptBlock = false;

  constructor(db: RocksDB, { onAnswered, onCorruption }: RocksOptions) {
    this.#db = db;
    this.#onAnswered = onAnswered;
    this.#onCorruption = onCorruption;
    this.#writer = db.write({ capacity: WRITE_CAPACITY });
    this.#deletions = new DeletionCompaction(db);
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

  getMany(keys: readonly Bytes[], handler: EngineHandler, tag: number): void {
    if (keys.length === 0) {
      setImmediate(() => {
        handler.onRows(tag, null, keys, [], false);
        this.#onAnswered();
      });
      return;
    }
    const reader = this.#readers.pop() ?? this.#db.read({ capacity: READ_CAPACITY });
    const values = Promise.all(keys.map((key) => reader.get(key)));
    reader.tryFlush();
    const answer = (error: EngineError | null, rows: readonly (Bytes | null)[]) => {
      this.#readers.push(reader);
      handler.onRows(tag, error, keys, rows, false);
      this.#onAnswered();
    };
    values.then(
      (rows) => answer(null, rows),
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
    readPage(this.#db, { from, to, rowsMax, bytesMax }, (error, keys, values, more) => {
      handler.onRows(tag, error === null ? null : this.#failure(error), keys, values, more);
      this.#onAnswered();
    });
  }

  /** About how many bytes of table files hold `from <= key < to`, overwritten and deleted rows included. */
  fileBytes(from: Bytes, to: Bytes): Promise<number> {
    return this.#db.approximateSize(from, to);
  }

  /** Rewrites the files that hold these keys, without what was overwritten or deleted. Reads and writes go on meanwhile. */
  compact(from: Bytes, to: Bytes): Promise<void> {
    return this.#db.compactRange(from, to);
  }

  /** When everything called before has been answered. */
  async close(): Promise<void> {
    this.#deletions.stop();
    this.#writer.destroy();
    for (const reader of this.#readers.splice(0)) reader.destroy();
    await this.#db.close();
  }

  #failure(error: unknown): EngineError {
    const failure = errorOf(error);
    if (CORRUPT.test(failure.text)) {
      this.hasCorruptBlock = true;
      this.#onCorruption(failure.text);
    }
    return failure;
  }

  #enqueue(operation: QueuedWrite | QueuedFlush): void {
    this.#queue.push(operation);
    this.#next();
  }

  /** Begins what is next in the queue: a batch of writes, or the flushes before the next one. */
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
        // What was written before it has been applied, and what comes after it need not wait for it.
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
        // Native code would move each small key out of V8's heap, into memory of its own.
        else this.#writer.tryPut(transientCopy(key), value);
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
    this.#db.flush().then(
      () => answer(null),
      (error: unknown) => answer(this.#failure(error)),
    );
  }
}

/** The library wraps what RocksDB said; the innermost error has the words. */
export function errorOf(error: unknown): EngineError {
  if (!(error instanceof Error)) return { code: "UNKNOWN", text: String(error) };
  if (error.cause !== undefined) return errorOf(error.cause);
  const code = "code" in error && typeof error.code === "string" ? error.code : "UNKNOWN";
  return { code, text: error.message };
}
