/** `npm run bench -- load`: the run that the README's chart and the performance page show. */
import type { Command } from "commander";
import { BenchFailure, EXIT } from "../processes/failure.ts";
import { compactionChart, loadChart } from "../report/chart.ts";
import { loadText, summaryTable } from "../report/load-results.ts";
import { writeDocument, writeTable } from "../report/page.ts";
import { runLoad } from "../scale/load.ts";
import { deliver, wholeNumber, type CommonFlags } from "./common-flags.ts";

/** The least memory that a member accepts, and the size of YCSB's records. */
const SIZES = { memoryBytes: 512 * 2 ** 20, valueBytes: 1_000 };
const FULL = { ...SIZES, seconds: 60, keys: Math.ceil((4 * SIZES.memoryBytes) / SIZES.valueBytes) };
const QUICK = { ...SIZES, seconds: 6, keys: Math.ceil(FULL.keys / 4) };

interface LoadFlags extends CommonFlags {
  readonly keys?: number;
  readonly journalDir?: string;
  readonly write?: true;
}

export function addLoad(program: Command): void {
  program
    .command("load")
    .description(
      "measure p99 against load, with a hung member and during compactions, beside etcd (needs root; takes an hour, or ten minutes with --quick)",
    )
    .option(
      "--keys <n>",
      "number of keys (default: four times the memory; with --quick, as much as the memory)",
      wholeNumber,
    )
    .option(
      "--journal-dir <dir>",
      "also measure compactions with the journals in this directory, on another device",
    )
    .option("--write", "write the charts, docs/benchmark.json, and the tables of the documents")
    .action((_own: unknown, command: Command) => load(command.optsWithGlobals()));
}

async function load(flags: LoadFlags): Promise<void> {
  if (flags.write === true && (flags.quick ?? flags.only ?? flags.seconds ?? flags.keys) !== undefined)
    throw new BenchFailure(
      "USAGE",
      "--write needs a full run, without --quick, --only, --seconds or --keys",
      EXIT.usage,
    );
  const run = await runLoad({ ...(flags.quick === true ? QUICK : FULL), ...flags });
  deliver(run, loadText(run), flags);
  if (flags.write !== true) return;
  writeDocument("docs/benchmark.json", `${JSON.stringify(run, null, 2)}\n`);
  writeDocument("docs/benchmark.svg", loadChart(run));
  writeDocument("docs/compaction.svg", compactionChart(run));
  writeTable("load", loadText(run));
  writeTable("single-digit", summaryTable(run));
}
