/**
 * What a step of the tour can do: run commands against the cluster, print them with their replies, and check
 * claims. A slow machine only makes these take longer, because a temporary refusal is retried and a claim
 * about background work is awaited.
 *
 * The tour runs its members with the supervisor of `kvorum dev`, and injects faults with that command. No
 * mechanism is turned off or sped up for it. Hints, read repair, and anti-entropy would therefore race to
 * repair the same key, and a claim about one of them would depend on timing. So the tour cuts links until
 * only one of them can act.
 *
 * The tour waits for background work until two minutes have passed without a result. It never repeats `SET
 * NX` after an unknown outcome, and then reports that it could not check the claim. The client that runs
 * during the join repeats nothing. Its failed requests are only counted, because an overloaded machine can
 * cause them, but a lost write ends the tour.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { OUTCOMES } from "@kvorum/core/for-clients";
import type { AdminVerb } from "@kvorum/server/admin-answers";
import { type AdminReply, askAdmin } from "../client/ask.ts";
import { Connection, type Reply, Unanswered, type Words } from "../client/connection.ts";
import { indent } from "../output/table.ts";
import { wrapped } from "../output/wrap.ts";
import { EXIT, type ExitCode, Failure } from "../shell/failure.ts";
import type { Terminal } from "../shell/terminal.ts";
import { replyText, shortened } from "./reply-text.ts";
import { TMPDIR_ADVICE, type TemporaryCluster } from "./temporary-cluster.ts";

/** Runs a command line of `kvorum` in this process. */
export type RunCommand = (argv: readonly string[], terminal: Terminal) => Promise<ExitCode>;

export interface StageDeps {
  readonly cluster: TemporaryCluster;
  /** The member that `kvorum` commands and the reader connect to. No step kills it. */
  readonly observer: number;
  readonly terminal: Terminal;
  readonly run: RunCommand;
  /** Resolves when the reader wants to go on. Null if the tour does not pause. */
  readonly awaitReader: (() => Promise<unknown>) | null;
}

export interface SendOptions {
  /** The fields of the reply that are printed, for a `KV` command. */
  readonly fields?: readonly string[];
  /** Set if the command is not idempotent. It is then not repeated after an unknown outcome. */
  readonly isOnce?: true;
}

/** A wait that takes this long counts as a hang. */
const HANG_MS = 120_000;
const POLL_INTERVAL_MS = 100;
const SHORT_LINES_MAX = 3;
/** The longest timeout that a request can have. */
const REQUEST_TIMEOUT_MS = "60000";

/** The cluster does not behave as the tour says. */
export class FalseClaim extends Failure {
  constructor(claim: string, found: unknown) {
    const text = typeof found === "string" ? found : JSON.stringify(found);
    super(EXIT.no, "CLAIM", `this claim is false: ${claim}\n  found: ${text}`);
  }
}

export class Stage {
  readonly #deps: StageDeps;
  #isAfterShortCommand = false;

  constructor(deps: StageDeps) {
    this.#deps = deps;
  }

  heading(title: string): Promise<void> {
    return this.#paragraph(`\n${title}\n${"-".repeat(title.length)}`);
  }

  say(text: string): Promise<void> {
    return this.#paragraph(wrapped("", text));
  }

  /** Prints `claim` if it holds, and otherwise throws `FalseClaim` with the evidence `found`. */
  async check(claim: string, holds: boolean, found: unknown): Promise<void> {
    if (!holds) throw new FalseClaim(claim, found);
    await this.#paragraph(wrapped("✓ ", claim));
  }

  async pause(): Promise<void> {
    const { cluster, observer, awaitReader } = this.#deps;
    if (awaitReader === null) return;
    const ways = `${cluster.consoleUrl} or redis-cli -p ${cluster.portOf(observer)}`;
    await this.#paragraph(`Paused. Try ${ways}. Enter continues.`);
    await awaitReader();
    cluster.checkMembers();
  }

