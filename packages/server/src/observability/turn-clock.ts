/** Reads the clock once per turn of the event loop. Readings never go back. */
export class TurnClock {
  readonly #read: () => number;
  #nowMs = 0;
  #fresh = false;

  /** `read`: a monotonic clock in ms. */
  constructor(read: () => number = () => performance.now()) {
    this.#read = read;
  }

  /** Returns this turn's cached clock reading, reading the clock if there is none yet. */
  nowMs(): number {
    if (!this.#fresh) this.refresh();
    return this.#nowMs;
  }

  /** Reads the clock again within a turn, for the start of new work. */
  refresh(): void {
    this.#nowMs = this.#read();
    this.#fresh = true;
  }

  /** Invalidates the cached reading. Called at the end of a turn, because time passes before the next. */
  forget(): void {
    this.#fresh = false;
  }
}
