/** Reads keys from a Redis server, or from all masters of a Redis Cluster. */
import { SLOTS, type SlotRange, slotOf } from "@kvorum/core";
import { Redis } from "ioredis";
import { EXIT, Failure, usage, wordsOf } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import type { KeyState } from "./key-writer.ts";

export interface RedisPlace {
  readonly host: string;
  readonly port: number;
  readonly db: number;
  readonly username: string;
  readonly password: string;
  readonly isSecure: boolean;
}

/** Parses `redis[s]://[USER:PASSWORD@]HOST[:PORT][/DB]`. As for `redis-cli`, the password may be in `REDISCLI_AUTH` instead. */
export function redisPlaceOf(text: string, env: Terminal["env"]): RedisPlace {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (
    url === null ||
    url.hostname === "" ||
    !/^(\/\d{0,5})?$/.test(url.pathname) ||
    /%(?![0-9a-f]{2})/i.test(text)
  )
    throw usage(
      "a Redis server is given as redis://[USER:PASSWORD@]HOST[:PORT][/DB], or with rediss:// for TLS",
    );
  return {
    host: url.hostname.replace(/^\[(.*)\]$/, "$1"),
    port: Number(url.port || 6379),
    db: Number(url.pathname.slice(1)),
    username: decodeURIComponent(url.username),
    password: decodeURIComponent(url.password) || (env["REDISCLI_AUTH"] ?? ""),
    isSecure: url.protocol === "rediss:",
  };
}

/** Errors of a Redis Cluster whose slots move, and of a server that is starting or failing over. */
const PASSING = /^(MOVED|ASK|TRYAGAIN|CLUSTERDOWN|LOADING|MASTERDOWN|BUSY) /;
const COMMAND_MS = 30_000;
const SCAN_KEYS = 500;

/** A connection to one Redis master. Every method rejects with a `Failure`, whose code is `SOURCE` if starting over may help. */
export class RedisNode {
  readonly #place: RedisPlace;
  readonly #slots: SlotRange[];
  readonly #redis: Redis;
  #listener: Redis | null = null;
  /** Redis before 7 tells only the time that is left. */
  #hasExpireTime = false;
  #reason = "";

  /** Connects to the server, and if that is part of a cluster, to all masters instead. */
  static async allAt(place: RedisPlace): Promise<RedisNode[]> {
    const nodes = [new RedisNode(place, [{ first: 0, last: SLOTS - 1 }])];
    try {
      const [seed] = nodes as [RedisNode];
      await seed.#open();
      if (!(await seed.info("cluster")).includes("cluster_enabled:1")) return nodes.splice(0);
      const slots = (await seed.#guarded(seed.#redis.call("CLUSTER", "SLOTS"))) as [
        number,
        number,
        [string | null, number],
      ][];
      if (slots.reduce((sum, [first, last]) => sum + last + 1 - first, 0) < SLOTS)
        throw new Failure(
          EXIT.unreachable,
          "SOURCE",
          `not all slots of the cluster at ${seed.title} have a master`,
        );
      const masters = new Map<string, RedisNode>();
      for (const [first, last, [host, port]] of slots) {
        const master =
          masters.get(`${host} ${port}`) ?? new RedisNode({ ...place, host: host || place.host, port }, []);
        masters.set(`${host} ${port}`, master);
        master.#slots.push({ first, last });
      }
      nodes.push(...masters.values());
      await Promise.all(nodes.slice(1).map((node) => node.#open()));
      return nodes.splice(1);
    } finally {
      for (const node of nodes) node.close();
    }
  }

  private constructor(place: RedisPlace, slots: SlotRange[]) {
    this.#slots = slots;
    this.#place = place;
    this.#redis = this.#newConnection();
  }

  get title(): string {
    return `${this.#place.host}:${this.#place.port}`;
  }

  holds(key: Buffer): boolean {
    const slot = slotOf(key);
    return this.#slots.some(({ first, last }) => first <= slot && slot <= last);
  }

  size(): Promise<number> {
    return this.#guarded(this.#redis.dbsize());
  }

  info(section: string): Promise<string> {
    return this.#guarded(this.#redis.info(section));
  }

  async *keys(): AsyncGenerator<Buffer[]> {
    for (let cursor: string | null = null; cursor !== "0";) {
      const [next, keys] = (await this.#guarded(
        this.#redis.callBuffer("SCAN", cursor ?? "0", "COUNT", SCAN_KEYS),
      )) as [Buffer, Buffer[]];
      cursor = next.toString();
      if (keys.length > 0) yield keys;
    }
  }

  /** The type of each key, `none` if it has gone, and the length of each string. */
  async describe(keys: readonly Buffer[]): Promise<{ type: string; length: number }[]> {
    const replies = await this.#pipeline(
      keys.flatMap(
        (key) =>
          [
            ["TYPE", key],
            ["STRLEN", key],
          ] as const,
      ),
    );
    return keys.map((_, at) => ({ type: String(replies[2 * at]), length: Number(replies[2 * at + 1] ?? 0) }));
  }

