/** Tests that the scrub finds and repairs corrupt records that no client has read. */
import { describe, expect, test } from "vitest";
import { latin1Encode } from "../base/utf8.ts";
import type { Limits } from "../model/limits.ts";
import { ALL } from "../algorithms/quorum/needed.ts";
import { flipped } from "../fixtures/storage/held-storage.fixture.ts";
import { isRecordKey } from "../storage/keyspace.ts";
import { isRecord } from "../algorithms/version/record.ts";
import { TestCluster } from "./cluster.fixture.ts";

const PASS_MS = 20_000;

function scrubbing(keys: number, limits: Partial<Limits> = {}): TestCluster {
  const cluster = new TestCluster(3, { scrubIntervalMs: PASS_MS, ...limits });
  for (let i = 0; i < keys; i++) cluster.put(1, `key-${i}`, "v", { w: ALL, wantReceipt: false });
  cluster.pump();
  // A scrub pass began while the store was empty. Restart the members, so that the scrub starts from the
  // beginning.
  for (const member of cluster.members) member.kill();
  for (const member of cluster.members) member.boot();
  cluster.run(250);
  return cluster;
}

function recordsOf(cluster: TestCluster, id: number): [string, Uint8Array][] {
  return [...cluster.at(id).storage.rows].filter(([key]) => isRecordKey(latin1Encode(key)));
}

function corruptRecord(cluster: TestCluster, id: number, every: number): void {
  for (const [i, [key, row]] of recordsOf(cluster, id).entries())
    if (i % every === 0) cluster.at(id).storage.rows.set(key, flipped(row));
}

function corruptAt(cluster: TestCluster, id: number): number {
  return recordsOf(cluster, id).filter(([, row]) => !isRecord(row)).length;
}

function scrub(cluster: TestCluster, id: number) {
  return cluster.at(id).member?.status().scrub;
}

