import { beforeEach, describe, expect, it } from "vitest";
import { AssertionError } from "../../base/assert.ts";
import { cachedBytes } from "../../base/byte-cache.ts";
import type { Bytes } from "../../base/bytes.ts";
import { metadataOf } from "../../algorithms/version/record.ts";
import { latin1Decode } from "../../base/utf8.ts";
import { flipped } from "../../fixtures/storage/held-storage.fixture.ts";
import { type ReadCorruption, ManualStorage } from "../../fixtures/storage/manual-storage.fixture.ts";
import {
  Caller,
  keyOf,
  observe,
  over,
  type EntrySnapshot,
  write,
} from "../../fixtures/storage/record-store.fixture.ts";
import { RecordStore } from "./record-store.ts";
import { NO_WATCHER } from "./record-watcher.ts";

const AMPLE = { valueCacheBytesMax: 10_000, contextCacheEntriesMax: 100 };
const ONE = over(null, "one");
const TWO = over(ONE, "two");
/** A value cache size that fits one record. */
const ROOM = cachedBytes("other".length, ONE.length);

let storage: ManualStorage;
let store: RecordStore;

beforeEach(() => {
  storage = new ManualStorage();
  store = new RecordStore(storage, AMPLE);
});

function flip(stored: Bytes | null): Bytes | null {
  return stored === null ? null : flipped(stored);
}

function snapshot(latest: Bytes | null, committed: Bytes | null, tag = 0): EntrySnapshot {
  return { tag, corrupt: false, latest, committed };
}

/** Sets up a store that has cached only the metadata of key `k`, whose record is `ONE`. */
function evictValue(): void {
  storage.seed(keyOf("k"), ONE);
  store = new RecordStore(storage, { ...AMPLE, valueCacheBytesMax: ROOM });
  observe(store, "k", true);
  storage.answer();
  makeRoom("other");
  expect(observe(store, "k", false)).toEqual([snapshot(metadataOf(ONE), metadataOf(ONE))]);
}

/** Whether the store serves the key's whole record without reading from storage. */
function isKeptWhole(name: string): boolean {
  const [seen] = observe(store, name, true);
  if (seen === undefined) storage.answer();
  return seen !== undefined;
}

/** Evicts the cached value by writing another key. */
function makeRoom(name: string): void {
  const before = storage.gets.length;
  write(store, name, "xyz", "fsync");
  storage.answer(before);
  storage.complete("fsync");
}

describe("loading", () => {
  it("reads a key from storage only once", () => {
    storage.seed(keyOf("k"), ONE);
    const first = observe(store, "k", true);
    expect([first, storage.gets.length]).toEqual([[], 1]);
    storage.answer();
    expect(first).toEqual([snapshot(ONE, ONE)]);
    expect(observe(store, "k", true)).toEqual([snapshot(ONE, ONE)]);
    expect(observe(store, "k", false)).toEqual([snapshot(metadataOf(ONE), metadataOf(ONE))]);
    expect([storage.gets.length, store.hits, store.misses, store.entries]).toEqual([0, 2, 1, 1]);
    expect(store.valueBytes).toBe(ONE.length);
  });

  it("does not cache keys for background work, and keeps client keys cached", () => {
    for (const name of ["asked", "unasked"]) storage.seed(keyOf(name), ONE);
    isKeptWhole("asked");
    for (const name of ["asked", "unasked"]) store.withBackgroundEntry(keyOf(name), true, new Caller(), 0);
    storage.answer();
    expect([isKeptWhole("asked"), isKeptWhole("unasked")]).toEqual([true, false]);
  });

  it("caches the absence of a key", () => {
    const first = observe(store, "k", true);
    storage.answer();
    expect(first).toEqual([snapshot(null, null)]);
    expect(observe(store, "k", true)).toEqual([snapshot(null, null)]);
    expect(storage.gets).toHaveLength(0);
  });

  it("serves concurrent callers in order, and each sees the previous caller's write", () => {
    storage.seed(keyOf("k"), ONE);
    const served: number[] = [];
    const caller = new Caller((entry, tag, self) => {
      served.push(tag);
      store.put(entry, over(entry.latest, `v${tag}`), "os", self, tag);
    });
    for (const tag of [1, 2, 3]) store.withEntry(keyOf("k"), tag === 2, caller, tag);
    expect(storage.gets).toHaveLength(1);
    storage.answer();
    expect(served).toEqual([1, 2, 3]);
    let held: Bytes | null = ONE;
    for (const [i, { latest, committed }] of caller.snapshots.entries()) {
      expect([latest, committed]).toEqual([held, ONE]);
      held = over(held, `v${i + 1}`);
    }
    storage.completeAll();
    expect(observe(store, "k", true)).toEqual([snapshot(held, held)]);
  });

  it("one key does not block other keys", () => {
    storage.seed(keyOf("a"), ONE);
    storage.seed(keyOf("b"), TWO);
    const [a, b] = [observe(store, "a", true), observe(store, "b", true)];
    storage.answer(1);
    expect([a, b]).toEqual([[], [snapshot(TWO, TWO)]]);
    storage.answer();
    expect(a).toEqual([snapshot(ONE, ONE)]);
  });
});

