import { expect, test } from "vitest";
import { CallbackTimer } from "../fixtures/base/callback-timer.fixture.ts";
import { TimerWheel } from "./timer-wheel.ts";

test("no bucket is skipped, however far time advances", () => {
  for (const jumpMs of [65_527, 65_528, 65_535, 65_536, 65_537, 131_072, 1_000_000]) {
    const log: string[] = [];
    const wheel = new TimerWheel(100_001);
    for (let delayMs = 0; delayMs < jumpMs; delayMs += 7)
      wheel.schedule(new CallbackTimer((nowMs) => log.push(`a at ${nowMs}`)), 100_001 + delayMs);
    const scheduled = wheel.size;
    wheel.advance(100_001 + jumpMs);
    expect(log).toEqual(new Array<string>(scheduled).fill(`a at ${100_001 + jumpMs}`));
    expect(wheel.size).toBe(0);
  }
});

test("a non-finite due time is rejected", () => {
  const wheel = new TimerWheel(0);
  expect(() => wheel.schedule(new CallbackTimer(() => undefined), NaN)).toThrow("finite due time");
  expect(() => wheel.schedule(new CallbackTimer(() => undefined), Infinity)).toThrow("finite due time");
});

test("a timer may not advance its own wheel", () => {
  const wheel = new TimerWheel(0);
  wheel.schedule(new CallbackTimer((nowMs) => wheel.advance(nowMs)), 1);
  expect(() => wheel.advance(2)).toThrow("a timer must not advance");
});
