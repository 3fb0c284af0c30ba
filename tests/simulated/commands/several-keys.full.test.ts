/**
 * Two commands that overwrite or delete the same keys at once must take effect in the same order on all of
 * them (design/writes-and-reads.md#several-keys).
 */
import { describe, expect, test } from "vitest";
import type { CoreCode } from "../../../packages/sim/src/environment/core-code.ts";
import { patch } from "../../../packages/sim/src/mutants/mutant.ts";
import { testPlanted } from "../../../packages/sim/src/schedules/planted.fixture.ts";
import { VirtualCluster, type VirtualClusterOptions } from "../../fixtures/virtual-cluster.fixture.ts";

type Writer = (keys: readonly string[], value: string) => string;

const each = (keys: readonly string[], command: (key: string) => string): string =>
  ["MULTI", ...keys.map((key) => command(key)), "EXEC"].join(" ; ");

const WRITERS = {
  MSET: (keys, value) => `MSET ${keys.map((key) => `${key} ${value}`).join(" ")}`,
  DEL: (keys) => `DEL ${keys.join(" ")}`,
  "MULTI SET": (keys, value) => each(keys, (key) => `SET ${key} ${value}`),
  "MULTI EXPIRE": (keys, value) => each(keys, (key) => `SET ${key} ${value} ; EXPIRE ${key} 9999`),
  "MULTI DEL": (keys) => each(keys, (key) => `DEL ${key}`),
} satisfies Record<string, Writer>;

type Race = readonly [keyof typeof WRITERS, keyof typeof WRITERS];

const RACES: readonly Race[] = [
  ["MSET", "MSET"],
  ["MSET", "DEL"],
  ["MULTI SET", "MULTI SET"],
  ["MULTI EXPIRE", "MSET"],
  ["MULTI DEL", "MULTI SET"],
];

/** Runs the race on new keys, of which none, one or all exist. Returns those that end with mixed values. */
function mixedKeys(
  cluster: VirtualCluster,
  [one, other]: Race,
  { rounds = 40, count = 2, members = cluster.members } = {},
): string[] {
  const groups = Array.from({ length: rounds }, (_, round) => {
    const keys = Array.from({ length: count }, (__, at) =>
      `${one}${other}:${round}:${at}`.replaceAll(" ", ""),
    );
    for (const key of keys.slice(0, [0, 1, count][round % 3])) cluster.ask(1, `SET ${key} old`);
    const replies = cluster.askConcurrently([
      [1 + (round % members), WRITERS[one](keys, "one"), 100 * (round % 4)],
      [1 + ((3 * round + 1) % members), WRITERS[other](keys.toReversed(), "other"), 70 * (round % 7)],
    ]);
    expect(replies.filter((reply) => typeof reply === "string" && reply !== "OK")).toEqual([]);
    return keys;
  });
  cluster.sim.pass(2_000);
  return groups.flatMap((keys) => {
    const values = new Set(cluster.ask(2, `MGET ${keys.join(" ")}`) as (string | null)[]);
    return values.size === 1 && !values.has("old") ? [] : [`${keys[0]} is mixed: ${[...values].join()}`];
  });
}

describe.each<VirtualClusterOptions>([
  { policy: "siblings", members: 5, skewMs: 200 },
  { policy: "lww", members: 3 },
  { policy: "lww", members: 6, regions: 2 },
])("%j", (options) => {
  test("racing commands leave all keys with the values of one of them", () => {
    const cluster = new VirtualCluster(options);
    // A delete never reaches a value of another region that it has not seen.
    const races = RACES.filter((race) => options.regions === undefined || !race.join().includes("DEL"));
    expect(races.flatMap((race) => mixedKeys(cluster, race))).toEqual([]);
  });
});

test("the order also holds for more keys than are written at once, and with a member down", () => {
  const cluster = new VirtualCluster({ policy: "siblings" });
  expect(mixedKeys(cluster, ["MSET", "DEL"], { rounds: 3, count: 300 })).toEqual([]);
  cluster.cutOff([5]);
  cluster.sim.pass(3_000);
  expect(mixedKeys(cluster, ["MSET", "MSET"], { members: 4 })).toEqual([]);
});

/** Each write comes through another member, whose clock may be behind that of the one before. */
function lostWrites(code: CoreCode): string[] {
  const cluster = new VirtualCluster({ policy: "siblings", members: 7, skewMs: 2_000, code });
  return Array.from({ length: 30 }, (_, round) => {
    const [a, b] = [`a${round}`, `b${round}`];
    cluster.ask(1 + (round % 7), `SET ${b} earlier`);
    cluster.ask(1 + ((round + 3) % 7), `MSET ${a} later ${b} later`);
    const piped = cluster.ask(2, `SET ${a} 1 ; MSET ${a} 2 c 2 ; SET c 3 ; MGET ${a} ${b} c`);
    const values = JSON.stringify(piped);
    return values === '["2","later","3"]' ? [] : [`a write was lost: ${values}`];
  }).flat();
}

test("a batch of overwrites has the replies and effects of Redis", () => {
  const cluster = new VirtualCluster({ policy: "siblings" });
  cluster.ask(1, "SADD set x ; SET kept 1");
  const batch = "SET a 1 ; EXPIRE a 100 ; GET a ; DEL set none ; GET set ; SETEX b 100 2 ; PERSIST b";
  expect(cluster.ask(1, `MULTI ; ${batch} ; EXEC`)).toEqual(["OK", 1, "1", 1, null, "OK", 1]);
  expect(["TTL a", "TTL b", "EXISTS set none"].map((text) => cluster.ask(2, text))).toEqual([100, -1, 0]);
  // A SET that fails overwrites nothing, so the commands after it must see the stored value.
  const failing = cluster.ask(1, "MULTI ; SET kept 2 EX 0 ; GETSET kept 3 ; SET a 4 ; EXEC");
  expect(failing).toEqual([expect.stringContaining("invalid expire time"), "1", "OK"]);
});

test("a DEL of keys that all are absent writes nothing", () => {
  const cluster = new VirtualCluster({ policy: "siblings", members: 3 });
  expect(cluster.ask(1, "DEL a b")).toBe(0);
  expect([cluster.stored(1, "a"), cluster.stored(1, "b")]).toEqual([null, null]);
});

const racing = (race: Race) => (code: CoreCode) =>
  mixedKeys(new VirtualCluster({ policy: "siblings", code }), race);

testPlanted([
  {
    bug: "each key of a batch gets its own timestamp",
    run: racing(["MSET", "MSET"]),
    patches: [patch("coordinator/write/writes.ts", "isShared ? write.clock : 0", "0")],
    problem: /is mixed/,
  },
  {
    bug: "a batch that writes some keys skips the delete of an absent one",
    run: racing(["MSET", "DEL"]),
    patches: [patch("coordinator/write/writes.ts", "this.#needsTombstone(write, place)", "false")],
    problem: /is mixed/,
  },
  {
    bug: "a batch gets its timestamp before its clock rounds",
    run: lostWrites,
    patches: [patch("coordinator/write/batch-timestamp.ts", "round.start(true);", "this.#open--;")],
    problem: /a write was lost/,
  },
]);
