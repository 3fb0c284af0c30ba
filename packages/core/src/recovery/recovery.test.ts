import { expect, test } from "vitest";
import { ForgetClocks } from "../forgetting/forget-clocks.ts";
import { ForgetServer } from "../forgetting/forget-server.ts";
import { KEY, NAMESPACE, OneReplica, RECORD, lists, twoRegions } from "../forgetting/one-replica.fixture.ts";
import type { Topology } from "../model/topology.ts";
import { topologyOf } from "../peers/topology.fixture.ts";
import { TestCluster } from "../scenarios/cluster.fixture.ts";
import { judgeEmptyDirectory } from "./founding.ts";
import { isKeptElsewhere } from "./last-copy.ts";
import { RestoreCheck } from "./restore-check.ts";

const THREE = topologyOf([1, 2, 3]);
const filling = (...ready: number[]) => twoRegions({ change: { kind: "fills", other: 1, since: 1, ready } });

/** A history that knows one order about all partitions, and has answered the questions up to `answered`. */
function history(order: number, answered: number): ForgetClocks {
  const clocks = Object.assign(new ForgetClocks(), { intactEpoch: 1 });
  clocks.noteOrder(0, "local", order);
  clocks.noteAnswered(0, answered);
  return clocks.splitInto(16);
}

test("an empty directory in a region that is being filled is a loss only if its member has said that it is ready", () => {
  const known = { clusterId: 1, directoryId: 1, directoryIds: new Map() };
  const far = { epoch: 2, region: 2, preferenceLists: lists(4) };
  const seen = (...ready: number[]) => ({ ...THREE, ...filling(...ready), ...far });
  expect([seen(), seen(4)].map((each) => judgeEmptyDirectory(each, 4, known))).toEqual(["new", "lost"]);
});

test("neither a region that lacks the data nor a copy that is outdated too replaces an outdated copy", () => {
  const own = { region: "local", clocks: history(8, 0) };
  const far = (id: number) => (id > 3 ? { clocks: history(9, 9), isIntact: true } : null);
  const isKept = (two: Partial<Topology>, ...regions: number[]) =>
    isKeptElsewhere({ ...THREE, ...two }, { ...NAMESPACE, regions }, 0, own, far);
  expect(isKept(twoRegions(), 1, 2)).toBe(true);
  expect([isKept(twoRegions(), 1), isKept(filling(), 1, 2)]).toEqual([false, false]);
  const isKeptBy = (answered: number) =>
    isKeptElsewhere(THREE, NAMESPACE, 0, own, () => ({ clocks: history(9, answered), isIntact: false }));
  expect([isKeptBy(9), isKeptBy(7)]).toEqual([true, false]);
});

test.each([
  ["still runs", {}, null],
  ["is gone", { isLinked: false }, RECORD],
  ["has restarted", { session: 2 }, RECORD],
])("what an outdated copy keeps if the newer replica that answered %s", (_, since, row) => {
  // Member 2 is intact and answers first. Member 3 is outdated too.
  const world = new OneReplica(RECORD);
  const forgetServer = new ForgetServer(world.parts);
  const second = { isLinked: true, session: 1 };
  const asked = new Map<number, (result: never) => void>();
  const linked = (id: number): boolean => id === 3 || second.isLinked;
  const check = new RestoreCheck(
    world.partsWith({
      forgetServer,
      peers: { linked, reachable: (id) => id === 2, session: () => second.session },
      calls: { call: (id, _call, _request, ended) => void asked.set(id, ended) },
      log: { partners: new Map([2, 3].map((id) => [id, [0]])) },
      hashTrees: { unknown: 0 },
      holdings: { holds: () => () => true },
      clearing: { isLoaded: true, uncleared: () => [] },
      hints: { isKnown: true, removeCopies: () => undefined },
    }),
  );
  world.change({ members: THREE.members, preferenceLists: lists(1, 2, 3) });
  forgetServer.start();
  check.begin(false);
  world.run(200);
  asked.get(2)?.({ code: "OK", reply: history(9, 9) } as never);
  Object.assign(second, since);
  asked.get(3)?.({ code: "OK", reply: history(0, 0) } as never);
  world.run(0);
  expect(world.rowOf(KEY)).toEqual(row);
});

test("a wiped member that lists only itself founds no cluster while the others call it", () => {
  const cluster = new TestCluster(3);
  const first = cluster.at(1);
  first.crash();
  first.storage.rows.clear();
  first.configured = topologyOf([1]);
  first.boot();
  cluster.run(3_000);
  expect(first.member?.found()).toContain("all members need the same release and the same list of members");
});
