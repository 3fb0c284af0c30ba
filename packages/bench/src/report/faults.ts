/** Formats the report of the fault scenarios. */
import type { ClosedReport } from "../open-loop/closed-driver.ts";
import type { DriverReport, PhaseReport } from "../open-loop/recorder.ts";
import { REFUSING, type FaultGoal } from "../faults/scenarios.ts";
import type { Faults, ScenarioRow } from "../runs/run-faults.ts";
import { median, pairedRatio, type Estimate } from "../rounds/statistics.ts";
import { machineLine } from "../rounds/machine.ts";
import { estimateText, grouped, markdownTable, rangeText } from "./markdown.ts";

const MIB = 1024 ** 2;

export interface PhaseSummary {
  readonly scenario: string;
  readonly phase: string;
  /** This field and the next three are medians over the rounds. */
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly errorsPerSecond: number;
  /** The lowest and highest p99 among the rounds, as text. */
  readonly p99Range: string;
  /** The p99 of this phase divided by the p99 of the phase "before". */
  readonly timesBefore: Estimate;
  /** The error codes that occurred in any round. */
  readonly codes: readonly string[];
}

export function summarisePhases({ name, reports }: ScenarioRow): PhaseSummary[] {
  const names = reports[0]?.phases.map((phase) => phase.name) ?? [];
  const all = (phase: string): PhaseReport[] =>
    reports.flatMap(({ phases }) => phases.filter((one) => one.name === phase));
  const of = (phase: string, figure: (report: PhaseReport) => number): number =>
    median(all(phase).map(figure));
  return names.map((phase) => {
    const p99sOf = (one: string): number[] => all(one).map((report) => report.p99Ms);
    const codes = all(phase).flatMap((one) => Object.keys(one.codes));
    return {
      scenario: name,
      phase,
      p50Ms: of(phase, (report) => report.p50Ms),
      p99Ms: median(p99sOf(phase)),
      p99Range: rangeText(p99sOf(phase)),
      p999Ms: of(phase, (report) => report.p999Ms),
      errorsPerSecond: of(phase, ({ errors, seconds }) => (seconds === 0 ? 0 : errors / seconds)),
      timesBefore: pairedRatio(p99sOf(phase), p99sOf(names[0] ?? phase)),
      codes: [...new Set(codes)].toSorted(),
    };
  });
}

function goalText(goal: FaultGoal | null): string {
  return goal === null
    ? ""
    : ` p99 ${goal.phase} ÷ before must be ${goal.must} at most, and ${goal.aim} is aimed at.`;
}

function massLoadText({ answered, errors, firstError, seconds }: ClosedReport): string {
  const failed = errors === 0 ? "none failed" : `${grouped(errors)} failed (${firstError})`;
  return `The mass load wrote ${grouped(answered / seconds)} keys a second for ${seconds.toFixed(0)} s; ${failed}.`;
}

/** Figures of one overload round during the phase `REFUSING`, for the flooding and the steady clients together. */
function floodFigures(flood: DriverReport, steady: DriverReport | undefined, capacity: number) {
  const phases = [...flood.phases, ...(steady?.phases ?? [])].filter(({ name }) => name === REFUSING);
  const perSecond = (of: (phase: PhaseReport) => number): number =>
    phases.reduce((sum, phase) => sum + of(phase) / phase.seconds, 0);
  const answered = perSecond(({ count }) => count);
  const refused = perSecond(({ codes }) => codes["OVERLOADED"] ?? 0);
  return {
    answered,
    share: (100 * answered) / capacity,
    refused,
    lost: perSecond(({ errors }) => errors) - refused,
    refusedMs: Math.max(...phases.map(({ refusedP99Ms }) => refusedP99Ms)),
    recoverySeconds: recoverySeconds(steady),
  };
}

