/** Waits until background work of a server has ended, so that it does not affect the next measurement. */
import { pause } from "./pause.ts";

export interface RestOptions {
  /** Length of one CPU sampling interval. */
  readonly lookMs?: number;
  /** Maximum time to wait. After it, `untilAtRest` resolves even if the servers are still busy. */
  readonly mostMs?: number;
}

/** Servers count as idle below this fraction of one core. Heartbeats and timers use less. */
const REST_SHARE = 0.1;

/** Waits until the servers are idle for a whole sampling interval. `cpuUs` returns their total CPU time so far, in µs. */
export async function untilAtRest(
  cpuUs: () => number,
  { lookMs = 1_000, mostMs = 60_000 }: RestOptions = {},
): Promise<void> {
  const endMs = performance.now() + mostMs;
  for (let before = cpuUs(); performance.now() < endMs;) {
    const atMs = performance.now();
    await pause(lookMs);
    const now = cpuUs();
    if (now - before < REST_SHARE * 1000 * (performance.now() - atMs)) return;
    before = now;
  }
}
