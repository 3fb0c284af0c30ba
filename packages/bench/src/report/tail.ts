/** Formats the results of `npm run bench -- faults --tail`. */
import { TAIL_SCENARIOS } from "../faults/tail-scenarios.ts";
import { FIGURES, type Figure, type Figures } from "../faults/tail.ts";
import { runLine } from "../rounds/machine.ts";
import { median } from "../rounds/statistics.ts";
import type { TailRow } from "../runs/run-tail.ts";
import { grouped, markdownTable, rounded } from "./markdown.ts";

const ALL = Object.keys(FIGURES) as Figure[];
const TARGETS = new Map(TAIL_SCENARIOS.map(({ name, targets }) => [name, targets]));
const STALLS: readonly Figure[] = ["stalledPercent", "stallMs"];

/** A row goes into the first table whose first figure it has. Its figures in `also` share one column. */
const TABLES: readonly { title: string; columns: readonly [Figure, ...Figure[]]; also: readonly Figure[] }[] =
  [
    {
      title: "light-client latency",
      columns: ["p99Ms", "failed", "turnMs"],
      also: ["heavyPerSecond"],
    },
    {
      title: "load above the capacity",
      columns: ["goodputPercent", "latePercent", "refusedPercent"],
      also: ["capacity"],
    },
    { title: "measured in real time", columns: ["failed"], also: ["cpuUs", "seconds"] },
  ];

function numberText(value: number | undefined): string {
  if (value === undefined) return "";
  return Number.isInteger(value) ? grouped(value) : rounded(value);
}

function valuesOf(rounds: readonly Figures[], figure: Figure): number[] {
  return rounds.flatMap((round) => round[figure] ?? []);
}

/** The median of the rounds. A median would hide failures in a minority of the rounds, so failures use the sum or the worst value. */
function summaryOf(rounds: readonly Figures[], figure: Figure): number | undefined {
  const values = valuesOf(rounds, figure);
  if (values.length === 0) return undefined;
  if (figure === "failed") return values.reduce((sum, value) => sum + value, 0);
  return figure === "heavyRefused" ? Math.max(...values) : median(values);
}

/** The median of the ratios to the baseline within each round. */
function ratioOf({ rounds, baseline }: TailRow, figure: Figure): number | undefined {
  const ratios = rounds.map(
    (round, index) => (round[figure] ?? NaN) / (baseline?.rounds[index]?.[figure] ?? NaN),
  );
  return ratios.every(Number.isFinite) ? median(ratios) : undefined;
}

/** Such as `p99 ms: 2.5; failed: 0`. */
export function figuresText(rounds: readonly Figures[], figures: readonly Figure[] = ALL): string {
  return figures
    .filter((figure) => valuesOf(rounds, figure).length > 0)
    .map((figure) => `${FIGURES[figure]}: ${numberText(summaryOf(rounds, figure))}`)
    .join("; ");
}

function methodOf(row: TailRow): string {
  const cores = row.dilation === 1 ? "No time dilation" : `Time dilation factor ${row.dilation}`;
  const rounds = row.rounds.length === 1 ? "a single round" : `medians of ${row.rounds.length} rounds`;
  const paired = row.baseline === undefined ? "" : `, baseline commit ${row.baseline.commit}`;
  return `${cores}, ${rounds}${paired}; ${grouped(row.keys)} keys, \`--rate ${row.rate} --seconds ${row.seconds}\``;
}

/** Rows with equal keys count as one run. */
function keyOf(row: TailRow): string {
  return [row.machine.cpu, row.machine.cores, row.machine.commit, methodOf(row)].join();
}

/** The tables, and a numbered list of the runs from which their rows come. */
export function tailText(rows: readonly TailRow[]): string {
  const runs = new Map(rows.map((row) => [keyOf(row), `${methodOf(row)}. ${runLine(row)}.`]));
  const tableOf = ({ rounds }: TailRow) =>
    TABLES.find(({ columns }) => valuesOf(rounds, columns[0]).length > 0);
  const tables = TABLES.flatMap((table) => {
    const figures = [...table.columns, ...STALLS];
    const lines = rows
      .filter((row) => tableOf(row) === table)
      .map((row) => [
        row.name,
        figuresText(row.rounds, table.also),
        ...figures.map((figure) => {
          const before = numberText(summaryOf(row.baseline?.rounds ?? [], figure));
          return numberText(summaryOf(row.rounds, figure)) + (before === "" ? "" : ` (${before})`);
        }),
        String([...runs.keys()].indexOf(keyOf(row)) + 1),
      ]);
    const head = [table.title, "details", ...figures.map((figure) => FIGURES[figure]), "run"];
    return lines.length === 0 ? [] : markdownTable(head, 2, lines);
  });
  const brackets = rows.some(({ baseline }) => baseline !== undefined)
    ? ["Values in parentheses are the results of the baseline commit, measured in the same run."]
    : [];
  const list = [...runs.values()].map((text, index) => `${index + 1}. ${text}`).join("\n");
  return [...tables, ...brackets, list].join("\n\n");
}

/** A line for each target of each row, with its verdict. */
export function targetsText(rows: readonly TailRow[]): string {
  const lines = rows.flatMap((row) =>
    ALL.flatMap((figure) =>
      (["atMost", "atLeast", "ofBaseline"] as const).flatMap((kind) => {
        const bound = TARGETS.get(row.name)?.[kind]?.[figure];
        if (bound === undefined) return [];
        const own = summaryOf(row.rounds, figure);
        const ratio = ratioOf(row, figure);
        const judged = kind === "ofBaseline" ? ratio : own;
        const target = { atMost: `≤ ${bound}`, atLeast: `≥ ${bound}`, ofBaseline: `ratio ≤ ${bound}` }[kind];
        let verdict = "not measured";
        if (judged !== undefined)
          verdict = (kind === "atLeast" ? judged >= bound : judged <= bound) ? "met" : "MISSED";
        const numbers = [own, summaryOf(row.baseline?.rounds ?? [], figure), ratio].map(numberText);
        const rounds = valuesOf(row.rounds, figure).map(numberText).join("; ");
        return [[row.name, FIGURES[figure], target, verdict, ...numbers, rounds]];
      }),
    ),
  );
  return markdownTable(
    ["scenario", "metric", "target", "status", "result", "baseline", "ratio", "rounds"],
    4,
    lines,
  );
}

/** Replaces the rows that were measured again, and keeps the others, in the order of the scenarios. */
export function mergedRows(kept: readonly TailRow[], measured: readonly TailRow[]): TailRow[] {
  return [...TARGETS.keys()].flatMap((name) => [...measured, ...kept].find((row) => row.name === name) ?? []);
}
