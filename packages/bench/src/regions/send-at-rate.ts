/** An open loop for requests that are sent through a client library. */
import { setTimeout as pause } from "node:timers/promises";

/**
 * Calls `send` at a constant rate, whether or not its earlier calls have finished, and waits for all.
 * `send` gets the number of the request and the time at which it was due, and must not reject.
 */
export async function sendAtRate(
  perSecond: number,
  seconds: number,
  send: (index: number, dueMs: number) => Promise<void>,
): Promise<void> {
  const startMs = performance.now();
  const requests: Promise<void>[] = [];
  for (let index = 0; index < Math.floor(perSecond * seconds); index++) {
    const dueMs = startMs + (1000 * index) / perSecond;
    while (performance.now() < dueMs) await pause(dueMs - performance.now());
    requests.push(send(index, dueMs));
  }
  await Promise.all(requests);
}
