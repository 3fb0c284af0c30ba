import { expect, test } from "vitest";
import { SourceThrottle } from "./source-throttle.ts";

const MIB = 1024 * 1024;

test("batches shrink with the free memory, and a full cache is still read", () => {
  const throttle = new SourceThrottle();
  throttle.observe(50 * MIB, 100 * MIB, 1);
  expect(throttle).toMatchObject({ pauseMs: 0, batchBytes: MIB, valueBytes: 25 * MIB });
  throttle.observe(99 * MIB, 100 * MIB, 1);
  expect(throttle).toMatchObject({ pauseMs: 5, batchBytes: MIB / 8, valueBytes: MIB / 2 });
  throttle.observe(101 * MIB, 100 * MIB, 1);
  expect(throttle).toMatchObject({ pauseMs: 5, batchBytes: 16_384, valueBytes: 65_536 });
});

test("a server that slows down gets pauses, but a distant one does not", () => {
  const throttle = new SourceThrottle();
  const pauses = [100, 120, 400, 20_000, 110].map((latencyMs) => {
    throttle.observe(MIB, 0, latencyMs);
    return throttle.pauseMs;
  });
  expect(pauses).toEqual([0, 0, 800, 2_000, 0]);
});
