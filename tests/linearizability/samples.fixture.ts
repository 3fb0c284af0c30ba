/**
 * Sample calls of every command that takes keys. Linearizability is checked for all pairs of samples, and
 * `concurrent-commands.test.ts` fails if a command has none. A sample does not specify its command's behavior:
 * `reference.fixture.ts` finds that by running it.
 */
import { IS_NIGHTLY } from "@kvorum/testkit";
import { digestOf } from "../../packages/server/src/programs/lua/engine.ts";
import { COMMANDS } from "../../packages/server/src/registry/table.ts";
import type { Command } from "../../packages/server/src/commands/session/command.ts";
import { type Reply, readReply } from "../processes/raw-replies.fixture.ts";

/**
 * TTLs are multiples of this large unit, and times in replies are rounded to it. Neither clock skew nor the duration of
 * a test can then change a reply.
 */
export const UNIT_MS = 100_000_000;

/**
 * The exceptions to linearizability that docs/concepts/guarantees.md lists. They apply only while another client's write
 * overlaps the call.
 *
 * - `early`: a read without repair may show that write before other commands see it.
 * - `answer`: the effect is linearizable, but the reply may correspond to a different order.
 */
export type Exception = "none" | "early" | "answer";

export interface Sample {
  /**
   * The command and its arguments. The placeholders `$key`, `$value`, `$5kB`, `$100kB` and, for a TTL, `$s`, `$ms`, `$at-s` or `$at-ms`
   * are filled in for each call. A `;` separates commands that are sent together, of which only the last reply counts.
   */
  readonly words: readonly string[];
  readonly command: Command;
  readonly isWrite: boolean;
  readonly exception: Exception;
  /** Whether Redis 7.0 supports this call with the same meaning. */
  readonly isInRedis: boolean;
  /** Normalizes a reply by removing the parts that depend on clocks or members. `nowMs` is in ms since 1970. */
  readonly meaning: (reply: Reply, nowMs: number) => unknown;
  /**
   * For a call that makes a random choice: the deterministic command that has the effect which `reply` reports, and the reply
   * that this command must then give. `reply` is null if the call has failed.
   */
  readonly chosen?: (reply: unknown) => readonly [command: string, reply: string];
  /** Whether the call is a `WATCH`, or the transaction that follows one on the same connection. */
  readonly watch?: "begins" | "ends";
}

/** A use of a sample. Each call in a history has a distinct `number` from 1 to 99, which determines its value and TTL. */
export interface Call {
  readonly sample: Sample;
  readonly number: number;
}

/** Every command and subcommand that takes keys, except those with a source and a destination, which claim no atomicity. */
export const KEY_COMMANDS: readonly Command[] = COMMANDS.commands
  .flatMap((command) => command.subcommands?.commands ?? [command])
  .filter(({ name, firstKey, lastKey }) => firstKey > 0 && lastKey <= firstKey && !/^s\w+store$/.test(name));

/** Builds a sample from a space-separated command. A word that is a key of `SCRIPTS` stands for that script. */
export function sample(text: string, traits: Partial<Sample> = {}): Sample {
  const words = text.split(" ");
  const commands = text.split(" ; ").flatMap((each) => {
    const [first, second] = each.toLowerCase().split(" ");
    return KEY_COMMANDS.filter(({ name }) => name === first || name === `${first}|${second}`);
  });
  const [command] = commands;
  if (command === undefined) throw new Error(`${text} is not a command that takes keys`);
  const isWrite = traits.isWrite ?? commands.some(({ effect }) => effect === "write");
  const isInRedis = command.group !== "kvorum" && Number.parseFloat(command.since) <= 7;
  const exception = isWrite ? "none" : "early";
  return { words, command, isWrite, exception, isInRedis, meaning: (reply) => reply, ...traits };
}

const LIMIT =
  'local n = redis.call("incr", KEYS[1]) if n == 1 then redis.call("pexpire", KEYS[1], ARGV[1]) end return n';
