/** Counts the work until a member is up to date again: after a clean stop, and after it has missed most of a slot. */
import { expect, onTestFinished, test, vi } from "vitest";
import { KeyRepair } from "../antientropy/key-repair.ts";
import { TestCluster } from "./cluster.fixture.ts";

/** Number of key ranges that member 1 reads from storage in the first second after a restart. */
function rangesAfterRestart(beforeStop: (cluster: TestCluster) => void): number {
  const cluster = new TestCluster(3);
  cluster.run(500);
  for (let i = 0; i < 40; i++) cluster.set(1, `key-${i}`, "v", { w: 3 });
  beforeStop(cluster);
  cluster.pump();
  const first = cluster.at(1);
  first.kill();
  first.storage.rangesRead = 0;
  first.boot();
  cluster.run(1_000);
  expect(first.member?.status().maintenance.slotsUnknown).toBe(0);
  const ranges = first.storage.rangesRead;
  const sizes = (id: number) =>
    cluster
      .at(id)
      .member?.partitions(0, 256)
      .map(({ keys, bytes }) => [keys, bytes]);
  expect(sizes(1)).toEqual(sizes(2));
  return ranges;
}

test("after sums were saved, a start reads only the slots that have changed since", () => {
  const save = (cluster: TestCluster): void => cluster.at(1).member?.hashTrees.save();
  const saved = rangesAfterRestart(save);
  expect(rangesAfterRestart(() => undefined)).toBeGreaterThan(saved + 30);
  const changed = rangesAfterRestart((cluster) => {
    save(cluster);
    cluster.set(1, "key-7", "a longer value", { w: 3 });
  });
  expect(changed).toBe(saved + 1);
});

test.each([
  { held: 10, repairs: 0 },
  { held: 90, repairs: 10 },
])("a member that has $held of a slot's 100 keys repairs $repairs one by one", ({ held, repairs }) => {
  const repair = vi.spyOn(KeyRepair.prototype, "start");
  onTestFinished(() => repair.mockRestore());
  const cluster = new TestCluster(3, { exchangeEveryMs: 1e9 });
  for (let i = 0; i < held; i++) cluster.set(2, `{tag}${i}`, "v", { w: 3 });
  const first = cluster.at(1);
  first.kill();
  for (let i = held; i < 100; i++) cluster.set(2, `{tag}${i}`, "v");
  first.doubt = "it is a copy";
  first.boot();
  cluster.run(5_000);
  expect(first.member?.status().state).toBe("serving");
  expect(first.member?.partitions(0, 256).reduce((sum, { keys }) => sum + keys, 0)).toBe(100);
  expect(repair).toHaveBeenCalledTimes(repairs);
});
