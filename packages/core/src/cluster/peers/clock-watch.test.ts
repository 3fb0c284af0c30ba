import { expect, test } from "vitest";
import { ClockWatch } from "./clock-watch.ts";

const DRIFT_MS = 10_000;

/** The first `neighbors` offsets are those of peers in this region. */
function watch(neighbors: number, offsets: readonly number[]): ClockWatch {
  const clocks = new ClockWatch(DRIFT_MS);
  clocks.setPeers(new Set(Array.from({ length: neighbors }, (_, i) => i + 2)), new Set());
  for (const [i, offsetMs] of offsets.entries()) clocks.note(i + 2, offsetMs, offsetMs, 0);
  return clocks;
}

test.each([
  [0, [], false],
  [0, [-10_001, -10_001], false],
  [1, [-10_001], false],
  [2, [-10_001], false],
  [2, [-10_001, -10_000], false],
  [2, [-10_001, -10_001], true],
  [2, [-10_001, -10_001, 0, 0, 0], true],
  [2, [0, 0, -10_001, -10_001, -10_001, -10_001], false],
  [3, [-10_001, -99_999], false],
  [4, [-10_001, -99_999], false],
  [4, [-10_001, -99_999, 10_001, -10_001], true],
  [2, [10_001, 10_001], false],
])("with %i neighbors and offsets %o, the local clock counts as ahead: %s", (neighbors, offsets, ahead) => {
  expect(watch(neighbors, offsets).ahead(0)).toBe(ahead);
});

test("the clocks of departed members are forgotten", () => {
  const clocks = watch(2, [-20_000, 20_000, 5]);
  expect([clocks.isAnyBehind, clocks.fastestMs(100)]).toEqual([true, 20_100]);
  clocks.setPeers(new Set(), new Set([4]));
  expect([clocks.isAnyBehind, clocks.fastestMs(100)]).toEqual([false, 105]);
});

test("old samples expire, and only a peer's latest sample counts", () => {
  const clocks = watch(2, [-20_000, -20_000]);
  expect(clocks.ahead(60_000)).toBe(true);
  expect(clocks.ahead(60_001)).toBe(false);
  clocks.note(2, 5, 5, 2);
  expect(clocks.ahead(3)).toBe(false);
});
