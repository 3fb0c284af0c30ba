/** Logs when an operation that is retried forever fails for a new reason, and when it succeeds again. */
import { TaskError } from "@kvorum/core/for-backup";
import type { BackupHost } from "./ports.ts";

/** A failure is reported after this long, because members briefly refuse calls at each new topology. */
const LASTING_MS = 2_000;

const REASONS_MAX = 32;

/** The distinct errors of one outage, because a refused connection may precede a certificate error. */
export class FailureReasons {
  readonly #messages: string[] = [];
  readonly #words = new Set<string>();

  get text(): string {
    return this.#messages.join("; ");
  }

  /** Whether the reason is new. Only words count, because numbers and the order of members vary. */
  add(message: string): boolean {
    const words = message.match(/\b[a-z]+\b/gi) ?? [message];
    if (this.#messages.length === REASONS_MAX || words.every((word) => this.#words.has(word))) return false;
    for (const word of words) this.#words.add(word);
    this.#messages.push(message);
    return true;
  }
}

export class FailureReporter {
  readonly #host: BackupHost;
  readonly #failing = new Map<string, { readonly sinceMs: number; readonly reported: FailureReasons }>();

  constructor(host: BackupHost) {
    this.#host = host;
  }

  /** `outcome` is that of the latest attempt to use `subject`, such as "the archive". */
  note(subject: string, outcome: unknown): void {
    const { events } = this.#host;
    const nowMs = this.#host.nowMs();
    const known = this.#failing.get(subject);
    if (!(outcome instanceof TaskError)) {
      if (known !== undefined && known.reported.text !== "")
        events.event("info", "backup-resumed", `${subject} is available again`, {});
      this.#failing.delete(subject);
    } else if (known === undefined)
      this.#failing.set(subject, { sinceMs: nowMs, reported: new FailureReasons() });
    else if (nowMs - known.sinceMs >= LASTING_MS && known.reported.add(outcome.message)) {
      events.event("warn", "backup-retrying", `${subject} is unavailable; retrying: ${outcome.message}`, {
        code: outcome.code,
      });
    }
  }
}
