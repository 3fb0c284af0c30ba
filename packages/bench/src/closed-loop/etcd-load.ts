/**
 * Runs etcd's own load tools. `benchmark` (go.etcd.io/etcd/tools/benchmark) is the better tool but is not packaged.
 * `etcdctl check perf` ships with etcd and always takes a minute.
 */
import { BenchFailure } from "../processes/failure.ts";
import { runProgram } from "../processes/run-program.ts";
import type { Throughput } from "./redis-benchmark.ts";

/** Duration of `check perf --load=xl`, which writes values of 1 KiB from 1,000 clients, at most 15,000 puts a second. */
export const CHECK_PERF_SECONDS = 60;
const MS = 1000;

/** Command-line arguments for a `put` run of etcd's `benchmark` tool. */
export function etcdBenchmarkWords(
  ports: readonly number[],
  connections: number,
  valueBytes: number,
  keys: number,
  operations: number,
): string[] {
  return [
    `--endpoints=${endpoints(ports)}`,
    `--clients=${connections}`,
    `--conns=${connections}`,
    "put",
    `--total=${operations}`,
    `--val-size=${valueBytes}`,
    "--key-size=16",
    `--key-space-size=${keys}`,
  ];
}

function endpoints(ports: readonly number[]): string {
  return ports.map((port) => `127.0.0.1:${port}`).join(",");
}

/** Parses throughput and latencies from the summary that etcd's `benchmark` tool prints. */
export function parseEtcdBenchmark(out: string): Omit<Throughput, "operations"> {
  const number = (pattern: RegExp): number => {
    const [, text] = pattern.exec(out) ?? [];
    if (text === undefined)
      throw new BenchFailure("LOAD", `etcd's benchmark printed no ${pattern.source}:\n${out}`);
    return Number(text);
  };
  return {
    perSecond: number(/Requests\/sec:\s*([0-9.]+)/),
    p50Ms: number(/50% in ([0-9.]+) secs/) * MS,
    p99Ms: number(/99% in ([0-9.]+) secs/) * MS,
  };
}

/** Parses writes per second from `PASS: Throughput is 150 writes/s` or `FAIL: Throughput too low: 3400 writes/s`. */
export function parseCheckPerf(out: string): number {
  const [, text] = /Throughput(?: is| too low:) ([0-9]+) writes\/s/.exec(out) ?? [];
  if (text === undefined) throw new BenchFailure("LOAD", `etcdctl check perf printed no throughput:\n${out}`);
  return Number(text);
}

export interface EtcdLoad {
  readonly connections: number;
  readonly valueBytes: number;
  readonly keys: number;
}

export async function runEtcdBenchmark(
  program: string,
  load: EtcdLoad,
  ports: readonly number[],
  operations: number,
): Promise<Throughput> {
  const { connections, valueBytes, keys } = load;
  const words = etcdBenchmarkWords(ports, connections, valueBytes, keys, operations);
  const { code, out, err } = await runProgram(program, words);
  if (code !== 0) throw new BenchFailure("LOAD", `${program} ended with code ${code}:\n${err || out}`);
  return { operations, ...parseEtcdBenchmark(out) };
}

export async function runCheckPerf(etcdctl: string, ports: readonly number[]): Promise<Throughput> {
  const words = [`--endpoints=${endpoints(ports)}`, "check", "perf", "--load=xl"];
  // Ignore the exit code: `check perf` exits with 1 if the cluster misses its target, but the figures are still valid.
  const { out, err } = await runProgram(etcdctl, words);
  const perSecond = parseCheckPerf(`${out}${err}`);
  return { operations: perSecond * CHECK_PERF_SECONDS, perSecond, p50Ms: 0, p99Ms: 0 };
}
