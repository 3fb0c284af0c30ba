/** Runs storms in which regions are added and removed. */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { regionStorm } from "../storms/regions.ts";

const SEEDS = IS_NIGHTLY ? 8 : 2;

test.each(Array.from({ length: SEEDS }, (_, i) => i + 1))("storm %i loses nothing", (seed) => {
  expect(regionStorm(seed, core)).toEqual([]);
});