function floodText({ floods, rows, capacities }: Faults): string {
  const steady = rows.find(({ name }) => name === "overload")?.reports ?? [];
  const rounds = floods.map((flood, round) => floodFigures(flood, steady[round], capacities[round] ?? 0));
  const lines = [
    ["answered, per second", "answered", 0, ""],
    ["in % of the best throughput", "share", 0, "≥ 90"],
    ["refused, per second", "refused", 0, ""],
    ["p99 of refusals, ms", "refusedMs", 0, "≤ 50"],
    ["other errors, per second", "lost", 0, "0"],
    ["seconds until p99 is normal again", "recoverySeconds", 1, "≤ 5"],
  ] as const;
  return markdownTable(
    ["in the overload", "median", "range", "must"],
    ["left", "right", "right", "right"],
    lines.map(([name, figure, digits, must]) => {
      const values = rounds.map((round) => round[figure]);
      return [name, median(values).toFixed(digits), rangeText(values, digits), must];
    }),
  );
}

/**
 * Seconds from the end of the overload to the first second without errors whose p99 is at most twice that of the phase
 * "before". `Infinity` if there is no such second.
 */
function recoverySeconds(steady: DriverReport | undefined): number {
  const { phases = [], seconds = [] } = steady ?? {};
  const endedAt = phases.slice(0, -1).reduce((sum, phase) => sum + phase.seconds, 0);
  const p99MsMax = 2 * (phases[0]?.p99Ms ?? 0);
  const normal = seconds.find(
    ({ second, errors, p99Ms }) => second >= endedAt && errors === 0 && p99Ms <= p99MsMax,
  );
  return (normal?.second ?? Infinity) - endedAt;
}

function hotKeyText({ hotLoads, hotKeyRatios }: Faults): string {
  const phases = hotLoads.flatMap((report) => report.phases);
  const errors = phases.reduce((sum, phase) => sum + phase.errors, 0);
  const p99Ms = median(phases.map((phase) => phase.p99Ms));
  return `Requests for the hot key had a p99 of ${p99Ms.toFixed(1)} ms, and ${grouped(errors)} failed. In a closed loop, one key served ${median(hotKeyRatios).toFixed(2)} times as many requests as all keys (${rangeText(hotKeyRatios)}); 0.5 must hold.`;
}

function levelText(seconds: readonly number[]): string {
  const all = seconds.map((each) => each.toFixed(1)).join(", ");
  return `The member that came back was level after ${all} s, from its start; 120 are allowed.`;
}

export function faultsText(run: Faults): string {
  const { at, machine, perSecond, keys, rows, massLoads, levelSeconds, floods, residentBytes } = run;
  const memory = residentBytes.map((bytes) => grouped(bytes / MIB)).join(", ");
  const table = markdownTable(
    ["what happens", "phase", "p50 ms", "p99 ms", "range", "p99.9 ms", "p99 ÷ before", "errors/s", "codes"],
    ["left", "left", "right", "right", "right", "right", "right", "right", "left"],
    rows
      .flatMap(summarisePhases)
      .map((row) => [
        row.scenario,
        row.phase,
        row.p50Ms.toFixed(2),
        row.p99Ms.toFixed(2),
        row.p99Range,
        row.p999Ms.toFixed(2),
        estimateText(row.timesBefore),
        row.errorsPerSecond.toFixed(1),
        row.codes.join(", "),
      ]),
  );
  const blocks = [
    `${at.slice(0, 10)}; ${machineLine(machine)}. Three members, ${grouped(perSecond)} requests a second (half load), half of them writes, zipfian over ${grouped(keys)} keys. Latency from the intended start; medians of ${rows[0]?.reports.length ?? 0} rounds, and ratios with 95 % intervals. Memory of the members at the end: ${memory} MiB.`,
    table,
    rows.map(({ name, what, goal }) => `- _${name}_: ${what}.${goalText(goal)}`).join("\n"),
    ...massLoads.map(massLoadText),
    ...(run.hotLoads.length === 0 ? [] : [hotKeyText(run)]),
    ...(floods.length === 0 ? [] : [floodText(run)]),
    ...(levelSeconds.length === 0 ? [] : [levelText(levelSeconds)]),
  ];
  return `${blocks.join("\n\n")}\n`;
}
