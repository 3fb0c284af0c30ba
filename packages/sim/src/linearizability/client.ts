/**
 * A client that sends random Redis commands to random members, and records each request in the history of its
 * key.
 */
import { type MemberId, OUTCOMES, type Prng } from "@kvorum/core";
import { codeOf, SLACK_MS } from "../processes/process-call.ts";
import type { RealClock } from "../processes/real-clock.ts";
import { ErrorReply, NotSent, type Wire } from "../processes/wire.ts";
import { between, oneIn } from "../environment/draws.ts";
import { drawCommand, drawRead, isReply, READ_ALL, replyText } from "./commands.ts";
import type { Command, RecordedRequest } from "./history.ts";
import type { Key } from "./keys.ts";

/** Runs the commands that it is given as JSON, and returns their replies. */
const SCRIPT = `local replies = {}
for i, command in ipairs(cjson.decode(ARGV[1])) do replies[i] = redis.pcall(command[1], KEYS[1], unpack(command, 2)) end
return replies`;

/**
 * How long a client waits for a reply. The timeout is usually short, so that one paused member does not block
 * all clients.
 */
const REPLY_TIMEOUT_MS = 1_000;
const LONG_TIMEOUT_ONE_IN = 20;
/** Sometimes a client hangs up immediately, so that there are unknown outcomes without faults too. */
const HANG_UP_ONE_IN = 300;

export interface ClientDeps {
  readonly wire: Wire;
  readonly clock: RealClock;
  /** Receives how each request ended, such as `ok` or `unknown TIMEOUT`. */
  readonly onEnded: (ending: string) => void;
}

type PlannedRequest = Pick<RecordedRequest, "member" | "form" | "commands" | "watch">;

export class RedisTestClient {
  readonly #id: number;
  readonly #deps: ClientDeps;
  readonly #random: Prng;

  constructor(id: number, deps: ClientDeps, random: Prng) {
    this.#id = id;
    this.#deps = deps;
    this.#random = random;
  }

  /** Sends a command, a transaction or a script. Returns whether it was answered. */
  async sendRandom(key: Key, member: MemberId): Promise<boolean> {
    const random = this.#random;
    const draw = (count: number): Command[] =>
      Array.from({ length: count }, () => drawCommand(random, key.mix, ++key.drawn));
    const send = (form: PlannedRequest["form"], commands: readonly Command[]): Promise<boolean> =>
      this.#request(key, { member, form, commands, watch: 0 });
    const percent = between(random, 1, 100);
    if (percent <= 60) return send("command", draw(1));
    if (percent <= 68) return send("transaction", draw(between(random, 1, 3)));
    if (percent <= 76) return send("script", draw(between(random, 1, 3)));
    if (percent <= 84) return this.readAll(key, member);
    return this.#watchAndWrite(key, member, draw(between(random, 1, 2)));
  }

  readAll(key: Key, member: MemberId): Promise<boolean> {
    return this.#request(key, { member, form: "transaction", commands: READ_ALL, watch: 0 });
  }

  /**
   * No timer runs between these requests, so the connection cannot be replaced by a new one that watches
   * nothing.
   */
  async #watchAndWrite(key: Key, member: MemberId, commands: readonly Command[]): Promise<boolean> {
    const watch = key.uses;
    const send = (form: PlannedRequest["form"], sent: readonly Command[]): Promise<boolean> =>
      this.#request(key, { member, form, commands: sent, watch });
    const isAnswered =
      (await send("watch", [])) &&
      (oneIn(this.#random, 3) || (await send("command", [drawRead(this.#random, key.mix)]))) &&
      (await send("transaction", commands));
    // The connection may still watch the key, which would affect its next transaction.
    if (!isAnswered) this.#deps.wire.hangUp(this.#id, member);
    return isAnswered;
  }

  async #request(key: Key, plan: PlannedRequest): Promise<boolean> {
    const { clock, onEnded } = this.#deps;
    const { form, commands } = plan;
    const request = { ...plan, client: this.#id, callUs: clock.nowUs };
    key.open++;
    const reply = await this.#exchange(plan.member, wordsOf(key.key, plan));
    if (reply instanceof Error && !isReply(reply)) {
      const code = reply instanceof ErrorReply ? codeOf(reply.message.split(" ", 1)[0] ?? "") : null;
      const isDefinite = reply instanceof NotSent || (code !== null && OUTCOMES[code].definite);
      onEnded(
        `${isDefinite ? "failed" : "unknown"} ${code ?? (reply instanceof NotSent ? "REFUSED" : "LOST")}`,
      );
      if (isDefinite || form === "watch") key.open--;
      else key.requests.push({ ...request, replies: null, returnUs: null });
      return false;
    }
    key.open--;
    // EXEC may answer nil even if the key has not changed, so that is a definite failure like any other.
    if (form === "transaction" && plan.watch !== 0 && reply === null) {
      onEnded("failed EXEC");
      return true;
    }
    const list: readonly unknown[] = form !== "command" && Array.isArray(reply) ? reply : [reply];
    const replies = commands.map((command, at) => replyText(command, list[at]));
    key.requests.push({ ...request, replies, returnUs: clock.nowUs });
    onEnded(`ok ${form}`);
    return true;
  }

  /** Sends the commands in one pipeline. Resolves to the last reply, or to an error. */
  #exchange(member: MemberId, pipeline: readonly Command[]): Promise<unknown> {
    const { wire } = this.#deps;
    const replies = pipeline.map((words) =>
      (wire.send(this.#id, member, words) ?? Promise.reject(new NotSent())).catch((error: unknown) => error),
    );
    const usualMs = oneIn(this.#random, LONG_TIMEOUT_ONE_IN) ? SLACK_MS : REPLY_TIMEOUT_MS;
    return new Promise((resolve) => {
      const giveUp = (): void => {
        wire.hangUp(this.#id, member);
        resolve(new Error("the client hung up"));
      };
      const timer = setTimeout(giveUp, oneIn(this.#random, HANG_UP_ONE_IN) ? 0 : usualMs);
      void replies.at(-1)?.then((reply) => {
        clearTimeout(timer);
        return resolve(reply);
      });
    });
  }
}

function wordsOf(key: string, { form, commands }: PlannedRequest): Command[] {
  const keyed = commands.map(([name, ...args]): Command => [name, key, ...args]);
  switch (form) {
    case "command":
      return keyed;
    case "transaction":
      return [["MULTI"], ...keyed, ["EXEC"]];
    case "script":
      return [["EVAL", SCRIPT, "1", key, JSON.stringify(commands)]];
    case "watch":
      return [["WATCH", key]];
  }
}
