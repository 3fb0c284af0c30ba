import { DEFAULT_LIMITS, VALUE_BYTES_CEILING } from "@kvorum/core";
import { expect, test } from "vitest";
import { respLimits } from "./limits.ts";
import { MEMORY_BYTES, cacheLimitsOf, clientBuffersOf, engineSizesOf, memoryWarning } from "./memory.ts";

const GIB = 2 ** 30;

test("the default memory size yields core's default cache sizes", () => {
  expect(DEFAULT_LIMITS).toMatchObject(cacheLimitsOf(MEMORY_BYTES.default));
});

test.each([0.5, 0.6, 0.75, 1, 2, 4, 1_024])("with %d GiB, full caches and buffers leave 240 MiB", (gib) => {
  const memoryBytes = Math.floor(gib * GIB);
  const { contextCacheEntriesMax, ...caches } = cacheLimitsOf(memoryBytes);
  const budgets = [
    ...Object.values(caches),
    ...Object.values(clientBuffersOf(memoryBytes)),
    128 * contextCacheEntriesMax,
    2 * engineSizesOf(memoryBytes).writeBufferBytes,
  ];
  expect(budgets.reduce((left, bytes) => left - bytes, memoryBytes)).toBeGreaterThanOrEqual(240 * 2 ** 20);
});

test("the smallest client buffers fit the largest value", () => {
  const limits = { ...DEFAULT_LIMITS, maxValueBytes: VALUE_BYTES_CEILING };
  expect(() => respLimits(limits, clientBuffersOf(MEMORY_BYTES.min))).not.toThrow();
});

test.each([
  [0.5, 8, 16, 2],
  [1, 1, 32, 2],
  [16, 32, 64, 6],
  [64, 4, 64, 4],
  [1_024, 64, 64, 8],
])(
  "%d GiB and %d cores give write buffers of %d MiB and %d threads",
  (gib, cores, bufferMib, backgroundJobs) => {
    expect(engineSizesOf(gib * GIB, cores)).toMatchObject({
      writeBufferBytes: bufferMib * 2 ** 20,
      backgroundJobs,
    });
  },
);

test("the key counts are charged to memoryBytes", () => {
  expect(memoryWarning({ records: 0, memoryBytes: GIB / 2 }, 0, GIB, Infinity)).toMatch(/use about 512 MiB/);
});

test("configuring the recommended amount of memory clears the warning", () => {
  const warningAt = (memoryBytes: number) =>
    memoryWarning({ records: 2.8e9, memoryBytes: 0 }, 1e12, memoryBytes, Infinity);
  const advised = Number(/set memoryBytes to (\d+)/.exec(warningAt(GIB) ?? "")?.[1]);
  expect([advised / GIB, warningAt(advised)]).toEqual([23, null]);
});

test("memoryBytes above the limit of the machine or cgroup is reported", () => {
  const empty = { records: 0, memoryBytes: 0 };
  expect(memoryWarning(empty, 0, 2 * GIB, GIB)).toMatch(/for 2048 MiB \(memoryBytes\), but .* only 1024 MiB/);
  expect(memoryWarning(empty, 0, GIB, GIB)).toBeNull();
});
