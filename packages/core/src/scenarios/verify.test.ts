/**
 * Tests `verify`, which compares all replicas of all keys page by page, and reports differing keys and
 * unreachable replicas.
 */
import { describe, expect, test } from "vitest";
import { type Bytes } from "../base/bytes.ts";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import type { VerifyPage, VerifyRequest } from "../coordinator/request/verify.ts";
import { ALL } from "../algorithms/quorum/needed.ts";
import { SLOTS } from "../algorithms/ring/slot.ts";
import { bucketStart } from "../storage/keyspace.ts";
import { type Answer, TestCluster } from "./cluster.fixture.ts";
import { loseBulkPage, setAll } from "./scan.fixture.ts";

function begin(
  cluster: TestCluster,
  at: number,
  request: Partial<VerifyRequest> = {},
): Answer<VerifyPage> & { at: number } {
  const answer = { result: null as VerifyPage | null, at };
  const whole = { namespace: 1, from: null, untilSlot: SLOTS, count: 1_000, timeoutMs: 8_000, ...request };
  const onVerified = (_tag: number, page: VerifyPage): void => {
    if (answer.result !== null) throw new Error("a verify request replies exactly once");
    answer.result = page;
  };
  cluster.at(at).member?.verify(whole, { onVerified }, 0);
  return answer;
}

function ask(cluster: TestCluster, at: number, request: Partial<VerifyRequest> = {}): VerifyPage {
  return cluster.wait(begin(cluster, at, request));
}

interface Whole {
  readonly keys: number;
  readonly compared: number;
  readonly different: number;
  readonly named: string[];
  readonly unavailable: string[];
  readonly pages: number;
}

/** Verifies the whole namespace, and totals the pages. */
function verify(cluster: TestCluster, at: number, request: Partial<VerifyRequest> = {}): Whole {
  const whole = { keys: 0, compared: 0, different: 0, pages: 0 };
  const named: string[] = [];
  const unavailable = new Set<string>();
  let from: Bytes | null = null;
  do {
    const { code, differences, ...found } = ask(cluster, at, { ...request, from });
    if (code !== "OK") throw new Error(code);
    whole.keys += found.keys;
    whole.compared += found.compared;
    whole.different += found.different;
    whole.pages++;
    for (const { key, groups, missing, corrupt: bad } of differences) {
      const told = groups.map((group) => group.join("=")).join(" ");
      named.push(`${latin1Decode(key)}: ${told} /${missing.join(",")}/${bad.join(",")}`);
    }
    for (const each of found.unavailable) unavailable.add(`${each.member} ${each.code}`);
    from = found.next;
  } while (from !== null);
  return { ...whole, named: named.toSorted(), unavailable: [...unavailable].toSorted() };
}

function filled(keys: number, limits: ConstructorParameters<typeof TestCluster>[1] = {}): TestCluster {
  const cluster = new TestCluster(3, limits);
  setAll(
    cluster,
    Array.from({ length: keys }, (_, i) => `key-${i}`),
  );
  return cluster;
}

const EQUAL = { different: 0, named: [], unavailable: [] };

