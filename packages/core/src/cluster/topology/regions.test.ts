import { expect, test } from "vitest";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import type { Topology } from "../../model/topology.ts";
import { memberAt } from "../../fixtures/algorithms/cluster.fixture.ts";
import { formTopology } from "../../algorithms/ring/form-topology.ts";
import { checkPlacement } from "../../fixtures/simulator/placement-check.ts";
import { fromAll, localMembers, regionNames, regionOf, seenBy } from "../../algorithms/ring/regions.ts";
import { topologyText } from "../../algorithms/ring/topology-text.ts";
import { PlacementTargets, balanced } from "./balance.ts";
import { adopted, changed, joinedBy } from "../../fixtures/cluster/changes.fixture.ts";
import { afterChange } from "./topology-request.ts";
import { regionGone } from "./region-change.ts";
import { withMember } from "./succession.ts";

/** Members 1 to 4 are in eu, 5 to 8 in us. */
const member = (id: number) => ({
  ...memberAt(id, { host: `host-${id}`, zone: `zone-${id % 2}`, weight: 1 }),
  region: id < 5 ? "eu" : "us",
});
const MEMBERS = [1, 2, 3, 4, 5, 6, 7, 8].map(member);

function formed(members = MEMBERS): ReturnType<typeof formTopology> {
  const namespaces = [{ name: "default", policy: "siblings", n: 3 }];
  return formTopology(
    { cluster: "test", members, namespaces, partitions: 16, maxFallbacks: 1 },
    DEFAULT_LIMITS,
  );
}

function topologyOfTwo(members = MEMBERS): Topology {
  const result = formed(members);
  if (!result.ok) throw new Error(result.problems[0]?.text);
  return result.topology;
}

const replicasOf = ({ preferenceLists }: Topology) =>
  new Set(preferenceLists.flatMap(({ replicas, fallbacks }) => [...replicas, ...fallbacks]));
const EU = new Set([1, 2, 3, 4]);
const US = new Set([5, 6, 7, 8]);

test("each region stores all partitions on its own members", () => {
  const topology = topologyOfTwo();
  expect(checkPlacement(topology)).toEqual([]);
  const [eu, us] = fromAll(topology);
  expect(eu && replicasOf(eu)).toEqual(EU);
  expect(us && replicasOf(us)).toEqual(US);
});

test("members in all regions have the same topology text, each viewed from its own region", () => {
  const topology = topologyOfTwo();
  const fromUs = seenBy(topology, 7);
  expect(topologyText(fromUs)).toBe(topologyText(topology));
  expect(localMembers(fromUs).map(({ id }) => id)).toEqual([5, 6, 7, 8]);
  const next = changed(fromUs, { kind: "weigh", member: 7, weight: 3 });
  const heard = adopted(topology, next);
  expect(heard.digest).toEqual(next.digest);
  expect(heard.preferenceLists).toEqual(topology.preferenceLists);
});

test("moves in one region do not affect other regions", () => {
  const heavier = changed(seenBy(topologyOfTwo(), 7), { kind: "weigh", member: 7, weight: 3 });
  const options = { goals: new PlacementTargets(1), concurrency: 100, isReachable: () => true };
  const moving = balanced(heavier, options);
  expect(moving?.preferenceLists.some(({ move }) => move?.member === 7)).toBe(true);
  const eu = seenBy(moving ?? heavier, 1);
  expect(eu.preferenceLists).toEqual(topologyOfTwo().preferenceLists);
  expect(balanced(seenBy(heavier, 1), options)).toBeNull();
});

test("partitions are split in all regions", () => {
  const split = changed(topologyOfTwo(), { kind: "split", partitions: 64 });
  expect(fromAll(split).map(({ preferenceLists }) => preferenceLists.length)).toEqual([64, 64]);
  expect(checkPlacement(split).filter((text) => !text.includes("share"))).toEqual([]);
});

test("the host count is checked in the leaving member's region", () => {
  const removal = (id: number) => ({ kind: "remove", member: id, state: "leaving" }) as const;
  const without8 = changed(topologyOfTwo(), removal(8));
  expect(afterChange(without8, removal(7), DEFAULT_LIMITS)).toMatchObject({ ok: false });
  expect(changed(without8, removal(1)).members[0]?.state).toBe("leaving");
});

test("abandoning members without a majority reassigns their partitions within their own region", () => {
  const next = changed(seenBy(topologyOfTwo(), 5), { kind: "abandon", members: [6] });
  expect(replicasOf(seenBy(next, 1))).toEqual(replicasOf(topologyOfTwo()));
  // With too few hosts left, lost members keep their places until new members take them.
  const short = changed(topologyOfTwo(), { kind: "abandon", members: [6, 7] });
  expect(replicasOf(seenBy(short, 5))).toEqual(replicasOf(seenBy(topologyOfTwo(), 5)));
});

