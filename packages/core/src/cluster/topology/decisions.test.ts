/** Tests who votes on topologies, and how lists of deciding regions follow requests and losses. */
import { expect, test } from "vitest";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import type { Topology } from "../../model/topology.ts";
import { row, topologyOf } from "../../fixtures/algorithms/cluster.fixture.ts";
import { formTopology } from "../../algorithms/ring/form-topology.ts";
import { seenBy } from "../../algorithms/ring/regions.ts";
import { adopted, changed, joinedBy } from "../../fixtures/cluster/changes.fixture.ts";
import { servingTopology } from "../../membership/recovery/bootstrap.ts";
import { upgradedNamespaces } from "./global-keys.ts";
import { awaitedHere, withReady } from "./handovers.ts";
import { withCleanupDone } from "./namespace-region-change.ts";
import { followedBy, successorViolation } from "./succession.ts";
import { afterChange } from "./topology-request.ts";
import { votersOf } from "./voters.ts";

/** Forms regions that are named by the letters of `names`, with three members each. */
function formed(names: string, policy = "strong"): Topology {
  const members = row(3 * names.length, 3).map((member, at) => ({ ...member, region: names.charAt(at / 3) }));
  const namespaces = [{ name: "default", policy, n: 3 }];
  const result = formTopology({ cluster: "test", members, namespaces, partitions: 16, maxFallbacks: 0 });
  if (!result.ok) throw new Error(result.problems[0]?.text);
  return result.topology;
}

const decide = (names: string) => ({ kind: "decide", namespace: 1, regions: names.split("") }) as const;
const decisionIn = ({ namespaces }: Topology) => namespaces[0]?.decision;

function ready(topology: Topology, members = topology.members.map(({ id }) => id)): Topology {
  return members.reduce((current, member) => {
    const seen = seenBy(current, member);
    return (
      withReady(
        seen,
        member,
        awaitedHere(seen).map(({ name }) => name),
      ) ?? current
    );
  }, topology);
}

test.each([
  [2, 2],
  [4, 3],
  [5, 5],
  [8, 5],
  [9, 7],
])("a region of %i hosts has %i voters", (hosts, voters) => {
  expect(votersOf(topologyOf(row(hosts, 3), 16, 3, 0))[0]?.members).toHaveLength(voters);
});

test("voters hold data, are on different hosts, and are spread over the zones", () => {
  const members = row(8, 1).map((member, at) => ({
    ...member,
    host: "pprstuvw".charAt(at),
    zone: "aaaaabcd".charAt(at),
  }));
  const topology = { ...topologyOf(members.slice(0, 7), 64, 3, 0), members };
  expect(votersOf(topology)[0]?.members).toEqual([1, 6, 7, 3, 4]);
});

test.each([
  ["ab", "strong", "at least three"],
  ["", "strong", "at least three"],
  ["aab", "strong", "listed twice"],
  ["abx", "strong", "no such region"],
  ["abc", "lww", "until the upgrade from 1.0.0-rc.3 is complete"],
])("the regions '%s' cannot decide under the policy %s", (names, policy, text) => {
  const next = afterChange(formed("abc", policy), decide(names), DEFAULT_LIMITS);
  expect(next?.ok === false && next.text).toContain(text);
});

test("a takeover ends when a majority of regions is ready, and reordering the regions needs no takeover", () => {
  const almost = ready(changed(ready(changed(formed("abc"), decide("a"))), decide("abc")), [1, 2, 3, 4, 7]);
  expect(decisionIn(almost)?.from).toEqual([1]);
  const reordered = changed(ready(almost, [8]), decide("cab"));
  expect(decisionIn(reordered)).toEqual({ regions: [3, 1, 2], since: reordered.epoch, actorEpoch: 0 });
});

