/** `npm run bench -- evidence`: compares kvorum with other stores in interleaved rounds, all under the same load driver. */
import { measureRegionLoss, type RegionLoss } from "../faults/region-outages.ts";
import { DriverProcess } from "../open-loop/driver-process.ts";
import { Flood } from "../open-loop/flood.ts";
import type { RunResources } from "../processes/run-resources.ts";
import { progress } from "../processes/progress.ts";
import { whileAwake } from "../rounds/awake.ts";
import { chosen } from "../rounds/chosen.ts";
import { describeRun, type BenchRun } from "../rounds/machine.ts";
import { startCassandra } from "../systems/cassandra.ts";
import { startEtcd } from "../systems/etcd.ts";
import { KvorumCluster } from "../systems/kvorum.ts";
import { startRedisCluster } from "../systems/redis-cluster.ts";
import type { System } from "../systems/system.ts";
import {
  overload,
  SATURATING,
  measureStore,
  type Overload,
  type StoreMeasurement,
  type StoreMeasurementDeps,
} from "./measure-store.ts";

/** The stores, in the order of the report. */
const STORES = [
  { name: "kvorum", start: (resources: RunResources): Promise<System> => KvorumCluster.start(resources) },
  { name: "cassandra", start: startCassandra },
  { name: "etcd", start: startEtcd },
  { name: "redis-cluster", start: startRedisCluster },
] as const;

export type StoreName = (typeof STORES)[number]["name"];

export interface EvidenceOptions extends Pick<StoreMeasurementDeps, "seconds"> {
  /** The request rate for measuring latency. Capped at half the throughput of the slowest store, so that every store can sustain it. */
  readonly rate: number;
  /** Selects the stores to measure in addition to kvorum. */
  readonly only?: readonly string[];
  readonly rounds: number;
  readonly keys: number;
  /** Cassandra is started first, and warmed up until this long after the start of the run. */
  readonly warmUp: number;
  /** From the fourth round on, a round is left out if it would end later than this after the start of the run. */
  readonly secondsMax: number;
}

export interface StoreResult {
  readonly name: StoreName;
  readonly version: string;
  /** The measurements of this store, one entry per round. */
  readonly turns: readonly StoreMeasurement[];
}

export interface Evidence extends BenchRun, Pick<StoreMeasurementDeps, "perSecond" | "seconds"> {
  readonly kind: "evidence";
  readonly keys: number;
  readonly valueBytes: number;
  readonly tookSeconds: number;
  /** The first is kvorum. */
  readonly stores: readonly StoreResult[];
  /** kvorum's overload in each round: with load shedding turned off, and with the default settings. */
  readonly overloads: Readonly<Record<"waiting" | "shedding", readonly Overload[]>>;
  /** Measured in the simulator, because nine members would overload a small machine. */
  readonly regionLoss: readonly RegionLoss[];
}

const VALUE_BYTES = 256;
const ROUNDS_MIN = 3;
const RATE_STEP = 50;
/** Most of Cassandra's warm-up has few requests in flight, because a full load would leave its JIT compilers little CPU. */
const LIGHT = { inFlight: 4, seconds: 8 };
/** Each warm-up ends with a trial measurement. Except for Cassandra, its phases are shortened by this factor. */
const REHEARSAL_SHARE = 1 / 3;

