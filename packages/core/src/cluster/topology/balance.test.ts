import { expect, test } from "vitest";
import type { Topology } from "../../model/topology.ts";
import { checkPlacement } from "../../fixtures/simulator/placement-check.ts";
import { row, topologyOf } from "../../fixtures/algorithms/cluster.fixture.ts";
import { withArrived } from "../../algorithms/ring/placement.ts";
import { PlacementTargets, balanced, movePlan } from "./balance.ts";
import { followedBy } from "./succession.ts";

const isReachable = (): boolean => true;
const options = { goals: new PlacementTargets(3), concurrency: 8, isReachable };

function planOf(topology: Topology, absent = 0): ReturnType<typeof movePlan> {
  const isPresent = (member: number): boolean => member !== absent;
  return movePlan(topology, () => options.goals, isPresent, 0);
}

/** Returns the next topology, with all moves in progress completed. */
function arrived(topology: Topology): Topology {
  const preferenceLists = topology.preferenceLists.map(({ move, ...list }) =>
    move === undefined ? list : { ...list, replicas: withArrived(list.replicas, move) },
  );
  return followedBy(topology, { preferenceLists });
}

function settled(topology: Topology): { readonly topology: Topology; readonly copied: number } {
  let now = topology;
  let copied = 0;
  for (let next = balanced(now, options); next !== null; next = balanced(now, options)) {
    const moves = next.preferenceLists.flatMap(({ move }) => (move === undefined ? [] : [move.member]));
    for (const member of new Set(moves))
      expect(moves.filter((move) => move === member).length).toBeLessThanOrEqual(options.concurrency);
    copied += moves.length;
    now = arrived(next);
  }
  return { topology: now, copied };
}

test.each([1, 3])(
  "members reach their shares a few partitions at a time, and no replica moves twice (zones: %d)",
  (zones) => {
    let topology = topologyOf(row(3, zones), 256, 3, 3);
    for (const size of [4, 5, 6, 8, 13, 6, 4, 3]) {
      const members = row(size, zones);
      const leaving = topology.members
        .slice(size)
        .map((member) => ({ ...member, state: "leaving" as const }));
      const next = followedBy(topology, { members: [...members, ...leaving] });
      const { replicas } = planOf(next);
      const after = settled(next);
      expect(after.copied).toBe(replicas);
      topology = followedBy(after.topology, { members });
      expect(checkPlacement(topology)).toEqual([]);
      expect(planOf(topology).replicas).toBe(0);
    }
  },
);

test("no move starts while moves are paused, but pending moves are reported", () => {
  const topology = followedBy(topologyOf(row(3, 1), 256, 3, 3), { members: row(4, 1), isPaused: true });
  expect(balanced(topology, options)).toBeNull();
  const plan = planOf(topology);
  expect(plan.replicas).toBe(192);
  expect(plan.goals).toEqual(new Map([1, 2, 3, 4].map((id) => [id, 192])));
});

test("a plan lists the members that are blocking moves", () => {
  const first = balanced(followedBy(topologyOf(row(3, 1), 256, 3, 3), { members: row(4, 1) }), options);
  if (first === null) throw new Error("nothing moves");
  expect(planOf(first, 2)).toMatchObject({ replicas: 192, awaited: [2] });
  const members = first.members.map((each) => (each.id === 2 ? { ...each, state: "lost" as const } : each));
  expect(planOf(followedBy(first, { members }), 2).awaited).toEqual([]);
});

test("keys reach their replication factor once there are enough hosts, and no replica is copied twice", () => {
  let topology = topologyOf(row(1, 1), 64, 3, 3);
  for (const size of [2, 3, 5]) {
    const next = followedBy(topology, { members: row(size, 1) });
    const { replicas } = planOf(next);
    const after = settled(next);
    expect(after.copied).toBe(replicas);
    topology = after.topology;
    expect(topology.replicas).toBe(Math.min(size, 3));
    expect(checkPlacement(topology)).toEqual([]);
  }
  expect(topology.preferenceLists.flatMap(({ replicas }) => replicas)).toHaveLength(64 * 3);
});

test("a member that takes over planning does not undo earlier moves", () => {
  const members = row(6, 3);
  const first = topologyOf(members, 64, 3, 3);
  const successor = { ...options, goals: new PlacementTargets(3) };
  expect(balanced(first, successor)).toBeNull();
  const heavier = members.map((member) => ({ ...member, weight: member.id === 5 ? 5 : member.weight }));
  const between = settled(followedBy(first, { members: heavier })).topology;
  const last = settled(followedBy(between, { members })).topology;
  expect(movePlan(last, () => successor.goals, isReachable, 0).replicas).toBe(0);
  expect(balanced(last, successor)).toBeNull();
});

test.each([
  { stage: "joint", down: [4, 1], isCanceled: true },
  { stage: "joint", down: [4, 2], isCanceled: true },
  { stage: "joint", down: [4], isCanceled: false },
  { stage: "joint", down: [1, 2], isCanceled: false },
  { stage: "copying", down: [4, 1], isCanceled: false },
  { stage: "draining", down: [4, 1], isCanceled: false },
] as const)(
  "a $stage move of member 4 with $down down: canceled is $isCanceled",
  ({ stage, down, isCanceled }) => {
    const formed = topologyOf(row(4, 3), 16, 3, 3);
    const list = { replicas: [1, 2, 3], fallbacks: [], move: { member: 4, position: 0, stage } };
    // A pause holds back new moves, but must not keep a partition without a quorum.
    const topology = followedBy(formed, {
      preferenceLists: formed.preferenceLists.with(0, list),
      isPaused: true,
    });
    const next = balanced(topology, { ...options, isReachable: (id) => down.every((each) => each !== id) });
    expect((next ?? topology).preferenceLists[0]?.move === undefined).toBe(isCanceled);
  },
);
