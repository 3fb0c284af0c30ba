/**
 * Stops and restarts the members one by one, while popular clients with default settings write and read. No request may
 * fail, and no acknowledged write may be lost.
 */
import { installedPackage, LocalCluster } from "@kvorum/testkit";
import { Cluster, Redis } from "ioredis";
import { createClient, createCluster } from "redis";
import { expect, test } from "vitest";
import { NODE_REDIS_DEFAULTS, type Load, ioredisLoad, nodeRedisLoad } from "./client-load.fixture.ts";

const ROUNDS = 3;
const HOST = "127.0.0.1";

async function loadsOn(ports: readonly number[]): Promise<Load[]> {
  const [port = 0] = ports;
  const loads: Load[] = [];
  const ioredis = {
    ioredis: new Redis(port, HOST),
    "ioredis cluster": new Cluster([{ host: HOST, port }]),
  };
  for (const [name, client] of Object.entries(ioredis)) loads.push(ioredisLoad(name, client));
  const socket = { host: HOST, port };
  const nodeRedis = {
    "node-redis": createClient({ socket }),
    "node-redis cluster": createCluster({ rootNodes: [{ socket }], ...NODE_REDIS_DEFAULTS }),
  };
  for (const [name, client] of Object.entries(nodeRedis)) loads.push(await nodeRedisLoad(name, client));
  return loads;
}

test("no client notices when members are stopped and started in turn", async () => {
  const cluster = await LocalCluster.start({ launcher: (await installedPackage()).launcher });
  try {
    const loads = await loadsOn(cluster.members.map((member) => cluster.port(member)));
    const allGoOn = () => Promise.all(loads.map((load) => load.goesOn()));
    await allGoOn();
    for (let round = 0; round < ROUNDS; round++) {
      for (const member of cluster.members) {
        await cluster.do("stop", member);
        await cluster.do("start", member);
        await cluster.serves();
        await allGoOn();
      }
    }
    const logs = cluster.members.map((member) => cluster.logOf(member, Infinity)).join("");
    for (const load of loads) expect(await load.stop(logs)).toEqual([]);
  } finally {
    await cluster.dispose();
  }
});
