import { Timer } from "./timer-wheel.ts";

export class CallbackTimer extends Timer {
  readonly #callback: (nowMs: number) => void;

  constructor(callback: (nowMs: number) => void) {
    super();
    this.#callback = callback;
  }

  override onTimer(nowMs: number): void {
    this.#callback(nowMs);
  }
}
