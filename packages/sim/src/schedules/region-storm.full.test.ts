/** Runs storms in which regions are added and removed. */
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import { regionStorm } from "../storms/regions.ts";

const SEEDS = 8;

test.each(Array.from({ length: SEEDS }, (_, i) => i + 1))("storm %i loses nothing", (seed) => {
  expect(regionStorm(seed, core)).toEqual([]);
});
