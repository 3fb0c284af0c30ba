/** Starts and fills the stores of `npm run bench -- load`. */
import { randomBytes } from "node:crypto";
import { successorOf, type Bytes } from "@kvorum/core";
import { MemoryLimit } from "@kvorum/testkit";
import { keyName } from "../open-loop/key-chooser.ts";
import { SESSION_FIELDS, TTL_SECONDS } from "../open-loop/mix.ts";
import { BenchFailure } from "../processes/failure.ts";
import type { RunResources } from "../processes/run-resources.ts";
import { until } from "../processes/waiting.ts";
import { STORES } from "../report/load-results.ts";
import { ask } from "../systems/ask.ts";
import { startCassandra } from "../systems/cassandra.ts";
import { startFloor } from "../systems/floor.ts";
import type { KvorumCluster, KvorumOptions } from "../systems/kvorum.ts";
import type { DataSize, System } from "../systems/system.ts";
import { readRows } from "./fill-engines.ts";
import { keyOfName } from "./filled-rows.ts";
import { ScaleCluster } from "./scale-cluster.ts";

export interface LoadStore {
  readonly name: string;
  /** Whether a read is `HGETALL`, and a write `HSET` of one field with `EXPIRE`. */
  readonly isSession?: boolean;
  readonly start: (resources: RunResources, size: DataSize) => Promise<System>;
}

const FIRST_KEY = keyName(0);

export const LOAD_STORES: readonly LoadStore[] = [
  { name: STORES.cassandra, start: startCassandra },
  { name: STORES.plain, start: startPlainKvorum },
  { name: STORES.merge, start: (resources, size) => startKvorum(resources, size, "merge", asString) },
  {
    name: STORES.sessions,
    isSession: true,
    start: (resources, size) => startKvorum(resources, size, "siblings", asSession),
  },
  { name: STORES.floor, start: startFloor },
];

/** `options` can give the members a hook. */
export function startPlainKvorum(
  resources: RunResources,
  size: DataSize,
  options: KvorumOptions = {},
): Promise<KvorumCluster> {
  return startKvorum(resources, size, "siblings", asString, options);
}

function randomValue(bytes: number): string {
  return randomBytes(bytes).toString("base64").slice(0, bytes);
}

function asString(bytes: number): string[][] {
  return [["SET", FIRST_KEY, randomValue(bytes)]];
}

function asSession(bytes: number): string[][] {
  const fields = SESSION_FIELDS.flatMap((field) => [field, randomValue(bytes / SESSION_FIELDS.length)]);
  return [
    ["HSET", FIRST_KEY, ...fields],
    ["EXPIRE", FIRST_KEY, String(TTL_SECONDS)],
  ];
}

/**
 * A client writes only the first key. Its record is then copied to all others within the engines, which takes
 * seconds instead of an hour.
 */
async function startKvorum(
  resources: RunResources,
  { keys, valueBytes, memoryBytes }: DataSize,
  policy: "siblings" | "merge",
  commandsOf: (bytes: number) => string[][],
  options: KvorumOptions = {},
): Promise<KvorumCluster> {
  const limit = new MemoryLimit(memoryBytes);
  resources.defer(() => limit.remove());
  const stage = await ScaleCluster.start(resources, {
    memoryBytes,
    namespaces: [{ name: "default", policy }],
    ...options,
    onSpawned: (index, pid) => limit.add(index, pid),
  });
  const { cluster } = stage;
  for (const [command = "", ...words] of commandsOf(valueBytes))
    await until(
      `${command} succeeds`,
      60,
      async () => (await ask(cluster.port(0), command, ...words)) !== null,
    );
  await stage.rest();
  await cluster.member(0).stop();
  await stage.populate({ keys, valueBytes, record: await firstRecord(cluster.engineDir(0)) }, true);
  const found = await until(
    "DBSIZE answers",
    60,
    async () => (await ask(cluster.port(0), "DBSIZE")) ?? false,
  );
  if (found !== keys)
    throw new BenchFailure("KEYS", `the cluster has ${Number(found)} keys instead of ${keys}`);
  return cluster;
}

async function firstRecord(engineDir: string): Promise<Bytes> {
  const key = keyOfName(Buffer.from(FIRST_KEY));
  const [, [record = null]] = await readRows(engineDir, key, successorOf(key));
  if (record === null) throw new BenchFailure("KEYS", `${engineDir} lacks the key that was just written`);
  return record;
}
