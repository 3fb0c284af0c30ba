import { expect, test } from "vitest";
import { recordKey, slotStart } from "./keyspace.ts";
import { RangeReaders } from "./range-watch.ts";

const keyAt = (slot: number, name = 0) => recordKey(slot, 1, Uint8Array.of(name >> 8, name));

test("a read waits only for the appends already in flight, which may complete in any order", () => {
  const readers = new RangeReaders();
  let ended = 0;
  readers.after(2, 2, () => ended++);
  const seen = [2, 3, 1].map((sequence) => {
    readers.onAppended(keyAt(1), sequence);
    readers.release();
    return ended;
  });
  expect(seen).toEqual([0, 0, 1]);
});

test("a watch validates only unchanged keys in its range, and no keys once too many have changed", () => {
  const readers = new RangeReaders();
  const watch = readers.watch({ from: slotStart(5), to: slotStart(7) });
  readers.onAppended(keyAt(5), 1);
  expect([4, 5, 6, 7].map((slot) => watch.isUnchanged(keyAt(slot)))).toEqual([false, false, true, false]);
  for (let name = 1; name <= 4_096; name++) readers.onAppended(keyAt(5, name), 1);
  expect(watch.isUnchanged(keyAt(6))).toBe(false);
});

test("changes of the keys that a watch has passed do not count toward its limit", () => {
  const readers = new RangeReaders();
  const watch = readers.watch({ from: slotStart(5), to: slotStart(8) });
  readers.onAppended(keyAt(7), 1);
  for (const slot of [5, 6]) {
    for (let name = 0; name < 3_000; name++) readers.onAppended(keyAt(slot, name), 1);
    watch.advanceTo(slotStart(slot + 1));
  }
  expect([keyAt(6, 3_000), keyAt(7), keyAt(7, 1)].map((key) => watch.isUnchanged(key))).toEqual([
    false,
    false,
    true,
  ]);
});