describe("latest and committed records", () => {
  beforeEach(() => {
    storage.seed(keyOf("k"), ONE);
    observe(store, "k", true);
    storage.answer();
  });

  it("a record is visible to writers immediately, and to readers once its append completes", () => {
    const writer = write(store, "k", "two", "fsync");
    expect(observe(store, "k", true)).toEqual([snapshot(TWO, ONE)]);
    expect(observe(store, "k", false)).toEqual([snapshot(TWO, ONE)]);
    expect(writer.commits).toEqual([]);
    storage.complete();
    expect(writer.commits).toEqual([[7, "fsync"]]);
    expect(observe(store, "k", true)).toEqual([snapshot(TWO, TWO)]);
  });

  it("the writer is notified before any waiter is served", () => {
    const events: string[] = [];
    const handler = {
      onEntry: (tag: number) => void events.push(`entry ${tag}`),
      onCommitted: (tag: number) => void events.push(`committed ${tag}`),
    };
    evictValue();
    const caller = new Caller((entry) => store.put(entry, TWO, "os", handler, 1));
    store.withEntry(keyOf("k"), false, caller, 0);
    store.withEntry(keyOf("k"), true, handler, 2);
    expect(events).toEqual([]);
    storage.complete();
    expect(events).toEqual(["committed 1", "entry 2"]);
  });

  it("an earlier append that completes late does not restore its record", () => {
    const early = write(store, "k", "two", "os");
    const late = write(store, "k", "three", "fsync");
    const three = over(TWO, "three");
    storage.complete("fsync");
    expect([early.commits, late.commits]).toEqual([[], [[7, "fsync"]]]);
    expect(observe(store, "k", true)).toEqual([snapshot(three, three)]);
    storage.complete("os");
    expect(early.commits).toEqual([[7, "os"]]);
    expect(observe(store, "k", true)).toEqual([snapshot(three, three)]);
  });

  it("an `os` write after a pending fsync write is also fsynced, because it includes that write", () => {
    const callers = (["os", "fsync", "os", "os"] as const).map((durability) =>
      write(store, "k", "x", durability),
    );
    const elsewhere = write(store, "other", "x", "os");
    storage.answer();
    const appended = storage.appends.map(({ durability }) => durability);
    expect(appended).toEqual(["os", "fsync", "fsync", "fsync", "os"]);
    storage.completeAll();
    expect(callers.map(({ commits }) => commits[0]?.[1])).toEqual(["os", "fsync", "fsync", "fsync"]);
    expect(elsewhere.commits).toEqual([[7, "os"]]);
    write(store, "k", "x", "os");
    expect(storage.appends[0]?.durability).toBe("os");
  });

  it("a failed append stops the member instead of completing", () => {
    write(store, "k", "two", "fsync");
    const [append] = storage.appends;
    expect(() => append?.handler.onStored(append.tag, { code: "EIO", text: "lost" })).toThrow(AssertionError);
    expect(() => store.onStored(99, null)).toThrow(AssertionError);
  });
});

