import { type Operation, type Results, optionsOf, runBatch } from "./batch.ts";
import { type Codec, type Key, type Word, keyOf, optionWords, text, wordOf } from "./codecs.ts";
import { refusal, unless } from "./errors.ts";
import { type FeedEvent, FeedReader } from "./feed.ts";
import { Members } from "./members.ts";
import { type Method, checkOptions } from "./option-checks.ts";
import type {
  CallOptions,
  ChangeHashOptions,
  Condition,
  Conditional,
  ConditionalOptions,
  ConnectOptions,
  CreateFeedOptions,
  DeleteOptions,
  Expiry,
  FeedOptions,
  GetOptions,
  IncrementOptions,
  PutOptions,
  ReadQuorum,
  ScanOptions,
  UpdateOptions,
  WriteQuorum,
} from "./options.ts";
import {
  type Deleted,
  type Read,
  type Receipt,
  type Resolved,
  type Resolver,
  deletedOf,
  lastExpiryMs,
  readOf,
  receiptOf,
  valueOf,
} from "./replies.ts";
import { type Deadline, Requests, backoffMs, sleep, within } from "./requests.ts";
import * as typed from "./typed-values.ts";

const TIMEOUT_MS_DEFAULT = 5_000;
/** The first wait after an update has lost a race: about the time of a conditional write. */
const CONTENTION_MS = 5;

/** Returned by an update callback: delete the key. */
export const REMOVE: unique symbol = Symbol("REMOVE");
/** Returned by an update callback: write nothing. */
export const KEEP: unique symbol = Symbol("KEEP");

type Next<T> = T | typeof REMOVE | typeof KEEP;

/** Computes a key's next value from its current one, which is undefined if the key is absent. */
export type Change<T> = (current: T | undefined) => Next<T> | Promise<Next<T>>;

export interface Updated<T> {
  /** The value after the update; undefined if there is none. */
  readonly value: T | undefined;
  /** Null if nothing had to be written. */
  readonly receipt: Receipt | null;
}

/**
 * Connects to a cluster, and resolves to a store of strings when one seed has answered. Rejects with
 * `UNAVAILABLE`, or with a member's refusal: `NOAUTH`, `WRONGPASS`, `NOPERM`, or `ERR` for an unknown
 * namespace.
 */
export async function connect(options: ConnectOptions): Promise<Store<string>> {
  checkOptions("connect", options);
  const members = new Members({ ...options, timeoutMs: options.timeoutMs ?? TIMEOUT_MS_DEFAULT });
  await members.start();
  return new Store(new Requests(members), text);
}

/**
 * The keys of one namespace, with values of the type `T`. Requests reject with `KvorumError`. Under the
 * policy `merge`, conditions and updates are linearizable only within a region.
 */
export class Store<T> {
  readonly #requests: Requests;
  readonly #codec: Codec<T>;
  readonly #shared: Deadline | undefined;

  /** With `shared`, all calls have that deadline, as in a batch. */
  constructor(requests: Requests, codec: Codec<T>, shared?: Deadline) {
    this.#shared = shared;
    this.#requests = requests;
    this.#codec = codec;
  }