  /** Prints a command with its reply, or either alone. Empty lines set off a long one from its neighbors. */
  async show(text: string): Promise<void> {
    const lines = text.trimEnd().split("\n");
    const isShort = lines.length <= SHORT_LINES_MAX;
    const gap = isShort && this.#isAfterShortCommand ? "" : "\n";
    await this.#deps.terminal.drain(`${gap}${indent(lines.join("\n"))}\n`);
    this.#isAfterShortCommand = isShort;
  }

  /** Prints a Redis command that was sent to `member`, and its reply. */
  showReply(member: number, line: string, reply: Reply | Failure, options: SendOptions = {}): Promise<void> {
    const { fields = [] } = options;
    const prompt = `member-${member}>`;
    const text =
      reply instanceof Failure
        ? wrapped("(error) ", reply.message.replace(`${reply.code}:`, reply.code))
        : replyText(reply, fields);
    return this.show(`${prompt} ${line.split(" ").map(shortened).join(" ")}\n${text}`);
  }

  /** Sends a Redis command that must succeed, and prints it with its reply. */
  async redis(member: number, line: string, options: SendOptions = {}): Promise<Reply> {
    const reply = await this.send(member, line, options);
    await this.showReply(member, line, reply, options);
    return reply;
  }

  /** Like `redis`, but prints nothing. */
  send(member: number, line: string, options: SendOptions = {}): Promise<Reply> {
    return this.until(`member-${member} serves ${line}`, async () => {
      const [reply = null] = await this.#exchange(member, [line], options);
      if (reply instanceof Failure) throw reply;
      return reply;
    });
  }

  /** Sends a Redis command once, and returns whether it succeeded. Prints nothing. */
  async succeeds(member: number, line: string): Promise<boolean> {
    try {
      const [reply] = await this.#exchange(member, [line], {});
      if (reply instanceof Failure) throw reply;
      return true;
    } catch (error) {
      if (error instanceof Failure || error instanceof Unanswered) return false;
      throw error;
    }
  }

  /** Sends commands that may be repeated, and prints nothing. */
  async sendAll(member: number, lines: readonly string[]): Promise<void> {
    let left = lines;
    await this.until(`member-${member} serves ${lines[0]} and similar commands`, async () => {
      const replies = await this.#exchange(member, left, {});
      left = left.filter((_, at) => replies[at] instanceof Failure);
      const failure = replies.find((reply) => reply instanceof Failure);
      if (failure !== undefined) throw failure;
    });
  }

  /** Sends a Redis command that must fail with the error `code`, and prints it with its reply. */
  async refused(member: number, line: string, code: string, options: SendOptions = {}): Promise<void> {
    const claim = `member-${member} refuses ${line} with ${code}`;
    const reply = await this.until(claim, async () => {
      const [answer = null] = await this.#exchange(member, [line], options);
      if (answer instanceof Failure && answer.code !== code) throw answer;
      return answer;
    });
    await this.showReply(member, line, reply, options);
    if (!(reply instanceof Failure)) throw new FalseClaim(claim, "the command succeeded");
  }

