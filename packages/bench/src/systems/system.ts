/** The interfaces that every benchmarked system implements, and helpers for them. */
import type { CqlClient } from "../closed-loop/cql-client.ts";
import { BenchFailure } from "../processes/failure.ts";
import type { FreePorts } from "../processes/free-ports.ts";
import type { ServerProcess } from "../processes/server-process.ts";
import type { WorkDirectory } from "../processes/work-directory.ts";

export const SYSTEM_NAMES = [
  "echo",
  "kvorum",
  "baseline",
  "kvorum-tls",
  "redis-cluster",
  "etcd",
  "cassandra",
  "engine",
] as const;

export type SystemName = (typeof SYSTEM_NAMES)[number];

/** The resources that a run provides for starting a system. */
export interface Ground {
  readonly work: WorkDirectory;
  readonly ports: FreePorts;
  /** Path of a built checkout of another commit, from `--baseline`. */
  readonly baseline?: string | undefined;
}

export interface System {
  readonly name: SystemName;
  /** Name and version for the report, such as `Redis 7.0.15`. */
  readonly version: string;
  /** The ports for clients. For Redis Cluster, only those of the masters. */
  readonly ports: readonly number[];
  /** The ports for keys over HTTP, for kvorum only. */
  readonly httpPorts?: readonly number[];
  /** Every server process of the system. */
  readonly processes: readonly ServerProcess[];
  /** Extra connection flags for `redis-benchmark`, such as `--tls`. */
  readonly connectWords?: readonly string[];
  /** The address of each node, for Cassandra only. All listen on `ports[0]`. */
  readonly hosts?: readonly string[];
  /** The CQL client, for Cassandra only. */
  readonly cql?: CqlClient;
  /** True if the system uses so much CPU when idle that it must be paused while others are measured. */
  readonly isRestless?: boolean;
  /** Resolves when every member serves and reaches the others. Only clusters have this method. */
  isWhole?(): Promise<void>;
  /** The index of the member that leads, for etcd only. */
  leader?(): Promise<number>;
  stop(): Promise<void>;
}

/** A system whose members can be given faults individually. Member indexes start at 0. */
export interface Cluster extends System {
  /** The ports on which members listen for their peers. */
  readonly peerPorts: readonly number[];
  member(index: number): ServerProcess;
  /** Restarts a stopped member, and resolves when all members serve and are connected. */
  startAgain(index: number): Promise<void>;
  isWhole(): Promise<void>;
}

export interface ClusterShape {
  /** Number of members, 3 by default. Each key has three replicas in any case. */
  readonly members?: number;
  /** Further environment variables for a member, by its index. */
  readonly environmentOf?: (index: number) => Readonly<Record<string, string>>;
}

/** A system that is unavailable on this machine. `missing` says why, and how to install it. */
export interface Missing {
  readonly name: SystemName;
  readonly missing: string;
}

export function isMissing(found: System | Missing): found is Missing {
  return "missing" in found;
}

/** A description of each system, printed below the results. */
export const DESCRIPTIONS: Readonly<Record<SystemName, string>> = {
  echo: "one process that parses commands and answers +OK: the load tool's limit",
  kvorum: "three members; R = W = 2 of 3 replicas; concurrent writes are kept",
  baseline: "the same, from another checkout (`--baseline`)",
  "kvorum-tls": "kvorum; members and clients speak TLS 1.3",
  "redis-cluster": "three masters with a replica each; replicated after the answer, append-only file",
  etcd: "three members; a Raft log, all writes through one leader",
  cassandra: "three nodes; QUORUM of 3 replicas, batch commit log, Paxos v2",
  engine: "the storage of one kvorum member, in its own process; no network, one copy",
};

/** Stops all processes concurrently, signalling them in reverse order. */
export async function stopAll(processes: readonly ServerProcess[]): Promise<void> {
  await Promise.all(processes.toReversed().map((server) => server.stop()));
}

/** Awaits `ready`. If that fails, stops all `processes` and rethrows. */
export async function readyOrStopped(
  processes: readonly ServerProcess[],
  ready: () => Promise<void>,
): Promise<void> {
  try {
    await ready();
  } catch (error) {
    await stopAll(processes);
    throw error;
  }
}

export function cqlOf({ name, cql }: System): CqlClient {
  if (cql === undefined) throw new BenchFailure("LOAD", `${name} speaks no CQL`);
  return cql;
}

export function pidsOf({ processes }: System): number[] {
  return processes.map(({ pid }) => pid);
}
