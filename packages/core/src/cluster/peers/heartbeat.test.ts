/** Tests when heartbeats are due. */
import { expect, test } from "vitest";
import type { Timers } from "../../control/timers.ts";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import { Heartbeat } from "./heartbeat.ts";
import type { Pings } from "./pings.ts";

const PERIOD_MS = DEFAULT_LIMITS.pingEveryMs;

/** The monotonic times of the first 40 beats of a member without peers. */
function beatsOf(wallMsAt: (nowMs: number) => number): number[] {
  const beatsMs = [0];
  const nowMs = (): number => beatsMs.at(-1) ?? 0;
  const after: Timers["after"] = (_timer, delayMs) => void beatsMs.push(nowMs() + delayMs);
  const clock = { wallMs: () => wallMsAt(nowMs()) };
  const deps = { limits: DEFAULT_LIMITS, timers: { after, nowMs } as Timers, clock };
  const heartbeat = new Heartbeat(deps, [], {} as Pings, { drop: () => undefined, onBeat: () => undefined });
  while (beatsMs.length < 40) heartbeat.onTimer(nowMs());
  return beatsMs;
}

test.each([0, 7, 50, 99])(
  "a member that starts %i%% into a period soon beats at its multiples",
  (percent) => {
    const startMs = 1_800_000_000_000 + (percent * PERIOD_MS) / 100;
    for (const ms of beatsOf((nowMs) => startMs + nowMs).slice(12))
      expect((startMs + ms) % PERIOD_MS).toBe(0);
  },
);

test.each<[string, (nowMs: number) => number]>([
  ["stands still", () => 1_800_000_000_037],
  ["runs backward", (nowMs) => 1_800_000_000_000 - 1.3 * nowMs],
  ["races", (nowMs) => 7.7 * nowMs],
  ["is before 1970", (nowMs) => nowMs - 1_000_013],
])("a wall clock that %s changes the period by a tenth at most", (_name, wallMsAt) => {
  const beatsMs = beatsOf(wallMsAt);
  for (const [at, ms] of beatsMs.slice(1).entries())
    expect(Math.abs(ms - (beatsMs[at] ?? 0) - PERIOD_MS)).toBeLessThan(0.101 * PERIOD_MS);
});
