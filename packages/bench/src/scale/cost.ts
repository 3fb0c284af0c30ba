/** The costs that the parts of `npm run bench -- scale` report, and their shared sizes and loads. */
import type { DriverLoad } from "../open-loop/plan.ts";
import type { Ground } from "../systems/system.ts";
import { filledRow, keyName } from "./filled-rows.ts";

/** A measured cost, which is a line of the table. `perTerabyte` is the cost for a member with that many terabytes; null if the size does not matter. */
export interface Cost {
  readonly what: string;
  readonly size: string;
  readonly measured: string;
  readonly perTerabyte: ((terabytes: number) => string) | null;
}

/** `share` scales the number of keys down, for a quick run. `report` gets each cost as soon as it is known. */
export type Part = (ground: Ground, share: number, report: (cost: Cost) => void) => Promise<void>;

export const [KB, MB, GB, TB] = [1e3, 1e6, 1e9, 1e12];
export const PER_SECOND = 500;

export function rowBytes(valueBytes: number): number {
  const { key, record } = filledRow(keyName(0), 0, new Uint8Array(valueBytes));
  return key.length + record.length;
}

export function loadOf(keys: number, valueBytes: number, mix: DriverLoad["mix"] = "50/50"): DriverLoad {
  return { keys, valueBytes, distribution: "uniform", mix };
}

/** Extrapolates the time for `bytes` in proportion. */
export function hoursFrom(seconds: number, bytes: number): Cost["perTerabyte"] {
  return (terabytes) => `${((seconds * terabytes * TB) / bytes / 3600).toFixed(1)} h`;
}
