/**
 * Delivers the hints for one member or region. Credit window, as in TCP slow start: each acknowledgement allows one more hint in
 * flight, each failure halves the window and backs off with jitter. Each delivery waits for the background budget.
 *
 * A record that is refused for what is in it says nothing about the target. It is set aside, and tried again later.
 */
import { Timer } from "../base/timer-wheel.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { Limits } from "../config/limits.ts";
import type { BudgetWaiter, Claim } from "../control/budget.ts";
import type { MemberId } from "../model/member.ts";
import type { Random } from "../ports/random.ts";
import { type DeliveryParts, type DeliveryHandler, HintDelivery } from "./hint-delivery.ts";
import type { Hint, TargetHints } from "./hint-index.ts";

export interface HintSenderParts extends DeliveryParts {
  readonly limits: Limits;
  readonly random: Random;
}

/** How hints reach their target. */
export interface HintRoute {
  /** For what was written before the target came back. Later writes count as hints. */
  readonly backlogClaim: Claim;
  /** So many are on their way at a time, at most. */
  readonly inFlightMax: number;
  /** What comes while there is room goes out after so long, ms; 0: after the first pause between two attempts. */
  readonly pauseMs: number;
  /** Whether a replica there can be reached. */
  isOpen(): boolean;
  /** Whether the target is to get it still. */
  isNeeded(hint: Hint): boolean;
  /** The reachable replicas that can take this hint, best first. */
  receiversOf(hint: Hint): readonly MemberId[];
  /** The receiver has what the hint was for at this revision; `isFirm` as for `DeliveryHandler`. */
  onArrived(hint: Hint, revision: number, isFirm: boolean): void;
  /** The receiver did not take what it was brought. */
  onRefused(receiver: MemberId): void;
}

/** So many in a row, and its target does not take what it is brought. */
const FAILURES_MAX = 3;
/** What is wrong is the record, such as a clock that is far ahead: others may arrive. */
const REFUSALS: ReadonlySet<OutcomeCode> = new Set<OutcomeCode>(["INVALID", "CLOCK"]);
/** What was set aside is tried again after so long. */
const AGAIN_MS = 60_000;
/** Of hints that nothing takes so many are passed over in one turn. */
const STRANDED_MAX = 100;
/**
 * A record that a client waits for goes to two replicas. To ask the second only when the first is late would cost another round
 * trip between regions.
 */
const URGENT_RECEIVERS = 2;

export class HintSender extends Timer implements DeliveryHandler, BudgetWaiter {
  readonly #parts: HintSenderParts;
  readonly #hints: TargetHints;
  readonly #route: HintRoute;
  readonly #delivered: (hint: Hint) => void;
  #credits = 1;
  readonly #underWay = new Map<Hint, HintDelivery>();
  /** Turns that are waited for. */
  #asked = 0;
  /** Writes since the target came back for which no turn has been asked. */
  #recent = 0;
  #retryMs: number;
  /** A failure waits for the timer. */
  #isResting = false;
  #isSending = false;
  #lastCode: OutcomeCode | "" = "";
  /** In a row, since the target came back. */
  #failures = 0;
  /** When there was last nothing to try again, or it was. */
  #triedMs = 0;

  /** `delivered`: the target holds it durably, so it may go. */
  constructor(parts: HintSenderParts, hints: TargetHints, route: HintRoute, delivered: (hint: Hint) => void) {
    super();
    this.#parts = parts;
    this.#hints = hints;
    this.#route = route;
    this.#delivered = delivered;
    this.#retryMs = parts.limits.hintRetryMsMin;
  }

  /** How the last delivery ended; empty before there was one. */
  get lastCode(): OutcomeCode | "" {
    return this.#lastCode;
  }

  /** There is more than can be under way at a time, and nothing says that it does not arrive. */
  get isCatchingUp(): boolean {
    return this.#hints.deliverable > this.#route.inFlightMax && this.#failures < FAILURES_MAX;
  }

  /** There are hints to deliver, once they are stored; `isMore`: one more than before. */
  wake(isMore: boolean): void {
    const { pauseMs } = this.#route;
    if (isMore) this.#recent++;
    if (pauseMs > 0 && !this.scheduled && this.#mayAsk()) this.#parts.timers.after(this, pauseMs);
    else if (this.#underWay.size + this.#asked === 0 && this.#hints.deliverable > 0) this.#rest();
  }

  /** The target is back, or a replica there: begin soon, after a random delay. */
  hurry(): void {
    this.#hints.refloat();
    this.#recent = 0;
    this.#retryMs = this.#parts.limits.hintRetryMsMin;
    this.#isResting = false;
    this.#failures = 0;
    if (this.#hints.size > 0) this.#rest();
  }

  /** Called now and then. */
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
   * A client waits for this hint, so it takes no turn of the background's. It replaces a background delivery that is under way,
   * which depends on one replica and on that replica's budget.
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

  onDelivered(hint: Hint, revision: number, receiver: MemberId, code: OutcomeCode, isFirm: boolean): void {
    const { limits } = this.#parts;
    this.#underWay.delete(hint);
    this.#lastCode = code;
    const isRefused = REFUSALS.has(code);
    if (code === "OK") this.#route.onArrived(hint, revision, isFirm);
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
        const claim = this.#recent > 0 ? "hints" : this.#route.backlogClaim;
        this.#recent = Math.max(0, this.#recent - 1);
        this.#parts.budget.request(claim, this);
      } else this.#rest();
    }
    this.#isSending = false;
  }

  onGranted(claim: Claim): void {
    this.#asked--;
    // A delivery failed meanwhile; the next one begins anew.
    if (this.#isResting) return;
    const { queue, stranded } = this.#hints;
    for (let i = 0; i < STRANDED_MAX; i++) {
      const hint = queue.oldest;
      if (hint === null) return;
      queue.remove(hint);
      if (this.#deliver(hint, claim)) return;
      stranded.add(hint);
    }
    if (!this.scheduled) this.#parts.timers.after(this, 1);
  }

  /** False: nothing takes it. */
  #deliver(hint: Hint, claim: Claim | null): boolean {
    if (!this.#route.isNeeded(hint)) {
      // What does not belong there any more is not missing there.
      this.onDelivered(hint, hint.revision, 0, "OK", true);
      return true;
    }
    const receivers = this.#route.receiversOf(hint).slice(0, claim === null ? URGENT_RECEIVERS : 1);
    if (receivers.length === 0) return false;
    const delivery = new HintDelivery(this.#parts, hint, receivers, claim, this);
    this.#underWay.set(hint, delivery);
    delivery.start();
    return true;
  }

  #mayAsk(): boolean {
    const busy = this.#underWay.size + this.#asked;
    return busy < this.#credits && busy < this.#hints.deliverable;
  }

  /** What else fails meanwhile was sent before. */
  #rest(): void {
    if (this.#isResting) return;
    this.#isResting = true;
    const { timers, random, limits } = this.#parts;
    timers.after(this, this.#retryMs * (0.5 + random.u32() / 0x1_0000_0000));
    this.#retryMs = Math.min(limits.hintRetryMsMax, 2 * this.#retryMs);
  }
}
