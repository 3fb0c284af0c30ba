/** The requests that applications send, small and large, through each interface. */
import { randomBytes } from "node:crypto";
import { connect } from "@kvorum/client";
import type { Redis } from "ioredis";
import { BenchFailure } from "../processes/failure.ts";
import { type Side, type Workload, clusterOf, listOf, pipeline, repeat } from "./workload.ts";

type Request = (redis: Redis, index: number) => Promise<unknown>;
type Preparation = (side: Side) => Promise<unknown>;

const KEYS = 5_000;
/** Requests for large values take turns among this many keys, so that none of them is a hot key. */
const LARGE_KEYS = 40;
const RATE_LIMITER =
  "local n = redis.call('incr', KEYS[1]) if n == 1 then redis.call('pexpire', KEYS[1], 600000) end return n";

function text(length: number): string {
  return randomBytes(length).toString("base64").slice(0, length);
}

const SMALL = text(100);

function keyAt(index: number): string {
  return `key:${index % KEYS}`;
}

function hundredKeys(index: number): string[] {
  return listOf(100, (at) => keyAt(100 * index + at));
}

function requests(
  name: string,
  count: number,
  atOnce: number,
  send: Request,
  prepare?: Preparation,
): Workload {
  const run = ({ redis }: Side) => repeat(count, atOnce, (index) => send(redis, index));
  return { name, count, run, ...(prepare && { prepare }) };
}

const setHundred: Request = (redis, index) => redis.mset(hundredKeys(index).flatMap((key) => [key, SMALL]));
const writeKeys: Preparation = ({ redis }) => repeat(KEYS / 100, 1, (index) => setHundred(redis, index));

/** `SET` and `GET` of strings of one size. The commands on collections are compared with these. */
function strings(size: string, bytes: number, count: number): Workload[] {
  const value = randomBytes(bytes);
  const key = (index: number): string => `${bytes}:${index % LARGE_KEYS}`;
  const set: Request = (redis, index) => redis.set(key(index), value);
  const write: Preparation = ({ redis }) => repeat(LARGE_KEYS, 1, (index) => set(redis, index));
  const expire: Request = (redis, index) => redis.expire(key(index), 3_600 + index);
  return [
    requests(`SET, ${size}`, count, 2, set),
    requests(`GET, ${size}`, 4 * count, 2, (redis, index) => redis.getBuffer(key(index)), write),
    ...(bytes < 100_000 ? [] : [requests(`EXPIRE, ${size}`, count, 2, expire, write)]),
  ];
}

/** Commands on collections of about 60 kB, which `create` builds. Those in `updates` keep that size. */
function collections(
  type: string,
  create: (key: string) => unknown[],
  reads: Record<string, (key: string, index: number) => unknown[]>,
  updates: Record<string, (key: string, index: number) => unknown[][]>,
): Workload[] {
  const key = (index: number): string => `${type}:${index % LARGE_KEYS}`;
  const write: Preparation = ({ redis }) =>
    repeat(LARGE_KEYS, 1, (index) => pipeline(redis, [["del", key(index)], create(key(index))]));
  const workload = (name: string, count: number, commandsAt: (index: number) => unknown[][]): Workload =>
    requests(`${name}, 60 kB`, count, 2, (redis, index) => pipeline(redis, commandsAt(index)), write);
  return [
    ...Object.entries(reads).map(([name, read]) => workload(name, 800, (at) => [read(key(at), at)])),
    ...Object.entries(updates).map(([name, update]) => workload(name, 200, (at) => update(key(at), at))),
  ];
}

function http(method: "PUT" | "GET"): Workload {
  const send = async (side: Side, index: number): Promise<void> => {
    const url = `http://127.0.0.1:${clusterOf(side).httpPorts[0]}/v1/kv/default/${keyAt(index)}`;
    const response = await fetch(url, method === "PUT" ? { method, body: SMALL } : {});
    const body = await response.text();
    if (!response.ok) throw new BenchFailure("LOAD", `${method} over HTTP: ${response.status} ${body}`);
  };
  const run = (side: Side) => repeat(2_000, 32, (index) => send(side, index));
  return { name: `HTTP ${method}`, count: 2_000, isKvorumOnly: true, prepare: writeKeys, run };
}

function client(method: "put" | "get"): Workload {
  const run = async (side: Side): Promise<void> => {
    const store = await connect({ seeds: [`127.0.0.1:${clusterOf(side).port(0)}`] });
    const send = (key: string) => (method === "put" ? store.put(key, SMALL) : store.get(key));
    side.resources.defer(() => store.close());
    await repeat(KEYS, 32, (index) => send(keyAt(index)));
  };
  return { name: `TypeScript client, ${method}`, count: KEYS, isKvorumOnly: true, prepare: writeKeys, run };
}

export const REQUESTS: readonly Workload[] = [
  requests("SET, 100 B", KEYS, 32, (redis, index) => redis.set(keyAt(index), SMALL)),
  requests("GET, 100 B", 4 * KEYS, 32, (redis, index) => redis.get(keyAt(index)), writeKeys),
  requests("MSET of 100", 100, 1, setHundred),
  requests("MGET of 100", 400, 1, (redis, index) => redis.mget(hundredKeys(index)), writeKeys),
  requests("INCR", 3_000, 32, (redis, index) => redis.incr(`count:${index}`)),
  requests("HSET, 100 B", 3_000, 32, (redis, index) => redis.hset(`small:${index}`, "field", text(100))),
  requests("EVAL, a rate limiter", 2_000, 32, (redis, index) => redis.eval(RATE_LIMITER, 1, `rate:${index}`)),
  ...strings("60 kB", 60_000, 200),
  ...strings("1 MB", 1_000_000, 40),
  ...collections(
    "hash",
    (key) => ["hset", key, ...listOf(1_000, (at) => [`field${at}`, text(45)]).flat()],
    { HGET: (key, at) => ["hget", key, `field${at}`], HGETALL: (key) => ["hgetall", key] },
    { HSET: (key, at) => [["hset", key, `field${5 * at}`, text(45)]] },
  ),
  ...collections(
    "zset",
    (key) => ["zadd", key, ...listOf(1_500, (at) => [Math.random(), `player:${1e5 + at}`]).flat()],
    { "ZRANGE of 10": (key) => ["zrange", key, 0, 9] },
    { ZADD: (key, at) => [["zadd", key, Math.random(), `player:${1e5 + 7 * at}`]] },
  ),
  ...collections(
    "list",
    (key) => ["rpush", key, ...listOf(1_000, () => text(56))],
    { "LRANGE of 10": (key) => ["lrange", key, 0, 9] },
    {
      "LPUSH with LTRIM": (key) => [
        ["lpush", key, text(56)],
        ["ltrim", key, 0, 999],
      ],
    },
  ),
  http("PUT"),
  http("GET"),
  client("put"),
  client("get"),
];
