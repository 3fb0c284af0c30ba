/**
 * Delivers the hints for one member or region. Uses a credit window, as in TCP slow start: each acknowledgement allows
 * one more hint in flight, and each failure halves the window and backs off with jitter. Each delivery waits for the
 * background budget.
 *
 * A record that is refused for its content says nothing about the target's health. Its hint is set aside (*stranded*)
 * and retried later.
 */
import { Timer } from "../base/timer-wheel.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { Limits } from "../config/limits.ts";
import type { BudgetWaiter, WorkClass } from "../control/budget.ts";
import type { MemberId } from "../model/member.ts";
import type { Random } from "../ports/random.ts";
import { type DeliveryParts, type DeliveryHandler, HintDelivery } from "./hint-delivery.ts";
import type { Hint, TargetHints } from "./hint-index.ts";

export interface HintSenderParts extends DeliveryParts {
  readonly limits: Limits;
  readonly random: Random;
}

/** The parts of delivery that differ between a target member and a target region. */
export interface HintRoute {
  /** The budget class for hints written before the target came back. Later writes use the class `hints`. */
  readonly backlogClass: WorkClass;
  /** Maximum number of deliveries in flight. */
  readonly inFlightMax: number;
  /** Delay in ms before a new hint is sent, if the credit window has room. With 0, the retry backoff is used instead. */
  readonly pauseMs: number;
  /** Whether the target, or any member of a target region, can be sent hints now. */
  isOpen(): boolean;
  /** Whether the target still needs this hint. */
  isNeeded(hint: Hint): boolean;
  /** The reachable replicas that can take this hint, best first. */
  receiversOf(hint: Hint): readonly MemberId[];
  /** Called when the target has the hint's record as of `revision`. For `atMajority` see `DeliveryHandler`. */
  onArrived(hint: Hint, revision: number, atMajority: boolean): void;
  /** Called when a delivery to `receiver` failed for a reason other than the record's content. */
  onRefused(receiver: MemberId): void;
}

/** After this many failed deliveries in a row, the target no longer counts as catching up. */
const FAILURES_MAX = 3;
/** Refusals caused by the record itself, such as a clock far ahead. Other hints may still get through. */
const REFUSALS: ReadonlySet<OutcomeCode> = new Set<OutcomeCode>(["INVALID", "CLOCK"]);
/** Interval at which stranded hints are retried. */
const AGAIN_MS = 60_000;
/** Maximum number of hints without a reachable receiver that one budget grant sets aside before yielding. */
const STRANDED_MAX = 100;
/**
 * A record that a client waits for goes to two replicas at once. Asking the second only when the first is late would
 * cost another round trip between regions.
 */
const URGENT_RECEIVERS = 2;

export class HintSender extends Timer implements DeliveryHandler, BudgetWaiter {
  readonly #parts: HintSenderParts;
  readonly #hints: TargetHints;
  readonly #route: HintRoute;
  readonly #delivered: (hint: Hint) => void;
  #credits = 1;
  readonly #underWay = new Map<Hint, HintDelivery>();
  /** Number of budget requests that have not been granted yet. */
  #asked = 0;
  /** Number of writes since the target came back for which no budget has been requested yet. */
  #recent = 0;
  #retryMs: number;
  /** True while sending is paused until the backoff timer fires. */
  #isResting = false;
  #isSending = false;
  #lastCode: OutcomeCode | "" = "";
  /** Number of failed deliveries in a row since the target came back. */
  #failures = 0;
  /** When stranded hints were last retried, or last found to be none. */
  #triedMs = 0;

  /** `delivered` is called when the target durably holds a hint's record, so that the hint can be removed. */
  constructor(parts: HintSenderParts, hints: TargetHints, route: HintRoute, delivered: (hint: Hint) => void) {
    super();
    this.#parts = parts;
    this.#hints = hints;
    this.#route = route;
    this.#delivered = delivered;
    this.#retryMs = parts.limits.hintRetryMsMin;
  }

  /** Outcome of the last delivery; empty before the first. */
  get lastCode(): OutcomeCode | "" {
    return this.#lastCode;
  }

  /** True if more hints remain than fit in flight at once, and deliveries are not failing repeatedly. */
  get isCatchingUp(): boolean {
    return this.#hints.deliverable > this.#route.inFlightMax && this.#failures < FAILURES_MAX;
  }

