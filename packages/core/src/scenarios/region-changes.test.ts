/** Tests adding and removing regions while the cluster serves requests. */
import { expect, test } from "vitest";
import { TestCluster } from "./cluster.fixture.ts";
import { increment } from "./conditional.fixture.ts";

const add = (cluster: TestCluster, region: string) => cluster.change(1, { kind: "add-region", region });
const remove = (cluster: TestCluster, at: number, region: string) =>
  cluster.change(at, { kind: "remove-region", region });

test("a region leaves without losing any write that it has acknowledged", () => {
  const cluster = new TestCluster(6, {}, "siblings", 2);
  expect(cluster.change(1, { kind: "decide", namespace: 1, regions: ["region-1"] })).toBe("OK ");
  expect(remove(cluster, 4, "region-1")).toBe(
    "INVALID region-1 is the deciding region for conditional writes to default; first run: kvorum namespace deciders default auto",
  );
  expect(increment(cluster, 1, "count")).toBe("OK 1");
  expect(cluster.change(1, { kind: "decide", namespace: 1, regions: ["region-2"] })).toBe("OK ");
  cluster.run(3_000);
  // Cut the regions apart, so that the following writes exist only in the first one.
  for (const a of [1, 2, 3]) for (const b of [4, 5, 6]) cluster.cut(a, b);
  cluster.run(100);
  for (let i = 0; i < 50; i++) expect(cluster.set(1 + (i % 3), `key-${i}`, `${i}`).code).toBe("OK");
  cluster.heal(0);
  // Wait until member 5 reaches the first region, which decides topology changes.
  const isLinked = (): boolean => [1, 2, 3].every((id) => cluster.at(5).member?.reachable(id) === true);
  for (let ms = 0; ms < 2_000 && !isLinked(); ms++) cluster.run(1);
  expect(remove(cluster, 5, "region-1")).toBe("OK ");
  cluster.run(10_000);
  for (const member of [1, 2, 3]) expect(cluster.at(member).fatals).toContain("removed");
  for (let i = 0; i < 50; i++) expect(cluster.values(4 + (i % 3), `key-${i}`, 2)).toEqual([`${i}`]);
  expect(cluster.at(4).member?.topology.regions).toMatchObject([{ name: "region-2" }]);
  expect(increment(cluster, 5, "count")).toBe("OK 2");
  expect(cluster.at(6).fatals).toEqual([]);
});

test("a region can leave although one of its members was declared lost", () => {
  const cluster = new TestCluster(6, {}, "siblings", 2);
  cluster.set(4, "key", "one");
  cluster.run(200);
  cluster.at(6).kill();
  cluster.run(2_000);
  expect(remove(cluster, 1, "region-2")).toBe("OK ");
  cluster.run(5_000);
  expect(cluster.at(1).member?.topology.regions.length).toBe(2);
  expect(cluster.at(4).member?.planMoves(null)).toMatchObject({ replicas: 0 });
  expect(cluster.change(2, { kind: "remove", member: 6, state: "lost" })).toBe("OK ");
  cluster.run(10_000);
  expect(cluster.at(1).member?.topology.regions).toMatchObject([{ name: "region-1" }]);
  for (const member of [4, 5]) expect(cluster.at(member).fatals).toEqual(["removed"]);
  expect(cluster.values(1, "key", 2)).toEqual(["one"]);
});

test("a region that was announced but never joined can be removed", () => {
  const cluster = new TestCluster(3);
  expect(add(cluster, "far")).toBe("OK ");
  expect(cluster.at(2).member?.topology.announced?.name).toBe("far");
  expect(add(cluster, "near by")).toContain("a region name must be 1 to 64 letters");
  expect(remove(cluster, 1, "far")).toBe("OK ");
  expect(cluster.at(2).member?.topology.announced).toBeNull();
  expect(remove(cluster, 1, "local")).toBe("INVALID local is the only region");
  expect(cluster.set(1, "key", "one").code).toBe("OK");
});

test("when a region begins to leave, a write in flight has an unknown outcome, and a write queued behind it is rejected", () => {
  const cluster = new TestCluster(6, {}, "siblings", 2);
  const [coordinator = 4, ...others] = cluster.explain(4, "hot").replicas;
  for (const member of others) cluster.at(member).storage.held = true;
  const writes = ["under way", "waits"].map((value) => cluster.put(coordinator, "hot", value));
  cluster.at(1).member?.changeMembers({ kind: "remove-region", region: "region-2" }, 2_000, () => undefined);
  cluster.run(90);
  expect(writes.map(({ result }) => result?.code)).toEqual(["UNKNOWN", "LOADING"]);
});
