/** Tests handing a namespace's conditional writes over from one deciding region to another. */
import { expect, test } from "vitest";
import { QUORUM } from "../algorithms/quorum/needed.ts";
import { type Answer, TestCluster, keyAt } from "./cluster.fixture.ts";
import { holdPrepares, increment, propose } from "./conditional.fixture.ts";

/**
 * Members 1 to 3 are in the first region, which decides conditional writes. Members 4 to 6 are in the second.
 */
function twoRegions(): TestCluster {
  return new TestCluster(6, {}, "siblings", 2);
}

function cutRegions(cluster: TestCluster): void {
  for (const a of [1, 2, 3]) for (const b of [4, 5, 6]) cluster.cut(a, b);
  cluster.run(100);
}

function decides(cluster: TestCluster, at: number, region: string): string {
  const answer: Answer<string> = { result: null };
  const change = { kind: "decide", namespace: 1, regions: [region] } as const;
  cluster.at(at).member?.changeMembers(change, 2_000, (code, text) => (answer.result = `${code} ${text}`));
  return cluster.wait(answer);
}

/**
 * The first region begins to take over, and the second one is cut off before it receives the new topology.
 */
function takeBackAndCut(cluster: TestCluster): void {
  const change = { kind: "decide", namespace: 1, regions: ["region-1"] } as const;
  cluster.at(1).member?.changeMembers(change, 2_000, () => undefined);
  cutRegions(cluster);
}

const decisionAt = (cluster: TestCluster, at: number) =>
  cluster.at(at).member?.topology.namespaces[0]?.decision;
const count = (cluster: TestCluster, at: number) => increment(cluster, at, "count");

test("another region takes over with all acknowledged writes", () => {
  const cluster = twoRegions();
  expect(count(cluster, 1)).toBe("OK 1");
  expect(count(cluster, 4)).toBe("OK 2");
  expect(decides(cluster, 5, "region-2")).toBe("OK ");
  cluster.run(5_000);
  const { epoch = 0 } = cluster.at(1).member?.topology ?? {};
  for (const member of [1, 6]) {
    expect(decisionAt(cluster, member)).toMatchObject({ regions: [2] });
    expect(decisionAt(cluster, member)).not.toHaveProperty("from");
  }
  expect(count(cluster, 1)).toBe("OK 3");
  expect(count(cluster, 6)).toBe("OK 4");
  cutRegions(cluster);
  expect(count(cluster, 4)).toBe("OK 5");
  const refused = cluster.wait(propose(cluster, 1, "count", { change: "put", value: "0" }));
  expect(refused).toMatchObject({
    code: "QUORUM",
    text: "conditional writes in this namespace are failing because their deciding region, region-2, cannot be reached; nothing was written",
  });
  cluster.heal(3_000);

  // Hand the decision back. Values that the first region's acceptors accepted earlier must not count anymore.
  expect(decides(cluster, 5, "region-1")).toBe("OK ");
  cluster.run(5_000);
  expect(cluster.at(6).member?.topology.epoch).toBeGreaterThan(epoch);
  expect(count(cluster, 4)).toBe("OK 6");
  expect(cluster.values(2, "count", 3)).toEqual(["6"]);
});

test("a takeover from an unreachable region does not complete until that region returns", () => {
  const cluster = twoRegions();
  expect(decides(cluster, 1, "region-2")).toBe("OK ");
  cluster.run(5_000);
  expect(count(cluster, 5)).toBe("OK 1");
  takeBackAndCut(cluster);
  cluster.run(5_000);
  const refused = cluster.wait(propose(cluster, 2, "count", { change: "put", value: "0" }));
  expect(refused).toMatchObject({
    code: "QUORUM",
    text: "too few regions are reachable: conditional writes in this namespace need region region-1, and also region region-2 until the current takeover is complete; nothing was written",
  });
  expect(count(cluster, 5)).toBe("OK 2");
  cluster.heal(5_000);
  expect(count(cluster, 5)).toBe("OK 3");
  expect(decisionAt(cluster, 5)).toMatchObject({ regions: [1] });
});

test("the previous deciding region takes over again on request, or when the new one is lost", () => {
  const cluster = twoRegions();
  expect(decides(cluster, 1, "region-2")).toBe("OK ");
  cluster.run(5_000);
  expect(count(cluster, 1)).toBe("OK 1");
  cluster.run(500);
  takeBackAndCut(cluster);
  const answer: Answer<string> = { result: null };
  const change = { kind: "abandon", members: [4, 5, 6] } as const;
  cluster.at(1).member?.changeMembers(change, 2_000, (code, text) => (answer.result = `${code} ${text}`));
  expect(cluster.wait(answer)).toBe("OK ");
  expect(count(cluster, 2)).toBe("OK 2");
});

