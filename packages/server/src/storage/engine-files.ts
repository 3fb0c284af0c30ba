/**
 * Makes a second RocksDB database that shares the table files of the first through hard links, and can leave
 * some of them out. The library offers neither checkpoints nor the deletion of files, so this appends to the
 * copy's MANIFEST, whose format is stable: https://github.com/facebook/rocksdb/wiki/MANIFEST and
 * .../wiki/Write-Ahead-Log-File-Format.
 */
import {
  appendFileSync,
  copyFileSync,
  existsSync,
  linkSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  rmSync,
  statSync,
} from "node:fs";
import { join } from "node:path";
import type { Bytes } from "@kvorum/core";
import { crc32c, successorOf } from "@kvorum/core/for-bulk-thread";
import type RocksDB from "rocksdb-native";

export interface KeyRange {
  readonly from: Bytes;
  /** Exclusive. */
  readonly to: Bytes;
}

export const ENGINE_DIR = "engine";

export interface TableFile extends KeyRange {
  readonly bytes: number;
  readonly number: number;
  readonly level: number;
}

/** The tag of a version edit that deletes a file. Its level and number follow, as varints. */
const DELETED_FILE = 6;
const BLOCK_BYTES = 32_768;
const HEADER_BYTES = 7;
const FULL = 1;
const FIRST = 2;
const MIDDLE = 3;
const LAST = 4;
const CRC_MASK = 0xa282ead8;

export function tableFileName(number: number): string {
  return `${String(number).padStart(6, "0")}.sst`;
}

export function filesNamedIn(text: string): number[] {
  return [...text.matchAll(/(\d+)\.sst/g)].map(([, number]) => Number(number));
}

/**
 * Creates the database `to` from the open and flushed database `from`, without the files with these numbers.
 * Returns the key ranges of the files that were left out. In these ranges the new database lacks rows, and
 * shows older ones that they had replaced.
 */
export async function linkWithout(
  Library: typeof RocksDB,
  from: string,
  to: string,
  numbers: ReadonlySet<number>,
): Promise<KeyRange[]> {
  const manifest = linkDatabase(from, to);
  const copy = new Library(to, { readOnly: true, maxOpenFiles: 64, skipStatsUpdateOnOpen: true });
  const files = (await tableFilesOf(copy)).filter(({ number }) => numbers.has(number));
  await copy.close();
  for (const { level, number } of files)
    appendRecord(join(to, manifest), [DELETED_FILE, level, number].flatMap(varint));
  return files;
}

/**
 * Makes the directory `to` a database with the flushed rows of the open database `from`, and returns the name
 * of its MANIFEST. Links from an earlier call are reused, because a large engine has tens of thousands of
 * files, of which few change.
 */
export function linkDatabase(from: string, to: string): string {
  mkdirSync(to, { recursive: true });
  const current = new Set(readdirSync(from));
  for (const name of readdirSync(to)) if (!current.has(name)) rmSync(join(to, name));
  const manifest = readFileSync(join(from, "CURRENT"), "latin1").trim();
  // A compaction may replace files. Those in the copied MANIFEST exist just before or after the copy.
  linkTables(from, to);
  for (const name of ["CURRENT", manifest]) copyFileSync(join(from, name), join(to, name));
  linkTables(from, to);
  return manifest;
}

function linkTables(from: string, to: string): void {
  const linked = new Set(readdirSync(to));
  for (const name of readdirSync(from).filter((each) => each.endsWith(".sst") && !linked.has(each))) {
    try {
      linkSync(join(from, name), join(to, name));
    } catch (error) {
      if (existsSync(join(from, name))) throw error;
    }
  }
}

/**
 * Lists the table files, newest level first, from a property with a heading for each level and a line for
 * each file. The call takes longer with every file, so a member that serves makes it only after damage.
 */
export async function tableFilesOf(db: RocksDB): Promise<TableFile[]> {
  const text = (await db.getProperty("rocksdb.sstables")) ?? "";
  let level = 0;
  return text.split("\n").flatMap((line) => {
    level = Number(/^--- level (\d+)/.exec(line)?.[1] ?? level);
    const [, number, bytes, first = "", last = ""] =
      /^ *(\d+):(\d+)\[.*?\]\['(\w*)'.*? \.\. '(\w*)'/.exec(line) ?? [];
    if (number === undefined) return [];
    return [
      {
        number: Number(number),
        bytes: Number(bytes),
        level,
        from: Buffer.from(first, "hex"),
        to: successorOf(Buffer.from(last, "hex")),
      },
    ];
  });
}

function varint(number: number): number[] {
  return number < 128 ? [number] : [128 + (number % 128), ...varint(Math.floor(number / 128))];
}

/** Appends a record to a file in RocksDB's log format, in which no fragment crosses a block. */
export function appendRecord(path: string, record: readonly number[]): void {
  for (let at = 0, isFirst = true; at < record.length;) {
    const room = BLOCK_BYTES - (statSync(path).size % BLOCK_BYTES);
    if (room < HEADER_BYTES) {
      appendFileSync(path, Buffer.alloc(room));
      continue;
    }
    const payload = record.slice(at, at + room - HEADER_BYTES);
    at += payload.length;
    const type = at === record.length ? (isFirst ? FULL : LAST) : isFirst ? FIRST : MIDDLE;
    const fragment = Buffer.from([0, 0, 0, 0, payload.length, 0, type, ...payload]);
    const crc = crc32c(fragment, HEADER_BYTES - 1, fragment.length);
    fragment.writeUInt32LE((((crc >>> 15) | (crc << 17)) + CRC_MASK) >>> 0);
    appendFileSync(path, fragment);
    isFirst = false;
  }
}