  /** Sends `KV.ADMIN` until its answer satisfies `isDone`, which `claim` describes. Prints nothing. */
  admin<V extends AdminVerb>(
    member: number,
    [verb, ...words]: readonly [V, ...string[]],
    claim = `member-${member} responds`,
    isDone?: (reply: AdminReply<V>) => boolean,
  ): Promise<AdminReply<V>> {
    const servers = [this.#deps.cluster.serverOf(member)];
    return this.until(claim, () => askAdmin(servers, verb, words, { timeoutMs: HANG_MS }), isDone);
  }

  /** Runs a `kvorum dev` command, and prints it with its output. */
  async dev(line: string): Promise<void> {
    await this.show(`$ kvorum dev ${line}`);
    const { code, output } = await this.#kvorum(`dev ${line}`);
    this.#deps.cluster.checkMembers();
    if (code !== EXIT.yes) throw new Failure(code, "DEV", `kvorum dev ${line} failed: ${output.trim()}`);
    await this.show(output);
  }

  /**
   * Runs a `kvorum` command that changes nothing until it exits with `exitCode`, and prints it with its
   * output. Of a table, only the header and the lines that match `rows` are printed.
   */
  async kvorum(line: string, rows = /^/, exitCode: ExitCode = EXIT.yes): Promise<void> {
    const claim = `kvorum ${line} exits with ${exitCode}`;
    const { output } = await this.until(
      claim,
      () => this.#kvorum(line),
      ({ code }) => code === exitCode,
    );
    const lines = output.split("\n").filter((each, at) => at === 0 || rows.test(each));
    await this.show([`$ kvorum ${line}`, ...lines].join("\n"));
  }

  /**
   * Repeats `attempt` while it fails with a temporary error, or its result does not satisfy `isDone`. Throws
   * `FalseClaim` for `claim` after any other error reply, or if the wait has become a hang.
   */
  async until<T>(claim: string, attempt: () => Promise<T>, isDone?: (result: T) => boolean): Promise<T> {
    const endMs = performance.now() + HANG_MS;
    for (;;) {
      let found: unknown;
      try {
        const result = await attempt();
        if (isDone?.(result) ?? true) return result;
        found = result;
      } catch (error) {
        found = temporaryErrorText(error, claim);
      }
      this.#deps.cluster.checkMembers();
      if (performance.now() > endMs) throw new FalseClaim(`${claim} (waited ${HANG_MS / 1000} s)`, found);
      await sleep(POLL_INTERVAL_MS);
    }
  }

  async #paragraph(text: string): Promise<void> {
    await this.#deps.terminal.drain(`\n${text}\n`);
    this.#isAfterShortCommand = false;
  }

  /** Sends commands on a new connection. An error reply becomes a `Failure` in the result. */
  async #exchange(
    member: number,
    lines: readonly string[],
    options: SendOptions,
  ): Promise<(Reply | Failure)[]> {
    const commands = lines.map((line): Words => {
      const [name = "", ...words] = line.split(" ");
      return [name, ...words];
    });
    const connection = await Connection.open(this.#deps.cluster.serverOf(member), HANG_MS);
    try {
      await connection.call(HANG_MS, "KV.DEFAULTS", "TIMEOUT", REQUEST_TIMEOUT_MS);
      const replies = await connection.pipeline(HANG_MS, commands).catch((error: unknown) => {
        throw options.isOnce === true && error instanceof Unanswered ? new Inconclusive(error) : error;
      });
      const [first] = replies;
      if (options.isOnce === true && first instanceof Failure && first.exitCode === EXIT.unknown)
        throw new Inconclusive(first);
      return replies;
    } finally {
      connection.close();
    }
  }

  /** Runs a command without the user's environment, which may point to another cluster. */
  async #kvorum(line: string): Promise<{ code: ExitCode; output: string }> {
    const { cluster, observer, terminal, run } = this.#deps;
    let [out, err] = ["", ""];
    const server = line.startsWith("dev ") ? [] : ["--server", cluster.serverOf(observer)];
    const code = await run([...line.split(" "), ...server, "--dir", cluster.directory.root], {
      ...terminal,
      out: (text) => void (out += Buffer.from(text).toString()),
      err: (text) => void (err += text),
      sync: () => Promise.resolve(false),
      progress: null,
      env: {},
    });
    return { code, output: out === "" ? err : out };
  }
}

/** The outcome of a command is unknown, so a claim about it can be neither confirmed nor refuted. */
class Inconclusive extends Failure {
  constructor({ message }: Error) {
    super(EXIT.unknown, "UNKNOWN", `a claim could not be checked: ${message}`, "run the tour again");
  }
}

/** Returns the message of an error that may pass. For any other error, throws what ends the tour. */
function temporaryErrorText(error: unknown, claim: string): string {
  if (error instanceof Unanswered) return error.message;
  if (!(error instanceof Failure) || error instanceof Inconclusive || error instanceof FalseClaim)
    throw error;
  const { exitCode, code, message } = error;
  if (code === OUTCOMES.DISKFULL.resp) throw new Failure(exitCode, code, message, TMPDIR_ADVICE);
  const isRetriable = Object.values(OUTCOMES).some(({ resp, retriable }) => resp === code && retriable);
  if (isRetriable || exitCode === EXIT.unreachable) return message;
  throw new FalseClaim(claim, message);
}