  /** The same keys with another codec, such as `bytes` or `json()`. Both stores share their connections. */
  as<U>(codec: Codec<U>): Store<U> {
    return new Store(this.#requests, codec);
  }

  /**
   * Reads a key. With `resolve`, siblings are merged for the caller, but stay stored until a write replaces
   * them. Rejects with `WRONGTYPE` for a collection, and with `DECODE` if the codec rejects a value.
   */
  get(key: Key, options: GetOptions & { readonly resolve: Resolver<T> }): Promise<Resolved<T>>;
  get(key: Key, options?: GetOptions & { readonly resolve?: never }): Promise<Read<T>>;
  async get(
    key: Key,
    options: GetOptions & { readonly resolve?: Resolver<T> } = {},
  ): Promise<Read<T> | Resolved<T>> {
    const read = await this.#read(wordOf(key), options, this.#begin("get", options));
    if (options.resolve === undefined) return read;
    const { context, tombstones, receipt } = read;
    return { value: valueOf(read, options.resolve), context, tombstones, receipt };
  }

  /** Writes a value. Pass the `context` of a read, so that versions which it did not see stay as siblings. */
  async put(key: Key, value: T, options: PutOptions = {}): Promise<Receipt> {
    const deadline = this.#begin("put", options);
    const words = ["KV.PUT", wordOf(key), this.#encode(value), ...writeWords(options)];
    return receiptOf(await this.#write([...words, ...expiryWords(options)], deadline));
  }

  /** Deletes a key. A concurrent write survives. */
  async delete(key: Key, options: DeleteOptions = {}): Promise<Deleted> {
    const deadline = this.#begin("delete", options);
    const words = ["KV.DEL", wordOf(key), ...writeWords(options)];
    return deletedOf(await this.#write(words, deadline));
  }

  /**
   * Writes a value if the condition holds; linearizable. `{ value }` rejects with `CONFLICT` if there are
   * siblings.
   */
  async putIf(
    key: Key,
    value: T,
    condition: Condition<T>,
    options: ConditionalOptions & Expiry = {},
  ): Promise<Conditional<{ readonly receipt: Receipt }>> {
    const deadline = this.#begin("putIf", options);
    const words = ["KV.PUT", wordOf(key), this.#encode(value), ...expiryWords(options)];
    const writing = this.#write(
      [...words, ...this.#conditionWords(condition), ...quorumWords(options)],
      deadline,
    );
    const reply = await unless("CONDITION", null, writing);
    return reply === null ? { applied: false } : { applied: true, receipt: receiptOf(reply) };
  }

  /** Deletes a key if the condition holds; linearizable. */
  async deleteIf(
    key: Key,
    condition: Exclude<Condition<T>, "absent">,
    options: ConditionalOptions = {},
  ): Promise<Conditional<Deleted>> {
    const deadline = this.#begin("deleteIf", options);
    const words = ["KV.DEL", wordOf(key), ...this.#conditionWords(condition), ...quorumWords(options)];
    const reply = await unless("CONDITION", null, this.#write(words, deadline));
    return reply === null ? { applied: false } : { applied: true, ...deletedOf(reply) };
  }

  /**
   * Changes a value atomically; linearizable, so it needs a majority of the replicas. If another write comes
   * between the read and the write, `change` is called again: it should have no side effects. Rejects with
   * `CONDITION` if contention persists until the deadline, and with `CONFLICT` for siblings without
   * `resolve`. After an `unknown` outcome, the change has happened once or not at all.
   */
  async update(
    key: Key,
    change: Change<T>,
    options: UpdateOptions & { readonly resolve?: Resolver<T> } = {},
  ): Promise<Updated<T>> {
    const name = wordOf(key);
    const deadline = this.#begin("update", options);
    return this.#requests.update(name, deadline, () => this.#update(name, change, options, deadline));
  }

  async #update(
    name: Word,
    change: Change<T>,
    options: UpdateOptions & { readonly resolve?: Resolver<T> },
    deadline: Deadline,
  ): Promise<Updated<T>> {
    for (let losses = 0; ; losses++) {
      const startMs = performance.now();
      const read = await this.#read(name, { serial: true }, deadline);
      const current = valueOf(read, options.resolve);
      const next = await within(deadline, "the update callback", change(current));
      if (next === KEEP) return { value: current, receipt: null };
      const how = this.#conditionWords(read.kind === "absent" ? "absent" : { context: read.context });
      const { ttlMs = "keep" } = options;
      // A TTL update does not fail the condition, so writing back the expiry that was read would undo it.
      const expiry =
        ttlMs === "keep" && read.kind === "value" ? ["KEEPTTL"] : updatedExpiryWords(read, options);
      const updated = await unless(
        "CONDITION",
        null,
        this.#replace(name, read, next, [...how, ...quorumWords(options)], expiry, deadline),
      );
      if (updated !== null) return updated;
      const waitMs = backoffMs(losses, CONTENTION_MS);
      const roundMs = performance.now() - startMs;
      if (performance.now() + waitMs + roundMs >= deadline.lastStartMs) {
        const limit = `${losses + 1} times within ${deadline.timeoutMs} ms (timeoutMs)`;
        throw refusal(
          "CONDITION",
          `the update conflicted with other writes ${limit}; nothing was written; try again`,
        );
      }
      await sleep(waitMs, deadline.signal);
    }
  }

  /**
   * Changes a value without consensus: reads, merges siblings with `resolve`, calls `change` once, and
   * replaces what it has read. Concurrent updates become siblings, which the next read merges. Needs a
   * namespace with the policy `siblings` or `merge`. Under `siblings`, with `r` and `w` of `one`, it works at
   * a member that is isolated from all others.
   */
  async updateMerging(
    key: Key,
    change: Change<T>,
    options: UpdateOptions & ReadQuorum & WriteQuorum & { readonly resolve: Resolver<T> },
  ): Promise<Updated<T>> {
    const name = wordOf(key);
    const deadline = this.#begin("updateMerging", options);
    return this.#requests.update(name, deadline, async () => {
      const read = await this.#read(name, options, deadline);
      const current = valueOf(read, options.resolve);
      const next = await within(deadline, "the update callback", change(current));
      if (next === KEEP) return { value: current, receipt: null };
      return this.#replace(
        name,
        read,
        next,
        writeWords({ ...options, context: read.context }),
        updatedExpiryWords(read, options),
        deadline,
      );
    });
  }

  /** Reads a counter; undefined if the key is absent. If there are siblings, it reads the newest. */
  async getCounter(key: Key, options: GetOptions = {}): Promise<bigint | undefined> {
    return typed.counterOf(await this.#fetch(wordOf(key), options, this.#begin("getCounter", options)));
  }

  /**
   * Adds to a 64-bit counter atomically, and returns the sum. After an `unknown` outcome, the increment was
   * applied once or not at all.
   */
  async increment(key: Key, options: IncrementOptions = {}): Promise<bigint> {
    const deadline = this.#begin("increment", options);
    const { by = 1, field, w, ttlMs } = options;
    const words = ["KV.INCR", wordOf(key), String(by), ...optionWords({ FIELD: field, W: w, TTL: ttlMs })];
    return BigInt(String(await this.#write(words, deadline)));
  }

  /** Reads all fields of a hash; none if the key is absent. If there are siblings, it reads the newest. */
  async getHash(key: Key, options: GetOptions = {}): Promise<typed.Hash<T>> {
    return typed.hashOf(
      await this.#fetch(wordOf(key), options, this.#begin("getHash", options)),
      this.#codec,
    );
  }

  /** Sets and deletes fields of a hash atomically. Other fields are unchanged. */
  async changeHash(
    key: Key,
    change: typed.HashChange<T> & ChangeHashOptions,
    misplaced?: never,
  ): Promise<typed.HashChanged> {
    if (misplaced !== undefined)
      throw refusal("ERR", "the options of changeHash belong in its second argument; nothing was done");
    const deadline = this.#begin("changeHash", change);
    const words = [
      "KV.FIELDS",
      wordOf(key),
      ...typed.changeWords(change, this.#codec),
      ...optionWords({ W: change.w, TTL: change.ttlMs }),
    ];
    return { ...((await this.#write(words, deadline)) as typed.HashChanged) };
  }

  /**
   * Runs up to 256 operations, those of one key in order. It is not atomic, and resolves even if some fail:
   * check each `ok`.
   */
  async batch<const All extends readonly Operation<T>[]>(
    operations: All,
    options: CallOptions = {},
  ): Promise<Results<T, All>> {
    const deadline = this.#begin("batch", options);
    const store = new Store(this.#requests, this.#codec, deadline);
    return (await this.#requests.batch(deadline, () =>
      runBatch<T>(operations, (each) => call(store, each)),
    )) as Results<T, All>;
  }

  /** Yields each key that exists during the whole scan exactly once, even if members fail meanwhile. */
  async *scan(options: ScanOptions = {}): AsyncGenerator<Key, void> {
    checkOptions("scan", options);
    const filter = optionWords({ MATCH: options.match, TYPE: options.type, COUNT: options.count });
    let cursor = "0";
    do {
      const request = { words: ["SCAN", cursor, ...filter], effect: "read", isTimed: false } as const;
      const reply = await this.#requests.run(request, this.#requests.deadline(options));
      const [next, keys] = reply as [Buffer, Buffer[]];
      yield* keys.map(keyOf);
      cursor = next.toString();
    } while (cursor !== "0");
  }

  /** Creates a feed of the changes from now on. Resolves to false instead if the name is taken. */
  async createFeed(name: string, options: CreateFeedOptions = {}): Promise<boolean> {
    const deadline = this.#begin("createFeed", options);
    const words = ["KV.FEED", "CREATE", name, ...optionWords({ MATCH: options.match })];
    if (options.slots !== undefined) words.push("SLOTS", ...options.slots);
    if (options.snapshot === true) words.push("SNAPSHOT");
    const creating = this.#write(words, deadline, false);
    return (await unless("CONFLICT", null, creating)) !== null;
  }

  /** Removes a feed, so that members keep no journals for it. Resolves to false if there was none. */
  async dropFeed(name: string, options: CallOptions = {}): Promise<boolean> {
    return (await this.#write(["KV.FEED", "DROP", name], this.#begin("dropFeed", options), false)) === 1;
  }

  /**
   * Yields the state of each key that changes, at least once, until `close`. A page of events is acknowledged
   * when the consumer asks for the event after its last, so unfinished events are redelivered to the next
   * reader. Rejects with `GAP` if changes were missed, and with `CONFLICT` if another reader has taken over.
   */
  feed(name: string, options: FeedOptions = {}): AsyncGenerator<FeedEvent<T>, void> {
    return new FeedReader(this.#requests, name, options).events(this.#codec);
  }

  /**
   * Rejects new requests, waits for those in flight, ends feeds, and closes the connections of all stores
   * from `as`.
   */
  close(): Promise<void> {
    return this.#requests.close();
  }

  /** Checks the options of a call, and returns its deadline. */
  #begin(method: Method, options: CallOptions): Deadline {
    checkOptions(method, options);
    return this.#shared ?? this.#requests.deadline(options);
  }

  async #read(key: Word, how: ReadQuorum & { serial?: boolean }, deadline: Deadline): Promise<Read<T>> {
    return readOf(await this.#fetch(key, how, deadline), this.#codec);
  }

  #fetch(key: Word, how: ReadQuorum & { serial?: boolean }, deadline: Deadline): Promise<unknown> {
    const words = ["KV.GET", key, ...optionWords({ R: how.r, REPAIR: how.repair })];
    if (how.serial === true) words.push("SERIAL");
    return this.#requests.run({ words, effect: "read", isTimed: true }, deadline);
  }

  #write(words: readonly Word[], deadline: Deadline, isTimed = true): Promise<unknown> {
    return this.#requests.run({ words, effect: "write", isTimed }, deadline);
  }

  /** The write of an update. `how` has its quorum, and its condition or context. */
  async #replace(
    key: Word,
    read: Read<T>,
    next: T | typeof REMOVE,
    how: readonly Word[],
    expiry: readonly Word[],
    deadline: Deadline,
  ): Promise<Updated<T>> {
    if (next === REMOVE) {
      if (read.kind === "absent") return { value: undefined, receipt: null };
      const { receipt } = deletedOf(await this.#write(["KV.DEL", key, ...how], deadline));
      return { value: undefined, receipt };
    }
    const reply = await this.#write(["KV.PUT", key, this.#encode(next), ...how, ...expiry], deadline);
    return { value: next, receipt: receiptOf(reply) };
  }

  #encode(value: T): Word {
    return wordOf(this.#codec.encode(value));
  }

  #conditionWords(condition: Condition<T>): Word[] {
    if (condition === "absent" || condition === "present") return [`IF${condition.toUpperCase()}`];
    const given: { readonly context?: unknown; readonly value?: T } =
      typeof condition === "object" ? { ...condition } : {};
    // A read has both a context and a value. Its context is the stricter condition.
    if (typeof given.context === "string") return ["IFCONTEXT", given.context];
    if (!("context" in given) && given.value !== undefined) return ["IFVALUE", this.#encode(given.value)];
    throw refusal(
      "ERR",
      'a condition must be "absent", "present", { value } or { context }; nothing was written',
    );
  }
}

function call<T>(store: Store<T>, operation: Operation<T>): Promise<unknown> {
  const { op, key } = operation;
  const options = optionsOf(operation);
  if (op === "put") return store.put(key, operation.value, options);
  return op === "get" ? store.get(key, options) : store[op](key, options);
}

function writeWords({ context, w, durability, fallbacks }: DeleteOptions): Word[] {
  return optionWords({ CONTEXT: context, W: w, DURABILITY: durability, FALLBACKS: fallbacks });
}

function quorumWords({ w }: ConditionalOptions): Word[] {
  return optionWords({ W: w });
}

function expiryWords({ ttlMs, expiresMs }: Expiry): Word[] {
  return optionWords({ TTL: ttlMs, PXAT: expiresMs });
}

function updatedExpiryWords<T>(read: Read<T>, { ttlMs = "keep" }: UpdateOptions): Word[] {
  return optionWords({
    TTL: typeof ttlMs === "number" ? ttlMs : undefined,
    PXAT: ttlMs === "keep" ? lastExpiryMs(read) : undefined,
  });
}
