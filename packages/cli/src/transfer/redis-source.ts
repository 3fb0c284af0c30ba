/** Reads keys from a Redis server, or from all masters of a Redis Cluster. */
import type { Duplex } from "node:stream";
import {
  ITEM_EXTRA_BYTES,
  SLOTS,
  type SlotRange,
  VALUE_TYPES,
  type ValueType,
  encodeItems,
  slotOf,
} from "@kvorum/core";
import { z } from "zod";
import type { Words } from "../client/connection.ts";
import { EXIT, Failure, usage, errorMessageOf } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import type { KeyState, Value } from "./key-writer.ts";
import { ErrorReply, InvalidReply, RedisConnection } from "./redis-connection.ts";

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

/** Parses `redis[s]://[USER:PASSWORD@]HOST[:PORT][/DB]`. As for `redis-cli`, the password may be in `REDISCLI_AUTH` instead. */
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
const SCAN_KEYS = 500;
/** A scan may take this many pages more than its keys explain, which covers ten million expired keys. */
const SPARE_PAGES = 20_000;
/** A scan may return this many keys more than twice the size of the database, which changes while it is scanned. */
const SPARE_KEYS = 100_000;
const TYPE_CHANGES_MAX = 100;
const TEXT_BYTES_MAX = 1024 * 1024;

/** The shapes of replies. Lists of keys or items are checked as a whole, because an error for each item would take too much memory. */
const BYTES = z.custom<Buffer>((reply) => Buffer.isBuffer(reply));
export const BYTES_LIST = z.custom<Buffer[]>(
  (reply) => Array.isArray(reply) && reply.every((item) => Buffer.isBuffer(item)),
);
const TEXT = BYTES.refine(({ length }) => length <= TEXT_BYTES_MAX).transform(String);
export const COUNT = z.int().min(0);
const TIME = z.number();
const TYPE = TEXT.pipe(z.string().regex(/^[\w-]{1,32}$/));
const SCAN_PAGE = z.tuple([TEXT, BYTES_LIST.refine(({ length }) => length <= SPARE_KEYS)]);
const HOST = TEXT.pipe(z.string().regex(/^[\w.:%?-]{0,255}$/)).nullable();
const SLOT_RANGE = z.tuple([COUNT, COUNT, z.tuple([HOST, COUNT.max(65_535)], z.unknown())], z.unknown());
const SLOT_RANGES = z.array(z.unknown()).max(SLOTS).pipe(z.array(SLOT_RANGE));

/** The commands that measure and that read a value of each type. The reply of the latter has the items of the stored form. */
const COMMANDS = {
  string: { length: "STRLEN", value: "GET", after: [] },
  hash: { length: "HLEN", value: "HGETALL", after: [] },
  set: { length: "SCARD", value: "SMEMBERS", after: [] },
  zset: { length: "ZCARD", value: "ZRANGE", after: ["0", "-1", "WITHSCORES"] },
  list: { length: "LLEN", value: "LRANGE", after: ["0", "-1"] },
} as const;

/** The type that Redis calls `name`, if kvorum has it. */
export function supportedType(name: string | undefined): ValueType | undefined {
  return VALUE_TYPES.find((type) => type === name);
}

/** Redis before 7.2 prints 0.1 with 17 digits, which would count against the size limit of the sorted set. */
function withShortScores(items: readonly Buffer[]): Buffer[] {
  return items.map((item, at) => {
    const score = at % 2 === 1 ? Number(item.toString()) : Number.NaN;
    return Number.isFinite(score) ? Buffer.from(String(score)) : item;
  });
}

/** A connection to one Redis master. Every method rejects with a `Failure`, whose code is `SOURCE` if starting over may help. */
export class RedisNode {
  readonly #address: RedisAddress;
  readonly #slots: SlotRange[];
  readonly #redis: RedisConnection;
  #listener: RedisConnection | null = null;
  /** Redis before 7 reports only the remaining TTL. */
  #hasExpireTime = false;

