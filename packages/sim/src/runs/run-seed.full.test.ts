/** Checks over many seeds that runs are long enough, have several fault classes, and reach most coverage targets. */
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import { Totals } from "../commands/many.ts";
import { SOMETIMES } from "./coverage.ts";
import { runSeed } from "./run-seed.ts";

const SEEDS = 45;

test(`${SEEDS} seeds are long enough to mean something, have several classes of faults, and meet nearly everything`, () => {
  const totals = new Totals();
  let classes = 0;
  for (let seed = 1; seed <= SEEDS; seed++) {
    const report = runSeed(seed, { code: core });
    totals.add(report);
    classes += report.options.faults.length;
    expect(report.events).toBeGreaterThanOrEqual(20_000);
    expect(report.operations.length).toBeGreaterThanOrEqual(300);
  }
  expect(classes / SEEDS).toBeGreaterThanOrEqual(2);
  const unmet = SOMETIMES.filter((name) => !totals.happened.has(name));
  expect(unmet.length).toBeLessThan(SOMETIMES.length / 5);
});
