/**
 * Rebuilds an engine with corrupt blocks. RocksDB refuses all writes once a compaction meets such a block, also after
 * a restart. So the next start copies all readable rows into a new database. The member recovers the rest from other
 * replicas.
 *
 *   DIR/engine-corrupt    a corrupt block was found; RocksDB's message
 *   DIR/engine.new        the copy, until it is complete
 *   DIR/engine.old        the corrupt engine, after the copy took its place
 *
 * An interrupted rebuild starts over, or continues when only the copy is left.
 */
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Bytes, type Events, freshStart } from "@kvorum/core";
import type RocksDB from "rocksdb-native";
import { type EngineRefusal, openRefusal } from "./engine-refusal.ts";
import { noteLoss, syncDirectory } from "./own-place.ts";
import { errorOf } from "./rocks-engine.ts";
import { loadRocksLibrary } from "./rocks-library.ts";
import { readPage } from "./rocks-page.ts";

const CORRUPTION_FILE = "engine-corrupt";
const ROWS_MAX = 4_096;
const BYTES_MAX = 4 * 1024 * 1024;
/** Length of the key prefix (key space, slot and hash) that is searched to find the next readable key after a corrupt block. */
const PREFIX_BYTES = 5;
const END = 256 ** PREFIX_BYTES;

/** Names of the files and directories that a rebuild creates in the data directory. */
export const REBUILD_FILES: readonly string[] = [CORRUPTION_FILE, "engine.new", "engine.old"];

/** Records that a corrupt block was found, so that the next start rebuilds the engine. */
export function noteCorruption(dir: string, text: string): void {
  const path = join(dir, CORRUPTION_FILE);
  if (!existsSync(path)) writeFileSync(path, `${text}\n`, { mode: 0o600 });
}

/**
 * Rebuilds the engine if `noteCorruption` has marked it. Call before opening the engine; null means that it may be
 * opened. The rebuild takes the engine's lock, so it is refused while another member is using the directory.
 */
export async function rebuildIfCorrupt(dir: string, events: Events): Promise<EngineRefusal | null> {
  const mark = join(dir, CORRUPTION_FILE);
  const [current, fresh, old] = ["engine", "engine.new", "engine.old"].map((name) => join(dir, name));
  if (current === undefined || fresh === undefined || old === undefined) return null;
  if (!existsSync(mark)) {
    rmSync(old, { recursive: true, force: true });
    return null;
  }
  if (existsSync(current)) {
    const Library = await loadRocksLibrary();
    if ("code" in Library) return Library;
    const source = new Library(current, { createIfMissing: false, maxOpenFiles: 512 });
    try {
      await source.ready();
    } catch (error) {
      return openRefusal(current, errorOf(error).text);
    }
    // Leftovers are removed only under the lock, because they may belong to a rebuild that another process is still running.
    for (const leftover of [fresh, old]) rmSync(leftover, { recursive: true, force: true });
    const said = readFileSync(mark, "utf8").trim();
    events.event("warn", "engine-rebuilding", `the engine has a corrupt block and is copied without it`, {
      reason: said,
    });
    const copied = await copyReadable(source, Library, fresh).catch(reasonOf);
    await source.close();
    if (typeof copied === "string") {
      return {
        code: "ENGINE_CORRUPT",
        text: `the storage engine has corrupt blocks and cannot be copied without them (${copied}); free as much space as ${current} takes and start again, or ${freshStart(dir)}`,
      };
    }
    const { rows, gaps } = copied;
    noteLoss(dir, "its storage engine had corrupt blocks");
    events.event("info", "engine-rebuilt", `the engine holds no corrupt block any more`, { rows, gaps });
    renameSync(current, old);
  }
  renameSync(fresh, current);
  syncDirectory(dir);
  rmSync(mark);
  rmSync(old, { recursive: true, force: true });
  return null;
}

function reasonOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

interface Copied {
  readonly rows: number;
  /** Number of unreadable key ranges that were skipped. */
  readonly gaps: number;
}

async function copyReadable(source: RocksDB, Library: typeof RocksDB, to: string): Promise<Copied> {
  const target = new Library(to, { createIfMissing: true, maxBackgroundJobs: 2, maxOpenFiles: 512 });
  await target.ready();
  const writer = target.write({ capacity: ROWS_MAX });
  let rows = 0;
  let gaps = 0;
  let at: Bytes | null = new Uint8Array([0]);
  // Halve the page size after each failed read, so that as few rows as possible are lost around a corrupt block.
  let rowsMax = ROWS_MAX;
  while (at !== null) {
    const page = await pageFrom(source, at, rowsMax);
    if (page === null) {
      rowsMax = rowsMax >> 1;
      if (rowsMax > 0) continue;
      rowsMax = 1;
      gaps++;
      at = await readableAfter(source, at);
      continue;
    }
    rowsMax = Math.min(ROWS_MAX, 2 * rowsMax);
    for (const [i, key] of page.keys.entries()) writer.tryPut(key, page.values[i] ?? new Uint8Array());
    await writer.flush();
    rows += page.keys.length;
    const last = page.keys.at(-1);
    at = page.more && last !== undefined ? new Uint8Array([...last, 0]) : null;
  }
  writer.destroy();
  await target.flush();
  await target.close();
  return { rows, gaps };
}

/** Finds the smallest key prefix after `key` at which a read succeeds, even with no rows. Null if nothing further is readable. */
async function readableAfter(source: RocksDB, key: Bytes): Promise<Bytes | null> {
  let bad = numberOf(key);
  let good = 0;
  for (let step = 1; good === 0; step *= 2) {
    const next = bad + step;
    if (next >= END) return null;
    if ((await pageFrom(source, prefixOf(next), 1)) === null) bad = next;
    else good = next;
  }
  while (good - bad > 1) {
    const middle = bad + Math.floor((good - bad) / 2);
    if ((await pageFrom(source, prefixOf(middle), 1)) === null) bad = middle;
    else good = middle;
  }
  return prefixOf(good);
}

function numberOf(key: Bytes): number {
  let number = 0;
  for (let i = 0; i < PREFIX_BYTES; i++) number = number * 256 + (key[i] ?? 0);
  return number;
}

function prefixOf(number: number): Bytes {
  const prefix = new Uint8Array(PREFIX_BYTES);
  for (let i = PREFIX_BYTES - 1, rest = number; i >= 0; i--, rest = Math.floor(rest / 256)) prefix[i] = rest;
  return prefix;
}

interface ReadPage {
  readonly keys: readonly Bytes[];
  readonly values: readonly Bytes[];
  readonly more: boolean;
}

/** Reads up to `rowsMax` rows, starting at `from`. Null if the read fails. */
function pageFrom(source: RocksDB, from: Bytes, rowsMax: number): Promise<ReadPage | null> {
  const to = new Uint8Array([0xff, 0xff, 0xff, 0xff, 0xff, 0xff]);
  return new Promise((resolve) => {
    readPage(source, { from, to, rowsMax, bytesMax: BYTES_MAX }, (error, keys, values, more) =>
      resolve(error === null ? { keys, values, more } : null),
    );
  });
}
