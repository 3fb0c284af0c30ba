/**
 * Tests that one slow member does not delay clients of the other members. `npm run sim -- --delays` prints
 * the figures.
 */
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import {
  SLOW_FAULTS,
  type SlowFault,
  type SlowLoad,
  checkSlowMember,
  slowLoads,
} from "../scenarios/slow-member.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { testPlanted } from "./planted.fixture.ts";

// With seed 0 the slow member is the first replica of the hot key, with seed 1 the second.
const loads = [
  ...slowLoads(0),
  ...slowLoads(1).filter(({ members, keys }) => members === 3 && keys === "hot"),
];

test.each(loads)("$members members, $client, $keys keys, seed $seed: no fault delays the clients", (load) => {
  expect(checkSlowMember(core, load, SLOW_FAULTS).flatMap(({ problems }) => problems)).toEqual([]);
});

function delayProblems(
  fault: SlowFault,
  load: Partial<SlowLoad> = {},
): (code: CoreCode) => readonly string[] {
  const whole = { members: 3, client: "pool", keys: "spread", seed: 0, ...load } as const;
  return (code) => checkSlowMember(code, whole, [fault]).flatMap(({ problems }) => problems);
}

testPlanted([
  {
    bug: "a small scan waits for a disk as long as a large one",
    problem: /disk hangs: SCAN .* longer/,
    patches: [patch("coordinator/scan/scan-operation.ts", "HEDGE_FACTOR_MIN = 0.5", "HEDGE_FACTOR_MIN = 8")],
    // Few short loads show this bug. With this seed, two scans wait for the hanging disk.
    run: delayProblems("disk hangs", { shortMs: 300, seed: 1 }),
  },
  {
    bug: "DBSIZE asks a slow replica",
    problem: /hangs: DBSIZE .* longer/,
    patches: [patch("coordinator/scan/count-operation.ts", "Number(probes.isSlow(member))", "0")],
    run: delayProblems("hangs", { shortMs: 300 }),
  },
  {
    bug: "each_quorum sends to one replica of the other region",
    problem: /hangs: SET .* longer/,
    patches: [patch("repair/hints/hint-sender.ts", "URGENT_RECEIVERS = 2", "URGENT_RECEIVERS = 1")],
    run: delayProblems("hangs", { members: 8, client: "each_quorum", shortMs: 300 }),
  },
  {
    bug: "the timeout for a peer that keeps pausing grows without limit",
    problem: /restarted: .* longer/,
    patches: [patch("replication/replica/probes.ts", "this.#areOthersPrompt(peer)", "false")],
    run: delayProblems("restarted", { members: 5 }),
  },
]);
