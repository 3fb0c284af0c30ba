/**
 * `npm run bench -- regions`: measures latencies in one region while a second region is near, far away, cut off, and catching up.
 */
import { DriverProcess } from "../open-loop/driver-process.ts";
import type { DriverTarget } from "../open-loop/plan.ts";
import type { DriverReport } from "../open-loop/recorder.ts";
import { pause } from "../processes/pause.ts";
import { describeMachine, type Run } from "../rounds/machine.ts";
import { type Backlog, FarRegions } from "../systems/far-regions.ts";
import type { Ground } from "../systems/system.ts";

export interface RegionsOptions {
  readonly rounds: number;
  readonly windowSeconds: number;
  readonly perSecond: number;
  /** How many keys are written while a region is cut off. */
  readonly keys: number;
  /** Directory for the data of the remote region. If null, the run's work directory is used. */
  readonly farDir: string | null;
  readonly onProgress: (text: string) => void;
}

export interface Distance {
  /** Round-trip time between the regions. */
  readonly latencyMs: number;
  /** The driver's reports, one per round. */
  readonly reports: readonly DriverReport[];
}

export interface Outage {
  readonly keys: number;
  /** The backlog for the remote region before the outage (`before`), and after all keys were written (`owed`). */
  readonly before: Backlog;
  readonly owed: Backlog;
  /** Time from restoring the link until the backlog had been delivered. */
  readonly drainSeconds: number;
  /** The driver's report, with the phases "cut", "drain" and "level" (back in sync). */
  readonly report: DriverReport;
}

export interface Regions extends Run {
  readonly kind: "regions";
  readonly perSecond: number;
  readonly valueBytes: number;
  readonly farDir: string | null;
  readonly distances: readonly Distance[];
  readonly outage: Outage;
}

const LATENCIES_MS = [0, 50, 200];
const OUTAGE_LATENCY_MS = 80;
const LOAD = { keys: 10_000, valueBytes: 256, distribution: "uniform", mix: "50/50" } as const;
const CONNECTIONS_OF_EACH = 20;
const WARM_UP_SECONDS = 3;
/** Nominal length of the load, longer than any outage. `driver.finish()` ends it earlier. */
const RUN_SECONDS_MAX = 3600;
/** The backlog counts as drained at this many keys, since the steady load always has some writes in transit. */
const OWED_MAX = 1_000;

/** Leaves its data in `ground.work`, which the caller must remove. */
export async function runRegions(ground: Ground, options: RegionsOptions): Promise<Regions> {
  const { rounds, windowSeconds, perSecond, keys, farDir, onProgress } = options;
  const withRegions = withRegionsOn(ground, farDir);
  const driver = await DriverProcess.start(ground.work);
  try {
    const distances = LATENCIES_MS.map((latencyMs) => ({ latencyMs, reports: new Array<DriverReport>() }));
    for (let round = 1; round <= rounds; round++)
      for (const { latencyMs, reports } of distances) {
        onProgress(`round ${round} of ${rounds}: ${latencyMs} ms apart`);
        reports.push(
          await withRegions(latencyMs, `regions-${round}-${latencyMs}`, async (regions) => {
            const target = targetOf(regions);
            await driver.fill(target, LOAD);
            await driver.open(target, LOAD, {
              kind: "open",
              perSecond,
              seconds: WARM_UP_SECONDS,
              phase: "warm",
            });
            return driver.open(target, LOAD, {
              kind: "open",
              perSecond,
              seconds: windowSeconds,
              phase: "steady",
            });
          }),
        );
      }
    onProgress(`an outage in which ${keys} keys are written`);
    const outage = await withRegions(OUTAGE_LATENCY_MS, "outage", (regions) =>
      runOutage(regions, driver, options),
    );
    return {
      kind: "regions",
      at: new Date().toISOString(),
      machine: describeMachine(ground.work),
      perSecond,
      valueBytes: LOAD.valueBytes,
      farDir,
      distances,
      outage,
    };
  } finally {
    await driver.stop();
  }
}

export function targetOf({ ports }: FarRegions): DriverTarget {
  return { ports, slots: [], connectionsOfEach: CONNECTIONS_OF_EACH };
}

function withRegionsOn(ground: Ground, farDir: string | null) {
  return async <T>(latencyMs: number, name: string, use: (regions: FarRegions) => Promise<T>): Promise<T> => {
    const regions = await FarRegions.start(ground, latencyMs, farDir, name);
    try {
      return await use(regions);
    } finally {
      await regions.stop();
    }
  };
}

async function runOutage(
  regions: FarRegions,
  driver: DriverProcess,
  { keys, perSecond, windowSeconds, onProgress }: RegionsOptions,
): Promise<Outage> {
  const load = { ...LOAD, keys };
  const target = targetOf(regions);
  const before = await regions.backlog();
  await regions.cut();
  await driver.fill(target, load);
  const owed = await regions.backlog();
  onProgress(`${owed.keys} keys are owed`);
  const mode = { kind: "open", perSecond, seconds: RUN_SECONDS_MAX, phase: "cut" } as const;
  const report = driver.open(target, load, mode);
  // Avoid an unhandled rejection if a step below throws before the report is awaited.
  report.catch(() => undefined);
  await pause(windowSeconds * 1000);
  driver.mark("drain");
  const healedMs = performance.now();
  await regions.heal();
  await regions.untilOwed(OWED_MAX);
  const drainSeconds = (performance.now() - healedMs) / 1000;
  driver.mark("level");
  await pause(windowSeconds * 1000);
  driver.finish();
  return { keys, before, owed, drainSeconds, report: await report };
}
