import { describe, expect, test } from "vitest";
import type { MemberInfo } from "../../model/member.ts";
import type { PreferenceList } from "../../model/topology.ts";
import { allocate } from "./allocator.ts";
import { sharedCounts, memberAt, row, topologyWith } from "../../fixtures/algorithms/cluster.fixture.ts";
import { candidatesOf } from "./domains.ts";
import { checkPlacement } from "../../fixtures/simulator/placement-check.ts";
import { rebalance } from "./rebalance.ts";

function placed(members: readonly MemberInfo[], n = 3): readonly PreferenceList[] {
  return allocate({ members: candidatesOf(members), partitions: 256, n, maxFallbacks: 3 }).lists;
}

/** Rebalances `lists` onto `members`, and asserts that the new placement is valid. */
function changed(
  lists: readonly PreferenceList[],
  members: readonly MemberInfo[],
): readonly PreferenceList[] {
  const copies = lists[0]?.replicas.length ?? 0;
  const next = rebalance({ members: candidatesOf(members), lists, copies, maxFallbacks: 3 });
  expect(checkPlacement(topologyWith(members, copies, next))).toEqual([]);
  return next;
}

/** Counts the replicas that must be copied: those on members that did not hold the partition before. */
function moved(lists: readonly PreferenceList[], next: readonly PreferenceList[]): number {
  return next.reduce(
    (sum, { replicas }, at) =>
      sum + replicas.filter((id) => lists[at]?.replicas.includes(id) === false).length,
    0,
  );
}

/** Counts the partitions whose replica list changed in more than one position. */
function reordered(lists: readonly PreferenceList[], next: readonly PreferenceList[]): number {
  return next.filter(
    ({ replicas }, at) => replicas.filter((id, position) => lists[at]?.replicas[position] !== id).length > 1,
  ).length;
}

function held(lists: readonly PreferenceList[], id: number): number {
  return lists.filter(({ replicas }) => replicas.includes(id)).length;
}

/** Returns the lists at each step as a cluster grows from 3 to 13 members and shrinks back to 3. */
function growAndShrink(zones: number): { size: number; lists: readonly PreferenceList[] }[] {
  const stages = [{ size: 3, lists: placed(row(3, zones)) }];
  const to = (size: number) =>
    stages.push({ size, lists: changed(stages.at(-1)?.lists ?? [], row(size, zones)) });
  for (let size = 4; size <= 13; size++) to(size);
  for (let size = 12; size >= 3; size--) to(size);
  return stages;
}

describe("from 3 members to 13 and back", () => {
  test.each([1, 3])(
    "replicas move only to a joining member or from a leaving member (zones: %d)",
    (zones) => {
      const stages = growAndShrink(zones);
      for (const [at, after] of stages.slice(1).entries()) {
        const before = stages[at] ?? after;
        const larger = after.size > before.size ? after : before;
        expect(moved(before.lists, after.lists)).toBe(held(larger.lists, larger.size));
      }
    },
  );

  test("other replicas keep their positions, and shared partitions are spread almost evenly over member pairs", () => {
    const stages = growAndShrink(1);
    for (const [at, { size, lists }] of stages.slice(1).entries()) {
      // Growing reorders no list. In shrinking, the remaining members must take the last vacancies at any
      // position, so a few lists may be reordered.
      const mostReordered = at < 10 ? 0 : size > 4 ? 2 : 8;
      expect(reordered(stages[at]?.lists ?? [], lists)).toBeLessThanOrEqual(mostReordered);
      const pairs = sharedCounts(lists);
      expect(pairs).toHaveLength(size * (size - 1));
      const average = (256 * 3 * 2) / pairs.length;
      expect(Math.min(...pairs)).toBeGreaterThan(average - 4);
      expect(Math.max(...pairs)).toBeLessThan(average + 4);
    }
  });
});

test("nothing moves when nothing changes", () => {
  const members = row(10, 4);
  const lists = placed(members);
  expect(changed(lists, members)).toEqual(lists);
  const more = changed(lists, row(11, 4));
  expect(changed(more, row(11, 4).toReversed())).toEqual(more);
});

test("a weight change moves only the replicas that the member gains or loses", () => {
  const members = row(10, 1);
  const heavy = members.map((member) => (member.id === 4 ? { ...member, weight: 2 } : member));
  const lists = placed(members);
  const next = changed(lists, heavy);
  expect(moved(lists, next)).toBe(held(next, 4) - held(lists, 4));
  const back = changed(next, members);
  expect(moved(next, back)).toBe(held(next, 4) - held(back, 4));
});

test("a new zone gets one replica of each partition, taken from a zone that has two", () => {
  const lists = placed(row(6, 2));
  const next = changed(lists, [...row(6, 2), memberAt(7, { host: "new", zone: "new", weight: 1 })]);
  expect(held(next, 7)).toBe(256);
  expect(moved(lists, next)).toBe(256);
});

test("the replicas of a removed zone move to the other zones", () => {
  const lists = placed(row(9, 3));
  const left = row(9, 3).filter((member) => member.zone !== "zone-1");
  expect(moved(lists, changed(lists, left))).toBe(256);
});

test("a zone's only member holds every partition, but is first replica for no more than its share", () => {
  const weights = [7, 6, 7, 6, 10, 10, 5, 3];
  const members = weights.map((weight, at) =>
    memberAt(at + 50, { host: `host-${Math.max(at, 1)}`, zone: at === 7 ? "small" : "large", weight }),
  );
  expect(changed(placed(row(2, 1), 2).slice(0, 16), members)).toHaveLength(16);
});

test("invalid fallbacks are replaced even if no replica moves", () => {
  const members = row(5, 1);
  const lists = placed(members, 1).map((list) => ({ ...list, fallbacks: [99, 98, 97] }));
  const next = changed(lists, members);
  expect(moved(lists, next)).toBe(0);
  expect(next.every(({ fallbacks }) => fallbacks.length === 3)).toBe(true);
});
