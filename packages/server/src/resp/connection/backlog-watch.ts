/** Measures the backlog of one connection, and decides whether to shed its excess load (ADR 92). */
import { SendPattern } from "../../admission/send-pattern.ts";
import { BACKLOG_BYTES, INTERACTIVE_SHED_AFTER_MS } from "../../config/limits.ts";
import type { Input } from "./input.ts";
import type { Session } from "../../commands/session/session.ts";
import type { ReplyRing } from "./reply-ring.ts";

export class BacklogWatch {
  readonly pattern = new SendPattern();
  /** Whether the socket was paused after the last chunk while memory for input was tight. */
  isCapped = false;
  readonly #session: Session;
  readonly #input: Input;
  readonly #ring: ReplyRing;

  constructor(session: Session, input: Input, ring: ReplyRing) {
    this.#session = session;
    this.#input = input;
    this.#ring = ring;
  }

  /**
   * How long the backlog may grow before excess requests are rejected, or 0 if this client always waits. A client that has set a longer
   * timeout than the default is assumed to prefer waiting.
   */
  get graceMs(): number {
    const { frontend, user, defaults } = this.#session;
    const { member, limits } = frontend;
    const { workload } = user.account;
    if (workload === "batch" || defaults.timeoutMs > member.limits.requestTimeoutMs) return 0;
    if (workload === "interactive") return Math.min(limits.shedLoadAfterMs, INTERACTIVE_SHED_AFTER_MS);
    return this.pattern.isReader ? limits.shedLoadAfterMs : 0;
  }

  get isShedding(): boolean {
    return this.pattern.isOpenLoop && this.graceMs > 0;
  }

  /** Whether the backlog is more than a few commands. */
  get isLong(): boolean {
    return (
      this.#input.parser.unreadBytes > BACKLOG_BYTES ||
      this.#unanswered > this.#session.frontend.limits.iterationShareMax
    );
  }

  /** Number of requests that have arrived and have no reply yet, including those that wait to be parsed. */
  get #unanswered(): number {
    return this.#input.unparsed + this.#ring.length;
  }

  /** Takes every chunk before the parser does. `isDrained` says that no earlier input is waiting. */
  onInput(nowMs: number, isDrained: boolean): void {
    const { graceMs } = this;
    if (graceMs === 0) this.pattern.onInput(nowMs, null);
    else
      this.pattern.onInput(nowMs, {
        graceMs,
        isDrained,
        isCapped: this.isCapped,
        isOverloaded: this.#session.frontend.fairShare.openLoops.busy > 0,
        unanswered: this.#unanswered,
        answered: this.#ring.answered,
        oldestMs: this.#ring.first()?.startedMs ?? nowMs,
      });
  }
}
