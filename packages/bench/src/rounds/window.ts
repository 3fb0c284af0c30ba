/** One measurement of one row: a load of about so many seconds, and the CPU time of the servers meanwhile. */
import { CHECK_PERF_SECONDS, runCheckPerf, runEtcdBenchmark } from "../closed-loop/etcd-load.ts";
import { runRespLoad, type Throughput } from "../closed-loop/redis-benchmark.ts";
import { BenchFailure } from "../processes/failure.ts";
import { cqlOf, pidsOf, type System } from "../systems/system.ts";
import { cpuUsOf } from "../processes/cpu-time.ts";
import type { Row, RowLoad } from "./rows.ts";

export interface Window extends Throughput {
  /** Of all processes of the system, without the client's. */
  readonly cpuUsPerOperation: number;
  /** Of this process and the load tools that it ran. */
  readonly clientCpuUsPerOperation: number;
  readonly seconds: number;
}

export interface LoadTools {
  /** Path of etcd's `benchmark`, or null: `etcdctl check perf` is used. */
  readonly etcdBenchmark: string | null;
  readonly etcdctl: string;
}

/** A write of kvorum that waits for no disk. */
const OS_WORDS = ["KV.PUT", "KEY", "VALUE", "DURABILITY", "os"];

/** Runs about so many operations of the row against its system. */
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

/** A window of this row cannot be shorter, whatever is asked for; 0 where it can. */
export function secondsMin({ load }: Row, { etcdBenchmark }: LoadTools): number {
  return load.kind === "etcd" && etcdBenchmark === null ? CHECK_PERF_SECONDS : 0;
}

function run(load: RowLoad, system: System, operations: number, tools: LoadTools): Promise<Throughput> {
  const { ports, connectWords = [] } = system;
  switch (load.kind) {
    case "resp":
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
