import { expect, test } from "vitest";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import { BatchSize } from "./batch-size.ts";

test.each([
  ["grows after a fast batch", 3_000, 2, 300],
  ["assumes the minimum rate after a stalled batch", 900_000, 2, 30],
  ["ignores a canceled batch", 3_000, 1, 30],
])("the batch size %s", (_, tookMs, replica, next) => {
  const size = new BatchSize(DEFAULT_LIMITS, () => DEFAULT_LIMITS.minRecoveryBytesPerSec);
  const move = { member: 2, position: 0, stage: "copying" } as const;
  const batch = Array.from({ length: size.partitions(0) }, () => ({ replicas: [1], fallbacks: [], move }));
  size.observe(batch, 0);
  size.observe(
    batch.map(() => ({ replicas: [replica], fallbacks: [] })),
    tookMs,
  );
  expect([size.partitions(0), size.partitions(15_000)]).toEqual([next, 10 * next]);
});
