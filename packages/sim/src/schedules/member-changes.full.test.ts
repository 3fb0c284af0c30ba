/** Runs stress scenarios in which members join and leave, and schedules for single membership changes. */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { membershipScenario } from "../scenarios/members.ts";
import { SETTLING_MS_MAX, join } from "../scenarios/operator.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { testPlanted } from "./planted.fixture.ts";
import { Script } from "../scenarios/script.ts";

const SEEDS = IS_NIGHTLY ? 14 : 3;

test.each(Array.from({ length: SEEDS }, (_, i) => i + 1))(
  "scenario %i loses no acknowledged write",
  (seed) => {
    expect(membershipScenario(seed, core)).toEqual([]);
  },
);

test("a new member replaces a lost one, and no other replica moves", () => {
  const [lost, newcomer] = [2, 5];
  const script = new Script({ members: newcomer, code: core, change: { replicas: 3, spares: 1 } });
  const { sim } = script;
  sim.boot();
  expect(sim.passUntil(60_000, () => sim.isFullyUp(sim.memberIds))).toBe(true);
  const sets = (): string[] =>
    sim.latestTopology.preferenceLists.map(({ replicas }) =>
      replicas
        .map((id) => (id === lost ? newcomer : id))
        .toSorted((a, b) => a - b)
        .join(),
    );
  const wanted = sets();
  const writes = Array.from({ length: 50 }, (_, i) => script.ok(script.put(1, `key-${i}`)));
  sim.member(lost).kill();
  sim.pass(100);
  join(sim, sim.member(1), lost);
  const isOver = (): boolean => !sim.memberIds.includes(lost) && sim.isSettled(sim.memberIds);
  expect(sim.passUntil(SETTLING_MS_MAX, () => isOver() && sim.isFullyUp(sim.memberIds))).toBe(true);
  expect(sets()).toEqual(wanted);
  for (const { id, key } of writes)
    expect(script.ended(script.get(newcomer, key, { replicas: 3 })).values).toEqual([id]);
});

test("the keys of a single-member cluster are replicated to new members, and survive the loss of the first", () => {
  const script = new Script({ members: 3, code: core, change: { replicas: 3, spares: 2 } });
  const { sim } = script;
  const isOver = (): boolean => sim.isSettled(sim.memberIds) && sim.isFullyUp(sim.memberIds);
  sim.boot();
  expect(sim.passUntil(60_000, isOver)).toBe(true);
  const writes = Array.from({ length: 50 }, (_, i) => script.ok(script.put(1, `key-${i}`, { replicas: 1 })));
  for (const count of [2, 3]) {
    join(sim, sim.member(1));
    const isDone = (): boolean =>
      sim.latestTopology.preferenceLists.every(({ replicas }) => replicas.length === count) && isOver();
    expect(sim.passUntil(SETTLING_MS_MAX, isDone)).toBe(true);
  }
  sim.member(1).kill();
  for (const { id, key } of writes)
    expect(script.ended(script.get(2, key, { timeoutMs: 10_000 })).values).toEqual([id]);
});

/**
 * A member joins while one replica of each partition has missed every write. All background repair is off, so only the
 * move itself can copy the data.
 */
function joinWithStaleReplica(code: CoreCode): readonly string[] {
  const newcomer = 4;
  const script = new Script({ members: newcomer, code, change: { replicas: 3, spares: 1 } });
  const { sim } = script;
  const pass = (isThere: () => boolean): void => {
    if (!sim.passUntil(SETTLING_MS_MAX, () => isThere() && sim.isFullyUp(sim.memberIds)))
      throw new Error("the cluster did not become healthy");
  };
  sim.boot();
  pass(() => true);
  sim.member(3).kill();
  sim.pass(3_000);
  const writes = Array.from({ length: 200 }, (_, i) => script.ok(script.put(1, `key-${i}`)));
  sim.member(3).boot();
  pass(() => true);
  join(sim, sim.member(1));
  pass(
    () =>
      sim.latestTopology.preferenceLists.some(({ replicas }) => replicas.includes(newcomer)) &&
      sim.isSettled(sim.memberIds),
  );
  return writes.flatMap(({ id, key }) =>
    sim.memberIds
      .filter((member) => !script.ended(script.get(member, key)).values.includes(id))
      .map((member) => `${key} is not found at ${member}`),
  );
}

testPlanted([
  {
    bug: "a move advances before the new replica is in sync",
    problem: /is not found at/,
    patches: [
      patch("membership/moves/moves.ts", "!log.isVerifiedSince(peer, partition, step.sinceMs)", "false"),
    ],
    run: joinWithStaleReplica,
  },
]);
