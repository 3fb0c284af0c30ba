/** Formats the report on how a remote region affects the latency of local clients. */
import type { PhaseReport } from "../open-loop/recorder.ts";
import { machineLine } from "../rounds/machine.ts";
import { median, spread } from "../rounds/statistics.ts";
import type { Outage, Regions } from "../runs/run-regions.ts";
import { grouped, markdownTable, percent } from "./markdown.ts";

const MB = 1e6;

export function regionsText({
  at,
  machine,
  perSecond,
  valueBytes,
  farDir,
  distances,
  outage,
}: Regions): string {
  const disk = farDir === null ? "" : ` Its data is in ${farDir}.`;
  const rows = distances.map(({ latencyMs, reports }) => {
    const steady = reports.flatMap(({ phases }) => phases.slice(0, 1));
    const tails = steady.map(({ p99Ms }) => p99Ms);
    return [
      grouped(latencyMs),
      median(steady.map(({ p50Ms }) => p50Ms)).toFixed(2),
      median(tails).toFixed(2),
      percent(spread(tails)),
      grouped(steady.reduce((sum, { errors }) => sum + errors, 0)),
    ];
  });
  return [
    `${at.slice(0, 10)}; ${machineLine(machine)}. All members share these cores; those of the other region get what is left of them.${disk}`,
    `Two regions of three members, ${grouped(perSecond)} requests a second in one of them, half of them writes of ${grouped(valueBytes)} bytes:`,
    markdownTable(
      ["round trip, ms", "p50 ms", "p99 ms", "spread of p99", "errors"],
      ["right", "right", "right", "right", "right"],
      rows,
    ),
    outageText(outage, valueBytes),
    markdownTable(
      ["the other region", "p50 ms", "p99 ms", "errors"],
      ["left", "right", "right", "right"],
      [
        ["is cut off", ...figuresOf(outage, "cut")],
        ["catches up", ...figuresOf(outage, "drain")],
        ["is level", ...figuresOf(outage, "level")],
      ],
    ),
    "",
  ].join("\n\n");
}

function outageText({ keys, before, owed, drainSeconds }: Outage, valueBytes: number): string {
  const perSecond = keys / drainSeconds;
  const memory = (owed.residentBytes - before.residentBytes) / MB;
  return `While the other region is cut off, ${grouped(keys)} keys are written. What is owed for them takes ${grouped(owed.bytes / MB)} MB on the disks of the three members; their memory grows by ${grouped(memory)} MB, caches included. All of it crosses in ${drainSeconds.toFixed(1)} s: ${grouped(perSecond)} keys or ${((perSecond * valueBytes) / MB).toFixed(1)} MB of values a second.`;
}

function figuresOf({ report }: Outage, name: string): string[] {
  const phase: PhaseReport | undefined = report.phases.find((each) => each.name === name);
  if (phase === undefined) return ["", "", ""];
  return [phase.p50Ms.toFixed(2), phase.p99Ms.toFixed(2), grouped(phase.errors)];
}
