/** Lets a process use only idle CPU time, as an approximation of running it on another machine. */
import { execFileSync } from "node:child_process";

/** Gives every thread the scheduling policy `SCHED_IDLE`. New threads and child processes inherit it. */
export function yieldCpu(pid: number): void {
  execFileSync("chrt", ["--all-tasks", "--idle", "--pid", "0", String(pid)]);
}
