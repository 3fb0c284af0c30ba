/**
 * Counts commands that fail because kvorum differs from Redis, for `kvorum status`. Many libraries swallow such errors, so a cache
 * would store nothing and nobody would know. Only failures come here, and nothing is kept of a command but its name.
 */
import type { Bytes, Topology } from "@kvorum/core";
import { isRedisOnly } from "../../access/redis-only.ts";
import { REFUSAL_REASONS, REFUSED_MINUTES, type RefusedCommand } from "../../observability/refused.ts";
import { latin1 } from "../../protocol/arguments.ts";

/** Maximum number of subjects tracked for one reason. Further ones are counted together, under the empty subject. */
const SUBJECTS_MAX = 16;
const NAME_BYTES_MAX = 32;
const MINUTE_MS = 60_000;

/** Commands with which clients and monitors find out what kind of server they have reached. They expect an error. */
const PROBE = /^(role|sentinel|module|debug|lolwut|lastsave|ft\._list|(cluster|memory|latency)\|.*)$/;
/** StackExchange.Redis subscribes to this channel on every connection, and works without it. */
const PROBED_CHANNEL = "__Booksleeve_MasterChanged";

type Reason = RefusedCommand["reason"];

/** Counts keyed by minute. */
type Minutes = Map<number, number>;

export class RefusedCommands {
  readonly #nowMs: () => number;
  readonly #recent = new Map<Reason, Map<string, Minutes>>(
    REFUSAL_REASONS.map((reason) => [reason, new Map()]),
  );
  readonly #totals = new Map<Reason, number>();

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  add(reason: Reason, subject = ""): void {
    this.#totals.set(reason, this.total(reason) + 1);
    const minute = this.#minute;
    const known = this.#recent.get(reason)?.get(subject);
    // Fast path: most refusals repeat a subject that was already counted in this minute.
    const minutes = known?.has(minute) === true ? known : this.#minutesOf(reason, subject);
    minutes.set(minute, (minutes.get(minute) ?? 0) + 1);
  }

  /**
   * Counts a command that is not in the table, or with `container` a subcommand. A word that is not a Redis command is not kept,
   * because it may be a value or a password that a confused client has sent.
   */
  addUnknown(container: string | null, [first, second]: readonly Bytes[]): void {
    const name = container === null ? wordOf(first) : `${container}|${wordOf(second)}`;
    if (PROBE.test(name) || (name === "subscribe" && wordOf(second) === PROBED_CHANNEL.toLowerCase())) return;
    if (isRedisOnly(name) && /^[a-z][\w.|-]*$/.test(name)) this.add("unknown", name);
    // An unknown subcommand is usually a client's probe for a feature of a later Redis, such as CLIENT CAPA.
    else if (container === null) this.add("unknown");
  }

  /** The count since the member started. */
  total(reason: Reason): number {
    return this.#totals.get(reason) ?? 0;
  }

  /** The refusals of the last `REFUSED_MINUTES`, except those whose cause a setting has removed since. */
  recent({ namespaces }: Topology): RefusedCommand[] {
    const isResolved = ({ reason, subject }: RefusedCommand): boolean =>
      namespaces.some(({ name, multiKey, database }) =>
        reason === "database"
          ? subject === String(database)
          : reason === "multi-key" && subject === name && multiKey === "batch",
      );
    return REFUSAL_REASONS.flatMap((reason) =>
      [...this.#pruned(reason)].map(([subject, minutes]) => {
        return { reason, subject, count: [...minutes.values()].reduce((sum, count) => sum + count, 0) };
      }),
    ).filter((refusal) => !isResolved(refusal));
  }

  get #minute(): number {
    return Math.floor(this.#nowMs() / MINUTE_MS);
  }

  #minutesOf(reason: Reason, subject: string): Minutes {
    const subjects = this.#pruned(reason);
    const kept = subjects.has(subject) || subjects.size < SUBJECTS_MAX ? subject : "";
    const minutes = subjects.get(kept) ?? new Map<number, number>();
    subjects.set(kept, minutes);
    return minutes;
  }

  #pruned(reason: Reason): Map<string, Minutes> {
    const subjects = this.#recent.get(reason) ?? new Map<string, Minutes>();
    const first = this.#minute - REFUSED_MINUTES;
    for (const [subject, minutes] of subjects) {
      for (const minute of minutes.keys()) if (minute < first) minutes.delete(minute);
      if (minutes.size === 0) subjects.delete(subject);
    }
    return subjects;
  }
}

function wordOf(bytes: Bytes | undefined): string {
  return bytes === undefined ? "" : latin1(bytes.subarray(0, NAME_BYTES_MAX)).toLowerCase();
}
