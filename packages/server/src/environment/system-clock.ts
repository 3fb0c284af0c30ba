/** Implements the `Clock` port with the machine's wall clock and monotonic clock. */
// Import `performance` explicitly: the global is a getter that costs as much as reading the clock.
import { performance } from "node:perf_hooks";
import type { Clock } from "@kvorum/core";

export const systemClock: Clock = {
  wallMs: () => Date.now(),
  monoMs: () => performance.now(),
};
