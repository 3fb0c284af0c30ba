/**
 * Checks what `merge` promises, as an application sees it
 * (docs/concepts/guarantees.md#redis-commands-under-merge). Each key has one client, which sends a command
 * after the other, but to different members and under different faults. The key must end up as it would on a
 * single server that has run the acknowledged commands.
 */
import { Prng } from "@kvorum/core";
import { pickFrom } from "../../../packages/sim/src/environment/draws.ts";
import { type Reply, readReply } from "../../fixtures/raw-replies.fixture.ts";
import { VirtualCluster, type VirtualClusterOptions } from "../../fixtures/virtual-cluster.fixture.ts";
import { ABSENT, type KeyState, ReferenceModel, stateOf } from "../linearizability/reference.fixture.ts";
import {
  type Call,
  ERROR,
  FAMILIES,
  type Family,
  type Sample,
  commandsOf,
  meaningOf,
  sample,
} from "../../fixtures/samples.fixture.ts";
import type { TestConnection } from "../../fixtures/test-connection.fixture.ts";

/** The calls that rewrite a value according to what they find, or that have a condition. */
const REWRITES = new RegExp(
  [
    String.raw`^(MULTI ; )?(L[A-Z]+|R(PUSH|POP)[A-Z]*|APPEND|SETRANGE|SPOP|Z(M?POP[A-Z]*|REMRANGEBYRANK)) `,
    String.raw`^([HM]?SETNX|GETSET|GETDEL) |^(SET|ZADD) .* (NX|XX|GET|GT)\b| IF[A-Z]+`,
    String.raw`\$(release|renew|extend)`,
  ].join("|"),
);

/** The calls that set a field or a member, or increment a number. */
const ADDS = /^(MULTI ; )?([HZ]?(IN|DE)CR|HM?SET|[SZ]ADD|KV\.(INCR|FIELDS))|\$(limit|rotate)/;

/** The scripts that overwrite the key or a field with a value that depends on what they find. */
const OVERWRITES = /\$(rotate|replace|copy-ttl)/;

const REFUSED = /^-(QUORUM|LOADING|DISKFULL)|^-TIMEOUT .*nothing was written/;
const UNKNOWN = /^-(UNKNOWN|TIMEOUT)/;
const DELETE = sample("DEL $key");
const reference = new ReferenceModel();

/** One command of each key's client. */
export interface Turn {
  readonly member: number;
  /** Whether the client sends its first or its second write command, or reads the key. */
  readonly call: "first" | "second" | "read";
  /** Which commands must succeed: by default `all`, `none`, or `any` number of them. */
  readonly served?: "all" | "none" | "any";
  /** Set if the last write was in another region, and has not reached that of this command. */
  readonly isConcurrent?: boolean;
}

type Send = (commands: readonly (readonly string[])[], then: (lastReply: string) => void) => void;

/** The client of one key. */
abstract class Trial {
  readonly key: string;
  /** The commands and replies so far, for the text of a problem. */
  protected readonly log: string[] = [];
  protected problem = "";
  /** A write whose outcome is unknown may take effect at any time, so no further command follows it. */
  isOver = false;

  constructor(key: string) {
    this.key = key;
  }

  abstract take(turn: Turn, send: Send, done: () => void): void;

  /** Checks the key once the regions have converged. */
  abstract judge(checker: KeptWrites, member: number): void;

  get problems(): string[] {
    return this.problem === "" ? [] : [`${this.problem}: ${this.log.join(", ")}`];
  }

  /** Notes a reply, and returns whether it says that the command has failed. */
  protected hasFailed({ member, served = "all" }: Turn, text: string, reply: string): boolean {
    this.log.push(`${text} at ${member} → ${reply.replaceAll("\r\n", " ").trim().slice(0, 60)}`);
    this.isOver = UNKNOWN.test(reply) && !REFUSED.test(reply);
    const hasFailed = this.isOver || REFUSED.test(reply);
    if (served === "all" && hasFailed) this.problem ||= "failed";
    if (served === "none" && !REFUSED.test(reply)) this.problem ||= "not refused";
    return hasFailed;
  }
}

