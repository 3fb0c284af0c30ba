/** Finds and kills processes of this machine, using /proc. */
import { readdirSync, readFileSync } from "node:fs";

/** Returns "" if the process has exited. */
export function commandLineOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "utf8").replaceAll("\0", " ");
  } catch {
    return "";
  }
}

/** The pids of all processes whose command line contains `directory`. */
export function processesOf(directory: string): number[] {
  const pids = readdirSync("/proc").map(Number);
  return pids.filter((pid) => pid > 0 && commandLineOf(pid).includes(directory));
}

export function killNow(pid: number): void {
  try {
    process.kill(pid, "SIGKILL");
  } catch {
    // The process has already exited.
  }
}
