/** The machine's clocks behind the Clock port. */
// The global of this name is a getter, which costs as much as reading the clock.
import { performance } from "node:perf_hooks";
import type { Clock } from "@kvorum/core";

export const systemClock: Clock = {
  wallMs: () => Date.now(),
  monoMs: () => performance.now(),
};
