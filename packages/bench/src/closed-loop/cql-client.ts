/** Load generator for Cassandra: prepared statements at QUORUM, which `cassandra-driver` sends to the nodes round-robin. */
import { Prng } from "@kvorum/core";
import { Client, policies, types } from "cassandra-driver";
import { BenchFailure } from "../processes/failure.ts";
import { keepInFlight } from "./in-flight.ts";
import type { Throughput } from "./redis-benchmark.ts";

export const CQL_OPERATIONS = ["set", "set-if", "get"] as const;

export interface CqlLoad {
  readonly operation: (typeof CQL_OPERATIONS)[number];
  /** Requests in flight to all nodes together. The requests to one node share a connection. */
  readonly inFlight: number;
  readonly valueBytes: number;
  /** Size of the key space. Each request picks a key from it at random. */
  readonly keys: number;
}

/**
 * A second table like `bench.pairs`, for latencies in a run that also measures throughput. Cassandra asks a further replica once a
 * read has taken longer than the table's p99, and would otherwise learn that p99 from the queues of the full load.
 */
export const LATENCY_TABLE = "bench.calm";

const SCHEMA = [
  "CREATE KEYSPACE bench WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}",
  "CREATE TABLE bench.pairs (k text PRIMARY KEY, v blob)",
  `CREATE TABLE ${LATENCY_TABLE} (k text PRIMARY KEY, v blob) WITH speculative_retry = 'MIN(99p,15ms)'`,
  "CREATE TABLE bench.counts (k text PRIMARY KEY, n counter)",
  // The `probe` table stays empty. `reachesAll` scans it, which involves every node.
  "CREATE TABLE bench.probe (k text PRIMARY KEY)",
];
const STATEMENTS = {
  set: "UPDATE bench.pairs SET v = ? WHERE k = ?",
  "set-if": "UPDATE bench.pairs SET v = ? WHERE k = ? IF EXISTS",
  get: "SELECT v FROM bench.pairs WHERE k = ?",
};
const AT_QUORUM = { prepare: true, isIdempotent: true, consistency: types.consistencies.quorum };
const ANSWER_MS_MAX = 60_000;
const RETRIES_MAX = 5;

/** Retries writes that time out, which happens before the JIT has warmed up, or when two conditional writes contend for a key. */
class RepeatWrites extends policies.retry.RetryPolicy {
  override onWriteTimeout({ nbRetry }: policies.retry.OperationInfo): policies.retry.DecisionInfo {
    return nbRetry < RETRIES_MAX ? this.retryResult(AT_QUORUM.consistency) : this.rethrowResult();
  }
}

export class CqlClient {
  readonly #client: Client;
  readonly #random = new Prng(1);

  /** The client connects lazily, on its first request. */
  constructor(hosts: readonly string[], port: number) {
    this.#client = new Client({
      contactPoints: [...hosts],
      protocolOptions: { port, maxSchemaAgreementWaitSeconds: ANSWER_MS_MAX / 1000 },
      policies: { loadBalancing: new policies.loadBalancing.RoundRobinPolicy(), retry: new RepeatWrites() },
      // Disable heartbeats: the nodes are paused while other systems are measured, and could not answer.
      pooling: { heartBeatInterval: 0 },
      socketOptions: { readTimeout: ANSWER_MS_MAX },
      isMetadataSyncEnabled: false,
    });
  }

  async createTables(): Promise<void> {
    for (const statement of SCHEMA) await this.#client.execute(statement);
  }

  /** Whether all nodes are up and reachable, tested with a read at consistency ALL. */
  async reachesAll(): Promise<boolean> {
    const options = { consistency: types.consistencies.all };
    return this.#client.execute("SELECT k FROM bench.probe", [], options).then(
      () => true,
      () => false,
    );
  }

  /** Writes every key once. */
  async writeAll(load: CqlLoad, table?: string): Promise<void> {
    await keepInFlight(load.inFlight, load.keys, this.#requestOf({ ...load, operation: "set" }, table));
  }

  run(load: CqlLoad, operations: number): Promise<Throughput> {
    const request = this.#requestOf(load);
    return keepInFlight(load.inFlight, operations, () => request(this.#random.below(load.keys)));
  }

  close(): Promise<void> {
    return this.#client.shutdown();
  }

  #requestOf(
    { operation, valueBytes }: CqlLoad,
    table = "bench.pairs",
  ): (keyNumber: number) => Promise<void> {
    const value = Buffer.alloc(valueBytes, "x");
    const statement = STATEMENTS[operation].replace("bench.pairs", table);
    const isRead = operation === "get";
    return async (keyNumber) => {
      const key = `key:${String(keyNumber).padStart(12, "0")}`;
      const result = await this.#client.execute(statement, isRead ? [key] : [value, key], AT_QUORUM);
      if (isRead ? result.rowLength === 0 : !result.wasApplied())
        throw new BenchFailure("LOAD", `Cassandra did not find ${key}`);
    };
  }
}
