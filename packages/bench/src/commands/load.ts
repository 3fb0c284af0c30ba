/** `npm run bench -- load`, `compaction` and `sustained`: the runs that the manual shows. */
import type { Command } from "commander";
import { BenchFailure, EXIT } from "../processes/failure.ts";
import { loadChart } from "../report/chart.ts";
import {
  combined,
  compactionSummary,
  compactionText,
  loadText,
  summaryTable,
  sustainedText,
  type LoadResults,
} from "../report/load-results.ts";
import { readDocument, writeDocument, writeTable } from "../report/page.ts";
import { runLine } from "../rounds/machine.ts";
import { runCompaction } from "../scale/compaction.ts";
import { runLoad, type LoadOptions } from "../scale/load.ts";
import { runSustained } from "../scale/sustained.ts";
import { deliver, wholeNumber, type CommonFlags } from "./common-flags.ts";

const MIB = 2 ** 20;
/** The size of YCSB's records. */
const VALUE_BYTES = 1_000;

/** A data set of `times` the memory of a member. */
function sizeOf(memoryBytes: number, times: number) {
  return { memoryBytes, valueBytes: VALUE_BYTES, keys: Math.ceil((times * memoryBytes) / VALUE_BYTES) };
}

/** Cassandra's JVM and memtables take about 1 GiB, and it needs a page cache beside them. */
const LOAD = { ...sizeOf(1536 * MIB, 3), seconds: 8, rounds: 3 };
/** The least memory that a kvorum member accepts. */
const COMPACTION = { ...sizeOf(512 * MIB, 4), seconds: 20, rounds: 1 };
const SUSTAINED = { ...sizeOf(512 * MIB, 2), seconds: 300, rounds: 1 };
const SUSTAINED_RATE = 250;
const QUICK = { keys: 500_000, seconds: 3, rounds: 1 };
const RESULTS = "docs/benchmark.json";
/** The baseline throughput of a general-purpose cloud volume, in MB/s. */
const VOLUME_SPEED = 125;

interface LoadFlags extends CommonFlags {
  readonly keys?: number;
  readonly rate?: number;
  readonly volumeSpeed?: number;
  readonly write?: true;
}

const KEYS_HELP = `number of keys (default: several times the memory; with --quick, ${QUICK.keys})`;

export function addLoad(program: Command): void {
  program
    .command("load")
    .description(
      "measure p99 against load, with a hung member and in overload, beside Cassandra (needs root; takes 45 minutes, or ten with --quick)",
    )
    .option("--keys <n>", KEYS_HELP, wholeNumber)
    .option(
      "--write",
      `write the chart, ${RESULTS}, and the tables after each store; with --only, keep the other stores`,
    )
    .action((_own: unknown, command: Command) => load(command.optsWithGlobals()));
  program
    .command("compaction")
    .description(
      "measure p99 while members compact, each on an emulated cloud volume (needs root; takes five minutes)",
    )
    .option("--keys <n>", KEYS_HELP, wholeNumber)
    .option("--volume-speed <n>", `throughput of each volume in MB/s (default: ${VOLUME_SPEED})`, wholeNumber)
    .option("--write", "write the tables of the documents")
    .action((_own: unknown, command: Command) => compaction(command.optsWithGlobals()));
  program
    .command("sustained")
    .description(
      "measure p99 over five minutes, each member on an emulated cloud volume (needs root; takes 15 minutes)",
    )
    .option("--keys <n>", KEYS_HELP, wholeNumber)
    .option("--rate <n>", `requests per second (default: ${SUSTAINED_RATE})`, wholeNumber)
    .option("--write", "write the table of the documents")
    .action((_own: unknown, command: Command) => sustained(command.optsWithGlobals()));
}

function optionsOf(flags: LoadFlags, full: LoadOptions): LoadFlags & LoadOptions {
  const { quick, rounds, seconds, keys, volumeSpeed } = flags;
  if (flags.write === true && (quick ?? rounds ?? seconds ?? keys ?? volumeSpeed) !== undefined)
    throw new BenchFailure(
      "USAGE",
      "--write needs a full run, without --quick, --rounds, --seconds, --keys or --volume-speed",
      EXIT.usage,
    );
  return { ...full, ...(quick === true ? QUICK : {}), ...flags };
}

async function compaction(flags: LoadFlags): Promise<void> {
  const run = await runCompaction({ volumeSpeed: VOLUME_SPEED, ...optionsOf(flags, COMPACTION) });
  deliver(run, compactionText(run), flags);
  if (flags.write !== true) return;
  writeTable("compaction", `${runLine(run)}.`);
  writeTable("compaction-p99", compactionSummary(run));
}

async function sustained(flags: LoadFlags): Promise<void> {
  const options = { volumeSpeed: VOLUME_SPEED, rate: SUSTAINED_RATE, ...optionsOf(flags, SUSTAINED) };
  const run = await runSustained(options);
  deliver(run, sustainedText(run), flags);
  if (flags.write === true) writeTable("sustained", sustainedText(run));
}

async function load(flags: LoadFlags): Promise<void> {
  const run = await runLoad(optionsOf(flags, LOAD), flags.write === true ? publish : () => undefined);
  deliver(run, loadText(run), flags);
}

/** Replaces the published results of the stores in `measured`. */
function publish(measured: LoadResults): void {
  const run = combined(measured, JSON.parse(readDocument(RESULTS)) as LoadResults);
  writeDocument(RESULTS, `${JSON.stringify(run, null, 2)}\n`);
  writeDocument("docs/benchmark.svg", loadChart(run));
  writeTable("load", loadText(run));
  writeTable("single-digit", summaryTable(run));
}
