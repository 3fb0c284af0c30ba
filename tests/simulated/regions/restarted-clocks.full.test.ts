/** Checks that a restart moves no clock ahead (design/clocks.md#hybrid-clock). */
import { describe } from "vitest";
import type { CoreCode } from "../../../packages/sim/src/environment/core-code.ts";
import { patch } from "../../../packages/sim/src/mutants/mutant.ts";
import { testSlowPlanted } from "../../../packages/sim/src/schedules/planted.fixture.ts";
import { EU, Regions, US } from "./regions.fixture.ts";

const BOOT = "member/boot.ts";
const NO_WAIT = [patch(BOOT, "Math.max(0, aheadMs)", "0")];

function quickRestart(c: Regions): void {
  c.restart([EU]);
}

/** The members that write are not restarted, but would adopt the clock of this one. */
function powerCut(c: Regions): void {
  c.sim.member(EU + 2).powerCut();
  c.restart([EU + 2]);
}

function crashLoop(c: Regions): void {
  for (let round = 0; round < 3; round++) {
    c.sim.member(EU).kill();
    c.sim.member(EU).boot();
    c.sim.pass(300);
  }
  c.restart([EU]);
}

/** A member has run with a fast clock, which the operator corrects before the last restart. */
function correctedClock(c: Regions): void {
  c.sim.member(EU).stepClock(5_000);
  c.restart([EU]);
  c.expect(EU, "SET other v", "OK");
  c.sim.member(EU).stepClock(0);
  c.restart([EU]);
}

describe.each(["merge", "lww"] as const)("%s", (policy) => {
  /** The restarted member and its neighbor write shortly before the other region, which is cut off. */
  const after = (restart: (c: Regions) => void) => (code: CoreCode) => {
    const c = new Regions(code, { policy, regions: 2 });
    c.expect(EU, "SET deleted old ; SET replaced old", "OK");
    c.settle();
    c.isolate(US);
    restart(c);
    c.expect(EU, "DEL deleted", 1);
    c.expect(EU + 1, "SET replaced earlier", "OK");
    c.sim.pass(100);
    c.expect(US, "SET deleted later ; SET replaced later", "OK");
    c.heal();
    for (const key of ["deleted", "replaced"]) c.expectEverywhere(`GET ${key}`, "later");
    return c.problems;
  };
  const problem = /GET deleted/;
  testSlowPlanted([
    { bug: "a member starts at once after a kill", patches: NO_WAIT, run: after(quickRestart), problem },
    { bug: "a neighbor starts at once after a power cut", patches: NO_WAIT, run: after(powerCut), problem },
    { bug: "a member starts at once in a crash loop", patches: NO_WAIT, run: after(crashLoop), problem },
    {
      bug: "a member waits only for its reserve after its clock was corrected",
      patches: [patch(BOOT, "aheadMs <= START_DELAY_MS_MAX", "aheadMs <= limits.clockReserveMs")],
      run: after(correctedClock),
      problem,
    },
  ]);
});
