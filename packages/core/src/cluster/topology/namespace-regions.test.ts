import { expect, test } from "vitest";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import type { Topology } from "../../model/topology.ts";
import { memberAt } from "../../fixtures/algorithms/cluster.fixture.ts";
import { formTopology } from "../../algorithms/ring/form-topology.ts";
import { isServedIn, regionsWith, seenBy } from "../../algorithms/ring/regions.ts";
import { describeDifference, topologyText } from "../../algorithms/ring/topology-text.ts";
import { adopted, changed, joinedBy } from "../../fixtures/cluster/changes.fixture.ts";
import { type TopologyRequest, afterChange } from "./topology-request.ts";
import { awaitedHere, withReady } from "./handovers.ts";
import { ABSENT_EPOCHS_MIN, withCleanupDone } from "./namespace-region-change.ts";
import { relationOf, withNamespace } from "./succession.ts";

const REGIONS = ["asia", "eu", "us"];
const memberIn = (id: number, region: string) => ({
  ...memberAt(id, { host: `host-${id}`, zone: "zone", weight: 1 }),
  region,
});

/** Forms a topology with three members in each of `regions`. */
function formed(regions = REGIONS): Topology {
  const members = regions.flatMap((region, at) => [1, 2, 3].map((i) => memberIn(3 * at + i, region)));
  const namespaces = [{ name: "default", policy: "siblings", n: 3 }];
  const lists = { cluster: "test", members, namespaces, partitions: 16, maxFallbacks: 0 };
  const result = formTopology(lists, DEFAULT_LIMITS);
  if (!result.ok) throw new Error(result.problems[0]?.text);
  return result.topology;
}

function created(topology: Topology, name: string, regions: readonly string[]): Topology | string {
  const next = withNamespace(topology, { name, policy: "siblings", n: 3, regions }, DEFAULT_LIMITS);
  return next.ok ? next.topology : next.text;
}

function having(topology: Topology, name: string, regions: readonly string[]): Topology {
  const next = created(topology, name, regions);
  if (typeof next === "string") throw new Error(next);
  return next;
}

function tried(topology: Topology, change: TopologyRequest): Topology | string {
  const next = afterChange(topology, change, DEFAULT_LIMITS);
  return next?.ok === true ? next.topology : (next?.text ?? "no change");
}

/** Maps each namespace's name to its regions, joined by commas. */
const places = (topology: Topology): Record<string, string> =>
  Object.fromEntries(topology.namespaces.map((info) => [info.name, regionsWith(topology, info).join()]));

test("the topology text lists a namespace's regions only if they are restricted", () => {
  const topology = having(formed(), "carts", ["us", "eu"]);
  const text = topologyText(topology);
  expect(text).toContain(
    "\nnamespace 1 default siblings 3 1:0:0\nnamespace 2 carts siblings 3 2:0:0 hasGlobalKeys=true regions=2,3\n",
  );
  const heard = relationOf(formed(), text);
  expect(heard.kind === "newer" && topologyText(heard.topology)).toBe(text);
  expect(describeDifference(text, text.replace(" regions=2,3", " regions=3"), ["on m1", "on m2"])).toEqual([
    "namespace carts: regions is 2,3 on m1 but 3 on m2",
  ]);
});

test("a region can leave only if a single other region stores all its namespaces", () => {
  const one = having(formed(), "carts", ["asia", "us"]);
  const leaving = changed(one, { kind: "remove-region", region: "us" });
  expect(leaving.regions?.[2]?.change).toMatchObject({ kind: "leaving", other: 1 });
  expect(created(leaving, "more", ["eu", "us"])).toBe(
    "region us is not currently serving clients; see: kvorum region list",
  );
  const two = having(one, "visits", ["eu", "us"]);
  expect(tried(two, { kind: "remove-region", region: "us" })).toBe(
    "asia would take over the data of us, but does not store these namespaces: visits; first run: kvorum namespace regions visits eu,us,asia",
  );
  const alone = having(one, "logs", ["us"]);
  expect(tried(alone, { kind: "remove-region", region: "us" })).toBe(
    "asia would take over the data of us, but does not store these namespaces: logs; first run: kvorum namespace regions logs us,asia",
  );
});

