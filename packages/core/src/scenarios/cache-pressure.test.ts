/** Tests a member whose caches are too small. */
import { describe, expect, it } from "vitest";
import { latin1Encode } from "../base/utf8.ts";
import { ALL } from "../algorithms/quorum/needed.ts";
import { TestCluster, keyAt, keysAt } from "./cluster.fixture.ts";
import { type ConditionalOptions, decide } from "./conditional.fixture.ts";
import { MessageText } from "./message-text.fixture.ts";

describe("the value cache", () => {
  it("still allows a record to be read that is larger than the cache", () => {
    const cluster = new TestCluster(1, { valueCacheBytesMax: 100 });
    const { storage } = cluster.at(1);
    expect(cluster.set(1, "k", "x".repeat(200), { w: ALL }).code).toBe("OK");
    let gets = 0;
    const get = storage.get.bind(storage);
    storage.get = (key, handler, tag) => {
      if (++gets > 50) throw new Error("the record is read from the engine in an endless loop");
      get(key, handler, tag);
    };
    expect(cluster.get(1, "k").newestLive()?.value.length).toBe(200);
  });
});

describe("the metadata cache", () => {
  it("does not evict a key between two requests that are waiting for it", () => {
    const cluster = new TestCluster(3, { valueCacheBytesMax: 0, contextCacheEntriesMax: 1 });
    const key = keyAt(cluster, 1);
    const nothing = cluster.get(1, key).token();
    // Evict the key from member 1's cache by reading another one.
    cluster.get(1, "elsewhere", 1);
    const one = cluster.at(1);
    // Two requests wait for the same load from disk. The first is a read, whose callback immediately reads another key.
    const request = {
      namespace: 1,
      key: latin1Encode(key),
      r: 1,
      metadataOnly: false,
      repair: "none",
      timeoutMs: 1_000,
    } as const;
    one.member?.get(request, { onGet: () => void cluster.read(1, "another", 1, "none") }, 0);
    // The second request is a write of the key.
    const second = cluster.put(1, key, "second", { context: nothing });
    // Complete the load, but hold the write's append on member 1's disk.
    one.storage.held = true;
    cluster.pump();
    expect(second.result).toMatchObject({ code: "OK" });
    // Write a sibling while that append is pending. It must be built on the record that contains "second".
    const third = cluster.put(1, key, "third", { context: nothing });
    cluster.pump();
    one.storage.held = false;
    cluster.pump();
    expect(third.result).toMatchObject({ code: "OK" });
    cluster.run(1_500);
    expect(cluster.values(2, key, ALL)).toEqual(["second", "third"]);
  });
});

/** Whether the next conditional write of `key` at member 1 finds a cached promise, and so prepares no new ballot. */
function isPromiseCached(cluster: TestCluster, key: string): boolean {
  const lines: string[] = [];
  const messages = new MessageText((line) => lines.push(line));
  cluster.onDelivery = (from, to, bytes) => messages.read(from, to, bytes);
  expect(decide(cluster, 1, key, { change: "put", value: "next" })).toBe("OK");
  return !lines.some((line) => /PREPARE .*, ballot/.test(line));
}

describe.each<[string, ConditionalOptions]>([
  ["GETSET", { change: "put", value: "new" }],
  ["GETDEL", { change: "delete" }],
  ["GETEX", { change: "touch", expiryMs: 60_000 }],
])("a proposer cache for 8 keys and 8 KiB, after %s", (_command, fields) => {
  it.each([
    { replyBytes: 10, cached: 8 },
    { replyBytes: 2_400, cached: 3 },
    { replyBytes: 9_000, cached: 0 },
  ])("keeps the latest $cached keys if each reply has $replyBytes bytes", ({ replyBytes, cached }) => {
    const cluster = new TestCluster(3, { proposersMax: 8 });
    const keys = keysAt(cluster, 1, 10);
    const value = "x".repeat(replyBytes);
    // Each key is written twice, and must be counted only once.
    for (const key of keys.flatMap((name) => [name, name])) {
      cluster.set(1, key, value);
      expect(decide(cluster, 1, key, { ...fields, want: "before" })).toBe(`OK ${value}`);
    }
    const latestFirst = keys.toReversed();
    expect(latestFirst.filter((key) => isPromiseCached(cluster, key))).toEqual(latestFirst.slice(0, cached));
  });
});
