/**
 * Checks that what applications need besides their keys, such as scripts and logins, does not depend on
 * another region.
 */
import { expect, test } from "vitest";
import { readiness } from "../../../packages/server/src/observability/readiness.ts";
import { digestOf } from "../../../packages/server/src/programs/lua/engine.ts";
import type { Reply } from "../../fixtures/raw-replies.fixture.ts";
import { VirtualCluster } from "../../fixtures/virtual-cluster.fixture.ts";

/** The second region. The first one decides the system namespace. */
const REGION = [4, 5, 6];
/** The delay between regions, in one direction. */
const FAR_US = 40_000;

const newCluster = (regions = 2): VirtualCluster =>
  new VirtualCluster({ members: 3 * regions, regions, policy: "merge" });
const adding = (amount: number): string => `return(redis.call('incrby',KEYS[1],${amount}))`;
const shaOf = (script: string): string => digestOf(Buffer.from(script));

/** Like `VirtualCluster.ask`, and fails if the reply takes as long as a message to another region. */
function askLocally(cluster: VirtualCluster, member: number, text: string): Reply {
  const beganUs = cluster.nowUs();
  const reply = cluster.ask(member, text);
  expect(cluster.nowUs() - beganUs, `the duration of ${text}`).toBeLessThan(FAR_US);
  return reply;
}

function processOf(cluster: VirtualCluster, id: number) {
  const { process } = cluster.sim.member(id);
  const member = process?.api ?? null;
  if (process === null || member === null) throw new Error(`member ${id} is not running`);
  return { member, events: process };
}

test.each<[string, (cluster: VirtualCluster) => void]>([
  ["while regions are connected", () => undefined],
  ["before a partition is detected", (cluster) => cluster.cutOff(REGION)],
  [
    "after a partition is detected",
    (cluster) => {
      cluster.cutOff(REGION);
      cluster.sim.pass(10_000);
    },
  ],
  [
    "after all its members have restarted during a partition",
    (cluster) => {
      cluster.cutOff(REGION);
      cluster.restart(REGION);
    },
  ],
])("a region serves requests locally %s", (_when, disturb) => {
  const cluster = newCluster(3);
  const ask = (member: number, text: string): Reply => askLocally(cluster, member, text);
  const run = (amount: number): Reply => ask(5, `EVALSHA ${shaOf(adding(amount))} 1 n`);
  ask(7, `SCRIPT LOAD ${adding(1)}`);
  ask(4, `SCRIPT LOAD ${adding(10)}`);
  cluster.sim.pass(1_000);
  disturb(cluster);

  expect(run(100)).toMatch(/^-NOSCRIPT/);
  ask(4, `SCRIPT LOAD ${adding(100)}`);
  expect(ask(6, `EVAL ${adding(1000)} 1 n`)).toBe(1000);
  expect([1, 10, 100, 1000].map(run)).toEqual([1001, 1011, 1111, 2111]);
  expect(ask(4, "SCRIPT FLUSH")).toBe("OK");
  expect(ask(6, `SCRIPT EXISTS ${shaOf(adding(1))}`)).toEqual([0]);

  expect(ask(4, "WATCH n ; MULTI ; EXPIRE n 900 ; EXEC")).toEqual([1]);
  expect(ask(4, "DBSIZE")).toBe(1);
  expect(ask(4, "KEYS *")).toEqual(["n"]);
  expect(ask(4, "SCAN 0 COUNT 1000")).toEqual(["0", ["n"]]);
  expect(ask(4, "RANDOMKEY")).toBe("n");
  expect(ask(4, "INFO keyspace")).toContain("keys=1");
  expect(ask(4, "CLUSTER INFO")).toContain("cluster_state:ok");
  expect(ask(4, "CLUSTER NODES")).not.toMatch(/fail|disconnected/);
  expect(ask(4, "MSET a 1 b 2 ; MGET a b")).toEqual(["1", "2"]);
  expect(ask(4, "FLUSHDB")).toBe("OK");
  expect(ask(5, "EXISTS a b n")).toBe(0);
  expect(readiness(processOf(cluster, 4).member, "traffic").missing).toEqual([]);
});

