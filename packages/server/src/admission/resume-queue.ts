/**
 * Work that goes on at the end of a turn, in the order in which it came. Light connections go first: behind 200 heavy ones,
 * a command that had to wait for its key would wait for 100 ms more.
 */
import type { Resumable } from "./turn-end.ts";
import type { TurnShares } from "./turn-shares.ts";

export class ResumeQueue {
  readonly #shares: TurnShares;
  readonly #light: Resumable[] = [];
  readonly #heavy: Resumable[] = [];

  constructor(shares: TurnShares) {
    this.#shares = shares;
  }

  add(waiting: Resumable, isLight: boolean): void {
    (isLight ? this.#light : this.#heavy).push(waiting);
  }

  /** Resumes work until the turn is long, and one of each kind at least. False: there was none. */
  resumeSome(): boolean {
    const light = this.#light.length;
    const heavy = this.#heavy.length;
    this.#shares.isCrowded = light + heavy > 1;
    if (light > 0) this.#resume(this.#light, light);
    if (heavy > 0) this.#resume(this.#heavy, heavy);
    return light + heavy > 0;
  }

  /** What is added meanwhile waits for the next turn. */
  #resume(queue: Resumable[], count: number): void {
    let resumed = 0;
    do queue[resumed++]?.resume();
    while (resumed < count && !this.#shares.isLong());
    queue.splice(0, resumed);
  }
}
