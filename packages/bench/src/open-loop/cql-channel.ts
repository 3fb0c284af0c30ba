/** Sends the driver's reads and writes to Cassandra, as prepared statements at QUORUM. */
import { Client, errors, policies, types } from "cassandra-driver";
import type { Call, ChannelOptions, DriverChannel } from "./driver.ts";
import { keyName } from "./key-chooser.ts";
import type { RequestKind } from "./mix.ts";

interface CqlChannelOptions extends ChannelOptions {
  /** The nodes that coordinate requests, round-robin. The client connects to no other node. */
  readonly hosts: readonly string[];
  readonly table: string;
}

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
    const end = (error: string | null): void => {
      call.handler.onEnd(call, error, performance.now());
      this.#options.onInput();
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
    await Promise.allSettled([this.#execute("read", 0), this.#execute("write", 0)]);
    this.isUp = true;
  }

  #execute(kind: RequestKind, key: number): Promise<unknown> {
    const { table } = this.#options;
    return this.#client.execute(
      kind === "read" ? `SELECT v FROM ${table} WHERE k = :k` : `UPDATE ${table} SET v = :v WHERE k = :k`,
      { k: keyName(key), v: this.#value },
      { prepare: true, consistency: types.consistencies.quorum },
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