test.each([
  ["one member", [9], { regions: [1, 2, 3], since: 0, actorEpoch: 0 }],
  ["one region", [7, 8, 9], { regions: [1, 2, 0], since: 0, actorEpoch: 0 }],
  ["two regions", [1, 2, 3, 7, 8, 9], { regions: [2], since: 3, actorEpoch: 3 }],
  [
    "most of a region",
    [8, 9],
    { regions: [1, 2, 3], since: 3, actorEpoch: 0, from: [1, 2, 3], damaged: [3], ready: [] },
  ],
])("three deciding regions after the loss of %s", (_, members, decision) => {
  const before = seenBy(ready(changed(formed("abc"), decide("abc"))), 4);
  expect(decisionIn(adopted(before, changed(before, { kind: "abandon", members })))).toEqual(decision);
});

test("a leaving region hands over the system namespace before its data", () => {
  const leaving = changed(formed("abc"), { kind: "remove-region", region: "c" });
  expect(awaitedHere(leaving).map(({ isDeferred }) => isDeferred)).toEqual([false, false, true]);
  expect(leaving.systemDecision).toMatchObject({ regions: [1], from: [1, 2, 3] });
});

test.each([[[1, 1, 2]], [[1, 2, 4]], [[1, 0, 0]], [[]]])(
  "a topology with the deciding regions %j is invalid",
  (regions) => {
    const before = formed("abc");
    expect(
      successorViolation(
        before,
        followedBy(before, { systemDecision: { regions, since: 2, actorEpoch: 0 } }),
      ),
    ).not.toBeNull();
  },
);

test("a majority of regions decides a strong namespace from the first epoch on", () => {
  expect(decisionIn(formed("abc"))).toEqual({ regions: [1, 2, 3], since: 0, actorEpoch: 0 });
});

const AUTO = { kind: "decide", namespace: 1, regions: null } as const;
const place = (names: string) => ({ kind: "place", namespace: 1, regions: names.split("") }) as const;

function withRegionAdded(topology: Topology): Topology {
  const request = { kind: "add-region", region: "z" } as const;
  const members = row(30, 3)
    .slice(-3)
    .map((member) => ({ ...member, region: "z" }));
  return ready(ready(changed(joinedBy(changed(topology, request), ...members), request)));
}

test.each([
  ["a", [1]],
  ["ab", [1, 2, 3]],
  ["abc", [1, 2, 3, 4]],
])("a strong namespace in the regions '%s' follows the addition of a region", (names, regions) => {
  expect(decisionIn(withRegionAdded(formed(names)))?.regions).toEqual(regions);
});

test.each([
  ["abcd", { kind: "remove-region", region: "a" }, [1, 2, 3, 4], [2, 3, 4]],
  ["ab", { kind: "remove-region", region: "a" }, [1], [2]],
  ["abc", place("bc"), [1, 2, 3], [2]],
  ["abc", { kind: "abandon", members: [1, 2, 3] }, [0, 2, 3], [2]],
  ["abcd", { kind: "abandon", members: [7, 8, 9] }, [1, 2, 0, 4], [1, 2, 4]],
] as const)("a strong namespace in the regions '%s' follows %j", (names, request, from, regions) => {
  const before = seenBy(formed(names), 4);
  const next = seenBy(adopted(before, changed(before, request)), 4);
  expect(decisionIn(next)).toMatchObject({ from, regions, actorEpoch: 0 });
  // The departing region keeps its data until the namespace's takeover has ended, even if the system
  // namespace's ends first.
  const handovers = awaitedHere({ ...next, systemDecision: { regions: [2], since: 0, actorEpoch: 0 } });
  expect(handovers.filter(({ isLast, isDeferred }) => isLast && !isDeferred)).toEqual([]);
});

test("canceling the removal of a namespace from a region cancels its takeover", () => {
  const next = changed(changed(formed("abc"), place("ab")), place("abc"));
  expect(decisionIn(next)).toEqual({ regions: [1, 2, 3], since: next.epoch, actorEpoch: 0 });
});