  /** Schedules delivery after a delay, by which new hints are stored. `isMore` is true if a new write adds a delivery. */
  wake(isMore: boolean): void {
    const { pauseMs } = this.#route;
    if (isMore) this.#recent++;
    if (pauseMs > 0 && !this.scheduled && this.#mayAsk()) this.#parts.timers.after(this, pauseMs);
    else if (this.#underWay.size + this.#asked === 0 && this.#hints.deliverable > 0) this.#rest();
  }

  /** Called when the target, or a member of a target region, is back. Resets the backoff and resumes after a short random delay. */
  hurry(): void {
    this.#hints.refloat();
    this.#recent = 0;
    this.#retryMs = this.#parts.limits.hintRetryMsMin;
    this.#isResting = false;
    this.#failures = 0;
    if (this.#hints.size > 0) this.#rest();
  }

  /** Retries stranded hints every `AGAIN_MS`. Must be called periodically. */
  look(): void {
    const { stranded } = this.#hints;
    const nowMs = this.#parts.timers.nowMs();
    if (stranded.size > 0 && nowMs - this.#triedMs < AGAIN_MS) return;
    this.#triedMs = nowMs;
    if (stranded.size === 0) return;
    this.#hints.refloat();
    this.wake(false);
  }

  isUnderWay(hint: Hint): boolean {
    return this.#underWay.has(hint);
  }

  /**
   * Sends a hint that a client waits for at once, bypassing the background budget. Replaces a background delivery in
   * flight, which depends on a single replica and on that replica's budget.
   */
  deliverNow(hint: Hint): void {
    if (hint.isForgotten || this.#hints.stranded.has(hint) || !this.#route.isOpen()) return;
    const underWay = this.#underWay.get(hint);
    if (underWay === undefined) this.#hints.queue.remove(hint);
    else if (underWay.isBackground) underWay.abandon();
    else return;
    this.#underWay.delete(hint);
    if (!this.#deliver(hint, null)) this.#hints.stranded.add(hint);
  }

  override onTimer(): void {
    this.#isResting = false;
    this.#send();
  }

  onDelivered(
    hint: Hint,
    revision: number,
    receiver: MemberId,
    code: OutcomeCode,
    atMajority: boolean,
  ): void {
    const { limits } = this.#parts;
    this.#underWay.delete(hint);
    this.#lastCode = code;
    const isRefused = REFUSALS.has(code);
    if (code === "OK") this.#route.onArrived(hint, revision, atMajority);
    else if (!isRefused) this.#route.onRefused(receiver);
    if (!hint.isForgotten) {
      const isLatest = revision === hint.revision;
      if (code === "OK" && isLatest) this.#delivered(hint);
      else if (isRefused && isLatest) this.#hints.stranded.add(hint);
      else this.#hints.queue.touch(hint);
    }
    if (code === "OK") {
      this.#credits = Math.min(this.#route.inFlightMax, this.#credits + 1);
      this.#retryMs = limits.hintRetryMsMin;
      this.#failures = 0;
      if (!this.#isResting) this.#send();
    } else if (isRefused) {
      if (!this.#isResting) this.#send();
    } else {
      this.#credits = Math.max(1, this.#credits >> 1);
      this.#failures++;
      this.#rest();
    }
  }

  #send(): void {
    if (this.#isSending) return;
    this.#isSending = true;
    while (!this.#isResting && this.#mayAsk()) {
      if (this.#route.isOpen()) {
        this.#asked++;
        const workClass = this.#recent > 0 ? "hints" : this.#route.backlogClass;
        this.#recent = Math.max(0, this.#recent - 1);
        this.#parts.budget.request(workClass, this);
      } else this.#rest();
    }
    this.#isSending = false;
  }

  onGranted(workClass: WorkClass): void {
    this.#asked--;
    // A delivery failed while this grant was pending. Skip it: budget is requested again after the backoff.
    if (this.#isResting) return;
    const { queue, stranded } = this.#hints;
    for (let i = 0; i < STRANDED_MAX; i++) {
      const hint = queue.oldest;
      if (hint === null) return;
      queue.remove(hint);
      if (this.#deliver(hint, workClass)) return;
      stranded.add(hint);
    }
    if (!this.scheduled) this.#parts.timers.after(this, 1);
  }

  /** Starts the delivery of a hint. Returns false if no reachable replica can take it. */
  #deliver(hint: Hint, workClass: WorkClass | null): boolean {
    if (!this.#route.isNeeded(hint)) {
      // The target no longer needs this record, so treat the hint as delivered.
      this.onDelivered(hint, hint.revision, 0, "OK", true);
      return true;
    }
    const receivers = this.#route.receiversOf(hint).slice(0, workClass === null ? URGENT_RECEIVERS : 1);
    if (receivers.length === 0) return false;
    const delivery = new HintDelivery(this.#parts, hint, receivers, workClass, this);
    this.#underWay.set(hint, delivery);
    delivery.start();
    return true;
  }

  #mayAsk(): boolean {
    const busy = this.#underWay.size + this.#asked;
    return busy < this.#credits && busy < this.#hints.deliverable;
  }

  /** Starts the backoff timer. Failures during a backoff do not extend it, because those deliveries were sent before it began. */
  #rest(): void {
    if (this.#isResting) return;
    this.#isResting = true;
    const { timers, random, limits } = this.#parts;
    timers.after(this, this.#retryMs * (0.5 + random.u32() / 0x1_0000_0000));
    this.#retryMs = Math.min(limits.hintRetryMsMax, 2 * this.#retryMs);
  }
}
