/** A measured system: its processes and what its acknowledgements mean. */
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

/** What a run provides to start a system. */
export interface Ground {
  readonly work: WorkDirectory;
  readonly ports: FreePorts;
  /** A built checkout of another commit. */
  readonly baseline?: string | undefined;
}

export interface System {
  readonly name: SystemName;
  /** Such as `Redis 7.0.15`. */
  readonly version: string;
  /** Where clients connect; the masters of a cluster that has others too. */
  readonly ports: readonly number[];
  /** Every process that works for it. */
  readonly processes: readonly ServerProcess[];
  /** How `redis-benchmark` connects, beside its port. */
  readonly connectWords?: readonly string[];
  /** Its client, where it speaks CQL. */
  readonly cql?: CqlClient;
  /** It uses so much CPU when idle that it would disturb the others. */
  readonly isRestless?: boolean;
  stop(): Promise<void>;
}

/** A system whose members can be struck one by one. Members are counted from 0. */
export interface Cluster extends System {
  /** Where members listen for each other. */
  readonly peerPorts: readonly number[];
  member(index: number): ServerProcess;
  /** Starts a member that has ended; resolves when the cluster is whole. */
  startAgain(index: number): Promise<void>;
  /** Resolves when every member serves and reaches the others. */
  isWhole(): Promise<void>;
}

export interface ClusterShape {
  /** Three unless given. Each key has three replicas. */
  readonly members?: number;
  /** Further environment variables for a member, by its index. */
  readonly environmentOf?: (index: number) => Readonly<Record<string, string>>;
}

/** It cannot be measured here; the reason says what to do about that. */
export interface Missing {
  readonly name: SystemName;
  readonly missing: string;
}

export function isMissing(found: System | Missing): found is Missing {
  return "missing" in found;
}

/** What each of them is; stands below its figures. */
export const DESCRIPTIONS: Readonly<Record<SystemName, string>> = {
  echo: "one process that parses commands and answers +OK: the control of a run",
  kvorum: "three members; R = W = 2 of 3 replicas; concurrent writes are kept",
  baseline: "the same, from another checkout (`--baseline`)",
  "kvorum-tls": "kvorum; members and clients speak TLS 1.3",
  "redis-cluster": "three masters with a replica each; replicated after the answer, append-only file",
  etcd: "three members; a Raft log, all writes through one leader",
  cassandra: "three nodes; QUORUM of 3 replicas, batch commit log, Paxos v2",
  engine: "the storage of one kvorum member, in its own process; no network, one copy",
};

/** Stops all, the last first, even when one of them fails. */
export async function stopAll(processes: readonly ServerProcess[]): Promise<void> {
  await Promise.all(processes.toReversed().map((server) => server.stop()));
}

/** Waits for what makes an system ready; when that fails, nothing of it is left running. */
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