  /** Connects to the server, and if that is part of a cluster, to all masters instead. */
  static async allAt(address: RedisAddress): Promise<RedisNode[]> {
    const nodes = [new RedisNode(address, [{ first: 0, last: SLOTS - 1 }])];
    try {
      const [seed] = nodes as [RedisNode];
      await seed.#open();
      if (!(await seed.info("cluster")).includes("cluster_enabled:1")) return nodes.splice(0);
      const slots = await seed.#call(SLOT_RANGES, ["CLUSTER", "SLOTS"]);
      if (slots.reduce((sum, [first, last]) => sum + last + 1 - first, 0) < SLOTS)
        throw new Failure(
          EXIT.unreachable,
          "SOURCE",
          `not all slots of the cluster at ${seed.title} have a master`,
        );
      const masters = new Map<string, RedisNode>();
      for (const [first, last, [host, port]] of slots) {
        const master =
          masters.get(`${host} ${port}`) ??
          new RedisNode({ ...address, host: host || address.host, port }, []);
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

  private constructor(address: RedisAddress, slots: SlotRange[]) {
    this.#slots = slots;
    this.#address = address;
    this.#redis = new RedisConnection(address);
  }

  get title(): string {
    return `${this.#address.host}:${this.#address.port}`;
  }

  holds(key: Buffer): boolean {
    const slot = slotOf(key);
    return this.#slots.some(({ first, last }) => first <= slot && slot <= last);
  }

  size(): Promise<number> {
    return this.#call(COUNT, ["DBSIZE"]);
  }

  info(section: string): Promise<string> {
    return this.#call(TEXT, ["INFO", section]);
  }

  async select(database: number): Promise<void> {
    await this.#call(TEXT, ["SELECT", String(database)]);
  }

  /** Sends an optional command. Resolves to null if Redis lacks or forbids it. */
  async ask<Result>(shape: z.ZodType<Result>, ...command: Words): Promise<Result | null> {
    try {
      return await this.#call(shape.nullable(), command);
    } catch (error) {
      if (error instanceof Failure && error.code === "REDIS") return null;
      throw error;
    }
  }

  /** Opens a second connection and logs in. From then on, only the caller reads it. `close` closes it too. */
  async openSocket(): Promise<Duplex> {
    return (await this.#openListener()).detach();
  }

  /** Scans the database. Rejects if the scan goes on for much longer than the database's size explains. */
  async *keys(): AsyncGenerator<Buffer[]> {
    let size = await this.#reportedSize();
    let found = 0;
    for (let cursor = "0", pages = 1; ; pages++) {
      const [next, keys] = await this.#call(SCAN_PAGE, ["SCAN", cursor, "COUNT", String(SCAN_KEYS)]);
      if (keys.length > 0) yield keys;
      if (next === "0") return;
      found += keys.length;
      if (found > 2 * size + SPARE_KEYS) size = await this.#reportedSize();
      if (next === cursor || found > 2 * size + SPARE_KEYS || pages > Math.min(found, size) + SPARE_PAGES)
        throw this.#invalid(
          `SCAN does not end (${found} keys in ${pages} pages, for a database of ${size} keys)`,
        );
      cursor = next;
    }
  }

  /** The type of each key, `none` if it has gone, and its length: the bytes of a string, or the entries of a collection. */
  async describe(keys: readonly Buffer[]): Promise<{ type: string; length: number }[]> {
    const types = (await this.#pipeline(keys.map((key) => ["TYPE", key]))).map((reply) =>
      this.#parsed(TYPE, reply, "TYPE"),
    );
    const lengths = await this.#pipeline(
      keys.map((key, at) => [COMMANDS[supportedType(types[at]) ?? "string"].length, key]),
    );
    return types.map((type, at) => ({
      type,
      length: this.#parsed(COUNT, lengths[at] ?? 0, "a length query"),
    }));
  }

  /**
   * The state of each key, in no order. A key that cannot be imported has no value, and is listed in `others` too: it has another type, or
   * is a collection of more than `maxCollectionBytes`.
   */
  async read(
    keys: readonly Buffer[],
    nowMs: number,
    maxCollectionBytes: number,
  ): Promise<{ states: KeyState[]; others: Buffer[] }> {
    const [states, others] = [new Array<KeyState>(), new Array<Buffer>()];
    // Most keys are strings, so that is tried first. A key is read again whenever its type is not the expected one.
    let due = keys.map((key): [Buffer, ValueType] => [key, "string"]);
    for (let changes = 0; due.length > 0; changes++) {
      if (changes > TYPE_CHANGES_MAX) throw this.#invalid("a key never has the type that TYPE reports");
      const values = await this.#values(due, nowMs);
      const mistaken: Buffer[] = [];
      for (const [at, [key, type]] of due.entries()) {
        const found = values[at];
        if (found === undefined) mistaken.push(key);
        else if (found === null) states.push({ key, values: [] });
        else if (type !== "string" && found.value.length > maxCollectionBytes) others.push(key);
        else states.push({ key, values: [found] });
      }
      due = [];
      for (const [at, { type, length }] of (await this.describe(mistaken)).entries()) {
        const [key, taken] = [mistaken[at] as Buffer, type === "none" ? "string" : supportedType(type)];
        // Reading millions of members would block Redis, so the member count is checked first.
        if (taken === undefined || (taken !== "string" && length * ITEM_EXTRA_BYTES > maxCollectionBytes))
          others.push(key);
        else due.push([key, taken]);
      }
    }
    return { states: [...states, ...others.map((key) => ({ key, values: [] }))], others };
  }

  /**
   * From now on, calls `onChanged` with the keys that change, and with null if the server is flushed or changes may have been missed.
   * This uses the invalidation messages of client-side caching, which unlike keyspace events need no setting at the server.
   */
  async watch(onChanged: (keys: readonly Buffer[] | null) => void): Promise<void> {
    const listener = await this.#openListener();
    const id = String(await this.#call(COUNT, ["CLIENT", "ID"], listener));
    listener.onMessage = (keys) => onChanged(BYTES_LIST.safeParse(keys).data ?? null);
    await this.#call(z.unknown(), ["SUBSCRIBE", "__redis__:invalidate"], listener);
    await this.#call(TEXT, ["CLIENT", "TRACKING", "ON", "REDIRECT", id, "BCAST"]);
  }

  /** Resolves when `watch` has reported every change before this call. Rejects if either connection was lost. */
  async catchUp(): Promise<void> {
    await this.#call(TEXT, ["PING"]);
    if (this.#listener !== null) await this.#call(z.unknown(), ["PING"], this.#listener);
  }

  close(): void {
    this.#redis.close();
    this.#listener?.close();
  }

  /** Reads keys of expected types. A value is null if the key has gone, and undefined if it has another type. */
  async #values(
    keys: readonly (readonly [Buffer, ValueType])[],
    nowMs: number,
  ): Promise<(Value | null | undefined)[]> {
    const replies = await this.#pipeline(
      keys.flatMap(
        ([key, type]) =>
          [
            [COMMANDS[type].value, key, ...COMMANDS[type].after],
            [this.#hasExpireTime ? "PEXPIRETIME" : "PTTL", key],
          ] as const,
      ),
    );
    return keys.map(([, type], at) => {
      const reply = replies[2 * at];
      if (reply === undefined) return undefined;
      const time = this.#parsed(TIME, replies[2 * at + 1], "a TTL query");
      if (reply === null || time === -2) return null;
      const content = this.#parsed<Buffer | Buffer[]>(
        type === "string" ? BYTES : BYTES_LIST,
        reply,
        COMMANDS[type].value,
      );
      if (type !== "string" && content.length === 0) return null;
      const value = Buffer.isBuffer(content)
        ? content
        : Buffer.from(encodeItems(type === "zset" ? withShortScores(content) : content));
      return { type, value, expiryMs: time < 0 ? 0 : this.#hasExpireTime ? time : nowMs + time };
    });
  }

  async #open(): Promise<void> {
    await this.#logIn(this.#redis);
    if (this.#address.db !== 0) await this.select(this.#address.db);
    this.#hasExpireTime = Number(/redis_version:(\d+)/.exec(await this.info("server"))?.[1]) >= 7;
  }

  async #openListener(): Promise<RedisConnection> {
    const listener = (this.#listener = new RedisConnection(this.#address));
    await this.#logIn(listener);
    await this.#call(TEXT, ["INFO", "cluster"], listener);
    return listener;
  }

  async #logIn(connection: RedisConnection): Promise<void> {
    const { username, password } = this.#address;
    if (username === "" && password === "") return;
    const command: Words = username === "" ? ["AUTH", password] : ["AUTH", username, password];
    const [reply] = await this.#guarded(connection.send([command]));
    // REDISCLI_AUTH may be set for another server, so a password that is not needed is no error.
    if (reply instanceof ErrorReply && !/no password is set|without any password/.test(reply.message))
      throw this.#failure(reply);
  }

  /** The size of the database or, if `DBSIZE` is not allowed, of all databases. */
  async #reportedSize(): Promise<number> {
    const size = await this.ask(COUNT, "DBSIZE");
    if (size !== null) return size;
    const lines = [...(await this.info("keyspace")).matchAll(/^db\d+:keys=(\d+)/gm)];
    return lines.reduce((sum, [, keys]) => sum + Number(keys), 0);
  }

  async #call<Result>(shape: z.ZodType<Result>, command: Words, connection = this.#redis): Promise<Result> {
    const [reply] = await this.#guarded(connection.send([command]));
    if (reply instanceof ErrorReply) throw this.#failure(reply);
    return this.#parsed(shape, reply, command[0]);
  }

