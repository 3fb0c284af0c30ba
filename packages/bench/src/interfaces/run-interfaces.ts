/** Measures workloads on this checkout, on an earlier one, and on Redis. They take turns in each round. */
import { Redis } from "ioredis";
import { cpuUsOf, diskBytesOf } from "../processes/cpu-time.ts";
import { progress } from "../processes/progress.ts";
import type { RunResources } from "../processes/run-resources.ts";
import { untilIdle } from "../processes/waiting.ts";
import { rounded } from "../report/markdown.ts";
import { ask } from "../systems/ask.ts";
import { KvorumCluster } from "../systems/kvorum.ts";
import { pidsOf } from "../systems/system.ts";
import type { Side, Workload } from "./workload.ts";

/** The cost of one request or key in one round. */
export interface UnitCost {
  /** The CPU time of all servers together. */
  readonly serverUs: number;
  /** The CPU time of the `kvorum` command, or 0 if the workload does not run it. */
  readonly commandUs: number;
  readonly writtenBytes: number;
  readonly elapsedUs: number;
}

export interface WorkloadCosts {
  readonly name: string;
  /** The cost in each round, by the name of the side: `kvorum`, `baseline`, or `redis`. */
  readonly rounds: Partial<Record<string, UnitCost[]>>;
}

export interface InterfacesOptions {
  readonly rounds: number;
  /** A built checkout of another commit. */
  readonly baseline?: string;
}

/** Starts new servers, and measures each workload on them, after a round that warms them up. */
export async function measureWorkloads(
  resources: RunResources,
  workloads: readonly Workload[],
  { rounds, baseline }: InterfacesOptions,
): Promise<WorkloadCosts[]> {
  const sides = [await startKvorum(resources, "kvorum", undefined)];
  if (baseline !== undefined) sides.push(await startKvorum(resources, "baseline", baseline));
  sides.push(await startRedis(resources));
  const results: WorkloadCosts[] = [];
  for (const workload of workloads) {
    const able = sides.filter(({ cluster }) => cluster !== null || workload.isKvorumOnly !== true);
    const costs: WorkloadCosts["rounds"] = {};
    // The commands start a new process each time, and take long enough to warm the members up.
    for (let round = workload.runsCommand === true ? 1 : 0; round <= rounds; round++)
      for (const side of round % 2 === 0 ? able : able.toReversed()) {
        const cost = await measure(workload, side);
        if (round === 0) continue;
        (costs[side.name] ??= []).push(cost);
        progress(`${workload.name}, ${side.name}: ${rounded(cost.serverUs + cost.commandUs)} µs`);
      }
    results.push({ name: workload.name, rounds: costs });
  }
  return results;
}

async function measure(workload: Workload, side: Side): Promise<UnitCost> {
  const usage = (): UnitCost => ({
    serverUs: cpuUsOf(side.pids),
    // A process is charged with the CPU time of its children when they exit.
    commandUs: workload.runsCommand === true ? cpuUsOf([process.pid]) : 0,
    writtenBytes: diskBytesOf(side.pids, "write"),
    elapsedUs: 1_000 * performance.now(),
  });
  await workload.prepare?.(side);
  await untilIdle(() => cpuUsOf(side.pids) / side.pids.length, { pollMs: 200, mostMs: 20_000 });
  const before = usage();
  await workload.run(side);
  const after = usage();
  const each = (field: keyof UnitCost): number => (after[field] - before[field]) / workload.count;
  return {
    serverUs: each("serverUs"),
    commandUs: each("commandUs"),
    writtenBytes: each("writtenBytes"),
    elapsedUs: each("elapsedUs"),
  };
}

async function startKvorum(
  resources: RunResources,
  name: string,
  checkout: string | undefined,
): Promise<Side> {
  const cluster = await KvorumCluster.start(resources, { name, checkout });
  return { name, pids: pidsOf(cluster), redis: clientOf(resources, cluster.port(0)), cluster, resources };
}

/** Starts a Redis server that syncs every write, so that it is as durable as a single kvorum replica. */
async function startRedis(resources: RunResources): Promise<Side> {
  const [port = 0] = resources.ports(1);
  const settings = {
    port,
    bind: "127.0.0.1",
    dir: resources.make("redis"),
    appendonly: "yes",
    appendfsync: "always",
    save: "",
    "auto-aof-rewrite-percentage": 0,
    "set-proc-title": "no",
  };
  const words = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)]);
  const server = resources.spawn("redis", "redis-server", words);
  await server.answers(async () => (await ask(port, "PING")) !== null);
  return { name: "redis", pids: [server.pid], redis: clientOf(resources, port), cluster: null, resources };
}

function clientOf(resources: RunResources, port: number): Redis {
  const client = new Redis(port, "127.0.0.1", { protocol: 2 }).on("error", () => undefined);
  resources.defer(() => client.disconnect());
  return client;
}