const GETTER = 'return redis.call("get", KEYS[1])';

const SCRIPTS: Readonly<Record<string, string>> = {
  $release:
    'if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end',
  $renew:
    'if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("pexpire", KEYS[1], ARGV[2]) else return 0 end',
  $extend:
    'local left = redis.call("pttl", KEYS[1]) if left < 0 then return 0 end return redis.call("pexpire", KEYS[1], left + ARGV[1])',
  $replace:
    'local left = redis.call("pttl", KEYS[1]) return redis.call("set", KEYS[1], ARGV[1], "px", left > 0 and left or ARGV[2])',
  // The string 10, from the documentation of DUMP.
  $dumped: "\x00\xc0\n\n\x00n\x9fWE\x0e\xaec\xbb",
  $draw: 'local n = math.random(5) redis.call("set", KEYS[1], n, "keepttl") return n',
  "$copy-ttl": `local left = redis.call("pttl", KEYS[1]) return redis.call("set", KEYS[1], math.floor(left / ${UNIT_MS} + 0.5), "keepttl")`,
  $limit: LIMIT,
  "$limit-sha": digestOf(Buffer.from(LIMIT)),
  $get: GETTER,
  "$get-sha": digestOf(Buffer.from(GETTER)),
  $rotate:
    'local old = redis.call("hget", KEYS[1], "f") redis.call("hset", KEYS[1], "f", ARGV[1], "g", old or 0) return old',
};

/** Returns a call's arguments with the placeholders filled in. `nowMs` is in ms since 1970. */
export function wordsOf({ sample: { words }, number }: Call, key: string, nowMs: number): string[] {
  const ms = number * UNIT_MS;
  const filled: Readonly<Record<string, string | number>> = {
    $key: key,
    // Multi-key commands are not atomic, so their second key is a fresh one that the history never reads.
    $other: `${key}-${number}`,
    $value: 100 * number,
    $5kB: `${number}${"v".repeat(5_000)}`,
    $100kB: `${number}${"v".repeat(100_000)}`,
    $s: ms / 1000,
    $ms: ms,
    "$at-s": Math.round((nowMs + ms) / 1000),
    "$at-ms": Math.round(nowMs + ms),
  };
  return words.map((word) => (word.startsWith("$") ? String(filled[word] ?? SCRIPTS[word]) : word));
}

