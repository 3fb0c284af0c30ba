import { expect, test, vi } from "vitest";
import { OneReplica, twoRegions } from "../../fixtures/repair/one-replica.fixture.ts";
import { LiveTopology } from "../../cluster/topology/live-topology.ts";
import { LEAVES, withStates } from "../../fixtures/membership/placement.fixture.ts";
import { HandoverSync } from "./handover-sync.ts";

test.each([
  ["the receiving region compares with the sources that it reaches", 1, [4]],
  ["the leaving region starts no comparisons", 4, []],
])("in a handover, %s", (_, self, due) => {
  const harness = new OneReplica(null);
  const two = twoRegions({ change: { ...LEAVES, ready: self === 1 ? [4, 5] : [] } });
  harness.change({ ...two, ...withStates(two.members, { 6: "left" }) });
  const sync = {
    require: vi.fn<() => void>(),
    release: vi.fn<() => void>(),
    copyMetadataFrom: vi.fn<() => void>(),
  };
  const links = { reachable: (id: number): boolean => id === 4, epochOf: () => 2 };
  const topology = new LiveTopology(harness.topology.current, self);
  const handover = new HandoverSync(
    harness.depsWith({ self, topology, sync, links, log: { isIntactSince: () => false } }),
  );
  handover.onTopology();
  harness.run(200);
  handover.onTopology();
  expect(sync.require.mock.calls.length > 0).toBe(due.length > 0);
  expect(sync.copyMetadataFrom.mock.calls.flat(2)).toEqual(due);
  expect([4, 5, 6].filter((id) => handover.isDue(id, 0))).toEqual(due);
  links.reachable = () => false;
  expect(handover.isDue(4, 0)).toBe(false);
});
