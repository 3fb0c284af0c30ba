import fc from "fast-check";
import { expect, test } from "vitest";
import type { Topology } from "../../model/topology.ts";
import { replicasNeeded, QUORUM } from "../../algorithms/quorum/needed.ts";
import { electorateOf, replicasOf, partitionOfSlot } from "../../algorithms/ring/placement.ts";
import { SLOTS } from "../../algorithms/ring/slot.ts";
import { planScan } from "./scan-plan.ts";
import { topologyWith } from "../../fixtures/algorithms/cluster.fixture.ts";

const MEMBERS = [1, 2, 3, 4, 5, 6];
const PARTITIONS = 16;
const WIDTH = SLOTS / PARTITIONS;

const electoratesIn = (topology: Topology, n: number) => (slot: number) => [
  electorateOf(topology, n, partitionOfSlot(slot, PARTITIONS)),
];

const topologies: fc.Arbitrary<Topology> = fc
  .array(fc.shuffledSubarray(MEMBERS, { minLength: 1, maxLength: 5 }), {
    minLength: PARTITIONS,
    maxLength: PARTITIONS,
  })
  .map((lists) => ({
    ...topologyWith(
      [],
      5,
      lists.map((replicas) => ({ replicas, fallbacks: [] })),
    ),
    replicas: 5,
  }));

test("the plan includes a majority for every partition in its range, and ends before the first partition without a majority", () => {
  fc.assert(
    fc.property(
      topologies,
      fc.subarray(MEMBERS),
      fc.integer({ min: 1, max: 5 }),
      fc.nat(SLOTS - 1),
      fc.integer({ min: 1, max: SLOTS }),
      fc.integer({ min: 1, max: 20 }),
      (topology, up, n, slot, span, partitions) => {
        const slotEnd = Math.min(SLOTS, slot + span);
        const cost = (member: number): number => (up.includes(member) ? 10 - member : Infinity);
        const plan = planScan(topology, electoratesIn(topology, n), slot, slotEnd, partitions, cost);
        expect(plan.slotEnd).toBeGreaterThanOrEqual(slot);
        expect(plan.slotEnd).toBeLessThanOrEqual(slotEnd);
        for (const member of plan.members) expect(up).toContain(member);
        const first = partitionOfSlot(slot, PARTITIONS);
        let expectedEnd = slot;
        for (let i = 0; i < partitions && expectedEnd < slotEnd; i++) {
          const replicas = replicasOf(topology, n, first + i);
          const needed = replicasNeeded(QUORUM, replicas.length);
          const able = replicas.filter((replica) => up.includes(replica)).length;
          if (able < needed) break;
          expect(replicas.filter((replica) => plan.members.has(replica)).length).toBeGreaterThanOrEqual(
            needed,
          );
          expectedEnd = Math.min((first + i + 1) * WIDTH, slotEnd);
        }
        expect(plan.slotEnd).toBe(expectedEnd);
      },
    ),
  );
});

test("the plan prefers replicas that are already selected, and then the cheapest ones", () => {
  const lists = [
    [1, 2, 3],
    [3, 2, 1],
    [4, 3, 2],
  ];
  const topology = topologyWith(
    [],
    3,
    Array.from({ length: PARTITIONS }, (_, i) => ({ replicas: lists[i % 3] ?? [], fallbacks: [] })),
  );
  const plan = (partitions: number): number[] => [
    ...planScan(topology, electoratesIn(topology, 3), 0, SLOTS, partitions, (member) => member).members,
  ];
  expect(plan(1)).toEqual([1, 2]);
  expect(plan(2)).toEqual([1, 2]);
  expect(plan(3)).toEqual([1, 2, 3]);
});
