/**
 * Merges the pages of background work in *pieces* of about a millisecond, one in each iteration of the event
 * loop, so that requests are served between them. Pages thus stay as large as the network needs them. Small
 * ones are merged immediately.
 *
 * Merging a whole page would block the event loop for tens of milliseconds.
 */
import { Timer } from "../../base/timer-wheel.ts";
import type { Timers } from "../../control/timers.ts";
import type { Row, Storage } from "../../ports/storage.ts";

/** Work is counted in bytes. A row costs as much as this many bytes, in addition to its own size. */
const ROW_COST = 2_048;
const PIECE_COST = 128 * 1024;
/** After a pause of this length, earlier work no longer counts as part of this event-loop iteration. */
const PAUSE_MS = 1;
/** While the engine is behind, a piece is still merged this often, so that clients cannot stop repairs. */
const BEHIND_PIECE_MS = 250;
const BEHIND_POLL_MS = 5;

interface QueuedPage {
  readonly rows: readonly Row[];
  /** The index of the first row that is in no piece yet. */
  next: number;
  readonly merge: (first: number, end: number) => void;
}

export class MergeQueue extends Timer {
  readonly #timers: Timers;
  readonly #storage: Pick<Storage, "isEngineBehind">;
  readonly #pages: QueuedPage[] = [];
  /** The cost of the last event-loop iteration that merged rows, and the time at which it did. */
  #spent = 0;
  #spentMs = -Infinity;
  #isMerging = false;

  constructor(timers: Timers, storage: Pick<Storage, "isEngineBehind">) {
    super();
    this.#timers = timers;
    this.#storage = storage;
  }

  /**
   * Calls `merge` for each piece of `rows` in order. Anything may have changed between two pieces.
   * `ended` runs once, possibly before this returns, with the results of all rows.
   */
  add<Result, Item extends Row = Row>(
    rows: readonly Item[],
    merge: (piece: readonly Item[], merged: (results: readonly Result[]) => void) => void,
    ended: (results: Result[]) => void,
  ): void {
    if (rows.length === 0) return ended([]);
    const all = new Array<Result>(rows.length);
    let waiting = rows.length;
    const mergePiece = (first: number, end: number): void =>
      merge(rows.slice(first, end), (results) => {
        for (const [i, result] of results.entries()) all[first + i] = result;
        waiting -= end - first;
        if (waiting === 0) ended(all);
      });
    this.#pages.push({ rows, next: 0, merge: mergePiece });
    if (!this.scheduled && !this.#isMerging) this.#run(false);
  }

  override onTimer(): void {
    this.#run(true);
  }

  #run(isNewIteration: boolean): void {
    const pausedMs = this.#timers.nowMs() - this.#spentMs;
    if (this.#storage.isEngineBehind === true && pausedMs < (BEHIND_PIECE_MS * this.#spent) / PIECE_COST)
      return this.#timers.after(this, BEHIND_POLL_MS);
    if (isNewIteration || pausedMs >= PAUSE_MS) this.#spent = 0;
    this.#isMerging = true;
    for (let page = this.#pages[0]; page !== undefined && this.#spent < PIECE_COST; page = this.#pages[0]) {
      const { rows, next: first } = page;
      for (let row = rows[first]; row !== undefined && this.#spent < PIECE_COST; row = rows[++page.next])
        this.#spent += ROW_COST + row.key.length + row.value.length;
      if (page.next === rows.length) this.#pages.shift();
      page.merge(first, page.next);
    }
    this.#isMerging = false;
    this.#spentMs = this.#timers.nowMs();
    if (this.#pages.length > 0) this.#timers.after(this, 0);
  }
}
