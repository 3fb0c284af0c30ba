/** Multiplies the measured costs by the rates of a year, judges the totals, and formats the tables. */
import { grouped, markdownTable } from "../report/markdown.ts";
import { CONTROL, EVENTS, type YearEvent } from "./events.ts";
import { WORKLOADS, type Cost, type Workload } from "./outcomes.ts";

export interface YearRow {
  readonly regions: number;
  readonly event: string;
  readonly costs: Readonly<Record<Workload, Cost>>;
  /** The exit codes of `kvorum status` during a lasting fault. */
  readonly statusCodes: readonly number[];
  /** The date, the machine and the commit. */
  readonly run: string;
}

export const RESULTS_FILE = "docs/benchmark-year.json";
/** The numbers of regions of the two clusters. */
export const SHAPES = [1, 3];
/** The seconds of a year that five nines leave. */
const BUDGET_SECONDS = 315;

export function happensIn(regions: number, event: YearEvent): boolean {
  return regions > 1 || event.isBetweenRegions !== true;
}

/** Returns the rows of all current events in their order, with `measured` in place of the `earlier` ones. */
export function mergedRows(earlier: readonly YearRow[], measured: readonly YearRow[]): YearRow[] {
  const rows = [...measured, ...earlier];
  return SHAPES.flatMap((regions) => EVENTS.flatMap((event) => rowOf(rows, regions, event) ?? []));
}

function rowOf(rows: readonly YearRow[], regions: number, { name }: YearEvent): YearRow | undefined {
  return rows.find((row) => row.regions === regions && row.event === name);
}

function secondsPerYear(event: YearEvent, { regions, costs }: YearRow, workload: Workload): number {
  const { fixedSeconds, runningBad, runningSent } = costs[workload];
  const runningSeconds =
    "minutes" in event && runningBad > 0 ? (60 * event.minutes * runningBad) / runningSent : 0;
  return regions * event.perYear * (fixedSeconds + runningSeconds);
}

function totalOf(rows: readonly YearRow[], regions: number, workload: Workload): number {
  return EVENTS.reduce((sum, event) => {
    const row = rowOf(rows, regions, event);
    return row === undefined ? sum : sum + secondsPerYear(event, row, workload);
  }, 0);
}

function shapeName(regions: number): string {
  return regions === 1 ? "1 region" : `${regions} regions`;
}

/** Returns a sentence for each way in which the results miss the goals. */
export function missesOf(rows: readonly YearRow[]): string[] {
  const misses: string[] = [];
  for (const { regions, event, costs, statusCodes } of rows) {
    const where = `${event} (${shapeName(regions)})`;
    if (event === CONTROL && WORKLOADS.some((workload) => costs[workload].fixedSeconds > 0))
      misses.push(`${where}: requests were bad even so, which suggests that the machine is too busy.`);
    const paying = WORKLOADS.filter((workload) => costs[workload].runningBad > 0);
    if (paying.length > 0) misses.push(`${where}: the fault has a running cost under ${paying.join(", ")}.`);
    if (statusCodes.includes(0)) misses.push(`${where}: kvorum status exited with 0 during the fault.`);
  }
  for (const regions of SHAPES)
    for (const workload of WORKLOADS) {
      const total = totalOf(rows, regions, workload);
      if (total > BUDGET_SECONDS)
        misses.push(
          `A year under ${workload} (${shapeName(regions)}) costs ${grouped(total)} s, and the budget is ${BUDGET_SECONDS} s.`,
        );
    }
  return misses;
}

function secondsText(seconds: number): string {
  return seconds === 0 || seconds >= 9.95 ? grouped(seconds) : Math.max(seconds, 0.1).toFixed(1);
}

function rateText(event: YearEvent): string {
  return "minutes" in event ? `${event.perYear} × ${event.minutes} min` : String(event.perYear);
}

const COUNTED = EVENTS.filter(({ name }) => name !== CONTROL);

/** The seconds that each event costs in a year. A total appears only if all its events were measured. */
export function yearTable(rows: readonly YearRow[]): string {
  const columns = SHAPES.flatMap((regions) => WORKLOADS.map((workload) => ({ regions, workload })));
  const body = COUNTED.map((event) => [
    event.name,
    `${rateText(event)}${event.isAssumed ? " (assumed)" : ""}`,
    ...columns.map(({ regions, workload }) => {
      const row = rowOf(rows, regions, event);
      if (row === undefined) return happensIn(regions, event) ? "not run" : "";
      return secondsText(secondsPerYear(event, row, workload));
    }),
  ]);
  const totals = columns.map(({ regions, workload }) =>
    COUNTED.every((event) => !happensIn(regions, event) || rowOf(rows, regions, event) !== undefined)
      ? `**${secondsText(totalOf(rows, regions, workload))}**`
      : "not run",
  );
  const heads = columns.map(({ regions, workload }) => `\`${workload}\`, ${shapeName(regions)}`);
  return markdownTable(["Event", "A year, in each region", ...heads], 2, [
    ...body,
    ["**Seconds lost in a year**", "", ...totals],
  ]);
}

/** The measurements themselves, and the goals that they miss. */
export function costsText(rows: readonly YearRow[]): string {
  const body = rows.map(({ regions, event, costs, statusCodes }) => [
    event,
    String(regions),
    ...WORKLOADS.map((workload) => {
      const { fixedSeconds, runningBad, runningSent } = costs[workload];
      return `${secondsText(fixedSeconds)} s${runningSent === 0 ? "" : `, ${runningBad} of ${runningSent}`}`;
    }),
    statusCodes.join(" "),
  ]);
  const heads = [
    "event",
    "regions",
    ...WORKLOADS.map((workload) => `\`${workload}\``),
    "exit codes of `status`",
  ];
  const blocks = [
    ...new Set(rows.map(({ run }) => `${run}.`)),
    markdownTable(heads, 1, body),
    missesOf(rows)
      .map((miss) => `- **Missed:** ${miss}`)
      .join("\n"),
  ];
  return blocks.join("\n\n").trim();
}
