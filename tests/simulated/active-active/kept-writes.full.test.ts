/**
 * Runs every write command of a `merge` namespace under faults, and checks that none is lost
 * (`kept-writes.fixture.ts`).
 */
import { Prng } from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { between, pickFrom } from "../../../packages/sim/src/environment/draws.ts";
import { patch } from "../../../packages/sim/src/mutants/mutant.ts";
import {
  type PlantedSchedule,
  testSlowPlanted,
} from "../../../packages/sim/src/schedules/planted.fixture.ts";
import { KeptWrites, type Turn } from "./kept-writes.fixture.ts";

/** Backlogs take ten seconds or more to arrive, as they would after a long outage. */
const SLOW_BACKLOG = { limits: { hintRetryMsMin: 20_000, hintRetryMsMax: 20_000 } };
const REPEATS = { repeatsOnly: true };

const twoRegions: PlantedSchedule["run"] = (code) => {
  const cluster = new KeptWrites({ code });
  cluster.cutOff([4, 5, 6]);
  cluster.sim.pass(1_000);
  cluster.play({ member: 1, call: "first" }, { member: 4, call: "second", isConcurrent: true });
  return cluster.judge();
};

testSlowPlanted([
  {
    bug: "a write with a context replaces a value that it has not seen",
    patches: [
      patch(
        "algorithms/merge/join.ts",
        "cursor.entries())\n        field.copies.push({ dot, isShare, hasContext,",
        "cursor.entries())\n        field.copies.push({ dot, isShare, hasContext: false,",
      ),
    ],
    run: twoRegions,
    problem: /^lost from a cart/,
  },
]);

test("a member that is cut off from its neighbors refuses every command, while they serve the keys", () => {
  const cluster = new KeptWrites(REPEATS);
  for (const neighbor of [2, 3]) cluster.sim.cut(1, neighbor);
  cluster.sim.pass(1_000);
  cluster.play(
    { member: 2, call: "first" },
    { member: 1, call: "second", served: "none" },
    { member: 2, call: "read" },
  );
  expect(cluster.judge()).toEqual([]);
});

test("a majority that nobody else reaches is the only part of its region that serves", () => {
  const cluster = new KeptWrites(REPEATS);
  for (const hidden of [2, 3]) for (const other of [1, 4, 5, 6]) cluster.sim.cut(hidden, other);
  cluster.sim.pass(1_000);
  cluster.play(
    { member: 2, call: "first" },
    { member: 1, call: "second", served: "none" },
    { member: 3, call: "second" },
  );
  expect(cluster.judge()).toEqual([]);
});

test("two members that return without the third miss no write", () => {
  const cluster = new KeptWrites({ ...REPEATS, ...SLOW_BACKLOG });
  cluster.play({ member: 3, call: "first" });
  cluster.kill([1, 2]);
  cluster.play({ member: 3, call: "second", served: "none" });
  cluster.kill([3]);
  cluster.boot([1, 2]);
  cluster.play({ member: 1, call: "read" }, { member: 2, call: "second" });
  expect(cluster.judge()).toEqual([]);
});

/** Starts a fault of two members of the clients' region, and returns the function that ends it. */
type Fault = (cluster: KeptWrites, pair: readonly number[]) => () => void;

const DOWN: Fault = (cluster, pair) => {
  cluster.kill(pair);
  return () => cluster.boot(pair);
};
const HUNG: Fault = ({ sim }, pair) => {
  for (const id of pair) sim.member(id).pause();
  sim.pass(1_500);
  return () => pair.forEach((id) => sim.member(id).resume());
};
const FULL: Fault = ({ sim }, pair) => {
  for (const id of pair) sim.member(id).isAtReserve = true;
  sim.pass(1_500);
  return () => pair.forEach((id) => (sim.member(id).isAtReserve = false));
};
const ISOLATED: Fault = (cluster, pair) => {
  for (const id of pair) cluster.cutOff([id]);
  cluster.sim.pass(1_500);
  return () => cluster.sim.healAll();
};

test.each(Array.from({ length: IS_NIGHTLY ? 60 : 4 }, (_, i) => i + 1))(
  "no write is lost while pairs of members fail and return (seed %i)",
  (seed) => {
    const random = new Prng(seed);
    const cluster = new KeptWrites({ seed, ...(seed % 2 === 0 ? SLOW_BACKLOG : {}) });
    const call = (): Turn["call"] => pickFrom(random, ["first", "second", "read"] as const);
    for (const fault of [
      [DOWN, HUNG, FULL, ISOLATED][seed % 4] ?? DOWN,
      pickFrom(random, [DOWN, HUNG, FULL, ISOLATED]),
    ]) {
      const third = between(random, 1, 3);
      const pair = [1, 2, 3].filter((id) => id !== third);
      const end = fault(cluster, pair);
      // A region whose disks are full still serves reads, and writes that free space.
      cluster.play({ member: third, call: call(), served: fault === FULL ? "any" : "none" });
      end();
      cluster.play({ member: third, call: call(), served: "any" });
      cluster.play({ member: pickFrom(random, pair), call: call(), served: "any" });
      cluster.sim.pass(between(random, 1_500, 3_000));
      cluster.play({ member: between(random, 1, 3), call: call() });
    }
    expect(cluster.judge()).toEqual([]);
  },
);