/** Like `wordsOf`, with each of the call's commands by itself. */
export function commandsOf(call: Call, key: string, nowMs: number): string[][] {
  const commands: string[][] = [[]];
  for (const word of wordsOf(call, key, nowMs)) {
    if (word === ";") commands.push([]);
    else commands.at(-1)?.push(word);
  }
  return commands;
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

/** The bytes of a collection, which begin with a length, depend on the order of insertion. The reference does not keep that. */
function inAnyOrder(value: Reply | undefined): Reply | undefined {
  return typeof value === "string" && value.startsWith("\0") ? value.split("").toSorted().join("") : value;
}

/** Extracts the values from a `KV.GET` reply. A tombstone next to another version also counts as a sibling. */
function values(reply: Reply): unknown {
  const versions = field(reply, "versions");
  const live = Array.isArray(versions) ? versions.map((version) => inAnyOrder(field(version, "value"))) : [];
  const tombstones = Number(field(reply, "tombstones"));
  return live.length + tombstones > 1 ? { siblings: live, tombstones } : live;
}

const LOOSE = { exception: "answer" } as const;
const OURS = { isInRedis: false } as const;
const RECEIPT = { meaning: () => "receipt" } as const;
const EXISTED: Partial<Sample> = { meaning: (reply) => field(reply, "existed") };
const EXACT_READ = { isWrite: false, exception: "none" } as const;

const GET = sample("GET $key");
export const PTTL = sample("PTTL $key", time(1, "now"));
export const SIBLINGS = sample("KV.GET $key", { meaning: values });
export const SIBLINGS_ANYWHERE = sample("KV.GET $key R all", { meaning: values });

/** Samples that are run concurrently with each other, with the initial states and final calls of their histories. */
export interface Family {
  readonly samples: readonly Sample[];
  /** Command sequences that put a key into each of the initial states of a history. */
  readonly starts: readonly (readonly Sample[])[];
  readonly read: Sample;
  /** A final write that exposes hidden damage: siblings make it fail, and a stale causal context would hide its result. */
  readonly write: Sample;
}

const DRAW = sample("EVAL $draw 1 $key", { chosen: (n) => [`SET $key ${String(n)} KEEPTTL`, '"OK"'] });
const POP = sample("SPOP $key", {
  chosen: (member) => (typeof member === "string" ? [`SREM $key ${member}`, "1"] : ["SCARD $key", "0"]),
});

/** Conditional commands compare with 5, the initial value in most histories. */
const STRING_SAMPLES: readonly Sample[] = [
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

  sample("EXPIRE $key $s"),
  sample("EXPIRE $key -1"),
  sample("PEXPIRE $key $ms"),
  sample("EXPIREAT $key $at-s"),
  sample("PEXPIREAT $key $at-ms"),
  sample("PERSIST $key"),
  sample("GETEX $key EX $s"),
  sample("GETEX $key PERSIST"),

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
  sample("KV.INCR $key 3 TTL $ms"),
  sample("RESTORE $key $ms $dumped REPLACE"),
  sample("DUMP $key", OURS),
  sample("EVAL $release 1 $key 5"),
  sample("EVAL $renew 1 $key 5 $ms"),
  // Extend by more than any other TTL, so that `GT` and `LT` never compare expiry times that differ only by clock readings.
  sample(`EVAL $extend 1 $key ${100 * UNIT_MS}`),
  sample("EVAL $replace 1 $key $value $ms"),
  sample("EVAL $copy-ttl 1 $key"),
  DRAW,
  sample("SCRIPT LOAD $limit ; EVALSHA $limit-sha 1 $key $ms"),
  sample("EVAL_RO $get 1 $key", EXACT_READ),
  sample("SCRIPT LOAD $get ; EVALSHA_RO $get-sha 1 $key", EXACT_READ),
  sample("MULTI ; INCR $key ; EXPIRE $key $s ; GET $key ; EXEC"),
  sample("WATCH $key ; UNWATCH", EXACT_READ),
];

/** Sets a key that has expired when the next command is sent, because the player waits `Site.expiryUs` after it. */
export const EXPIRING = sample("SET $key 5 PX 1");

const STRING_STARTS: Family["starts"] = [
  [],
  [sample("SET $key 5")],
  [sample("SET $key 5 PX $ms")],
  [sample("INCRBY $key 5")],
  [sample("INCRBY $key 5"), sample("PEXPIRE $key $ms")],
  [sample("SET $key 4 PX $ms"), sample("INCR $key")],
  [sample("INCR $key"), sample("DEL $key")],
  [EXPIRING],
];

export const STRINGS: Family = {
  samples: STRING_SAMPLES,
  starts: STRING_STARTS,
  read: GET,
  write: sample("INCR $key"),
};

/** The order of fields and members is not specified. */
function sorted(reply: Reply): unknown {
  if (Array.isArray(reply)) return reply.map((each) => JSON.stringify(sorted(each))).toSorted();
  return typeof reply === "object" && reply !== null ? Object.entries(reply).map(String).toSorted() : reply;
}

const WITHOUT_KEY: Partial<Sample> = { meaning: (reply) => (Array.isArray(reply) ? reply[1] : reply) };
const UNORDERED = { meaning: sorted } as const;

/** Builds the family of a type. `fill` creates a value of it. Commands of other types stand for their kind. */
function collection(fill: string, read: Sample, write: Sample, samples: readonly Sample[]): Family {
  const others = [
    "TYPE $key",
    "SET $key $value",
    "DEL $key",
    "EXPIRE $key $s",
    "PERSIST $key",
    "INCR $key",
    "EXPIRE $key $s NX",
  ];
  return {
    samples: [
      read,
      write,
      PTTL,
      ...samples,
      ...STRING_SAMPLES.filter(({ words }) => others.includes(words.join(" "))),
    ],
    starts: [
      [],
      [sample(fill)],
      [sample(fill), sample("PEXPIRE $key $ms")],
      [sample(fill), sample("DEL $key")],
      [EXPIRING],
    ],
    read,
    write,
  };
}

export const HASHES = collection(
  "HSET $key f 5",
  sample("HGETALL $key", UNORDERED),
  sample("HINCRBY $key f 1"),
  [
    sample("HGET $key f"),
    sample("HMGET $key f g"),
    sample("HKEYS $key", UNORDERED),
    sample("HVALS $key", UNORDERED),
    sample("HLEN $key"),
    sample("HEXISTS $key g"),
    sample("HSTRLEN $key f"),
    sample("HRANDFIELD $key 9", UNORDERED),
    sample("HSCAN $key 0", UNORDERED),
    sample("HSET $key g $value"),
    sample("HMSET $key f $value g 1"),
    sample("HSETNX $key f $value"),
    sample("HDEL $key f"),
    sample("HINCRBYFLOAT $key g 10"),
    sample("KV.FIELDS $key SET g $value DEL f TTL $ms"),
    sample("EVAL $rotate 1 $key $value"),
    sample("MULTI ; DEL $key ; HSET $key f $value ; PEXPIRE $key $ms ; EXEC"),
    sample("MULTI ; HGET $key f ; HLEN $key ; EXEC", EXACT_READ),
  ],
);

export const SETS = collection(
  "SADD $key a",
  sample("SMEMBERS $key", UNORDERED),
  sample("SADD $key $value"),
  [
    sample("SCARD $key"),
    sample("SISMEMBER $key a"),
    sample("SMISMEMBER $key a b"),
    sample("SRANDMEMBER $key 99", UNORDERED),
    sample("SSCAN $key 0", UNORDERED),
    sample("SUNION $key $other", UNORDERED),
    sample("SINTER $key", UNORDERED),
    sample("SDIFF $key $other", UNORDERED),
    sample("SINTERCARD 1 $key"),
    sample("SADD $key a b"),
    sample("SREM $key a"),
    sample("SPOP $key 99", UNORDERED),
    POP,
  ],
);

export const SORTED_SETS = collection(
  "ZADD $key 5 a",
  sample("ZRANGE $key 0 -1 WITHSCORES"),
  sample("ZINCRBY $key 1 a"),
  [
    sample("ZRANDMEMBER $key 99", UNORDERED),
    sample("ZMPOP 1 $key MIN", WITHOUT_KEY),
    ...[
      "ZCARD $key",
      "ZSCORE $key a",
      "ZMSCORE $key a b",
      "ZRANK $key a",
      "ZREVRANK $key a",
      "ZCOUNT $key 0 5",
      "ZLEXCOUNT $key - +",
      "ZREVRANGE $key 0 0",
      "ZRANGEBYSCORE $key (5 inf",
      "ZREVRANGEBYSCORE $key 5 0",
      "ZRANGEBYLEX $key - +",
      "ZREVRANGEBYLEX $key + -",
      "ZSCAN $key 0",
      "ZADD $key GT CH $value b",
      "ZREM $key a",
      "ZREMRANGEBYRANK $key 0 0",
      "ZREMRANGEBYLEX $key - +",
      "ZPOPMIN $key",
      "ZPOPMAX $key 2",
      "MULTI ; ZREMRANGEBYSCORE $key 0 5 ; ZADD $key $value $value ; ZCARD $key ; EXEC",
    ].map((text) => sample(text)),
  ],
);

export const LISTS = collection(
  "RPUSH $key a b",
  sample("LRANGE $key 0 -1"),
  sample("RPUSH $key $value"),
  [
    "LLEN $key",
    "LINDEX $key -1",
    "LPOS $key b",
    "LPUSHX $key $value",
    "RPUSHX $key $value",
    "LPOP $key",
    "RPOP $key 2",
    "LSET $key 0 $value",
    "LINSERT $key AFTER a $value",
    "LREM $key 0 a",
    "LTRIM $key 1 -1",
    "MULTI ; LPUSH $key $value ; RPOPLPUSH $key $key ; EXEC",
  ]
    .map((text) => sample(text))
    .concat(sample("LMPOP 1 $key LEFT", WITHOUT_KEY)),
);

/** The string samples with these texts. */
export function stringSamples(...texts: readonly string[]): Sample[] {
  return texts.map((text) => STRING_SAMPLES.find(({ words }) => words.join(" ") === text) ?? sample(text));
}

/** Commands that read or set the expiry. Their order can be wrong in a way that only a third request shows. */
export const EXPIRIES: Family = {
  ...STRINGS,
  starts: [[sample("SET $key 5")], [sample("SET $key 5 PX $ms")], [sample("INCRBY $key 5")]],
  samples: stringSamples(
    "GET $key",
    "KV.GET $key SERIAL",
    "EXPIRE $key $s",
    "PERSIST $key",
    "GETEX $key EX $s",
    "PEXPIRE $key $ms GT",
    "SET $key $value XX",
    "EVAL $copy-ttl 1 $key",
    "EVAL $replace 1 $key $value $ms",
    "MULTI ; INCR $key ; EXPIRE $key $s ; GET $key ; EXEC",
  ),
};

/** Commands whose result differs between two attempts, so that the reply of an attempt that lost can be told from the right one. */
export const RANDOM_CHOICES: readonly Family[] = [
  { ...SETS, starts: [[sample("SADD $key a b c d e f g")]], samples: [POP] },
  { ...STRINGS, samples: [DRAW, ...stringSamples("INCR $key", "KV.GET $key SERIAL")] },
];

/** Commands that return a large value, given as the placeholder `$5kB` or `$100kB`. */
export function largeReplies(value: string): Family {
  const set = sample(`SET $key ${value}`);
  const others = [`GETSET $key ${value}`, `SET $key ${value} NX GET`, "GETDEL $key", "GETEX $key EX $s"];
  return { samples: [set, ...stringSamples(...others)], starts: [[set]], read: GET, write: set };
}

export const WATCH = sample("WATCH $key", { ...EXACT_READ, watch: "begins" });

/** Reads of a watched key. They have no exception, because the transaction may be computed from them. */
export const WATCHED_READS = [
  sample("GET $key", EXACT_READ),
  sample("MGET $other $key", EXACT_READ),
  sample("EXISTS $key", EXACT_READ),
  sample("GETEX $key", EXACT_READ),
  sample("PTTL $key", { ...EXACT_READ, ...time(1, "now") }),
  sample("KV.GET $key", { ...EXACT_READ, meaning: values }),
];

export const WATCHED_TRANSACTIONS = ["SET $key $value", "INCR $key", "DEL $key", "PEXPIRE $key $ms"].map(
  (text) => sample(`MULTI ; ${text} ; EXEC`, { watch: "ends" }),
);

export const FAMILIES: readonly Family[] = [STRINGS, HASHES, SETS, SORTED_SETS, LISTS];
/** The families of the longer checks. All collections take the same route through the cluster, so two stand for them in the gate. */
export const PAIRED_FAMILIES = IS_NIGHTLY ? FAMILIES : [STRINGS, HASHES, SETS];
export const SAMPLES: readonly Sample[] = FAMILIES.flatMap(({ samples }) => samples);
