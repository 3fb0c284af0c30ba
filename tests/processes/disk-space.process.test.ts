/** Checks that `kvorum compact` frees the space of deleted values, and that a graceful stop saves the hash trees. */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { LocalCluster } from "@kvorum/testkit";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Workshop } from "../../packages/cli/src/kvorum-process.fixture.ts";
import { totalsOfRow } from "../../packages/core/src/storage/tree-row.ts";
import { treeSpace } from "../../packages/core/src/storage/keyspace.ts";
import { RocksEngine, openRocksEngine } from "../../packages/server/src/storage/rocks-engine.ts";

const KEYS = Array.from({ length: 1_000 }, (_, i) => `key-${i}`);
const shop = new Workshop();

let cluster: LocalCluster;
beforeAll(async () => {
  cluster = await LocalCluster.start({ members: 1 });
});
afterAll(async () => {
  await cluster.dispose();
  shop.dispose();
});

test("kvorum compact frees the space of deleted values, and keeps the others", async () => {
  const client = await cluster.connected(1);
  const server = ["--server", `127.0.0.1:${cluster.port(1)}`];
  const compact = async (): Promise<number> => {
    const [result] = (await shop.json("compact", ...server)) as { bytesAfter: number }[];
    return result?.bytesAfter ?? NaN;
  };
  await client.call("KV.DEFAULTS", "TIMEOUT", "60000");
  await Promise.all(KEYS.map((key) => client.set(key, randomBytes(20_000))));
  await client.set("kept", "v");
  expect(await compact()).toBeGreaterThan(19e6);
  await client.del(...KEYS);
  // Use a scan as a barrier: it waits until all writes have reached the storage engine.
  await client.scan(0, "COUNT", 1_000);
  expect(await compact()).toBeLessThan(2e6);
  expect(await client.get("kept")).toBe("v");
  expect((await shop.run("compact", "nobody", ...server)).code).toBe(2);
});

test("after an orderly stop, the stored sums of all slots are exact, so the next start reads no record", async () => {
  const client = await cluster.connected(1);
  await Promise.all(KEYS.slice(0, 50).map((key) => client.set(key, "v")));
  await cluster.do("stop", 1);
  const quiet = { onAnswered: () => undefined, onCorruption: () => undefined };
  const engine = await openRocksEngine({
    path: join(cluster.dataOf(1), "engine"),
    createIfMissing: false,
    ...quiet,
  });
  if (!(engine instanceof RocksEngine)) throw new Error(engine.text);
  const { from, to } = treeSpace();
  const rows = await new Promise<readonly (Uint8Array | null)[]>((resolve) => {
    engine.range(
      from,
      to,
      16_384,
      1e8,
      { onEngine: () => undefined, onRows: (_tag, _error, _keys, values) => resolve(values) },
      0,
    );
  });
  await engine.close();
  expect(rows.length).toBeGreaterThanOrEqual(50);
  // Every row must hold totals. A row without them only marks its slot as changed, to be recomputed at the next start.
  expect(rows.filter((row) => row === null || totalsOfRow(row, 64) === null)).toEqual([]);
});
