/** Creates and fills the tables of Cassandra. The measured load comes from the driver process. */
import { Client, concurrent, policies, types } from "cassandra-driver";
import { keyName } from "../open-loop/key-chooser.ts";
import type { DriverLoad } from "../open-loop/plan.ts";

/**
 * A second table like `bench.pairs`, for latencies in a run that also measures throughput. Cassandra asks a further replica once a
 * read has taken longer than the table's p99, and would otherwise learn that p99 from the queues of the full load.
 */
export const LATENCY_TABLE = "bench.calm";

const SCHEMA = [
  "CREATE KEYSPACE bench WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}",
  "CREATE TABLE bench.pairs (k text PRIMARY KEY, v blob)",
  `CREATE TABLE ${LATENCY_TABLE} (k text PRIMARY KEY, v blob) WITH speculative_retry = 'MIN(99p,15ms)'`,
  // The `probe` table stays empty. `reachesAll` scans it, which involves every node.
  "CREATE TABLE bench.probe (k text PRIMARY KEY)",
];
const ANSWER_MS_MAX = 60_000;
const FILL_IN_FLIGHT = 8;
const RETRIES_MAX = 5;

/** Retries writes that time out, which happens before the JIT has warmed up. */
class RepeatWrites extends policies.retry.RetryPolicy {
  override onWriteTimeout({ nbRetry }: policies.retry.OperationInfo): policies.retry.DecisionInfo {
    return nbRetry < RETRIES_MAX ? this.retryResult(types.consistencies.quorum) : this.rethrowResult();
  }
}

export class CqlClient {
  readonly #client: Client;

  /** The client connects lazily, on its first request. */
  constructor(hosts: readonly string[], port: number) {
    this.#client = new Client({
      contactPoints: [...hosts],
      protocolOptions: { port, maxSchemaAgreementWaitSeconds: ANSWER_MS_MAX / 1000 },
      policies: { loadBalancing: new policies.loadBalancing.RoundRobinPolicy(), retry: new RepeatWrites() },
      // Disable heartbeats: the nodes are paused while other systems are measured, and could not answer.
      pooling: { heartBeatInterval: 0 },
      socketOptions: { readTimeout: ANSWER_MS_MAX },
      queryOptions: { consistency: types.consistencies.quorum, isIdempotent: true },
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

  /** Writes every key once into both tables. */
  async fill({ keys, valueBytes }: DriverLoad): Promise<void> {
    const value = Buffer.alloc(valueBytes, "x");
    const rows = Array.from({ length: keys }, (_, index) => [value, keyName(index)]);
    for (const table of ["bench.pairs", LATENCY_TABLE]) {
      const statement = `UPDATE ${table} SET v = ? WHERE k = ?`;
      await concurrent.executeConcurrent(this.#client, statement, rows, { concurrencyLevel: FILL_IN_FLIGHT });
    }
  }

  close(): Promise<void> {
    return this.#client.shutdown();
  }
}
