import { expect, test } from "vitest";
import { RequestClock } from "./request-clock.ts";

test("a request ages only during the stalls after it was read", () => {
  const clock = new RequestClock(0);
  clock.onRead(0, 0, 1);
  clock.onRead(2_000, 0, 2);
  for (let nowMs = 3_000; nowMs <= 60_000; nowMs += 500) clock.onProgress(nowMs);
  clock.onRead(60_000, 0, 3);
  expect([1, 2, 3].map((request) => clock.ageMs(clock.stampOf(request), 61_500))).toEqual([
    4_500, 2_500, 1_500,
  ]);
});

test.each([
  [1, 6_000],
  [2, 0],
])("after a pause and %d checks of a silent socket, its input counts as %d ms old", (checks, ageMs) => {
  const clock = new RequestClock(0);
  clock.onUnread(6_000);
  for (let check = 0; check < checks; check++) clock.onListening();
  clock.onRead(0, 0, 1);
  expect(clock.ageMs(clock.stampOf(1), 0)).toBe(ageMs);
});
