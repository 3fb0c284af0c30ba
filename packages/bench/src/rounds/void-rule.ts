/** Declares a run void (its figures do not count) if the echo server's throughput drifted, or other processes used the CPU. */
import { spread } from "./statistics.ts";

const DRIFT_MAX = 0.1;
/** Limit on the CPU share of other processes. Checked separately, because a constant foreign load causes no drift. */
const OTHERS_MAX = 0.05;

/** Returns why the run is void, or null if it is valid. `controls` is the echo server's throughput in each round. */
export function voidReason(controls: readonly number[]): string | null {
  if (controls.length < 2) return "the control ran in fewer than two rounds";
  const drift = spread(controls);
  if (drift <= DRIFT_MAX) return null;
  return `the raw echo drifted by ${(100 * drift).toFixed(1)} % from round to round, and ${100 * DRIFT_MAX} % is the limit; run again when the machine is quiet`;
}

/** Returns why the run is void, or null if it is valid. `share` is the fraction of the CPU that other processes used. */
export function othersFault(share: number): string | null {
  return share <= OTHERS_MAX
    ? null
    : `the machine was busy, so these figures do not count: other processes used ${(100 * share).toFixed(0)} % of the machine during the rounds, and ${100 * OTHERS_MAX} % is the limit`;
}
