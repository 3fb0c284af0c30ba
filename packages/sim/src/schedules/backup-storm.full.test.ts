/** Runs storms in which backups and a feed follow a cluster whose members and regions change. */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { backupStorm } from "../storms/backups.ts";
import { testPlanted } from "./planted.fixture.ts";

// The seeds choose: tight limits of journals, growth from one member without lost journals, changes of regions with a forked
// log, and bases that are taken while the clocks are behind.
test.each(IS_NIGHTLY ? [11, 12, 14, 23] : [12, 14])("storm %i restores what was acknowledged", (seed) => {
  expect(backupStorm(seed, core)).toEqual([]);
});

testPlanted([
  {
    bug: "a repeated restore brings back a deleted key that the archive got last",
    problem: /a repeated restore has undone what a client did/,
    patches: [patch("backup/restore.ts", "note.extent === extent", "false")],
    run: (code) => backupStorm(6_500_002, code),
    isNightly: true,
  },
  {
    bug: "a second step of a clock that is already wrong counts as a correction",
    problem: /a read returned what cannot be/,
    patches: [patch("backup/clock-steps.ts", "isWithinError && !reversing.has(step)", "false")],
    run: (code) => backupStorm(6_500_011, code),
  },
]);
