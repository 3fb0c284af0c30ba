/** Counts the round trips between regions that commands take (design/regions.md#two-round-trips). */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { describe, expect, test } from "vitest";
import type { CoreCode } from "../../../packages/sim/src/environment/core-code.ts";
import { patch } from "../../../packages/sim/src/mutants/mutant.ts";
import { testSlowPlanted } from "../../../packages/sim/src/schedules/planted.fixture.ts";
import { ASIA, EU, Regions, US } from "./regions.fixture.ts";

const ROUND_TRIP_US = 80_000;

function roundTrips(c: Regions, member: number, commands: string): number {
  const beganUs = c.nowUs();
  expect(JSON.stringify(c.ask(member, commands))).not.toMatch(/^"-/);
  return Math.round((c.nowUs() - beganUs) / ROUND_TRIP_US);
}

/**
 * Each of `members` has a client that increments one key for some seconds. Returns their round trips, sorted.
 */
function hotKey(c: Regions, members: readonly number[], pauseUs: () => number = () => 0): number[] {
  const endUs = c.nowUs() + 6_000_000;
  const [trips, replies] = [new Array<number>(), new Set<string>()];
  let running = members.length;
  c.run<void>((done) => {
    for (const line of members.map((member) => c.connect(member))) {
      const increment = (): void => {
        const beganUs = c.nowUs();
        line.send([["INCR", "hot"]], (reply) => {
          trips.push((c.nowUs() - beganUs) / ROUND_TRIP_US);
          replies.add(reply);
          if (c.nowUs() < endUs) c.after(pauseUs(), increment);
          else if (--running === 0) done();
        });
      };
      increment();
    }
  });
  c.check("the replies", replies, new Set(trips.map((_, at) => `:${at + 1}\r\n`)));
  c.expect(EU, "DEL hot", 1);
  c.sim.pass(2_000);
  return trips.toSorted((a, b) => a - b);
}

describe.each([
  { policy: "siblings", write: 2 },
  { policy: "lww", write: 2 },
  { policy: "strong", write: 3 },
] as const)("under $policy", ({ policy, write }) => {
  test(`a write takes ${write} round trips from every member, and a false condition or a serial read one`, () => {
    const c = new Regions(core, { policy, members: 12 });
    for (const member of IS_NIGHTLY ? c.sim.ids : [1, 5, 6, 11, 12]) {
      const counts = [
        "INCR count$",
        "INCR count$",
        "HSET hash$ field value ; EXPIRE hash$ 60",
        "HSET hash$ field other ; EXPIRE hash$ 60",
        "SET lock$ mine NX PX 60000",
        "SET lock$ again NX",
        "WATCH lock$",
        "UNWATCH ; PEXPIRE lock$ 90000",
        "DEL lock$",
      ].map((commands) => {
        c.sim.pass(100);
        return roundTrips(c, member, commands.replaceAll("$", String(member)));
      });
      expect([member, ...counts]).toEqual([member, write, write, write, write, write, 1, 1, write, write]);
    }
  });

  test("a key returns to its client's region a second after another region has written it", () => {
    const c = new Regions(core, { policy });
    c.ask(EU, "INCR count");
    const counts = Array.from({ length: 8 }, () => roundTrips(c, ASIA, "INCR count"));
    expect([counts[0], counts.at(-1)]).toEqual([write + 1, write]);
  });
});

test("two regions take two round trips while the third is cut off", () => {
  const c = new Regions(core);
  c.isolate(EU);
  expect([US, ASIA].map((member) => roundTrips(c, member, `INCR count${member}`))).toEqual([2, 2]);
});

test("a reply that is too large to record reaches its client although regions compete", () => {
  const c = new Regions(core);
  const value = "v".repeat(70_000);
  for (let round = 0; round < 12; round++) {
    c.expect(EU, `SET large${round} ${value} NX`, "OK");
    c.sim.pass(1_500);
    const replies = c.askConcurrently([
      [ASIA, `GETSET large${round} ${value}`],
      [US, `GETSET large${round} ${value}`, 10_000 * round],
    ]);
    expect(replies.filter((reply) => reply !== value)).toEqual([]);
  }
});

function contended(code: CoreCode): string[] {
  const c = new Regions(code);
  const random = new core.Prng(1);
  const everyMember = c.sim.ids;
  for (const [name, trips] of Object.entries({
    "one client in each region": hotKey(c, [EU, US, ASIA]),
    "three clients at each member": hotKey(c, [...everyMember, ...everyMember, ...everyMember]),
    "clients that are slow to ask again": hotKey(c, everyMember, () => 15_000 + random.below(10_000)),
    "clients that pause": hotKey(c, everyMember, () => random.below(400_000)),
  })) {
    const [median = 0, slowest = 0] = [trips[trips.length >> 1], trips.at(-1)];
    if (median >= 3 || slowest > 9) c.problems.push(`${name}: a median of ${median}, and at most ${slowest}`);
  }
  return c.problems;
}

testSlowPlanted([
  {
    bug: "every region keeps proposing a hot key",
    patches: [patch("coordinator/cas/giving-way.ts", "if (!batch.mayGiveWay)", "if (true)")],
    run: contended,
    problem: /at most|the replies/,
  },
  {
    bug: "a request that arrives during the prepare phase waits for the next round",
    patches: [patch("coordinator/cas/attempt.ts", "if (isOpen && ", "if (false && ")],
    run: contended,
    problem: /a median of [3-9]/,
  },
]);
