/**
 * `npm run bench -- open-loop`: sends the same constant request rate to each store in turn, and measures latencies. The
 * rate of a mix is half of kvorum's capacity for that mix, so that all systems are measured under ordinary load.
 */
import { BenchFailure, EXIT } from "../processes/failure.ts";
import { type Ground, type Missing, type System, type SystemName } from "../systems/system.ts";
import { versionsOf, withSystems } from "../systems/start.ts";
import { DriverProcess, targetOf } from "../open-loop/driver-process.ts";
import { DISTRIBUTIONS, type Distribution } from "../open-loop/key-chooser.ts";
import { MIX_NAMES, type MixName } from "../open-loop/mix.ts";
import type { DriverLoad, DriverTarget } from "../open-loop/plan.ts";
import type { DriverReport } from "../open-loop/recorder.ts";
import { describeMachine, type Run } from "../rounds/machine.ts";
import { isChosen } from "../rounds/chosen.ts";

export interface OpenLoopOptions {
  readonly rounds: number;
  readonly windowSeconds: number;
  readonly isQuick: boolean;
  /** Measure only the stores whose name contains one of these strings. If empty, all stores. */
  readonly only: readonly string[];
  /** Request rate. If null, half of kvorum's capacity, or half of the first store's if kvorum is not measured. */
  readonly perSecond: number | null;
  readonly onProgress: (text: string) => void;
}

export interface OpenLoopRow {
  readonly system: SystemName;
  readonly mix: MixName;
  readonly distribution: Distribution;
  readonly perSecond: number;
  /** The driver's reports, one per round. */
  readonly reports: readonly DriverReport[];
}

export interface OpenLoop extends Run {
  readonly kind: "open-loop";
  readonly versions: Readonly<Record<string, string>>;
  readonly keys: number;
  readonly rows: readonly OpenLoopRow[];
  readonly missing: readonly Missing[];
}

const STORES: readonly SystemName[] = ["kvorum", "redis-cluster"];
const NO_ETCD = { etcd: "etcd", etcdctl: "etcdctl" };
const KEYS = { full: 100_000, quick: 20_000 };
const VALUE_BYTES = 256;
const HALF = 0.5;

interface Trial {
  readonly system: SystemName;
  readonly target: DriverTarget;
  readonly load: DriverLoad;
  readonly perSecond: number;
  readonly reports: DriverReport[];
}

export function runOpenLoop(ground: Ground, options: OpenLoopOptions): Promise<OpenLoop> {
  const { onProgress, only } = options;
  const stores = STORES.filter((name) => isChosen(name, only));
  return withSystems(stores, ground, NO_ETCD, onProgress, async ({ systems, missing }) => {
    const driver = await DriverProcess.start(ground.work);
    try {
      const trials = await prepare(driver, systems, options);
      await runTrials(driver, trials, options);
      return {
        kind: "open-loop",
        at: new Date().toISOString(),
        machine: describeMachine(ground.work),
        versions: versionsOf(systems),
        keys: keysOf(options),
        rows: trials.map(({ system, load, perSecond, reports }) => ({
          system,
          mix: load.mix,
          distribution: load.distribution,
          perSecond,
          reports,
        })),
        missing,
      };
    } finally {
      await driver.stop();
    }
  });
}

function keysOf({ isQuick }: OpenLoopOptions): number {
  return isQuick ? KEYS.quick : KEYS.full;
}

/** Every combination of key distribution and mix. A quick run uses each mix only once. */
function loadsOf(options: OpenLoopOptions): DriverLoad[] {
  const keys = keysOf(options);
  return DISTRIBUTIONS.flatMap((distribution) =>
    MIX_NAMES.map((mix) => ({ keys, valueBytes: VALUE_BYTES, distribution, mix })),
  ).filter(({ distribution, mix }) => !options.isQuick || (distribution === "zipfian") === (mix === "95/5"));
}

/** Fills every store and determines the request rate of every load. This also warms up JIT compilers and caches. */
async function prepare(
  driver: DriverProcess,
  systems: ReadonlyMap<SystemName, System>,
  options: OpenLoopOptions,
): Promise<Trial[]> {
  const { onProgress, windowSeconds } = options;
  const loads = loadsOf(options);
  const targets = new Map<SystemName, DriverTarget>();
  for (const name of STORES) {
    const system = systems.get(name);
    const [load] = loads;
    if (system === undefined || load === undefined) continue;
    onProgress(`fill: ${name}`);
    const target = await targetOf(system);
    await driver.fill(target, load);
    targets.set(name, target);
  }
  const [first] = targets.values();
  const reference = targets.get("kvorum") ?? first;
  if (reference === undefined)
    throw new BenchFailure("USAGE", `--only names none of ${STORES.join(", ")}`, EXIT.usage);
  const trials: Trial[] = [];
  for (const load of loads) {
    const perSecond =
      options.perSecond ??
      Math.max(1, Math.round(HALF * (await driver.capacity(reference, load, windowSeconds))));
    onProgress(`${load.mix} ${load.distribution}: ${perSecond} requests a second`);
    for (const [system, target] of targets) trials.push({ system, target, load, perSecond, reports: [] });
  }
  return trials;
}

/** Runs all trials in interleaved rounds. */
async function runTrials(
  driver: DriverProcess,
  trials: readonly Trial[],
  { rounds, windowSeconds, onProgress }: OpenLoopOptions,
): Promise<void> {
  // Round 0 is a warm-up, and its results are discarded.
  for (let round = 0; round <= rounds; round++) {
    for (const { system, target, load, perSecond, reports } of trials) {
      const mode = { kind: "open", perSecond, seconds: windowSeconds, phase: "steady" } as const;
      const report = await driver.open(target, load, mode);
      const [phase] = report.phases;
      const p99 = phase?.p99Ms.toFixed(1) ?? "";
      const where = round === 0 ? "warm-up" : `round ${round} of ${rounds}`;
      onProgress(`${where}: ${system} ${load.mix} ${load.distribution}: p99 ${p99} ms`);
      if (round > 0) reports.push(report);
    }
  }
}
