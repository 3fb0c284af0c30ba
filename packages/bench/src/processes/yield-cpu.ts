/** Lowers a process's CPU priority so that it uses only spare CPU, as an approximation of running it on another machine. */
import { readdirSync } from "node:fs";
import { constants, setPriority } from "node:os";

/** Sets the priority of every thread, since Linux keeps one per thread. New threads inherit it from their creator. */
export function yieldCpu(pid: number): void {
  for (const thread of readdirSync(`/proc/${pid}/task`))
    setPriority(Number(thread), constants.priority.PRIORITY_LOW);
}
