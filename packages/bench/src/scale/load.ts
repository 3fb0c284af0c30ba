/** `npm run bench -- load`: p99 against load, with a hang and in overload, on more data than memory. */
import { setTimeout as pause } from "node:timers/promises";
import { FAULTY_MEMBER } from "../faults/faulty-member.ts";
import { DriverProcess } from "../open-loop/driver-process.ts";
import { without, type DriverLoad, type OpenMode } from "../open-loop/plan.ts";
import { GIVE_UP_MS, type PhaseReport } from "../open-loop/recorder.ts";
import { cpuUsOf, diskBytesOf, threadsCpuUsOf } from "../processes/cpu-time.ts";
import { BenchFailure } from "../processes/failure.ts";
import { progress } from "../processes/progress.ts";
import { RunResources } from "../processes/run-resources.ts";
import {
  COMPACTING,
  medianOf,
  STORES,
  WORKLOADS,
  type Capacity,
  type CompactionSample,
  type Curve,
  type Hang,
  type LoadResults,
  type Overload,
  type Point,
  type Sample,
  type StoreResults,
  type WarmUp,
} from "../report/load-results.ts";
import { percent } from "../report/markdown.ts";
import { chosen } from "../rounds/chosen.ts";
import { describeRun } from "../rounds/machine.ts";
import { pidsOf, type DataSize, type System } from "../systems/system.ts";
import { MB } from "./cost.ts";
import { LOAD_STORES, type LoadStore } from "./load-stores.ts";

export interface LoadOptions extends DataSize {
  /** The length of one run of a point. All other durations are multiples of it. */
  readonly seconds: number;
  /** The number of runs of each point and of the hang. */
  readonly rounds: number;
  readonly only?: readonly string[];
  readonly dir?: string;
}

/**
 * A curve begins at this rate, which doubles until the median exceeds `SATURATED_MS`. A high p99 may only be
 * due to a compaction. It is also the rate during a hang, where each store needs spare capacity to catch up.
 */
const FIRST_RATE = 250;
const SATURATED_MS = 8;
export const COMPACTION_RATE = 500;
/** The load before a measurement, as a share of its length. */
const SETTLE_SHARE = 1 / 10;
/** Few requests are in flight during the warm-up, so that the JIT compilers get their share of the cores. */
const WARM_UP = { outstanding: 8, windowsMax: 30, gainMin: 0.03, compilerShareMax: 0.03 };
/** The number of requests in flight that drives a cluster to its capacity. */
const SATURATING = 1_024;
/** Within this time of an overload, all members have begun to shed load. */
const SHEDDING_SECONDS = 5;
/** The connect guide's timeout. A client that gives up after a second reconnects before it can be shed. */
const OVERLOAD_TIMEOUT_MS = 6_000;

/** Calls `onProgress` with the results so far after each store. */
export async function runLoad(
  options: LoadOptions,
  onProgress: (run: LoadResults) => void,
): Promise<LoadResults> {
  const { keys, valueBytes, memoryBytes, seconds, rounds } = options;
  const stores: StoreResults[] = [];
  const run = { method: { keys, valueBytes, memoryBytes, seconds, rounds, rate: FIRST_RATE }, stores };
  for (const store of chosen("store", LOAD_STORES, options.only)) {
    stores.push(
      await RunResources.use(options.dir, (resources) => measureStore(resources, store, options, stores)),
    );
    onProgress(run);
  }
  return run;
}

async function measureStore(
  resources: RunResources,
  { name, isSession = false, start }: LoadStore,
  options: LoadOptions,
  earlier: readonly StoreResults[],
): Promise<StoreResults> {
  const { keys, valueBytes, seconds, rounds } = options;
  const described = describeRun(resources);
  const begin = (step: string) => progress(`${new Date().toISOString().slice(11, 19)} ${name}: ${step}`);
  begin(`loading ${keys} keys`);
  const system = await start(resources, options);
  const load = { keys, valueBytes, distribution: "zipfian", mix: "50/50", isSession } as const;
  const stage = new LoadStage(system, await DriverProcess.start(resources), load, seconds);
  begin("warming up");
  const warmUp = await stage.warmUp();
  const curves: Curve[] = [];
  for (const { name: workload, mix } of WORKLOADS) {
    begin(`workload ${workload}`);
    // The floor is measured last, and only at the rates that there is a result for.
    const points = earlier.flatMap(
      (store) => store.curves.find((each) => each.workload === workload)?.points ?? [],
    );
    const isBounded = name === STORES.floor && points.length > 0;
    const rateMax = isBounded ? Math.max(...points.map(({ perSecond }) => perSecond)) : Infinity;
    curves.push({ workload, points: await stage.curve(mix, rounds, rateMax) });
  }
  const hangs: Hang[] = [];
  while (!isSession && name !== STORES.floor && hangs.length < rounds) {
    begin("a member hangs");
    hangs.push(await stage.hang(FAULTY_MEMBER));
  }
  begin("saturating");
  const capacity = await stage.capacity();
  const overload = name === STORES.plain ? await stage.overload(capacity.perSecond) : null;
  return { name, version: system.version, ...described, warmUp, curves, hangs, capacity, overload };
}

