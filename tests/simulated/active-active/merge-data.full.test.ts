/**
 * Checks reads, contexts, scans and feeds in a `merge` namespace, on keys whose siblings no region has joined
 * yet.
 */
import { type ScanResult, encodeItems, slotCursor, slotOf, tagOfToken } from "@kvorum/core";
import { beforeAll, expect, test } from "vitest";
import type { Reply } from "../../fixtures/raw-replies.fixture.ts";
import { VirtualCluster } from "../../fixtures/virtual-cluster.fixture.ts";

/**
 * One member of each region. The member of `FIRST` would store the joins, so it is isolated until the test
 * that heals the partition.
 */
const [FIRST, B, C] = [1, 4, 7];
const FAR = 4_000_000_000;
const LONG = "x".repeat(40_000);
const MANY = Array.from({ length: 70 }, (_, at) => `{many}${at}`);
const EXISTING = ["count", "guarded", "large", "mixed", "restored", "timed", ...MANY].toSorted();

const cluster = new VirtualCluster({
  limits: { maxCollectionBytes: 65_536 },
  members: 9,
  regions: 3,
  policy: "merge",
});
const { sim } = cluster;
const ask = (text: string): Reply => cluster.ask(C, text);
const read = (key: string, member = C) =>
  cluster.ask(member, `KV.GET ${key}`) as { context: string; versions: { value: string }[] };
const storedForm = (...items: string[]): string =>
  Buffer.from(encodeItems(items.map((item) => Buffer.from(item)))).toString("latin1");
const apart = { context: "" };
let feedCursor = "";

/** The lowest number of siblings among the replicas in the region of `C`. */
function siblingsOf(key: string): number {
  const { views } = ask(`KV.EXPLAIN ${key}`) as { views: { member: number; versions: Reply[] }[] };
  return Math.min(...views.filter(({ member }) => member >= C).map(({ versions }) => versions.length));
}

/** The values that the feed has reported since the last call. */
function newEvents(): string[] {
  const page = ask(`KV.FEED READ counts BLOCK 500${feedCursor}`) as {
    cursor: string;
    events: { versions: { value: string }[] }[];
  };
  feedCursor = ` CURSOR ${page.cursor}`;
  return page.events.map(({ versions }) => versions[0]?.value ?? "deleted");
}

function scanned(options: string): string[] {
  const keys: string[] = [];
  let cursor = "0";
  do {
    const page = ask(`SCAN ${cursor} ${options}`) as [string, string[]];
    keys.push(...page[1]);
    [cursor] = page;
  } while (cursor !== "0");
  return keys.toSorted();
}

beforeAll(() => {
  ask("SADD empty m n");
  sim.pass(1_000);
  cluster.cutOff([1, 2, 3]);
  cluster.cutOff([4, 5, 6]);
  const increments = ["count", "guarded", ...MANY].map((key) => `INCR ${key}`).join(" ; ");
  cluster.ask(B, `${increments} ; SREM empty m ; HSET large b ${LONG} ; SET mixed lost ; INCRBY restored 5`);
  cluster.ask(B, `INCR timed ; EXPIREAT timed ${FAR} ; SET deleted v`);
  sim.pass(20);
  ask(`${increments} ; SREM empty n ; HSET large c ${LONG} ; SADD mixed m ; INCR timed ; DEL deleted`);
  ask("KV.PUT restored 5");
  apart.context = read("guarded").context;
  sim.healAll();
  cluster.cutOff([1, 2, 3]);
  sim.pass(5_000);
});

test("the keys have siblings", () => {
  expect([...EXISTING, "empty", "deleted"].filter((key) => siblingsOf(key) !== 2)).toEqual([]);
});

test.each(["one", "quorum", "all"])("reads of %s replicas show the join", (r) => {
  const replies = (...commands: string[]): Reply[] => commands.map((text) => cluster.ask(8, text));
  expect(replies(`KV.DEFAULTS R ${r}`, "EXISTS empty deleted count", "MGET deleted count")).toEqual([
    "OK",
    1,
    [null, "2"],
  ]);
  expect(replies("TTL empty", "TYPE empty", "DUMP empty", "MEMORY USAGE empty")).toEqual([
    -2,
    "none",
    null,
    null,
  ]);
  expect(replies("EXPIRETIME timed", "TYPE mixed", "HLEN large", "MEMORY USAGE count")).toEqual([
    FAR,
    "set",
    2,
    6,
  ]);
  expect(replies("DUMP large")[0]).toMatch(/b[^x]+x{40000}[^x]+x{40000}/);
  expect(replies("KV.GET empty", "KV.GET count SERIAL")).toMatchObject([
    { versions: [] },
    { versions: [{ value: "2" }] },
  ]);
});

