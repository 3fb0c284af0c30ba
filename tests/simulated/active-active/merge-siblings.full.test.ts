/**
 * Checks commands, options and limits on keys of a `merge` namespace that have siblings, in a region that is
 * isolated.
 */
import { versionsOf } from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import type { Reply } from "../../fixtures/raw-replies.fixture.ts";
import { VirtualCluster } from "../../fixtures/virtual-cluster.fixture.ts";
import {
  HASHES,
  LISTS,
  SETS,
  SORTED_SETS,
  STRINGS,
  commandsOf,
  meaningOf,
} from "../../fixtures/samples.fixture.ts";

const REGIONS = { members: 6, regions: 2, policy: "merge" } as const;
const [FAR, HERE, NEIGHBOR] = [1, 4, 5];
const shared = new VirtualCluster(REGIONS);
const ask = (text: string): Reply => shared.ask(HERE, text);

/**
 * Stalls or releases the links between the regions. Unlike after a network partition, messages then arrive
 * immediately.
 */
function separate({ sim }: VirtualCluster, isApart: boolean): void {
  for (const a of sim.regionOf(FAR))
    for (const b of sim.regionOf(HERE)) {
      sim.network.hold(a, b, isApart ? () => true : null);
      sim.network.hold(b, a, isApart ? () => true : null);
    }
  if (!isApart) sim.pass(500);
}

/** Gives each key two siblings, and separates the regions before the first one stores their join. */
function diverge(keys: readonly string[], far: string, here: string, cluster = shared): void {
  const onAll = (text: string): string => keys.map((key) => text.replaceAll("$key", key)).join(" ; ");
  separate(cluster, false);
  separate(cluster, true);
  cluster.ask(FAR, onAll(far));
  cluster.ask(HERE, onAll(here));
  separate(cluster, false);
  separate(cluster, true);
  for (const key of keys) expect(versionsOf(cluster.stored(HERE, key))).toHaveLength(2);
}

test.each(
  [
    { type: "string", family: STRINGS, far: "INCRBY $key 2", here: "INCRBY $key 3", same: "SET $key 5" },
    { type: "hash", family: HASHES, far: "HSET $key f 5", here: "HSET $key e 1", same: "HSET $key f 5 e 1" },
    { type: "set", family: SETS, far: "SADD $key a", here: "SADD $key c", same: "SADD $key a c" },
    {
      type: "sorted set",
      family: SORTED_SETS,
      far: "ZADD $key 5 a",
      here: "ZINCRBY $key 1 c",
      same: "ZADD $key 5 a 1 c",
    },
    { type: "list", family: LISTS, far: "RPUSH $key c", here: "RPUSH $key a b", same: "RPUSH $key a b" },
    { type: "deleted key", family: STRINGS, far: "SET $key 5", here: "DEL $key", same: "DEL $key" },
  ].slice(0, IS_NIGHTLY ? undefined : 3),
)("every command treats the siblings of a $type like their join", ({ type, family, far, here, same }) => {
  const line = shared.connect(HERE);
  const keyOf = (at: number): string => `${type.replace(" ", "-")}-${at}`;
  diverge([...family.samples.keys()].map(keyOf), far, here);
  for (const [at, tried] of family.samples.entries()) {
    const repliesOn = (key: string): string[] =>
      [tried, family.read].map((sample) => {
        const reply =
          shared.exchange(line, commandsOf({ sample, number: 1 }, key, shared.wallMs())).at(-1) ?? "";
        expect(reply).not.toMatch(/^-(?!WRONGTYPE|CONDITION)/);
        return tried.chosen === undefined ? meaningOf(sample, reply, shared.wallMs()) : "random";
      });
    ask(same.replace("$key", `one-${keyOf(at)}`));
    expect([tried.words, repliesOn(keyOf(at))]).toEqual([tried.words, repliesOn(`one-${keyOf(at)}`)]);
  }
});