test("a namespace stored only in a lost region is lost, and its name can be reused", () => {
  const topology = having(having(formed(), "carts", ["us"]), "visits", ["eu", "us"]);
  const decided = changed(topology, { kind: "decide", namespace: 3, regions: ["us"] });
  const left = changed(seenBy(decided, 1), { kind: "abandon", members: [7, 8, 9] });
  expect(places(left)).toEqual({ default: "asia,eu", carts: "", visits: "eu" });
  expect(left.namespaces[2]?.decision).toMatchObject({ regions: [2] });
  expect(places(adopted(topology, left))).toEqual(places(left));
  const again = having(left, "carts", ["asia"]);
  expect(again.namespaces.map(({ id, name }) => `${id} ${name}`)).toEqual([
    "1 default",
    "3 visits",
    "4 carts",
  ]);
});

test("a new region does not receive namespaces with a region list, even if it is the second region", () => {
  const alone = having(formed(["eu"]), "carts", ["eu"]);
  expect(places(alone)).toEqual({ default: "eu", carts: "eu" });
  const announced = changed(alone, { kind: "add-region", region: "us" });
  const joined = joinedBy(announced, ...[4, 5, 6].map((id) => memberIn(id, "us")));
  const two = changed(joined, { kind: "add-region", region: "us" });
  expect(places(two)).toEqual({ default: "eu,us", carts: "eu" });
  // After us is lost, eu is the only region again, and must keep its namespaces.
  const first = changed(seenBy(having(two, "visits", ["eu"]), 1), { kind: "abandon", members: [4, 5, 6] });
  expect(places(first)).toEqual({ default: "eu", carts: "eu", visits: "eu" });
});

test("regions are added to a namespace one at a time", () => {
  const topology = having(having(formed(), "carts", ["asia"]), "visits", ["asia"]);
  const place = (from: Topology, ...regions: readonly string[]) =>
    tried(from, { kind: "place", namespace: 2, regions });
  expect(place(topology, "us", "eu", "asia")).toBe(
    "regions must be added or removed one at a time; first run: kvorum namespace regions carts asia,eu",
  );
  expect(place(topology, "asia")).toBe("no change");
  const next = changed(topology, { kind: "place", namespace: 2, regions: ["us", "asia"] });
  const text = topologyText(next);
  expect(text).toContain(
    "\nnamespace 2 carts siblings 3 1:0:0 hasGlobalKeys=true regions=1,3 change=syncing:3:1:4:\n",
  );
  const heard = relationOf(topology, text);
  expect(heard.kind === "newer" && topologyText(heard.topology)).toBe(text);
  expect(place(next, "asia", "us")).toBe("no change");
  expect(place(next, "asia", "us", "eu")).toBe(
    "us is still copying the data of carts; wait for it to finish; see: kvorum namespace list",
  );
  expect(tried(next, { kind: "decide", namespace: 2, regions: ["us"] })).toBe(
    "us is still copying the data of carts; see: kvorum namespace list",
  );
  for (const region of ["us", "asia"])
    expect(tried(next, { kind: "remove-region", region })).toBe(
      "the data of carts is still being transferred between regions; see: kvorum namespace list",
    );
  // If the source region is lost, the syncing region becomes the only one, with the data that it has copied
  // so far.
  expect(changed(next, { kind: "abandon", members: [1, 2, 3] }).namespaces[1]).toMatchObject({
    regions: [3],
  });
  expect(changed(next, { kind: "abandon", members: [1, 2, 3] }).namespaces[1]?.change).toBe(undefined);
});

