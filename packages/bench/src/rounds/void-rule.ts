/** Declares a run void when the machine was doing other work: the control drifted, or other processes used the CPU. */
import { spread } from "./statistics.ts";

const DRIFT_MAX = 0.1;
/** The control says nothing about others who are busy all the time. */
const OTHERS_MAX = 0.05;

/** Why the run is void, or null. `controls`: operations per second of the control, in every round. */
export function voidReason(controls: readonly number[]): string | null {
  if (controls.length < 2) return "the control ran in fewer than two rounds";
  const drift = spread(controls);
  if (drift <= DRIFT_MAX) return null;
  return `the raw echo drifted by ${(100 * drift).toFixed(1)} % from round to round, and ${100 * DRIFT_MAX} % is the limit; run again when the machine is quiet`;
}

/** Why the run is void, or null. `share`: the part of the machine, 0 .. 1, that others used. */
export function othersFault(share: number): string | null {
  return share <= OTHERS_MAX
    ? null
    : `the machine was busy, so these figures do not count: other processes used ${(100 * share).toFixed(0)} % of the machine during the rounds, and ${100 * OTHERS_MAX} % is the limit`;
}
