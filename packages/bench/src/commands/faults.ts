/** `npm run bench -- faults`: latencies and errors while faults are injected into the cluster. */
import { Option, type Command } from "commander";
import { dilatedClock } from "../dilation/dilation.ts";
import { BenchFailure, EXIT } from "../processes/failure.ts";
import { RunResources } from "../processes/run-resources.ts";
import { progress } from "../processes/progress.ts";
import { faultsText, slowMemberText } from "../report/faults.ts";
import { readDocument, writeDocument, writeTable } from "../report/page.ts";
import { figuresText, mergedRows, tailText, targetsText } from "../report/tail.ts";
import { runFaults, runSlowMember } from "../runs/run-faults.ts";
import { runTail, type TailOptions, type TailRow } from "../runs/run-tail.ts";
import { deliver, seconds, wholeNumber, type CommonFlags } from "./common-flags.ts";

const QUICK = { rounds: 1, seconds: 3, keys: 20_000, warmUp: 10 };
const FULL = { rounds: 3, seconds: 10, keys: 100_000, warmUp: 10 };
const SLOW_QUICK = { ...QUICK, keys: 500, rate: 500 };
const SLOW_FULL = { ...FULL, rounds: 5, seconds: 5, keys: 10_000, warmUp: 20, rate: 500 };
const TAIL_FULL = { rounds: 5, seconds: 2, keys: 60_000, warmUp: 6, rate: 3_000, dilation: 4 };
const TAIL_QUICK = { ...TAIL_FULL, rounds: 1, keys: 20_000 };
const DILATION_MAX = 20;
const TAIL_RESULTS = "docs/benchmark-tail.json";

type Flags = CommonFlags &
  Partial<TailOptions> &
  Readonly<Partial<Record<"slowMember" | "tail" | "write", true>>>;

export function addFaults(program: Command): void {
  const tail =
    "run the tail-latency scenarios (heavy clients, bulk loaders, overload) with an emulated core for each thread";
  program
    .command("faults")
    .description(
      "measure latency and errors at half load while a member is killed, paused, restarted or slow",
    )
    .option(
      "--rate <n>",
      `requests per second (default: half the cluster's capacity; ${SLOW_FULL.rate} with --slow-member; ${TAIL_FULL.rate} with --tail)`,
      wholeNumber,
    )
    .option("--keys <n>", "number of keys in the cluster", wholeNumber)
    .option("--tls", "use TLS between members")
    .option("--slow-member", "measure how one slow member affects the clients of the other members")
    .addOption(new Option("--tail", tail).conflicts(["slowMember", "tls"]))
    .option(
      "--dilation <n>",
      `with --tail: the factor by which time is slowed down (default: ${TAIL_FULL.dilation}); with 1, members share the real cores and disk`,
      wholeNumber,
    )
    .option(
      "--write",
      `with --tail: replace the measured rows in docs/contributing/benchmarks.md and ${TAIL_RESULTS}`,
    )
    .option("--warm-up <s>", "warm-up time for members, at startup and after each restart", seconds)
    .action((_own: unknown, command: Command) => {
      const flags = command.optsWithGlobals<Flags>();
      return flags.tail === true ? measureTail(flags) : measureFaults(flags);
    });
}

async function measureFaults(flags: Flags): Promise<void> {
  const misplaced = (["dilation", "baseline", "write"] as const).find((flag) => flags[flag] !== undefined);
  if (misplaced !== undefined) throw new BenchFailure("USAGE", `--${misplaced} needs --tail`, EXIT.usage);
  const { quick, full, measure, format } =
    flags.slowMember === true
      ? { quick: SLOW_QUICK, full: SLOW_FULL, measure: runSlowMember, format: slowMemberText }
      : { quick: QUICK, full: FULL, measure: runFaults, format: faultsText };
  const options = { ...(flags.quick === true ? quick : full), ...flags };
  const run = await RunResources.use(flags.dir, (resources) => measure(resources, options));
  deliver(run, format(run), flags);
}

async function measureTail(flags: Flags): Promise<void> {
  const options = { ...(flags.quick === true ? TAIL_QUICK : TAIL_FULL), ...flags };
  if (options.dilation > DILATION_MAX)
    throw new BenchFailure("USAGE", `--dilation cannot exceed ${DILATION_MAX}`, EXIT.usage);
  const isDilated = options.dilation > 1;
  const clock = await dilatedClock(isDilated);
  if (clock === null) return;
  const rows: TailRow[] = [];
  try {
    await runTail(clock, options, {
      onRound: (title, figures) => progress(`${title}: ${figuresText([figures])}`),
      onRow: (row) => {
        rows.push(row);
        if (flags.write === true) writeRows(isDilated ? "own-cores" : "shared-cores", [row]);
      },
    });
  } finally {
    const targets = isDilated ? `\n${targetsText(rows)}\n` : "";
    if (rows.length > 0) deliver({ rows }, `${tailText(rows)}\n${targets}`, flags);
  }
}

function writeRows(table: "own-cores" | "shared-cores", measured: readonly TailRow[]): void {
  const results = JSON.parse(readDocument(TAIL_RESULTS)) as Record<typeof table, TailRow[]>;
  results[table] = mergedRows(results[table], measured);
  writeDocument(TAIL_RESULTS, `${JSON.stringify(results, null, 2)}\n`);
  writeTable(table, tailText(results[table]));
}
