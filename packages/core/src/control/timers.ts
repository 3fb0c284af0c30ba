/**
 * Multiplexes all timers of a member onto the host's single alarm. A pending alarm is only ever moved
 * earlier, since a needless wake-up costs just one look at the timer wheel.
 */
import { Timer, TimerWheel } from "../base/timer-wheel.ts";
import type { Alarm, Clock } from "../ports/clock.ts";
import { type Task, wait } from "../base/task.ts";

export class Timers {
  readonly #clock: Clock;
  readonly #alarm: Alarm;
  readonly #wheel: TimerWheel;
  /** When the alarm will ring, in `monoMs`; Infinity when it is not set. */
  #alarmMs = Infinity;
  #firing = false;

  constructor(clock: Clock, alarm: Alarm) {
    this.#clock = clock;
    this.#alarm = alarm;
    this.#wheel = new TimerWheel(clock.monoMs());
  }

  nowMs(): number {
    return this.#clock.monoMs();
  }

  at(timer: Timer, dueMs: number): void {
    this.#wheel.schedule(timer, dueMs);
    if (!this.#firing && dueMs < this.#alarmMs) this.#wakeAt(dueMs);
  }

  after(timer: Timer, delayMs: number): void {
    this.at(timer, this.#clock.monoMs() + delayMs);
  }

  cancel(timer: Timer): void {
    this.#wheel.cancel(timer);
  }

  /** Fires the due timers and sets the alarm for the next one. Called when the alarm rings or is overdue. */
  onAlarm(): void {
    this.#alarmMs = Infinity;
    this.#firing = true;
    this.#wheel.advance(this.#clock.monoMs());
    this.#firing = false;
    const nextMs = this.#wheel.nextDueMs();
    if (nextMs < Infinity) this.#wakeAt(nextMs);
  }

  #wakeAt(dueMs: number): void {
    this.#alarmMs = dueMs;
    this.#alarm.wakeAt(dueMs);
  }
}

/** Calls `ended` once: after `ms`, or earlier on request. */
export class Delay extends Timer {
  readonly #timers: Timers;
  #ended: (() => void) | null;

  constructor(timers: Timers, ms: number, ended: () => void) {
    super();
    this.#timers = timers;
    this.#ended = ended;
    timers.after(this, ms);
  }

  endNow(): void {
    const ended = this.#ended;
    this.#ended = null;
    this.#timers.cancel(this);
    ended?.();
  }

  override onTimer(): void {
    this.endNow();
  }
}

/** Lets a task wait for `ms`. */
export function sleep(timers: Timers, ms: number): Task {
  return wait((resume) => void new Delay(timers, ms, resume));
}