test("adding or removing a region can be canceled, and a lost region no longer blocks the change", () => {
  const topology = having(formed(), "carts", ["asia", "eu"]);
  const place = (from: Topology, ...regions: readonly string[]): Topology =>
    changed(from, { kind: "place", namespace: 2, regions });
  const carts = ({ namespaces }: Topology) => ({
    regions: namespaces[1]?.regions,
    change: namespaces[1]?.change,
  });
  const leaving = place(topology, "asia");
  expect(carts(leaving)).toMatchObject({ regions: [1, 2], change: { kind: "leaving", region: 2, other: 1 } });
  expect(carts(place(leaving, "asia", "eu"))).toEqual({ regions: [1, 2] });
  const stopped = place(place(topology, "asia", "eu", "us"), "asia", "eu");
  expect(carts(stopped)).toMatchObject({ regions: [1, 2], change: { kind: "deleting", region: 3 } });
  expect(topologyText(adopted(topology, stopped))).toBe(topologyText(stopped));
  const cleared = (from: Topology, ...members: readonly number[]): Topology =>
    members.reduce((topologyBefore, id) => withCleanupDone(topologyBefore, id, 2) ?? topologyBefore, from);
  const two = cleared(stopped, 7, 8);
  expect(carts(two)).toMatchObject({ change: { ready: [7, 8] } });
  expect(withCleanupDone(two, 8, 2)).toBe(null);
  expect(carts(cleared(two, 9))).toEqual({ regions: [1, 2] });
  // A lost region has no data left to clear, so its change ends.
  const without = changed(two, { kind: "abandon", members: [7, 8, 9] });
  expect(carts(without)).toEqual({ regions: [1, 2] });
  expect(carts(changed(seenBy(leaving, 4), { kind: "abandon", members: [1, 2, 3] }))).toEqual({
    regions: [2],
  });
});

test("a region of one member that loses a namespace and gets it back is without it for ABSENT_EPOCHS_MIN epochs", () => {
  const members = [memberIn(1, "asia"), memberIn(2, "eu")];
  const namespaces = [{ name: "default", policy: "siblings", n: 1 }];
  const first = formTopology(
    { cluster: "test", members, namespaces, partitions: 16, maxFallbacks: 0 },
    DEFAULT_LIMITS,
  );
  if (!first.ok) throw new Error(first.problems[0]?.text);
  const readyAt = (member: number) => (from: Topology) => {
    const seen = seenBy(from, member);
    return withReady(
      seen,
      member,
      awaitedHere(seen).map(({ name }) => name),
    );
  };
  const steps = [
    (from: Topology) => changed(from, { kind: "place", namespace: 1, regions: ["asia"] }),
    readyAt(1),
    (from: Topology) => withCleanupDone(from, 2, 1),
    (from: Topology) => changed(from, { kind: "place", namespace: 1, regions: ["asia", "eu"] }),
    readyAt(2),
  ];
  let { topology } = first;
  const served = steps.map((step) => {
    topology = step(topology) ?? topology;
    return topology.namespaces.some((info) => isServedIn(info, 2));
  });
  expect(served.indexOf(true)).toBe(ABSENT_EPOCHS_MIN);
  expect(topology.epoch - first.topology.epoch).toBe(steps.length);
});

test("an unrestricted namespace can be excluded from future regions", () => {
  const next = changed(formed(), { kind: "place", namespace: 1, regions: ["us", "eu", "asia"] });
  expect(topologyText(next)).toContain("\nnamespace 1 default siblings 3 1:0:0 regions=1,2,3\n");
});

test("the number of distinct region lists is limited", () => {
  const names = ["a", "b", "c", "d", "e"];
  let topology = formed(names);
  const lists = Array.from({ length: 17 }, (_, i) => names.filter((_name, bit) => ((i + 1) >> bit) & 1));
  for (const [i, list] of lists.slice(0, 16).entries()) topology = having(topology, `n${i}`, list);
  expect(created(topology, "more", lists[16] ?? [])).toContain("16 different region lists");
  expect(places(having(topology, "more", lists[2] ?? []))).toMatchObject({ more: "a,b" });
});
