import { join } from "node:path";
import { type Bytes, successorOf } from "@kvorum/core";
import RocksDB from "rocksdb-native";
import { expect, onTestFinished, test, vi } from "vitest";
import { temporaryDirectory } from "../fixtures/storage/temporary-directory.fixture.ts";
import { PageReader } from "./rocks-page.ts";

const keyOf = (row: number): Bytes => Uint8Array.of(1, row >> 8, row);

test("a page that continues another takes one iterator, and any other starts with a few rows", async () => {
  const db = new RocksDB(join(temporaryDirectory(), "engine"), { createIfMissing: true });
  await db.ready();
  onTestFinished(() => db.close());
  const batch = db.write({ capacity: 512 });
  for (let row = 0; row < 500; row++) batch.tryPut(keyOf(row), new Uint8Array(100));
  await batch.flush();
  batch.destroy();
  const iterator = vi.spyOn(db, "iterator");
  const reader = new PageReader();
  /** Checks that the page at `from` begins with the row `first`, and returns the limit of each iterator. */
  const limitsAt = async (from: Bytes, first: number): Promise<unknown[]> => {
    iterator.mockClear();
    const request = { from, to: Uint8Array.of(2), rowsMax: 100, bytesMax: 1e6 };
    const keys = await new Promise((resolve) => reader.read(db, request, (_error, found) => resolve(found)));
    expect(keys).toEqual(Array.from({ length: 100 }, (_, at) => keyOf(first + at)));
    return iterator.mock.calls.map(([, { limit }]) => limit);
  };
  expect(await limitsAt(keyOf(0), 0)).toEqual([16, 85]);
  expect(await limitsAt(successorOf(keyOf(99)), 100)).toEqual([101]);
  expect(await limitsAt(keyOf(185), 185)).toEqual([101]);
  expect(await limitsAt(keyOf(200), 200)).toEqual([16, 85]);
});
