/** `npm run bench -- year`: the seconds that an application loses in a year of faults and planned work. */
import { Option, type Command } from "commander";
import { BenchFailure, EXIT } from "../processes/failure.ts";
import { requirePrograms } from "../processes/run-program.ts";
import { readDocument, writeDocument, writeTable } from "../report/page.ts";
import { chosen } from "../rounds/chosen.ts";
import { EVENTS } from "../year/events.ts";
import {
  costsText,
  happensIn,
  mergedRows,
  missesOf,
  RESULTS_FILE,
  SHAPES,
  yearTable,
  type YearRow,
} from "../year/results.ts";
import { runYear } from "../year/run-year.ts";
import { deliver, requireFullRun, type CommonFlags } from "./common-flags.ts";

interface YearFlags extends CommonFlags {
  readonly regions?: string;
  readonly write?: true;
}

const SECONDS = { full: 20, quick: 5 };

export function addYear(program: Command): void {
  const regions = new Option("--regions <n>", "measure only the cluster with this many regions");
  program
    .command("year")
    .description(
      "measure the seconds that a year of faults costs an application (needs root; takes 40 minutes)",
    )
    .addOption(regions.choices(SHAPES.map(String)))
    .option("--write", `replace the measured rows in ${RESULTS_FILE} and in the tables of the documents`)
    .action((_own: unknown, command: Command) => year(command.optsWithGlobals()));
}

async function year(flags: YearFlags): Promise<void> {
  requireFullRun(flags);
  const events = chosen("event", EVENTS, flags.only);
  const plans = SHAPES.filter((regions) => flags.regions === undefined || flags.regions === String(regions))
    .map((regions) => ({ regions, events: events.filter((event) => happensIn(regions, event)) }))
    .filter((plan) => plan.events.length > 0);
  if (plans.length === 0) throw new BenchFailure("USAGE", "these events need --regions 3", EXIT.usage);
  if (process.getuid?.() !== 0) throw new BenchFailure("MISSING", "network namespaces need root");
  requirePrograms("iproute2 nftables python3 gcc libc6-dev", "ip", "nft", "python3", "cc");
  const options = { seconds: flags.quick === true ? SECONDS.quick : SECONDS.full, ...flags };
  let rows = flags.write === true ? (JSON.parse(readDocument(RESULTS_FILE)) as YearRow[]) : [];
  // Each row is written at once, so that an interrupted run keeps what it has measured.
  const onRow = (row: YearRow): void => {
    rows = mergedRows(rows, [row]);
    if (flags.write === true) writeResults(rows);
  };
  const errors: string[] = [];
  // The clusters take turns, because together they would fill two cores.
  for (const plan of plans) errors.push(...(await runYear(plan.regions, plan.events, options, onRow)));
  deliver({ rows }, `${yearTable(rows)}\n\n${costsText(rows)}\n`, flags);
  if (errors.length > 0) throw new BenchFailure("EVENT", errors.join("\n"));
  if (missesOf(rows).length > 0) process.exitCode = EXIT.missed;
}

function writeResults(rows: readonly YearRow[]): void {
  writeDocument(RESULTS_FILE, `${JSON.stringify(rows, null, 2)}\n`);
  writeTable("year", yearTable(rows));
}