export class LoadStage {
  readonly #system: System;
  readonly #driver: DriverProcess;
  readonly #load: DriverLoad;
  readonly #seconds: number;
  /** Each measurement draws other keys, because those of the last one are still cached. */
  #seed = 1;

  constructor(system: System, driver: DriverProcess, load: DriverLoad, seconds: number) {
    this.#system = system;
    this.#driver = driver;
    this.#load = load;
    this.#seconds = seconds;
  }

  /** Sends load until the CPU time of a request stops falling, and the JIT compilers are nearly idle. */
  async warmUp(): Promise<WarmUp> {
    const { outstanding, windowsMax, gainMin, compilerShareMax } = WARM_UP;
    const seconds = 2 * this.#seconds;
    const cpusUs: number[] = [];
    for (let isWarm = false; !isWarm && cpusUs.length < windowsMax;) {
      const meter = this.#meter();
      const { target } = this.#system;
      const report = await this.#driver.closed(target, this.#load, seconds, outstanding, ++this.#seed);
      if (report.answered <= report.errors)
        throw new BenchFailure("LOAD", `most requests of the warm-up failed (${report.firstError})`);
      const used = meter();
      const cpuUs = Math.round(used.cpuUs / report.answered);
      const compilerShare = used.compilerUs / used.cpuUs;
      isWarm = cpuUs > (1 - gainMin) * (cpusUs.at(-1) ?? Infinity) && compilerShare < compilerShareMax;
      cpusUs.push(cpuUs);
      progress(
        `  ${cpuUs} µs for each of ${report.answered} requests, ${percent(compilerShare)} in compiler threads`,
      );
    }
    return { seconds: seconds * cpusUs.length, cpusUs };
  }

  /** Each round goes through all rates, so that a slow minute spoils only one run of a point. */
  async curve(mix: DriverLoad["mix"], rounds: number, rateMax: number): Promise<Point[]> {
    const runsByRate = new Map<number, Sample[]>();
    let points: Point[] = [];
    for (let round = 1; round <= rounds; round++) {
      await this.#rest();
      points = [];
      for (let perSecond = FIRST_RATE, isSaturated = false; !isSaturated; perSecond *= 2) {
        const runs = runsByRate.get(perSecond) ?? [];
        runsByRate.set(perSecond, runs);
        // An earlier round may have ended below this rate.
        while (runs.length < round) runs.push(await this.sample(mix, perSecond));
        points.push({ perSecond, runs });
        isSaturated = medianOf(runs, "p50Ms") > SATURATED_MS || perSecond >= rateMax;
      }
    }
    return points;
  }

