/** Limits how often one iteration is extended, so that a flood of connections cannot hold up requests. */
export const EXTENSIONS_MAX = 32;
/** The kernel's queue of connections. A busy member must work through it before their clients give up. */
export const LISTEN_BACKLOG = 4 * EXTENSIONS_MAX;

export type Iteration = Pick<IterationScheduler, "add" | "arm" | "onAccepted">;

/**
 * Batches work at the end of each event-loop iteration. After all pending input has reached the member,
 * one group commit and one write per socket serve all of it.
 */
export class IterationScheduler {
  readonly #steps: (() => void)[] = [];
  readonly #onFailure: (error: unknown) => void;
  #armed = false;
  #failed = false;
  #hasAccepted = false;
  #extensions = 0;
  readonly #run = (): void => {
    const isExtended = this.#hasAccepted && this.#extensions < EXTENSIONS_MAX;
    this.#hasAccepted = false;
    this.#extensions = isExtended ? this.#extensions + 1 : 0;
    if (isExtended) {
      setImmediate(this.#run);
      return;
    }
    this.#armed = false;
    if (this.#failed) return;
    try {
      for (const step of this.#steps) step();
    } catch (error) {
      this.fail(error);
    }
  };

  /** `onFailure` gets core's first error. It must end the process, because core's state is then unsafe. */
  constructor(onFailure: (error: unknown) => void) {
    this.#onFailure = onFailure;
  }

  /** Registers an end-of-iteration step. Steps run in the order in which they were added. */
  add(step: () => void): void {
    this.#steps.push(step);
  }

  /** Schedules the steps to run once, after this iteration of the event loop has delivered its I/O. */
  arm(): void {
    if (this.#armed || this.#failed) return;
    this.#armed = true;
    setImmediate(this.#run);
  }

  /**
   * To be called for each accepted connection. Node accepts only one per poll, so the iteration is extended
   * by another poll, until no connection is waiting (`tls/tls-acceptor.ts`).
   */
  onAccepted(): void {
    this.#hasAccepted = true;
    this.arm();
  }

  /** Reports an error that core threw while handling an input. No step runs after that. */
  fail(error: unknown): void {
    if (this.#failed) return;
    this.#failed = true;
    this.#onFailure(error);
  }
}
