/**
 * Checks that KV.EXPLAIN attributes each version to the member or region that wrote it, whichever member is
 * asked.
 */
import { expect, test } from "vitest";
import { VirtualCluster } from "../../fixtures/virtual-cluster.fixture.ts";

interface View {
  readonly versions: readonly { readonly writer: string; readonly written_ms: number }[];
  readonly vector: readonly { readonly actor: string; readonly written_ms: number }[];
}

/** The record of the key `k` at its first replica, once the last write has spread. */
function viewAt(cluster: VirtualCluster, member: number): View | undefined {
  cluster.sim.pass(1_000);
  return (cluster.ask(member, "KV.EXPLAIN k") as unknown as { views: View[] }).views[0];
}

function writersAt(cluster: VirtualCluster, member: number): string[] | undefined {
  return viewAt(cluster, member)?.versions.map(({ writer }) => writer);
}

test("under merge, each sibling has its own writer, before and after a join is stored", () => {
  const cluster = new VirtualCluster({ members: 3, regions: 3, policy: "merge" });
  type Read = { context: string; versions: { dot: string }[] };
  const read = (): Read => cluster.ask(1, "KV.GET k") as Read;
  const { context } = read();
  for (const member of [2, 3]) cluster.cutOff([member]);
  for (const [at, member] of [3, 2, 2].entries()) {
    cluster.ask(member, `KV.PUT k v${at} CONTEXT ${context}`);
    cluster.sim.pass(20);
  }
  cluster.sim.healAll();
  // Only the first region stores joins.
  cluster.cutOff([1]);
  cluster.sim.pass(10_000);
  const writers = ["region-2", "region-2", "region-3"];
  const view = { versions: writers.map((writer) => ({ writer })) };
  expect(cluster.ask(2, "KV.EXPLAIN k")).toMatchObject({
    merged: expect.anything() as unknown,
    views: [{}, view, view],
  });
  expect(JSON.parse(cluster.ask(2, "KV.ADMIN EXPLAIN k") as string)).toMatchObject({ keepsSiblings: true });
  cluster.heal();
  cluster.ask(1, "EXPIRE k 1000");
  expect(writersAt(cluster, 1)).toEqual(writers);
  // The console finds the writer of a value by its dot.
  expect(viewAt(cluster, 3)?.versions).toMatchObject(read().versions.map(({ dot }) => ({ dot })));
});

test("the writer of a plain write is the coordinator in its receipt, and a conditional write names no member", () => {
  const cluster = new VirtualCluster({ members: 4 });
  const put = (member: number, options = ""): { coordinator: number; context: string } =>
    cluster.ask(member, `KV.PUT k 1${options}`) as { coordinator: number; context: string };
  for (const member of [1, 2, 3, 4]) {
    const { coordinator, context } = put(member);
    expect(coordinator).toBe(member);
    expect(viewAt(cluster, 1)?.vector).toContainEqual({
      actor: "local",
      written_ms: viewAt(cluster, 2)?.versions[0]?.written_ms,
    });
    expect(writersAt(cluster, 1)).toEqual([`member-${member}`]);
    // The member that is no replica forwards a write with a context.
    const second = put(member, ` CONTEXT ${context}`);
    expect(writersAt(cluster, 1)).toEqual([`member-${second.coordinator}`]);
  }
  cluster.ask(3, "INCR k");
  expect(writersAt(cluster, 1)).toEqual(["Paxos"]);
  cluster.ask(2, "KV.DEL k");
  expect(writersAt(cluster, 1)).toEqual(["member-2"]);
});

test("under merge, the writer is the region, because all its members continue one actor", () => {
  const cluster = new VirtualCluster({ members: 6, regions: 2, policy: "merge" });
  for (const [member, region] of [
    [1, "region-1"],
    [5, "region-2"],
    [2, "region-1"],
  ] as const) {
    cluster.ask(member, "INCR k");
    expect([writersAt(cluster, 3), writersAt(cluster, 6)]).toEqual([[region], [region]]);
  }
  expect(
    viewAt(cluster, 1)
      ?.vector.map(({ actor }) => actor)
      .toSorted(),
  ).toEqual(["region-1", "region-2"]);
});

test.each([
  ["SET k a", "SET k b"],
  ["INCR k", "INCR k"],
  ["HSET k a 1", "DEL k"],
  ["SADD k a", "SADD k b ; EXPIRE k 1000"],
])("the stored join of %s and %s is attributed to the later write, in either region", (first, second) => {
  for (const [early, late] of [
    [1, 4],
    [4, 1],
  ] as const) {
    const cluster = new VirtualCluster({ members: 6, regions: 2, policy: "merge" });
    cluster.cutOff([1, 2, 3]);
    cluster.ask(early, first);
    cluster.sim.pass(5_000);
    cluster.ask(late, second);
    const { views } = cluster.ask(late, "KV.EXPLAIN k") as unknown as { views: View[] };
    const [written] = views[late - 1]?.versions ?? [];
    cluster.heal();
    for (let tries = 0; tries < 60 && viewAt(cluster, 1)?.versions.length !== 1; tries++);
    expect(viewAt(cluster, 1)?.versions).toMatchObject([
      { writer: late === 1 ? "region-1" : "region-2", written_ms: written?.written_ms },
    ]);
  }
});

test("a value that a join discards has lost to the other region's write, and not to the join", () => {
  const cluster = new VirtualCluster({ members: 6, regions: 2, policy: "merge" });
  cluster.cutOff([1, 2, 3]);
  cluster.ask(1, "SET k a");
  cluster.sim.pass(5_000);
  cluster.ask(4, "SET k b");
  cluster.heal();
  cluster.ask(1, "APPEND k c");
  expect(cluster.ask(1, "KV.CONFLICTS KEY k")).toMatchObject({
    conflicts: [{ value: "a", writer: "region-1", winner_writer: "region-2" }],
  });
});

test.each([
  ["SET k b", "EXPIRE k 1000"],
  ["SET k b EX 500", "PERSIST k"],
  ["INCR k", "GETEX k EX 1000"],
  ["DEL k ; HSET k a 1", "EXPIRE k 1000"],
])("under merge, the writer of %s stays the writer after %s in another region", (write, update) => {
  const cluster = new VirtualCluster({ members: 2, regions: 2, policy: "merge" });
  cluster.ask(1, "SET k 1");
  cluster.sim.pass(1_000);
  cluster.cutOff([1]);
  cluster.ask(1, write);
  cluster.sim.pass(5_000);
  cluster.ask(2, update);
  cluster.heal();
  for (let tries = 0; tries < 60 && viewAt(cluster, 1)?.versions.length !== 1; tries++);
  expect(writersAt(cluster, 1)).toEqual(["region-1"]);
  cluster.ask(2, "EXPIRE k 2000");
  expect(writersAt(cluster, 1)).toEqual(["region-1"]);
});
