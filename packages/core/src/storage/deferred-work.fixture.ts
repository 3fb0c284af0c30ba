/** A queue of I/O completions that a test runs one by one, so that it can simulate a crash between any two. */
import type { Defer } from "./memory/memory-engine.ts";

export class DeferredWork {
  #waiting: (() => void)[] = [];

  readonly defer: Defer = (_operation, _bytes, deliver) => {
    this.#waiting.push(deliver);
  };

  get size(): number {
    return this.#waiting.length;
  }

  /** Runs the completion at `index`, the oldest by default. Returns false if there is none. */
  step(index = 0): boolean {
    const [deliver] = this.#waiting.splice(index, 1);
    if (deliver === undefined) return false;
    deliver();
    return true;
  }

  /** Runs completions until the queue is empty. */
  drain(): void {
    while (this.step());
  }
}
