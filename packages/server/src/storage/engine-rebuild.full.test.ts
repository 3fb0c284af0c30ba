import {
  existsSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  renameSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { corruptBlock } from "@kvorum/testkit";
import { expect, test } from "vitest";
import type { Bytes, EngineError } from "@kvorum/core";
import { appendRecord, filesNamedIn } from "./engine-files.ts";
import { noteCorruption, rebuildIfCorrupt } from "./engine-rebuild.ts";
import { doubtAbout } from "./own-place.ts";
import { RocksEngine, openRocksEngine } from "./rocks-engine.ts";
import { temporaryDirectory } from "./temporary-directory.fixture.ts";

const ROWS = 16_384;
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

function readRows(engine: RocksEngine): Promise<(readonly [Bytes, Bytes])[]> {
  return new Promise((resolve) => {
    const onRows = (
      _tag: number,
      _error: unknown,
      keys: readonly Bytes[],
      values: readonly (Bytes | null)[],
    ): void => resolve(keys.map((key, i) => [key, values[i] ?? new Uint8Array()]));
    engine.range(
      Uint8Array.of(0),
      Uint8Array.of(0xff),
      2 * ROWS,
      2 ** 30,
      { onEngine: () => undefined, onRows },
      0,
    );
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
  const { text, onlyIn = [] } = doubtAbout(dir) ?? {};
  expect(text).toBe("its storage engine had corrupt blocks");
  // Each row is in a slot of its own.
  expect(onlyIn.map(({ first, last }) => last - first + 1 - (ROWS - rows) <= 2)).toEqual([true]);
  expect(readdirSync(dir).toSorted()).toEqual(["engine", "place"]);
});

test("only the corrupt files are rewritten, and nothing that they had replaced or deleted comes back", async () => {
  const dir = temporaryDirectory();
  const path = join(dir, "engine");
  const write = async (rows: readonly number[], valueOf: (row: number) => Bytes | null): Promise<void> => {
    const engine = await openEngine(dir);
    await ended((handler) => engine.write(rows.map(keyOf), rows.map(valueOf), handler, 0));
    await ended((handler) => engine.flush(handler, 0));
    await engine.close();
  };
  const tables = () =>
    readdirSync(path).flatMap((name) => (name.endsWith(".sst") ? [statSync(join(path, name))] : []));
  const all = Array.from({ length: ROWS }, (_, row) => row);
  await write(all, () => Uint8Array.of(1));
  const [sound] = tables();
  // Two more files are corrupt, and only one of them has been noticed. They overlap each other and the sound one.
  await write(all.slice(2_000, 12_000), (row) => (row % 2 === 0 ? null : new Uint8Array(200).fill(2)));
  corruptBlock(path, 0.2);
  await write(all.slice(10_000, 16_000), () => new Uint8Array(300).fill(3));
  corruptBlock(path, 0.25);
  const failing = await openEngine(dir);
  await readRows(failing);
  await failing.close();
  expect(await rebuildIfCorrupt(dir, events)).toBeNull();
  expect(tables().map(({ ino }) => ino)).toContain(sound?.ino);
  const engine = await openEngine(dir);
  const found = new Map(
    (await readRows(engine)).map(([key, value]) => [256 * (key[1] ?? 0) + (key[2] ?? 0), value[0]]),
  );
  await engine.close();
  const expected = (row: number) =>
    row < 2_000 || row >= 16_000 ? 1 : row >= 10_000 ? 3 : row % 2 === 0 ? undefined : 2;
  const lost = all.filter((row) => found.get(row) !== expected(row));
  const { onlyIn = [] } = doubtAbout(dir) ?? {};
  expect(onlyIn).toHaveLength(2);
  expect(lost.length).toBeLessThan(200);
  expect(
    lost.filter((row) => found.has(row) || !onlyIn.some(({ first, last }) => first <= row && row <= last)),
  ).toEqual([]);
});

test("a corrupt file that no message names is found", async () => {
  const dir = await corrupt();
  writeFileSync(join(dir, "engine-corrupt"), "bad block contents");
  expect(await rebuildIfCorrupt(dir, events)).toBeNull();
  const engine = await openEngine(dir);
  expect((await countRows(engine)).rows).toBeGreaterThan(ROWS - 200);
  await engine.close();
});

test.each([3, 7, 8, 10])(
  "the edit of a MANIFEST with %d bytes left in its block is read by RocksDB",
  async (room) => {
    const dir = await corrupt();
    const manifest = join(dir, "engine", readFileSync(join(dir, "engine", "CURRENT"), "latin1").trim());
    const left = (): number => 32_768 - statSync(manifest).size;
    // Fill the block with edits that RocksDB ignores: a tag with bit 13 set, and a string.
    const fill = (length: number): void =>
      appendRecord(manifest, [0xe4, 0x40, length, ...new Array<number>(length).fill(0)]);
    while (left() > room + 120) fill(50);
    fill(left() - room - 10);
    // The edit that deletes the only file, which is in level 0.
    appendRecord(manifest, [6, 0, ...filesNamedIn(readdirSync(join(dir, "engine")).join())]);
    const engine = await openEngine(dir);
    expect(await countRows(engine)).toEqual({ error: null, rows: 0 });
    await engine.close();
  },
);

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
