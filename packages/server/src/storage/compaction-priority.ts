/**
 * Lowers the priority of RocksDB's compaction threads (`rocksdb:low`), so that requests come first. Linux has priorities per thread
 * (setpriority(2)). RocksDB's own `LowerThreadPoolCPUPriority` is not available in its Node library.
 */
import { readdirSync, readFileSync } from "node:fs";
import { constants, getPriority, setPriority } from "node:os";

const TASKS = "/proc/self/task";
const COMPACTING = /^rocksdb:low/;
/** Added to the process's nice value. A compaction thread then gets about a tenth of a contended core, and all of an idle one. */
const NICE_INCREMENT = 10;

/** Returns the number of compaction threads found. On systems without `/proc/self/task`, returns 0 and changes nothing. */
export function lowerCompactionPriority(): number {
  const threads = compactingThreads();
  for (const thread of threads) lowerThreadPriority(thread);
  return threads.length;
}

/** Gives a thread, by default the calling one, the priority of compactions. Does nothing except on Linux. */
export function lowerThreadPriority(thread = 0): void {
  if (process.platform !== "linux") return;
  try {
    setPriority(thread, Math.min(constants.priority.PRIORITY_LOW, getPriority() + NICE_INCREMENT));
  } catch {
    // Best effort: the thread has exited, or a system policy forbids the change.
  }
}

function compactingThreads(): number[] {
  try {
    return readdirSync(TASKS).map(Number).filter(isCompacting);
  } catch {
    return [];
  }
}

function isCompacting(thread: number): boolean {
  try {
    return COMPACTING.test(readFileSync(`${TASKS}/${thread}/comm`, "utf8"));
  } catch {
    return false;
  }
}
