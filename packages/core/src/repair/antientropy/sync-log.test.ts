import { expect, test } from "vitest";
import type { PreferenceList, Topology } from "../../model/topology.ts";
import { topologyOf } from "../../fixtures/cluster/topology.fixture.ts";
import { SyncLog } from "./sync-log.ts";

/** A log of member 1 whose topology the test can replace. */
function logOf(members: number, preferenceLists: readonly PreferenceList[]) {
  const topology: { -readonly [Name in keyof Topology]: Topology[Name] } = {
    ...topologyOf(Array.from({ length: members }, (_, i) => i + 1)),
    preferenceLists,
  };
  const log = new SyncLog({ self: 1, topology, timers: { nowMs: () => 0 }, handedOver: new Set() });
  const adopt = (lists: readonly PreferenceList[]): void => {
    topology.preferenceLists = lists;
    topology.epoch++;
  };
  return { log, adopt };
}

const listsOf = (count: number, replicas = [1, 2, 3]): PreferenceList[] =>
  Array.from({ length: count }, () => ({ replicas, fallbacks: [] }));
const START = { beganMs: 100, partitionCount: 16, peerWasIntact: true };

test("a verification is dated from the start of its exchange, and counts as intact only if the peer was intact", () => {
  const { log } = logOf(3, listsOf(16));
  log.record(2, [5], START);
  log.record(2, [5], { ...START, beganMs: 200, peerWasIntact: false });
  expect([199, 200].map((ms) => log.isVerifiedSince(2, 5, ms))).toEqual([true, false]);
  expect([99, 100].map((ms) => log.isIntactSince(2, 5, ms))).toEqual([true, false]);
  expect([log.unverifiedSince(0).get(5), log.unverifiedSince(0).get(6)]).toEqual([[3], [2, 3]]);
});

test("a split invalidates all verifications, including one from an exchange that began before the split", () => {
  const { log, adopt } = logOf(3, listsOf(16));
  log.record(2, [1], START);
  adopt(listsOf(32));
  log.record(3, [1], START);
  expect(log.unverifiedSince(0).get(1)).toEqual([2, 3]);
});

test("a partition that moved away and came back has to be verified again", () => {
  const { log, adopt } = logOf(4, listsOf(16));
  log.record(2, [1], START);
  adopt(listsOf(16, [4, 2, 3]));
  log.onTopology();
  adopt(listsOf(16));
  expect(log.isVerifiedSince(2, 1, 0)).toBe(false);
});

test("finding the partners of an epoch reads each preference list a few times, however many members there are", () => {
  const [members, partitions] = [200, 4_096];
  const lists = Array.from({ length: partitions }, (_, partition) => ({
    replicas: [0, 1, 2].map((i) => 1 + ((partition + i) % members)),
    fallbacks: [],
  }));
  let reads = 0;
  const counted = new Proxy(lists, {
    get: (target, name): unknown => {
      if (name !== "length") reads++;
      return Reflect.get(target, name);
    },
  });
  expect([...logOf(members, counted).log.partners.keys()]).toEqual([2, 3, members - 1, members]);
  expect(reads).toBeLessThan(15 * partitions);
});
