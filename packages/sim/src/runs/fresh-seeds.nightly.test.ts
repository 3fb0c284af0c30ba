/** Runs seeds that no earlier night has run. `npm run sim` replays one that fails. */
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import { STORMS } from "../commands/storms.ts";
import { runSeed } from "./run-seed.ts";

const FIRST = Math.floor(Date.now() / 1000) * 1000;

function seeds(count: number): number[] {
  return Array.from({ length: count }, (_, i) => FIRST + i);
}

test.each(seeds(300))("seed %i breaks nothing", (seed) => {
  expect(runSeed(seed, { code: core }).violations).toEqual([]);
});

test.each(
  Object.entries(STORMS).flatMap(([name, storm]) => seeds(24).map((seed) => ({ name, storm, seed }))),
)("storm $name, seed $seed, breaks nothing", ({ storm, seed }) => {
  expect(storm(seed, core)).toEqual([]);
});