describe("the scrub", () => {
  test("reads all records in each pass, and repeats", () => {
    const cluster = scrubbing(600);
    cluster.run(PASS_MS / 4);
    expect(scrub(cluster, 1)?.keys).toBeGreaterThan(0);
    expect(scrub(cluster, 1)?.keys).toBeLessThan(600);
    cluster.run(PASS_MS);
    expect(scrub(cluster, 1)).toMatchObject({ passes: 1, corrupt: 0, open: 0, unreadable: 0 });
    expect(scrub(cluster, 1)?.keys).toBeGreaterThanOrEqual(600);
    expect(scrub(cluster, 1)?.passEndedMs).toBeGreaterThan(1_700_000_000_000);
    cluster.run(PASS_MS);
    expect(scrub(cluster, 1)?.passes).toBe(2);
  });

  test("fetches records from other replicas if they are corrupt on disk and not cached", () => {
    const cluster = scrubbing(40, { valueCacheBytesMax: 0, contextCacheEntriesMax: 1 });
    cluster.at(1).kill();
    corruptRecord(cluster, 1, 4);
    cluster.at(1).boot();
    expect(corruptAt(cluster, 1)).toBe(10);
    cluster.run(2 * PASS_MS);
    expect(corruptAt(cluster, 1)).toBe(0);
    expect(scrub(cluster, 1)).toMatchObject({ corrupt: 10, open: 0 });
    expect(cluster.at(1).notices.filter((name) => name === "scrub-corruption")).toHaveLength(10);
    for (let i = 0; i < 40; i++) expect(cluster.values(1, `key-${i}`, 1)).toEqual(["v"]);
  });

  test("rewrites a record that is still intact in memory, even without other replicas", () => {
    const cluster = scrubbing(20);
    for (let i = 0; i < 20; i++) expect(cluster.values(1, `key-${i}`, 1)).toEqual(["v"]);
    cluster.isolate(1);
    corruptRecord(cluster, 1, 1);
    cluster.run(2 * PASS_MS);
    expect(corruptAt(cluster, 1)).toBe(0);
    expect(cluster.at(1).notices).not.toContain("record-repaired");
    expect(scrub(cluster, 1)).toMatchObject({ corrupt: 20, open: 0 });
  });

  test("retries until the other replicas are available, and limits the number of pending repairs", () => {
    const cluster = scrubbing(40, { valueCacheBytesMax: 0, contextCacheEntriesMax: 1 });
    cluster.at(1).kill();
    corruptRecord(cluster, 1, 1);
    cluster.cut(1, 2);
    cluster.at(1).boot();
    cluster.run(3 * PASS_MS);
    expect(scrub(cluster, 1)?.open).toBeGreaterThanOrEqual(16);
    expect(corruptAt(cluster, 1)).toBe(40);
    cluster.heal();
    cluster.run(4 * PASS_MS);
    expect(corruptAt(cluster, 1)).toBe(0);
    expect(scrub(cluster, 1)?.open).toBe(0);
  });

  test("skips a record that is corrupt on every replica, and continues", () => {
    const cluster = scrubbing(3, { valueCacheBytesMax: 0, contextCacheEntriesMax: 1 });
    for (const { id } of cluster.members) cluster.at(id).kill();
    for (const { id } of cluster.members) corruptRecord(cluster, id, 1);
    for (const { id } of cluster.members) cluster.at(id).boot();
    cluster.run(3 * PASS_MS);
    expect(cluster.at(1).notices).toContain("record-lost");
    expect(scrub(cluster, 1)?.passes).toBeGreaterThanOrEqual(2);
  });

  test("resumes from its saved position after a restart", () => {
    const cluster = scrubbing(600);
    const first = scrub(cluster, 1)?.slot;
    cluster.run(PASS_MS / 4);
    const before = scrub(cluster, 1)?.slot;
    cluster.at(1).kill();
    cluster.at(1).boot();
    cluster.run(100);
    expect(before).not.toBe(first);
    expect(scrub(cluster, 1)?.slot).toBe(before);
    cluster.run(PASS_MS / 4);
    expect(scrub(cluster, 1)).toMatchObject({ passes: 1, slot: first });
    expect(scrub(cluster, 1)?.keys).toBeLessThan(600);
  });

  test("starts over if its saved position is invalid", () => {
    for (const noted of ["", "\u0002", "\u0001".padEnd(9, "\0"), "\u0001".padEnd(9, "\0") + "\u0018x"]) {
      const cluster = scrubbing(5);
      cluster.at(1).kill();
      cluster.at(1).storage.rows.set("\u0001scrub", latin1Encode(noted));
      cluster.at(1).boot();
      cluster.run(2 * PASS_MS);
      expect(scrub(cluster, 1)?.passes).toBeGreaterThanOrEqual(1);
      expect(scrub(cluster, 1)?.keys).toBeGreaterThanOrEqual(5);
    }
  });

  test("skips an unreadable slot and logs an error", () => {
    const cluster = scrubbing(100);
    const { storage } = cluster.at(1);
    const range = storage.range.bind(storage);
    let failures = 3;
    storage.range = (from, to, rows, bytes, handler, tag) => {
      if (failures-- > 0) {
        handler.onRows(tag, { code: "EIO", text: "input/output error" }, [], [], false);
        return;
      }
      range(from, to, rows, bytes, handler, tag);
    };
    cluster.run(2 * PASS_MS);
    expect(scrub(cluster, 1)).toMatchObject({ unreadable: 1 });
    expect(scrub(cluster, 1)?.passes).toBeGreaterThanOrEqual(1);
    expect(cluster.at(1).notices).toContain("scrub-unreadable");
  });

  test("makes one pass in each interval if there is nothing to read", () => {
    const cluster = scrubbing(0);
    cluster.run(2.5 * PASS_MS);
    expect(scrub(cluster, 1)?.passes).toBe(3);
  });

  test.each([
    ["between two passes", 0],
    ["in the middle of a pass", 1.01 * PASS_MS],
  ])("keeps its interval if the data grows %s, and then shrinks", (_, growsAfterMs) => {
    const cluster = scrubbing(0);
    const writeAll = (value: string): void => {
      for (let i = 0; i < 40; i++) cluster.set(1, `key-${i}`, value, { w: ALL });
    };
    writeAll("v".repeat(100));
    cluster.run(growsAfterMs);
    writeAll("v".repeat(10_000));
    while (scrub(cluster, 1)?.passes !== 2) cluster.run(PASS_MS / 20);
    writeAll("v");
    cluster.run(3 * PASS_MS);
    expect(scrub(cluster, 1)?.passes).toBeGreaterThanOrEqual(4);
  });

  test("does nothing when it is disabled", () => {
    const cluster = scrubbing(5, { scrubIntervalMs: 0 });
    cluster.run(2 * PASS_MS);
    expect(scrub(cluster, 1)).toMatchObject({ keys: 0, passes: 0 });
  });
});

test("unrepairable records do not cause a busy loop: the hash trees wait before reading the slot again", () => {
  const cluster = new TestCluster(3, { valueCacheBytesMax: 0, contextCacheEntriesMax: 1 });
  for (let i = 0; i < 40; i++) cluster.set(1, `key-${i}`, "v", { w: ALL });
  cluster.at(1).kill();
  corruptRecord(cluster, 1, 1);
  cluster.cut(1, 2);
  const { storage } = cluster.at(1);
  const range = storage.range.bind(storage);
  storage.range = (...page) => {
    if (storage.rangesRead > 1_000) throw new Error("the trees read the same slot without a pause");
    range(...page);
  };
  cluster.at(1).boot();
  cluster.run(2_000);
  expect(corruptAt(cluster, 1)).toBe(40);
});
