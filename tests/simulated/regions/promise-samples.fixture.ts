/**
 * The calls of the histories with regions, and what the promise says about each. The kinds are stated here,
 * and not taken from the server, so that a command on the wrong route is noticed.
 */
import {
  type Family,
  FAMILIES,
  PTTL,
  SETS,
  STRINGS,
  LISTS,
  type Sample,
  UNIT_MS,
  WATCH,
  field,
  sample,
  stringSamples,
} from "../../fixtures/samples.fixture.ts";

/**
 * - `read`: answered in the client's region.
 * - `overwrite` and `expire`: the same if the key is plain, and otherwise ordered.
 * - `ordered`: every other write, and serial reads.
 */
export type Kind = "read" | "overwrite" | "expire" | "ordered";

const OVERWRITE =
  /^(SET \S+ \S+( (EX|PX)(AT)? \S+)?|(P?SETEX|MSET|DEL|UNLINK|FLUSH\w+)( .*)?|EXPIRE \S+ -1|KV\.(PUT \S+|DEL) \S+( CONTEXT \S+)?)$/;
const EXPIRE = /^(P?EXPIRE(AT)? \S+ \S+|PERSIST \S+|GETEX \S+ .+)$/;

export function kindOf({ words, isWrite, exception, watch }: Sample): Kind {
  if (!isWrite) return exception === "early" ? "read" : "ordered";
  const commands = words
    .join(" ")
    .split(" ; ")
    .filter((each) => each !== "MULTI" && each !== "EXEC");
  if (watch !== undefined || !commands.every((each) => OVERWRITE.test(each) || EXPIRE.test(each)))
    return "ordered";
  const own = commands.filter((each) => !each.startsWith("SET $other"));
  return own.some((each) => OVERWRITE.test(each)) ? "overwrite" : "expire";
}

const DONE = { meaning: () => "done" } as const;

const READ_CONTEXT = sample("KV.GET $key", {
  meaning: (reply) => {
    const versions = field(reply, "versions");
    return (Array.isArray(versions) ? field(versions[0], "value") : undefined) ?? null;
  },
});
const PUT_SEEN = sample("KV.PUT $key $value CONTEXT $context", DONE);
export const DELETE_SEEN = sample("KV.DEL $key CONTEXT $context", DONE);
export const FLUSHES = [sample("FLUSHDB", DONE), sample("FLUSHALL", DONE)] as const;

/** A lease really expires during its history. The model gives it `LEASE_UNITS`, which no other TTL has. */
export const LEASE_MS = 8_000;
export const LEASE_UNITS = 777;
export const LEASE = sample(`SET $key 5 NX PX ${LEASE_MS}`);

/** The calls that the reference model runs instead of those that it cannot. PING hides the reply. */
export const STAND_INS: ReadonlyMap<Sample, Sample> = new Map([
  [PUT_SEEN, sample("SET $key $value ; PING", DONE)],
  ...[DELETE_SEEN, ...FLUSHES].map((each) => [each, sample("DEL $key ; PING", DONE)] as const),
  [LEASE, sample(`SET $key 5 NX PX ${LEASE_UNITS * UNIT_MS}`)],
]);

/** Each command with several keys writes only one that the history reads, in one step. */
const SEVERAL_KEYS = new Map<Family, readonly string[]>([
  [
    STRINGS,
    [
      "RENAME $key $other",
      "MULTI ; SET $key $value ; EXPIRE $key $s ; EXEC",
      "MULTI ; DEL $key ; SET $key $value ; SET $other 1 ; EXEC",
      "MULTI ; EXPIRE $key $s ; SET $other 1 ; EXEC",
      "MULTI ; INCR $key ; SET $other 1 ; EXEC",
      "SET $other $value ; RENAMENX $other $key",
      "SET $other $value ; COPY $other $key REPLACE",
    ],
  ],
  [
    SETS,
    [
      "SMOVE $key $other a",
      "SUNIONSTORE $key $key $other",
      "SINTERSTORE $key $key $other",
      "SDIFFSTORE $key $other $key",
    ],
  ],
  [LISTS, ["LMOVE $key $key LEFT RIGHT"]],
]);

/**
 * A kind of history: its initial states, the calls of which each history stresses one, and those around it.
 */
export interface Theme extends Omit<Family, "read"> {
  readonly others: readonly Sample[];
  readonly reads: readonly Sample[];
}

const PLAIN_WRITES = stringSamples("SET $key $value", "DEL $key", "PEXPIRE $key $ms");

/** A call that makes a random choice is left out, because after a timeout nobody knows its effect. */
function themeOf(family: Family): Theme {
  const { samples, starts, read, write } = family;
  const own = family === STRINGS ? samples : samples.filter((each) => !STRINGS.samples.includes(each));
  const writes = own.filter(({ isWrite, chosen }) => isWrite && chosen === undefined);
  const several = (SEVERAL_KEYS.get(family) ?? []).map((text) => sample(text));
  return {
    samples: [...writes, ...several],
    starts,
    write,
    others: [...PLAIN_WRITES, write],
    reads: [read, PTTL],
  };
}

const STRING_THEME = themeOf(STRINGS);

export const COMMAND_THEMES: readonly Theme[] = FAMILIES.map(themeOf);

/** What applications do with one key. */
export const USAGE_THEMES: readonly Theme[] = [
  // A cache entry, which stays plain although conditions on it fail.
  {
    ...STRING_THEME,
    starts: [stringSamples("SET $key 5")],
    samples: stringSamples("SET $key $value PX $ms", "PERSIST $key", "MSET $key $value $other 1"),
    others: [
      ...PLAIN_WRITES,
      ...stringSamples("DELEX $key IFEQ 4", "EXPIRE $key $s NX", "EVAL_RO $get 1 $key"),
    ],
  },
  // A counter that a SET has created, so that its first increment may race with plain writes.
  {
    ...STRING_THEME,
    starts: [stringSamples("SET $key 5")],
    samples: stringSamples("PEXPIRE $key $ms", "SET $key $value", "DEL $key"),
    others: stringSamples("INCR $key", "PEXPIRE $key $ms", "PTTL $key"),
  },
  // A lock that expires unless it is renewed.
  {
    ...STRING_THEME,
    starts: [[LEASE]],
    samples: stringSamples("PEXPIRE $key $ms", "SET $key $value PX $ms", "EVAL $renew 1 $key 5 $ms"),
    others: stringSamples("SET $key $value NX PX $ms", "DEL $key", "PEXPIRE $key $ms"),
    reads: [STRINGS.read],
  },
  // A lock or a token that is taken and released, so that its key keeps changing between plain and global.
  {
    ...STRING_THEME,
    samples: stringSamples("SET $key $value NX PX $ms", "SETNX $key $value"),
    others: [...PLAIN_WRITES, ...stringSamples("GETDEL $key", "DEL $key")],
  },
  // A cart, which is written with the context of the latest read in any region.
  {
    ...STRING_THEME,
    starts: STRINGS.starts.map((start) => [...start, READ_CONTEXT]),
    samples: [PUT_SEEN, DELETE_SEEN],
    others: [PUT_SEEN, READ_CONTEXT, ...stringSamples("KV.PUT $key $value IFABSENT", "INCR $key")],
    reads: [READ_CONTEXT],
  },
  // An optimistic transaction.
  { ...STRING_THEME, samples: [WATCH] },
];