test("scripts that two partitioned regions store in one bucket are all kept, even after the next write", () => {
  const cluster = newCluster();
  const scripts = Array.from({ length: 2_000 }, (_, amount) => adding(amount))
    .filter((script) => shaOf(script).startsWith("00"))
    .slice(0, 3);
  const exists = `SCRIPT EXISTS ${scripts.map(shaOf).join(" ")}`;
  cluster.cutOff(REGION);
  cluster.ask(1, `SCRIPT LOAD ${scripts[0]}`);
  cluster.ask(4, `SCRIPT LOAD ${scripts[1]}`);
  cluster.restart(REGION);
  expect(cluster.ask(5, exists)).toEqual([0, 1, 0]);
  cluster.heal();
  expect([2, 5].flatMap((member) => cluster.ask(member, exists))).toEqual([1, 1, 0, 1, 1, 0]);
  cluster.ask(1, `SCRIPT LOAD ${scripts[2]}`);
  expect(cluster.ask(3, exists)).toEqual([1, 1, 1]);
});

test.each([8_000, 3_600_000, -3_600_000])(
  "a clock step of %i ms in an isolated region stops no other member and expires no lock",
  (stepMs) => {
    const cluster = newCluster(3);
    cluster.cutOff(REGION);
    cluster.restart(REGION);
    const keys = ["a", "b", "c", "d", "e", "f"];
    for (const key of keys) cluster.ask(5, `SET ${key} first NX EX 7`);
    cluster.sim.member(4).stepClock(stepMs);
    cluster.sim.pass(1_000);
    for (const key of keys) {
      expect(cluster.ask(6, `SET ${key} second NX`)).toBe(null);
      expect(cluster.ask(6, `INCR count-${key}`)).toBe(1);
    }
  },
);

test.each([4, 6])(
  "member %i starts an hour ahead during a partition, rejects writes, and recovers when its clock is corrected",
  (id) => {
    const cluster = newCluster();
    const { sim } = cluster;
    cluster.cutOff(REGION);
    sim.member(id).kill();
    sim.member(id).stepClock(3_600_000);
    cluster.restart([id]);
    sim.pass(5_000);
    for (const write of ["INCR n", "SET n 5", "DEL n"]) expect(cluster.ask(id, write)).toMatch(/^-CLOCK/);
    expect(cluster.ask(5, "INCR n")).toBe(1);
    sim.member(id).stepClock(0);
    cluster.restart([id]);
    expect(sim.passUntil(10_000, () => sim.isFullyUp(REGION))).toBe(true);
    expect(cluster.ask(id, "INCR n")).toBe(2);
  },
);

test("listings and flushes in a namespace that a majority of regions decides are complete or refused", () => {
  const cluster = new VirtualCluster({ members: 3, regions: 3, policy: "strong" });
  const { sim } = cluster;
  const regions = ["region-1", "region-2", "region-3"];
  processOf(cluster, 1).member.changeMembers(
    { kind: "decide", namespace: 1, regions },
    5_000,
    () => undefined,
  );
  sim.pass(5_000);
  cluster.ask(1, "SET deleted 1");
  cluster.cutOff([3]);
  sim.pass(10_000);
  cluster.ask(1, "DEL deleted");
  const keys = Array.from({ length: 200 }, (_, i) => `key-${i}`);
  cluster.ask(1, keys.map((key) => `SET ${key} 1`).join(" ; "));
  for (const command of [
    "SCAN 0",
    "KEYS *",
    "RANDOMKEY",
    "DBSIZE",
    "FLUSHDB",
    "FLUSHALL",
    "CLUSTER COUNTKEYSINSLOT 1",
  ])
    expect(cluster.ask(3, command), `the reply to ${command}`).toMatch(/^-QUORUM .* needs 2 of the regions/);

  // The third region reaches only the second one, and the first one holds the writes that it has missed.
  sim.healLinks([2, 3]);
  sim.passUntil(30_000, () => sim.isFullyUp([2, 3]));
  expect(cluster.stored(3, "key-0")).toBeNull();
  expect((cluster.ask(3, "KEYS *") as string[]).toSorted()).toEqual(keys.toSorted());
  expect(Number(cluster.ask(3, "DBSIZE"))).toBe(keys.length);
  cluster.ask(3, "FLUSHDB");
  expect(cluster.ask(1, "KEYS *")).toEqual([]);
});
