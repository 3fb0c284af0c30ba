/** Runs storms in which regions are added, removed and lost. */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { majorityStorm } from "../storms/majority.ts";
import { regionStorm } from "../storms/regions.ts";

const SEEDS = IS_NIGHTLY ? 8 : 2;

test.each(Array.from({ length: SEEDS }, (_, i) => i + 1))("storm %i loses nothing", (seed) => {
  expect(regionStorm(seed, core)).toEqual([]);
});

test.each(Array.from({ length: SEEDS }, (_, i) => i + 12))(
  "a majority of regions goes on deciding in storm %i",
  (seed) => {
    expect(majorityStorm(seed, core)).toEqual([]);
  },
);
