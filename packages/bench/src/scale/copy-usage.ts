/** Measures the CPU time and memory that members use during a copy. */
import { writeFileSync } from "node:fs";
import { cpuUsOf, eventLoopCpuUsOf, residentBytesOf } from "../processes/cpu-time.ts";

const SAMPLE_EVERY_MS = 200;

export interface Usage {
  /** The CPU time of the event loop threads. */
  readonly loopSeconds: number;
  /** The CPU time of all threads, including those that have exited. */
  readonly cpuSeconds: number;
  /** The highest resident set size of any one process. */
  readonly peakBytes: number;
}

/** Starts to measure the processes. The returned function stops, and returns their usage together. */
export function watchUsage(pids: readonly number[]): () => Usage {
  const read = (): Usage => ({
    loopSeconds: eventLoopCpuUsOf(pids) / 1e6,
    cpuSeconds: cpuUsOf(pids) / 1e6,
    peakBytes: Math.max(...pids.map((pid) => residentBytesOf(pid, "VmHWM"))),
  });
  // Writing 5 resets the peak resident set size.
  for (const pid of pids) writeFileSync(`/proc/${pid}/clear_refs`, "5");
  const first = read();
  let last = first;
  const sample = (): void => {
    try {
      const usage = read();
      if (!Number.isNaN(usage.peakBytes)) last = usage;
    } catch {
      // A member exits when it has left the cluster, so its last sample stands.
    }
  };
  const timer = setInterval(sample, SAMPLE_EVERY_MS).unref();
  return () => {
    clearInterval(timer);
    sample();
    return {
      loopSeconds: last.loopSeconds - first.loopSeconds,
      cpuSeconds: last.cpuSeconds - first.cpuSeconds,
      peakBytes: last.peakBytes,
    };
  };
}
