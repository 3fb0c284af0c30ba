/** Runs many seeds, and reports failures, event counts, missed coverage targets and speed. */
import * as core from "@kvorum/core";
import { SOMETIMES } from "../runs/coverage.ts";
import { firstDivergence } from "../runs/divergence.ts";
import { type SeedReport, runSeed } from "../runs/run-seed.ts";
import { print, printCounts, printViolations } from "./print.ts";

/** Every Nth seed runs twice, to check that runs are deterministic. */
const REPEAT_EVERY = 20;
/** Missed coverage targets (`SOMETIMES`) count as a failure only after this many seeds. */
const SEEDS_FOR_COVERAGE = 1_000;

export class Totals {
  seeds = 0;
  failed = 0;
  events = 0;
  operations = 0;
  faultClasses = 0;
  readonly happened = new Map<string, number>();

  add({ events, operations, serialOperations, options, happened }: SeedReport): void {
    this.seeds++;
    this.events += events;
    this.operations += operations.length + serialOperations;
    this.faultClasses += options.faults.length;
    for (const [name, count] of happened) this.happened.set(name, (this.happened.get(name) ?? 0) + count);
  }

  /** The number of injected faults. */
  get faults(): number {
    return [...this.happened].reduce(
      (sum, [name, count]) => sum + (name.startsWith("fault ") ? count : 0),
      0,
    );
  }

  /** The coverage targets that never occurred. Empty until `SEEDS_FOR_COVERAGE` seeds have run. */
  missing(): string[] {
    if (this.seeds < SEEDS_FOR_COVERAGE) return [];
    return SOMETIMES.filter((name) => (this.happened.get(name) ?? 0) === 0);
  }
}

/**
 * Runs `count` seeds starting at `from`, or fewer if the time `untilMs` passes. Returns true if no seed
 * failed and no coverage target was missed.
 */
export function runMany(from: number, count: number, untilMs: number): boolean {
  const totals = new Totals();
  const startMs = Date.now();
  for (let seed = from; seed < from + count && Date.now() < untilMs; seed++) {
    const report = runSeed(seed, { code: core });
    totals.add(report);
    const isRepeated = (seed - from) % REPEAT_EVERY === 0;
    const divergence = isRepeated ? firstDivergence(report, runSeed(seed, { code: core })) : null;
    if (divergence !== null) print(`seed ${seed} is not deterministic: ${divergence}`);
    if (report.violations.length > 0) {
      printViolations(report);
      print(`  to replay: npm run sim -- --seed ${seed} --trace; to shrink: npm run sim -- --shrink ${seed}`);
    }
    if (divergence !== null || report.violations.length > 0) totals.failed++;
  }
  printTotals(totals, from, (Date.now() - startMs) / 1000);
  return totals.failed === 0 && totals.missing().length === 0;
}

function printTotals(totals: Totals, from: number, elapsed: number): void {
  print("What happened in the simulations, including the errors that the injected faults caused:");
  printCounts(totals.happened, 9);
  const { seeds, events, operations, faults, faultClasses } = totals;
  const powerCuts = totals.happened.get("fault power-cut") ?? 0;
  const rate = Math.round(events / Math.max(elapsed, 0.001));
  print(
    `seeds ${from} to ${from + seeds - 1}: ${seeds} seeds, ${operations} operations, ${faults} faults (${powerCuts} power cuts), ${events} events in ${elapsed.toFixed(1)} s, ${rate} events/s`,
  );
  const mean = (sum: number): string => (sum / Math.max(seeds, 1)).toFixed(1);
  print(
    `average per seed: ${mean(events)} events, ${mean(operations)} operations, ${mean(faultClasses)} fault classes`,
  );
  const missing = totals.missing();
  if (missing.length > 0) print(`coverage targets not reached: ${missing.join("; ")}`);
  print(`${seeds - totals.failed} seeds passed all checks, ${totals.failed} failed`);
}
