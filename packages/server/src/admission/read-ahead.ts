/**
 * Avoids a deadlock with clients that send a whole pipeline before they read any reply. The server stops reading a connection that
 * has many unsent replies, so such a client would block in its send forever. Therefore, when a client reads none of its replies,
 * its further requests are buffered in memory, and run once it reads. The `unfinished` budget bounds that buffer.
 */
import type { MemoryBudget } from "./budget.ts";

/**
 * A client that accepts no output for this long may be blocked in a send. Clients that do read still get backpressure:
 * this is the time that a slow link needs for one write to the socket.
 */
const STALL_MS = 200;

export interface PausedReader {
  /**
   * Monotonic time since which the client has accepted none of the output written to its socket. `Infinity` if no write is pending.
   */
  readonly stuckMs: number;
  /** Resumes reading from the socket, although the connection's commands cannot start yet. */
  resumeReading(): void;
}

export class ReadAhead {
  readonly #unfinished: MemoryBudget;
  readonly #nowMs: () => number;
  readonly #paused = new Set<PausedReader>();
  #timer: NodeJS.Timeout | null = null;

  constructor(unfinished: MemoryBudget, nowMs: () => number) {
    this.#unfinished = unfinished;
    this.#nowMs = nowMs;
  }

  /**
   * Whether to keep reading from a connection whose commands cannot start: its client is stalled, and the input budget has capacity.
   */
  admits(reader: PausedReader): boolean {
    return !this.#unfinished.isOver && this.#nowMs() - reader.stuckMs >= STALL_MS;
  }

  /** Starts checking a connection whose socket has been paused, to resume reading if its client stalls. */
  watch(reader: PausedReader): void {
    this.#paused.add(reader);
    this.#checkSoon();
  }

  /** Stops checking a connection, because its socket was resumed or closed. */
  remove(reader: PausedReader): void {
    this.#paused.delete(reader);
  }

  #check(): void {
    this.#timer = null;
    for (const reader of this.#paused) {
      if (!this.admits(reader)) continue;
      this.#paused.delete(reader);
      reader.resumeReading();
    }
    if (this.#paused.size > 0) this.#checkSoon();
  }

  #checkSoon(): void {
    if (this.#timer === null) this.#timer = setTimeout(() => this.#check(), STALL_MS).unref();
  }
}
