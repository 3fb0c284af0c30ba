import { expect, test } from "vitest";
import type { MemberInfo } from "../../model/member.ts";
import type { PreferenceList } from "../../model/topology.ts";
import { allocate } from "./allocator.ts";
import { sharedCounts, memberAt, topologyWith } from "../../fixtures/algorithms/cluster.fixture.ts";
import { candidatesOf } from "./domains.ts";
import { checkPlacement } from "../../fixtures/simulator/placement-check.ts";
import { rebalance } from "./rebalance.ts";

const PARTITIONS = 16_384;

/** Members on hosts of eight, which are distributed over three zones. */
function fleet(count: number): MemberInfo[] {
  return Array.from({ length: count }, (_, at) =>
    memberAt(at + 1, { host: `host-${at >> 3}`, zone: `zone-${(at >> 3) % 3}`, weight: 1 }),
  );
}

function placed(members: readonly MemberInfo[]): readonly PreferenceList[] {
  return allocate({ members: candidatesOf(members), partitions: PARTITIONS, n: 3, maxFallbacks: 3 }).lists;
}

/** Rebalances, checks the result, and returns it with the number of replicas that are copied. */
function changed(lists: readonly PreferenceList[], members: readonly MemberInfo[]) {
  const next = rebalance({ members: candidatesOf(members), lists, copies: 3, maxFallbacks: 3 });
  expect(checkPlacement(topologyWith(members, 3, next))).toEqual([]);
  const moved = next.flatMap(({ replicas }, at) =>
    replicas.filter((id) => lists[at]?.replicas.includes(id) === false),
  );
  return { next, moved: moved.length };
}

function shareOfPairs(lists: readonly PreferenceList[], members: number): number {
  return sharedCounts(lists).length / members / (members - 1);
}

const THOUSAND = placed(fleet(1_000));

test.each([
  ["nothing", fleet(1_000)],
  ["a member joins", fleet(1_001)],
  ["a host joins", fleet(1_008)],
  ["the cluster grows by 10 percent", fleet(1_096)],
  ["a member leaves", fleet(1_000).slice(1)],
  ["a host leaves", fleet(1_000).slice(8)],
])(
  "with a thousand members, when %s, few member pairs share a partition and data movement is near the minimum",
  (_, members) => {
    const { next, moved } = changed(THOUSAND, members);
    const least = (Math.abs(members.length - 1_000) * 3 * PARTITIONS) / Math.max(1_000, members.length);
    expect(moved).toBeLessThanOrEqual(1.1 * least);
    expect(shareOfPairs(next, members.length)).toBeLessThanOrEqual(0.02);
    expect(changed(next, members).next).toEqual(next);
  },
);

test("few member pairs share a partition after a cluster grows from three hosts to a thousand members", () => {
  let [lists, moved, least] = [placed(fleet(24)), 0, 0];
  for (let before = 24; before < 1_008;) {
    const count = Math.min(1_008, before + 24 * Math.ceil(before / 200));
    const step = changed(lists, fleet(count));
    [lists, moved, least, before] = [
      step.next,
      moved + step.moved,
      least + ((count - before) * 3 * PARTITIONS) / count,
      count,
    ];
  }
  expect(moved / least).toBeLessThanOrEqual(1.1);
  expect(shareOfPairs(lists, 1_008)).toBeLessThanOrEqual(0.02);
});
