import fc from "fast-check";
import { expect, test } from "vitest";
import { finish, spillOf } from "./fixtures/archive.fixture.ts";
import { LogSorter } from "./sorting.ts";

test("with any amount of memory, every change comes out once, in the order of the keys", () => {
  const keys = fc.array(fc.nat(40), { maxLength: 80, size: "max" });
  fc.assert(
    fc.property(keys, fc.constantFrom(1, 60, 300, 10_000), (numbers, memoryBytes) => {
      const spill = spillOf(memoryBytes);
      const sorter = new LogSorter(spill);
      finish(
        sorter.add(
          numbers.map((key, stamp) => ({
            storageKey: Uint8Array.of(key),
            record: Uint8Array.of(stamp),
            stamp,
            ms: 0,
          })),
        ),
      );
      const next = sorter.sorted();
      const found: (number | undefined)[][] = [];
      for (let piece = finish(next()); piece !== null; piece = finish(next()))
        found.push(...piece.map(({ storageKey, record }) => [storageKey[0], record[0]]));
      expect(found.map(([key]) => key)).toEqual(numbers.toSorted((a, b) => a - b));
      expect(found.map(String).toSorted()).toEqual(numbers.map((key, stamp) => `${key},${stamp}`).toSorted());
      expect(spill.files.size).toBe(0);
    }),
  );
});
