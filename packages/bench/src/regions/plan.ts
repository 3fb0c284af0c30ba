/** The messages between the benchmark of regions and its applications. */
import type { LatencySummary } from "../open-loop/latencies.ts";

export const POLICIES = ["siblings", "lww", "merge", "strong"] as const;
const COMMANDS = ["GET", "SET", "INCR"] as const;

/**
 * `INCR` is measured only under the default policy. Under `merge` and `strong`, it costs as much as `SET`.
 */
export function commandsOf(policy: Plan["policy"]): readonly Cell["command"][] {
  return COMMANDS.filter((command) => command !== "INCR" || policy === "siblings");
}

export interface Plan {
  readonly policy: (typeof POLICIES)[number];
  /** The rate of each command. */
  readonly perSecond: number;
  readonly seconds: number;
  /** The time until the first request, so that the regions take turns on the cores that they share. */
  readonly delayMs: number;
}

/** The latency of one command under one policy, for one region's clients, with failed requests. */
export interface Cell extends LatencySummary {
  readonly region: string;
  readonly policy: (typeof POLICIES)[number];
  readonly command: (typeof COMMANDS)[number];
  readonly failed: number;
}