test("an unreachable region cannot take over, and the current deciding region keeps serving", () => {
  const cluster = twoRegions();
  cutRegions(cluster);
  expect(decides(cluster, 1, "region-2")).toMatch(
    /^INVALID most members of region region-2 cannot be reached/,
  );
  expect(count(cluster, 2)).toBe("OK 1");
});

test("a takeover whose source is isolated is reported as stuck, and can be canceled", () => {
  const cluster = twoRegions();
  const stuck = () =>
    cluster
      .at(1)
      .member?.advice()
      .filter(({ kind }) => kind === "handover-blocked");
  expect(decides(cluster, 1, "region-2")).toBe("OK ");
  cluster.run(5_000);
  expect(count(cluster, 1)).toBe("OK 1");
  expect(decides(cluster, 1, "region-1")).toBe("OK ");
  expect(stuck()).toEqual([]);
  cutRegions(cluster);
  cluster.run(3_000);
  expect(stuck()).toMatchObject([{ name: "default", awaited: ["member-4", "member-5", "member-6"] }]);
  expect(decides(cluster, 1, "region-2")).toBe("OK ");
  expect(stuck()).toEqual([]);
  cluster.heal(3_000);
  expect(count(cluster, 1)).toBe("OK 2");
});

test("an invalid takeover is rejected", () => {
  const cluster = twoRegions();
  const before = decisionAt(cluster, 1);
  expect(decides(cluster, 1, "asia")).toBe(
    "INVALID there is no such region; the cluster has region-1, region-2",
  );
  expect(decides(cluster, 1, "region-1")).toBe("OK ");
  expect(decisionAt(cluster, 1)).toEqual(before);
});

test("a conditional write that is queued when another region takes over is decided by the new one", () => {
  const cluster = twoRegions();
  const key = keyAt(cluster, 1);
  const release = holdPrepares(cluster, 2, 3);
  const [, queued] = ["a", "b"].map((value) => propose(cluster, 1, key, { change: "put", value }));
  expect(decides(cluster, 1, "region-2")).toBe("OK ");
  release();
  cluster.run(1_000);
  expect(queued?.result?.code).toBe("OK");
  cutRegions(cluster);
  expect(cluster.values(4, key, 2)).toEqual(["b"]);
});

test.each([3, QUORUM])(
  "a delete with W %i of a global key does not go on without its deciding region",
  (w) => {
    const cluster = twoRegions();
    expect(count(cluster, 4)).toBe("OK 1");
    for (const id of [1, 2, 3]) cluster.at(id).isAsleep = true;
    const removal = cluster.put(4, "count", "", { kind: "delete", w });
    cluster.pump();
    expect(removal.result).toBeNull();
    cutRegions(cluster);
    expect(removal.result?.code).toBe("UNKNOWN");
    expect(cluster.values(4, "count", 3)).toEqual(["1"]);
  },
);

test("no takeover begins while the region that decides cannot be reached", () => {
  const cluster = twoRegions();
  expect(decides(cluster, 1, "region-2")).toBe("OK ");
  cluster.run(5_000);
  cutRegions(cluster);
  expect(decides(cluster, 1, "region-1")).toMatch(
    /^INVALID most members of region region-2 cannot be reached/,
  );
});

test("while the oldest of three regions is isolated, another decides a new namespace, and the oldest confirms no change", () => {
  const cluster = new TestCluster(9, {}, "siblings", 3);
  for (const a of [1, 2, 3]) for (const b of [4, 5, 6, 7, 8, 9]) cluster.cut(a, b);
  cluster.run(1_000);
  const fields = { name: "locks", policy: "strong", n: 3, timeoutMs: 1_000 };
  cluster.at(7).member?.createNamespace(fields, { onNamespaceCreated: () => undefined }, 0);
  cluster.run(1_000);
  expect(cluster.wait(propose(cluster, 7, "k", { namespace: 2, change: "put", value: "0" })).code).toBe("OK");
  expect(cluster.change(4, { kind: "pause", isPaused: true })).toBe("OK ");
  expect(cluster.change(1, { kind: "pause", isPaused: false })).toMatch(/^QUORUM .* need 2 of the regions/);
  expect(cluster.change(1, { kind: "decide", namespace: 1, regions: null })).toMatch(/^QUORUM/);
});
