import { expect, test } from "vitest";
import { HLC_TICKS } from "@kvorum/core/for-backup";
import { ClockTimeline, withStep } from "./clock-steps.ts";

/** A reading of the hybrid clock and the wall clock. All times in this file are in seconds. */
const at = (hybrid: number, wall = hybrid) => ({ stamp: hybrid * 1_000 * HLC_TICKS, ms: wall * 1_000 });
/** In the second after `time`, the wall clock's lead changes from `before` to `after`. */
const step = (time: number, before: number, after: number) => ({
  from: at(time, time + before),
  to: at(time + 1, time + 1 + after),
});
const KNOWN = step(100, 0, 100);

test.each([
  ["a wall clock that loses more than a minute is a step", at(100), at(200, 110), 1],
  ["a stamp that jumps by seconds is not a step", at(100), at(110, 101), 0],
  ["an older reading of both clocks is not a step", at(100), at(90), 0],
  ["the first reading is not a step", at(0), at(100, 200), 0],
  ["a missing reading is not a step", at(100, 200), at(0), 0],
  ["a step that begins long before a known one is recorded separately", at(90), KNOWN.to, 1],
  ["a step that ends long after a known one is recorded separately", KNOWN.from, at(110, 210), 1],
])("%s", (_, from, to, added) => {
  expect(withStep([KNOWN], from, to)).toHaveLength(1 + added);
});

test("a step that several members report is stored once, wide enough for all", () => {
  const wider = { from: at(99.5), to: at(101.5, 201.5) };
  expect(withStep([KNOWN], wider.from, wider.to)).toEqual([wider]);
});

const REVERSED = [KNOWN, step(400, 100, 0)];

test.each([
  ["a small step back", [step(100, 0, -10)], "91-100", false],
  ["two steps forward", [KNOWN, step(400, 100, 300)], "500-701 100-201", true],
  ["a step back from another error", [KNOWN, step(400, 300, 0)], "401-700 100-201", false],
  ["a step back that is reversed", [step(200, 0, -100), step(400, -100, 0)], "200-401", false],
  [
    "steps around an error",
    [step(80, -70, 0), ...REVERSED, step(500, 0, 300)],
    "100-401 500-801 10-81",
    false,
  ],
])(
  "uncertain periods and the need to correct times are determined after %s",
  (_, steps, periods, isSteady) => {
    const timeline = new ClockTimeline(steps);
    const texts = timeline.uncertain.map(({ fromMs, toMs }) => `${fromMs / 1_000}-${toMs / 1_000}`);
    expect([texts.join(" "), timeline.isSteady]).toEqual([periods, isSteady]);
  },
);

test("a time within two nested clock errors is capped by the inner error, and a lagging member's time is unchanged", () => {
  const timeline = new ClockTimeline([...REVERSED, step(150, 100, 1_000), step(200, 1_000, 100)]);
  expect([timeline.timeOf(at(170, 1_170)), timeline.timeOf(at(101, 99))]).toEqual([301_000, 99_000]);
});
