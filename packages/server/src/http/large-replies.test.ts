import { setImmediate as nextIteration } from "node:timers/promises";
import { expect, test } from "vitest";
import { MemoryBudget } from "../admission/memory.ts";
import { queueLargeReply } from "./large-replies.ts";

const MIB = 1024 * 1024;

test("large replies are passed on in order, a few in each iteration, and are charged while they wait", async () => {
  const reading = new MemoryBudget(MIB);
  const resumed: number[] = [];
  for (const index of [0, 1, 2, 3, 4]) queueLargeReply(MIB, reading, () => resumed.push(index));
  expect([resumed, reading.bytes]).toEqual([[], 5 * MIB]);
  await nextIteration();
  expect([resumed, reading.bytes]).toEqual([[0, 1], 3 * MIB]);
  await nextIteration();
  await nextIteration();
  expect([resumed, reading.bytes]).toEqual([[0, 1, 2, 3, 4], 0]);
});
