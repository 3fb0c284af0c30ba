/** Interfaces for work at the end of a turn of the event loop: flushing replies, resuming connections. */

/** Deferred work that continues at the end of the event-loop turn. */
export interface Resumable {
  resume(): void;
}

/** A connection with output to send at the end of the event-loop turn. */
export interface Flushable {
  flush(): void;
}

export interface TurnEnd {
  /** Monotonic time in ms. */
  nowMs(): number;
  /** Resumes `waiting` at the end of the turn. Work marked `isLight` has little to do, and goes first. */
  later(waiting: Resumable, isLight?: boolean): void;
}