  /** The state of each key. One that is no string has no value, and is listed in `others` too. */
  async read(keys: readonly Buffer[], nowMs: number): Promise<{ states: KeyState[]; others: Buffer[] }> {
    const replies = await this.#pipeline(
      keys.flatMap(
        (key) =>
          [
            ["GET", key],
            [this.#hasExpireTime ? "PEXPIRETIME" : "PTTL", key],
          ] as const,
      ),
    );
    const states = keys.map((key, at) => {
      const [value, time] = [replies[2 * at], Number(replies[2 * at + 1])];
      const expiryMs = time < 0 ? 0 : this.#hasExpireTime ? time : nowMs + time;
      return { key, values: Buffer.isBuffer(value) && time !== -2 ? [{ value, expiryMs }] : [] };
    });
    return { states, others: keys.filter((_, at) => replies[2 * at] === undefined) };
  }

  /**
   * From now on, calls `onChanged` with the keys that change, and with null if the server is flushed or changes may have been missed.
   * This uses the invalidation messages of client-side caching, which unlike keyspace events need no setting at the server.
   */
  async watch(onChanged: (keys: readonly Buffer[] | null) => void): Promise<void> {
    const listener = (this.#listener = this.#newConnection());
    await this.#guarded(listener.connect());
    const id = String(await this.#guarded(listener.call("CLIENT", "ID")));
    listener.on("messageBuffer", (_channel: Buffer, keys: unknown) =>
      onChanged(Array.isArray(keys) ? (keys as Buffer[]) : null),
    );
    for (const redis of [listener, this.#redis]) redis.on("end", () => onChanged(null));
    await this.#guarded(listener.subscribe("__redis__:invalidate"));
    await this.#guarded(this.#redis.call("CLIENT", "TRACKING", "ON", "REDIRECT", id, "BCAST"));
  }

  /** Resolves when `watch` has reported every change before this call. */
  async catchUp(): Promise<void> {
    await this.#guarded(this.#redis.ping());
    await this.#guarded(this.#listener?.ping() ?? Promise.resolve(""));
  }

  close(): void {
    this.#redis.disconnect();
    this.#listener?.disconnect();
  }

  async #open(): Promise<void> {
    await this.#guarded(this.#redis.connect());
    if (this.#place.db !== 0) await this.#guarded(this.#redis.select(this.#place.db));
    this.#hasExpireTime = Number(/redis_version:(\d+)/.exec(await this.info("server"))?.[1]) >= 7;
  }

  #newConnection(): Redis {
    const { host, port, username, password, isSecure } = this.#place;
    const login = { ...(username === "" ? {} : { username }), ...(password === "" ? {} : { password }) };
    const once = {
      lazyConnect: true,
      retryStrategy: () => null,
      maxRetriesPerRequest: 0,
      enableOfflineQueue: false,
      enableReadyCheck: false,
    };
    const redis = new Redis({
      host,
      port,
      family: 0,
      protocol: 2,
      commandTimeout: COMMAND_MS,
      disconnectTimeout: 50,
      disableClientInfo: true,
      ...login,
      ...once,
      ...(isSecure ? { tls: {} } : {}),
    });
    return redis.on("error", (error) => (this.#reason = wordsOf(error)));
  }

  /** The reply to a command on a key of the wrong type is undefined. */
  async #pipeline(commands: readonly (readonly [string, Buffer])[]): Promise<unknown[]> {
    const pipeline = this.#redis.pipeline();
    for (const [name, key] of commands) pipeline.callBuffer(name, key);
    return ((await this.#guarded(pipeline.exec())) ?? []).map(([error, reply]) => {
      if (error !== null && !error.message.startsWith("WRONGTYPE")) throw this.#failure(error);
      return error === null ? reply : undefined;
    });
  }

  #guarded<Value>(promise: Promise<Value>): Promise<Value> {
    return promise.catch((error: unknown) => Promise.reject(this.#failure(error)));
  }

  #failure(error: unknown): Failure {
    const isReply = error instanceof Error && error.name === "ReplyError";
    const text = isReply || this.#reason === "" ? wordsOf(error) : this.#reason;
    if (/^(NOAUTH|WRONGPASS)/.test(text))
      return new Failure(
        EXIT.refused,
        "REDIS",
        `Redis at ${this.title} answers: ${text}`,
        "give its password in REDISCLI_AUTH",
      );
    if (isReply && !PASSING.test(text))
      return new Failure(EXIT.refused, "REDIS", `Redis at ${this.title} answers: ${text}`);
    return new Failure(
      EXIT.unreachable,
      "SOURCE",
      `Redis at ${this.title} cannot be read: ${text}`,
      "import again when it is stable",
    );
  }
}
