/** Measures one store during one round of `npm run bench -- evidence`. */
import { WAITING_SECONDS } from "../faults/overload.ts";
import { runScenario, FAULTY_MEMBER } from "../faults/scenario.ts";
import type { DriverProcess } from "../open-loop/driver-process.ts";
import type { Flood, FloodReport } from "../open-loop/flood.ts";
import { without, type DriverLoad } from "../open-loop/plan.ts";
import { errorCounts, type PhaseReport } from "../open-loop/recorder.ts";
import { cpuUsOf, threadsCpuUsOf } from "../processes/cpu-time.ts";
import { BenchFailure } from "../processes/failure.ts";
import { untilIdle } from "../processes/waiting.ts";
import { LATENCY_TABLE } from "../systems/cql-client.ts";
import { pidsOf, type System } from "../systems/system.ts";

export interface StoreMeasurementDeps {
  readonly driver: DriverProcess;
  readonly load: DriverLoad;
  /** The request rate at which latencies are measured. */
  readonly perSecond: number;
  /** Length of the steady phase and of a hang. A window of throughput is half as long. */
  readonly seconds: number;
}

export interface Speed {
  readonly perSecond: number;
  readonly failed: number;
  /** CPU time for one request, of all servers and of the client. */
  readonly serverUs: number;
  readonly clientUs: number;
}

/** Percentiles in which a failed request counts as `GIVE_UP_MS`. */
export interface Latency {
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly requests: number;
  readonly failed: number;
  readonly codes: PhaseReport["codes"];
}

export interface StoreMeasurement {
  readonly writes: Speed;
  readonly reads: Speed;
  readonly steady: Latency;
  /** While a member hangs: a follower in etcd, and a master in Redis Cluster. */
  readonly hang: Latency;
  /** While the leader hangs, for etcd only. */
  readonly leaderHang?: Latency;
  /** Fraction of the servers' CPU time that Java's JIT compilers used during `writes`. */
  readonly compilersShare: number;
}

export interface Overload extends FloodReport {
  /** Requests per second that the cluster answered in a closed loop just before. */
  readonly capacity: number;
}

const BATCHES = { connections: 24, batch: 40 };
/** The closed loop whose throughput is the capacity. */
export const SATURATING = { ...BATCHES, depth: BATCHES.batch };

/** The load continues for at least this long after a hang, and before the hang of a leader. */
const MARGIN_SECONDS = 0.25;
/** How long an overload is measured, once load shedding has had time to begin. */
const OVERLOAD_SECONDS = 2;
/** After a minute or two without load, members that share two cores take about five seconds to regain their full throughput. */
const RAMP_UP_SECONDS = 7;
const COMPILER_THREADS = /\(C[12] Compiler/;

export async function measureStore(system: System, deps: StoreMeasurementDeps): Promise<StoreMeasurement> {
  await system.isFullyUp?.();
  // Reads come first: they leave no work behind, and a store that was paused is fully awake before latencies are taken.
  const reads = await speedOf(system, "reads", deps);
  const leader = await system.leader?.();
  const { steady, hang } = await hangOne(
    system,
    leader === FAULTY_MEMBER ? 0 : FAULTY_MEMBER,
    deps.seconds,
    deps,
  );
  // Ask again, because a follower that wakes up may cause an election.
  const ofLeader =
    system.leader === undefined
      ? {}
      : { leaderHang: (await hangOne(system, await system.leader(), MARGIN_SECONDS, deps)).hang };
  await rest(system);
  const compilers = watchCompilers(system);
  const writes = await speedOf(system, "writes", deps);
  const compilersShare = compilers();
  await rest(system);
  return { writes, reads, steady, hang, ...ofLeader, compilersShare };
}

/** Measures the capacity with many requests in flight, then sends twice as much. */
export async function overload(system: System, flood: Flood, seconds: number): Promise<Overload> {
  const { goodPerSecond, latePerSecond } = await flood.run(
    system.target.ports,
    SATURATING,
    RAMP_UP_SECONDS,
    seconds / 2,
  );
  const capacity = goodPerSecond + latePerSecond;
  if (capacity === 0) throw new BenchFailure("LOAD", `${system.name} served no request of a closed loop`);
  const shape = { ...BATCHES, perSecond: 2 * capacity };
  const report = await flood.run(system.target.ports, shape, WAITING_SECONDS, OVERLOAD_SECONDS);
  await rest(system);
  return { capacity, ...report };
}

/** Waits for background work to finish, so that it does not affect the next measurement. A system that is never idle is paused instead. */
async function rest(system: System): Promise<void> {
  if (system.isBusyWhenIdle !== true)
    await untilIdle(() => cpuUsOf(pidsOf(system)), { pollMs: 250, mostMs: 1000 });
}

async function speedOf(
  system: System,
  mix: "reads" | "writes",
  { driver, load, seconds }: StoreMeasurementDeps,
): Promise<Speed> {
  const serversUs = cpuUsOf(pidsOf(system));
  const clientUs = cpuUsOf([driver.pid]);
  const { answered, errors, firstError, perSecond } = await driver.closed(
    system.target,
    { ...load, mix },
    seconds / 2,
  );
  if (answered === 0) throw new BenchFailure("LOAD", `all ${mix} of ${system.name} failed (${firstError})`);
  return {
    perSecond,
    failed: errors,
    serverUs: (cpuUsOf(pidsOf(system)) - serversUs) / answered,
    clientUs: (cpuUsOf([driver.pid]) - clientUs) / answered,
  };
}

async function hangOne(system: System, index: number, calmSeconds: number, deps: StoreMeasurementDeps) {
  const scenario = {
    name: "hangs",
    what: "one member is stopped (SIGSTOP)",
    inject: async () => system.processes[index]?.signal("SIGSTOP"),
    heal: async () => {
      system.processes[index]?.signal("SIGCONT");
      await system.isFullyUp?.();
    },
  };
  const target = { ...without(system.target, index), cqlTable: LATENCY_TABLE };
  const stage = { ...deps, target, calmSeconds, afterSeconds: MARGIN_SECONDS };
  const [before, during, after] = (await runScenario(scenario, stage)).phases;
  if (before === undefined || during === undefined || after === undefined)
    throw new BenchFailure("LOAD", "the driver's report lacks a phase");
  return { steady: latencyOf(before), hang: latencyOf(during, after) };
}

/** Returns a function that gives the fraction of the system's CPU time, 0 to 1, that Java's JIT compilers have used since this call. */
function watchCompilers(system: System): () => number {
  const pids = pidsOf(system);
  const allUs = cpuUsOf(pids);
  const compilersUs = threadsCpuUsOf(pids, COMPILER_THREADS);
  return () => (threadsCpuUsOf(pids, COMPILER_THREADS) - compilersUs) / (cpuUsOf(pids) - allUs);
}

/** The percentiles are those of `phase`. The counts include `later` phases, so that failures during a recovery show too. */
function latencyOf(phase: PhaseReport, ...later: PhaseReport[]): Latency {
  const phases = [phase, ...later];
  const failed = phases.reduce((sum, { errors }) => sum + errors, 0);
  const requests = phases.reduce((sum, { count }) => sum + count, failed);
  return { ...phase.ofAll, requests, failed, codes: errorCounts(phases) };
}
