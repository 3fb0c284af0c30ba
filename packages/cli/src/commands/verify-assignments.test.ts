import { expect, test } from "vitest";
import { assignSlots } from "./verify.ts";

/** A ring of 256 partitions, each at three neighboring members. */
function ring(members: number) {
  const ranges = Array.from({ length: 256 }, (_, at) => ({
    firstPartition: at,
    lastPartition: at,
    firstSlot: 64 * at,
    lastSlot: 64 * at + 63,
    replicas: [0, 1, 2].map((next) => 1 + ((at + next) % members)),
    fallbacks: [],
  }));
  return { ranges };
}

test("three members compare a third each, in one contiguous range", () => {
  expect(assignSlots(ring(3), 3, new Set([1, 2, 3]))).toEqual([
    { first: 0, last: 5_503, member: 1 },
    { first: 5_504, last: 11_007, member: 3 },
    { first: 11_008, last: 16_383, member: 2 },
  ]);
});

test.each([1, 3])(
  "with %d replicas, every slot is compared once, by a replica that answers if there is one",
  (n) => {
    const { ranges } = ring(8);
    const found = assignSlots({ ranges }, n, new Set([1, 2, 3, 4, 5, 6, 7]));
    expect(found.map(({ first }) => first)).toEqual([0, ...found.slice(0, -1).map(({ last }) => last + 1)]);
    for (const { firstSlot, replicas } of ranges) {
      const able = replicas.slice(0, n).filter((replica) => replica !== 8);
      expect(able.length === 0 ? [0] : able).toContain(
        found.findLast(({ first }) => first <= firstSlot)?.member,
      );
    }
    const slotsOf = (member: number) =>
      found.reduce((sum, range) => sum + (range.member === member ? range.last - range.first + 1 : 0), 0);
    expect(Math.max(...[1, 2, 3, 4, 5, 6, 7].map(slotsOf))).toBeLessThan(3_200);
  },
);
