/** Tests DBSIZE: each key is counted once, by one replica, and only if it is committed there. */
import { expect, it, vi } from "vitest";
import { ALL } from "../algorithms/quorum/needed.ts";
import { SlotTrees } from "../repair/hashtree/slot-trees.ts";
import { TestCluster } from "./cluster.fixture.ts";

function count(cluster: TestCluster, at: number): string {
  return cluster.wait(cluster.count(at));
}

it("counts each key once at any member", () => {
  const cluster = new TestCluster(5);
  for (let i = 0; i < 40; i++) cluster.set(1 + (i % 5), `key-${i}`, "v", { w: ALL });
  for (let i = 0; i < 10; i++) cluster.remove(1, `key-${i}`, { w: ALL });
  for (const id of [1, 3, 5]) expect(count(cluster, id)).toBe("OK 30");
  cluster.at(2).crash();
  cluster.run(50);
  expect(count(cluster, 1)).toBe("OK 30");
});

it("visits no slot to count keys, or to report the status", () => {
  const cluster = new TestCluster(1);
  const { member } = cluster.at(1);
  for (let i = 0; i < 10; i++)
    cluster.set(1, `key-${i}`, "v", { w: ALL, expiryMs: (member?.nowMs() ?? 0) + 60_000 });
  const visits = vi.spyOn(SlotTrees.prototype, "of");
  member?.status();
  expect([cluster.count(1).result, visits.mock.calls.length]).toEqual(["OK 10", 0]);
  visits.mockRestore();
});

it("does not count uncommitted writes", () => {
  const cluster = new TestCluster(3);
  for (const { storage } of cluster.members) storage.held = true;
  cluster.put(1, "pending", "v");
  cluster.pump();
  for (const { storage } of cluster.members) storage.showAppends();
  expect(count(cluster, 2)).toBe("OK 0");
  for (const { storage } of cluster.members) storage.held = false;
  cluster.run(50);
  expect(count(cluster, 2)).toBe("OK 1");
});

it("counts an expiring key until shortly after it expires", () => {
  const cluster = new TestCluster(3);
  cluster.set(1, "k", "v", { w: ALL, expiryMs: (cluster.at(1).member?.nowMs() ?? 0) + 5_000 });
  expect(count(cluster, 2)).toBe("OK 1");
  cluster.run(5_050 + 1_024);
  expect(count(cluster, 2)).toBe("OK 0");
});

it("falls back to the next replica when one is down or unresponsive, and reports a partial count when none is left", () => {
  const cluster = new TestCluster(4);
  for (let i = 0; i < 40; i++) cluster.set(1, `key-${i}`, "v", { w: ALL });
  const counted = cluster.count(1);
  cluster.at(2).crash();
  cluster.run(1_000);
  expect(counted.result).toBe("OK 40");
  cluster.at(3).crash();
  cluster.at(4).crash();
  cluster.run(50);
  expect(cluster.count(1).result).toMatch(/^QUORUM [1-3][0-9]$/);
});

it("counts the same after all members have crashed", () => {
  const cluster = new TestCluster(3);
  for (let i = 0; i < 40; i++) cluster.set(1, `key-${i}`, "v", { w: ALL });
  cluster.restart(1, 2, 3);
  expect(count(cluster, 1)).toBe("OK 40");
});

it("a count is rejected at operationsMax like any other request", () => {
  const cluster = new TestCluster(1, { operationsMax: 1 });
  cluster.at(1).storage.silent = true;
  cluster.put(1, "k", "v");
  expect(count(cluster, 1)).toBe("OVERLOADED 0");
});
