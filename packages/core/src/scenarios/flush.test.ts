import { expect, test } from "vitest";
import { ALL, QUORUM } from "../algorithms/quorum/needed.ts";
import type { Limits } from "../model/limits.ts";
import { CONFLICT_POLICIES, type ConflictPolicy } from "../model/namespace.ts";
import { type Answer, TestCluster } from "./cluster.fixture.ts";
import { FLUSH_DELETES, askFlush, scanAll } from "./scan.fixture.ts";

const KEYS = Array.from({ length: 70 }, (_, i) => `key-${i}`);
const STOPPED = /^(TIMEOUT|UNKNOWN) the flush has stopped, .*; run it again; /;

/** Returns a cluster with `KEYS`, in which a flush takes several pages. */
function filled(limits: Partial<Limits> = {}, policy: ConflictPolicy = "siblings"): TestCluster {
  const cluster = new TestCluster(3, { scanPageRowsMax: 2, ...limits }, policy);
  for (const answer of KEYS.map((key) => cluster.put(1, key, "v")))
    expect(cluster.wait(answer).code).toBe("OK");
  cluster.run(2_000);
  return cluster;
}

const keysAt = (cluster: TestCluster, at: number): string[] => scanAll(cluster, at, { count: 1_000 }).keys;

const stateAt = (cluster: TestCluster, at: number): string | undefined =>
  cluster.at(at).member?.status().flushes[0]?.state;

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
    expect(stateAt(cluster, 1)).toBe("finished");
  },
);

test("a flush lasts for as long as its client waits", () => {
  const cluster = filled({ timeoutMsMax: 500, requestTimeoutMs: 500 });
  const first = cluster.at(1);
  const answer = askFlush(cluster, 1);
  let pauses = 0;
  // The member sleeps for 200 ms at each new page.
  for (let deletes = 0; answer.result === null; pauses++) {
    const done = (): number => first.member?.status().counters.deletes ?? 0;
    cluster.onDelivery = () => (first.isAsleep ||= done() > deletes);
    cluster.run(200);
    deletes = done();
    first.isAsleep = false;
  }
  expect(pauses * 200).toBeGreaterThan(500);
  expect([answer.result, keysAt(cluster, 2)]).toEqual(["OK ", []]);
});

test("a planned stop ends a flush, which says so and does not resume", () => {
  const cluster = filled();
  const answer = hangingFlush(cluster);
  expect(stateAt(cluster, 1)).toBe("running");
  cluster.at(1).member?.leave();
  cluster.at(1).isAsleep = false;
  expect(cluster.wait(answer)).toMatch(STOPPED);
  cluster.run(2_000);
  const left = keysAt(cluster, 2);
  expect([cluster.at(1).member?.hasLeft, left.length > 0]).toEqual([true, true]);
  cluster.restart(1);
  expect([keysAt(cluster, 2), stateAt(cluster, 1)]).toEqual([left, "stopped"]);
});

test("a second flush follows one whose client has gone, and deletes the keys written in between", () => {
  const cluster = filled();
  let isAwaited = true;
  const first = hangingFlush(cluster, () => isAwaited);
  isAwaited = false;
  for (const key of KEYS) cluster.put(2, key, "again");
  cluster.run(100);
  const second = askFlush(cluster, 1);
  cluster.at(1).isAsleep = false;
  expect([cluster.wait(second), first.result]).toEqual(["OK ", expect.stringMatching(STOPPED)]);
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

test("a stopped flush is no longer reported once its namespace is deleted", () => {
  const cluster = new TestCluster(3);
  const request = { name: "cache", policy: "siblings", n: 3, timeoutMs: 2_000 } as const;
  cluster.at(1).member?.createNamespace(request, { onNamespaceCreated: () => undefined }, 0);
  cluster.run(1_000);
  cluster.wait(cluster.put(1, "key", "value", { namespace: 2 }));
  const answer = askFlush(cluster, 1, { namespace: 2, isAwaited: () => stateAt(cluster, 1) === undefined });
  expect([cluster.wait(answer), stateAt(cluster, 1)]).toEqual([
    "TIMEOUT the client has closed its connection; no keys were deleted",
    "stopped",
  ]);
  expect(cluster.change(2, { kind: "delete", namespace: 2 })).toMatch(/^OK/);
  cluster.run(1_000);
  expect(stateAt(cluster, 1)).toBeUndefined();
});
