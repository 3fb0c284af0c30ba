import fc from "fast-check";
import { expect, test } from "vitest";
import type { MemberInfo } from "../../model/member.ts";
import { clusters, memberAt, topologyOf, topologyWith } from "../../fixtures/algorithms/cluster.fixture.ts";
import { candidatesOf } from "./domains.ts";
import { checkPlacement } from "../../fixtures/simulator/placement-check.ts";
import { rebalance } from "./rebalance.ts";

/**
 * The configured number of runs. These tests use a fraction of it, because each case takes several
 * milliseconds.
 */
const runs = Number(process.env["KVORUM_PROPERTY_RUNS"]);
const copies = fc.integer({ min: 1, max: 5 });
const bits = fc.integer({ min: 4, max: 7 });

function hostsOf(members: readonly MemberInfo[]): number {
  return new Set(members.map((member) => member.host)).size;
}

/**
 * Rebalances through each member set in `stages` and checks every result. Skips stages with too few hosts.
 */
function check(stages: readonly (readonly MemberInfo[])[], partitions: number, n: number): void {
  const [first = [], ...others] = stages;
  const topology = topologyOf(first, partitions, n, 3);
  let lists = topology.preferenceLists;
  for (const members of others) {
    if (hostsOf(members) < topology.replicas) continue;
    const input = { members: candidatesOf(members), copies: topology.replicas, maxFallbacks: 3 };
    lists = rebalance({ ...input, lists });
    expect(checkPlacement(topologyWith(members, topology.replicas, lists))).toEqual([]);
    expect(rebalance({ ...input, lists })).toEqual(lists);
  }
}

test("placement stays valid as members join, leave and change weight one at a time", () => {
  const change = fc.record({ at: fc.nat(11), weight: fc.integer({ min: 0, max: 10 }) });
  const changes = fc.array(change, { minLength: 1, maxLength: 6 });
  fc.assert(
    fc.property(clusters(12, 10), changes, bits, copies, (all, steps, bit, n) => {
      // A weight of 0 stands for a member that is not in the cluster.
      let now = all;
      const stages = steps.map(({ at, weight }) => {
        now = now.map((member, index) => (index === at % all.length ? { ...member, weight } : member));
        return now.filter((member) => member.weight > 0);
      });
      check([all, ...stages], 1 << bit, n);
    }),
    { numRuns: Math.ceil(runs / 10) },
  );
});

test("placement stays valid after many simultaneous changes, including to hosts and zones", () => {
  fc.assert(
    fc.property(clusters(12, 1000), clusters(12, 10), bits, copies, (before, after, bit, n) => {
      check([before, after], 1 << bit, n);
    }),
    { numRuns: Math.ceil(runs / 5) },
  );
});

test("placement stays valid after any change in a region that uses copysets", () => {
  const member = fc.record({ host: fc.nat(24), weight: fc.integer({ min: 0, max: 4 }) });
  const members = fc.array(member, { minLength: 60, maxLength: 60 });
  fc.assert(
    fc.property(members, members, fc.integer({ min: 1, max: 5 }), copies, (first, second, zones, n) => {
      // The second stage changes the first third of the members. A weight of 0 stands for a member that is
      // not in the cluster.
      const stages = [first, [...second.slice(0, 20), ...first.slice(20)]].map((stage) =>
        stage
          .map(({ host, weight }, at) =>
            memberAt(at + 1, { host: `host-${host}`, zone: `zone-${host % zones}`, weight }),
          )
          .filter(({ weight }) => weight > 0),
      );
      check(stages, 512, n);
    }),
    { numRuns: Math.ceil(runs / 20) },
  );
});
