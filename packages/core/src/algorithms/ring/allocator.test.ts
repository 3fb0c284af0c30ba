import { describe, expect, test } from "vitest";
import type { MemberInfo } from "../../model/member.ts";
import type { Topology } from "../../model/topology.ts";
import { allocate } from "./allocator.ts";
import { sharedCounts, memberAt, row, tally, topologyOf } from "../../fixtures/algorithms/cluster.fixture.ts";
import { candidatesOf, domainsOf } from "./domains.ts";
import { fairShares } from "./fair-share.ts";
import { checkPlacement } from "../../fixtures/simulator/placement-check.ts";

/**
 * Enumerates every cluster of `members` members with weights 1 and 2 in at most `zonesMax` zones, up to
 * renaming. A zone is given as its numbers of members of weight 1 and of weight 2; zones are in descending
 * order.
 */
function* shapes(members: number, zonesMax: number): Generator<[number, number][]> {
  function* rest(
    left: number,
    most: readonly [number, number],
    zones: [number, number][],
  ): Generator<[number, number][]> {
    if (left === 0) yield [...zones];
    if (left === 0 || zones.length === zonesMax) return;
    for (let light = Math.min(left, most[0]); light >= 0; light--) {
      const heavyMost = light === most[0] ? Math.min(left - light, most[1]) : left - light;
      for (let heavy = heavyMost; heavy >= 0; heavy--) {
        if (light + heavy > 0) yield* rest(left - light - heavy, [light, heavy], [...zones, [light, heavy]]);
      }
    }
  }
  yield* rest(members, [members, members], []);
}

function build(
  shape: readonly (readonly [number, number])[],
  membersPerHost: number,
  idOf: (at: number) => number,
): MemberInfo[] {
  let at = 0;
  return shape.flatMap(([light, heavy], zone) =>
    Array.from({ length: light + heavy }, (_, i) => {
      const host = `host-${zone}-${Math.floor(i / membersPerHost)}`;
      return memberAt(idOf(at++), { host, zone: `zone-${zone}`, weight: i < light ? 1 : 2 });
    }),
  );
}

/**
 * Returns the largest deviation, over all members and all k, between a member's count among the first k
 * replicas and its fair share.
 */
function worstPrefix({ members, preferenceLists: lists, replicas }: Topology): number {
  const domains = domainsOf(candidatesOf(members));
  let worst = 0;
  for (let k = 1; k <= replicas; k++) {
    const shares = fairShares(domains, lists.length, k);
    domains.members.forEach(({ id }, at) => {
      const count = lists.filter((list) => list.replicas.slice(0, k).includes(id)).length;
      worst = Math.max(worst, Math.abs(count - (shares[at] ?? 0)));
    });
  }
  return worst;
}

describe("every small cluster (16 partitions, n up to 3, up to 4 zones, weights 1 and 2)", () => {
  test.each([1, 2, 3, 4, 5, 6])(
    "of %d members satisfies the placement rules, including for every smaller n",
    (count) => {
      const orders = [(at: number) => at + 1, (at: number) => ((at * 5 + 3) % 7) * 10 + 1];
      for (const shape of shapes(count, 4)) {
        for (const membersPerHost of [1, 2, 3]) {
          for (const idOf of orders) {
            const members = build(shape, membersPerHost, idOf);
            for (let n = 1; n <= 3; n++) {
              const topology = topologyOf(members, 16, n, 3);
              const title = `${JSON.stringify(shape)}, ${membersPerHost} per host, n ${n}`;
              expect({ title, problems: checkPlacement(topology) }).toEqual({ title, problems: [] });
              expect({ title, off: worstPrefix(topology) > 1 + 1e-7 }).toEqual({ title, off: false });
            }
          }
        }
      }
    },
  );
});

describe("when a member dies", () => {
  const members = row(10, 1);
  const { lists } = allocate({ members: candidatesOf(members), partitions: 256, n: 3, maxFallbacks: 3 });

  test("the surviving replicas of its partitions are spread almost evenly over the other members", () => {
    const pairs = sharedCounts(lists);
    expect(pairs).toHaveLength(90);
    // Each ordered pair of members shares 256 * 3 * 2 / 90 = 17.07 partitions on average.
    expect(Math.min(...pairs)).toBeGreaterThanOrEqual(15);
    expect(Math.max(...pairs)).toBeLessThanOrEqual(19);
  });

  test("its role as first replica is spread over all other members", () => {
    const pairs = tally(lists.map(({ replicas }) => [replicas[0] ?? 0, replicas[1] ?? 0] as const));
    expect(pairs).toHaveLength(90);
    expect(Math.max(...pairs)).toBeLessThanOrEqual(6);
  });

  test("its fallback writes are spread almost evenly over the other members", () => {
    const pairs = tally(
      lists.flatMap(({ replicas, fallbacks }) =>
        replicas.map((replica) => [replica, fallbacks[0] ?? 0] as const),
      ),
    );
    expect(pairs).toHaveLength(90);
    expect(Math.min(...pairs)).toBeGreaterThanOrEqual(6);
    expect(Math.max(...pairs)).toBeLessThanOrEqual(11);
  });
});

describe("fallbacks", () => {
  test.each([
    [3, 3, 0],
    [4, 3, 1],
    [9, 3, 3],
    [9, 2, 2],
    [9, 0, 0],
  ])("with %i hosts and a limit of %i, each partition has %i", (hosts, maxFallbacks, count) => {
    for (const { fallbacks } of topologyOf(row(hosts, 3), 16, 3, maxFallbacks).preferenceLists)
      expect(fallbacks).toHaveLength(count);
  });

  test("are spread by weight at each position", () => {
    const members = row(12, 1).map((member) => ({ ...member, weight: member.id <= 6 ? 1 : 3 }));
    const { lists } = allocate({ members: candidatesOf(members), partitions: 1024, n: 3, maxFallbacks: 2 });
    for (const position of [0, 1]) {
      const light = lists.filter(({ fallbacks }) => (fallbacks[position] ?? 0) <= 6).length;
      expect(Math.abs(light - 256)).toBeLessThan(20);
    }
  });
});

test("another layout is tried if the first does not allow balanced first replicas", () => {
  const weights = [10, 3, 4, 5, 1, 9, 1, 1, 5, 1];
  const members = weights.map((weight, at) => {
    const host = Math.floor(at / 3);
    return memberAt(at + 1, { host: `host-${host}`, zone: host < 3 ? "large" : "small", weight });
  });
  expect(checkPlacement(topologyOf(members, 16, 4, 3))).toEqual([]);
});

test("the largest cluster can be placed: 16,384 partitions, 200 members, 7 replicas", () => {
  const members = row(200, 4).map((member) => ({ ...member, weight: 1 + (member.id % 10) }));
  expect(checkPlacement(topologyOf(members, 16_384, 7, 3))).toEqual([]);
});
