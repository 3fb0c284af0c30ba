/** Checks that a `merge` namespace never drops a write with a context, whatever else happens to its key. */
import { DEFAULT_LIMITS, crc32c, encodeItems, tagOfToken } from "@kvorum/core";
import { beforeEach, describe, expect, test } from "vitest";
import { VirtualCluster } from "../../fixtures/virtual-cluster.fixture.ts";

/** One member of each region. */
const [A, B, C] = [1, 4, 7];
const REPLICATION_MS = 1_000;

let cluster: VirtualCluster;

function read(member: number): { context: string; versions: { value: string; dot: string }[] } {
  return cluster.ask(member, "KV.GET k") as ReturnType<typeof read>;
}

/** The key's values, newest first. */
function values(member: number): string[] {
  return read(member).versions.map(({ value }) => value);
}

/** Writes with a context, by default that of a new read, and returns the context in the receipt. */
function put(member: number, value: string, context = read(member).context): string {
  const receipt = cluster.ask(member, `KV.PUT k ${value} CONTEXT ${context}`);
  expect(receipt).toHaveProperty("context");
  cluster.sim.pass(20);
  return (receipt as { context: string }).context;
}

function putSiblings(member: number, ...siblings: string[]): void {
  const { context } = read(member);
  for (const value of siblings) put(member, value, context);
}

describe.each(["siblings", "merge"] as const)("in one region under %s", (policy) => {
  beforeEach(() => {
    cluster = new VirtualCluster({ members: 3, policy });
  });

  test("first writes with the same context become siblings, until a write has seen them", () => {
    putSiblings(1, "eggs", "tea");
    expect([values(2), cluster.ask(2, "GET k")]).toEqual([["tea", "eggs"], "tea"]);
    put(3, "both");
    expect([values(1), cluster.ledger(1, "k")]).toEqual([["both"], []]);
  });

  test("KV.EXPLAIN lists each sibling, even one that was written without a context", () => {
    const { context } = read(1);
    cluster.ask(1, "SET k plain");
    put(1, "tea", context);
    expect(values(1)).toEqual(["tea", "plain"]);
    const explained = JSON.stringify(cluster.ask(1, "KV.EXPLAIN k"));
    for (const { dot } of read(1).versions) expect(explained).toContain(`"dot":"${dot}"`);
  });

  test("the context of a receipt covers the writer's own value, and no sibling", () => {
    const { context } = read(1);
    put(1, "theirs", context);
    const receipt = put(1, "mine", context);
    expect(cluster.ask(1, `KV.PUT k x IFCONTEXT ${receipt}`)).toMatch(/^-CONDITION/);
    put(1, "again", receipt);
    expect(values(1)).toEqual(["again", "theirs"]);
  });

  test("a delete removes only what its context has seen", () => {
    const context = put(1, "old");
    put(1, "unseen", context);
    cluster.ask(1, `KV.DEL k CONTEXT ${context}`);
    expect(values(1)).toEqual(["unseen"]);
    cluster.ask(1, `KV.DEL k CONTEXT ${read(1).context}`);
    expect([values(1), cluster.ledger(1, "k")]).toEqual([[], []]);
  });

  test.each([
    ["SET k 7", "7"],
    ["APPEND k 0", "50"],
    ["INCR k", "6"],
  ])("the result of %s stays if the context has not seen it", (command, result) => {
    const context = put(1, "5");
    cluster.ask(1, command);
    put(1, "1", context);
    expect(values(1)).toEqual(["1", result]);
  });

  test.each(["SET k 3", "DEL k", "APPEND k 3"])("%s replaces all siblings, and logs them", (command) => {
    putSiblings(1, "1", "2");
    cluster.ask(1, command);
    expect([values(1).length, cluster.ledger(1, "k")]).toEqual([command === "DEL k" ? 0 : 1, ["1", "2"]]);
  });

  test("a change of the TTL keeps the siblings, which then expire together", () => {
    putSiblings(1, "eggs", "tea");
    cluster.ask(1, "PEXPIRE k 500");
    expect([values(1), cluster.ledger(1, "k")]).toEqual([["tea", "eggs"], []]);
    cluster.sim.pass(1_000);
    put(1, "new");
    expect(values(1)).toEqual(["new"]);
  });

  test.each([
    ["", " TTL 500"],
    [" TTL 60000", " TTL 500"],
    [" TTL 500", " TTL 60000"],
  ])("a short TTL does not end a concurrent value ('%s', then '%s')", (first, second) => {
    const { context } = read(1);
    for (const ttl of [first, second])
      cluster.ask(1, `KV.PUT k ${ttl === " TTL 500" ? "short" : "long"}${ttl} CONTEXT ${context}`);
    cluster.sim.pass(1_500);
    expect(values(1)).toContain("long");
    cluster.ask(1, `KV.PUT k resolved TTL 500 CONTEXT ${read(1).context}`);
    cluster.sim.pass(1_500);
    expect(values(1)).toEqual([]);
  });

  test("conditions see all siblings", () => {
    putSiblings(1, "eggs", "tea");
    expect(cluster.ask(1, "KV.PUT k x IFVALUE tea")).toMatch(/^-CONFLICT the key has 2 siblings/);
    expect(cluster.ask(1, "WATCH k ; MULTI ; GET k ; EXEC")).toEqual(["tea"]);
    expect(cluster.ask(1, `KV.PUT k x IFCONTEXT ${tagOfToken(read(1).context)}`)).toHaveProperty("dot");
  });

  test("a repeated write is shown once, and counts toward the limit on siblings", () => {
    const { context } = read(1);
    const { siblingsMax } = DEFAULT_LIMITS;
    for (let i = 0; i < siblingsMax; i++) put(1, "same", context);
    expect(values(1)).toEqual(["same"]);
    expect(cluster.ask(1, `KV.PUT k more CONTEXT ${context}`)).toMatch(/^-LIMIT .*\(siblingsMax\)/);
    put(1, "resolved");
    expect(values(1)).toEqual(["resolved"]);
  });

  test.each(["", "nonsense"])("the invalid context '%s' writes nothing", (context) => {
    expect(cluster.ask(1, `KV.PUT k v CONTEXT ${context}`)).toMatch(/^-BADCONTEXT/);
  });
});

