import fc from "fast-check";
import { expect, test } from "vitest";
import { topologyOf } from "../../fixtures/cluster/topology.fixture.ts";
import { SyncLog } from "./sync-log.ts";

const step = fc.record({
  what: fc.constantFrom("verify", "verify", "verify", "move", "split"),
  partition: fc.nat(1),
  /** The peer of an exchange, or the member that a move leaves out. */
  member: fc.integer({ min: 1, max: 4 }),
  peerWasIntact: fc.boolean(),
  beganBeforeSplit: fc.constantFrom(false, false, true),
});

test("a verification counts only while both members have kept the partition ever since", () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 30, size: "max" }), (steps) => {
      const listWithout = (member: number) => ({
        replicas: [1, 2, 3, 4].filter((id) => id !== member),
        fallbacks: [],
      });
      const topology = { ...topologyOf([1, 2, 3, 4]), preferenceLists: [listWithout(4), listWithout(4)] };
      const log = new SyncLog({ self: 1, topology, timers: { nowMs: () => 0 }, handedOver: new Set() });
      const model = new Map<string, { anyMs: number; intactMs: number }>();
      const pairs = [2, 3, 4].flatMap((peer) => [0, 1].map((partition) => [peer, partition] as const));
      const isShared = (peer: number, partition: number): boolean =>
        [1, peer].every((id) => topology.preferenceLists[partition]?.replicas.includes(id));
      for (const [beganMs, { what, partition, member, peerWasIntact, beganBeforeSplit }] of steps.entries()) {
        const lists = topology.preferenceLists;
        if (what === "verify" && member !== 1) {
          log.record(member, [partition], {
            beganMs,
            peerWasIntact,
            partitionCount: lists.length / (beganBeforeSplit ? 2 : 1),
          });
          const intactMs = peerWasIntact ? beganMs : (model.get(`${member},${partition}`)?.intactMs ?? -1);
          if (!beganBeforeSplit) model.set(`${member},${partition}`, { anyMs: beganMs, intactMs });
        } else if (what === "move") topology.preferenceLists = lists.with(partition, listWithout(member));
        else if (what === "split" && lists.length < 8) {
          topology.preferenceLists = lists.flatMap((list) => [list, list]);
          model.clear();
        }
        topology.epoch++;
        for (const [peer, each] of pairs) {
          if (!isShared(peer, each)) model.delete(`${peer},${each}`);
          const { anyMs = -1, intactMs = -1 } = model.get(`${peer},${each}`) ?? {};
          const sinceMs = Math.max(-1, beganMs - 3);
          expect([log.isVerifiedSince(peer, each, sinceMs), log.isIntactSince(peer, each, sinceMs)]).toEqual([
            anyMs > sinceMs,
            intactMs > sinceMs,
          ]);
        }
      }
    }),
  );
});
