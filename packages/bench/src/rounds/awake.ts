/** A system that uses much CPU when idle is paused while others are measured. */
import { pause } from "../processes/pause.ts";
import type { System } from "../systems/system.ts";

/** Before a load, for overdue timers; after it, for the slowest replica. */
const SETTLE_MS = 1_000;

export function putToSleep({ isRestless, processes }: System): void {
  if (isRestless === true) for (const server of processes) server.signal("SIGSTOP");
}

export async function whileAwake<T>(system: System, use: () => Promise<T>): Promise<T> {
  if (system.isRestless !== true) return use();
  for (const server of system.processes) server.signal("SIGCONT");
  await pause(SETTLE_MS);
  try {
    return await use();
  } finally {
    await pause(SETTLE_MS);
    putToSleep(system);
  }
}
