/** Redis servers for one test, and an application that uses them. */
import { RedisServer, claimPorts, pause, until } from "@kvorum/testkit";
import type { Redis } from "ioredis";
import { onTestFinished } from "vitest";
import { clientAt } from "./site.fixture.ts";

/** Resolves to the port. */
export function startRedis(...options: string[]): Promise<number> {
  return startProgram("redis-server", ...options);
}

/** Like `startRedis`, for another version or a compatible server. */
export async function startProgram(program: string, ...options: string[]): Promise<number> {
  const server = await RedisServer.startProgram(program, ...options);
  onTestFinished(() => server.dispose());
  return server.port;
}

/** Resolves to the ports of two masters, of which the first has the lower half of the slots. */
export async function startRedisCluster(program = "redis-server"): Promise<readonly [number, number]> {
  const block = await claimPorts();
  onTestFinished(() => block.release());
  const start = (bus: number) =>
    startProgram(program, "--cluster-enabled", "yes", "--cluster-port", String(block.base + bus));
  const ports = await Promise.all([start(1), start(2)]);
  const nodes = ports.map((port) => clientAt(port));
  for (const [at, node] of nodes.entries())
    await node.call("CLUSTER", "ADDSLOTSRANGE", at * 8_192, at * 8_192 + 8_191);
  await nodes[0]?.call("CLUSTER", "MEET", "127.0.0.1", ports[1], block.base + 2);
  for (const node of nodes)
    await until("the cluster is up", async () => (await node.cluster("INFO")).includes("cluster_state:ok"));
  return ports;
}

/** Sends commands that are separated by semicolons, one after the other. */
export async function send(client: Redis, lines: string): Promise<void> {
  for (const [name = "", ...words] of lines.split("; ").map((line) => line.split(" ")))
    await client.call(name, ...words);
}

/** Repeats `step` until `work` has ended. */
export async function atWork<Result>(step: () => Promise<unknown>, work: Promise<Result>): Promise<Result> {
  const ended = Promise.allSettled([work]).then(() => true);
  while ((await Promise.race([ended, pause(1)])) !== true) await step();
  return work;
}
