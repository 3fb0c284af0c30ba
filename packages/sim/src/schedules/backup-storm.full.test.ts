/** Runs storms in which backups and a feed follow a cluster whose members and regions change. */
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import { backupStorm } from "../storms/backups.ts";

// The seeds choose: tight limits of journals, growth from one member without lost journals, and changes of regions.
test.each([11, 12, 14])("storm %i restores what was acknowledged", (seed) => {
  expect(backupStorm(seed, core)).toEqual([]);
});
