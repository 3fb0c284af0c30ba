/** A client that sends requests continuously and checks the replies, while a test restarts or changes members. */
import { until } from "@kvorum/testkit";
import type { Cluster, Redis } from "ioredis";
import { onTestFinished } from "vitest";

/** Minimum number of request rounds that `goesOn` waits for between two changes to the cluster. */
const ENOUGH = 10;
/** Number of concurrent request loops per client. */
const SIDE_BY_SIDE = 4;
/** Suffix of the error for a read that missed a write which a later read did find. */
const LATE = " until hints are delivered";
const DELIVERY_MS = 60_000;
/** Every nth key that a loop creates is deleted right away. */
const DELETE_EVERY = 4;

/** Writes a key only if it does not exist. Each client library has its own form of `SET NX`. */
type Create = (key: string, value: string) => Promise<unknown>;

interface Client {
  get(key: string): Promise<unknown>;
  set(key: string, value: string): Promise<unknown>;
  incr(key: string): Promise<unknown>;
  del(key: string): Promise<unknown>;
}

/** Runs request loops on one client, and records errors and acknowledged writes. */
export class Load {
  readonly name: string;
  /** Number of completed request rounds. */
  done = 0;
  readonly #errors: string[] = [];
  /** The last acknowledged value of each key, or null if the key was deleted. */
  readonly #acked = new Map<string, string | null>();
  readonly #client: Client;
  #mayFail = false;
  #isOver = false;
  readonly #loops: Promise<void>[];
  readonly #disconnect: () => void;
  #isConnected = true;

  constructor(name: string, client: Client, create: Create, disconnect: () => void) {
    this.name = name;
    this.#client = client;
    this.#disconnect = disconnect;
    // Stop even if the test fails: the next test's cluster may use the same ports.
    onTestFinished(() => this.#end());
    this.#loops = Array.from({ length: SIDE_BY_SIDE }, (_, i) => this.#ask(client, create, `${name}-${i}`));
  }

  /** Resolves when the client has completed `ENOUGH` more rounds. */
  goesOn(): Promise<void> {
    const wanted = this.done + ENOUGH;
    return until(`${this.name} goes on`, () => this.done >= wanted);
  }

  /** Call this before killing members. From then on requests may fail, but reads must still not return wrong values. */
  expectFailures(): void {
    this.#mayFail = true;
  }

  /** Stops the loops and reads back every acknowledged write. Returns a message for each lost write or resurrected key. */
  async lost(): Promise<readonly string[]> {
    this.#isOver = true;
    await Promise.all(this.#loops);
    const lost: string[] = [];
    for (const [key, value] of this.#acked) {
      const found = await this.#client.get(key);
      if (found !== value) lost.push(`${this.name}: ${key} is ${String(found)}, not ${value}`);
    }
    return lost;
  }

  /** Stops the loops and disconnects. Returns the errors that the members' `logs` do not excuse (see `notExcused`). */
  async stop(logs: string): Promise<readonly string[]> {
    this.#isOver = true;
    await Promise.all(this.#loops);
    this.#end();
    return notExcused(this.#errors, logs).map((text) => `${this.name}: ${text}`);
  }

  #end(): void {
    this.#isOver = true;
    if (this.#isConnected) this.#disconnect();
    this.#isConnected = false;
  }

  async #ask(client: Client, create: Create, key: string): Promise<void> {
    let counter = `${key}-count`;
    let count = 0;
    for (let i = 1; !this.#isOver; i++) {
      // Read the key back only if the write was acknowledged: a failed write may or may not have taken effect.
      if (await this.#write(key, String(i), client.set(key, String(i)), "OK"))
        await this.#read(key, client.get(key), String(i));
      const created = `${key}-${i}`;
      await this.#write(created, "x", create(created, "x"), "OK");
      if (i % DELETE_EVERY === 0) await this.#write(created, null, client.del(created), 1);
      if (!(await this.#write(counter, String(++count), client.incr(counter), count))) {
        counter = `${key}-count-${i}`;
        count = 0;
      }
      this.done++;
    }
  }

  /**
   * Awaits a write and returns whether its reply was `wanted`. If not, the key may have either value. When a member dies the reply
   * may differ without an error: a library may resend a completed write, and a fallback member does not know the old value.
   */
  async #write(
    key: string,
    value: string | null,
    request: Promise<unknown>,
    wanted: unknown,
  ): Promise<boolean> {
    this.#acked.delete(key);
    const answer = await request.catch(textOf);
    if (answer === wanted) this.#acked.set(key, value);
    else if (!this.#mayFail) this.#errors.push(`write of ${key}: ${String(answer)}`);
    return answer === wanted;
  }

  async #read(key: string, request: Promise<unknown>, wanted: string): Promise<void> {
    try {
      const answer = await request;
      if (answer === wanted) return;
      const isThere = async (): Promise<boolean> => (await this.#client.get(key)) === wanted;
      const isLate = await until(`${key} is ${wanted}`, isThere, DELIVERY_MS).then(
        () => true,
        () => false,
      );
      this.#errors.push(`${key} is ${String(answer)} instead of ${wanted}${isLate ? LATE : ""}`);
    } catch (error) {
      if (!this.#mayFail) this.#errors.push(`read of ${key}: ${textOf(error)}`);
    }
  }
}

function textOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/**
 * Drops the errors that a busy machine can cause, if the members' logs confirm the cause. A process that is not scheduled for long
 * is suspected to be dead, which fails requests. A read may miss a write that a fallback holds for a slow replica. A
 * client that is not scheduled for a second misses its time to move away from a stopping member, and loses its connection.
 */
export function notExcused(errors: readonly string[], logs: string): readonly string[] {
  const isSuspected = logs.includes("peer-suspect");
  const hasFallbackWrites = logs.includes("fallback-write");
  const isLate = logs.includes("clients-late");
  return errors.filter(
    (text) =>
      !(isLate && text.endsWith("Socket closed unexpectedly")) &&
      !(isSuspected && /QUORUM|went silent/.test(text)) &&
      !(hasFallbackWrites && text.endsWith(LATE)),
  );
}

export function ioredisLoad(name: string, client: Redis | Cluster): Load {
  client.on("error", () => undefined);
  const create: Create = (key, value) => client.set(key, value, "NX");
  return new Load(name, client, create, () => client.disconnect());
}

interface NodeRedis extends Omit<Client, "set"> {
  set(key: string, value: string, options?: { condition: "NX" }): Promise<unknown>;
  on(event: "error", listener: () => void): unknown;
  connect(): Promise<unknown>;
  destroy(): void;
}

/**
 * Without `defaults.socket`, node-redis 6.3 overwrites the options of a connection that has got `MOVED`. After its next move, that
 * connection neither reconnects nor takes `MOVING`, and fails every request once its member has stopped (docs/resp.md, "Clients").
 */
export const NODE_REDIS_DEFAULTS = { defaults: { socket: {} } };

/** Connects `client` and starts a load on it. */
export async function nodeRedisLoad(name: string, client: NodeRedis): Promise<Load> {
  client.on("error", () => undefined);
  await client.connect();
  const create: Create = (key, value) => client.set(key, value, { condition: "NX" });
  return new Load(name, client, create, () => client.destroy());
}
