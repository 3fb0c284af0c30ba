/** Connections to a Redis server, or to all masters of a Redis Cluster, for `import` and `check`. */
import type { Duplex } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { SLOTS, type SlotRange, slotOf } from "@kvorum/core";
import { errorCodeOf } from "@kvorum/core/for-clients";
import * as z from "zod";
import { ErrorReply, InvalidReply } from "@kvorum/client/reply-reader";
import { RespConnection } from "@kvorum/client/resp-connection";
import type { Words } from "../client/connection.ts";
import { EXIT, Failure, usage, errorMessageOf, refusal } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import { SourceThrottle } from "./source-throttle.ts";

export interface RedisAddress {
  readonly host: string;
  readonly port: number;
  readonly db: number;
  /** False if the address names no database, and so stands for the whole server. */
  readonly isDbNamed: boolean;
  readonly username: string;
  readonly password: string;
  readonly isSecure: boolean;
}

/** Parses `redis[s]://[USER:PASSWORD@]HOST[:PORT][/DB]`. The password may be in `REDISCLI_AUTH`. */
export function parseRedisUrl(text: string, env: Terminal["env"]): RedisAddress {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (
    url === null ||
    !/^rediss?:$/.test(url.protocol) ||
    url.hostname === "" ||
    !/^(\/\d{0,5})?$/.test(url.pathname) ||
    /%(?![0-9a-f]{2})/i.test(text)
  )
    throw usage("invalid Redis URL: expected redis://[USER:PASSWORD@]HOST[:PORT][/DB], or rediss:// for TLS");
  return {
    host: url.hostname.replace(/^\[(.*)\]$/, "$1"),
    port: Number(url.port || 6379),
    db: Number(url.pathname.slice(1)),
    isDbNamed: url.pathname.length > 1,
    username: decodeURIComponent(url.username),
    password: decodeURIComponent(url.password) || (env["REDISCLI_AUTH"] ?? ""),
    isSecure: url.protocol === "rediss:",
  };
}

/** Errors of a Redis Cluster whose slots move, and of a server that is starting or failing over. */
const TRANSIENT = /^(MOVED|ASK|TRYAGAIN|CLUSTERDOWN|LOADING|MASTERDOWN|BUSY) /;
const GRANT =
  "grant the Redis user the missing permission with ACL SETUSER. An import needs '~* &__redis__:invalidate +@read +@connection +info +subscribe +pubsub|numsub +cluster|slots +cluster|nodes', and a check needs '~* +@read +@connection +info +monitor +cluster|slots +pubsub|channels'";
/** A scan begins with small pages, because the size of the keys is not known yet. */
const SCAN_KEYS_FIRST = 4;
const SCAN_KEYS_MAX = 1_000;
/** A scan may take this many pages more than its keys explain, which covers twenty million expired keys. */
const SPARE_PAGES = 20_000;
/** A scan may return twice the database's size plus this many keys, since it changes meanwhile. */
const SPARE_KEYS = 100_000;
/** Redis may close idle connections (its setting `timeout`) while another master is being read. */
const KEEP_ALIVE_MS = 2_000;
const NOTICE_EVERY_MS = 60_000;
const TEXT_BYTES_MAX = 1024 * 1024;

/** Reply schemas. Lists are checked as a whole, because an error per item would take too much memory. */
export const BYTES = z.custom<Buffer>((reply) => Buffer.isBuffer(reply));
export const BYTES_LIST = z.custom<Buffer[]>(
  (reply) => Array.isArray(reply) && reply.every((item) => Buffer.isBuffer(item)),
);
const TEXT = BYTES.refine(({ length }) => length <= TEXT_BYTES_MAX).transform(String);
export const COUNT = z.int().min(0);
const TYPE = TEXT.pipe(z.string().regex(/^[\w-]{1,32}$/));
const SCAN_PAGE = z.tuple([TEXT, BYTES_LIST.refine(({ length }) => length <= SPARE_KEYS)]);
const HOST = TEXT.pipe(z.string().regex(/^[\w.:%?-]{0,255}$/)).nullable();
const SLOT_RANGE = z.tuple([COUNT, COUNT, z.tuple([HOST, COUNT.max(65_535)], z.unknown())], z.unknown());
const SLOT_RANGES = z.array(z.unknown()).max(SLOTS).pipe(z.array(SLOT_RANGE));

