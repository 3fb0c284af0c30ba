/** `npm run bench`: starts all systems, measures them in interleaved rounds, and stops them. */
import { BenchFailure } from "../processes/failure.ts";
import type { EtcdPrograms } from "../systems/etcd.ts";
import type { Ground, SystemName } from "../systems/system.ts";
import { versionsOf, withSystems } from "../systems/start.ts";
import { firstLineOf } from "../processes/run-program.ts";
import { describeMachine, type Machine } from "../rounds/machine.ts";
import { runRounds, type LeftOut, type Measured } from "../rounds/interleave.ts";
import { allRows, chosenRows, DEFAULT_SIZES, pairedRows, QUICK_SIZES } from "../rounds/rows.ts";

export interface ComparisonOptions {
  readonly rounds: number;
  readonly windowSeconds: number;
  readonly isQuick: boolean;
  /** Measure only the rows whose id contains one of these strings. If empty, all rows. */
  readonly only: readonly string[];
  readonly etcd: EtcdPrograms;
  /** Name or path of etcd's load tool. */
  readonly etcdBenchmark: string;
  readonly onProgress: (text: string) => void;
}

/** The raw measurements of a comparison, with the machine and settings that produced them. */
export interface ComparisonRun {
  readonly at: Date;
  readonly machine: Machine;
  readonly versions: Readonly<Partial<Record<SystemName, string>>>;
  readonly rounds: number;
  readonly windowSeconds: number;
  readonly connections: number;
  readonly keys: number;
  readonly measured: readonly Measured[];
  readonly leftOut: readonly LeftOut[];
}

/** Runs the comparison. Systems that are not installed are skipped, and listed with the reason in `leftOut`. */
export async function runComparison(ground: Ground, options: ComparisonOptions): Promise<ComparisonRun> {
  const { rounds, windowSeconds, isQuick, only, etcd, etcdBenchmark, onProgress } = options;
  const sizes = isQuick ? QUICK_SIZES : DEFAULT_SIZES;
  const all = allRows(sizes);
  const rows =
    ground.baseline === undefined
      ? chosenRows(all, only, isQuick).filter(({ system }) => system !== "baseline")
      : chosenRows(pairedRows(all), only, false);
  if (firstLineOf("redis-benchmark", ["--version"]) === null)
    throw new BenchFailure("MISSING", "redis-benchmark not found; apt-get install redis-tools");
  // Check the help text, because unrelated programs are also called `benchmark`.
  const hasTool = firstLineOf(etcdBenchmark, ["--help"])?.includes("etcd") === true;
  const tools = { etcdBenchmark: hasTool ? etcdBenchmark : null, etcdctl: etcd.etcdctl };
  const names = rows.map(({ system }) => system);
  return withSystems(names, ground, etcd, onProgress, async ({ systems, missing }) => {
    const result = await runRounds(rows, systems, { rounds, windowSeconds, tools, onProgress });
    return {
      at: new Date(),
      machine: describeMachine(ground.work),
      versions: versionsOf(systems),
      rounds,
      windowSeconds,
      ...sizes,
      measured: result.measured,
      leftOut: [...missing.map((one) => ({ id: one.name, reason: one.missing })), ...result.leftOut],
    };
  });
}
