/** `npm run bench -- deletes`: samples disk and memory use under a continuous stream of deletes. */
import { ADMIN_ANSWERS } from "@kvorum/server/admin-answers";
import { DriverProcess, targetOf } from "../open-loop/driver-process.ts";
import type { DriverReport } from "../open-loop/recorder.ts";
import { BenchFailure } from "../processes/failure.ts";
import { pause } from "../processes/pause.ts";
import { describeMachine, type Run } from "../rounds/machine.ts";
import { ask, askJson } from "../systems/ask.ts";
import { KvorumCluster } from "../systems/kvorum.ts";
import type { Ground } from "../systems/system.ts";
import { timeWalks, type WalkTimes } from "./time-walks.ts";

export interface DeletesOptions {
  /** Deletes per second. Writes and reads each run at the same rate. */
  readonly perSecond: number;
  readonly seconds: number;
  readonly onProgress: (text: string) => void;
}

/** Resource use at one point in time, summed over all members. */
export interface Sample {
  readonly second: number;
  readonly diskBytes: number;
  readonly residentBytes: number;
  /** Deleted records that have not been removed from disk yet. */
  readonly waiting: number;
}

export interface Deletes extends Run {
  readonly kind: "deletes";
  readonly perSecond: number;
  readonly samples: readonly Sample[];
  readonly report: DriverReport;
  /** Timings of whole-database commands on the empty database: before any write, and after the tombstones were removed. */
  readonly walks: Readonly<Record<"before" | "after", WalkTimes>>;
}

/** The key space is so large that nearly every write creates a new key. */
const KEYS = 100_000_000;
const VALUE_BYTES = 256;
const SAMPLE_MS = 60_000;
/** Time limit for removing the tombstones after the last delete. Up to `STRAGGLERS` may remain, since a few need a retry. */
const FORGETTING_MS_MAX = 900_000;
const STRAGGLERS = 100;
const LOOK_EVERY_MS = 5_000;

/** Leaves its data in `ground.work`, which the caller must remove. */
export async function runDeletes(ground: Ground, options: DeletesOptions): Promise<Deletes> {
  const { perSecond, seconds, onProgress } = options;
  const cluster = await KvorumCluster.start(ground);
  const samples: Sample[] = [];
  const before = await timeWalks(cluster.ports[0] ?? 0);
  const startMs = performance.now();
  const look = async (): Promise<Sample> => {
    const sample = await sampleOf(cluster.ports, Math.round((performance.now() - startMs) / 1000));
    samples.push(sample);
    onProgress(JSON.stringify(sample));
    return sample;
  };
  const timer = setInterval(
    () => void look().catch((error: unknown) => onProgress(String(error))),
    SAMPLE_MS,
  );
  try {
    const driver = await DriverProcess.start(ground.work);
    const load = { keys: KEYS, valueBytes: VALUE_BYTES, distribution: "uniform", mix: "discard" } as const;
    const mode = { kind: "open", perSecond: 2 * perSecond, seconds, phase: "steady" } as const;
    const report = await driver.open(await targetOf(cluster), load, mode);
    await driver.stop();
    // Empty the database: a few keys may have been written without being deleted.
    await ask(cluster.ports[0] ?? 0, "FLUSHALL");
    await untilForgotten(cluster.ports);
    await look();
    const walks = { before, after: await timeWalks(cluster.ports[0] ?? 0) };
    return {
      kind: "deletes",
      at: new Date().toISOString(),
      machine: describeMachine(ground.work),
      perSecond,
      samples,
      report,
      walks,
    };
  } finally {
    clearInterval(timer);
    await cluster.stop();
  }
}

async function untilForgotten(ports: readonly number[]): Promise<void> {
  const untilMs = performance.now() + FORGETTING_MS_MAX;
  while ((await sampleOf(ports, 0)).waiting > STRAGGLERS) {
    if (performance.now() > untilMs) throw new BenchFailure("FORGET", "deleted records do not go");
    await pause(LOOK_EVERY_MS);
  }
}

async function sampleOf(ports: readonly number[], second: number): Promise<Sample> {
  const all = await Promise.all(
    ports.map(async (port) => {
      const { data } = ADMIN_ANSWERS.STATUS.safeParse(await askJson(port, "KV.ADMIN", "STATUS"));
      if (data === undefined) throw new BenchFailure("STATUS", "a member does not tell its status");
      return data;
    }),
  );
  const sum = (of: (status: (typeof all)[number]) => number): number =>
    all.reduce((total, one) => total + of(one), 0);
  return {
    second,
    diskBytes: sum(({ process }) => process.dataBytes ?? 0),
    residentBytes: sum(({ process }) => process.residentBytes),
    waiting: sum(({ forgetting }) => forgetting.waiting),
  };
}
