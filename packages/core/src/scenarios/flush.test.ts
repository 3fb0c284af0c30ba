import { expect, test } from "vitest";
import { ALL, QUORUM } from "../algorithms/quorum/needed.ts";
import type { Limits } from "../model/limits.ts";
import { CONFLICT_POLICIES, type ConflictPolicy } from "../model/namespace.ts";
import { type Answer, TestCluster } from "./cluster.fixture.ts";
import { FLUSH_DELETES, askFlush, scanAll } from "./scan.fixture.ts";

const KEYS = Array.from({ length: 70 }, (_, i) => `key-${i}`);
const CONTINUES = /^(TIMEOUT|UNKNOWN) the flush continues in the background/;

/** Returns a cluster with `KEYS`, in which a flush takes several pages. */
function filled(limits: Partial<Limits> = {}, policy: ConflictPolicy = "siblings", regions = 1): TestCluster {
  const cluster = new TestCluster(3, { scanPageRowsMax: 2, ...limits }, policy, regions);
  for (const answer of KEYS.map((key) => cluster.put(1, key, "v")))
    expect(cluster.wait(answer).code).toBe("OK");
  cluster.run(2_000);
  return cluster;
}

const keysAt = (cluster: TestCluster, at: number): string[] => scanAll(cluster, at, { count: 1_000 }).keys;

/** Leaves a flush that has deleted nothing yet on the disk of a member, which then stays idle until it is restarted. */
function abandonFlush(cluster: TestCluster, at: number, namespace = 1): void {
  const request = { namespace, deletes: FLUSH_DELETES, isAwaited: () => false };
  const answer: Answer<string> = { result: null };
  const { member } = cluster.at(at);
  member?.flush(request, (code, text) => {
    answer.result = `${code} ${text}`;
    member.leave();
  });
  expect(cluster.wait(answer)).toMatch(CONTINUES);
}

/** Starts a flush at member 1, and pauses that member once the flush has begun to delete. */
function hangingFlush(cluster: TestCluster, isAwaited = () => true): Answer<string> {
  const first = cluster.at(1);
  const answer = askFlush(cluster, 1, { isAwaited });
  cluster.onDelivery = () => (first.isAsleep ||= (first.member?.status().counters.deletes ?? 0) > 0);
  cluster.pump();
  cluster.onDelivery = null;
  expect(answer.result).toBeNull();
  return answer;
}

test.each(CONFLICT_POLICIES)(
  "a flush under %s deletes all keys, and none that is written after OK",
  (policy) => {
    const cluster = filled({}, policy);
    expect(cluster.wait(askFlush(cluster, 1))).toBe("OK ");
    expect(keysAt(cluster, 2)).toEqual([]);
    cluster.set(2, "key-7", "new");
    cluster.restart(1, 2, 3);
    expect(keysAt(cluster, 2)).toEqual(["key-7"]);
    expect(cluster.at(1).notices).not.toContain("flush-finished");
  },
);

test.each(CONFLICT_POLICIES)(
  "a flush under %s that nobody waits for reaches all regions, and keeps a later write that has not arrived",
  (policy) => {
    const cluster = filled({ hintsMax: 1e6 }, policy, 3);
    abandonFlush(cluster, 3);
    cluster.isolate(3);
    cluster.run(1_000);
    expect(cluster.set(1, "key-7", "new").code).toBe("OK");
    cluster.restart(3);
    cluster.run(15_000);
    cluster.heal(10_000);
    for (const at of [1, 2, 3]) expect(keysAt(cluster, at)).toEqual(["key-7"]);
  },
);

test("a flush that exceeds timeoutMsMax says so, and finishes in the background", () => {
  const cluster = filled({ timeoutMsMax: 500, requestTimeoutMs: 500 });
  const answer = hangingFlush(cluster);
  cluster.run(600);
  cluster.at(1).isAsleep = false;
  expect(cluster.wait(answer)).toMatch(
    /^TIMEOUT the flush continues in the background.* of 16384 slots are done/,
  );
  cluster.run(3_000);
  expect(keysAt(cluster, 2)).toEqual([]);
  expect(cluster.at(1).notices).toContain("flush-finished");
});

test("a planned stop does not wait for a flush, which continues after the restart", () => {
  const cluster = filled();
  const answer = hangingFlush(cluster);
  cluster.at(1).member?.leave();
  cluster.at(1).isAsleep = false;
  expect(cluster.wait(answer)).toMatch(CONTINUES);
  cluster.run(2_000);
  expect([cluster.at(1).member?.hasLeft, keysAt(cluster, 2).length > 0]).toEqual([true, true]);
  cluster.restart(1);
  expect(keysAt(cluster, 2)).toEqual([]);
});

test("a second flush takes over from one whose client has gone, and deletes the keys written in between", () => {
  const cluster = filled();
  let isAwaited = true;
  const first = hangingFlush(cluster, () => isAwaited);
  isAwaited = false;
  for (const key of KEYS) cluster.put(2, key, "again");
  cluster.run(100);
  const second = askFlush(cluster, 1);
  cluster.at(1).isAsleep = false;
  expect([cluster.wait(second), first.result]).toEqual(["OK ", expect.stringMatching(CONTINUES)]);
  expect(keysAt(cluster, 2)).toEqual([]);
});

test.each([
  ["the scan", [2, 3], QUORUM],
  ["the deletes", [3], ALL],
])("a flush without a quorum for %s fails definitely, and never deletes anything", (_, down, w) => {
  const cluster = filled();
  for (const id of down) cluster.at(id).crash();
  cluster.run(1_000);
  const deletes = { ...FLUSH_DELETES, w };
  expect(cluster.wait(askFlush(cluster, 1, { deletes }))).toMatch(/^QUORUM .*; no keys were deleted$/);
  cluster.restart(1, 2, 3);
  expect(keysAt(cluster, 2)).toHaveLength(KEYS.length);
});

test("a flush ends when its namespace is deleted", () => {
  const cluster = new TestCluster(3);
  const request = { name: "cache", policy: "siblings", n: 3, timeoutMs: 2_000 } as const;
  cluster.at(1).member?.createNamespace(request, { onNamespaceCreated: () => undefined }, 0);
  cluster.run(1_000);
  cluster.set(1, "key", "v", { namespace: 2 });
  abandonFlush(cluster, 1, 2);
  expect(cluster.change(2, { kind: "delete", namespace: 2 })).toMatch(/^OK/);
  cluster.restart(1);
  cluster.restart(1);
  expect(cluster.at(1).texts.filter((text) => text.includes("flush has ended early"))).toHaveLength(1);
});