describe("values", () => {
  it("are evicted while their metadata is kept, which is enough for writes and digests", () => {
    evictValue();
    expect(store.valueBytes).toBe(ONE.length);
    expect(storage.gets).toHaveLength(0);
    write(store, "k", "two", "os");
    storage.complete();
    expect(observe(store, "k", true)).toEqual([snapshot(TWO, TWO)]);
    expect(storage.gets).toHaveLength(0);
  });

  it("are reloaded when a caller requests the full record", () => {
    evictValue();
    const whole = observe(store, "k", true);
    expect([whole, storage.gets.length]).toEqual([[], 1]);
    expect(observe(store, "k", false)).toEqual([snapshot(metadataOf(ONE), metadataOf(ONE))]);
    storage.answer();
    expect(whole).toEqual([snapshot(ONE, ONE)]);
  });

  it.each([
    [-4, 1],
    [0, 2],
    [4, 2],
  ])("of two keys with %i spare bytes: %i stay cached", (spare, kept) => {
    store = new RecordStore(storage, {
      ...AMPLE,
      valueCacheBytesMax: 2 * cachedBytes(1, ONE.length) + spare,
    });
    makeRoom("a");
    makeRoom("b");
    expect(store.valueBytes).toBe(kept * ONE.length);
    const wholes = ["b", "a"].filter(isKeptWhole);
    expect(wholes).toEqual(kept === 2 ? ["b", "a"] : ["b"]);
  });

  it("that were read in full are evicted last", () => {
    store = new RecordStore(storage, { ...AMPLE, valueCacheBytesMax: 2 * cachedBytes(1, ONE.length) });
    makeRoom("a");
    makeRoom("b");
    observe(store, "a", true);
    makeRoom("c");
    expect(["c", "a", "b"].map(isKeptWhole)).toEqual([true, true, false]);
  });

  it("of pending records stay in memory regardless of the cache, and full reads wait for them", () => {
    store = new RecordStore(storage, { ...AMPLE, valueCacheBytesMax: ROOM });
    makeRoom("k");
    write(store, "k", "two", "fsync");
    observe(store, "other", false);
    storage.answer();
    write(store, "other", "xyz", "os");
    storage.complete("os");
    const seen = observe(store, "k", true);
    expect([seen, storage.gets.length]).toEqual([[], 0]);
    storage.complete("fsync");
    const two = over(over(null, "xyz"), "two");
    expect(seen).toEqual([snapshot(two, two)]);
  });

  it("in the cache are served while an overwrite is pending", () => {
    makeRoom("k");
    const before = over(null, "xyz");
    write(store, "k", "two", "fsync");
    expect(observe(store, "k", true)).toEqual([snapshot(over(before, "two"), before)]);
  });
});

describe("a read that is overtaken", () => {
  it("by a completed write: waiters are served from the write, and the late read result is ignored", () => {
    evictValue();
    const whole = observe(store, "k", true);
    write(store, "k", "two", "fsync");
    expect(whole).toEqual([]);
    storage.complete();
    expect(whole).toEqual([snapshot(TWO, TWO)]);
    storage.answer(0, 0);
    expect(observe(store, "k", true)).toEqual([snapshot(TWO, TWO)]);
    expect([store.corruptRecords, storage.gets.length]).toEqual([0, 0]);
  });

  it("by a pending write: waiters keep waiting for the write", () => {
    evictValue();
    const whole = observe(store, "k", true);
    write(store, "k", "two", "fsync");
    storage.answer(0, 0);
    expect([whole, storage.gets.length]).toEqual([[], 0]);
    storage.complete();
    expect(whole).toEqual([snapshot(TWO, TWO)]);
  });
});