  /** The reply to a command on a key of the wrong type is undefined. */
  async #pipeline(commands: readonly Words[]): Promise<unknown[]> {
    return (await this.#guarded(this.#redis.send(commands))).map((reply) => {
      if (!(reply instanceof ErrorReply)) return reply;
      if (reply.message.startsWith("WRONGTYPE")) return undefined;
      throw this.#failure(reply);
    });
  }

  #parsed<Result>(shape: z.ZodType<Result>, reply: unknown, command: string): Result {
    const result = shape.safeParse(reply);
    if (!result.success) throw this.#invalid(`the result of ${command} has the wrong format`);
    return result.data;
  }

  #invalid(reason: string): Failure {
    return new Failure(
      EXIT.refused,
      "REPLY",
      `the server at ${this.title} sent an unusable reply: ${reason}`,
      "check that the URL points directly to a Redis server that you trust",
    );
  }

  #guarded<Result>(promise: Promise<Result>): Promise<Result> {
    return promise.catch((error: unknown) => Promise.reject(this.#failure(error)));
  }

  #failure(error: unknown): Failure {
    if (error instanceof InvalidReply) return this.#invalid(error.message);
    // The error for an unknown command quotes its arguments, which for AUTH are the password.
    const text = errorMessageOf(error).replace(/, with args .*/s, "");
    if (/^(NOAUTH|WRONGPASS)/.test(text))
      return new Failure(
        EXIT.refused,
        "REDIS",
        `Redis at ${this.title} returned an error: ${text}`,
        "set the Redis password in REDISCLI_AUTH",
      );
    if (error instanceof ErrorReply && !TRANSIENT.test(text))
      return new Failure(EXIT.refused, "REDIS", `Redis at ${this.title} returned an error: ${text}`);
    return new Failure(
      EXIT.unreachable,
      "SOURCE",
      `cannot read from Redis at ${this.title}: ${text}`,
      "try again when Redis is stable",
    );
  }
}
