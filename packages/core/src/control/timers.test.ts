import { beforeEach, expect, test } from "vitest";
import { CallbackTimer } from "../fixtures/base/callback-timer.fixture.ts";
import type { Timer } from "../base/timer-wheel.ts";
import { ManualClock } from "../fixtures/algorithms/manual-clock.fixture.ts";
import { Timers } from "./timers.ts";

let clock: ManualClock;
let wakes: number[];
let timers: Timers;
let fired: string[];

beforeEach(() => {
  clock = new ManualClock(5, 1000);
  wakes = [];
  timers = new Timers(clock, { wakeAt: (monoMs) => wakes.push(monoMs) });
  fired = [];
});

function ringAt(monoMs: number): void {
  clock.mono = monoMs;
  timers.onAlarm();
}

function noting(name: string): Timer {
  return new CallbackTimer(() => void fired.push(`${name} at ${clock.mono}`));
}

test("the alarm is set for the earliest timer, and is only ever moved earlier", () => {
  timers.after(noting("b"), 50);
  timers.after(noting("c"), 80);
  timers.at(noting("a"), 1020);
  expect(wakes).toEqual([1050, 1020]);
});

test("each alarm fires the due timers and is rescheduled for the next one", () => {
  timers.after(noting("a"), 20);
  timers.after(noting("b"), 50);
  ringAt(1021);
  expect(fired).toEqual(["a at 1021"]);
  expect(wakes).toEqual([1020, 1050]);
  ringAt(1050);
  expect(fired).toEqual(["a at 1021", "b at 1050"]);
  expect(wakes).toEqual([1020, 1050]);
});

test("an alarm for a canceled timer fires nothing and is rescheduled for the next one", () => {
  const gone = noting("gone");
  timers.after(gone, 20);
  timers.after(noting("b"), 50);
  timers.cancel(gone);
  ringAt(1020);
  expect(fired).toEqual([]);
  expect(wakes).toEqual([1020, 1050]);
});

test("timers scheduled from a timer callback set the alarm only once", () => {
  const timer = new CallbackTimer(() => {
    timers.after(noting("late"), 90);
    timers.after(noting("soon"), 30);
  });
  timers.after(timer, 10);
  ringAt(1010);
  expect(wakes).toEqual([1010, 1040]);
});

test("an alarm that fires early is rescheduled", () => {
  timers.after(noting("a"), 20);
  ringAt(1015);
  expect(fired).toEqual([]);
  expect(wakes).toEqual([1020, 1020]);
});

test("the alarm is set again for a new timer after the last one has fired", () => {
  timers.after(noting("a"), 20);
  ringAt(1020);
  timers.after(noting("b"), 500);
  expect(wakes).toEqual([1020, 1520]);
});
