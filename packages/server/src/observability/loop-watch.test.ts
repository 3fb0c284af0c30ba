import { expect, onTestFinished, test } from "vitest";
import type { EventFields } from "@kvorum/core";
import { LoopWatch } from "./loop-watch.ts";

test("delays are counted, and stalls are logged at most once per second", () => {
  const reported: [string, EventFields][] = [];
  let nowMs = 0;
  const watch = new LoopWatch(
    { event: (_level, name, _text, fields) => void reported.push([name, fields]), fatal: () => undefined },
    () => nowMs,
  );
  onTestFinished(() => watch.stop());
  const after = (ms: number): void => {
    nowMs += ms;
    watch.check();
  };
  after(100);
  after(99);
  after(100 + 299);
  expect([watch.stalls, watch.delays.count, reported]).toEqual([0, 3, []]);
  after(100 + 300);
  after(100 + 400);
  after(100 + 1_000);
  expect(watch.stalls).toBe(3);
  expect(reported).toEqual([
    ["loop-stalled", { lateMs: 300, others: 0 }],
    ["loop-stalled", { lateMs: 1_000, others: 1 }],
  ]);
  expect(watch.delays).toMatchObject({ count: 6, sumSeconds: 1.999 });
});

test("the timer detects a blocked event loop", async () => {
  const reported: string[] = [];
  const watch = new LoopWatch({
    event: (_level, name) => void reported.push(name),
    fatal: () => undefined,
  });
  onTestFinished(() => watch.stop());
  await new Promise((resolve) => setTimeout(resolve, 110));
  const fromMs = performance.now();
  while (performance.now() - fromMs < 450);
  await new Promise((resolve) => setTimeout(resolve, 110));
  expect(watch.stalls).toBeGreaterThanOrEqual(1);
  expect(reported).toContain("loop-stalled");
});