export function infoField(info: string, name: string): string | undefined {
  return new RegExp(`^${name}:(.*)`, "m").exec(info)?.[1];
}

/** A failure of the source after which starting over may help. */
export function unstable(message: string): Failure {
  return new Failure(EXIT.unreachable, "SOURCE", message, "try again when Redis is stable");
}

export function isUnstable(error: unknown): error is Failure {
  return error instanceof Failure && error.code === "SOURCE";
}

export async function sizeOf(nodes: readonly RedisNode[]): Promise<number> {
  return (await Promise.all(nodes.map((node) => node.size()))).reduce((sum, size) => sum + size, 0);
}

/** A text that changes when slots move or a server fails over. Rejects unless `nodes` hold all keys. */
export async function layoutOf(nodes: readonly RedisNode[]): Promise<string> {
  const layouts = await Promise.all(nodes.map((node) => node.layout()));
  if (layouts.reduce((sum, { slots }) => sum + slots, 0) !== SLOTS)
    throw unstable("slots of the Redis Cluster have moved to another master");
  return layouts.map(({ text }) => text).join("\n");
}

const REPLY_MS = 30_000;

function connectionTo(address: RedisAddress): RespConnection {
  return new RespConnection(address, address.isSecure ? {} : undefined);
}

/** A connection to one Redis server. Methods reject with the code `SOURCE` if starting over may help. */
export class RedisNode {
  readonly throttle = new SourceThrottle();
  /** Redis before 7 reports only the remaining TTL. */
  hasExpireTime = false;
  isCluster = false;
  readonly #address: RedisAddress;
  readonly #slots: SlotRange[];
  readonly #redis: RespConnection;
  readonly #notify: (line: string) => void;
  readonly #keepAlive = setInterval(() => void this.info("cluster").catch(() => null), KEEP_ALIVE_MS);
  #listener: RespConnection | null = null;
  #database = 0;
  #isReplica = false;
  #hasFieldTtls = true;
  #notifiedMs = -Infinity;

