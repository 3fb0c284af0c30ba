import { expect, test } from "vitest";
import { hotKeyRows } from "./hot-key.ts";

test("four times the members read one key more than twice as fast, but not the keys of one hash tag", () => {
  const [small = [], large = []] = [...hotKeyRows([3, 12])].map((row) =>
    row.slice(1).map((cell) => Number(cell.replaceAll(",", ""))),
  );
  const [oneKey, oneTag, spread] = large.map((reads, at) => reads / (small[at] ?? NaN));
  expect(oneKey).toBeGreaterThan(2);
  expect(spread).toBeGreaterThan(2);
  // The three replicas are relieved only of coordinating, which is a third of the work.
  expect(oneTag).toBeLessThan(1.6);
});
