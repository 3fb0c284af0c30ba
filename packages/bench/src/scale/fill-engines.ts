/**
 * Writes records straight into the engines of stopped members, in key order. That is far faster than through
 * clients.
 */
import { spawnSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { SLOTS, treeSpace, type Bytes, type EngineError, type EngineHandler } from "@kvorum/core";
import { loadNativeChecksums, openRocksEngine, type RocksEngine } from "@kvorum/server/for-benchmarks";
import { keyName } from "../open-loop/key-chooser.ts";
import { distinctValue, filledRow, keyOfName } from "./filled-rows.ts";

export interface Fill {
  readonly keys: number;
  readonly valueBytes: number;
  /**
   * How many of the keys have the hash tag `TAG`, and thus one slot. The others have the names that the load
   * driver uses.
   */
  readonly tagged?: number;
  /** Whether each key gets its own `distinctValue`. Otherwise, all values are equal. */
  readonly areDistinct?: boolean;
  /** The record of every key, instead of a generated string. */
  readonly record?: Bytes;
}

type Rows = [keys: readonly Bytes[], values: readonly (Bytes | null)[]];

const TAG = "{large}";
const BATCH_ROWS = 4_096;
const BATCH_BYTES = 4e6;

/** Keeps the engines in these directories open while `use` runs. */
export async function withEngines(
  dirs: readonly string[],
  use: (engines: RocksEngine[]) => Promise<unknown>,
): Promise<void> {
  const quiet = { createIfMissing: true, onAnswered: () => undefined, onCorruption: () => undefined };
  const engines: RocksEngine[] = [];
  for (const path of dirs) {
    const engine = await openRocksEngine({
      path,
      ...quiet,
      sizes: { writeBufferBytes: 64 * 2 ** 20, backgroundJobs: 2 },
    });
    if ("code" in engine) throw new Error(engine.text);
    engines.push(engine);
  }
  await use(engines);
  await atAll(engines, (engine, handler) => engine.flush(handler, 0));
  for (const engine of engines) await engine.close();
}

export function atAll(
  engines: readonly RocksEngine[],
  call: (engine: RocksEngine, handler: EngineHandler) => void,
): Promise<unknown> {
  const callOne = (engine: RocksEngine): Promise<void> =>
    new Promise((resolve, reject) => {
      const onEngine = (_tag: number, error: EngineError | null) =>
        error === null ? resolve() : reject(new Error(error.text));
      call(engine, { onEngine, onRows: () => undefined });
    });
  return Promise.all(engines.map(callOne));
}

/** Reads a small range of rows from the engine of a stopped member. */
export async function readRows(engineDir: string, from: Bytes, to: Bytes): Promise<Rows> {
  let rows: Rows = [[], []];
  await withEngines([engineDir], (engines) =>
    atAll(engines, (engine, handler) => {
      const onRows: typeof handler.onRows = (tag, error, keys, values) => {
        rows = [keys, values];
        handler.onEngine(tag, error);
      };
      engine.range(from, to, 100_000, 2 ** 26, { ...handler, onRows }, 0);
    }),
  );
  return rows;
}

/** Deletes the members' hash trees too, so that their next start builds them from the records. */
export function fillEngines(
  dirs: readonly string[],
  { keys, valueBytes, tagged = 0, areDistinct = false, record: given }: Fill,
): Promise<void> {
  const nameOf = (index: number): Bytes =>
    Buffer.from(index < keys - tagged ? keyName(index) : `${TAG}${index}`);
  const value = new Uint8Array(valueBytes).fill(120);
  return withEngines(dirs, async (engines) => {
    await loadNativeChecksums();
    const { from, to } = treeSpace();
    await atAll(engines, (engine, handler) => engine.deleteRange(from, to, handler, 0));
    await atAll(engines, (engine, handler) => engine.flush(handler, 0));
    let writing: Promise<unknown> = Promise.resolve();
    for (const batch of batchesOf(keys, Math.min(BATCH_ROWS, BATCH_BYTES / valueBytes), nameOf)) {
      // The keys of a batch share one record, which halves the CPU time. A dot needs to be unique only within
      // its key.
      const [first = 0] = batch;
      const record = given ?? filledRow(nameOf(first), first, value).record;
      const names = Array.from(batch, (index) => keyOfName(nameOf(index)));
      const records = Array.from(batch, (index) =>
        areDistinct ? filledRow(nameOf(index), index, distinctValue(index, valueBytes)).record : record,
      );
      await writing;
      writing = atAll(engines, (engine, handler) => engine.write(names, records, handler, 0));
    }
    await writing;
  });
}

/**
 * Yields the numbers of the keys in batches whose key ranges do not overlap, so that the engine has nothing
 * to compact.
 */
function* batchesOf(keys: number, rows: number, nameOf: (index: number) => Bytes): Generator<Uint32Array> {
  // A counting sort by the slot and the first byte of the hash.
  const buckets = Uint32Array.from({ length: keys }, (_, index) =>
    Buffer.from(keyOfName(nameOf(index))).readUIntBE(1, 3),
  );
  const offsets = new Uint32Array(256 * SLOTS + 1);
  for (const bucket of buckets) offsets[bucket + 1] = (offsets[bucket + 1] ?? 0) + 1;
  for (let bucket = 1; bucket < offsets.length; bucket++)
    offsets[bucket] = (offsets[bucket] ?? 0) + (offsets[bucket - 1] ?? 0);
  const order = new Uint32Array(keys);
  for (const [index, bucket] of buckets.entries())
    order[(offsets[bucket] = (offsets[bucket] ?? 0) + 1) - 1] = index;
  let first = 0;
  for (const end of offsets)
    if (end - first >= rows || (end === keys && first < keys)) yield order.subarray(first, (first = end));
}

/**
 * Removes an engine's files from the page cache, where they would not count towards the member's memory.
 * Needs GNU dd.
 */
export function dropFromCache(dir: string): void {
  for (const name of readdirSync(dir)) spawnSync("dd", [`if=${join(dir, name)}`, "iflag=nocache", "count=0"]);
}
