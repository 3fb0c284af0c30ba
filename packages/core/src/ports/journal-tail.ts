/** The journal as a log of changes, which backups and feeds read behind the writer (ADR 71). */
import type { Bytes } from "../base/bytes.ts";

/** An instant by both clocks of a member. `stamp`, the hybrid clock, orders events. `ms`, the expiry clock, is the time for people. */
export interface Moment {
  readonly stamp: number;
  readonly ms: number;
}

/** The place in a journal just after `round`. `segment` and `offset` say where that round ends, which saves an index. */
export interface JournalPlace {
  readonly round: number;
  readonly segment: number;
  readonly offset: number;
}

export interface TailVisitor {
  /** Called before the entries of a round, with the moment at which its write began. */
  onRound(moment: Moment): void;
  /** Called for each put and, with a null value, each removal of a key. Entries that were appended as copies are left out. */
  onEntry(key: Bytes, value: Bytes | null): void;
}

/** The place after the rounds that were read. `lost`: the next round is gone or unreadable for good. `busy`: try again later. */
export type TailOutcome = JournalPlace | "lost" | "busy";

export interface JournalTail {
  /** The place after the last synced round. Later rounds are never read: after a power cut, other rounds get their numbers. */
  readonly end: JournalPlace;
  /** From now on, each round carries the moment that `now` returns. */
  setClock(now: () => Moment): void;
  /** Keeps the segments that have rounds after `round` as long as all full segments together have at most `bytesMax`. */
  keep(round: number, bytesMax: number): void;
  /** Syncs the rounds that nobody has asked to sync, so that they can be read. */
  sync(): void;
  /**
   * Reads the rounds after `from`: about `bytesMax` of them, but at least one if there is any. `ended` runs once, possibly before
   * this returns.
   */
  read(
    from: JournalPlace,
    bytesMax: number,
    visitor: TailVisitor,
    ended: (outcome: TailOutcome) => void,
  ): void;
}