describe("in three regions", () => {
  beforeEach(() => {
    cluster = new VirtualCluster({ members: 9, regions: 3, policy: "merge" });
  });

  function isolateC(): void {
    cluster.sim.pass(REPLICATION_MS);
    cluster.cutOff([7, 8, 9]);
  }

  function expectAfterHealing(expected: readonly string[], ledger: readonly string[] = []): void {
    cluster.heal();
    expect([A, B, C].map(values)).toEqual([expected, expected, expected]);
    expect(cluster.ledger(A, "k")).toEqual(ledger);
  }

  test("concurrent writes survive the background join, under one context and one entity tag", () => {
    put(A, "milk");
    isolateC();
    putSiblings(A, "eggs", "figs");
    put(C, "tea");
    expectAfterHealing(["tea", "figs", "eggs"]);
    expect(cluster.ask(A, "KV.EXPLAIN k")).not.toHaveProperty("merged");
    expect(tagOfToken(read(A).context)).toBe(tagOfToken(read(C).context));
    put(B, "all");
    expectAfterHealing(["all"]);
  });

  test.each([
    ["KV.PUT k next", ["unseen", "next"]],
    ["KV.DEL k", ["unseen"]],
  ])("%s replaces what was read in another region before that arrives", (command, expected) => {
    const blank = read(A).context;
    isolateC();
    put(A, "seen");
    expect(cluster.ask(C, `${command} CONTEXT ${read(A).context}`)).toBeTypeOf("object");
    cluster.sim.pass(20);
    put(A, "unseen", blank);
    expectAfterHealing(expected);
  });

  test("a receipt that names one of several siblings is refused until that has arrived", () => {
    const { context } = read(A);
    isolateC();
    put(A, "theirs", context);
    const receipt = put(A, "mine", context);
    expect(cluster.ask(C, `KV.PUT k next CONTEXT ${receipt}`)).toMatch(/^-CONFLICT .*nothing was written/);
    cluster.heal();
    put(C, "next", receipt);
    expectAfterHealing(["next", "theirs"]);
  });

  test.each([
    ["SET k plain", ["plain"]],
    ["DEL k", []],
  ])("a later %s erases the siblings of another region, and logs each", (command, expected) => {
    put(A, "milk");
    isolateC();
    putSiblings(A, "eggs", "figs");
    cluster.ask(C, command);
    expectAfterHealing(expected, ["eggs", "figs"]);
  });

  test("an earlier SET becomes a sibling", () => {
    put(A, "milk");
    isolateC();
    cluster.ask(C, "SET k plain");
    cluster.sim.pass(20);
    put(A, "eggs");
    expectAfterHealing(["eggs", "plain"]);
  });

  test("the string wins over a newer value of another type", () => {
    isolateC();
    put(A, "eggs");
    cluster.ask(C, "SADD k member");
    cluster.heal();
    expect([values(C), cluster.ledger(A, "k")]).toEqual([["eggs"], [expect.stringContaining("member")]]);
  });

  test("increments of the newest sibling add up, and leave the others alone", () => {
    putSiblings(A, "eggs", "5");
    isolateC();
    for (const member of [A, C, C]) cluster.ask(member, "INCR k");
    expectAfterHealing(["8", "eggs"]);
  });

  describe.each([
    ["a context", () => put(A, "1000")],
    ["SET", () => cluster.ask(A, "SET k 1000")],
    ["increments", () => cluster.ask(C, "INCRBY k 900 ; INCRBY k 90 ; INCRBY k 10")],
  ])("a counter that was written with %s", (_name, write) => {
    beforeEach(() => {
      write();
      isolateC();
    });

    test.each([
      ["KV.PUT k 2000", ["1011", "2000"]],
      ["KV.PUT k text", ["1011", "text"]],
      ["KV.DEL k", ["1011"]],
    ])("stays whole if %s has not seen its last increments", (command, expected) => {
      cluster.ask(A, `${command} CONTEXT ${read(A).context}`);
      cluster.sim.pass(20);
      expect(cluster.ask(C, "INCR k ; INCRBY k 10")).toBe(1011);
      expectAfterHealing(expected);
      put(B, "resolved");
      expectAfterHealing(["resolved"]);
    });

    test("counts each increment once if two regions have incremented it", () => {
      cluster.cutOff([4, 5, 6]);
      put(A, "2000");
      cluster.ask(B, "INCRBY k 100");
      cluster.ask(C, "INCR k ; INCRBY k 10");
      expectAfterHealing(["1111", "2000"]);
    });

    test("does not return after a SET, and its last increment is logged instead of becoming a sibling", () => {
      cluster.ask(A, "SET k 500");
      put(A, "2000");
      cluster.ask(C, "INCR k");
      expectAfterHealing(["2000"], ["1"]);
    });
  });

  test("an increment takes over its value in a region that has only changed the TTL", () => {
    put(A, "5");
    isolateC();
    cluster.ask(A, "EXPIRE k 1000");
    cluster.sim.pass(20);
    cluster.ask(C, "INCR k");
    expectAfterHealing(["6"]);
  });

  test.each([
    ["KV.PUT k tea TTL 60000 CONTEXT", ["tea", "eggs"]],
    ["KV.PUT k tea TTL 500 CONTEXT", ["tea", "eggs"]],
    ["SET k tea PX 500", ["tea", "eggs"]],
    ["INCR k ; PEXPIRE k 500", ["1", "eggs"]],
  ])("a value outlives the TTL of a concurrent %s", (command, expected) => {
    isolateC();
    put(A, "eggs");
    cluster.ask(C, command.replace("CONTEXT", `CONTEXT ${read(C).context}`));
    cluster.sim.pass(1_000);
    expectAfterHealing(expected);
    expect(cluster.ask(B, "TTL k")).toBe(-1);
  });

  test("a write without a TTL extends that of an earlier sibling", () => {
    isolateC();
    cluster.ask(A, `KV.PUT k eggs TTL 5000 CONTEXT ${read(A).context}`);
    cluster.sim.pass(20);
    put(C, "tea");
    expectAfterHealing(["tea", "eggs"]);
    expect(cluster.ask(B, "TTL k")).toBe(-1);
  });

  test("a value that a write has replaced does not extend the TTL of that write", () => {
    put(A, "milk");
    isolateC();
    cluster.ask(C, "EXPIRE k 1000");
    cluster.sim.pass(20);
    cluster.ask(A, `KV.PUT k eggs TTL 5000 CONTEXT ${read(A).context}`);
    cluster.heal();
    expect([A, B, C].flatMap(values)).toEqual([]);
  });

  test.each([
    ["all siblings shortens their TTL", () => cluster.ask(A, "EXPIRE k 1000"), []],
    ["only some siblings leaves the TTL", () => put(A, "figs"), ["figs"]],
  ])("an EXPIRE that has seen %s", (_name, write, expected) => {
    putSiblings(A, "eggs", "tea");
    isolateC();
    write();
    cluster.sim.pass(20);
    cluster.ask(C, "EXPIRE k 5");
    cluster.heal();
    expect([A, B, C].map(values)).toEqual([expected, expected, expected]);
  });

  test("a feed reports an older sibling that arrives", () => {
    cluster.ask(A, "KV.FEED CREATE carts");
    isolateC();
    put(C, "eggs");
    put(A, "tea");
    type Page = { cursor: string; events: { versions: { value: string }[] }[] };
    const { cursor } = cluster.ask(A, "KV.FEED READ carts BLOCK 500") as Page;
    cluster.heal();
    expect(cluster.ask(A, `KV.FEED READ carts BLOCK 500 CURSOR ${cursor}`)).toMatchObject({
      events: [{ versions: [{ value: "tea" }, { value: "eggs" }] }],
    });
  });

  test("a collection is not written with a context, and is replaced only if all of it was seen", () => {
    const set = Buffer.from(encodeItems([Buffer.from("m")])).toString("latin1");
    expect(cluster.ask(A, `KV.PUT k ${set} TYPE set CONTEXT ${read(A).context}`)).toMatch(/^-UNSUPPORTED/);
    cluster.ask(A, "SADD k m");
    const { context } = read(A);
    cluster.ask(A, "SADD k n");
    for (const command of ["KV.PUT k v", "KV.DEL k"])
      expect(cluster.ask(A, `${command} CONTEXT ${context}`)).toMatch(/^-CONFLICT .*collection/);
    put(A, "v");
    expectAfterHealing(["v"]);
  });
});

