/** Checks that databases 1 to 15 are created when they are selected, even in races and during failures. */
import { expect, test } from "vitest";
import { VirtualCluster } from "./cluster.fixture.ts";

function namespacesAt(cluster: VirtualCluster, member: number): unknown {
  return cluster.site.sim.member(member).process?.api?.topology.namespaces.slice(1);
}

test("clients that concurrently select a new database at different members get the same one", () => {
  const cluster = new VirtualCluster({ members: 3, policy: "lww" });
  cluster.ask(1, "KV.ADMIN SET-NAMESPACE default MULTI-KEY batch");
  const databases = [1, 2, 15];
  const pipelines = databases.flatMap((database) =>
    [1, 1, 2, 3].map((member) => [member, `SELECT ${database} ; INCR n`] as const),
  );
  expect(cluster.askConcurrently(pipelines).map(String).toSorted().join("")).toBe("111222333444");
  expect(cluster.ask(1, "EXISTS n")).toBe(0);
  for (const database of databases)
    expect(namespacesAt(cluster, 2)).toContainEqual(
      expect.objectContaining({ name: `db${database}`, database, policy: "lww", multiKey: "batch" }),
    );
});

test("SELECT respects database numbers that an operator assigns or removes", () => {
  const cluster = new VirtualCluster({ members: 3 });
  const [, name] = cluster.askConcurrently([
    [1, "KV.ADMIN CREATE-NAMESPACE cache DATABASE 1"],
    [2, "SELECT 1 ; KV.USE"],
  ]);
  expect([name, namespacesAt(cluster, 3)]).toMatchObject(["cache", [{ name, database: 1 }]]);
  cluster.ask(1, "SELECT 2 ; SET k v ; KV.ADMIN SET-NAMESPACE db2 DATABASE none");
  expect(cluster.ask(2, "SELECT 2")).toMatch(/^-UNSUPPORTED .* namespace set db2 --database 2$/);
  cluster.ask(1, "KV.ADMIN SET-NAMESPACE db2 DATABASE 2");
  expect(cluster.ask(2, "SELECT 2 ; GET k")).toBe("v");
});

test("an isolated region cannot create a database, and a client that ignores the error gets the database later", () => {
  const cluster = new VirtualCluster({ members: 2, regions: 2, policy: "merge" });
  cluster.ask(2, "SELECT 1");
  cluster.cutOff([2]);
  cluster.site.sim.pass(10_000);
  expect(cluster.ask(2, "SELECT 1 ; INCR n")).toBe(1);
  expect(cluster.ask(2, "SELECT 2")).toMatch(/^-QUORUM database 2 could not be created/);
  expect(cluster.ask(2, "INCR n")).toMatch(/^-QUORUM/);
  cluster.heal();
  cluster.ask(2, "GET n");
  cluster.site.sim.pass(1_000);
  expect([cluster.ask(2, "INCR n"), cluster.ask(2, "KV.USE")]).toEqual([1, "db2"]);
});

test("a new database stays within the regions of the default namespace", () => {
  const cluster = new VirtualCluster({ members: 2, regions: 2 });
  cluster.ask(1, "KV.ADMIN PLACE-NAMESPACE default region-1");
  cluster.site.sim.pass(30_000);
  for (const command of ["GET k", "INCR k", "SELECT 1"])
    expect(cluster.ask(2, command)).toMatch(/^-UNSUPPORTED namespace default is stored only in region-1/);
  expect(cluster.ask(1, "SELECT 1 ; INCR k")).toBe(1);
  expect(cluster.ask(2, "SELECT 1")).toMatch(/^-UNSUPPORTED namespace db1 is stored only in region-1/);
});

test("a deleted database starts empty and without feeds, and its old connections must select it again", () => {
  const cluster = new VirtualCluster({ members: 3 });
  expect(cluster.ask(2, "SELECT 1 ; SET k old ; KV.FEED CREATE mirror")).toBe("OK");
  expect(cluster.ask(1, "KV.ADMIN DELETE-NAMESPACE default")).toMatch(/cannot be deleted/);
  expect(cluster.ask(1, "KV.ADMIN DELETE-NAMESPACE db1 2")).toContain('"name":"db1"');
  expect(cluster.site.sim.latestTopology.readers).toEqual([]);
  expect(cluster.ask(3, "SELECT 1 ; SETNX k new")).toBe(1);
  expect(cluster.ask(3, "KV.FEED CREATE mirror")).toBe("OK");
  expect(cluster.ask(1, "KV.ADMIN DELETE-NAMESPACE db1 2")).toMatch(/^-ERR no such namespace/);
  for (const command of ["GET k", "INCR k", "DBSIZE", "SCAN 0", "FLUSHDB"])
    expect(cluster.ask(2, command)).toMatch(/^-ERR the selected namespace was deleted/);
  expect(cluster.ask(2, "INFO keyspace")).toContain("# Keyspace");
  expect(cluster.ask(2, "SELECT 1 ; GET k")).toBe("new");
});
