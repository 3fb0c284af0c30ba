/** `npm run bench -- evidence`: the run that the README and docs/contributing/benchmarks.md show. */
import type { Command } from "commander";
import { BenchFailure, EXIT } from "../processes/failure.ts";
import { RunResources } from "../processes/run-resources.ts";
import { chartOf } from "../report/chart.ts";
import { captionText, evidenceText } from "../report/evidence.ts";
import { writeDocument, writeTable } from "../report/page.ts";
import { runEvidence } from "../runs/run-evidence.ts";
import { deliver, seconds, wholeNumber, type CommonFlags } from "./common-flags.ts";

const FULL = { rounds: 5, seconds: 2.5, keys: 10_000, warmUp: 180 };
const QUICK = { rounds: 3, seconds: 1.5, keys: 1_000, warmUp: 0 };
const PER_SECOND = 500;
/** Leaves 25 s of the ten-minute budget for the build and for stopping the servers. */
const RUN_SECONDS_MAX = 575;
/** After five seconds Redis Cluster would replace the master that hangs, and the driver does not follow a failover. */
const HANG_SECONDS_MAX = 4;

interface EvidenceFlags extends CommonFlags {
  readonly write?: true;
  readonly rate?: number;
  readonly warmUp?: number;
}

export function addEvidence(program: Command): void {
  program
    .command("evidence")
    .description(
      "compare throughput, latency, hangs and overload with Cassandra, etcd and Redis Cluster (takes ten minutes)",
    )
    .option(
      "--write",
      "write docs/benchmark.json, docs/benchmark.svg, docs/contributing/benchmarks.md and the README's caption",
    )
    .option(
      "--rate <n>",
      `requests per second for measuring latency (default: ${PER_SECOND}); capped at half the slowest store's throughput`,
      wholeNumber,
    )
    .option(
      "--warm-up <s>",
      `time allowed for Cassandra to start and warm up (default: ${FULL.warmUp})`,
      seconds,
    )
    .action((_own: unknown, command: Command) => evidence(command.optsWithGlobals()));
}

async function evidence(flags: EvidenceFlags): Promise<void> {
  const sizes = { rate: PER_SECOND, ...(flags.quick === true ? QUICK : FULL), ...flags };
  if (sizes.seconds > HANG_SECONDS_MAX)
    throw new BenchFailure(
      "USAGE",
      `--seconds cannot exceed ${HANG_SECONDS_MAX} for this command; increase --rounds instead`,
      EXIT.usage,
    );
  const secondsMax = (flags.rounds ?? flags.warmUp) === undefined ? RUN_SECONDS_MAX : Infinity;
  const run = await RunResources.use(flags.dir, (resources) =>
    runEvidence(resources, { ...sizes, secondsMax }),
  );
  if (flags.write === true) {
    writeDocument("docs/benchmark.json", `${JSON.stringify(run, null, 2)}\n`);
    writeDocument("docs/benchmark.svg", chartOf(run));
    writeTable("evidence", evidenceText(run));
    writeTable("overview", captionText(run));
  }
  deliver(run, evidenceText(run), flags);
}
