/**
 * Passes large replies on to the HTTP routes, a few in each iteration of the event loop. A route needs
 * several times the size of a value to encode it as JSON, and no garbage is freed within an iteration. Dozens
 * of reads that finish together would therefore exceed the member's memory.
 */
import type { MemoryBudget } from "../admission/memory.ts";

const ITERATION_BYTES = 2 * 1024 * 1024;

/** The event loop is shared by all connections, so this queue is too. */
const queue: { readonly bytes: number; readonly reading: MemoryBudget; readonly resume: () => void }[] = [];

/** Calls `resume` later. Until then, `bytes` count against the budget `reading`, which delays new reads. */
export function queueLargeReply(bytes: number, reading: MemoryBudget, resume: () => void): void {
  reading.bytes += bytes;
  if (queue.push({ bytes, reading, resume }) === 1) setImmediate(resumeSome);
}

function resumeSome(): void {
  for (let resumedBytes = 0; resumedBytes < ITERATION_BYTES;) {
    const next = queue.shift();
    if (next === undefined) return;
    resumedBytes += next.bytes;
    next.reading.bytes -= next.bytes;
    next.resume();
  }
  if (queue.length > 0) setImmediate(resumeSome);
}
