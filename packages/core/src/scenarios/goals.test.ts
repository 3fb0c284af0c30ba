/** A member reports the progress of its recovery, moves and handovers, and whom they wait for. */
import { expect, test } from "vitest";
import { TestCluster } from "./cluster.fixture.ts";

const maintenanceOf = (cluster: TestCluster, id: number) => cluster.at(id).member?.status().maintenance;

test("a recovery goal reports the replica that it is waiting for, and disappears when the recovery ends", () => {
  const cluster = new TestCluster(3);
  for (const id of [2, 3]) cluster.at(id).kill();
  cluster.at(3).storage.rows.clear();
  cluster.at(3).boot();
  cluster.run(2_000);
  expect(maintenanceOf(cluster, 3)?.goals).toMatchObject([
    {
      name: "recovery",
      partitions: 16,
      verified: 0,
      keys: 0,
      remainingBytes: 0,
      awaited: ["member-2"],
      absent: ["member-2"],
    },
  ]);
  cluster.at(2).boot();
  cluster.run(3_000);
  expect([maintenanceOf(cluster, 3)?.goals, cluster.at(3).member?.status().state]).toEqual([[], "serving"]);
});

test("a move reports that it is waiting for an unavailable replica, and does not repeat exchanges with the others", () => {
  const cluster = new TestCluster(4);
  expect(cluster.change(1, { kind: "remove", member: 4, state: "leaving" })).toBe("OK ");
  while (maintenanceOf(cluster, 1)?.goals.length === 0) cluster.run(1);
  cluster.at(3).kill();
  cluster.run(4_000);
  const waiting = maintenanceOf(cluster, 1);
  expect(waiting?.goals).toMatchObject([{ name: "move", awaited: ["member-3"], absent: ["member-3"] }]);
  cluster.run(2_000);
  const counts = (status = maintenanceOf(cluster, 1)) => status?.exchanges.map(({ exchanges }) => exchanges);
  expect(counts()).toEqual(counts(waiting));
  cluster.at(3).boot();
  cluster.run(8_000);
  expect([maintenanceOf(cluster, 1)?.goals, cluster.at(4).fatals]).toEqual([[], ["removed"]]);
});

test("data copied by a handover is included in the exchange totals for the other region", () => {
  const cluster = new TestCluster(6, { regionWindowMax: 0 }, "siblings", 2);
  cluster.set(1, "key", "value", { w: 3 });
  expect(cluster.change(1, { kind: "decide", namespace: 1, regions: ["region-2"] })).toBe("OK ");
  cluster.run(100);
  expect(maintenanceOf(cluster, 4)?.goals).toMatchObject([{ name: "handover", partitions: 16, absent: [] }]);
  cluster.run(3_000);
  expect(maintenanceOf(cluster, 4)).toMatchObject({
    goals: [],
    regions: [{ name: "region-1", repaired: 1 }],
  });
});

test("a slow copy shows the keys that have arrived before any partition is verified", () => {
  const cluster = new TestCluster(3, { maxBackgroundBytesPerSec: 100_000 });
  for (let i = 0; i < 100; i++) cluster.set(1, `key-${i}`, "v".repeat(1_000), { w: 3 });
  cluster.at(3).kill();
  cluster.at(3).storage.rows.clear();
  cluster.at(3).boot();
  const goal = () => maintenanceOf(cluster, 3)?.goals[0];
  for (let ms = 0; ms < 20_000 && !(goal()?.keys ?? 0); ms += 100) cluster.run(100);
  expect(goal()).toMatchObject({ verified: 0, absent: [] });
  expect(goal()?.keys).toBeLessThan(100);
});

test("partitions that two members have just begun to share do not count as unverified since the start", () => {
  const cluster = new TestCluster(3);
  cluster.run(10_000);
  cluster.join("local");
  cluster.run(3_000);
  const ageOf = (peer: number) =>
    maintenanceOf(cluster, 1)?.exchanges.find((each) => each.peer === peer)?.verifiedAgeMs;
  expect(ageOf(4)).toBeLessThanOrEqual(3_000);
});