  /** Freezes a member for the middle half of the time. The clients use the other two. */
  async hang(index: number): Promise<Hang> {
    await this.#rest();
    const { processes, target } = this.#system;
    const quarter = Math.ceil(this.#seconds / 2);
    const mode = { perSecond: FIRST_RATE, seconds: 4 * quarter, phase: "before", seed: ++this.#seed };
    const running = this.#driver.open(without(target, index), this.#load, mode);
    await this.#driver.hasBegun();
    await pause(1000 * quarter);
    this.#driver.mark("hung");
    processes[index]?.signal("SIGSTOP");
    await pause(2000 * quarter);
    this.#driver.mark("resumed");
    processes[index]?.signal("SIGCONT");
    const { phases, seconds } = await running;
    await this.#system.isFullyUp();
    const [beforeMs = 0, hungMs = 0, resumedMs = 0] = phases.map(({ ofAll }) => ofAll.p99Ms);
    return {
      beforeMs,
      hungMs,
      resumedMs,
      p99sMs: seconds.map(({ answered, errors, p99Ms }) => (errors > answered / 99 ? GIVE_UP_MS : p99Ms)),
      requests: seconds.reduce((sum, { answered, errors }) => sum + answered + errors, 0),
      failed: seconds.reduce((sum, { errors }) => sum + errors, 0),
    };
  }

  /** Saturates the store for long enough to include flushes, and counts the compactions that follow too. */
  async capacity(): Promise<Capacity> {
    await this.#rest();
    const meter = this.#meter();
    const { target } = this.#system;
    const report = await this.#driver.closed(target, this.#load, 3 * this.#seconds, SATURATING, ++this.#seed);
    await this.#rest();
    const { cpuUs, readBytes } = meter();
    const { perSecond, answered } = report;
    return { perSecond, perCore: (1e6 * answered) / cpuUs, readKb: ratio(readBytes, 1000 * answered) };
  }

  /** Sends twice as many requests as the store's `capacity`. */
  async overload(capacity: number): Promise<Overload> {
    const seconds = this.#seconds;
    const mode = { perSecond: 2 * capacity, seconds, timeoutMs: OVERLOAD_TIMEOUT_MS };
    const phase = await this.#measure(this.#load, mode, SHEDDING_SECONDS);
    const rejected = phase.codes["OVERLOADED"] ?? 0;
    return {
      capacity,
      answered: phase.count / seconds,
      rejected: rejected / seconds,
      failed: (phase.errors - rejected) / seconds,
      rejectedP99Ms: phase.refusedP99Ms,
    };
  }

  /** Returns a sample for each entry of `COMPACTING`. The compactions go on until the members stop. */
  async compactions(): Promise<CompactionSample[]> {
    await this.#rest();
    const samples: CompactionSample[] = [];
    for (const members of Object.values(COMPACTING)) {
      for (const index of members) this.#system.processes[index]?.notify({ kind: "compact" });
      const meter = this.#meter();
      const sample = await this.sample("50/50", COMPACTION_RATE);
      const used = meter();
      samples.push({ ...sample, compactionCores: used.compactionUs / used.elapsedUs });
    }
    return samples;
  }

  async sample(mix: DriverLoad["mix"], perSecond: number, seconds = this.#seconds): Promise<Sample> {
    // Reading the totals of all threads would disturb the measured phase, so the usage includes the settling.
    let meter = this.#meter();
    const phase = await this.#measure(
      { ...this.#load, mix },
      { perSecond, seconds },
      SETTLE_SHARE * seconds,
      () => {
        meter = this.#meter();
      },
    );
    const used = meter();
    const sample = {
      ...phase.ofAll,
      failed: phase.errors,
      cpuUs: Math.round(ratio(used.cpuUs, (1 + SETTLE_SHARE) * phase.count)),
      compilerShare: ratio(used.compilerUs, used.cpuUs),
      gcShare: ratio(used.gcUs, used.cpuUs),
      clientCores: ratio(used.clientUs, used.elapsedUs),
      readMb: ratio(used.readBytes, (MB * used.elapsedUs) / 1e6),
      writtenMb: ratio(used.writtenBytes, (MB * used.elapsedUs) / 1e6),
    };
    progress(`  ${perSecond}/s: ${JSON.stringify({ ...sample, ...phase.codes })}`);
    return sample;
  }

  /** Sends a constant load, and reports the `seconds` that follow `settleSeconds`. */
  async #measure(
    load: DriverLoad,
    { seconds, ...rest }: Pick<OpenMode, "perSecond" | "seconds" | "timeoutMs">,
    settleSeconds: number,
    onBegun?: () => void,
  ): Promise<PhaseReport> {
    const mode = { ...rest, seconds: settleSeconds + seconds, phase: "settling", seed: ++this.#seed };
    const running = this.#driver.open(this.#system.target, load, mode);
    await this.#driver.hasBegun();
    onBegun?.();
    await pause(1000 * settleSeconds);
    this.#driver.mark("measured");
    const [, phase] = (await running).phases;
    if (phase === undefined) throw new BenchFailure("LOAD", "the driver's report lacks the measured phase");
    return phase;
  }

  /** Returns a function that tells what has been used since this call. */
  #meter(): () => Usage {
    const totals = () => usageOf(pidsOf(this.#system), this.#driver.pid);
    const before = totals();
    return () => {
      const used = totals();
      for (const name of Object.keys(used) as (keyof Usage)[]) used[name] -= before[name];
      return used;
    };
  }

  /**
   * Waits for the compactions that a full load has left behind, because a lower rate would not have caused
   * them.
   */
  async #rest(): Promise<void> {
    for (let waited = 0, isBusy = true; isBusy && waited < 6 * this.#seconds; waited++) {
      const meter = this.#meter();
      await pause(1000);
      const used = meter();
      isBusy = used.writtenBytes > MB || used.cpuUs > used.elapsedUs / 2;
    }
  }
}

/** The totals so far. All but the time and `clientUs` are those of the servers together. */
function usageOf(pids: readonly number[], clientPid: number) {
  return {
    elapsedUs: 1000 * performance.now(),
    clientUs: cpuUsOf([clientPid]),
    cpuUs: cpuUsOf(pids),
    compactionUs: threadsCpuUsOf(pids, /\(rocksdb:low/),
    compilerUs: threadsCpuUsOf(pids, /\((C[12] Compiler|V8Worker)/),
    gcUs: threadsCpuUsOf(pids, /\((GC|VM) Thread/),
    readBytes: diskBytesOf(pids, "read"),
    writtenBytes: diskBytesOf(pids, "write"),
  };
}

type Usage = ReturnType<typeof usageOf>;

/** A quotient with three decimal places. */
function ratio(over: number, under: number): number {
  return Math.round((1000 * over) / Math.max(1, under)) / 1000;
}