test.each([
  ["SET $key ann NX PX 30000", "SET $key bob NX PX 30000", true],
  ["SETNX $key ann ; EXPIRE $key 30", "SETNX $key bob", true],
  ["SET $key ann NX EX 30", "SET $key bob NX EX 30 ; DEL $key", true],
  ["SET $key a ; DEL $key ; SET $key ann NX EX 30", "SET $key a ; DEL $key ; SET $key bob NX EX 30", true],
  // The key's name is derived from the commands, so it contains "lock" here.
  ["SETNX $key lock-1", "SETNX $key lock-2", true],
  ["SET $key red", "SET $key blue", false],
  ["SET $key 0 NX EX 30 ; INCR $key", "SET $key 0 NX EX 30 ; INCR $key", false],
  ["SET $key old ; SET $key ann EX 30", "SET $key old ; SET $key bob EX 30", false],
  ["SET $key ann EX 30", "DEL $key", false],
  ["HSET $key lock ann", "HSET $key lock bob", false],
])("%s, concurrent with %s, is reported as a lock that was granted twice: %s", (far, here, isReported) => {
  const key = (far + here).replaceAll(/\W/g, "");
  const reports = (): string =>
    JSON.stringify(
      shared.sim
        .regionOf(HERE)
        .map((id) => shared.sim.member(id).process?.api?.status().conflicts.doubleGrants),
    );
  diverge([key], far, here);
  const before = reports();
  ask(`DEL ${key}`);
  expect(reports() !== before).toBe(isReported);
});

test("WATCH ignores writes that change nothing, and a join that either region stores", () => {
  diverge(["w1", "w2", "w3"], "SADD $key a", "SADD $key b");
  const after = (key: string, meanwhile: () => void): Reply => {
    ask(`WATCH ${key}`);
    meanwhile();
    return ask(`MULTI ; SADD ${key} c ; EXEC`);
  };
  expect(after("w1", () => shared.ask(NEIGHBOR, "SREM w1 absent"))).toEqual([1]);
  expect(after("w2", () => shared.ask(NEIGHBOR, "SADD w2 a"))).toEqual([1]);
  expect(after("absent", () => shared.ask(NEIGHBOR, "DEL absent"))).toEqual([1]);
  const joinFarAway = (): void => {
    shared.ask(FAR, "SREM w3 absent");
    separate(shared, false);
    expect(versionsOf(shared.stored(HERE, "w3"))).toHaveLength(1);
  };
  expect(after("w3", joinFarAway)).toEqual([1]);
});

test.each(["INCR older ; INCR older", "SET newer 1 ; GET newer", "EXPIRE older 900 ; INCR older"])(
  "WATCH notices a change that arrives from another region: %s",
  (steps) => {
    const [far = "", here = ""] = steps.split(" ; ");
    const [, key] = here.split(" ");
    separate(shared, true);
    shared.ask(FAR, far);
    ask(`${here} ; WATCH ${key}`);
    separate(shared, false);
    expect(ask(`MULTI ; INCR ${key} ; EXEC`)).toBeNull();
  },
);

test("RENAME and COPY take the join, and replace the siblings of the destination", () => {
  shared.ask(FAR, "KV.ADMIN SET-NAMESPACE default MULTI-KEY batch");
  diverge(["from", "to", "original"], "HSET $key $key 1 ; EXPIRE $key 900", "HINCRBY $key $key 2");
  expect(["RENAME from to", "COPY original copy", "HINCRBY copy original 1"].map(ask)).toEqual(["OK", 1, 4]);
  separate(shared, false);
  const found = ["EXISTS from", "HGETALL to", "PERSIST to"].map((text) => shared.ask(FAR, text));
  expect(found).toEqual([0, { from: "3" }, 1]);
});

test("IFCONTEXT holds if its reader has seen all siblings", () => {
  const contextOf = (key: string): string => (ask(`KV.GET ${key}`) as { context: string }).context;
  ask("INCR stale");
  const stale = contextOf("stale");
  diverge(["stale", "fresh"], "INCR $key", "INCR $key");
  expect(ask(`KV.PUT stale 7 IFCONTEXT ${stale}`)).toMatch(/^-CONDITION/);
  expect(ask(`KV.PUT fresh 7 IFCONTEXT ${contextOf("fresh")}`)).toHaveProperty("context");
  expect(ask("MGET stale fresh")).toEqual(["3", "7"]);
});

test("every R shows the join", () => {
  diverge(["q"], "INCR $key", "INCR $key");
  const using = (option: string, text: string): Reply =>
    ask(`KV.DEFAULTS RESET ; KV.DEFAULTS ${option} ; ${text}`);
  for (const r of ["1", "quorum", "all"]) expect(using(`R ${r}`, "GET q")).toBe("2");
});

