/**
 * Checks that reads and writes continue, and return no stale value, while members are down or cut off. How quickly they recover is
 * tested in virtual time, in packages/sim/src/schedules/links.test.ts.
 */
import { pause } from "@kvorum/testkit";
import { beforeEach, describe, expect, test } from "vitest";
import type { Load } from "../../packages/sim/src/processes/load.ts";
import { expectNoViolations, loadOn } from "./load.fixture.ts";
import { sharedCluster } from "./shared-cluster.fixture.ts";

const cluster = await sharedCluster();

async function expectConsistent(load: Load): Promise<void> {
  await expectNoViolations(load);
  expect(cluster.died()).toEqual([]);
}

test("one of three members paused: reads and writes continue", async () => {
  const load = loadOn(cluster);
  const survivors = cluster.others(1);
  load.start(survivors);
  await load.acknowledges(50);
  await cluster.do("pause", 1);
  await load.reaches("OK", survivors);
  // Pause for longer than the request timeout: requests queued in the member's sockets must not run when it resumes.
  await pause(3_500);
  // Bring the member back under load. Reads must not return stale values, even in its first moments.
  await cluster.do("resume", 1);
  await load.reaches("OK", survivors);
  await cluster.serves();
  await expectConsistent(load);
});

test("one of three members killed: reads and writes continue, and it serves no stale read when it returns", async () => {
  const load = loadOn(cluster);
  load.start();
  await load.acknowledges(100);
  await cluster.do("kill", 2);
  await load.reaches("OK", cluster.others(2));
  // The clients keep trying member 2, so it gets requests from its first moment.
  await cluster.do("start", 2);
  await load.reaches("OK");
  await cluster.serves();
  await expectConsistent(load);
});

describe("with two of three members down, requests are rejected and nothing is written", () => {
  test.each([
    ["one killed, one paused", ["kill", "pause"], ["start", "resume"], [2, 3]],
    ["both paused", ["pause", "pause"], ["resume", "resume"], [3, 1]],
  ] as const)("%s", async (_how, faults, mends, victims) => {
    const load = loadOn(cluster);
    const survivors = cluster.others(...victims);
    load.start(survivors);
    await load.acknowledges(50);
    await Promise.all(victims.map((victim, index) => cluster.do(faults[index] ?? "kill", victim)));
    await load.reaches("QUORUM", survivors);
    await Promise.all(victims.map((victim, index) => cluster.do(mends[index] ?? "start", victim)));
    await cluster.serves();
    await load.reaches("OK", survivors);
    await expectConsistent(load);
  });
});

describe("network partitions, in which links go silent instead of being closed", () => {
  let load: Load;
  beforeEach(async () => {
    load = loadOn(cluster);
    load.start();
    await load.acknowledges(50);
  });

  /** Heals the links under load. Then requests must succeed through every member, with no lost write and no stale read. */
  async function expectHealthy(): Promise<void> {
    await cluster.heal();
    await cluster.serves();
    await load.acknowledges(100);
    await expectConsistent(load);
  }

  test.each([
    ["partitioned in both directions", false],
    ["partitioned in one direction", true],
  ])("two members, %s: reads and writes continue through every member", async (_how, isOneWay) => {
    await cluster.cut(1, 2, isOneWay);
    await load.reaches("OK");
    await expectHealthy();
  });

  test("an isolated member rejects requests while the others keep serving, even across a restart", async () => {
    await cluster.cut(1, 3);
    await cluster.cut(2, 3);
    await load.reaches("QUORUM", [3]);
    await load.reaches("OK", [1, 2]);

    // The cut must persist when a member restarts. Test both sides: the member that dials, and the member that accepts.
    for (const victim of [3, 1]) {
      await cluster.do("kill", victim);
      await cluster.do("start", victim);
    }
    await cluster.serves([1, 2]);
    await load.reaches("QUORUM", [3]);
    await load.reaches("OK", [1, 2]);
    await expectHealthy();
  });
});
