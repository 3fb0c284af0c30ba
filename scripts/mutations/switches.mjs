// The functions that instrumented code calls (`mutations.mjs`). Each returns the original value unless its
// mutation is switched on.

/** @type {Record<string, (a: number, b: number) => unknown>} */
const OPERATORS = {
  "<": (a, b) => a < b,
  "<=": (a, b) => a <= b,
  ">": (a, b) => a > b,
  ">=": (a, b) => a >= b,
  "+": (a, b) => a + b,
  "-": (a, b) => a - b,
  "*": (a, b) => a * b,
  "/": (a, b) => a / b,
};

export class Switches {
  /** The index of the mutation that is switched on, or -1. */
  active = -1;
  /** The mutations that would have changed a value. @type {Set<number>} */
  reached = new Set();
  steps = 0;
  stepsMax = Infinity;
  /** @type {(() => void)[]} */
  #early = [];

  step() {
    if (++this.steps > this.stepsMax) throw new Error("the mutation causes an endless loop");
  }

  /** @param {number} index @param {unknown} mutated @param {unknown} original */
  value(index, mutated, original) {
    if (mutated !== original) this.reached.add(index);
    return index === this.active ? mutated : original;
  }

  /** @param {number} index @param {boolean} mutated @param {unknown} original */
  condition(index, mutated, original) {
    return Boolean(original) === mutated ? original : this.value(index, mutated, original);
  }

  /**
   * @param {number} index
   * @param {string} original
   * @param {string} mutated
   * @param {number} a
   * @param {number} b
   */
  operator(index, original, mutated, a, b) {
    // Dividing a bigint by zero would throw, even while the mutation is switched off.
    const other = mutated === "/" && String(b) === "0" ? Infinity : OPERATORS[mutated]?.(a, b);
    return this.value(index, other, OPERATORS[original]?.(a, b));
  }

  /**
   * Keeps the callback of a write for `callEarly`.
   * @param {number} index
   * @param {(() => void) | { onDurable(): void }} callback
   */
  callback(index, callback) {
    if (this.value(index, true, false) === false) return callback;
    this.#early.push(typeof callback === "function" ? callback : () => callback.onDurable());
    return Object.assign(() => undefined, { onDurable: () => undefined });
  }

  /** Calls back as soon as the write has been queued. @param {number} index @param {unknown} result */
  callEarly(index, result) {
    if (index === this.active) this.#early.pop()?.();
    return result;
  }
}