test("R each_quorum joins versions that no single replica holds together", () => {
  const cluster = new VirtualCluster({
    ...REGIONS,
    limits: { regionWindowMax: 0, regionRepairIntervalMs: 1e9 },
  });
  cluster.ask(FAR, "INCR n ; SET gone 1");
  expect(cluster.ask(HERE, "DEL gone ; INCR n")).toBe(1);
  const read = (text: string): Reply => cluster.ask(FAR, `KV.DEFAULTS R each_quorum ; ${text}`);
  expect(["GET n", "EXISTS gone"].map(read)).toEqual(["2", 0]);
});

test("on a full disk, siblings can be read, expired, shrunk and deleted, and other writes are refused", () => {
  diverge(["s1", "s2", "s3", "s4"], "SADD $key a", "SADD $key b");
  diverge(["n1", "n2"], "SET $key 1000", "INCR $key");
  ask("SET ten 10");
  for (const member of shared.sim.members) member.isAtReserve = true;
  // Members report their full disks in their next heartbeats.
  shared.sim.pass(2 * shared.sim.options.limits.pingEveryMs);
  const allowed = ["SCARD s1", "EXPIRE s1 900", "SREM s2 a", "DEL s3", "EXPIRE n1 900"].map(ask);
  // The decrement shortens the value, but adds a share to the entry table.
  const refused = ["SADD s4 c", "INCR n2", "SET s4 v", "DECR ten"].map(ask);
  for (const member of shared.sim.members) member.isAtReserve = false;
  expect([allowed, refused]).toEqual([
    [2, 1, 1, 1, 1],
    refused.map((): unknown => expect.stringMatching(/^-DISKFULL/)),
  ]);
});

test("FLUSHDB deletes keys with siblings in all regions", () => {
  diverge(["flushed"], "INCR $key", "INCR $key");
  expect(ask("FLUSHDB ; KEYS *")).toEqual([]);
  separate(shared, false);
  // The flush also deletes the hundreds of keys of the earlier tests, and replication starts slowly on an
  // idle link.
  shared.sim.pass(500);
  expect(shared.ask(FAR, "KEYS *")).toEqual([]);
});

test.each([1024, ...(IS_NIGHTLY ? [64 * 1024, 1024 * 1024] : [])])(
  "a join above a limit of %i bytes can be read, expired and shrunk, but not grown",
  (maxCollectionBytes) => {
    const cluster = new VirtualCluster({ ...REGIONS, limits: { maxCollectionBytes } });
    const length = maxCollectionBytes / 16;
    const add = (prefix: string): string =>
      `SADD $key ${Array.from({ length: length / 4 }, (_, at) => prefix + String(10_000 + at)).join(" ")}`;
    const fill = (letter: string): string => [1, 2, 3, 4].map((part) => add(letter + part)).join(" ; ");
    diverge(["k"], fill("a"), fill("b"), cluster);
    const replies = ["SCARD k", "SADD k more", "EXPIRE k 900", "SREM k a110000"].map((text) =>
      cluster.ask(HERE, text),
    );
    expect(replies).toEqual([2 * length, expect.stringMatching(/^-TOOLARGE/), 1, 1]);
    expect(cluster.ask(HERE, "SMEMBERS k")).toHaveLength(2 * length - 1);
  },
);

test("the entry table cannot outgrow the limit of a record while the value stays the same", () => {
  const cluster = new VirtualCluster({
    members: 1,
    policy: "merge",
    limits: { maxValueBytes: 8192, recordBytesMax: 80_000 },
  });
  const fields = Array.from({ length: 20 }, (_, at) => `f${at}`);
  for (const field of fields) cluster.ask(1, `HSET k ${field} 0`);
  const replies = fields.map((field) =>
    cluster.ask(1, `MULTI ; HSET k ${field} ${"0".repeat(5_000)} ; HINCRBYFLOAT k ${field} 0 ; EXEC`),
  );
  expect(replies.at(-1)).toMatch(/TOOLARGE/);
  expect(cluster.ask(1, "HDEL k f0")).toBe(1);
});
