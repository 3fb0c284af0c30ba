/** Redis commands in a `merge` namespace whose local majority is down (docs/concepts/active-active.md#when-a-region-loses-its-majority). */
import { expect, test } from "vitest";
import { VirtualCluster } from "./cluster.fixture.ts";
import { SAMPLES } from "./samples.fixture.ts";

const cluster = new VirtualCluster({ members: 9, regions: 3, policy: "merge" });
const { sim } = cluster.site;
const ask = (text: string): unknown => cluster.ask(3, `KV.DEFAULTS RESET ; ${text}`);
ask("KV.ADMIN SET-NAMESPACE default MULTI-KEY batch");

function during(down: readonly number[], run: () => void): void {
  for (const id of down) sim.member(id).kill();
  sim.pass(100);
  run();
  cluster.start(down);
}

test("every command has the reply that it has without the failure", () => {
  const replies = (prefix: string): unknown[] =>
    [
      ...SAMPLES.map(({ words }) => words.join(" ")).filter(
        (text) => !/^KV\.|TTL |DUMP |RAND|SPOP|TIME /.test(text),
      ),
      "MSET $key 1 {$key}2 2 ; MGET $key {$key}2",
      "SET $key 1 ; WATCH $key ; GET $key ; MULTI ; INCR $key ; EXEC",
      "SET $key 1 ; RENAME $key {$key}2 ; GET {$key}2",
    ].map((text, at) => {
      const named = text.replaceAll("$key", `${prefix}${at}`).replaceAll(/\$at-\w+/g, "4000000000");
      return [text, ask(named.replaceAll(/\$\w+/g, "900000"))];
    });
  const expected = replies("before");
  during([1, 2], () => {
    expect(replies("during")).toEqual(expected);
    const count = (prefix: string): number => (ask(`KEYS *${prefix}*`) as string[]).length;
    expect(count("during")).toBe(count("before"));
    expect(count("during")).toBeGreaterThan(10);
  });
});

test("receipts name the region that served, and local_quorum stays in its region", () => {
  expect(ask("KV.PUT k 1")).not.toHaveProperty("served_by");
  during([1, 2], () => {
    expect(ask("KV.PUT k 2")).toMatchObject({ served_by: "region-2", regions: ["region-2"] });
    for (const read of ["KV.GET k", "KV.GET k SERIAL"])
      expect(ask(read)).toMatchObject({ receipt: { served_by: "region-2" } });
    for (const write of [
      "INCR k",
      "SET k 1",
      "MULTI ; INCR k ; EXEC",
      "KV.PUT k 1 IFPRESENT",
      "KV.INCR k 1",
      "COPY k {k}2",
    ])
      expect([write, ask(`KV.DEFAULTS W local_quorum ; ${write}`)]).toEqual([
        write,
        expect.stringMatching(/^-QUORUM/),
      ]);
    for (const read of ["GET k", "WATCH k", "KV.GET k SERIAL", "SCAN 0"])
      expect([read, ask(`KV.DEFAULTS R local_quorum ; ${read}`)]).toEqual([
        read,
        expect.stringMatching(/^-QUORUM/),
      ]);
    expect(ask("UNWATCH ; FLUSHDB")).toMatch(/^-QUORUM/);
  });
});

test("pipelined increments take effect once and in order while members of two regions fail and return", () => {
  const burst = Array.from({ length: 20 }, () => "INCR n").join(" ; ");
  expect(ask(burst)).toBe(20);
  during([1, 2], () => {
    expect(ask(burst)).toBe(40);
    during([4, 5], () => {
      expect(ask(burst)).toBe(60);
      expect(cluster.ask(6, burst)).toBe(80);
    });
  });
  expect(ask(burst)).toBe(100);
});

test("requests avoid members that hang", () => {
  for (const id of [4, 5]) sim.member(id).pause();
  sim.pass(1_000);
  const replies = ["SET hung 1", "INCR hung", "GET hung", "KEYS hung"].map((text) => cluster.ask(6, text));
  for (const id of [4, 5]) sim.member(id).resume();
  sim.pass(3_000);
  expect(replies).toEqual(["OK", 2, "2", ["hung"]]);
});

test("returning members have the writes of the outage within five seconds", () => {
  const keys = Array.from({ length: 100 }, (_, i) => `outage-${i}`);
  for (const id of [1, 2]) sim.member(id).kill();
  sim.pass(100);
  ask(keys.map((key) => `SET ${key} 1`).join(" ; "));
  sim.pass(5_000);
  const returnedUs = sim.scheduler.nowUs;
  cluster.start([1, 2]);
  sim.pass(5_000 - (sim.scheduler.nowUs - returnedUs) / 1_000);
  expect(keys.filter((key) => cluster.stored(1, key) === null || cluster.stored(2, key) === null)).toEqual(
    [],
  );
});

test("only a region that stores the namespace serves it", () => {
  const place = (regions: string): void => {
    ask(`KV.ADMIN PLACE-NAMESPACE default ${regions}`);
    sim.passUntil(600_000, () => sim.latestTopology.namespaces.every(({ change }) => change === undefined));
  };
  place("region-1,region-3");
  during([1, 2], () => {
    expect(ask("KV.PUT resident 1")).toMatchObject({ served_by: "region-3" });
    during([7, 8], () => {
      for (const text of ["GET resident", "INCR resident", "SCAN 0"]) expect(ask(text)).toMatch(/^-QUORUM/);
    });
  });
  expect([4, 5, 6].map((id) => cluster.stored(id, "resident"))).toEqual([null, null, null]);
});