describe("idle keys", () => {
  it.each([
    [1, 1],
    [2, 2],
    [3, 4],
    [5, 6],
  ])(
    "with six keys and cache capacity for %i metadata entries, the %i most recently used are kept",
    (most, stay) => {
      store = new RecordStore(storage, { valueCacheBytesMax: 0, contextCacheEntriesMax: most });
      const names = ["a", "b", "c", "d", "e", "f"];
      for (const name of names) makeRoom(name);
      expect(store.entries).toBe(stay);
      expect([observe(store, "f", false).length, observe(store, "a", false).length]).toEqual([
        1,
        stay === 6 ? 1 : 0,
      ]);
    },
  );

  it("stay in memory during a pending write or read, regardless of cache capacity", () => {
    store = new RecordStore(storage, { valueCacheBytesMax: 0, contextCacheEntriesMax: 0 });
    storage.seed(keyOf("reading"), ONE);
    write(store, "pending", "one", "fsync");
    storage.answer();
    const reading = observe(store, "reading", false);
    for (const name of ["x", "y", "z"]) {
      observe(store, name, false);
      storage.answer(1);
    }
    expect(store.entries).toBe(2);
    expect(observe(store, "pending", true)).toEqual([snapshot(ONE, null)]);
    storage.answer();
    expect(reading).toEqual([snapshot(ONE, ONE)]);
    storage.complete();
    expect(store.entries).toBe(0);
  });

  it("with corrupt records are kept up to the limit, most recently used first", () => {
    const found: string[] = [];
    const watcher = { ...NO_WATCHER, onCorrupt: (key: Bytes) => void found.push(latin1Decode(key)) };
    store = new RecordStore(storage, { ...AMPLE, contextCacheEntriesMax: 2 }, undefined, watcher);
    const find = (name: string): void => {
      storage.seed(keyOf(name), ONE);
      observe(store, name, false);
      storage.answer(0, 0, flip);
    };
    find("a");
    find("b");
    observe(store, "a", false);
    expect([found, store.entries]).toEqual([["a", "b"], 2]);
    find("c");
    // The evicted key `b` is reported again, because its next read may find it valid.
    expect([found, store.entries]).toEqual([["a", "b", "c", "b"], 2]);
    expect(["a", "c"].map((name) => observe(store, name, true)[0]?.corrupt)).toEqual([true, true]);
    expect(storage.gets).toHaveLength(0);
  });

  it("are not evicted while a caller or their wait queue is being served", () => {
    storage.seed(keyOf("k"), ONE);
    store = new RecordStore(storage, { ...AMPLE, contextCacheEntriesMax: 1 });
    store.withEntry(keyOf("k"), false, new Caller(() => void observe(store, "other", false)), 0);
    write(store, "k", "two", "fsync");
    storage.answer();
    const seen = observe(store, "k", false);
    while (storage.gets.length > 0) storage.answer(0, 0);
    expect(seen[0]?.latest).toEqual(TWO);
  });
});

