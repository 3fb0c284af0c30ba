/** `KV.PUT … KEEPTTL` keeps the TTL that a key has when the write is decided, not the one that was read. */
import { describe, expect, test } from "vitest";
import { VirtualCluster } from "../../fixtures/virtual-cluster.fixture.ts";

const SETUPS = [1, 3].flatMap((regions) =>
  (["siblings", "lww", "strong", "merge"] as const).map((policy) => ({ policy, regions })),
);

describe.each(SETUPS)("under $policy in $regions regions", ({ policy, regions }) => {
  const cluster = new VirtualCluster({ members: 3, regions, policy });
  const contextOf = (key: string): string =>
    (cluster.ask(1, `KV.GET ${key} SERIAL`) as { context: string }).context;

  test("a TTL update between the read and the write stays", () => {
    for (const [update, seconds] of [
      ["EXPIRE @ 9000", expect.closeTo(9_000, -2)],
      ["EXPIRE @ 100", expect.closeTo(100, -2)],
      ["PERSIST @", -1],
    ] as const)
      for (const option of ["", " NX"]) {
        const key = `${update}${option}`.replaceAll(/\W/g, "");
        cluster.ask(1, `SET ${key} old EX 1000${option}`);
        let context = contextOf(key);
        const write = () => cluster.ask(1, `KV.PUT ${key} new IFCONTEXT ${context} KEEPTTL`);
        expect(cluster.ask(1, update.replace("@", key))).toBe(1);
        // Under `merge`, the context includes the TTL, so the client has to read again.
        if (policy === "merge") {
          expect(write()).toMatch(/^-CONDITION/);
          context = contextOf(key);
        }
        expect(write()).toHaveProperty("dot");
        expect([cluster.ask(1, `GET ${key}`), cluster.ask(1, `TTL ${key}`)]).toEqual(["new", seconds]);
      }
  });

  test("a value that has expired since the read does not return without a TTL", () => {
    cluster.ask(1, "SET brief old PX 3000");
    const context = contextOf("brief");
    cluster.sim.pass(5_000);
    expect(cluster.ask(1, `KV.PUT brief new IFCONTEXT ${context} KEEPTTL`)).toMatch(/^-CONDITION/);
    expect(cluster.ask(1, "EXISTS brief")).toBe(0);
  });

  test("an unmet condition names a context with which the write succeeds", () => {
    cluster.ask(1, "SET raced old");
    const context = contextOf("raced");
    cluster.ask(1, "SET raced other");
    const refusal = cluster.ask(1, `KV.PUT raced new IFCONTEXT ${context} KEEPTTL`) as string;
    const [, current] = /^-CONDITION .*its context is (\S+)$/.exec(refusal) ?? [];
    expect(cluster.ask(1, `KV.PUT raced new IFCONTEXT ${current} KEEPTTL W all`)).toHaveProperty("dot");
  });
});

test("a value above the limit is refused", () => {
  const cluster = new VirtualCluster({ members: 3, limits: { maxValueBytes: 1_024 } });
  cluster.ask(1, "SET k old");
  expect(cluster.ask(1, `KV.PUT k ${"x".repeat(1_025)} IFPRESENT KEEPTTL`)).toMatch(/^-TOOLARGE/);
  expect(cluster.ask(1, "GET k")).toBe("old");
});
