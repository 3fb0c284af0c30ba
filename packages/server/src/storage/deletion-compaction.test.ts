import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { openEngine } from "../fixtures/storage/rocks-engine.fixture.ts";
import { temporaryDirectory } from "../fixtures/storage/temporary-directory.fixture.ts";

const ROWS = 70_000;

function tableBytes(path: string): number {
  const tables = readdirSync(path).filter((name) => name.endsWith(".sst"));
  return tables.reduce((sum, name) => sum + statSync(join(path, name)).size, 0);
}

test("deleted rows are removed from disk even without further writes", async () => {
  const path = join(temporaryDirectory(), "engine");
  const { engine, asker } = await openEngine(path);
  const keys = Array.from({ length: ROWS }, (_, i) => new Uint8Array([1, i >>> 16, i >>> 8, i]));
  const values = keys.map((_, i) => new Uint8Array(64).map((__, at) => (i * 31 + at * at * 17) >>> 3));
  await asker.writeBytes(keys, values);
  await asker.flush();
  const before = tableBytes(path);
  await asker.writeBytes(keys, new Array<null>(ROWS).fill(null));
  await expect.poll(() => tableBytes(path), { timeout: 60_000 }).toBeLessThan(before / 10);
  await engine.close();
});