test("an operator's list is kept until 'auto', even if it equals the automatic one", () => {
  const pinned = withRegionAdded(adopted(formed("ab"), changed(formed("ab"), decide("a"))));
  expect(decisionIn(pinned)?.regions).toEqual([1]);
  expect(() => changed(pinned, { kind: "remove-region", region: "a" })).toThrow("deciders default auto");
  expect(decisionIn(changed(pinned, AUTO))?.regions).toEqual([1, 2, 3]);
  expect(afterChange(changed(pinned, AUTO), AUTO, DEFAULT_LIMITS)).toBeNull();
  expect(() => changed(formed("abc", "lww"), AUTO)).toThrow("until the upgrade");
});

test("a namespace returns to all regions one region at a time, and a majority then decides it", () => {
  const request = { kind: "place", namespace: 1, regions: null } as const;
  let topology = withRegionAdded(changed(formed("ab"), place("ab")));
  expect(decisionIn(topology)?.regions).toEqual([1]);
  topology = changed(topology, request);
  expect(afterChange(topology, request, DEFAULT_LIMITS)).toBeNull();
  const [info] = adopted(topology, changed(ready(ready(topology)), request)).namespaces;
  expect([info?.regions, info?.wasRestricted, info?.decision.regions]).toEqual([undefined, true, [1, 2, 3]]);
});

test.each([
  ["ab", "lww", [1]],
  ["abc", "siblings", [1, 2, 3]],
])("a new cluster in the regions '%s' begins with global keys under %s", (names, policy, regions) => {
  const configured = formed(names, policy);
  expect([configured.protocol, decisionIn(configured)?.regions]).toEqual([19, [1]]);
  const { protocol, namespaces } = adopted(configured, servingTopology(configured) ?? configured);
  expect(protocol).toBe(21);
  expect(namespaces[0]).toMatchObject({ hasGlobalKeys: true, isPinned: undefined });
  expect(namespaces[0]?.decision).toEqual({ regions, since: 0, actorEpoch: 0 });
});

test.each([
  ["a", "siblings"],
  ["abc", "merge"],
  ["abc", "strong"],
])("the regions '%s' need no global keys under %s", (names, policy) => {
  const configured = formed(names, policy);
  expect([servingTopology(configured), upgradedNamespaces(configured)]).toEqual([null, null]);
});

test("an upgrade waits for a takeover, and keeps the deciding region until it is released", () => {
  const taking = changed(formed("abc", "siblings"), decide("b"));
  expect([taking.protocol, upgradedNamespaces(taking)]).toEqual([19, null]);
  const before = ready(taking);
  const upgraded = followedBy(before, { namespaces: upgradedNamespaces(before) ?? [] });
  expect(upgraded.namespaces[0]).toMatchObject({
    hasGlobalKeys: true,
    isPinned: true,
    decision: { regions: [2] },
  });
  const released = changed(upgraded, { kind: "decide", namespace: 1, regions: null });
  expect(decisionIn(released)).toMatchObject({ regions: [2, 1, 3], from: [2] });
});

test("a namespace has global keys exactly while several regions store it", () => {
  const placed = (topology: Topology, names: string): Topology =>
    ready(ready(changed(topology, place(names))));
  const stateOf = ({ namespaces: [info] }: Topology) => [info?.hasGlobalKeys, info?.decision.regions];
  const cleaned = (topology: Topology): Topology =>
    topology.members.reduce((current, { id }) => withCleanupDone(current, id, 1) ?? current, topology);
  const configured = formed("abc", "siblings");
  const two = cleaned(placed(servingTopology(configured) ?? configured, "ab"));
  const one = cleaned(placed(two, "a"));
  const twoAgain = placed(one, "ac");
  expect([two, one, twoAgain, placed(twoAgain, "abc")].map(stateOf)).toEqual([
    [true, [1]],
    [undefined, [1]],
    [true, [1]],
    [true, [1, 2, 3]],
  ]);
});
