/**
 * The sequential model against which concurrent histories are checked. Instead of reimplementing Redis, it
 * sets up a key's state on a one-member cluster, runs the command alone, and reads the state back.
 *
 * This is valid because in Redis a key's state is only its type, its value and its TTL. If a command depended
 * on more, such as the kind of the preceding write, histories from different initial states would disagree
 * with the model. `concurrent-commands.nightly.test.ts` confirms that the model matches Redis, by checking
 * histories of a real Redis against it.
 */
import {
  type Call,
  ERROR,
  PTTL,
  UNIT_MS,
  commandsOf,
  meaningOf,
  wordsOf,
} from "../../fixtures/samples.fixture.ts";
import { readReply } from "../../fixtures/raw-replies.fixture.ts";
import type { TestConnection } from "../../fixtures/test-connection.fixture.ts";
import { VirtualCluster } from "../../fixtures/virtual-cluster.fixture.ts";

export interface KeyState {
  /** The command that creates the value, without its key, such as `HSET f 5`. */
  readonly value: string | null;
  /** The TTL in multiples of `UNIT_MS`. Negative if the key has no TTL or does not exist. */
  readonly units: number;
}

export const ABSENT: KeyState = { value: null, units: -2 };

export interface Step {
  /** The reply, normalized by `meaningOf`. */
  readonly reply: string;
  readonly state: KeyState;
}

export const ALLOW_SEVERAL_KEYS = "KV.ADMIN SET-NAMESPACE default MULTI-KEY batch";

export class ReferenceModel {
  readonly #cluster = new VirtualCluster({ seed: 1, members: 1, syncUs: 1 });
  readonly #line: TestConnection = this.#cluster.connect(1);
  readonly #steps = new Map<string, Step>();

  constructor() {
    this.#cluster.ask(1, ALLOW_SEVERAL_KEYS);
  }

  step(state: KeyState, call: Call): Step {
    const name = JSON.stringify([state, wordsOf(call, "", 0)]);
    const step = this.#steps.get(name) ?? this.#run(state, call);
    this.#steps.set(name, step);
    return step;
  }

  #run({ value, units }: KeyState, call: Call): Step {
    const key = `key-${this.#steps.size}`;
    // Send one command at a time, so that the model does not depend on how pipelines are ordered.
    const ask = (words: readonly string[]): string => this.#cluster.exchange(this.#line, [words])[0] ?? "";
    const replyTo = (asked: Call): string => {
      const nowMs = this.#cluster.wallMs();
      return meaningOf(asked.sample, commandsOf(asked, key, nowMs).map(ask).at(-1) ?? "", nowMs);
    };
    const [create, ...contents] = value?.split(" ") ?? [];
    if (create !== undefined) ask([create, key, ...contents]);
    if (units >= 0) ask(["PEXPIRE", key, String(units * UNIT_MS)]);
    const reply = replyTo(call);
    if (
      reply.startsWith(ERROR) &&
      !/CONDITION|WRONGTYPE|not an integer|not a valid float|no such key/.test(reply)
    )
      throw new Error(`the sample ${call.sample.words.join(" ")} fails by itself: ${reply}`);
    return { reply, state: stateOf(key, ask, this.#cluster.wallMs()) };
  }
}

/** Reads a key's state with `ask`, which returns the raw reply to a command. `nowMs` is in ms since 1970. */
export function stateOf(key: string, ask: (words: readonly string[]) => string, nowMs: number): KeyState {
  const value = valueOf(key, ask);
  const units = Number(meaningOf(PTTL, ask(["PTTL", key]), nowMs));
  // Treat a TTL below one unit as expired. Only `EXPIRING` sets such a TTL, and histories wait until it has
  // passed.
  return units === 0 || units === ABSENT.units ? ABSENT : { value, units };
}

/** Reads a value back in the form of `KeyState.value`, with fields and members sorted. */
function valueOf(key: string, ask: (words: readonly string[]) => string): string | null {
  const type = readReply(ask(["TYPE", key]));
  if (type === "list") return `RPUSH ${(readReply(ask(["LRANGE", key, "0", "-1"])) as string[]).join(" ")}`;
  if (type === "zset") {
    const pairs = readReply(ask(["ZRANGE", key, "0", "-1", "WITHSCORES"])) as string[][];
    return `ZADD ${pairs.flat().toReversed().join(" ")}`;
  }
  const contents = readReply(ask([type === "hash" ? "HGETALL" : type === "set" ? "SMEMBERS" : "GET", key]));
  if (contents === null) return null;
  if (typeof contents !== "object") return `SET ${contents}`;
  const entries = Array.isArray(contents) ? contents.map((member) => [member]) : Object.entries(contents);
  return `${type === "hash" ? "HSET" : "SADD"} ${entries
    .map((entry) => entry.filter((word) => typeof word === "string").join(" "))
    .toSorted()
    .join(" ")}`;
}
