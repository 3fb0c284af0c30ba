/** Interfaces for work at the end of a turn of the event loop: flushing replies, resuming connections. */

/** Deferred work that goes on at the end of the turn. */
export interface Resumable {
  resume(): void;
}

/** Something with output to be sent at the end of the turn. */
export interface Flushable {
  flush(): void;
}

export interface TurnEnd {
  /** Monotonic. */
  nowMs(): number;
  /** `isLight`: it has little to do, and goes first. */
  later(waiting: Resumable, isLight?: boolean): void;
}
