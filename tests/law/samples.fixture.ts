/**
 * Sample calls of every command that takes keys. Linearizability is checked for all pairs of samples, and `law.test.ts` fails if a
 * command has none. A sample does not specify its command's behaviour: `reference.fixture.ts` finds that by running it.
 */
import { COMMANDS } from "../../packages/server/src/resp/commands/table.ts";
import type { Command } from "../../packages/server/src/resp/session/command.ts";
import { type Reply, readReply } from "../processes/raw-replies.fixture.ts";

/**
 * TTLs are multiples of this large unit, and times in replies are rounded to it. Neither clock skew nor the duration of
 * a test can then change a reply.
 */
export const UNIT_MS = 100_000_000;

/**
 * The exceptions to linearizability that docs/guarantees.md lists. They apply only while another client's write
 * overlaps the call.
 *
 * - `early`: a read without repair may show that write before other commands see it.
 * - `answer`: the effect is linearizable, but the reply may correspond to a different order.
 * - `stale-ttl`: a script may use the TTL from before that write, if the write changes only the TTL.
 */
export type Exception = "none" | "early" | "answer" | "stale-ttl";

export interface Sample {
  /**
   * The command and its arguments. The placeholders `$key`, `$value` and, for a TTL, `$s`, `$ms`, `$at-s` or `$at-ms`
   * are filled in for each call.
   */
  readonly words: readonly string[];
  readonly command: Command;
  readonly isWrite: boolean;
  readonly exception: Exception;
  /** Whether Redis 7.0 supports this call with the same meaning. */
  readonly isInRedis: boolean;
  /** Normalizes a reply by removing the parts that depend on clocks or members. `nowMs` is in ms since 1970. */
  readonly meaning: (reply: Reply, nowMs: number) => unknown;
}

/** A use of a sample. Each call in a history has a distinct `number` from 1 to 99, which determines its value and TTL. */
export interface Call {
  readonly sample: Sample;
  readonly number: number;
}

/** Every command and subcommand that takes keys. */
export const KEY_COMMANDS: readonly Command[] = COMMANDS.commands
  .flatMap((command) => command.subcommands?.commands ?? [command])
  .filter(({ firstKey }) => firstKey > 0);

/** Builds a sample from a space-separated command. A word that is a key of `SCRIPTS` stands for that script. */
export function sample(text: string, traits: Partial<Sample> = {}): Sample {
  const words = text.split(" ");
  const names = [words[0], `${words[0]}|${words[1]}`].map((name) => name?.toLowerCase());
  const command = KEY_COMMANDS.find(({ name }) => names.includes(name));
  if (command === undefined) throw new Error(`${text} is no command on keys`);
  const isWrite = traits.isWrite ?? command.effect === "write";
  const isInRedis = command.group !== "kvorum" && Number.parseFloat(command.since) <= 7;
  const exception = isWrite ? "none" : "early";
  return { words, command, isWrite, exception, isInRedis, meaning: (reply) => reply, ...traits };
}

const SCRIPTS: Readonly<Record<string, string>> = {
  $release:
    'if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end',
  $renew:
    'if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("pexpire", KEYS[1], ARGV[2]) else return 0 end',
  // SHA-1 digests of lock libraries' scripts that need several conditional writes.
  $extend: "a4e8783852e6b949f9ef3a97212805108459a890",
  $obtain: "80a1b5f2cfccec3b7119ba7721d2127682b691a7",
  $left: "6484da7d58920897fdc22b7f9afd1a3d47524ea8",
  "$renew-or-acquire": "b6b55c439e02c6f52ffb8be7ec8c0d0ac816ea79",
};

/** Returns a call's arguments with the placeholders filled in. `nowMs` is in ms since 1970. */
export function wordsOf({ sample: { words }, number }: Call, key: string, nowMs: number): string[] {
  const ms = number * UNIT_MS;
  const filled: Readonly<Record<string, string | number>> = {
    $key: key,
    // Multi-key commands are not atomic, so their second key is a fresh one that the history never reads.
    $other: `${key}-${number}`,
    $value: 100 * number,
    $s: ms / 1000,
    $ms: ms,
    "$at-s": Math.round((nowMs + ms) / 1000),
    "$at-ms": Math.round(nowMs + ms),
  };
  return words.map((word) => (word.startsWith("$") ? String(filled[word] ?? SCRIPTS[word]) : word));
}

export const ERROR = "error: ";

/** Normalizes a RESP3 reply into a comparable string. Errors start with the `ERROR` prefix. */
export function meaningOf({ meaning }: Sample, reply: string, nowMs: number): string {
  if (!reply.startsWith("-")) return JSON.stringify(meaning(readReply(reply), nowMs));
  // Drop the text of a CONDITION error: it contains a causal context, which differs between clusters.
  return reply.startsWith("-CONDITION") ? `${ERROR}CONDITION` : ERROR + reply.slice(1).trim();
}

function time(unitMs: number, from: "now" | "1970"): Partial<Sample> {
  return {
    meaning: (reply, nowMs) =>
      typeof reply === "number" && reply >= 0
        ? Math.abs(Math.round((reply * unitMs - (from === "now" ? 0 : nowMs)) / UNIT_MS))
        : reply,
  };
}

function field(reply: Reply | undefined, name: string): Reply | undefined {
  return typeof reply === "object" && reply !== null && !Array.isArray(reply) ? reply[name] : undefined;
}

