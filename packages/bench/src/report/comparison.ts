/** The complete result of a comparison run, which is written to the JSON file and formatted as tables. */
import type { Measured, LeftOut } from "../rounds/interleave.ts";
import { DESCRIPTIONS, SYSTEM_NAMES, type SystemName } from "../systems/system.ts";
import type { ComparisonRun } from "../runs/run-comparison.ts";
import { machineLine, type Run } from "../rounds/machine.ts";
import { estimateText, grouped, markdownTable, percent } from "./markdown.ts";
import { ratiosOf, type Ratio } from "./ratios.ts";
import { summarise, type RowSummary } from "./summary.ts";

export interface Comparison extends Run {
  readonly kind: "comparison";
  readonly versions: Readonly<Partial<Record<SystemName, string>>>;
  readonly rounds: number;
  readonly windowSeconds: number;
  readonly connections: number;
  readonly keys: number;
  readonly rows: readonly RowSummary[];
  readonly ratios: readonly Ratio[];
  readonly leftOut: readonly LeftOut[];
  readonly windows: readonly Measured[];
}

export function makeComparison({ at, measured, ...parts }: ComparisonRun): Comparison {
  const rows = measured.map(summarise);
  return {
    kind: "comparison",
    at: at.toISOString(),
    ...parts,
    rows,
    ratios: ratiosOf(measured),
    windows: measured,
  };
}

function rowTable({ rows }: Comparison): string {
  return markdownTable(
    ["row", "an answer means", "per second", "spread", "CPU µs each", "client µs", "p50 ms", "p99 ms"],
    ["left", "left", "right", "right", "right", "right", "right", "right"],
    rows.map((row) => [
      row.id,
      row.promise,
      grouped(row.perSecond),
      percent(row.spread),
      row.cpuUsPerOperation.toFixed(1),
      row.clientCpuUsPerOperation.toFixed(1),
      row.p50Ms === 0 ? "" : row.p50Ms.toFixed(2),
      row.p99Ms === 0 ? "" : row.p99Ms.toFixed(2),
    ]),
  );
}

function ratioTable({ ratios }: Comparison): string {
  return markdownTable(
    ["ratio", "mean (95 % interval)", "must", "aim"],
    ["left", "right", "right", "right"],
    ratios.map(({ name, estimate, of, must, aim }) => [
      name,
      estimateText(estimate),
      must === undefined ? "" : `${of === undefined ? "≥" : "≤"} ${must}`,
      String(aim ?? ""),
    ]),
  );
}

function whoTable({ versions }: Comparison): string {
  const rows = SYSTEM_NAMES.flatMap((name) => {
    const version = versions[name];
    return version === undefined ? [] : [[name, version, DESCRIPTIONS[name]]];
  });
  return markdownTable(["who", "version", "is"], ["left", "left", "left"], rows);
}

/** Formats the comparison as Markdown. */
export function comparisonText(comparison: Comparison): string {
  const { at, machine, rounds, windowSeconds, connections, keys, leftOut } = comparison;
  const blocks = [
    `${at.slice(0, 10)}; ${machineLine(machine)}. Servers and clients share the cores. ${rounds} interleaved rounds of ${windowSeconds} s, ${connections} connections, ${grouped(keys)} keys; medians, and how far the rounds spread. A row is server/operation/bytes/depth/route; CPU is that of all its server processes.`,
    rowTable(comparison),
    ...(comparison.ratios.length === 0 ? [] : [ratioTable(comparison)]),
    whoTable(comparison),
    ...(leftOut.length === 0
      ? []
      : [leftOut.map(({ id, reason }) => `- Left out: ${id}: ${reason}`).join("\n")]),
  ];
  return `${blocks.join("\n\n")}\n`;
}
