/** The worker thread that streams, with its built script and a real engine. */
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { type Bytes, type EngineHandler, type PackedPage, SLOTS, recordKey, slotStart } from "@kvorum/core";
import { expect, onTestFinished, test } from "vitest";
import { CHECKPOINT_DIR } from "./checkpoint.ts";
import { openEngine } from "../fixtures/storage/rocks-engine.fixture.ts";
import { ThreadWorker } from "./thread-worker.ts";

const SCRIPT = fileURLToPath(new URL("../../dist/bulk-thread.js", import.meta.url));
const KEYS = Array.from({ length: 2_000 }, (_, slot) => recordKey(slot, 1, Uint8Array.of(1)));

function completion(begin: (handler: EngineHandler) => void): Promise<unknown> {
  return new Promise((onEngine) => begin({ onEngine, onRows: () => undefined }));
}

async function started(script = SCRIPT) {
  const dir = mkdtempSync(join(tmpdir(), "kvorum-worker-"));
  const { engine, close } = await openEngine(join(dir, "engine"));
  const warnings: string[] = [];
  const events = {
    event: (_level: string, name: string) => void warnings.push(name),
    fatal: () => undefined,
  };
  const worker = new ThreadWorker({ script, dir, engine, events, onAnswered: () => undefined });
  onTestFinished(async () => {
    await worker.close();
    await close();
    rmSync(dir, { recursive: true });
  });
  /** Overwrites all keys, and replaces all table files. */
  const rewrite = async (text: string): Promise<void> => {
    await completion((handler) =>
      engine.write(
        KEYS,
        KEYS.map(() => Buffer.from(`<value ${text}>`)),
        handler,
        0,
      ),
    );
    await completion((handler) => engine.flush(handler, 0));
    await engine.compact(slotStart(0), slotStart(SLOTS));
  };
  const take = (): Promise<boolean> => new Promise((resolve) => worker.takeCheckpoint(resolve));
  return { dir, worker, warnings, rewrite, take };
}

async function valuesOf(worker: ThreadWorker): Promise<string[]> {
  const values: string[] = [];
  for (let from: Bytes = slotStart(0); from.length > 0;) {
    const read = { from, to: slotStart(SLOTS), rowsMax: 512, bytesMax: 8_000, namespaces: [1] };
    const page = await new Promise<PackedPage | null>((resolve) => worker.readCheckpoint(read, resolve));
    if (page === null) throw new Error("the checkpoint cannot be read");
    values.push(
      ...(Buffer.from(page.rows)
        .toString("latin1")
        .match(/(?<=<value )\w+/g) ?? []),
    );
    from = page.next;
  }
  return values;
}

test("a checkpoint keeps its rows while the engine replaces its files, and the next one frees those files", async () => {
  const { dir, worker, rewrite, take } = await started();
  const tablesIn = (name: string): string[] =>
    readdirSync(join(dir, name)).filter((each) => each.endsWith(".sst"));
  await rewrite("old");
  const oldTables = tablesIn("engine");
  expect(await take()).toBe(true);
  await rewrite("new");
  expect(await valuesOf(worker)).toEqual(KEYS.map(() => "old"));
  expect(await take()).toBe(true);
  expect(await valuesOf(worker)).toEqual(KEYS.map(() => "new"));
  expect(tablesIn(CHECKPOINT_DIR).filter((name) => oldTables.includes(name))).toEqual([]);
  await worker.close();
  expect(existsSync(join(dir, CHECKPOINT_DIR))).toBe(false);
});

test("a checkpoint that is taken during flushes and compactions is complete", async () => {
  const { worker, rewrite, take } = await started();
  await rewrite("first");
  for (let round = 0; round < 10; round++) {
    const [isTaken] = await Promise.all([take(), rewrite(`${round}`)]);
    const values = await valuesOf(worker);
    expect([isTaken, values.length, new Set(values).size]).toEqual([true, KEYS.length, 1]);
  }
});

test("a checkpoint that cannot be created is reported", async () => {
  const { dir, warnings, take } = await started();
  writeFileSync(join(dir, CHECKPOINT_DIR), "");
  expect([await take(), warnings]).toEqual([false, ["streaming-failed"]]);
});

test("a thread that dies fails its jobs, and the next job starts a new one", async () => {
  const { take } = await started(`${SCRIPT}.missing.js`);
  expect([await take(), await take()]).toEqual([false, false]);
});