describe("corruption", () => {
  const corrupt: EntrySnapshot = { tag: 0, corrupt: true, latest: null, committed: null };
  const older = over(null, "six");

  beforeEach(() => storage.seed(keyOf("k"), ONE));

  /** Loads the record with a flipped bit, and begins to replace it. */
  function replaceCorrupt(record: Bytes | null): Caller {
    observe(store, "k", false);
    storage.answer(0, 0, flip);
    const caller = new Caller((entry, tag, self) => store.replaceCorrupt(entry, record, self, tag));
    store.withEntry(keyOf("k"), false, caller, 3);
    return caller;
  }

  it("is reported to all waiting readers and writers without another read", () => {
    const snapshots = [observe(store, "k", true), observe(store, "k", false)];
    storage.answer(0, 0, flip);
    expect(snapshots).toEqual([[corrupt], [corrupt]]);
    expect([observe(store, "k", true), observe(store, "k", false)]).toEqual([[corrupt], [corrupt]]);
    expect([storage.gets.length, store.corruptRecords, store.valueBytes]).toEqual([0, 1, 0]);
  });

  it("prevents writes from building on the record", () => {
    const writer = new Caller((entry) => {
      expect(() => store.put(entry, TWO, "fsync", writer, 0)).toThrow(AssertionError);
    });
    store.withEntry(keyOf("k"), false, writer, 0);
    storage.answer(0, 0, flip);
    expect(writer.snapshots).toEqual([corrupt]);
    expect(storage.appends).toEqual([]);
  });

  it("is assumed after a read error, even if the key may not exist", () => {
    const snapshots = observe(store, "empty", true);
    storage.answerWithError();
    expect(snapshots).toEqual([corrupt]);
  });

  it.each<[string, ReadCorruption]>([
    ["a flipped bit", flip],
    ["nothing", () => null],
    ["a different valid record", () => older],
    ["only the metadata", (stored) => (stored === null ? null : metadataOf(stored))],
  ])("is detected when storage returns %s for a value with cached metadata", (_, harm) => {
    evictValue();
    const whole = observe(store, "k", true);
    storage.answer(0, 0, harm);
    expect(whole).toEqual([corrupt]);
    expect(observe(store, "k", false)).toEqual([corrupt]);
    expect(store.corruptRecords).toBe(1);
  });

  it("is ignored in a read that a write has overtaken", () => {
    evictValue();
    observe(store, "k", true);
    write(store, "k", "two", "fsync");
    storage.answer(0, 0, flip);
    storage.complete();
    expect(observe(store, "k", true)).toEqual([snapshot(TWO, TWO)]);
    expect(store.corruptRecords).toBe(0);
  });

  it("is cleared by a replacement, which becomes readable after its fsync", () => {
    const repairer = replaceCorrupt(TWO);
    expect(storage.appends.map(({ value, durability }) => [value, durability])).toEqual([[TWO, "fsync"]]);
    write(store, "k", "three", "os");
    expect(storage.appends).toHaveLength(1);
    storage.complete();
    expect(repairer.commits).toEqual([[3, "fsync"]]);
    const three = over(TWO, "three");
    expect(observe(store, "k", true)).toEqual([snapshot(three, TWO)]);
    storage.complete();
    expect(observe(store, "k", true)).toEqual([snapshot(three, three)]);
  });

  it("does not make the key appear absent during the replacement", () => {
    replaceCorrupt(ONE);
    const seen = observe(store, "k", true);
    expect(seen).toEqual([]);
    storage.complete();
    expect(seen).toEqual([snapshot(ONE, ONE)]);
  });

  it("is cleared by a removal when no other replica has the key", () => {
    const repairer = replaceCorrupt(null);
    expect(storage.appends.map(({ value, durability }) => [value, durability])).toEqual([[null, "fsync"]]);
    storage.complete();
    expect(repairer.commits).toEqual([[3, "fsync"]]);
    expect(observe(store, "k", true)).toEqual([snapshot(null, null)]);
    expect(storage.stored(keyOf("k"))).toBeNull();
  });

  it("is required for a record to be replaced", () => {
    const caller = new Caller((entry) => {
      expect(() => store.replaceCorrupt(entry, TWO, caller, 0)).toThrow(AssertionError);
    });
    store.withEntry(keyOf("k"), false, caller, 0);
    storage.answer();
    expect(caller.snapshots).toEqual([snapshot(ONE, ONE)]);
  });
});

describe("removing", () => {
  it("is visible to writers immediately and to readers once durable, and survives a restart", () => {
    write(store, "k", "one", "fsync");
    storage.answer();
    storage.complete("fsync");
    const remover = new Caller((entry, tag, self) => store.remove(entry, self, tag));
    store.withEntry(keyOf("k"), false, remover, 3);
    expect(observe(store, "k", false)).toEqual([snapshot(null, metadataOf(ONE))]);
    expect(remover.commits).toEqual([]);
    storage.complete("os");
    expect(remover.commits).toEqual([[3, "os"]]);
    expect(observe(store, "k", true)).toEqual([snapshot(null, null)]);
    store = new RecordStore(storage, AMPLE);
    const later = observe(store, "k", true);
    storage.answer();
    expect(later).toEqual([snapshot(null, null)]);
  });

  it("does not affect later writes", () => {
    write(store, "k", "one", "fsync");
    storage.answer();
    storage.complete("fsync");
    store.withEntry(keyOf("k"), false, new Caller((entry, tag, self) => store.remove(entry, self, tag)), 3);
    write(store, "k", "two", "os");
    storage.complete("os");
    expect(observe(store, "k", true)).toEqual([snapshot(over(null, "two"), null)]);
    storage.complete("os");
    expect(observe(store, "k", true)).toEqual([snapshot(over(null, "two"), over(null, "two"))]);
  });
});
