import { expect, test } from "vitest";
import { EMPTY_BYTES } from "../base/bytes.ts";
import { TaskError, all } from "../base/task.ts";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import { SLOTS, slotOf } from "../algorithms/ring/slot.ts";
import { bucketStart } from "../storage/keyspace.ts";
import { FEED, runAt } from "./change-readers.fixture.ts";
import { TestCluster } from "./cluster.fixture.ts";

const SCOPE = { namespace: 1, pattern: EMPTY_BYTES, slots: { first: 0, last: SLOTS - 1 } };
const SLOT = slotOf(latin1Encode("a"));
const PAGE = { from: bucketStart(SLOT, 0, 0), lastSlot: SLOT, namespace: 0 };

/** A cluster with a second namespace, and a feed of the first. */
function withFeed(scope = SCOPE, cluster = new TestCluster(3)) {
  const request = { name: "second", policy: "siblings", n: 3, timeoutMs: 1_000 } as const;
  cluster.at(1).member?.createNamespace(request, { onNamespaceCreated: () => undefined }, 0);
  cluster.run(500);
  runAt(cluster, 1, ({ feeds }) => feeds.create(FEED.name, scope, false));
  const read = (cursor: string | null, more = {}, at = 1) => {
    const page = runAt(cluster, at, ({ feeds }) => feeds.read({ ...FEED, cursor, ...more }));
    return { cursor: page.cursor, keys: page.events.map(({ key }) => latin1Decode(key)) };
  };
  const acknowledge = (...cursors: string[]) =>
    runAt(cluster, 1, ({ feeds }) => all(cursors.map((cursor) => feeds.acknowledge(FEED.name, 1, cursor))));
  const next = (cursor: string | null, key: string) => cluster.set(1, key, "v") && read(cursor).cursor;
  return { cluster, read, acknowledge, next };
}

test("a feed redelivers the events of a lost reply, and a cursor from an earlier session does not acknowledge later events", () => {
  const { read, acknowledge, next } = withFeed();
  const first = next(null, "a");
  next(first, "b");
  expect(read(first).keys).toEqual(["a", "b"]);
  expect(acknowledge(first)).toEqual([false]);
});

test("overlapping or late acknowledgments do not move a feed backward", () => {
  const { read, acknowledge, next } = withFeed();
  const first = next(null, "a");
  const second = next(first, "b");
  expect([...acknowledge(first, second), ...acknowledge(first)]).toEqual([true, true, true]);
  expect(read(null).keys).toEqual([]);
});

test("a feed has only the keys of its pattern and slots, and is not read from another namespace or region", () => {
  const scope = { ...SCOPE, pattern: latin1Encode("a"), slots: { first: SLOT, last: SLOT } };
  const { cluster, read } = withFeed(scope, new TestCluster(6, {}, "siblings", 2));
  for (const key of ["a", "{a}b", "ab"]) cluster.set(1, key, "v");
  const { keys, cursor } = read(null, {
    matches: ([first]: Uint8Array, key: Uint8Array) => key[0] === first,
  });
  expect(keys).toEqual(["a"]);
  expect(() => read(cursor, { namespace: 2 })).toThrow("belongs to another namespace");
  expect(() => read(cursor, {}, 4)).toThrow("follows region region-1");
});

test("a feed page ends after a megabyte or before an unreadable key, and the next read reports that key as an error", () => {
  const { cluster, read } = withFeed();
  // The small values come first, so that one page of the journal names all keys.
  for (const bytes of [10, 600_000])
    for (const key of ["a", "b", "c", "damaged"]) cluster.set(1, key, key.padEnd(bytes));
  for (const member of cluster.members) member.corrupt("damaged");
  cluster.restart(1, 2, 3);
  const first = read(null);
  const second = read(first.cursor);
  expect([first.keys.join(), second.keys.join()]).toEqual(["a,b", "c"]);
  expect(() => read(second.cursor)).toThrow(TaskError);
});

test("an export contains the requested namespace, and does not count a replica whose record is corrupt", () => {
  const { cluster } = withFeed();
  const rowsOf = (namespace: number) =>
    runAt(cluster, 1, (changes) => changes.export({ ...PAGE, namespace }));
  cluster.set(1, "a", "v", { namespace: 2 });
  expect(rowsOf(1)).toMatchObject({ namespaces: [1], rows: [] });
  expect(() => rowsOf(3)).toThrow("does not serve the namespace");
  for (const member of cluster.members) member.corrupt("a");
  expect(() => rowsOf(2)).toThrow("returned CORRUPT");
});