describe("a comparison of all replicas", () => {
  test("counts every key once, regardless of page boundaries", () => {
    const cluster = filled(60, { scanPageRowsMax: 7 });
    cluster.remove(1, "key-3", { w: ALL });
    for (const at of [1, 2, 3])
      expect(verify(cluster, at, { count: 10 })).toMatchObject({ keys: 60, compared: 60, ...EQUAL });
    expect(verify(cluster, 1, { count: 10 }).pages).toBeGreaterThan(3);
  });

  test("of an empty namespace ends immediately", () => {
    expect(verify(new TestCluster(3), 2)).toEqual({ keys: 0, compared: 0, pages: 1, ...EQUAL });
  });

  test.each([0, 1, 10])("of a namespace with %d keys asks each replica only twice", (keys) => {
    const cluster = filled(keys);
    let requests = 0;
    cluster.onDelivery = (from, to) => void (requests += Number(from === 1 && to === 2));
    expect(verify(cluster, 1)).toMatchObject({ keys, compared: keys, ...EQUAL });
    expect(requests).toBe(2);
  });

  test("reports keys that a replica is missing, and keys that only it has", () => {
    const cluster = filled(20);
    cluster.isolate(3);
    cluster.run(700);
    cluster.set(1, "key-4", "newer");
    cluster.remove(1, "key-5");
    cluster.set(1, "new", "v");
    cluster.set(3, "lone", "v", { w: 1 });
    cluster.heal(1_500);
    expect(verify(cluster, 2)).toEqual({
      keys: 22,
      compared: 22,
      different: 4,
      pages: 1,
      unavailable: [],
      named: ["key-4: 1=2 3 //", "key-5: 1=2 3 //", "lone: 3 /1,2/", "new: 1=2 /3/"],
    });
  });

  test("by slot range counts each key once", () => {
    const cluster = filled(60);
    const keysOf = (first: number, untilSlot: number): number =>
      ask(cluster, 2, { from: bucketStart(first, 1, 0), untilSlot }).keys;
    expect(keysOf(0, 5_000) + keysOf(5_000, 5_001) + keysOf(5_001, SLOTS)).toBe(60);
    expect(ask(cluster, 2, { from: bucketStart(9, 1, 0), untilSlot: 9 }).code).toBe("INVALID");
  });

  test("reports a replica with a corrupt record", () => {
    const cluster = filled(5);
    cluster.run(1_000);
    cluster.at(2).corrupt("key-2");
    // The restart empties the member's cache.
    cluster.at(2).kill();
    cluster.restart(2);
    expect(verify(cluster, 1)).toMatchObject({ different: 1, named: ["key-2: 1=3 //2"] });
  });

  test("reports an unreachable replica, and compares the others", () => {
    const cluster = filled(10);
    cluster.at(3).crash();
    cluster.run(700);
    cluster.set(1, "key-1", "newer", { w: 2 });
    expect(verify(cluster, 1)).toMatchObject({
      keys: 10,
      compared: 0,
      different: 0,
      unavailable: ["3 QUORUM"],
    });
    cluster.at(3).boot();
    cluster.run(1_500);
    expect(verify(cluster, 1)).toMatchObject({ keys: 10, compared: 10, different: 1, unavailable: [] });
  });

  test("waits only a limited time for an unresponsive replica", () => {
    const cluster = filled(10);
    const { storage } = cluster.at(2);
    storage.silent = true;
    const answer = begin(cluster, 1);
    cluster.run(1_900);
    expect(answer.result).toBeNull();
    cluster.run(500);
    expect(answer.result).toMatchObject({ code: "OK", keys: 10, compared: 0, next: null });
    expect(answer.result?.unavailable).toEqual([{ member: 2, code: "TIMEOUT" }]);
  });

  test("does not report a write in flight as a difference", () => {
    const cluster = filled(10);
    const { storage } = cluster.at(3);
    storage.held = true;
    cluster.put(1, "key-1", "newer");
    const answer = begin(cluster, 1);
    cluster.run(50);
    storage.held = false;
    cluster.run(300);
    expect(answer.result).toMatchObject({ code: "OK", keys: 10, compared: 10, different: 0 });
  });

  test("of an unknown namespace is rejected", () => {
    expect(ask(filled(3), 1, { namespace: 9 })).toMatchObject({ code: "INVALID", keys: 0 });
  });

  test.each([
    ["nothing", ""],
    ["a position that is too short", "\u0010"],
    ["another key space", "\u0001abcdefgh"],
    ["an invalid slot", `\u0010\u0040${"\0".repeat(6)}`],
    ["a position that is too long", `\u0010${"\0".repeat(5_000)}`],
  ])("refuses to resume from %s", (_what, text) => {
    expect(ask(new TestCluster(1), 1, { from: latin1Encode(text) })).toMatchObject({ code: "INVALID" });
  });

  test("is rejected by an overloaded member", () => {
    expect(ask(filled(1, { scansMax: 0 }), 1)).toMatchObject({ code: "OVERLOADED" });
  });
});

test("a replica reports the size of each partition and the age of its last verifications", () => {
  const cluster = filled(50, { repairIntervalMs: 200 });
  const of = (first: number, count: number) => cluster.at(2).member?.partitions(first, count) ?? [];
  cluster.run(2_000);
  const all = of(0, 16);
  expect(all.map(({ partition }) => partition)).toEqual(Array.from({ length: 16 }, (_, i) => i));
  expect(all.reduce((sum, { keys }) => sum + keys, 0)).toBe(50);
  expect(all.every(({ keys, bytes }) => (keys === 0) === (bytes === 0))).toBe(true);
  expect(all[3]).toMatchObject({ slots: 1_024, slotsKnown: 1_024, verified: [{ peer: 1 }, { peer: 3 }] });
  expect(all[3]?.replicas.toSorted()).toEqual([1, 2, 3]);
  for (const { verified } of all) {
    expect(verified.map(({ peer }) => peer)).toEqual([1, 3]);
    for (const { ageMs } of verified) expect(ageMs).toBeLessThan(1_000);
  }
  expect(of(14, 10)).toEqual(all.slice(14));
  expect(of(16, 10)).toEqual([]);
  cluster.remove(1, "key-1", { w: ALL });
  // The deleted key still counts, because its tombstone is a record.
  expect(of(0, 16).reduce((sum, { keys }) => sum + keys, 0)).toBe(50);
});

test("a page that is lost with the bulk link is asked for again", () => {
  const cluster = new TestCluster(3);
  setAll(
    cluster,
    Array.from({ length: 200 }, (_, i) => `{tag}${i}`),
  );
  const undisturbed = cluster.wait(begin(cluster, 1));
  const lost = loseBulkPage(cluster);
  expect(cluster.wait(begin(cluster, 1))).toEqual(undisturbed);
  expect(lost.result).not.toBeNull();
});
