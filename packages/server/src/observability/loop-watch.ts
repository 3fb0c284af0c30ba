/** Measures the delay of the event loop with a timer. Long delays are counted and logged. */
import type { Events } from "@kvorum/core";
import { FixedHistogram, type BucketCounts } from "./fixed-histogram.ts";
import { EventThrottle } from "./event-throttle.ts";

/** Each wake-up costs about 0.1 ms of CPU time, so a faster timer would burden an idle member. */
const EVERY_MS = 100;
/** Event loop delay that counts as a stall: half of the `suspectAfterMs` by which peers judge silence. */
const STALL_MS = 300;

export class LoopWatch {
  readonly #events: Events;
  readonly #read: () => number;
  readonly #delays = new FixedHistogram(1);
  readonly #throttle = new EventThrottle();
  readonly #timer: NodeJS.Timeout;
  #dueMs: number;
  #stalls = 0;

  /** `read`: a monotonic clock in ms. */
  constructor(events: Events, read: () => number = () => performance.now()) {
    this.#events = events;
    this.#read = read;
    this.#dueMs = read() + EVERY_MS;
    this.#timer = setInterval(() => this.check(), EVERY_MS).unref();
  }

  /** Histogram of the timer's delays since the start. */
  get delays(): BucketCounts {
    return this.#delays.read(0);
  }

  /** Number of times that the timer was late by `STALL_MS` or more. */
  get stalls(): number {
    return this.#stalls;
  }

  check(): void {
    const nowMs = this.#read();
    const lateMs = nowMs - this.#dueMs;
    this.#dueMs = nowMs + EVERY_MS;
    this.#delays.add(0, lateMs);
    if (lateMs < STALL_MS) return;
    this.#stalls++;
    const others = this.#throttle.admit(nowMs);
    if (others === null) return;
    const text = `the event loop was blocked for ${Math.round(lateMs)} ms: the process was paused, the machine is overloaded, or one request took too long`;
    this.#events.event("warn", "loop-stalled", text, { lateMs: Math.round(lateMs), others });
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}
