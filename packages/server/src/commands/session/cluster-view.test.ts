import { expect, test } from "vitest";
import { ClusterView } from "./cluster-view.ts";
import { MemoryMember, testMember } from "../../fixtures/resp/memory-member.fixture.ts";

/** Returns the ID of the master of each of the 16 partitions. */
function mastersOf(view: ClusterView): number[] {
  return view
    .ranges()
    .flatMap(({ first, last, members }) =>
      new Array<number>((last + 1 - first) / 1024).fill(members[0]?.id ?? 0),
    );
}

test("the master is the first reachable replica, followed by the other replicas", () => {
  const member = new MemoryMember();
  const view = new ClusterView(member);
  expect(mastersOf(view).slice(0, 4)).toEqual([1, 2, 3, 1]);
  member.unreachable.add(2);
  expect(mastersOf(view).slice(0, 4)).toEqual([1, 3, 3, 1]);
  expect(view.ranges()[1]?.members.map(({ id }) => id)).toEqual([3, 1, 2]);
  member.unreachable.delete(2);
  expect(mastersOf(view).slice(0, 4)).toEqual([1, 2, 3, 1]);
});

test("if no replica is reachable, the first is listed as master", () => {
  const member = new MemoryMember();
  for (const id of [1, 2, 3]) member.unreachable.add(id);
  const view = new ClusterView(member);
  expect(mastersOf(view).slice(0, 3)).toEqual([1, 2, 3]);
});

test("a new topology is seen immediately", () => {
  const member = new MemoryMember();
  const view = new ClusterView(member);
  expect(view.ranges()).toHaveLength(16);
  const [list] = member.topology.preferenceLists;
  if (list === undefined) throw new Error("there is a partition");
  member.topology = { ...member.topology, epoch: 2, preferenceLists: new Array<typeof list>(32).fill(list) };
  expect(view.ranges()).toHaveLength(1);
});

test("adjacent partitions with the same master form one range, and all ranges of a master form one shard", () => {
  const view = new ClusterView(new MemoryMember());
  expect(view.shards().map(({ members }) => members.map(({ id }) => id))).toEqual([
    [1, 2, 3],
    [2, 3, 1],
    [3, 1, 2],
  ]);
  expect(view.shards().reduce((sum, { ranges }) => sum + ranges.length, 0)).toBe(16);
  expect(new ClusterView(new MemoryMember({ members: [testMember(1)] })).ranges()).toHaveLength(1);
});

test("a leaving member is listed until it has stopped", () => {
  const member = new MemoryMember();
  const view = new ClusterView(member);
  const leaver = { ...testMember(4), state: "leaving" } as const;
  member.topology = { ...member.topology, epoch: 2, members: [...member.topology.members, leaver] };
  expect(view.ranges()[0]?.members.map(({ id }) => id)).toEqual([1, 2, 3, 4]);
  member.unreachable.add(4);
  expect(view.ranges()[0]?.members.map(({ id }) => id)).toEqual([1, 2, 3]);
});

test("node IDs are 40 hex digits, deterministic, and unique per member and cluster", () => {
  const view = new ClusterView(new MemoryMember());
  const elsewhere = new ClusterView(new MemoryMember({ id: 2 }));
  expect(view.nodeId(1)).toMatch(/^[0-9a-f]{40}$/);
  expect(view.nodeId(1)).toBe(elsewhere.nodeId(1));
  const other = new MemoryMember();
  other.topology = { ...other.topology, cluster: "other" };
  expect(new Set([view.nodeId(1), view.nodeId(2), new ClusterView(other).nodeId(1)]).size).toBe(3);
});
