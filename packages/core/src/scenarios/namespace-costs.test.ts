/** A small namespace must cost the engines about as much beside a large one as it does alone. */
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { ALL } from "../algorithms/quorum/needed.ts";
import { SLOTS } from "../algorithms/ring/slot.ts";
import type { Bytes } from "../base/bytes.ts";
import { latin1Encode } from "../base/utf8.ts";
import type { VerifyPage } from "../coordinator/request/verify.ts";
import { Exchange } from "../repair/antientropy/exchange.ts";
import { bucketStart, isRecordKey } from "../storage/keyspace.ts";
import { runAt } from "./change-readers.fixture.ts";
import { type Answer, TestCluster } from "./cluster.fixture.ts";
import { askFlush, scanAll } from "./scan.fixture.ts";

const SMALL = 2;
const KEYS = Array.from({ length: 100 }, (_, i) => `key-${i}`);
/** The other namespace has 30 keys in the slot of each small key, and some in the slots between. */
const OTHER_KEYS = Array.from({ length: 6_000 }, (_, i) =>
  i % 2 === 0 ? `{key-${(i / 2) % 100}}${i}` : `other-${i}`,
);

function createNamespace(cluster: TestCluster, name: string): void {
  const request = { name, policy: "siblings", n: 3, timeoutMs: 2_000 } as const;
  cluster.at(1).member?.createNamespace(request, { onNamespaceCreated: () => undefined }, 0);
  cluster.run(1_000);
}

function fill(cluster: TestCluster, namespace: number, keys: readonly string[]): void {
  const answers = keys.map((key) => cluster.put(1, key, "v", { namespace, w: ALL, wantReceipt: false }));
  for (const answer of answers) expect(cluster.wait(answer).code).toBe("OK");
}

function exported(cluster: TestCluster): number {
  let rows = 0;
  for (let from: Bytes = bucketStart(0, 0, 0); from.length > 0;) {
    const page = runAt(cluster, 1, (member) =>
      member.export({ from, lastSlot: SLOTS - 1, namespace: SMALL }),
    );
    rows += page.rows.length;
    from = page.next;
  }
  return rows;
}

function verified(cluster: TestCluster): number {
  let keys = 0;
  let from: Bytes | null = null;
  do {
    const answer: Answer<VerifyPage> = { result: null };
    const request = { namespace: SMALL, from, untilSlot: SLOTS, count: 100, timeoutMs: 1_000 };
    cluster.at(1).member?.verify(request, { onVerified: (_tag, result) => (answer.result = result) }, 0);
    const page = cluster.wait(answer);
    keys += page.keys;
    from = page.next;
  } while (from !== null);
  return keys;
}

function flushed(cluster: TestCluster): number {
  expect(cluster.wait(askFlush(cluster, 1, { namespace: SMALL }))).toBe("OK ");
  return cluster.at(1).member?.status().counters.deletes ?? 0;
}

const scanned = (cluster: TestCluster): number =>
  scanAll(cluster, 1, { namespace: SMALL, count: 100 }).keys.length;

/** Each step returns the number of keys that it has found. The steps run in this order. */
const STEPS: readonly [name: string, keys: number, run: (cluster: TestCluster) => number][] = [
  ["a scan", 100, scanned],
  [
    "a scan for another type",
    0,
    (cluster) => scanAll(cluster, 1, { namespace: SMALL, type: "hash" }).keys.length,
  ],
  ["an export", 100, exported],
  ["a comparison of the replicas", 100, verified],
  ["a flush", 100, flushed],
  ["a scan after a flush", 0, scanned],
];

function costsBeside(otherKeys: readonly string[]): { keys: number; rows: number; seeks: number }[] {
  const cluster = new TestCluster(1);
  const { storage } = cluster.at(1);
  createNamespace(cluster, "small");
  createNamespace(cluster, "later");
  // The neighbors sort on both sides of the small namespace.
  for (const namespace of [1, 3]) fill(cluster, namespace, otherKeys);
  fill(cluster, SMALL, KEYS);
  // The counts that guide the reads must survive a restart.
  cluster.restart(1);
  return STEPS.map(([, , run]) => {
    storage.rowsRead = storage.rangesRead = 0;
    return { keys: run(cluster), rows: storage.rowsRead, seeks: storage.rangesRead };
  });
}

describe("beside 12,000 keys of other namespaces", () => {
  const [alone, beside] = [costsBeside([]), costsBeside(OTHER_KEYS)];
  test.each(STEPS.map(([name, keys], at) => ({ name, keys, at })))(
    "$name of 100 keys reads no more rows than alone, with at most one seek for each",
    ({ keys, at }) => {
      expect([alone[at]?.keys, beside[at]?.keys]).toEqual([keys, keys]);
      expect(beside[at]?.rows).toBeLessThanOrEqual(1.1 * (alone[at]?.rows ?? 0));
      expect(beside[at]?.seeks).toBeLessThanOrEqual(beside[at]?.rows ?? 0);
    },
  );
});

test("anti-entropy repairs every namespace of a large slot, also one that a replica lacks entirely", () => {
  const cluster = new TestCluster(3, { repairIntervalMs: 500 });
  createNamespace(cluster, "second");
  createNamespace(cluster, "third");
  const keysOf = (prefix: string, length: number) => Array.from({ length }, (_, i) => `{tag}${prefix}${i}`);
  for (const namespace of [1, 3]) fill(cluster, namespace, keysOf("old", 300));
  cluster.isolate(3);
  for (const namespace of [1, 2, 3])
    for (const key of keysOf("new", 3)) expect(cluster.set(1, key, "v", { namespace }).code).toBe("OK");
  // Only member 3 compares, so it has to learn from its peers that the slot has the second namespace.
  const start = vi.spyOn(Exchange.prototype, "start").mockImplementation(function (this: Exchange) {
    if (this.peer !== 3) this.onTimer();
  });
  onTestFinished(() => start.mockRestore());
  cluster.heal(10_000);
  const records = [...cluster.at(3).storage.rows.keys()].filter((key) => isRecordKey(latin1Encode(key)));
  expect(records.filter((key) => key.includes("{tag}new"))).toHaveLength(9);
});
