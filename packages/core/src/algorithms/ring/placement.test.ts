import { expect, test } from "vitest";
import { topologyWith } from "../../fixtures/algorithms/cluster.fixture.ts";
import { replicasOf, partitionOfSlot, preferenceListOf, slotsOfPartition } from "./placement.ts";

const COUNTS = Array.from({ length: 11 }, (_, i) => 16 << i);

test.each(COUNTS)("%d partitions divide the slots into equal consecutive ranges", (partitions) => {
  let next = 0;
  for (let partition = 0; partition < partitions; partition++) {
    const { first, last } = slotsOfPartition(partition, partitions);
    expect(first).toBe(next);
    expect(last - first + 1).toBe(16_384 / partitions);
    expect(partitionOfSlot(first, partitions)).toBe(partition);
    expect(partitionOfSlot(last, partitions)).toBe(partition);
    next = last + 1;
  }
  expect(next).toBe(16_384);
});

const lists = Array.from({ length: 16 }, (_, i) => ({ replicas: [i + 1, i + 2, i + 3], fallbacks: [i + 4] }));
const topology = topologyWith([], 3, lists);

test("a slot's preference list is that of its partition", () => {
  expect(preferenceListOf(topology, 0)).toBe(topology.preferenceLists[0]);
  expect(preferenceListOf(topology, 1023)).toBe(topology.preferenceLists[0]);
  expect(preferenceListOf(topology, 1024)).toBe(topology.preferenceLists[1]);
  expect(preferenceListOf(topology, 16_383)).toBe(topology.preferenceLists[15]);
  expect(() => preferenceListOf(topology, 16_384)).toThrow("every partition");
});

test("a namespace uses the first n replicas, or all of them if there are fewer", () => {
  expect(replicasOf(topology, 1, 2)).toEqual([3]);
  expect(replicasOf(topology, 2, 2)).toEqual([3, 4]);
  expect(replicasOf(topology, 3, 2)).toEqual([3, 4, 5]);
  expect(replicasOf(topology, 7, 2)).toEqual([3, 4, 5]);
});
