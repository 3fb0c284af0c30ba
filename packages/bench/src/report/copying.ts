/** Formats the report on how fast partitions move to a new member. */
import type { Copying } from "../runs/run-copying.ts";
import { machineLine } from "../rounds/machine.ts";
import { median } from "../rounds/statistics.ts";
import { grouped } from "./markdown.ts";

const MB = 1e6;
const TB = 1e12;
/** With three replicas on four members, each member holds three quarters of all keys. */
const SHARE = 0.75;

export function copyingText({ at, machine, keys, valueBytes, seconds, cpuSeconds }: Copying): string {
  const bytes = keys * valueBytes * SHARE;
  const perSecond = bytes / median(seconds);
  const all = seconds.map((each) => each.toFixed(1)).join(", ");
  const newcomer = median(cpuSeconds.map((each) => each.newcomer)).toFixed(1);
  const others = median(cpuSeconds.map((each) => each.others)).toFixed(1);
  const hours = TB / perSecond / 3600;
  return [
    `${at.slice(0, 10)}; ${machineLine(machine)}.`,
    `A fourth member joins three idle ones that have ${grouped(keys)} keys of ${grouped(valueBytes)} bytes. It has its share, ${grouped(bytes / MB)} MB, after ${all} s: ${grouped(perSecond / MB)} MB a second, or ${hours.toFixed(1)} hours for a terabyte.`,
    `Meanwhile the new member used ${newcomer} s of CPU, its start included, and the others ${others} s together.`,
    "",
  ].join("\n\n");
}