test("on full disks, a sibling can be deleted but not added", () => {
  cluster = new VirtualCluster({ members: 3, policy: "merge" });
  const blank = read(1).context;
  put(1, "the-longer-value");
  const receipt = put(1, "tea", blank);
  for (const member of cluster.sim.members) member.isAtReserve = true;
  cluster.sim.pass(5_000);
  expect(cluster.ask(1, `KV.PUT k x CONTEXT ${blank}`)).toMatch(/^-DISKFULL/);
  cluster.ask(1, `KV.DEL k CONTEXT ${receipt}`);
  expect(values(1)).toEqual(["the-longer-value"]);
});

test("a forged context can neither cover future writes nor fill the key with actors", () => {
  cluster = new VirtualCluster({ members: 3, policy: "merge" });
  put(1, "eggs");
  /** The reply to a put whose context names `count` invented members from `first` on, up to `clock`. */
  const putForged = (first: number, count: number, clock = 1n): unknown => {
    const header = Buffer.from(tagOfToken(read(1).context), "base64url").subarray(0, -4);
    const token = Buffer.concat([header, Buffer.alloc(20 * count + 4)]);
    token.writeUInt16BE(count, 3);
    for (let i = 0; i < count; i++) {
      token.writeUInt32BE(first + i, header.length + 20 * i);
      token.writeBigUInt64BE(clock, header.length + 20 * i + 12);
    }
    token.writeUInt32BE(crc32c(token, 0, token.length - 4), token.length - 4);
    return cluster.ask(1, `KV.PUT k forged CONTEXT ${token.toString("base64url")}`);
  };
  expect(putForged(1_000, 1, BigInt(Number.MAX_SAFE_INTEGER))).toMatch(/^-CONFLICT/);
  expect(putForged(1_000, 20)).toHaveProperty("dot");
  expect(putForged(2_000, 20)).toMatch(/^-CONFLICT/);
});

test("siblings and contexts outlive a change of the policy from siblings to merge", () => {
  cluster = new VirtualCluster({ members: 3 });
  const blank = read(1).context;
  put(1, "eggs");
  const { context } = read(1);
  put(1, "tea", blank);
  for (const member of [2, 3]) cluster.ask(member, "KV.ADMIN SET-NAMESPACE default POLICY merge");
  cluster.ask(1, "EXPIRE k 1000");
  expect(values(1)).toEqual(["tea", "eggs"]);
  put(1, "more-eggs", context);
  expect([values(1), cluster.ledger(1, "k")]).toEqual([["more-eggs", "tea"], []]);
});
