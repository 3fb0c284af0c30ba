/** The turn of a store in a round of `npm run bench -- evidence`. */
import { LATENCY_TABLE } from "../closed-loop/cql-client.ts";
import { STRUCK } from "../faults/scenarios.ts";
import { targetOf, type DriverProcess } from "../open-loop/driver-process.ts";
import type { Flood, FloodReport } from "../open-loop/flood.ts";
import type { DriverLoad, DriverTarget } from "../open-loop/plan.ts";
import type { PhaseReport } from "../open-loop/recorder.ts";
import { cpuUsOf } from "../processes/cpu-time.ts";
import { BenchFailure } from "../processes/failure.ts";
import { untilAtRest } from "../processes/rest.ts";
import { watchCompilers } from "../rounds/prepare-cassandra.ts";
import { pidsOf, type System } from "../systems/system.ts";
import { playScenario } from "./play-scenario.ts";

export interface TurnParts {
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

export interface Turn {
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
  /** Requests a second that the cluster answered in a closed loop just before. */
  readonly capacity: number;
}

/** The load goes on for at least this long after a hang, and before the hang of a leader. */
const MARGIN_SECONDS = 0.25;
/** A queue that grows at twice the capacity delays replies by a second after two seconds, so measure from then on. */
const OVERLOAD_SECONDS = 4.5;

export async function takeTurn(system: System, parts: TurnParts): Promise<Turn> {
  await system.isWhole?.();
  // Reads come first: they leave no work behind, and a store that was paused is fully awake before latencies are taken.
  const reads = await speedOf(system, "reads", parts);
  const leader = await system.leader?.();
  const { steady, hang } = await hangOne(system, leader === STRUCK ? 0 : STRUCK, parts.seconds, parts);
  // Ask again, because a follower that wakes up may cause an election.
  const ofLeader =
    system.leader === undefined
      ? {}
      : { leaderHang: (await hangOne(system, await system.leader(), MARGIN_SECONDS, parts)).hang };
  await rest(system);
  const compilers = watchCompilers(system);
  const writes = await speedOf(system, "writes", parts);
  const compilersShare = compilers();
  await rest(system);
  return { writes, reads, steady, hang, ...ofLeader, compilersShare };
}

/** Measures the capacity with many requests in flight, then sends twice as much. */
export async function overload(system: System, flood: Flood, seconds: number): Promise<Overload> {
  const { goodPerSecond, latePerSecond } = await flood.run(system.ports, null, seconds);
  const capacity = goodPerSecond + latePerSecond;
  if (capacity === 0) throw new BenchFailure("LOAD", `${system.name} served no request of a closed loop`);
  const report = await flood.run(system.ports, 2 * capacity, OVERLOAD_SECONDS);
  await rest(system);
  return { capacity, ...report };
}

/** Lets background work end, so that it does not count against the next measurement. A restless system is paused instead. */
async function rest(system: System): Promise<void> {
  if (system.isRestless !== true)
    await untilAtRest(() => cpuUsOf(pidsOf(system)), { lookMs: 250, mostMs: 1000 });
}

async function speedOf(
  system: System,
  mix: "reads" | "writes",
  { driver, load, seconds }: TurnParts,
): Promise<Speed> {
  const target = await targetOf(system);
  const serversUs = cpuUsOf(pidsOf(system));
  const clientUs = cpuUsOf([driver.pid]);
  const { answered, errors, firstError, perSecond } = await driver.closed(
    target,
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

async function hangOne(system: System, index: number, calmSeconds: number, { seconds, ...parts }: TurnParts) {
  const scenario = {
    name: "hangs",
    what: "one member is stopped (SIGSTOP)",
    strike: async () => system.processes[index]?.signal("SIGSTOP"),
    mend: async () => {
      system.processes[index]?.signal("SIGCONT");
      await system.isWhole?.();
    },
  };
  const target = { ...without(await targetOf(system), index), cqlTable: LATENCY_TABLE };
  const times = { phaseSeconds: seconds, calmSeconds, afterSeconds: MARGIN_SECONDS };
  const [before, during, after] = (await playScenario(scenario, null, { ...parts, target, ...times })).phases;
  if (before === undefined || during === undefined || after === undefined)
    throw new BenchFailure("LOAD", "the driver's report lacks a phase");
  return { steady: latencyOf(before), hang: latencyOf(during, after) };
}

/** Takes a member out of the clients' list. Clients of Redis Cluster have no choice: only one master serves a key. */
function without(target: DriverTarget, index: number): DriverTarget {
  if (target.slots.length > 0) return target;
  if (target.cqlHosts !== undefined) return { ...target, cqlHosts: target.cqlHosts.toSpliced(index, 1) };
  return { ...target, ports: target.ports.toSpliced(index, 1) };
}

/** The percentiles are those of `phase`. The counts include `later` phases, so that failures during a recovery show too. */
function latencyOf(phase: PhaseReport, ...later: PhaseReport[]): Latency {
  const codes: Record<string, number> = {};
  let requests = 0;
  let failed = 0;
  for (const one of [phase, ...later]) {
    requests += one.count + one.errors;
    failed += one.errors;
    for (const [code, count] of Object.entries(one.codes)) codes[code] = (codes[code] ?? 0) + count;
  }
  return { ...phase.ofAll, requests, failed, codes };
}
