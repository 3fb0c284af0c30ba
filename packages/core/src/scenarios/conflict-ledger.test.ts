import { expect, test } from "vitest";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import { DEFAULT_LIMITS, type Limits } from "../model/limits.ts";
import type { ConflictStatus } from "../replication/ledger/conflict-ledger.ts";
import { parseConflictKey } from "../storage/keyspace.ts";
import { flipped } from "../fixtures/storage/held-storage.fixture.ts";
import { TestCluster, keyAt } from "./cluster.fixture.ts";

/**
 * Builds a one-member `lww` cluster with `count` ledger entries. All writes use the token of an absent key,
 * so each loses to the next.
 */
function conflicting(count: number, limits: Partial<Limits> = {}): TestCluster {
  const cluster = new TestCluster(1, limits, "lww");
  const context = cluster.get(1, "k").token();
  for (let i = 0; i <= count; i++) {
    expect(cluster.set(1, "k", `v${i}`, { context }).code).toBe("OK");
    cluster.run(10);
  }
  return cluster;
}

function status(cluster: TestCluster): ConflictStatus | undefined {
  return cluster.at(1).member?.status().conflicts;
}

function values(cluster: TestCluster): string[] {
  return cluster.conflicts(1).entries.map(({ value }) => latin1Decode(value ?? new Uint8Array()));
}

function rows(cluster: TestCluster): string[] {
  return [...cluster.at(1).storage.rows.keys()]
    .filter((key) => parseConflictKey(latin1Encode(key)) !== null)
    .toSorted();
}

test("the oldest entries are evicted when the ledger is full, which is counted and raises a rate-limited alarm", () => {
  const cluster = conflicting(6, { conflictEntriesMax: 3 });
  expect(values(cluster)).toEqual(["v5", "v4", "v3"]);
  expect(rows(cluster)).toHaveLength(3);
  expect(status(cluster)).toMatchObject({ entries: 3, written: 6, overflowed: 3 });
  const alarms = (): number =>
    cluster.at(1).notices.filter((name) => name === "conflict-ledger-overflow").length;
  expect(alarms()).toBe(1);
  cluster.run(125_000);
  expect(alarms()).toBe(2);
  cluster.run(130_000);
  expect(alarms()).toBe(2);
});

test("the ledger is limited by bytes as well as by entries", () => {
  const limits = { maxConflictLedgerBytes: 2_000, conflictValueBytesMax: 40, keyBytesMax: 64 };
  const cluster = conflicting(40, limits);
  const { bytes, entries, overflowed } = status(cluster) ?? { bytes: 0, entries: 0, overflowed: 0 };
  expect(bytes).toBeLessThanOrEqual(2_000);
  expect(bytes).toBeGreaterThan(1_800);
  expect(entries + overflowed).toBe(40);
  const stored = rows(cluster).reduce(
    (sum, key) => sum + key.length + (cluster.at(1).storage.rows.get(key)?.length ?? 0),
    0,
  );
  expect(stored).toBe(bytes);
});

test("entries are removed after the retention period without an alarm", () => {
  const cluster = conflicting(3, { conflictRetentionMs: 30_000 });
  expect(status(cluster)?.entries).toBe(3);
  expect(status(cluster)?.oldestMs).toBeGreaterThan(0);
  cluster.run(125_000);
  expect(status(cluster)).toMatchObject({ entries: 0, bytes: 0, oldestMs: 0, overflowed: 0 });
  expect(rows(cluster)).toEqual([]);
  expect(cluster.at(1).notices).not.toContain("conflict-ledger-overflow");
});

test("after a restart, existing entries are counted and kept, and new entries follow them", () => {
  const cluster = conflicting(3, { conflictEntriesMax: 4 });
  const before = status(cluster);
  cluster.restart(1);
  expect(status(cluster)).toEqual({ ...before, written: 0 });
  const context = cluster.get(1, "other").token();
  for (const value of ["a", "b", "c"]) cluster.set(1, "other", value, { context });
  expect(values(cluster)).toEqual(["b", "a", "v2", "v1"]);
  expect(status(cluster)).toMatchObject({ entries: 4, written: 2, overflowed: 1 });
});

test("a corrupt entry is skipped without affecting other entries or records", () => {
  const cluster = conflicting(3);
  const { storage } = cluster.at(1);
  const [, second] = rows(cluster);
  storage.rows.set(second ?? "", flipped(storage.rows.get(second ?? "") ?? new Uint8Array(1)));
  expect(values(cluster)).toEqual(["v2", "v0"]);
  cluster.at(1).crash();
  storage.rows.set(latin1Decode(new Uint8Array([0x18, 9])), new Uint8Array(3));
  cluster.at(1).boot();
  cluster.run(500);
  expect(cluster.at(1).fatals).toEqual([]);
  expect(values(cluster)).toEqual(["v2", "v0"]);
  expect(status(cluster)?.entries).toBe(3);
  expect(cluster.values(1, "k")).toEqual(["v3"]);
});

test("only the length and digest of an oversized value are stored", () => {
  const cluster = conflicting(1, { conflictValueBytesMax: 1 });
  const [entry] = cluster.conflicts(1).entries;
  expect(entry).toMatchObject({ value: null, valueBytes: 2, versionKind: "value", kind: "concurrent" });
  expect(entry?.digest).toHaveLength(16);
});

test("a value as large as a collection is stored in full, and a page of such values is limited", () => {
  const cluster = new TestCluster(7, {}, "lww");
  const value = "v".repeat(DEFAULT_LIMITS.maxCollectionBytes);
  for (let i = 0; i < 14; i++) {
    const context = cluster.get(1, `k${i}`).token();
    for (const each of [value, "later"]) expect(cluster.set(1, `k${i}`, each, { context }).code).toBe("OK");
    cluster.run(10);
  }
  const { entries, next } = cluster.conflicts(1, { count: 100 });
  expect(new Set(entries.map((entry) => entry.value?.length))).toEqual(new Set([value.length]));
  expect(entries.length).toBeLessThanOrEqual(24);
  expect(next).not.toBeNull();
});

test("replaced siblings are listed as soon as the write is acknowledged, though the coordinator's disk lags", () => {
  const cluster = new TestCluster(3);
  const key = keyAt(cluster, 1);
  const context = cluster.get(1, key).token();
  for (const value of ["one", "two"]) cluster.set(1, key, value, { context });
  cluster.at(1).storage.held = true;
  expect(cluster.set(1, key, "new").code).toBe("OK");
  expect(rows(cluster)).toEqual([]);
  // Each of the three replicas logs both siblings.
  expect(values(cluster).toSorted()).toEqual(["one", "one", "one", "two", "two", "two"]);
});
