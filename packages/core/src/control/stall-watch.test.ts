import { expect, it } from "vitest";
import { StallWatch } from "./stall-watch.ts";

/** Beats every 100 ms after `fromMs`, up to `toMs`. Returns the result of the last beat. */
function run(watch: StallWatch, fromMs: number, toMs: number): number {
  for (let nowMs = fromMs + 100; nowMs < toMs; nowMs += 100) watch.beat(nowMs);
  return watch.beat(toMs);
}

it("reports no stall during normal event-loop operation", () => {
  const watch = new StallWatch(0, 100);
  for (let nowMs = 0; nowMs < 5_000; nowMs += 200) expect(watch.beat(nowMs)).toBe(0);
});

it("treats input after a stall as delayed by that stall until the backlog has drained", () => {
  const watch = new StallWatch(0, 100);
  watch.beat(100);
  expect(watch.beat(2_100)).toBe(2_000);
  expect(run(watch, 2_100, 3_099)).toBe(2_000);
  expect(watch.beat(3_100)).toBe(0);
});

it.each([500, 1_000, 60_000])("adds a further stall of %d ms to the first one", (ms) => {
  const watch = new StallWatch(0, 100);
  watch.beat(10_000);
  expect(watch.beat(10_000 + ms)).toBe(10_000 + ms);
});

it("forgets each stall once the process has run for a second since", () => {
  const watch = new StallWatch(0, 100);
  watch.beat(10_000);
  run(watch, 10_000, 10_600);
  expect(watch.beat(10_900.25)).toBe(10_301);
  expect(run(watch, 10_900.25, 11_300.25)).toBe(301);
  expect(run(watch, 11_300.25, 11_900.25)).toBe(0);
});

it("does not treat a long heartbeat interval as a stall", () => {
  const watch = new StallWatch(0, 500);
  expect(watch.beat(500)).toBe(0);
  expect(watch.beat(1_200)).toBe(700);
});