test("scans list the keys whose join has a value, by the type of the join", () => {
  for (const count of [7, 1_000]) expect(scanned(`COUNT ${count}`)).toEqual(EXISTING);
  expect([scanned("TYPE set"), scanned("TYPE hash")]).toEqual([["mixed"], ["large"]]);
  expect(scanned("TYPE string MATCH mixed")).toEqual([]);
  expect(EXISTING).toContain(ask("RANDOMKEY"));
});

test("a scan takes fewer round trips than it has keys with siblings", () => {
  const [scanUs = 0, readsUs = 0] = [["KEYS *"], MANY.map((key) => `GET ${key}`)].map((commands) => {
    const beganUs = cluster.nowUs();
    for (const text of commands) ask(text);
    return cluster.nowUs() - beganUs;
  });
  expect(scanUs).toBeLessThan(readsUs / 2);
});

test("a scan that times out while joining keys that do not match keeps its progress", () => {
  const slot = slotOf(Buffer.from("many"));
  const range = {
    namespace: 1,
    cursor: slotCursor(slot),
    slotEnd: slot + 1,
    count: 100,
    type: "set",
  } as const;
  const results = [1, 2, 3, 4].map((timeoutMs) =>
    cluster.run<ScanResult>((done) =>
      cluster.inProcess(C, () =>
        sim
          .member(C)
          .process?.api?.scan({ ...range, timeoutMs }, { onScanned: (_, result) => done(result) }, 0),
      ),
    ),
  );
  expect(results.some(({ code, cursor }) => code === "OK" && cursor > range.cursor)).toBe(true);
});

test("an older sibling changes the context and the ETag, which are equal in all regions", () => {
  const tag = tagOfToken(read("guarded").context);
  expect(tag).not.toBe(tagOfToken(apart.context));
  expect(tag).toBe(tagOfToken(read("guarded", B).context));
  expect(ask(`KV.PUT guarded 9 IFCONTEXT ${apart.context}`)).toMatch(/^-CONDITION/);
  const { context } = ask(`KV.PUT guarded 2 IFCONTEXT ${tag}`) as { context: string };
  expect(context).toBe(read("guarded").context);
  expect(ask(`KV.DEL guarded IFCONTEXT ${tag}`)).toMatch(/^-CONDITION/);
});

test("KV.PUT is not added to increments that its region had not seen", () => {
  expect([ask("GET restored"), cluster.ask(B, "GET restored")]).toEqual(["5", "5"]);
});

test("a join over the size limit can be written back and shrunk, but not grown", () => {
  const { context, versions } = read("large");
  const put = `KV.PUT large ${versions[0]?.value} TYPE hash IFCONTEXT ${context}`;
  expect(ask(put)).toHaveProperty("dot");
  expect(ask("HSET large d 1")).toMatch(/^-TOOLARGE/);
  expect(ask("HDEL large b ; HKEYS large")).toEqual(["c"]);
});

test("a malformed collection is refused before it reaches a proposer", () => {
  const malformed = ["", "\0", "\0\0\0\u0009a", storedForm("a", "1", "a", "1"), `${storedForm("a", "1")}\0`];
  for (const words of [
    ...malformed.flatMap((value) => [`${value} TYPE set`, `${value} TYPE hash`]),
    `${storedForm("a")} TYPE hash`,
  ])
    for (const condition of ["", " IFABSENT"])
      expect(ask(`KV.PUT bad ${words}${condition}`)).toMatch(/^-ERR the value is not a well-formed/);
  expect(ask(`KV.PUT odd ${storedForm("", "")} TYPE hash ; HSET odd f  ; HGETALL odd`)).toEqual({
    "": "",
    f: "",
  });
  ask("DEL odd");
});

test("storing the joins corrects DBSIZE and fills the ledger, but changes no context", () => {
  const contexts = ["count", "empty"].map((key) => [key, read(key).context] as const);
  expect([ask("DBSIZE"), cluster.ledger(C, "mixed")]).toEqual([EXISTING.length + 2, []]);
  cluster.heal();
  expect([ask("DBSIZE"), cluster.ledger(C, "mixed")]).toEqual([EXISTING.length, ["lost"]]);
  expect(siblingsOf("count")).toBe(1);
  for (const [key, context] of contexts)
    expect(cluster.ask(FIRST, `KV.PUT ${key} 0 IFCONTEXT ${context}`)).toHaveProperty("dot");
});

test("a feed reports the join with an older sibling, and nothing when that join is stored", () => {
  ask("KV.FEED CREATE counts MATCH fed");
  // A feed cannot be read without the first region, which has its position.
  cluster.cutOff([4, 5, 6]);
  cluster.ask(B, "INCR fed");
  sim.pass(20);
  ask("INCR fed");
  expect(newEvents()).toEqual(["1"]);
  sim.healAll();
  for (let ms = 0; ms < 10_000 && siblingsOf("fed") < 2; ms += 50) sim.pass(50);
  expect([newEvents(), siblingsOf("fed")]).toEqual([["2"], 2]);
  sim.pass(5_000);
  expect([newEvents(), siblingsOf("fed")]).toEqual([[], 1]);
});
