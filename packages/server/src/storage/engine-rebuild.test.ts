import { existsSync, mkdirSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { corruptBlock } from "@kvorum/testkit";
import { expect, test } from "vitest";
import type { Bytes, EngineError } from "@kvorum/core";
import { noteCorruption, rebuildIfCorrupt } from "./engine-rebuild.ts";
import { doubtAbout } from "./own-place.ts";
import { RocksEngine, openRocksEngine } from "./rocks-engine.ts";
import { temporaryDirectory } from "./temporary-directory.fixture.ts";

const ROWS = 20_000;
const events = { event: () => undefined, fatal: () => undefined };

async function openEngine(dir: string): Promise<RocksEngine> {
  const options = { createIfMissing: true, onAnswered: () => undefined };
  const onCorruption = (text: string): void => noteCorruption(dir, text);
  const engine = await openRocksEngine({ path: join(dir, "engine"), ...options, onCorruption });
  if (!(engine instanceof RocksEngine)) throw new Error(engine.text);
  return engine;
}

function keyOf(row: number): Bytes {
  return new Uint8Array([0x10, row >> 8, row & 0xff, 1, 2, 0, 1, 7]);
}

function ended(begin: (handler: { onEngine: () => void; onRows: () => void }) => void): Promise<void> {
  return new Promise((resolve) => begin({ onEngine: resolve, onRows: resolve }));
}

interface Found {
  readonly error: EngineError | null;
  readonly rows: number;
}

function countRows(engine: RocksEngine): Promise<Found> {
  return new Promise((resolve) => {
    const onRows = (_tag: number, error: EngineError | null, keys: readonly Bytes[]): void =>
      resolve({ error, rows: keys.length });
    const handler = { onEngine: () => undefined, onRows };
    engine.range(new Uint8Array([0]), new Uint8Array([0xff]), 2 * ROWS, 2 ** 30, handler, 0);
  });
}

/** Creates a data directory whose engine has hit a corrupt block and is marked for a rebuild. */
async function corrupt(): Promise<string> {
  const dir = temporaryDirectory();
  const engine = await openEngine(dir);
  const keys = Array.from({ length: ROWS }, (_, row) => keyOf(row));
  const values = keys.map((_, row) => new Uint8Array(100).fill(row * 7));
  await ended((handler) => engine.write(keys, values, handler, 0));
  await ended((handler) => engine.flush(handler, 0));
  await engine.close();
  expect(doubtAbout(dir)).toBeNull();
  corruptBlock(join(dir, "engine"));
  const again = await openEngine(dir);
  expect((await countRows(again)).error?.text).toMatch(/checksum mismatch/);
  await again.close();
  return dir;
}

test("a corrupt block leaves the engine at the next start, with the few rows around it", async () => {
  const dir = await corrupt();
  expect(await rebuildIfCorrupt(dir, events)).toBeNull();
  const engine = await openEngine(dir);
  const { error, rows } = await countRows(engine);
  expect(error).toBeNull();
  expect(rows).toBeGreaterThan(ROWS - 200);
  expect(rows).toBeLessThan(ROWS);
  await engine.close();
  expect(doubtAbout(dir)?.text).toBe("its storage engine had corrupt blocks");
  expect(readdirSync(dir).toSorted()).toEqual(["engine", "place"]);
});

test("a rebuild that was cut short is begun anew, or goes on when the copy is whole", async () => {
  const dir = await corrupt();
  writeFileSync(join(dir, "engine.new"), "half a copy");
  await rebuildIfCorrupt(dir, events);
  // Simulate a crash just after the rebuild moved the corrupt engine aside.
  renameSync(join(dir, "engine"), join(dir, "engine.new"));
  noteCorruption(dir, "block checksum mismatch");
  writeFileSync(join(dir, "engine.old"), "");
  await rebuildIfCorrupt(dir, events);
  expect(existsSync(join(dir, "engine.old"))).toBe(false);
  const engine = await openEngine(dir);
  expect((await countRows(engine)).error).toBeNull();
  await engine.close();
});

test("a second corruption is repaired when the first rebuild was cut short at its end", async () => {
  const dir = await corrupt();
  mkdirSync(join(dir, "engine.old"));
  expect(await rebuildIfCorrupt(dir, events)).toBeNull();
  const engine = await openEngine(dir);
  expect((await countRows(engine)).error).toBeNull();
  await engine.close();
  expect(readdirSync(dir).toSorted()).toEqual(["engine", "place"]);
});

test("the engine of a member that runs is left where it is", async () => {
  const dir = await corrupt();
  const running = await openEngine(dir);
  expect(await rebuildIfCorrupt(dir, events)).toMatchObject({ code: "IN_USE" });
  await running.close();
  expect(await rebuildIfCorrupt(dir, events)).toBeNull();
});
