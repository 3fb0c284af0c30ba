/** `npm run bench`: compares kvorum with other stores, or with another commit. */
import type { Command } from "commander";
import type { ExitCode } from "../processes/failure.ts";
import { comparisonText, makeComparison } from "../report/comparison.ts";
import { runComparison } from "../runs/run-comparison.ts";
import { another, deliver, onGround, progress, type CommonFlags } from "./common-flags.ts";

const QUICK = { rounds: 3, seconds: 1.5 };
const FULL = { rounds: 5, seconds: 3 };
/** Sizes for `--baseline`. The speed of a shared machine changes within seconds, so use many short measurement windows. */
const PAIRED = { rounds: 15, seconds: 1 };

interface CompareFlags extends CommonFlags {
  readonly baseline?: string;
  readonly etcd: string;
  readonly etcdctl: string;
  readonly etcdBenchmark: string;
}

/** Registers the comparison as the default action, which runs when no subcommand is given. */
export function addCompare(program: Command, done: (code: ExitCode) => void): void {
  program
    .option("--only <row>", "only rows or stores whose name contains this; may be repeated", another)
    .option("--baseline <dir>", "compare with this built checkout of another commit, not with other stores")
    .option("--etcd <path>", "etcd's server", "etcd")
    .option("--etcdctl <path>", "etcd's command line", "etcdctl")
    .option(
      "--etcd-benchmark <path>",
      "etcd's load tool; where it is missing, etcdctl check perf",
      "benchmark",
    )
    .action(async (flags: CompareFlags) => done(await compare(flags)));
}

async function compare(flags: CompareFlags): Promise<ExitCode> {
  const isPaired = flags.baseline !== undefined;
  const full = isPaired ? PAIRED : FULL;
  const sizes = flags.quick === true ? QUICK : full;
  const run = await onGround(flags, (ground) =>
    runComparison(
      { ...ground, baseline: flags.baseline },
      {
        rounds: flags.rounds ?? sizes.rounds,
        windowSeconds: flags.seconds ?? sizes.seconds,
        isQuick: flags.quick === true,
        only: flags.only ?? [],
        etcd: { etcd: flags.etcd, etcdctl: flags.etcdctl },
        etcdBenchmark: flags.etcdBenchmark,
        onProgress: progress,
      },
    ),
  );
  const comparison = makeComparison(run);
  return deliver(comparison, comparisonText(comparison), flags);
}
