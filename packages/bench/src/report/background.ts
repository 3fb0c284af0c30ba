/** Formats the table that compares latencies with background work on and off. */
import { median, pairedRatio } from "../rounds/statistics.ts";
import type { Faults } from "../runs/run-faults.ts";
import { summarisePhases } from "./faults.ts";
import { machineLine } from "../rounds/machine.ts";
import { estimateText, grouped, markdownTable } from "./markdown.ts";

export type Mode = "on" | "off";

export interface BackgroundRun {
  readonly kind: "background";
  /** The runs, alternating between on and off. Each used a fresh cluster. */
  readonly runs: readonly { readonly mode: Mode; readonly faults: Faults }[];
}

const MODES: readonly Mode[] = ["on", "off"];
const PHASES = [
  { phase: "before", words: "three members" },
  { phase: "during", words: "one is dead" },
  { phase: "after", words: "it comes back" },
];

/** A phase's p99 in each round. */
function p99sOf(run: BackgroundRun, mode: Mode, phase: string): number[] {
  const rows = run.runs.filter((one) => one.mode === mode).flatMap(({ faults }) => faults.rows);
  return rows.flatMap(summarisePhases).flatMap((row) => (row.phase === phase ? [row.p99Ms] : []));
}

export function backgroundText(run: BackgroundRun): string {
  const [first] = run.runs;
  if (first === undefined) return "";
  const { at, machine, perSecond, keys } = first.faults;
  const rows = PHASES.map(({ phase, words }) => {
    const [on = [], off = []] = MODES.map((mode) => p99sOf(run, mode, phase));
    return [words, median(on).toFixed(2), median(off).toFixed(2), estimateText(pairedRatio(on, off))];
  });
  const blocks = [
    `${at.slice(0, 10)}; ${machineLine(machine)}. ${grouped(perSecond)} requests a second (80 % of capacity), half of them writes, zipfian over ${grouped(keys)} keys. p99 from the intended start, ms; medians of ${run.runs.length / 2} rounds.`,
    markdownTable(
      ["phase", "background on", "off", "on ÷ off (95 % interval)"],
      ["left", "right", "right", "right"],
      rows,
    ),
  ];
  return `${blocks.join("\n\n")}\n`;
}
