/** A few seeds of the stress scenario for streaming. `npm run sim -- --scenario streaming` runs more. */
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import { streamingScenario } from "../scenarios/streaming.ts";

test.each([
  ["a recovery", 0],
  ["a join", 1],
  ["a leave", 2],
  ["a new region", 3],
])("%s ends with equal replicas despite faults in the middle of its streams", (_copy, seed) => {
  expect(streamingScenario(seed, core)).toEqual([]);
});