/** Compares a pair of Redis commands with the reference model. */
class CommandTrial extends Trial {
  readonly #samples: Readonly<Record<Turn["call"], Sample>>;
  readonly #nowMs: () => number;
  /** The states that the key may be in, and its state before the last acknowledged write. */
  #states = [ABSENT];
  #before = ABSENT;
  #last: Call | null = null;
  #mayBeLogged = false;

  constructor(key: string, samples: Record<Turn["call"], Sample>, nowMs: () => number) {
    super(key);
    this.#samples = samples;
    this.#nowMs = nowMs;
  }

  override take(turn: Turn, send: Send, done: () => void): void {
    this.run(this.#samples[turn.call], turn, send, done);
  }

  run(asked: Sample, turn: Turn, send: Send, done: () => void): void {
    const call = { sample: asked, number: this.log.length + 1 };
    const text = asked.words.join(" ");
    send(commandsOf(call, this.key, this.#nowMs()), (reply) => {
      if (!this.hasFailed(turn, text, reply))
        this.#onReply(call, turn, meaningOf(asked, reply, this.#nowMs()));
      // A random choice that the client never learned cannot be repeated in the model.
      else if (this.isOver && asked.chosen !== undefined) this.#states = [];
      else if (this.isOver)
        this.#states.push(...this.#states.map((state) => reference.step(state, call).state));
      done();
    });
  }

  #onReply(asked: Call, { isConcurrent = false }: Turn, meaning: string): void {
    const choice = meaning.startsWith(ERROR) ? undefined : asked.sample.chosen?.(JSON.parse(meaning));
    const [command, expected = meaning] = choice ?? [];
    const call = command === undefined ? asked : { ...asked, sample: sample(command) };
    const steps = this.#states.map((state) => reference.step(state, call));
    if (!isConcurrent && steps.every(({ reply }) => reply !== expected)) this.problem ||= "stale";
    if (!asked.sample.isWrite) return;
    const before = this.#before;
    [this.#before = ABSENT] = this.#states;
    this.#states = steps.map(({ state }) => state);
    if (isConcurrent && this.#last !== null) this.#states = mergedStates(before, this.#last, call);
    this.#mayBeLogged ||= isConcurrent;
    this.#last = call;
  }

  override judge(checker: KeptWrites, member: number): void {
    const found = stateOf(this.key, (words) => checker.askRaw(member, words), this.#nowMs());
    if (this.#states.length === 0 || this.#states.some((state) => isEqual(state, found))) return;
    if (this.#mayBeLogged && checker.isLogged(this.key)) return;
    this.log.push(
      `finally ${JSON.stringify(found)} at ${member} instead of ${[...new Set(this.#states.map((state) => JSON.stringify(state)))].join(" or ")}`,
    );
    this.problem = "lost";
  }
}

/**
 * The states in which two concurrent writes may leave a key without an entry in the conflict ledger, by the
 * merge table (docs/concepts/active-active.md#how-concurrent-commands-are-merged). Both have found the state
 * `before`.
 */
function mergedStates(before: KeyState, first: Call, second: Call): KeyState[] {
  const after = (state: KeyState, call: Call): KeyState => reference.step(state, call).state;
  const is = (kind: RegExp, call: Call): boolean => kind.test(call.sample.words.join(" "));
  const [onlyFirst, onlySecond] = [after(before, first), after(before, second)];
  const states = [after(onlyFirst, second)];
  // The second command has replied that it found nothing to change.
  if (isEqual(onlySecond, before)) states.push(onlyFirst);
  // An addition wins over a removal, and increments are added to an initial value.
  if (is(ADDS, first)) states.push(after(onlySecond, first));
  if (is(ADDS, first) && onlySecond.value?.startsWith("HSET") === true)
    states.push(after(onlyFirst, { ...second, sample: sample(onlySecond.value.replace(" ", " $key ")) }));
  if (is(OVERWRITES, second)) states.push(onlySecond);
  // The type that was written last wins.
  if (onlySecond.value !== null && typeOf(onlyFirst) !== typeOf(onlySecond))
    states.push(after(ABSENT, second));
  // Rewriting a whole string or list undoes a removal or an equal result, so the ledger has no value to
  // record.
  if (is(REWRITES, second)) {
    if (onlyFirst.value === null || onlyFirst.value === onlySecond.value) states.push(onlySecond);
    if (onlySecond.value === null) states.push(onlyFirst);
  }
  // The TTL is merged by itself. Each command may have set it, or kept the one that it found.
  const ttls = [...states, onlySecond].flatMap(({ value, units }) => (value === null ? [] : units));
  return states.flatMap((state) =>
    state.value === null ? state : ttls.map((units) => ({ ...state, units })),
  );
}

function typeOf({ value }: KeyState): string | undefined {
  return value?.split(" ")[0];
}

/** Adds items to a cart that is read with its siblings, and written with the context. No item may be lost. */
class CartTrial extends Trial {
  readonly #added: string[] = [];

  override take(turn: Turn, send: Send, done: () => void): void {
    send([["KV.GET", this.key]], (read) => {
      if (this.hasFailed(turn, "KV.GET", read) || turn.call === "read") return done();
      const item = `item-${this.log.length}`;
      const { items, context } = cartOf(readReply(read));
      send([["KV.PUT", this.key, [...items, item].join(), "CONTEXT", context]], (reply) => {
        if (!this.hasFailed(turn, `KV.PUT ${item}`, reply)) this.#added.push(item);
        done();
      });
    });
  }

  override judge(checker: KeptWrites, member: number): void {
    const { items } = cartOf(readReply(checker.askRaw(member, ["KV.GET", this.key])));
    if (this.#added.some((item) => !items.includes(item))) this.problem = "lost from a cart";
  }
}

/**
 * Sets short TTLs, by the clock of the client's member and by that of the proposer. Both must last as long as
 * asked.
 */
class TtlTrial extends Trial {
  override take(turn: Turn, send: Send, done: () => void): void {
    const { key } = this;
    const commands = `SET ${key} 1 PX 7000 ; MULTI ; INCR ${key} ; PEXPIRE ${key} 7000 ; EXEC ; MGET ${key}`;
    send(
      commands.split(" ; ").map((command) => command.split(" ")),
      (value) =>
        send([["PTTL", key]], (left) => {
          const hasFailed = this.hasFailed(turn, "MGET", value) || this.hasFailed(turn, "PTTL", left);
          const isCertain = !hasFailed && turn.isConcurrent !== true && turn.served !== "any";
          if (isCertain && (JSON.stringify(readReply(value)) !== '["2"]' || Number(readReply(left)) > 7_500))
            this.problem ||= "wrong time";
          done();
        }),
    );
  }

  override judge(): void {
    // The key has expired by now.
  }
}

interface KeptWritesOptions extends VirtualClusterOptions {
  /**
   * Whether each command is only paired with itself. Otherwise it also follows `DEL`, and meets a random
   * command.
   */
  readonly repeatsOnly?: boolean;
}

/** A cluster of two regions with three members each, and a client for every write command. */
export class KeptWrites extends VirtualCluster {
  readonly #trials: Trial[] = [new CartTrial("cart"), new TtlTrial("ttl")];
  /** By member, the connection of each trial, and the process that it leads to. */
  readonly #connections = new Map<number, { process: unknown; lines: Map<Trial | null, TestConnection> }>();

  constructor({ repeatsOnly = false, ...choices }: KeptWritesOptions) {
    super({ members: 6, regions: 2, policy: "merge", ...choices });
    const random = new Prng(choices.seed ?? 1);
    const fills: [CommandTrial, Sample][] = [];
    for (const family of FAMILIES)
      for (const [first, second] of pairsOf(family, repeatsOnly ? null : random))
        for (const [fill] of family.starts.slice(0, 2)) {
          const samples = { first, second, read: family.read };
          const trial = new CommandTrial(`key-${this.#trials.length}`, samples, () => this.wallMs());
          this.#trials.push(trial);
          if (fill !== undefined) fills.push([trial, fill]);
        }
    for (const [trial, fill] of fills)
      this.run<void>((done) => trial.run(fill, { member: 1, call: "first" }, this.#sender(trial, 1), done));
    this.sim.pass(2_000);
  }

  /** Lets each client take these turns, at its own pace, and returns when all have finished. */
  play(...turns: readonly Turn[]): void {
    let left = this.#trials.length;
    this.run<void>((done) => {
      const next = (trial: Trial, at: number): void => {
        const turn = turns[at];
        if (turn !== undefined && !trial.isOver)
          trial.take(turn, this.#sender(trial, turn.member), () => next(trial, at + 1));
        else if (--left === 0) done();
      };
      for (const trial of this.#trials) next(trial, 0);
    });
  }

  /** Kills members, and waits until their neighbors have noticed. */
  kill(ids: readonly number[]): void {
    for (const id of ids) this.sim.member(id).kill();
    this.sim.pass(100);
  }

  /** Starts members, and returns as soon as they accept clients and reach each other. */
  boot(ids: readonly number[]): void {
    for (const id of ids) this.sim.member(id).boot();
    this.serveWhenBack(ids);
  }

  /** Ends all faults, waits until the regions have converged, and returns a description of each problem. */
  judge(): string[] {
    const { sim } = this;
    for (const member of sim.members) member.isAtReserve = false;
    const dead = sim.ids.filter((id) => sim.member(id).process === null);
    sim.healAll();
    this.start(dead);
    const isQuiet = (id: number): boolean => {
      const status = sim.member(id).process?.api?.status();
      if (status === undefined || status.hints.references > 0 || status.joins.unjoinedKeys > 0) return false;
      return status.maintenance.regions.every(({ keys }) => keys === 0);
    };
    for (let seconds = 0; seconds < 300 && (seconds < 3 || !sim.ids.every(isQuiet)); seconds++)
      sim.pass(1_000);
    for (const trial of this.#trials) for (const member of [1, 4]) trial.judge(this, member);
    return [
      ...sim.members.flatMap(({ fatals }) => fatals),
      ...this.#trials.flatMap(({ problems }) => problems),
    ];
  }

  askRaw(member: number, words: readonly string[]): string {
    return this.run((done) => this.#sender(null, member)([words], done));
  }

  isLogged(key: string): boolean {
    return [1, 4].some((member) => this.askRaw(member, ["KV.CONFLICTS", "KEY", key]).includes(key));
  }

  #sender(trial: Trial | null, member: number): Send {
    const { process } = this.sim.member(member);
    const known = this.#connections.get(member);
    const lines = known?.process === process ? known.lines : new Map<Trial | null, TestConnection>();
    const line = lines.get(trial) ?? this.connect(member);
    this.#connections.set(member, { process, lines: lines.set(trial, line) });
    return (commands, then) =>
      line.send(commands, (reply, index) => {
        if (index === commands.length - 1) then(reply);
      });
  }
}

function pairsOf({ samples }: Family, random: Prng | null): (readonly [Sample, Sample])[] {
  const writes = samples.filter(({ isWrite }) => isWrite);
  return writes.flatMap((write) => [
    [write, write] as const,
    ...(random === null ? [] : [[DELETE, write] as const, [write, pickFrom(random, writes)] as const]),
  ]);
}

function cartOf(reply: Reply): { items: string[]; context: string } {
  const { versions, context } = reply as { versions: { value: string }[]; context: string };
  return { items: [...new Set(versions.flatMap(({ value }) => value.split(",")))], context };
}

function isEqual(a: KeyState, b: KeyState): boolean {
  return a.value === b.value && a.units === b.units;
}
