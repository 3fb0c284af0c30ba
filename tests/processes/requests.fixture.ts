/** Helpers that send a request as a client does, and classify and parse its reply. */
import type { Redis } from "ioredis";

/** `refused` guarantees that nothing was written. After `unknown`, the write may or may not have taken effect. */
export type Outcome = "acked" | "refused" | "unknown";

/** The error codes that guarantee that nothing was written (docs/reference/errors.md). */
const DEFINITE = /^(QUORUM|OVERLOADED|TOOLARGE|LIMIT|BADCONTEXT|CLOCK|DISKFULL|CORRUPT|LOADING|EPOCH)\b/;
const UNKNOWN = /^(TIMEOUT|UNKNOWN)\b/;
/** Errors of ioredis: `UNSENT` if it had no connection, `LOST` if the connection broke after the request was sent. */
const UNSENT = /^Stream isn't writeable/;
const LOST = /Connection is closed|max retries per request|ECONNRESET|EPIPE|Command aborted/i;

export interface Answer {
  readonly outcome: Outcome;
  /** `OK`, the server's error code, or `unsent` or `lost` for a connection failure. */
  readonly code: string;
  readonly reply: unknown;
}

/** Sends one request and classifies its outcome. Rejects on an error that is none of the expected kinds. */
export async function ask(client: Redis, ...words: readonly [string, ...string[]]): Promise<Answer> {
  const [command, ...rest] = words;
  try {
    return { outcome: "acked", code: "OK", reply: await client.call(command, ...rest) };
  } catch (error) {
    const text = error instanceof Error ? error.message : String(error);
    const code = text.split(" ", 1)[0] ?? "";
    if (UNSENT.test(text)) return { outcome: "refused", code: "unsent", reply: null };
    if (LOST.test(text)) return { outcome: "unknown", code: "lost", reply: null };
    if (DEFINITE.test(text)) return { outcome: "refused", code, reply: null };
    if (UNKNOWN.test(text)) return { outcome: "unknown", code, reply: null };
    throw new Error(`${command} ${rest[0] ?? ""} answered: ${text}`, { cause: error });
  }
}

/** Resolves to whether `request` succeeds. Works with any client library. */
export function succeeds(request: Promise<unknown>): Promise<boolean> {
  return request.then(
    () => true,
    () => false,
  );
}

export function field(map: unknown, name: string): unknown {
  if (!Array.isArray(map)) throw new Error(`no map with ${name}: ${JSON.stringify(map)}`);
  const list: readonly unknown[] = map;
  const at = list.indexOf(name);
  if (at < 0) throw new Error(`no ${name} in ${JSON.stringify(list).slice(0, 200)}`);
  return list[at + 1];
}

export interface Hints {
  readonly target: number;
  readonly references: number;
  readonly copies: number;
  readonly delivered: number;
  readonly refused: number;
}

/** Returns, for each client's member, the counts of the hints that it holds for member `target`. */
export function hintsFor(target: number, clients: readonly Redis[]): Promise<readonly Hints[]> {
  const none = { target, references: 0, copies: 0, delivered: 0, refused: 0 };
  return Promise.all(
    clients.map(async (client) => {
      const text = String(await client.call("KV.ADMIN", "HINTS"));
      const { hints } = JSON.parse(text) as { hints: readonly Hints[] };
      return hints.find((each) => each.target === target) ?? none;
    }),
  );
}