test("a member can join only an existing region", () => {
  const spec = { ...member(9), region: "asia" };
  expect(withMember(topologyOfTwo(), spec, DEFAULT_LIMITS)).toEqual({
    ok: false,
    text: "asia is not a region of this cluster, which has eu, us; add it with: kvorum region add asia",
  });
  expect(withMember(topologyOfTwo(), { ...spec, region: "us" }, DEFAULT_LIMITS)).toMatchObject({ ok: true });
});

test("a region can grow one member at a time, independently of other regions", () => {
  const next = joinedBy(topologyOfTwo([...MEMBERS.slice(0, 2), ...MEMBERS.slice(4, 6)]), member(3));
  expect(next.replicas).toBe(2);
  expect(changed(next, { kind: "weigh", member: 7, weight: 2 }).epoch).toBe(3);
});

test("a region needs a host for each replica", () => {
  const result = formed(MEMBERS.slice(0, 6));
  expect(result.ok ? [] : result.problems.map(({ text }) => text)).toEqual([
    "region us has 2 hosts, but each region needs 3 because replicas must be on different hosts",
  ]);
  // Equally small regions are allowed: as in a single-region cluster, keys then get fewer replicas than the
  // namespace asks for.
  const few = formed([...MEMBERS.slice(0, 2), ...MEMBERS.slice(4, 6)]);
  expect(few.ok && few.topology.replicas).toBe(2);
});

test("a region with no remaining members is removed, and its members are rejected", () => {
  const next = changed(seenBy(topologyOfTwo(), 5), { kind: "abandon", members: [1, 2, 3, 4] });
  expect(replicasOf(next)).toEqual(US);
  expect(next.preferenceLists.every(({ since }) => since === next.epoch)).toBe(true);
  expect(next.namespaces[0]?.decision.actorEpoch).toBe(next.epoch);
  expect(next.regions).toMatchObject([{ id: 2, name: "us" }]);
  expect(adopted(topologyOfTwo(), next).namespaces[0]?.decision.actorEpoch).toBe(next.epoch);
  // Losing the region that does not decide leaves the deciding region, and so the actor of conditional
  // writes, unchanged.
  const other = changed(topologyOfTwo(), { kind: "abandon", members: [5, 6, 7, 8] });
  expect(other.namespaces[0]?.decision.actorEpoch).toBe(0);
  const options = { goals: new PlacementTargets(1), concurrency: 100, isReachable: () => false };
  expect(balanced(next, options)?.members.map(({ id }) => id)).toEqual([5, 6, 7, 8]);
});

test("a new region can be removed before it serves clients", () => {
  const announced = changed(topologyOfTwo(), { kind: "add-region", region: "asia" });
  const joined = joinedBy(announced, ...[9, 10, 11].map((id) => ({ ...member(id), region: "asia" })));
  const filling = changed(joined, { kind: "add-region", region: "asia" });
  expect(filling.regions[2]).toMatchObject({ name: "asia", change: { kind: "syncing", other: 1 } });
  expect(filling.announced).toBeNull();
  expect(topologyText(adopted(joined, filling))).toBe(topologyText(filling));
  expect(afterChange(filling, { kind: "decide", namespace: 1, regions: ["asia"] }, DEFAULT_LIMITS)?.ok).toBe(
    false,
  );
  const gone = changed(filling, { kind: "remove-region", region: "asia" });
  expect(gone.regions.map(({ name }) => name)).toEqual(["eu", "us"]);
  expect(gone.members.filter(({ state }) => state === "left").map(({ id }) => id)).toEqual([9, 10, 11]);
});

test("the remaining region keeps its name and ID after the first region is removed", () => {
  const topology = topologyOfTwo();
  const leaving = topology.regions[0];
  if (leaving === undefined) throw new Error("the first region must exist");
  const left = regionGone(topology, leaving);
  expect(regionNames(left)).toEqual(["us"]);
  const announced = changed(left, { kind: "add-region", region: "asia" });
  expect(announced.regions.map(({ name }) => name)).toEqual(["us"]);
  expect([4, 5].map((id) => regionOf(left, id))).toEqual([-1, 2]);
});

test("a lost member does not prevent its region from leaving", () => {
  const three = topologyOfTwo([...MEMBERS.slice(0, 3), ...MEMBERS.slice(4, 7)]);
  const lost = { kind: "remove", member: 5, state: "lost" } as const;
  const leaving = changed(three, { kind: "remove-region", region: "us" });
  expect(changed(leaving, lost).members.find(({ id }) => id === 5)?.state).toBe("lost");
});
