/** Runs storms in which backups and a feed follow a cluster whose members and regions change. */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { backupStorm } from "../storms/backups.ts";

// The seeds choose: tight limits of journals, growth from one member without lost journals, changes of regions with a forked
// log, and bases that are taken while the clocks are behind.
test.each(IS_NIGHTLY ? [11, 12, 14, 23] : [11, 12, 14])("storm %i restores what was acknowledged", (seed) => {
  expect(backupStorm(seed, core)).toEqual([]);
});
