/** A window is one measurement of one row: a few seconds of load, and the CPU time that the servers used for it. */
import { CHECK_PERF_SECONDS, runCheckPerf, runEtcdBenchmark } from "../closed-loop/etcd-load.ts";
import { runHttpLoad } from "../closed-loop/http-load.ts";
import { runRespLoad, type Throughput } from "../closed-loop/redis-benchmark.ts";
import { BenchFailure } from "../processes/failure.ts";
import { cqlOf, pidsOf, type System } from "../systems/system.ts";
import { cpuUsOf } from "../processes/cpu-time.ts";
import type { Row, RowLoad } from "./rows.ts";

export interface Window extends Throughput {
  /** CPU time of all server processes per operation, excluding the client. */
  readonly cpuUsPerOperation: number;
  /** CPU time of this process and its load tools per operation. */
  readonly clientCpuUsPerOperation: number;
  readonly seconds: number;
}

export interface LoadTools {
  /** Path of etcd's `benchmark` tool. If null, `etcdctl check perf` is used instead. */
  readonly etcdBenchmark: string | null;
  readonly etcdctl: string;
}

/** The kvorum command for a write that does not wait for fsync. `KEY` and `VALUE` are placeholders. */
const OS_WORDS = ["KV.PUT", "KEY", "VALUE", "DURABILITY", "os"];

/** Measures one window: runs about `operations` requests of the row's load against `system`. */
export async function measure(
  { load }: Row,
  system: System,
  operations: number,
  tools: LoadTools,
): Promise<Window> {
  const pids = pidsOf(system);
  const startMs = performance.now();
  const startUs = cpuUsOf(pids);
  const clientStartUs = cpuUsOf([process.pid]);
  const throughput = await run(load, system, operations, tools);
  const cpuUs = cpuUsOf(pids) - startUs;
  const clientUs = cpuUsOf([process.pid]) - clientStartUs;
  const seconds = (performance.now() - startMs) / 1000;
  return {
    ...throughput,
    seconds,
    cpuUsPerOperation: cpuUs / throughput.operations,
    clientCpuUsPerOperation: clientUs / throughput.operations,
  };
}

/** The minimum window length that the row's load tool imposes, or 0 if there is none. */
export function secondsMin({ load }: Row, { etcdBenchmark }: LoadTools): number {
  return load.kind === "etcd" && etcdBenchmark === null ? CHECK_PERF_SECONDS : 0;
}

function run(load: RowLoad, system: System, operations: number, tools: LoadTools): Promise<Throughput> {
  const { ports, connectWords = [] } = system;
  switch (load.kind) {
    case "resp":
      if (load.operation === "get-http") return runHttpLoad(load, system.httpPorts ?? [], operations);
      return runRespLoad(load, ports, operations, { connectWords, osWords: OS_WORDS });
    case "cql":
      return cqlOf(system).run(load, operations);
    case "etcd":
      return tools.etcdBenchmark === null
        ? runCheckPerf(tools.etcdctl, ports)
        : runEtcdBenchmark(tools.etcdBenchmark, load, ports, operations);
    case "engine":
      return runEngine(load, system, operations);
    default:
      throw new BenchFailure("LOAD", "there is no load of this kind");
  }
}

async function runEngine(
  { depth, valueBytes, keys }: Extract<RowLoad, { kind: "engine" }>,
  { processes }: System,
  operations: number,
): Promise<Throughput> {
  const [server] = processes;
  const answer = await server?.tell({ operations, depth, valueBytes, keys }, "ran");
  const seconds = answer !== undefined && "seconds" in answer ? Number(answer.seconds) : Number.NaN;
  if (!(seconds > 0)) throw new BenchFailure("LOAD", "the engine's process did not say how long it took");
  return { operations, perSecond: operations / seconds, p50Ms: 0, p99Ms: 0 };
}