/** Extracts the values from a `KV.GET` reply. A tombstone next to another version also counts as a sibling. */
function values(reply: Reply): unknown {
  const versions = field(reply, "versions");
  const live = Array.isArray(versions) ? versions.map((version) => field(version, "value")) : [];
  const tombstones = Number(field(reply, "tombstones"));
  return live.length + tombstones > 1 ? { siblings: live, tombstones } : live;
}

const LOOSE = { exception: "answer" } as const;
const OURS = { isInRedis: false } as const;
const RECEIPT = { meaning: () => "receipt" } as const;
const EXISTED: Partial<Sample> = { meaning: (reply) => field(reply, "existed") };
const EXACT_READ = { isWrite: false, exception: "none" } as const;

export const GET = sample("GET $key");
export const PTTL = sample("PTTL $key", time(1, "now"));
export const SIBLINGS = sample("KV.GET $key", { meaning: values });
export const SIBLINGS_ANYWHERE = sample("KV.GET $key R all", { meaning: values });

/** The samples. Conditional commands compare with 5, the initial value in most histories. */
export const SAMPLES: readonly Sample[] = [
  GET,
  PTTL,
  sample("MGET $key $other"),
  sample("EXISTS $key"),
  sample("TOUCH $key $other"),
  sample("TYPE $key"),
  sample("STRLEN $key"),
  sample("GETRANGE $key 0 1"),
  sample("SUBSTR $key -2 -1"),
  sample("DIGEST $key"),
  sample("TTL $key", time(1000, "now")),
  sample("EXPIRETIME $key", time(1000, "1970")),
  sample("PEXPIRETIME $key", time(1, "1970")),
  sample("GETEX $key", { isWrite: false }),
  // Not checked against Redis, which also reports expired keys that are still in its memory.
  sample("MEMORY USAGE $key", { ...OURS, meaning: (reply) => reply !== null }),
  sample("KV.EXPLAIN $key", { meaning: () => "explanation" }),
  SIBLINGS,
  sample("KV.GET $key REPAIR before", { ...EXACT_READ, meaning: values }),
  sample("KV.GET $key SERIAL", { ...EXACT_READ, meaning: values }),

  sample("SET $key $value"),
  sample("SET $key $value PX $ms"),
  sample("SET $key $value EXAT $at-s"),
  sample("SET $key $value PXAT 1"),
  sample("SETEX $key $s $value"),
  sample("PSETEX $key $ms $value"),
  sample("MSET $key $value $other 1"),
  sample("KV.PUT $key $value", RECEIPT),
  sample("DEL $key", LOOSE),
  sample("UNLINK $other $key", LOOSE),
  sample("KV.DEL $key", { ...LOOSE, ...EXISTED }),

  sample("EXPIRE $key $s", LOOSE),
  sample("EXPIRE $key -1", LOOSE),
  sample("PEXPIRE $key $ms", LOOSE),
  sample("EXPIREAT $key $at-s", LOOSE),
  sample("PEXPIREAT $key $at-ms", LOOSE),
  sample("PERSIST $key", LOOSE),
  sample("GETEX $key EX $s", LOOSE),
  sample("GETEX $key PERSIST", LOOSE),

  sample("EXPIRE $key $s NX"),
  sample("EXPIRE $key $s XX"),
  sample("PEXPIRE $key $ms GT"),
  sample("PEXPIRE $key $ms LT"),
  sample("EXPIRE $key -1 XX"),
  sample("SET $key $value KEEPTTL"),
  sample("SET $key $value NX PX $ms"),
  sample("SET $key $value XX"),
  sample("SET $key $value XX PX $ms"),
  sample("SET $key $value GET KEEPTTL"),
  sample("SET $key $value IFEQ 5", OURS),
  sample("SETNX $key $value"),
  sample("MSETNX $key $value"),
  sample("GETSET $key $value"),
  sample("GETDEL $key"),
  sample("DELEX $key"),
  sample("DELEX $key IFEQ 5"),
  sample("INCR $key"),
  sample("DECR $key"),
  sample("INCRBY $key 3"),
  sample("DECRBY $key 2"),
  sample("INCRBYFLOAT $key 10"),
  sample("APPEND $key 1"),
  sample("SETRANGE $key 0 9"),
  sample("KV.PUT $key $value IFABSENT", RECEIPT),
  sample("KV.DEL $key IFVALUE 5", EXISTED),
  sample("EVAL $release 1 $key 5"),
  sample("EVAL $renew 1 $key 5 $ms"),
  sample("EVALSHA $renew-or-acquire 1 $key 5 $ms", OURS),
  sample("EVALSHA $obtain 1 $key 57 1 $ms", OURS),
  // Extend by more than any other TTL, so that `GT` and `LT` never compare expiry times that differ only by clock readings.
  sample(`EVALSHA $extend 1 $key 5 ${100 * UNIT_MS} 0`, { ...OURS, exception: "stale-ttl" }),
  sample("EVALSHA $left 1 $key 5", { ...OURS, ...EXACT_READ, ...time(1, "now") }),
];

/** Sets a key that has expired when the next command is sent, because the player waits `Site.expiryUs` after it. */
export const EXPIRING = sample("SET $key 5 PX 1");

/** Command sequences that put a key into each of the initial states of a history. */
export const STARTS: readonly (readonly Sample[])[] = [
  [],
  [sample("SET $key 5")],
  [sample("SET $key 5 PX $ms")],
  [sample("INCRBY $key 5")],
  [sample("INCRBY $key 5"), sample("PEXPIRE $key $ms")],
  [sample("SET $key 4 PX $ms"), sample("INCR $key")],
  [sample("INCR $key"), sample("DEL $key")],
  [EXPIRING],
];
