import { expect, test } from "vitest";
import { memberRow } from "../fixtures/member-row.fixture.ts";
import { ringPicture, type RingRow } from "./ring-picture.ts";

/** Builds a ring of consecutive runs of partitions, each given by its last partition and its only replica. */
function ringOf(
  replicas: number,
  members: RingRow["members"],
  ...lasts: (readonly [number, number])[]
): RingRow {
  const ranges = lasts.map(([lastPartition, replica], i) => {
    const firstPartition = (lasts[i - 1]?.[0] ?? -1) + 1;
    return { firstPartition, lastPartition, firstSlot: 0, lastSlot: 0, replicas: [replica], fallbacks: [] };
  });
  return {
    cluster: "c",
    epoch: 1,
    partitions: (ranges.at(-1)?.lastPartition ?? 0) + 1,
    replicas,
    members,
    ranges,
  };
}

test("actual and target shares are shown, along with each partition's first replica", () => {
  const shares = [
    { id: 7, name: "m7", replicas: 12, firstReplicas: 12 },
    { id: 9, name: "m9", replicas: 4, firstReplicas: 4 },
  ];
  const ring = ringOf(1, shares, [11, 7], [15, 9]);
  const text = ringPicture(ring, [memberRow(7, { weight: 300 }), memberRow(9, { weight: 100 })]);
  expect(text).toContain("c, epoch 1: 16 partitions, replication factor 1; members: 2, zones: 1");
  expect(text).toMatch(/1 {2}m7 +north +rack-7 +12 +12\.0 +12 {2}#{20}\n/);
  expect(text).toMatch(/2 {2}m9 +north +rack-9 +4 +4\.0 +4 {2}#{7}\n/);
  expect(text).toMatch(/\n {6}0 {2}1{12}2{4}\n$/);
});

test("the largest ring and more members than symbols still fit on a screen", () => {
  const members = Array.from({ length: 99 }, (_, index) => memberRow(index + 1));
  const shares = members.map(({ id }) => ({ id, name: `m${id}`, replicas: 496, firstReplicas: 165 }));
  const ring = ringOf(3, shares, ...Array.from({ length: 16_384 }, (_, at) => [at, (at % 99) + 1] as const));
  const strip = ringPicture(ring, members).split("1 in 16 partitions):\n")[1]?.trimEnd().split("\n") ?? [];
  expect(strip).toHaveLength(16);
  for (const line of strip) expect(line).toMatch(/^ *\d+ {2}[1-9A-Za-z*]{64}$/);
  expect(strip.at(-1)).toMatch(/^ {2}15360 /);
});

test("a member's target never exceeds the number of partitions", () => {
  const shares = [1, 2].map((id) => ({ id, name: `m${id}`, replicas: 16, firstReplicas: 8 }));
  const ring = ringOf(2, shares, [15, 1]);
  const text = ringPicture(ring, [memberRow(1, { weight: 1000 }), memberRow(2, { weight: 1 })]);
  expect(text).toMatch(/m1 .* 16 +16\.0 +8/);
});
