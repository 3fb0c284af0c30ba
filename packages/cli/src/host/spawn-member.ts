import { type ChildProcess, spawn } from "node:child_process";
import { memberEntry } from "@kvorum/server";

/** Starts a member as a child process with an IPC channel. `output` is a file descriptor for its log. */
export function spawnMember(words: readonly string[], output: number | "inherit"): ChildProcess {
  // The sizes of V8's young generation, the thread pool and the malloc arenas can only be set before a process starts.
  return spawn(process.execPath, ["--max-semi-space-size=32", memberEntry, ...words], {
    stdio: ["ignore", output, output, "ipc"],
    env: { UV_THREADPOOL_SIZE: "8", MALLOC_ARENA_MAX: "2", ...process.env },
  });
}
