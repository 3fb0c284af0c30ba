/** Runs stress scenarios in which regions are added, removed and lost. */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { majorityScenario } from "../scenarios/majority.ts";
import { regionScenario } from "../scenarios/regions.ts";

const SEEDS = IS_NIGHTLY ? 8 : 1;

test.each(Array.from({ length: SEEDS }, (_, i) => i + 1))(
  "scenario %i loses no acknowledged write",
  (seed) => {
    expect(regionScenario(seed, core)).toEqual([]);
  },
);

// The first seed has four regions, and the second has two.
test.each(Array.from({ length: IS_NIGHTLY ? 10 : 1 }, (_, i) => i + 13))(
  "a majority of regions keeps deciding in scenario %i",
  (seed) => {
    expect(majorityScenario(seed, core)).toEqual([]);
  },
);
