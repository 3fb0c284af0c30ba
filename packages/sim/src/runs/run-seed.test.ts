import { spawnSync } from "node:child_process";
import * as core from "@kvorum/core";
import { describe, expect, test } from "vitest";
import { readRegressions } from "./regression.ts";
import { type SeedReport, runSeed } from "./run-seed.ts";

const SEEDS = 60;
const SEEDS_MIN = 20;
const ENOUGH_MS = 40_000;

/** The first three violations of a run, formatted for the test's failure message. */
function words({ seed, violations }: SeedReport): string[] {
  return violations.slice(0, 3).map(({ checker, text }) => `seed ${seed}: ${checker}: ${text}`);
}

describe("what was broken once stays mended", () => {
  test.each(readRegressions())("$name", ({ seed, options }) => {
    expect(words(runSeed(seed, { code: core, change: () => options }))).toEqual([]);
  });
});

test("a region of two keeps its members until the cluster has started", () => {
  expect(words(runSeed(603_519, { code: core }))).toEqual([]);
});

test("a timeout at one of two proposers does not say that nothing was written", () => {
  expect(words(runSeed(1_042, { code: core }))).toEqual([]);
});

/**
 * Derives the first seed from the git tree hash. Each state of the repository tries new seeds, but the same ones on
 * every machine, so the result is reproducible.
 */
function firstSeed(): number {
  const { status, stdout } = spawnSync("git", ["rev-parse", "HEAD^{tree}"], { encoding: "utf8" });
  // Without git, or outside a repository, fall back to the clock.
  const tree = status === 0 ? Number.parseInt(stdout.slice(0, 9), 16) : NaN;
  return (Number.isNaN(tree) ? Math.floor(Date.now() / 1000) : tree) * 1000;
}

/** Tries between `SEEDS_MIN` and `SEEDS` seeds, depending on the speed of the machine. */
test("fresh seeds break nothing", () => {
  const first = firstSeed();
  const fromMs = performance.now();
  for (let tried = 0; tried < SEEDS && (tried < SEEDS_MIN || performance.now() - fromMs < ENOUGH_MS); tried++)
    expect(words(runSeed(first + tried, { code: core }))).toEqual([]);
});

test("two runs of a seed are the same run, traced or not; two seeds are not", () => {
  const first = runSeed(3, { code: core });
  let lines = 0;
  const second = runSeed(3, { code: core, tracer: () => void lines++ });
  expect(second.checkpoints).toEqual(first.checkpoints);
  expect(second.digest).toBe(first.digest);
  expect(second.events).toBe(first.events);
  expect(lines).toBeGreaterThan(1000);
  expect(runSeed(21, { code: core }).digest).not.toBe(first.digest);
});

test("without a class of faults, the workload and the other faults are drawn as before", () => {
  const drawn = runSeed(8, { code: core });
  const calmer = runSeed(8, { code: core, change: (options) => ({ ...options, faults: [] }) });
  const beginning = ({ operations }: SeedReport) =>
    operations
      .slice(0, 5)
      .map(({ client, kind, key, replicas, invokedUs }) => [client, kind, key, replicas, invokedUs]);
  expect(drawn.options.faults.length).toBeGreaterThan(0);
  expect(beginning(calmer)).toEqual(beginning(drawn));
  expect(calmer.digest).not.toBe(drawn.digest);
});