export async function runEvidence(resources: RunResources, options: EvidenceOptions): Promise<Evidence> {
  const { seconds, keys, only } = options;
  const wanted = chosen("store", STORES, only && ["kvorum", ...only]);
  const startMs = performance.now();
  const elapsed = (): number => (performance.now() - startMs) / 1000;
  const say = (text: string): void => progress(`${elapsed().toFixed(0)} s: ${text}`);
  const regionLoss = measureRegionLoss();
  const described = describeRun(resources);
  const driver = await DriverProcess.start(resources);
  const load = { keys, valueBytes: VALUE_BYTES, distribution: "uniform", mix: "50/50" } as const;
  const deps = { driver, load, perSecond: options.rate, seconds };
  const flood = Flood.of(load);
  const stores: StoreResult[] = [];
  const overloads = { waiting: new Array<Overload>(), shedding: new Array<Overload>() };
  /** The steps of one round. */
  const steps: { name: string; run: () => Promise<unknown> }[] = [];
  const addOverload = async (name: keyof typeof overloads, system: System): Promise<void> => {
    await overload(system, flood, seconds);
    const run = async () => overloads[name].push(await overload(system, flood, 0.8 * seconds));
    steps.push({ name: `overload, ${name}`, run });
  };
  const cassandraFirst = wanted.toSorted(
    (a, b) => Number(b.name === "cassandra") - Number(a.name === "cassandra"),
  );
  for (const { name, start } of cassandraFirst) {
    say(`start and warm-up: ${name}`);
    const system = await start(resources);
    deps.perSecond = await whileAwake(system, () =>
      warmUp(system, deps, () => elapsed() < options.warmUp, say),
    );
    const turns: StoreMeasurement[] = [];
    stores.push({ name, version: system.version, turns });
    steps.push({
      name,
      run: async () => turns.push(await whileAwake(system, () => measureStore(system, deps))),
    });
    if (name === "kvorum") await addOverload("shedding", system);
  }
  say("start and warm-up: kvorum without load shedding");
  const waiting = await KvorumCluster.start(resources, { name: "waiting", clients: { shedLoadAfterMs: 0 } });
  await driver.fill(waiting.target, load);
  await flood.run(waiting.ports, SATURATING, 0, 3 * seconds);
  await addOverload("waiting", waiting);
  await runRounds(steps, options, elapsed, say);
  return {
    kind: "evidence",
    ...described,
    tookSeconds: Math.round(elapsed()),
    perSecond: deps.perSecond,
    seconds,
    keys,
    valueBytes: VALUE_BYTES,
    stores: STORES.flatMap(({ name }) => stores.filter((store) => store.name === name)),
    overloads,
    regionLoss,
  };
}

async function runRounds(
  steps: readonly { name: string; run: () => Promise<unknown> }[],
  { rounds, secondsMax }: EvidenceOptions,
  elapsed: () => number,
  say: (text: string) => void,
): Promise<void> {
  const began = elapsed();
  for (let done = 0; done < rounds; done++) {
    if (done >= ROUNDS_MIN && elapsed() + (elapsed() - began) / done > secondsMax) return;
    // Reverse every other round, so that no store always follows the same one.
    for (const { name, run } of done % 2 === 0 ? steps : steps.toReversed()) {
      say(`round ${done + 1} of ${rounds}: ${name}`);
      await run();
    }
  }
}

/**
 * Writes all keys, and runs every kind of load, so that JIT compilers have seen it. Cassandra continues while `hasTime`. Returns a
 * rate that the store can sustain, at most `deps.perSecond`.
 */
async function warmUp(
  system: System,
  deps: StoreMeasurementDeps,
  hasTime: () => boolean,
  say: (text: string) => void,
): Promise<number> {
  const { driver, load, seconds } = deps;
  const { target } = system;
  const isCassandra = system.name === "cassandra";
  await (system.fill?.(load) ?? driver.fill(target, load));
  if (system.name === "kvorum") await driver.closed(target, load, 2 * seconds);
  let { perSecond } = deps;
  do {
    if (isCassandra) await driver.closed(target, load, LIGHT.seconds, LIGHT.inFlight);
    const capacity = (await driver.closed(target, load, seconds)).perSecond;
    perSecond = Math.min(deps.perSecond, RATE_STEP * Math.max(1, Math.floor(capacity / 2 / RATE_STEP)));
    // Java compiles code again when it meets a new kind of load, so Cassandra repeats the whole measurement, including the hang.
    const trial = { ...deps, perSecond, seconds: isCassandra ? seconds : REHEARSAL_SHARE * seconds };
    const { compilersShare } = await measureStore(system, trial);
    const compiling = isCassandra
      ? `, ${Math.round(100 * compilersShare)} % of CPU time spent compiling`
      : "";
    say(`warm-up: ${system.name}: ${Math.round(capacity)} requests a second${compiling}`);
  } while (isCassandra && hasTime());
  return perSecond;
}
