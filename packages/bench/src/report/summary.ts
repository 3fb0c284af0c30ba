/** Summarizes the measurement windows of each row over all rounds. */
import type { Measured } from "../rounds/interleave.ts";
import { median, spread } from "../rounds/statistics.ts";

export interface RowSummary {
  readonly id: string;
  /** The guarantee that a reply gives, such as "2 of 3, fsynced". */
  readonly promise: string;
  /** Median over the rounds, as are the CPU and latency fields. */
  readonly perSecond: number;
  /** Variation of the throughput between rounds: (fastest − slowest) ÷ median. */
  readonly spread: number;
  readonly cpuUsPerOperation: number;
  readonly clientCpuUsPerOperation: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

export function summarise({ row, windows }: Measured): RowSummary {
  const rates = windows.map(({ perSecond }) => perSecond);
  return {
    id: row.id,
    promise: row.promise,
    perSecond: median(rates),
    spread: spread(rates),
    cpuUsPerOperation: median(windows.map(({ cpuUsPerOperation }) => cpuUsPerOperation)),
    clientCpuUsPerOperation: median(windows.map(({ clientCpuUsPerOperation }) => clientCpuUsPerOperation)),
    p50Ms: median(windows.map(({ p50Ms }) => p50Ms)),
    p99Ms: median(windows.map(({ p99Ms }) => p99Ms)),
  };
}
