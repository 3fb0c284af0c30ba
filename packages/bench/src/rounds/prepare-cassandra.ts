/**
 * Warms up Cassandra. Its JIT needs minutes of load, and throughput rises too slowly to show when it has finished, so
 * the warm-up watches the CPU time of the compiler threads.
 */
import type { CqlLoad } from "../closed-loop/cql-client.ts";
import { cpuUsOf, threadsCpuUsOf } from "../processes/cpu-time.ts";
import { BenchFailure } from "../processes/failure.ts";
import { cqlOf, pidsOf, type System } from "../systems/system.ts";

const COMPILER_THREADS = /\(C[12] Compiler/;
/** A light load comes first, because a full load leaves the JIT compilers little CPU. */
const LIGHT = { inFlight: 2, keys: 1_000 };

interface Stage {
  /** Operations of each load between two samples of the compilers' CPU use. */
  readonly operations: number;
  /** The stage ends when the JIT compilers use at most this fraction of the nodes' CPU time. */
  readonly shareMax: number;
  readonly msMax: number;
}

const LIGHT_STAGE: Stage = { operations: 1_000, shareMax: 0.1, msMax: 300_000 };
const FULL_STAGE: Stage = { operations: 10_000, shareMax: 0.05, msMax: 900_000 };

/** Writes all keys, and runs the loads until the JIT compilers are nearly idle. */
export async function prepareCassandra(
  system: System,
  loads: readonly CqlLoad[],
  onProgress: (text: string) => void,
): Promise<void> {
  await warms(
    system,
    loads.map((load) => ({ ...load, ...LIGHT })),
    LIGHT_STAGE,
    onProgress,
  );
  if (!(await warms(system, loads, FULL_STAGE, onProgress)))
    throw new BenchFailure(
      "LOAD",
      `Cassandra still compiles after ${FULL_STAGE.msMax / 1000} s of full load`,
    );
}

/** Returns a function that gives the fraction of the system's CPU time, 0 to 1, that Java's JIT compilers have used since this call. */
export function watchCompilers(system: System): () => number {
  const pids = pidsOf(system);
  const allUs = cpuUsOf(pids);
  const compilersUs = threadsCpuUsOf(pids, COMPILER_THREADS);
  return () => (threadsCpuUsOf(pids, COMPILER_THREADS) - compilersUs) / (cpuUsOf(pids) - allUs);
}

/** Runs one warm-up stage. Returns false if the compilers are still busy after `msMax`. */
async function warms(
  system: System,
  loads: readonly CqlLoad[],
  { operations, shareMax, msMax }: Stage,
  onProgress: (text: string) => void,
): Promise<boolean> {
  const [first] = loads;
  if (first === undefined) return true;
  const cql = cqlOf(system);
  onProgress(`fill: cassandra, ${first.keys} keys`);
  await cql.writeAll(first);
  const untilMs = performance.now() + msMax;
  while (performance.now() < untilMs) {
    const compilers = watchCompilers(system);
    for (const load of loads) await cql.run(load, operations);
    const share = compilers();
    onProgress(`warm-up: cassandra: compilers use ${(100 * share).toFixed(0)} % of its CPU`);
    if (share <= shareMax) return true;
  }
  return false;
}
