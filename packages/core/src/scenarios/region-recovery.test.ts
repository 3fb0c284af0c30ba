/**
 * A member that recovers from another region tracks its verified partitions by number. Tests that a split, which
 * renumbers partitions, does not confuse it.
 */
import { expect, test } from "vitest";
import { RegionRecovery, type RegionRecoveryParts } from "../recovery/recovery-goal.ts";
import { LiveTopology } from "../topology/live-topology.ts";
import { afterChange } from "../topology/topology-request.ts";
import { TestCluster } from "./cluster.fixture.ts";

const FAR = [4, 5, 6];
const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, i) => from + i);

test("after a split, slots that were never compared are still waited for", () => {
  const cluster = new TestCluster(6, {}, "siblings", 2);
  const topology = new LiveTopology(cluster.topology, 1);
  // Stub the parts: no replica in this region has kept its data, and no real exchange runs. The test supplies each
  // exchange's result.
  const parts = {
    self: 1,
    topology,
    timers: { nowMs: () => 0, after: () => undefined },
    budget: { request: () => undefined },
    hashTrees: { trees: { unknown: 0 } },
    peers: { linked: () => true, reachable: () => true },
    exchanges: { isSoundSince: () => false, unequalSince: () => [] },
    isRecovering: () => true,
    isOutdated: () => false,
  };
  const recovery = new RegionRecovery(parts as unknown as RegionRecoveryParts);
  const prove = (inSync: readonly number[]): void => {
    for (const peer of FAR) {
      recovery.onTimer();
      recovery.onExchanged(peer, { code: "OK", inSync, different: 0, repaired: 0, bytes: 0 });
    }
  };
  recovery.start();
  prove(range(1, 16));
  const split = afterChange(topology.current, { kind: "split", partitions: 32 }, cluster.limits);
  if (split?.ok !== true) throw new Error("the partitions cannot be split");
  topology.replace(split.topology);
  // After the split, partition 1 is the second half of the old partition 0, which was never verified.
  prove([0, ...range(2, 32)]);
  expect(new Set(recovery.lacking())).toEqual(new Set(FAR));
  prove([1]);
  expect(recovery.lacking()).toEqual([]);
});
