/**
 * A read-only view of the rows that the engine has flushed, for the worker thread. The library cannot share a
 * database between threads, so a second instance opens a directory with hard links to the engine's table
 * files and a copy of its MANIFEST.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import type { CheckpointRead, PackedPage } from "@kvorum/core";
import { packPage } from "@kvorum/core/for-bulk-thread";
import type RocksDB from "rocksdb-native";
import { linkDatabase } from "./engine-files.ts";
import { loadRocksLibrary } from "./rocks-library.ts";
import { PageReader } from "./rocks-page.ts";

export const CHECKPOINT_DIR = "engine-checkpoint";
/** Opening fails if a compaction has removed a file before it was linked. */
const ATTEMPTS_MAX = 5;
/** A read needs all files of level 0 and one of each other. Each keeps its index and filter in memory. */
const OPEN_FILES_MAX = 64;

export function removeCheckpoint(dir: string): void {
  rmSync(join(dir, CHECKPOINT_DIR), { recursive: true, force: true });
}

export class Checkpoint {
  readonly #dir: string;
  #db: RocksDB | null = null;
  /** Serializes `take` and `release`. */
  #changing: Promise<unknown> = Promise.resolve();
  readonly #pages = new PageReader();

  constructor(dir: string) {
    this.#dir = dir;
  }

  take(): Promise<void> {
    return this.#afterClosing(() => this.#open());
  }

  release(): Promise<void> {
    return this.#afterClosing(() => removeCheckpoint(this.#dir));
  }

  read({ namespaces, ...request }: CheckpointRead): Promise<PackedPage> {
    return new Promise((resolve, reject) => {
      if (this.#db === null) return reject(new Error("no checkpoint is open"));
      this.#pages.read(this.#db, request, (error, keys, values, more) =>
        error === null ? resolve(packPage(keys, values, more, namespaces)) : reject(error),
      );
    });
  }

  #afterClosing(change: () => Promise<void> | void): Promise<void> {
    const changed = this.#changing.then(async () => {
      const db = this.#db;
      this.#db = null;
      await db?.close();
      return change();
    });
    this.#changing = changed.catch(() => undefined);
    return changed;
  }

  async #open(): Promise<void> {
    const Library = await loadRocksLibrary();
    if ("code" in Library) throw new Error(Library.text);
    const path = join(this.#dir, CHECKPOINT_DIR);
    for (let attempt = 1; this.#db === null; attempt++) {
      try {
        linkDatabase(join(this.#dir, "engine"), path);
        const db = new Library(path, {
          readOnly: true,
          createIfMissing: false,
          // All instances share RocksDB's thread pools, which grow to the largest size requested.
          maxBackgroundJobs: 2,
          maxOpenFiles: OPEN_FILES_MAX,
          skipStatsUpdateOnOpen: true,
          tableCacheIndexAndFilterBlocks: false,
          blockCache: false,
        });
        await db.ready();
        this.#db = db;
      } catch (error) {
        if (attempt === ATTEMPTS_MAX) throw error;
      }
    }
  }
}
