/**
 * A client that sends random Redis commands to random members, and records each request in the history of its
 * key.
 */
import { type MemberId, OUTCOMES, type Prng } from "@kvorum/core";
import { codeOf, SLACK_MS } from "../processes/process-call.ts";
import type { RealClock } from "../processes/real-clock.ts";
import { ErrorReply, NotSent, type Wire } from "../processes/wire.ts";
import { between, oneIn } from "../environment/draws.ts";
import { commandOf, drawCommand, drawRead, isReply, READ_ALL, replyText } from "./commands.ts";
import { mayDelete, setsPlainly, writesPlainly } from "./global-key.ts";
import type { Command, RecordedRequest } from "./history.ts";
import { isInFirstStage, type Key } from "./keys.ts";

/** Runs the commands that it is given as JSON, and returns their replies. */
const SCRIPT = `local replies = {}
for i, command in ipairs(cjson.decode(ARGV[1])) do replies[i] = redis.pcall(command[1], KEYS[1], unpack(command, 2)) end
return replies`;

const LONG_TIMEOUT_ONE_IN = 20;
/** Sometimes a client hangs up immediately, so that there are unknown outcomes without faults too. */
const HANG_UP_ONE_IN = 300;

export interface ClientDeps {
  readonly wire: Wire;
  readonly clock: RealClock;
  /** How long a client usually waits for a reply. */
  readonly replyTimeoutMs: number;
  /** A member's region, if the namespace has global keys. Otherwise null. */
  readonly regionOf: ((member: MemberId) => number) | null;
  /** Receives how each request ended, such as `ok` or `unknown TIMEOUT`. */
  readonly onEnded: (ending: string) => void;
}

interface PlannedRequest extends Pick<RecordedRequest, "member" | "form" | "commands" | "watch"> {
  /** Marks a `SET … NX` that is answered only when all replicas in the member's region have the value. */
  readonly fillsRegion?: boolean;
}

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
    const region = this.#deps.regionOf?.(member);
    const maySet = region === undefined || (isInFirstStage(key) && key.global.seenIn.has(region));
    if (!maySet && isInFirstStage(key) && oneIn(random, 2)) return this.#fillRegion(key, member, region);
    const draw = (count: number): Command[] => Array.from({ length: count }, () => this.#draw(key));
    const send = (form: PlannedRequest["form"], commands: readonly Command[]): Promise<boolean> => {
      const plan = { member, form, commands, watch: 0 };
      return this.#request(key, maySet || !setsPlainly(plan) ? plan : { ...plan, form: "script" });
    };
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

  #draw(key: Key): Command {
    const command = drawCommand(this.#random, key.mix, ++key.drawn);
    const mustStay = this.#deps.regionOf !== null && (isInFirstStage(key) || key.global.openSets > 0);
    return mustStay && mayDelete(command) ? commandOf("SET #", this.#random, key.drawn) : command;
  }

  /**
   * An ordinary reply would not prove that the region has the value, because a region without a majority
   * stores it later.
   */
  async #fillRegion(key: Key, member: MemberId, region: number): Promise<boolean> {
    const commands = [commandOf("SET # NX", this.#random, ++key.drawn)];
    const isAnswered = await this.#request(key, {
      member,
      form: "command",
      commands,
      watch: 0,
      fillsRegion: true,
    });
    if (isAnswered) key.global.seenIn.add(region);
    return isAnswered;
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
    const { clock, onEnded, regionOf } = this.#deps;
    const { form, commands } = plan;
    const request = { ...plan, client: this.#id, callUs: clock.nowUs };
    const isStale = regionOf && key.global.onSent(plan, regionOf(plan.member));
    const count = (change: number): void => {
      key.open += change;
      if (setsPlainly(plan)) key.global.openSets += change;
    };
    count(1);
    const received = await this.#exchange(plan.member, wordsOf(key.key, plan));
    const reply = plan.fillsRegion === true ? asReplyOfSet(received) : received;
    if (reply instanceof Error && !isReply(reply)) {
      const code = reply instanceof ErrorReply ? codeOf(reply.message.split(" ", 1)[0] ?? "") : null;
      const isDefinite = reply instanceof NotSent || (code !== null && OUTCOMES[code].definite);
      onEnded(
        `${isDefinite ? "failed" : "unknown"} ${code ?? (reply instanceof NotSent ? "REFUSED" : "LOST")}`,
      );
      if (isDefinite || form === "watch") count(-1);
      else key.requests.push({ ...request, replies: null, returnUs: null });
      return false;
    }
    count(-1);
    // EXEC may answer nil even if the key has not changed, so that is a definite failure like any other.
    if (form === "transaction" && plan.watch !== 0 && reply === null) {
      onEnded("failed EXEC");
      return true;
    }
    const list: readonly unknown[] = form !== "command" && Array.isArray(reply) ? reply : [reply];
    const replies = commands.map((command, at) => replyText(command, list[at]));
    const mayBeStale = isStale?.(replies) === true;
    key.requests.push({ ...request, replies, mayBeStale, returnUs: clock.nowUs });
    if (mayBeStale) onEnded("ok local");
    else
      onEnded(
        regionOf !== null && writesPlainly(plan)
          ? `ok global ${form === "command" ? commands[0]?.[0] : form}`
          : `ok ${form}`,
      );
    return true;
  }

  /** Sends the commands in one pipeline. Resolves to the last reply, or to an error. */
  #exchange(member: MemberId, pipeline: readonly Command[]): Promise<unknown> {
    const { wire, replyTimeoutMs } = this.#deps;
    const replies = pipeline.map((words) =>
      (wire.send(this.#id, member, words) ?? Promise.reject(new NotSent())).catch((error: unknown) => error),
    );
    const usualMs = oneIn(this.#random, LONG_TIMEOUT_ONE_IN) ? SLACK_MS : replyTimeoutMs;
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

/** Translates the reply of `KV.PUT … IFABSENT` into that of `SET … NX`. */
function asReplyOfSet(reply: unknown): unknown {
  if (!(reply instanceof Error)) return Buffer.from("OK");
  return reply instanceof ErrorReply && reply.message.startsWith("CONDITION") ? null : reply;
}

function wordsOf(key: string, { form, commands, fillsRegion }: PlannedRequest): Command[] {
  if (fillsRegion === true) return [["KV.PUT", key, commands[0]?.[1] ?? "", "IFABSENT", "W", "all"]];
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