  /** Connects to the server, or to all masters of its cluster. `notify` reports backing off. */
  static async allAt(address: RedisAddress, notify: (line: string) => void): Promise<RedisNode[]> {
    const nodes = [new RedisNode(address, [{ first: 0, last: SLOTS - 1 }], notify)];
    try {
      const [seed] = nodes as [RedisNode];
      await seed.#open();
      if (!seed.isCluster) return nodes.splice(0);
      const slots = await seed.#call(SLOT_RANGES, ["CLUSTER", "SLOTS"]);
      if (slots.reduce((sum, [first, last]) => sum + last + 1 - first, 0) < SLOTS)
        throw unstable(`not all slots of the cluster at ${seed.title} have a master`);
      const masters = new Map<string, RedisNode>();
      for (const [first, last, [host, port]] of slots) {
        const master =
          masters.get(`${host} ${port}`) ??
          new RedisNode({ ...address, host: host || address.host, port }, [], notify);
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

  private constructor(address: RedisAddress, slots: SlotRange[], notify: (line: string) => void) {
    this.#notify = notify;
    this.#slots = slots;
    this.#address = address;
    this.#redis = connectionTo(address);
  }

  get title(): string {
    return `${this.#address.host}:${this.#address.port}`;
  }

  holds(key: Buffer): boolean {
    const slot = slotOf(key);
    return this.#slots.some(({ first, last }) => first <= slot && slot <= last);
  }

  /** The size of the database or, if `DBSIZE` is not allowed, of all databases. */
  async size(): Promise<number> {
    const size = await this.ask(COUNT, "DBSIZE");
    if (size !== null) return size;
    const lines = [...(await this.info("keyspace")).matchAll(/^db\d+:keys=(\d+)/gm)];
    return lines.reduce((sum, [, keys]) => sum + Number(keys), 0);
  }

  info(section: string): Promise<string> {
    return this.#call(TEXT, ["INFO", section]);
  }

  async select(database: number): Promise<void> {
    if (database !== this.#database) await this.#call(TEXT, ["SELECT", String(database)]);
    this.#database = database;
  }

  /** Sends an optional command. Resolves to null if Redis lacks or forbids it. */
  async ask<Result>(shape: z.ZodType<Result>, ...command: Words): Promise<Result | null> {
    const [reply] = await this.askEach([command]);
    return reply === null ? null : this.parsed(shape, reply, command[0]);
  }

  /** Pipelines optional commands. A reply is null if Redis lacks or forbids the command. */
  async askEach(commands: readonly Words[]): Promise<unknown[]> {
    return (await this.#send(this.#redis, commands)).map((reply) => {
      if (!(reply instanceof ErrorReply)) return reply;
      if (TRANSIENT.test(reply.message)) throw this.#failure(reply);
      return null;
    });
  }

  /** Updates `throttle` with the server's memory usage and response time. */
  async probe(): Promise<void> {
    const startMs = performance.now();
    const info = await this.info("memory");
    const bytes = (name: string): number => Number(infoField(info, name)) || 0;
    // A replica leaves eviction to its master, and ignores its own limit.
    const limitBytes = this.#isReplica ? 0 : bytes("maxmemory");
    this.throttle.observe(
      bytes("used_memory") - bytes("mem_not_counted_for_evict"),
      limitBytes,
      performance.now() - startMs,
    );
  }

  /** Splits `items` into batches that the server can afford, and pauses while it is under pressure. */
  async *batches<Item>(items: readonly Item[], bytesOf: (item: Item) => number): AsyncGenerator<Item[]> {
    for (let end = 0; end < items.length;) {
      await this.#backOff();
      const start = end;
      let bytes = 0;
      for (; end < items.length; end++) {
        bytes += bytesOf(items[end] as Item);
        if (end > start && bytes > this.throttle.batchBytes) break;
      }
      yield items.slice(start, end);
    }
  }

  /** Opens a second connection and logs in. From then on, only the caller reads it. `close` closes it too. */
  async openSocket(): Promise<Duplex> {
    return (await this.#openListener()).detach();
  }

  /** Scans the database. Rejects if the scan goes on for much longer than the database's size explains. */
  async *keys(): AsyncGenerator<Buffer[]> {
    let size = await this.size();
    let found = 0;
    let count = SCAN_KEYS_FIRST;
    for (let cursor = "0", pages = 1; ; pages++) {
      const [next, keys] = await this.#call(SCAN_PAGE, ["SCAN", cursor, "COUNT", String(count)]);
      if (keys.length > 0) yield keys;
      if (next === "0") return;
      found += keys.length;
      if (found > 2 * size + SPARE_KEYS) size = await this.size();
      if (next === cursor || found > 2 * size + SPARE_KEYS || pages > Math.min(found, size) + SPARE_PAGES)
        throw this.invalid(
          `SCAN does not end (${found} keys in ${pages} pages, for a database of ${size} keys)`,
        );
      cursor = next;
      const keyBytes = keys.reduce((sum, { length }) => sum + length, 0) / Math.max(1, keys.length);
      count = Math.min(4 * count, SCAN_KEYS_MAX, Math.ceil(this.throttle.batchBytes / keyBytes));
    }
  }

  /** The type of each key, which is `none` if the key does not exist. */
  async types(keys: readonly Buffer[]): Promise<{ key: Buffer; type: string }[]> {
    const types: { key: Buffer; type: string }[] = [];
    for await (const batch of this.batches(keys, ({ length }) => length)) {
      const replies = await this.pipeline(batch.map((key) => ["TYPE", key]));
      for (const [at, key] of batch.entries())
        types.push({ key, type: this.parsed(TYPE, replies[at], "TYPE") });
    }
    return types;
  }

  /** Takes the keys of hashes with their fields, and returns the keys in which a field has a TTL. */
  async withExpiringFields(hashes: ReadonlyMap<Buffer, readonly Buffer[]>): Promise<Set<Buffer>> {
    if (!this.#hasFieldTtls) return new Set();
    try {
      const replies = await this.pipeline(
        [...hashes].map(([key, fields]) => ["HPTTL", key, "FIELDS", String(fields.length), ...fields]),
      );
      return new Set(
        [...hashes.keys()].filter((_, at) =>
          [replies[at]].flat().some((ttl) => typeof ttl === "number" && ttl >= 0),
        ),
      );
    } catch (error) {
      // Products number their versions differently, so the command itself tells whether fields can expire.
      if (!/unknown command/i.test(errorMessageOf(error))) throw error;
      this.#hasFieldTtls = false;
      return new Set();
    }
  }

  /** The output of `INFO replication`. Rejects if the server is a replica without a link to its master. */
  async replication(): Promise<string> {
    const info = await this.info("replication");
    if (infoField(info, "master_link_status") !== "down") return info;
    throw refusal(
      "SOURCE",
      `${this.title} is a replica whose link to its master is down, so its keys may be out of date`,
      "import from the master",
    );
  }

  /** The number of slots that the server itself claims, and its part of `layoutOf`. */
  async layout(): Promise<{ slots: number; text: string }> {
    const history = infoField(await this.replication(), "master_replid") ?? "";
    if (!this.isCluster) return { slots: SLOTS, text: history };
    const [line = ""] = /^\S+ \S+ myself.*/m.exec(await this.#call(TEXT, ["CLUSTER", "NODES"])) ?? [];
    const [epoch, , ...ranges] = line.trim().split(" ").slice(6);
    if (ranges.some((range) => range.startsWith("[")))
      throw unstable(`a slot is being migrated to or from ${this.title}`);
    const bounds = ranges.map((range) => range.split("-").map(Number));
    const slots = bounds.reduce((sum, [first = 0, last = first]) => sum + last + 1 - first, 0);
    return { slots, text: [history, epoch, ...ranges].join(" ") };
  }

  /** Runs `use` at another server with the same login. Resolves to the reason if that fails. */
  async visit<Result>(
    { host, port }: Pick<RedisAddress, "host" | "port">,
    use: (node: RedisNode) => Promise<Result>,
  ): Promise<Result | string> {
    const node = new RedisNode({ ...this.#address, host, port }, [], this.#notify);
    try {
      await node.#logIn(node.#redis);
      return await use(node);
    } catch (error) {
      return errorMessageOf(error);
    } finally {
      node.close();
    }
  }

  /**
   * From now on, calls `onChanged` with the keys that change, and with null if the server is flushed or
   * changes may have been missed. This uses the invalidation messages of client-side caching, which unlike
   * keyspace events need no setting at the server.
   */
  async watch(onChanged: (keys: readonly Buffer[] | null) => void): Promise<void> {
    const listener = await this.#openListener();
    const id = String(await this.#call(COUNT, ["CLIENT", "ID"], listener));
    listener.onPush = (message) => onChanged(BYTES_LIST.safeParse(message[2]).data ?? null);
    void listener.ended.then(() => onChanged(null));
    await this.#call(z.unknown(), ["SUBSCRIBE", "__redis__:invalidate"], listener);
    await this.#call(TEXT, ["CLIENT", "TRACKING", "ON", "REDIRECT", id, "BCAST"]);
  }

  /** Resolves when `watch` has reported all earlier changes. Rejects if either connection was lost. */
  async catchUp(): Promise<void> {
    await this.#call(TEXT, ["PING"]);
    if (this.#listener !== null) await this.#call(z.unknown(), ["PING"], this.#listener);
  }

  close(): void {
    clearInterval(this.#keepAlive);
    this.#redis.close();
    this.#listener?.close();
  }

  /** The reply to a command on a key of the wrong type is undefined. */
  async pipeline(commands: readonly Words[]): Promise<unknown[]> {
    return (await this.#send(this.#redis, commands)).map((reply) => {
      if (!(reply instanceof ErrorReply)) return reply;
      if (reply.message.startsWith("WRONGTYPE")) return undefined;
      throw this.#failure(reply);
    });
  }

  parsed<Result>(shape: z.ZodType<Result>, reply: unknown, command: string): Result {
    const result = shape.safeParse(reply);
    if (!result.success) throw this.invalid(`the result of ${command} has the wrong format`);
    return result.data;
  }

  invalid(reason: string): Failure {
    return refusal(
      "REPLY",
      `the server at ${this.title} sent an unusable reply: ${reason}`,
      "check that the URL points directly to a Redis server that you trust",
    );
  }

  async #backOff(): Promise<void> {
    await this.probe();
    const { pauseMs, isNearLimit } = this.throttle;
    if (pauseMs === 0) return;
    if (performance.now() - this.#notifiedMs > NOTICE_EVERY_MS) {
      this.#notifiedMs = performance.now();
      this.#notify(
        `backing off: ${this.title} is ${isNearLimit ? "close to its memory limit" : "responding slowly"}\n`,
      );
    }
    await sleep(pauseMs);
  }

  async #open(): Promise<void> {
    await this.#logIn(this.#redis);
    await this.select(this.#address.db);
    this.hasExpireTime = Number(/redis_version:(\d+)/.exec(await this.info("server"))?.[1]) >= 7;
    this.isCluster = infoField(await this.info("cluster"), "cluster_enabled") === "1";
    this.#isReplica = infoField(await this.info("replication"), "role") === "slave";
    // From Redis 7.2 on, NO-TOUCH keeps the reads from changing which keys are evicted first.
    await this.ask(z.unknown(), "CLIENT", "NO-TOUCH", "ON");
  }

  async #openListener(): Promise<RespConnection> {
    const listener = (this.#listener = connectionTo(this.#address));
    await this.#logIn(listener);
    await this.#call(TEXT, ["INFO", "cluster"], listener);
    return listener;
  }

  async #logIn(connection: RespConnection): Promise<void> {
    const { username, password } = this.#address;
    if (username === "" && password === "") return;
    const command: Words = username === "" ? ["AUTH", password] : ["AUTH", username, password];
    const [reply] = await this.#send(connection, [command]);
    // REDISCLI_AUTH may be set for another server, so a password that is not needed is no error.
    if (reply instanceof ErrorReply && !/no password is set|without any password/.test(reply.message))
      throw this.#failure(reply);
  }

  async #call<Result>(shape: z.ZodType<Result>, command: Words, connection = this.#redis): Promise<Result> {
    const [reply] = await this.#send(connection, [command]);
    if (reply instanceof ErrorReply) throw this.#failure(reply);
    return this.parsed(shape, reply, command[0]);
  }

  async #send(connection: RespConnection, commands: readonly Words[]): Promise<unknown[]> {
    const giveUp = (): void => connection.close(new Error(`no response within ${REPLY_MS / 1_000} s`));
    const timer = setTimeout(giveUp, REPLY_MS);
    try {
      return await connection.send(commands);
    } catch (error) {
      throw this.#failure(error);
    } finally {
      clearTimeout(timer);
    }
  }

  #failure(error: unknown): Failure {
    if (error instanceof InvalidReply) return this.invalid(error.message);
    // The error for an unknown command quotes its arguments, which for AUTH are the password.
    const text = errorMessageOf(error).replace(/, with args .*/s, "");
    const refused = refusal("REDIS", `Redis at ${this.title} returned an error: ${text}`);
    if (/^(NOAUTH|WRONGPASS)/.test(text)) return refused.withNext("set the Redis password in REDISCLI_AUTH");
    if (errorCodeOf(text) === "NOPERM") return refused.withNext(GRANT);
    if (error instanceof ErrorReply && !TRANSIENT.test(text)) return refused;
    return unstable(`cannot read from Redis at ${this.title}: ${text}`);
  }
}
