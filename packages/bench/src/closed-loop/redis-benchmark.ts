/**
 * Runs `redis-benchmark`, the closed-loop load tool of Redis: each connection sends its next command when the last is
 * answered. A load that ignores slots runs one process per member. With `--cluster`, a single process routes by slot.
 */
import { BenchFailure } from "../processes/failure.ts";
import { runProgram } from "../processes/run-program.ts";

/**
 * The operations that are measured, besides plain `set` and `get`:
 * - `set-os`: a write that is acknowledged once the operating systems have it, without fsync.
 * - `set-if`: a write on condition that the key exists.
 * - `get-serial`: a read that is linearizable with conditional writes.
 * - `get-http`: a read over HTTP, which `http-load.ts` runs instead.
 * - `incr`: all connections increment one key.
 * - `hset`: a write of one field of a small hash.
 * - `limiter`: all connections run the script of rate-limiter-flexible on one key.
 * - `set-hot`: all connections overwrite one key.
 */
export type RespOperation =
  | "set"
  | "set-os"
  | "set-if"
  | "get"
  | "get-serial"
  | "get-http"
  | "incr"
  | "set-hot"
  | "hset"
  | "limiter";

/** On one line, because `redis-benchmark` repeats the command in its CSV output. */
const LIMITER = [
  "redis.call('set', KEYS[1], 0, 'EX', ARGV[2], 'NX')",
  "local consumed = redis.call('incrby', KEYS[1], ARGV[1])",
  "local ttl = redis.call('pttl', KEYS[1])",
  "if ttl == -1 then redis.call('expire', KEYS[1], ARGV[2]) ttl = 1000 * ARGV[2] end",
  "return {consumed, ttl}",
].join(" ");

export interface RespLoad {
  readonly operation: RespOperation;
  /** Commands that each connection sends before it waits for the first reply. */
  readonly depth: number;
  readonly valueBytes: number;
  /** `spread` sends requests evenly to all ports. `slots` sends each key to the member that coordinates it. */
  readonly route: "spread" | "slots";
  /** Number of connections to all members together. */
  readonly connections: number;
  /** Size of the key space. Each request picks a key from it at random. */
  readonly keys: number;
}

export interface Throughput {
  readonly operations: number;
  readonly perSecond: number;
  /** Median latency in the closed loop, which is no guide to latency at a fixed arrival rate. 0 if the tool reports none. */
  readonly p50Ms: number;
  readonly p99Ms: number;
}

/** System-specific arguments for `redis-benchmark`: connection flags, and the command for a write without fsync. */
export interface SystemWords {
  readonly connectWords: readonly string[];
  readonly osWords: readonly string[];
}

/** In cluster mode, `redis-benchmark` uses only one slot per master, despite its hash tags. The key count is divided by this. */
const MASTERS = 3;

/** Command-line arguments for one `redis-benchmark` process. */
export function benchmarkWords(
  load: RespLoad,
  port: number,
  connections: number,
  operations: number,
  { connectWords, osWords }: SystemWords,
): string[] {
  const bySlot = load.route === "slots";
  const keys = bySlot ? Math.ceil(load.keys / MASTERS) : load.keys;
  const flags = [
    `-p ${port} -c ${connections} -n ${operations} -P ${load.depth} -d ${load.valueBytes} -r ${keys} --csv`,
    ...(bySlot ? ["--cluster"] : []),
  ].flatMap((part) => part.split(" "));
  flags.push(...connectWords);
  const key = bySlot ? "key:{tag}:__rand_int__" : "key:__rand_int__";
  const value = "x".repeat(load.valueBytes);
  switch (load.operation) {
    case "get":
    case "set":
      return [...flags, "-t", load.operation];
    case "set-if":
      return [...flags, "SET", key, value, "XX"];
    case "get-serial":
      return [...flags, "KV.GET", key, "SERIAL"];
    case "incr":
      return [...flags, "INCR", "hot"];
    case "hset":
      return [...flags, "HSET", `hash-${key}`, "field", value];
    case "limiter":
      return [...flags, "EVAL", LIMITER, "1", "hot-limit", "1", "60"];
    case "set-hot":
      return [...flags, "SET", "hot-value", value];
    case "set-os":
      return [...flags, ...osWords.map((word) => (word === "KEY" ? key : word === "VALUE" ? value : word))];
    default:
      throw new BenchFailure("LOAD", `there is no operation ${load.operation}`);
  }
}

/** Parses the `--csv` output of `redis-benchmark` for a single test. */
export function parseBenchmarkCsv(out: string): { perSecond: number; p50Ms: number; p99Ms: number } {
  const lines = out.split("\n").map((line) => cellsOf(line));
  const head = lines.findIndex((cells) => cells[0] === "test");
  const names = lines[head] ?? [];
  const row = lines[head + 1] ?? [];
  const at = (name: string): number => {
    const value = Number(row[names.indexOf(name)] ?? Number.NaN);
    if (Number.isFinite(value)) return value;
    throw new BenchFailure("LOAD", `redis-benchmark printed no ${name}:\n${out}`);
  };
  return { perSecond: at("rps"), p50Ms: at("p50_latency_ms"), p99Ms: at("p99_latency_ms") };
}

/** Splits a CSV line such as `"GET key","12.00"`. The first cell is the command and may contain any character. */
function cellsOf(line: string): string[] {
  const [, inside] = /^"(.*)"$/.exec(line.trim()) ?? [];
  return inside === undefined ? [] : inside.split('","');
}

/** Runs about `operations` requests and returns the throughput. Rejects if a server replies with an error. */
export async function runRespLoad(
  load: RespLoad,
  ports: readonly number[],
  operations: number,
  words: SystemWords,
): Promise<Throughput> {
  const targets = load.route === "slots" ? ports.slice(0, 1) : ports;
  const share = Math.max(load.connections / targets.length, 1);
  const each = Math.ceil(operations / targets.length);
  const found = await Promise.all(
    targets.map((port) => runOne(benchmarkWords(load, port, Math.round(share), each, words))),
  );
  return {
    operations: each * targets.length,
    perSecond: found.reduce((sum, { perSecond }) => sum + perSecond, 0),
    p50Ms: Math.max(...found.map(({ p50Ms }) => p50Ms)),
    p99Ms: Math.max(...found.map(({ p99Ms }) => p99Ms)),
  };
}

async function runOne(words: readonly string[]): Promise<ReturnType<typeof parseBenchmarkCsv>> {
  const { code, out, err } = await runProgram("redis-benchmark", words);
  if (code === 0) return parseBenchmarkCsv(out);
  throw new BenchFailure(
    "LOAD",
    `redis-benchmark ended with code ${code}: ${(err || out).trim().slice(-500)}`,
  );
}
