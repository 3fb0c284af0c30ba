/**
 * The small load of `kvorum dev --demo`: reads and writes of the keys `demo:N`, a few of them hot. It behaves like an application
 * with several addresses: a request that one member does not answer, or refuses, is repeated at the next. That is harmless for these
 * reads and writes. A request has failed when no member has served it.
 */
import { Connection, Unanswered, type Words } from "../client/connection.ts";
import { wordsOf } from "../shell/failure.ts";

export interface LoadCounts {
  requests: number;
  /** Requests that needed a second member. */
  repeated: number;
  /** Requests that one member has failed, and that are still being tried at others. */
  waiting: number;
  failed: number;
  lastError: string;
}

const KEYS = 5_000;
const EVERY_MS = 20;
/** Requests begun every `EVERY_MS`, of which the first is a write. */
const AT_ONCE = 4;
const IN_FLIGHT_MAX = 1_000;
/** How long each member has to answer in the first round, and in the second, which is for a machine so busy that all are slow. */
const PATIENCES_MS = [1_000, 6_000];
/** A member that has failed a request is asked last for this long. */
const SHUNNED_MS = 2_000;

export class DemoLoad {
  readonly counts: LoadCounts = { requests: 0, repeated: 0, waiting: 0, failed: 0, lastError: "" };
  readonly #servers: () => readonly string[];
  readonly #connections = new Map<string, Promise<Connection>>();
  readonly #shunnedUntilMs = new Map<string, number>();
  readonly #timer: NodeJS.Timeout;
  #begun = 0;
  #isStopped = false;

  /** Starts the load. `servers` returns the addresses of all members, whatever their state: an application would not know it. */
  constructor(servers: () => readonly string[]) {
    this.#servers = servers;
    this.#timer = setInterval(() => this.#beginSome(), EVERY_MS);
  }

  stop(): void {
    this.#isStopped = true;
    clearInterval(this.#timer);
    for (const server of this.#connections.keys()) this.#disconnect(server);
  }

  #beginSome(): void {
    for (let at = 0; at < AT_ONCE && this.#begun - this.counts.requests < IN_FLIGHT_MAX; at++) {
      // Key N is chosen about N times less often than key 1 (Zipf's law).
      const key = `demo:${Math.floor(KEYS ** Math.random())}`;
      void this.#request(at === 0 ? ["SET", key, `written at ${new Date().toISOString()}`] : ["GET", key]);
    }
  }

  async #request(words: Words): Promise<void> {
    const all = this.#servers();
    const first = this.#begun++ % all.length;
    const isShunned = (server: string): number =>
      Number((this.#shunnedUntilMs.get(server) ?? 0) > performance.now());
    const servers = [...all.slice(first), ...all.slice(0, first)].toSorted(
      (a, b) => isShunned(a) - isShunned(b),
    );
    let error = "";
    let isRepeated = false;
    const attempts = PATIENCES_MS.flatMap((patienceMs) => servers.map((server) => ({ server, patienceMs })));
    for (const [at, { server, patienceMs }] of attempts.entries()) {
      if (this.#isStopped) return;
      if (at === 1) {
        isRepeated = true;
        this.counts.repeated++;
        this.counts.waiting++;
      }
      error = await this.#ask(server, patienceMs, words);
      if (error === "") break;
    }
    this.counts.requests++;
    if (isRepeated) this.counts.waiting--;
    if (error === "") return;
    this.counts.failed++;
    this.counts.lastError = error;
  }

  /** Resolves to an error text, or to "" on success. */
  async #ask(server: string, patienceMs: number, [name, ...words]: Words): Promise<string> {
    const opened = this.#connections.get(server) ?? Connection.open(server, patienceMs);
    this.#connections.set(server, opened);
    const connection = await opened.catch(wordsOf);
    try {
      if (typeof connection === "string") throw new Unanswered(server, "cannot be reached", false);
      await connection.call(patienceMs, name, ...words);
      return "";
    } catch (error) {
      this.#shunnedUntilMs.set(server, performance.now() + SHUNNED_MS);
      if (error instanceof Unanswered && !error.isSilent && this.#connections.get(server) === opened)
        this.#disconnect(server);
      return wordsOf(error);
    }
  }

  #disconnect(server: string): void {
    void this.#connections.get(server)?.then(
      (connection) => connection.close(),
      () => undefined,
    );
    this.#connections.delete(server);
  }
}
