/**
 * Checks that reads and writes continue, and return no stale value, while members are down. How quickly they recover is
 * tested in virtual time, in packages/sim/src/schedules/links.test.ts.
 */
import { type LocalCluster, pause } from "@kvorum/testkit";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { Prober } from "./prober.fixture.ts";
import { sharedCluster } from "./shared-cluster.fixture.ts";

let cluster: LocalCluster;
let prober: Prober;
beforeEach(async () => {
  cluster = await sharedCluster();
  prober = await Prober.make(cluster);
});
afterEach(() => prober.rest());

async function expectNothingWrong(): Promise<void> {
  await prober.rest();
  await prober.readAll(cluster.members);
  expect(prober.stale).toEqual([]);
  expect(await prober.complaints()).toEqual([]);
  expect(cluster.died()).toEqual([]);
}

test.each([
  ["killed", "kill", "start", 2, 0],
  ["paused", "pause", "resume", 3, 0],
  // Pause for longer than the request timeout: requests queued in the member's sockets must not run when it resumes.
  ["paused for long", "pause", "resume", 1, 5_500],
] as const)("one of three members %s: reads and writes go on", async (_how, fault, mend, victim, forMs) => {
  const survivors = cluster.others(victim);
  await prober.run(survivors);
  await prober.reaches("OK", survivors);
  await cluster.do(fault, victim);
  await prober.reaches("OK", survivors);
  await pause(forMs);
  // Bring the member back under load. Reads must not return stale values, even in its first moments.
  await cluster.do(mend, victim);
  await prober.readAll(survivors);
  await cluster.serves();
  await expectNothingWrong();
});

test("a member that returns answers no read at R = 2 with what it had before", async () => {
  await cluster.do("kill", 2);
  await prober.run(cluster.others(2));
  for (let round = 0; round < 5; round++) await prober.reaches("OK", cluster.others(2));
  await prober.rest();
  await cluster.do("start", 2);
  await expectNothingWrong();
});

describe("two of three members gone: requests are refused, and nothing was written", () => {
  test.each([
    ["one killed, one paused", ["kill", "pause"], ["start", "resume"], [2, 3]],
    ["both paused", ["pause", "pause"], ["resume", "resume"], [3, 1]],
  ] as const)("%s", async (_how, faults, mends, victims) => {
    const survivors = cluster.others(...victims);
    await prober.run(survivors);
    await Promise.all(victims.map((victim, index) => cluster.do(faults[index] ?? "kill", victim)));
    await prober.reaches("QUORUM", survivors);
    await prober.rest();
    await Promise.all(victims.map((victim, index) => cluster.do(mends[index] ?? "start", victim)));
    await cluster.serves();
    await prober.run(cluster.members);
    await prober.reaches("OK", cluster.members);
    await expectNothingWrong();
  });
});
