/** The workloads of `npm run bench -- interfaces`, and the stores on which they run. */
import type { Redis } from "ioredis";
import type { RunResources } from "../processes/run-resources.ts";
import type { KvorumCluster } from "../systems/kvorum.ts";

/** A store in the comparison, with a client that is connected to it. */
export interface Side {
  readonly name: string;
  readonly pids: readonly number[];
  readonly redis: Redis;
  /** Null for Redis. */
  readonly cluster: KvorumCluster | null;
  readonly resources: RunResources;
}

export interface Workload {
  readonly name: string;
  /** The number of requests or keys in one `run`, by which its cost is divided. */
  readonly count: number;
  /** True if Redis has no such interface. */
  readonly isKvorumOnly?: true;
  /** True if `run` starts the `kvorum` command, whose CPU time then counts too. */
  readonly runsCommand?: true;
  /** Runs before each `run`, and is not measured. */
  prepare?(side: Side): Promise<unknown>;
  run(side: Side): Promise<unknown>;
}

export function clusterOf({ cluster, name }: Side): KvorumCluster {
  if (cluster === null) throw new Error(`${name} is not a kvorum cluster`);
  return cluster;
}

/** Calls `request` with the numbers below `count`, and keeps `concurrency` calls in flight. */
export async function repeat(
  count: number,
  concurrency: number,
  request: (index: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const work = async (): Promise<void> => {
    while (next < count) await request(next++);
  };
  await Promise.all(Array.from({ length: concurrency }, work));
}

export function listOf<Item>(length: number, itemAt: (index: number) => Item): Item[] {
  return Array.from({ length }, (_, index) => itemAt(index));
}

/** Sends the commands at once. Rejects if any of them fails, which ioredis's `exec` does not. */
export async function pipeline(redis: Redis, commands: unknown[][]): Promise<void> {
  for (const [error] of (await redis.pipeline(commands).exec()) ?? []) if (error !== null) throw error;
}
