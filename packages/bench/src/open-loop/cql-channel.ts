/** Sends the driver's requests to Cassandra, each as the CQL statement that comes closest to the Redis command. */
import { SLOTS } from "@kvorum/core";
import { Client, errors, policies, types } from "cassandra-driver";
import type { Call, DriverChannel } from "./driver.ts";
import { keyName } from "./key-chooser.ts";
import { SCAN_COUNT, TTL_SECONDS, type RequestKind } from "./mix.ts";

export interface CqlChannelOptions {
  /** The nodes that coordinate requests, round-robin. The client connects to no other node. */
  readonly hosts: readonly string[];
  readonly port: number;
  /** Replaces `bench.pairs` in the statements. */
  readonly table: string;
  readonly value: string;
  readonly timeoutMs: number;
  readonly nowMs: () => number;
  /** Called after a reply has been passed to its call's handler. */
  readonly onInput: () => void;
}

const SELECT = "SELECT v FROM bench.pairs WHERE k = :k";
const UPDATE = "UPDATE bench.pairs SET v = :v WHERE k = :k";

const STATEMENTS: Readonly<Record<RequestKind, string>> = {
  read: SELECT,
  write: UPDATE,
  delete: "DELETE FROM bench.pairs WHERE k = :k",
  // Cassandra can change a TTL only by rewriting the value.
  expire: `UPDATE bench.pairs USING TTL ${TTL_SECONDS} SET v = :v WHERE k = :k`,
  increment: "UPDATE bench.counts SET n = n + 1 WHERE k = :k",
  create: "INSERT INTO bench.pairs (k, v) VALUES (:k, :v) IF NOT EXISTS",
  "serial-read": SELECT,
  scan: `SELECT k FROM bench.pairs WHERE token(k) > :start LIMIT ${SCAN_COUNT}`,
};

/** Maps a slot number to a Cassandra token, so that scans start at as many evenly spaced positions as in kvorum. */
const TOKEN_SHIFT = 64 - Math.log2(SLOTS);

export class CqlChannel implements DriverChannel {
  isUp = false;
  readonly #options: CqlChannelOptions;
  readonly #client: Client;
  readonly #value: Buffer;

  constructor(options: CqlChannelOptions) {
    const { hosts, port, value, timeoutMs } = options;
    const { AllowListPolicy, RoundRobinPolicy } = policies.loadBalancing;
    const allowed = hosts.map((host) => `${host}:${port}`);
    this.#options = options;
    this.#value = Buffer.from(value);
    this.#client = new Client({
      contactPoints: [...hosts],
      protocolOptions: { port },
      // No retries, because the benchmark's clients of kvorum do not retry either.
      policies: {
        loadBalancing: new AllowListPolicy(new RoundRobinPolicy(), allowed),
        retry: new policies.retry.FallthroughRetryPolicy(),
      },
      socketOptions: { readTimeout: timeoutMs, defunctReadTimeoutThreshold: Infinity },
      isMetadataSyncEnabled: false,
    });
    // Ignore a failure here: the driver polls `isUp`, and reports a connection that never comes up.
    this.#connect().catch(() => undefined);
  }

  send(call: Call): void {
    const { nowMs, onInput } = this.#options;
    const end = (error: string | null): void => {
      call.handler.onEnd(call, error, nowMs());
      onInput();
    };
    this.#execute(call.kind, call.key).then(
      () => end(null),
      (error: unknown) => end(codeOf(error)),
    );
  }

  flush(): void {
    // No-op: `cassandra-driver` sends requests and times them out itself.
  }

  close(): void {
    void this.#client.shutdown();
  }

  /** Connects and runs each statement once, so that no statement has to be prepared during the measurement. */
  async #connect(): Promise<void> {
    await this.#client.connect();
    await Promise.allSettled(Object.keys(STATEMENTS).map((kind) => this.#execute(kind as RequestKind, 0)));
    this.isUp = true;
  }

  #execute(kind: RequestKind, key: number): Promise<unknown> {
    const start = types.Long.fromNumber(key % SLOTS).shiftLeft(TOKEN_SHIFT);
    const { serial, quorum } = types.consistencies;
    return this.#client.execute(
      STATEMENTS[kind].replace("bench.pairs", this.#options.table),
      { k: keyName(key), v: this.#value, start },
      { prepare: true, consistency: kind === "serial-read" ? serial : quorum },
    );
  }
}

function codeOf(error: unknown): string {
  if (error instanceof errors.OperationTimedOutError) return "TIMEOUT";
  if (!(error instanceof errors.ResponseError)) return "DISCONNECTED";
  return (
    Object.entries(types.responseErrorCodes).find(([, code]) => Number(code) === error.code)?.[0] ?? "ERROR"
  );
}
