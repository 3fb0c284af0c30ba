/**
 * Notices when another program deletes, renames or truncates the files of a running member. The member keeps
 * working on its open files, so the damage would otherwise show only at the next start, when the last copy
 * has gone with the process.
 *
 * The watch polls, with one call in the thread pool at a time, and adds nothing to the path of a write.
 *
 * A fleet's cleanup job damages all replicas at once, so no file that holds the only copy of a write is named
 * like a log.
 *
 * Polling is enough, because the flush that follows also saves the writes that were acknowledged since the
 * damage. A check at each fsync would gain little, and would make every write more expensive. A clean stop
 * checks once more.
 */
import {
  type BigIntStats,
  closeSync,
  existsSync,
  fstatSync,
  openSync,
  readFileSync,
  statSync,
} from "node:fs";
import { open, readFile, readdir, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { type Bytes, type Events, IDENTITY_FILE, type JournaledStorage, compareBytes } from "@kvorum/core";
import { makeDirectoryDurably, writeDurably } from "../files/durable.ts";
import { JOINED_FILE } from "./copy-marker.ts";
import { ENGINE_DIR, type TableFile, tableFileName } from "./engine-files.ts";
import { type RocksEngine, errorOf } from "./rocks-engine.ts";

const EVERY_MS = 400;
/** The pause between two passes over the table files, which grows with their number. */
const TABLES_EVERY_MS = 1_000;
const MS_PER_TABLE = 2;
/** A file that has changed within this time could change again without a new timestamp. */
const SETTLED_MS = 2_000;

/** Enough to hold the header of a segment. */
const BLOCK_BYTES = 512;

const ADVICE = "exclude the data directory from cleanup jobs";

export interface WatchDeps {
  readonly dir: string;
  readonly journalDir: string;
  readonly storage: JournaledStorage;
  readonly engine: RocksEngine;
  readonly events: Events;
  /** Called if the member must stop. With `canSave`, closing the storage first saves all data. */
  readonly onDamage: (text: string, canSave: boolean) => void;
}

/** RocksDB's list of table files, which is held open so that it can be copied back. */
interface Manifest {
  readonly path: string;
  readonly descriptor: number;
}

export class DirectoryWatch {
  readonly #deps: WatchDeps;
  readonly #engineDir: string;
  readonly #engineInode: bigint;
  /** The latest contents of the small files that a start needs, by their paths. */
  readonly #smallFiles = new Map<string, string>();
  /** The inode, size and change time that each small file had when it was last read. */
  readonly #readAs = new Map<string, string>();
  /** The size that each needed segment had at the previous check. A reused one has more than it needs. */
  #segmentSizes = new Map<string, number>();
  #manifest: Manifest;
  #tables = 0;
  readonly #stopper = new AbortController();
  readonly #loops: Promise<unknown>;

  constructor(deps: WatchDeps) {
    this.#deps = deps;
    this.#engineDir = join(deps.dir, ENGINE_DIR);
    this.#engineInode = statSync(this.#engineDir, { bigint: true }).ino;
    const small = [join(deps.journalDir, IDENTITY_FILE), join(deps.dir, JOINED_FILE), this.#currentPath];
    for (const path of small.filter((each) => existsSync(each)))
      this.#smallFiles.set(path, readFileSync(path, "utf8"));
    this.#manifest = openManifest(this.#manifestPath);
    this.#loops = Promise.all([
      this.#repeat(
        () => this.#checkFiles(),
        () => EVERY_MS,
      ),
      this.#repeat(
        () => this.#checkEngine(),
        () => TABLES_EVERY_MS + MS_PER_TABLE * this.#tables,
      ),
    ]);
  }

  /** Closes the engine, and leaves all the files that the next start needs. The journal must be closed. */
  async close(): Promise<void> {
    this.#stopper.abort();
    await this.#loops;
    const isThere = await this.#hasEngineDir();
    if (isThere) {
      await this.#restoreSmallFiles();
      await this.#rewriteLostTables();
    }
    await this.#deps.engine.close();
    // RocksDB appends to its MANIFEST until it is closed, so an earlier copy could be out of date.
    const { path, descriptor } = this.#manifest;
    if (isThere && !isSameFile(statSync(path, { bigint: true, throwIfNoEntry: false }), descriptor))
      writeDurably(path, () => readFileSync(descriptor));
    closeSync(descriptor);
  }

  async #repeat(check: () => Promise<void>, pauseMs: () => number): Promise<void> {
    const { signal } = this.#stopper;
    while (await delay(pauseMs(), true, { signal, ref: false }).catch(() => false)) {
      // Ignore a failure, such as too many open files: it proves no damage, and the check is repeated.
      await check().catch(() => undefined);
    }
  }

  #stop(text: string, canSave: boolean): void {
    if (this.#stopper.signal.aborted && canSave) return;
    this.#stopper.abort();
    this.#deps.onDamage(text, canSave);
  }

  async #checkFiles(): Promise<void> {
    if (!(await this.#hasEngineDir())) {
      const text = `${this.#engineDir} was deleted, moved or unmounted while the member was running; the member is stopping, because it cannot store writes. If the directory was moved, move it back and start the member again. Otherwise the member has lost its data, and must recover it from the other replicas or from a backup`;
      return this.#stop(text, false);
    }
    await this.#restoreSmallFiles();
    const path = (await this.#damagedSegment()) ?? (await this.#lostManifest());
    if (path === null) return;
    const text = `${path} was deleted, moved or overwritten while the member was running; the member has saved all acknowledged writes and is stopping; ${ADVICE}, and start the member again`;
    this.#stop(text, true);
  }

  async #hasEngineDir(): Promise<boolean> {
    return (await ifPresent(stat(this.#engineDir, { bigint: true })))?.ino === this.#engineInode;
  }

  /** Writes back the small files that are missing or empty, and remembers the contents of the others. */
  async #restoreSmallFiles(): Promise<void> {
    for (const [path, known] of this.#smallFiles) {
      // A read takes four calls in the thread pool, each of which wakes an idle member twice.
      const found = await ifPresent(stat(path));
      const isSettled = found !== undefined && found.size > 0 && found.ctimeMs < Date.now() - SETTLED_MS;
      const stamp = isSettled ? [found.ino, found.size, found.ctimeMs].join() : "";
      if (isSettled && stamp === this.#readAs.get(path)) continue;
      const text = (await ifPresent(readFile(path, "utf8"))) ?? "";
      this.#readAs.set(path, stamp);
      if (text !== "") this.#smallFiles.set(path, text);
      // If the whole directory is being removed or has been moved, it must not be created again.
      else if (await this.#hasEngineDir()) {
        makeDirectoryDurably(dirname(path));
        writeDurably(path, () => known);
        this.#reportRestored(path);
      }
    }
    // RocksDB replaces a MANIFEST that has grown too large.
    if (this.#manifestPath === this.#manifest.path) return;
    const replaced = this.#manifest;
    this.#manifest = openManifest(this.#manifestPath);
    closeSync(replaced.descriptor);
  }

  get #currentPath(): string {
    return join(this.#engineDir, "CURRENT");
  }

  get #manifestPath(): string {
    return join(this.#engineDir, this.#smallFiles.get(this.#currentPath)?.trim() ?? "");
  }

  async #lostManifest(): Promise<string | null> {
    const { path, descriptor } = this.#manifest;
    if (isSameFile(await ifPresent(stat(path, { bigint: true })), descriptor)) return null;
    // RocksDB itself may have replaced the file since CURRENT was read.
    await this.#restoreSmallFiles();
    return this.#manifest.path === path ? path : null;
  }

  async #damagedSegment(): Promise<string | null> {
    const { storage, journalDir } = this.#deps;
    const sizes = new Map<string, number>();
    for (const needed of storage.neededFiles) {
      const path = join(journalDir, needed.name);
      const size = await sizeIfIntact(path, needed.isHeader);
      sizes.set(path, size);
      const isDamaged = size < Math.max(needed.bytes, this.#segmentSizes.get(path) ?? 0);
      // The journal may have released the segment meanwhile.
      if (isDamaged && storage.neededFiles.some(({ name }) => name === needed.name)) return path;
    }
    this.#segmentSizes = sizes;
    return null;
  }

  async #checkEngine(): Promise<void> {
    if (!(await this.#hasEngineDir())) return;
    await this.#rewriteLostTables();
    const { engine, storage, events } = this.#deps;
    if (await engine.hasLog()) return;
    const text = `RocksDB's log file in ${this.#engineDir} was deleted or moved; no data is lost, because the journal has all writes; ${ADVICE}`;
    events.event("warn", "engine-log-removed", text, {});
    // A flush begins a new log, from whose size the member forecasts its free space.
    storage.flush({ onStored: () => undefined, onRows: () => undefined }, 0);
  }

  /** RocksDB keeps its table files open, so a compaction can still read one that was deleted. */
  async #rewriteLostTables(): Promise<void> {
    const { engine, events } = this.#deps;
    const lost = await this.#lostTables();
    const [first] = lost;
    if (first === undefined) return;
    const path = join(this.#engineDir, tableFileName(first.number));
    const text = `${lost.length} of the storage engine's data files, such as ${path}, were deleted, moved or truncated; the member is writing them again; do not stop it until it logs file-restored; ${ADVICE}`;
    events.event("error", "engine-files-lost", text, { files: lost.length });
    try {
      await engine.rewriteFrom(first.from);
      this.#reportRestored(path);
    } catch (error) {
      const failure = `${path} was deleted, moved or truncated while the member was running, and could not be written again (${errorOf(error).text}); the member has lost data, and must recover it from the other replicas or from a backup`;
      this.#stop(failure, false);
    }
  }

  /** The engine's table files that are not whole on the disk, in key order. */
  async #lostTables(): Promise<TableFile[]> {
    const { engine } = this.#deps;
    const tableBytes = await engine.tableBytes();
    const names = (await readdir(this.#engineDir)).filter((name) => name.endsWith(".sst"));
    this.#tables = names.length;
    let foundBytes = 0;
    for (const name of names) foundBytes += await this.#sizeOf(name);
    // Listing the engine's files holds the event loop, so first compare the totals.
    if (foundBytes >= tableBytes || tableBytes !== (await engine.tableBytes())) return [];
    const short = new Set<number>();
    for (const { number, bytes } of await engine.tableFiles())
      if ((await this.#sizeOf(tableFileName(number))) < bytes) short.add(number);
    // List them again, because a compaction may have removed some meanwhile.
    const lost = (await engine.tableFiles()).filter(({ number }) => short.has(number));
    return lost.sort((a, b) => compareBytes(a.from, b.from));
  }

  async #sizeOf(name: string): Promise<number> {
    return (await ifPresent(stat(join(this.#engineDir, name))))?.size ?? 0;
  }

  #reportRestored(path: string): void {
    const text = `${path} was deleted, moved or emptied, and the member has written its contents again; no data is lost; ${ADVICE}`;
    this.#deps.events.event("warn", "file-restored", text, { path });
  }
}

function openManifest(path: string): Manifest {
  return { path, descriptor: openSync(path, "r") };
}

function isSameFile(found: BigIntStats | undefined, descriptor: number): boolean {
  return found?.ino === fstatSync(descriptor, { bigint: true }).ino;
}

/** The size of a segment, or 0 if it is missing or has lost its header. */
async function sizeIfIntact(path: string, isHeader: (start: Bytes) => boolean): Promise<number> {
  const file = await ifPresent(open(path, "r"));
  if (file === undefined) return 0;
  try {
    const { buffer } = await file.read(new Uint8Array(BLOCK_BYTES), 0, BLOCK_BYTES, 0);
    return isHeader(buffer) ? (await file.stat()).size : 0;
  } finally {
    await file.close();
  }
}

function ifPresent<T>(call: Promise<T>): Promise<T | undefined> {
  return call.catch((error: unknown) => {
    if (errorOf(error).code === "ENOENT") return undefined;
    throw error;
  });
}
