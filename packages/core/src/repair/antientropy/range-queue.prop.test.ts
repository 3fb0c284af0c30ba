import fc from "fast-check";
import { expect, test } from "vitest";
import { compareBytes } from "../../base/bytes.ts";
import { SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import { bucketStart } from "../../storage/keyspace.ts";
import { type QueuedRange, RangeQueue } from "./range-queue.ts";

const LEAVES = 16;
const LEAF_HASHES = 0x1_0000 / LEAVES;

const slots = fc.array(
  fc.record({
    records: fc.constantFrom(1, 200, 1_000, 10_000),
    namespaces: fc.subarray([1, 2, 256, SYSTEM_NAMESPACE]),
    leaves: fc.subarray([...Array.from({ length: LEAVES }).keys()]),
  }),
  { maxLength: 4 },
);

function takeAll(queue: RangeQueue, pieceRows?: number): QueuedRange[] {
  const ranges: QueuedRange[] = [];
  for (let range = queue.take(pieceRows); range !== null; range = queue.take(pieceRows)) ranges.push(range);
  return ranges;
}

test("each key of a leaf that was added is in exactly one range, and each new range has one last piece", () => {
  fc.assert(
    fc.property(slots, fc.constantFrom(300, 4_096), (contents, pieceRows) => {
      const queue = new RangeQueue((slot) => contents[slot]?.records ?? 0);
      const added = contents.flatMap((content, slot) =>
        content.leaves.filter((index) => queue.add(0, { slot, level: 1, index }, content)),
      );
      const ranges = takeAll(queue, pieceRows);
      expect(ranges.filter(({ isLast }) => isLast)).toHaveLength(added.length);
      const keys = contents.flatMap(({ namespaces, leaves }, slot) =>
        leaves
          .flatMap((leaf) => [0, 1_000, LEAF_HASHES - 1].map((offset) => leaf * LEAF_HASHES + offset))
          .flatMap((hash) => namespaces.map((namespace) => bucketStart(slot, namespace, hash))),
      );
      const counts = keys.map(
        (key) =>
          ranges.filter(({ from, to }) => compareBytes(from, key) <= 0 && compareBytes(key, to) < 0).length,
      );
      expect(counts.filter((count) => count !== 1)).toEqual([]);
    }),
  );
});

test.each([
  ["a large slot is one range for each namespace", 10_000, 3],
  ["a small slot is one range", 100, 1],
])("a leaf of %s", (_, records, ranges) => {
  const queue = new RangeQueue(() => records);
  queue.add(0, { slot: 7, level: 1, index: 3 }, { records, namespaces: [1, 2, 3] });
  expect(takeAll(queue)).toHaveLength(ranges);
});
