/**
 * Tells whether copying has made this member's client requests slower (design/repair.md#throttling). As in
 * LEDBAT (RFC 6817), the added delay counts: latencies are compared with a baseline, which is measured while
 * nothing is copied faster than at its floor. A cluster that is slow for another reason therefore raises its
 * baseline, and copying goes on.
 *
 * A coordinator cannot see how long a request has waited in its socket. So the lateness of a frequent timer
 * is tested in the same way.
 *
 * Clients count as slowed down if more than one request in a hundred takes longer than 5 ms and 1.5 times the
 * usual p99. A fixed target would stop the moves of an overloaded cluster, which needs its new member most.
 */
import { Timer } from "../base/timer-wheel.ts";
import type { ClientState } from "../model/member.ts";
import { LatencyTracker } from "./latency-tracker.ts";
import { CONTROL_MS } from "./throttle.ts";
import type { Timers } from "./timers.ts";

/** After this long without a request, a member has no clients. */
const IDLE_MS = 5_000;
/** The timer's interval. It runs only while the member coordinates a request in every control interval. */
const PROBE_MS = 10;
/** The baseline p99 covers the latest 1,000 to 2,000 samples, which are taken over at least ten seconds. */
const BASELINE_SAMPLES = 1_000;
const SAMPLES_PER_INTERVAL = 25;
/** A latency is high if it exceeds both `SLOWDOWN_MAX` times the baseline p99, and `SLOW_MS_MIN`. */
const SLOWDOWN_MAX = 1.5;
const SLOW_MS_MIN = 5;
const SLOW_SHARE = 0.01;
/** An alarm takes this many high latencies, and at least `PAUSE_MS` of them, to ignore one short pause. */
const EXCESS_MIN = 4;
const PAUSE_MS = 40;

/**
 * A cumulative sum (Page, "Continuous Inspection Schemes", 1954) of the high latencies beyond one in a
 * hundred. The p99 of a short window would raise so many false alarms that some member would always have one.
 */
class SlowdownTest {
  readonly #baseline = new LatencyTracker(0, BASELINE_SAMPLES, Infinity);
  #slowMs = SLOW_MS_MIN;
  #excess = 0;
  /** In the current interval: the latencies, the high ones, and the latencies per sample of the baseline. */
  #count = 0;
  #slowCount = 0;
  #sampleEvery = Infinity;

  add(ms: number): void {
    if (ms > this.#slowMs) this.#slowCount++;
    if (++this.#count % this.#sampleEvery === 0) this.#baseline.add(ms, 0);
  }

  /** Returns whether the interval raises an alarm. */
  endInterval(isCopying: boolean): boolean {
    const count = this.#count;
    this.#excess = Math.max(0, this.#excess + this.#slowCount - SLOW_SHARE * count);
    const isAlarm = this.#excess >= Math.max(EXCESS_MIN, (count * PAUSE_MS) / CONTROL_MS);
    if (isAlarm) this.#excess = 0;
    this.#slowMs = Math.max(SLOW_MS_MIN, SLOWDOWN_MAX * this.#baseline.p99Ms(0));
    this.#sampleEvery = isCopying ? Infinity : Math.max(1, Math.floor(count / SAMPLES_PER_INTERVAL));
    this.#count = this.#slowCount = 0;
    return isAlarm;
  }
}

export class ClientLatency extends Timer {
  readonly #timers: Timers;
  readonly #isCopying: () => boolean;
  readonly #requests = new SlowdownTest();
  /** Requests that wait for another region have their own baseline, which would hide a slowdown of others. */
  readonly #distantRequests = new SlowdownTest();
  readonly #eventLoop = new SlowdownTest();
  /** When this member last served a part of a request, and when it last coordinated one. */
  #activeMs = -Infinity;
  #coordinatedMs = -Infinity;
  #intervalEndMs = 0;
  #alarmMs = -Infinity;

  /** `isCopying` tells whether any member is copying faster than at its floor. */
  constructor(timers: Timers, isCopying: () => boolean) {
    super();
    this.#timers = timers;
    this.#isCopying = isCopying;
  }

  /** An alarm lasts for one control interval, so that it halves a rate once. */
  state(nowMs: number): ClientState {
    if (nowMs - this.#activeMs > IDLE_MS) return "none";
    return nowMs - this.#alarmMs < CONTROL_MS ? "slow" : "fast";
  }

  onActivity(nowMs: number): void {
    this.#activeMs = nowMs;
  }

  add(durationMs: number, nowMs: number, isDistant: boolean): void {
    this.#coordinatedMs = nowMs;
    (isDistant ? this.#distantRequests : this.#requests).add(durationMs);
    if (!this.scheduled) this.#timers.at(this, nowMs + PROBE_MS);
  }

  override onTimer(nowMs: number): void {
    // A stall counts for each probe that it has prevented, or it would weigh no more than a short delay.
    for (let ms = Math.min(IDLE_MS, nowMs - this.dueMs); ms >= 0; ms -= PROBE_MS) this.#eventLoop.add(ms);
    if (nowMs - this.#coordinatedMs < CONTROL_MS) this.#timers.at(this, nowMs + PROBE_MS);
    if (nowMs < this.#intervalEndMs) return;
    this.#intervalEndMs = nowMs + CONTROL_MS;
    const isCopying = this.#isCopying();
    for (const test of [this.#requests, this.#distantRequests, this.#eventLoop])
      if (test.endInterval(isCopying)) this.#alarmMs = nowMs;
  }
}
