/**
 * Removes corrupt blocks from an engine. RocksDB refuses all writes once a compaction meets such a block,
 * also after a restart. So the next start makes a new database of hard links to the intact files, and writes
 * into it the readable rows of the corrupt ones. That takes the space of those files, and a read of their key
 * ranges. The member recovers the rest from other replicas.
 *
 *   DIR/engine-corrupt    a corrupt block was found; RocksDB's message for each file
 *   DIR/engine.new        the new database, until it is complete
 *   DIR/engine.old        the corrupt engine, after the new one took its place
 *
 * An interrupted rebuild starts over, or continues when only the new database is left.
 *
 * Simply dropping a corrupt file would uncover older values in deeper levels.
 */
import { appendFileSync, existsSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import {
  type Bytes,
  type Events,
  SLOTS,
  type SlotRange,
  bytesEqual,
  compareBytes,
  freshStartAdvice,
  slotOfRecordKey,
  slotStart,
  successorOf,
  treeSpace,
} from "@kvorum/core";
import type RocksDB from "rocksdb-native";
import { syncDirectory } from "../files/durable.ts";
import { type KeyRange, filesNamedIn, linkWithout } from "./engine-files.ts";
import { type EngineRefusal, openRefusal } from "./engine-refusal.ts";
import { noteLoss } from "./copy-marker.ts";
import { errorOf, isCorruption } from "./rocks-engine.ts";
import { loadRocksLibrary } from "./rocks-library.ts";
import { PageReader } from "./rocks-page.ts";

const CORRUPTION_FILE = "engine-corrupt";
const ROWS_MAX = 4_096;
const BYTES_MAX = 4 * 1024 * 1024;
/** Length of the key prefix (key space, slot and hash) by which a corrupt block is skipped. */
const PREFIX_BYTES = 5;
const END = 256 ** PREFIX_BYTES;
const ALL_KEYS: KeyRange = { from: Uint8Array.of(0), to: new Uint8Array(PREFIX_BYTES + 1).fill(0xff) };

/** Names of the files and directories that a rebuild creates in the data directory. */
export const REBUILD_FILES: readonly string[] = [CORRUPTION_FILE, "engine.new", "engine.old"];

/** Records that a corrupt block was found, so that the next start rebuilds the engine. */
export function noteCorruption(dir: string, text: string): void {
  const path = join(dir, CORRUPTION_FILE);
  const known = existsSync(path) ? filesNamedIn(readFileSync(path, "utf8")) : null;
  if (known === null || filesNamedIn(text).some((number) => !known.includes(number)))
    appendFileSync(path, `${text}\n`, { mode: 0o600 });
}

/**
 * Rebuilds the engine if `noteCorruption` has marked it. Call before opening the engine; null means that it
 * may be opened. The rebuild takes the engine's lock, so it is refused while another member is using the
 * directory.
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
    // Remove leftovers only under the lock, because they may belong to another process's rebuild.
    rmSync(old, { recursive: true, force: true });
    const messages = readFileSync(mark, "utf8").trim();
    events.event(
      "warn",
      "engine-rebuilding",
      "the storage engine has a corrupt block; rewriting the affected data file to remove the block",
      {
        reason: messages,
      },
    );
    const copied = await salvage(source, Library, current, fresh, messages).catch(
      (error: unknown) => errorOf(error).text,
    );
    await source.close();
    if (typeof copied === "string") {
      return {
        code: "ENGINE_CORRUPT",
        text: `the storage engine has corrupt blocks, and its data files could not be repaired (${copied}); make sure that 1 GB of disk space is free and start again, or ${freshStartAdvice(dir)}`,
      };
    }
    const { rows, gaps } = copied;
    noteLoss(dir, "its storage engine had corrupt blocks", slotsOf(gaps));
    const text =
      "the records in the corrupt blocks were dropped; they will be fetched from other replicas, and are lost if no replica has them";
    events.event("warn", "engine-rebuilt", text, { rows, gaps: gaps.length });
    renameSync(current, old);
  }
  renameSync(fresh, current);
  syncDirectory(dir);
  rmSync(mark);
  rmSync(old, { recursive: true, force: true });
  return null;
}

/** The slots whose records lie in `gaps`. Undefined if hash trees may have been lost too. */
function slotsOf(gaps: readonly KeyRange[]): SlotRange[] | undefined {
  if (gaps.some((gap) => overlap(gap, treeSpace()) !== null)) return undefined;
  return gaps.flatMap((gap) => {
    const lost = overlap(gap, { from: slotStart(0), to: slotStart(SLOTS) });
    return lost === null
      ? []
      : [{ first: slotOfRecordKey(lost.from), last: Math.min(SLOTS - 1, slotOfRecordKey(lost.to)) }];
  });
}

function overlap(a: KeyRange, b: KeyRange): KeyRange | null {
  const from = compareBytes(a.from, b.from) > 0 ? a.from : b.from;
  const to = compareBytes(a.to, b.to) < 0 ? a.to : b.to;
  return compareBytes(from, to) < 0 ? { from, to } : null;
}

/** The same keys, in ranges that do not overlap. */
function disjoint(ranges: readonly KeyRange[]): KeyRange[] {
  const parts: KeyRange[] = [];
  for (const range of ranges.toSorted((a, b) => compareBytes(a.from, b.from))) {
    const rest = overlap(range, { from: parts.at(-1)?.to ?? range.from, to: range.to });
    if (rest !== null) parts.push(rest);
  }
  return parts;
}

interface Salvaged {
  /** Number of rows that were written into the new database. */
  rows: number;
  /** The key ranges that were unreadable, and are empty now. */
  readonly gaps: KeyRange[];
}

/** Builds the database `to` from `source`, which is open at `from`. `messages` name its corrupt blocks. */
async function salvage(
  source: RocksDB,
  Library: typeof RocksDB,
  from: string,
  to: string,
  messages: string,
): Promise<Salvaged> {
  const corrupt = new Set(filesNamedIn(messages));
  for (;;) {
    rmSync(to, { recursive: true, force: true });
    const ranges = await linkWithout(Library, from, to, corrupt);
    const target = new Library(to, {
      createIfMissing: false,
      maxBackgroundJobs: 2,
      maxOpenFiles: 512,
      writeBufferSize: 4 * BYTES_MAX,
    });
    const salvaged = { rows: 0, gaps: [] };
    try {
      // If no message names a file of the engine, a read of all keys finds it.
      for (const range of ranges.length > 0 ? disjoint(ranges) : [ALL_KEYS])
        await makeEqual(source, target, range, salvaged);
      await target.flush();
      return salvaged;
    } catch (error) {
      // Another file is corrupt too. Start over without it.
      const found = filesNamedIn(errorOf(error).text).filter((number) => !corrupt.has(number));
      if (found.length === 0 || !isCorruption(errorOf(error))) throw error;
      for (const number of found) corrupt.add(number);
    } finally {
      await target.close();
    }
  }
}

/** Gives `target` exactly the readable rows of a range in `source`. Throws if `target` is unreadable. */
async function makeEqual(
  source: RocksDB,
  target: RocksDB,
  { from, to }: KeyRange,
  salvaged: Salvaged,
): Promise<void> {
  await target.ready();
  // Halve the page after each failed read, to lose as few rows as possible around a corrupt block.
  for (let at = from, rowsMax = ROWS_MAX; compareBytes(at, to) < 0;) {
    const page = await pageOf(source, { from: at, to }, rowsMax).catch(() => null);
    if (page === null && rowsMax > 1) {
      rowsMax >>= 1;
      continue;
    }
    const end =
      page?.end ??
      overlap({ from: at, to }, { from: at, to: (await readableAfter(source, at)) ?? to })?.to ??
      to;
    if (page === null) salvaged.gaps.push({ from: at, to: end });
    salvaged.rows += await replaceRows(target, { from: at, to: end }, page?.rows ?? []);
    rowsMax = page === null ? 1 : Math.min(ROWS_MAX, 2 * rowsMax);
    at = end;
  }
}

/** Writes only the rows that differ, and returns their number. Most in a file's range are in other files. */
async function replaceRows(
  target: RocksDB,
  { from, to }: KeyRange,
  rows: readonly RocksDB.Row[],
): Promise<number> {
  const wanted = new Map(rows.map((row) => [Buffer.from(row.key).toString("latin1"), row]));
  const writer = target.write({ capacity: ROWS_MAX });
  try {
    for (let at = from; compareBytes(at, to) < 0;) {
      const page = await pageOf(target, { from: at, to }, ROWS_MAX);
      for (const { key, value } of page.rows) {
        const name = Buffer.from(key).toString("latin1");
        const row = wanted.get(name);
        if (row === undefined) writer.tryDelete(key);
        else if (bytesEqual(row.value, value)) wanted.delete(name);
      }
      at = page.end;
    }
    for (const { key, value } of wanted.values()) writer.tryPut(key, value);
    await writer.flush();
    return wanted.size;
  } finally {
    writer.destroy();
  }
}

/** The smallest key prefix after `key` at which a read succeeds. Null if nothing further is readable. */
async function readableAfter(source: RocksDB, key: Bytes): Promise<Bytes | null> {
  const fails = async (number: number): Promise<boolean> =>
    (await pageOf(source, { ...ALL_KEYS, from: prefixOf(number) }, 1).catch(() => null)) === null;
  let bad = numberOf(key);
  let good = 0;
  for (let step = 1; good === 0; step *= 2) {
    const next = bad + step;
    if (next >= END) return null;
    if (await fails(next)) bad = next;
    else good = next;
  }
  while (good - bad > 1) {
    const middle = bad + Math.floor((good - bad) / 2);
    if (await fails(middle)) bad = middle;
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

/** Reads the first rows of a range. `end` is where the next page begins. */
function pageOf(db: RocksDB, range: KeyRange, rowsMax: number): Promise<{ rows: RocksDB.Row[]; end: Bytes }> {
  return new Promise((resolve, reject) => {
    new PageReader().read(db, { ...range, rowsMax, bytesMax: BYTES_MAX }, (error, keys, values, more) => {
      const last = keys.at(-1);
      const rows = keys.map((key, i) => ({ key, value: values[i] ?? new Uint8Array() }));
      if (error !== null) reject(error);
      else resolve({ rows, end: more && last !== undefined ? successorOf(last) : range.to });
    });
  });
}
