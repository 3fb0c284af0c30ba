/** Runs stress scenarios in which backups and a feed follow a cluster whose members and regions change. */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { backupScenario } from "../scenarios/backups.ts";
import { testPlanted } from "./planted.fixture.ts";

// The seeds choose: tight limits of journals, growth from one member without lost journals, changes of
// regions with a forked log, snapshots that are taken while the clocks are behind, a second process that
// skips a topology, a namespace that is deleted after a snapshot from a clock that was ahead, and a new
// region that has confirmed nothing yet.
test.each(IS_NIGHTLY ? [11, 12, 14, 23, 5040130, 6020191, 7020064] : [12])(
  "backup scenario %i restores all acknowledged writes",
  (seed) => {
    expect(backupScenario(seed, core)).toEqual([]);
  },
);

testPlanted([
  {
    bug: "a repeated restore merges an old snapshot into the latest state, across a gap in the log",
    problem: /different from the archive without reporting it/,
    patches: [patch("backup/plan.ts", "snapshot === latest[at]?.snapshot", "true")],
    run: (code) => backupScenario(9600119, code),
  },
  {
    bug: "every stream must be complete, so that a new one removes restorable time",
    problem: /is no longer restorable/,
    patches: [
      patch(
        "backup/restorable.ts",
        "outside(this.covered(0))",
        "[this.covered(0), ...this.#complete.values()].flatMap(outside)",
      ),
    ],
    run: (code) => backupScenario(8, code),
    isNightly: true,
  },
]);
