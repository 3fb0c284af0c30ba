/** Commands on sorted sets, with Redis's rules and error texts. */
import { type Bytes, sumDecimals } from "@kvorum/core";
import { argument, latin1 } from "../../protocol/arguments.ts";
import { isWord } from "../../protocol/command-table.ts";
import { NULL_ARRAY, type Reply } from "../../protocol/reply.ts";
import { countAt, lookUp, multiPop, randomEntries, removeAll, scan, wordAt, between } from "./collections.ts";
import {
  type Definition,
  type KeyCommand,
  SYNTAX_ERROR,
  fail,
  integerAt,
  keyCommands,
  wrongArity,
} from "./key-command.ts";
import { ENTRY_US, type KeyState } from "./key-state.ts";
import { decodeScore, encodeScore, parseScore, scoreText, parseDouble } from "./scores.ts";

const ADD_OPTIONS = ["nx", "xx", "gt", "lt", "ch", "incr"] as const;
type AddOptions = Partial<Record<(typeof ADD_OPTIONS)[number], boolean>>;

/** CPU time for formatting a score, and for the exact difference of two scores, in µs. */
const SCORE_US = 0.5;
const DIFFERENCE_US = 10;

export const SORTED_SET_COMMANDS: readonly KeyCommand[] = keyCommands("sorted-set", {
  "zcard 2 1.2.0 readonly fast": {
    summary: "Count the members",
    apply: (key) => key.entries("zset").size,
    acl: { keyFlags: ["RO"] },
  },
  "zscore 3 1.2.0 readonly fast": {
    summary: "Get the score of a member",
    apply: (key, args) => scoreOf(key, argument(args, 2)),
  },
  "zmscore -3 6.2.0 readonly fast": {
    summary: "Get the scores of the given members",
    apply: (key, args) => args.slice(2).map((member) => scoreOf(key, member)),
  },
  "zrank -3 2.0.0 readonly fast": ranking("Get the rank of a member, from the lowest score", "zrank"),
  "zrevrank -3 2.0.0 readonly fast": ranking("Get the rank of a member, from the highest score", "zrevrank"),
  "zcount 4 2.0.0 readonly fast": {
    summary: "Count the members in a range of scores",
    apply: (key, args) => inRange(key, args, "byscore").length,
  },
  "zlexcount 4 2.8.9 readonly fast": {
    summary: "Count the members in a lexicographical range",
    apply: (key, args) => inRange(key, args, "bylex").length,
  },
  "zrange -4 1.2.0 readonly": listing("Get a range of members"),
  "zrevrange -4 1.2.0 readonly": listing("Get members by rank, in reverse", "rank", true),
  "zrangebyscore -4 1.0.5 readonly": listing("Get members by score", "byscore", false),
  "zrevrangebyscore -4 2.2.0 readonly": listing("Get members by score, in reverse", "byscore", true),
  "zrangebylex -4 2.8.9 readonly": listing("Get a lexicographical range", "bylex", false),
  "zrevrangebylex -4 2.8.9 readonly": listing("Get a lexicographical range, in reverse", "bylex", true),
  "zrandmember -2 6.2.0 readonly": {
    summary: "Get random members",
    carriesValues: true,
    apply: (key, args) =>
      randomEntries(key, "zset", args, "withscores", (entry) => [
        argument(entry, 0),
        double(key, decodeScore(argument(entry, 1))),
      ]),
  },
  "zscan -3 2.8.0 readonly": {
    summary: "Get the members that match a pattern, in one page",
    carriesValues: true,
    apply: (key, args) =>
      scan(key, "zset", args, () =>
        ranked(key).map(({ member, score }) => [member, Buffer.from(double(key, score).double)]),
      ),
  },
  "zadd -4 1.2.0 write denyoom fast": {
    summary: "Add members, or change their scores",
    apply: (key, args) => add(key, args, {}),
    acl: { keyFlags: ["RW", "update"] },
  },
  "zincrby 4 1.2.0 write denyoom fast": {
    summary: "Increment the score of a member",
    apply: (key, args) => add(key, args, { incr: true }),
  },
  "zrem -3 1.2.0 write fast": {
    summary: "Remove members; deletes the key if no members remain",
    apply: (key, args) => removeAll(key, "zset", args.slice(2)),
    acl: { keyFlags: ["RW", "delete"] },
  },
  "zremrangebyrank 4 2.0.0 write": removing("Remove the members in a range of ranks", "rank"),
  "zremrangebyscore 4 1.2.0 write": removing("Remove the members in a range of scores", "byscore"),
  "zremrangebylex 4 2.8.9 write": removing("Remove the members in a lexicographical range", "bylex"),
  "zpopmin -2 5.0.0 write fast": popping("Remove and return the members with the lowest scores", "min"),
  "zpopmax -2 5.0.0 write fast": popping("Remove and return the members with the highest scores", "max"),
  "zmpop -4 7.0.0 write movablekeys": {
    summary: "Remove and return members from either end of a single sorted set",
    ...multiPop(["min", "max"], pop),
    acl: { keyFlags: ["RW", "access", "delete"] },
  },
});

function double(key: KeyState, score: number): { double: string } {
  key.charge(SCORE_US);
  return { double: scoreText(score) };
}

function scoreOf(key: KeyState, member: Bytes): Reply {
  const stored = lookUp(key.entries("zset"), member)?.[1];
  return stored === undefined ? null : double(key, decodeScore(stored));
}

function pairsOf(key: KeyState, found: readonly Scored[]): Reply[][] {
  return found.map(({ member, score }) => [member, double(key, score)]);
}

function membersOf(found: readonly Scored[]): Bytes[] {
  return found.map(({ member }) => member);
}

function ranking(summary: string, command: "zrank" | "zrevrank"): Definition {
  const apply: KeyCommand["apply"] = (key, args) => {
    if (args.length > 4) fail(wrongArity(command));
    if (args.length === 4 && !isWord(argument(args, 3), "withscore")) fail(SYNTAX_ERROR);
    const wanted = latin1(argument(args, 2));
    const rank = ranked(key, command === "zrevrank").findIndex(({ name }) => name === wanted);
    if (args.length === 3) return rank < 0 ? null : rank;
    return rank < 0 ? NULL_ARRAY : [rank, scoreOf(key, argument(args, 2))];
  };
  return { summary, apply };
}

/** Defines ZRANGE, or one of its older variants, whose name fixes the kind of the range and its direction. */
function listing(summary: string, fixedKind?: RangeKind, isAlwaysReverse?: boolean): Definition {
  const apply: KeyCommand["apply"] = (key, args) => {
    let kind = fixedKind;
    let isReverse = isAlwaysReverse;
    let hasScores = false;
    let offset = 0;
    let count = -1;
    for (let i = 4; i < args.length; i++) {
      const option = wordAt(args, i, ["withscores", "limit", "rev", "byscore", "bylex"]);
      if (option === "withscores") hasScores = true;
      else if (option === "limit" && i + 2 < args.length)
        [offset, count] = [integerAt(args, ++i), integerAt(args, ++i)];
      else if (option === "rev" && isReverse === undefined) isReverse = true;
      else if ((option === "byscore" || option === "bylex") && kind === undefined) kind = option;
      else fail(SYNTAX_ERROR);
    }
    kind ??= "rank";
    if (kind === "rank" && count !== -1)
      fail(`${SYNTAX_ERROR}, LIMIT is only supported in combination with either BYSCORE or BYLEX`);
    if (kind === "bylex" && hasScores)
      fail(`${SYNTAX_ERROR}, WITHSCORES not supported in combination with BYLEX`);
    let found = inRange(key, args, kind, isReverse);
    if (kind !== "rank")
      found = offset < 0 ? [] : found.slice(offset, count < 0 ? undefined : offset + count);
    key.charge((found.length * ENTRY_US) / 2);
    return hasScores ? { pairs: pairsOf(key, found) } : membersOf(found);
  };
  return { summary, carriesValues: true, apply };
}

function removing(summary: string, kind: RangeKind): Definition {
  return {
    summary,
    apply: (key, args) => removeAll(key, "zset", membersOf(inRange(key, args, kind))),
    acl: { keyFlags: ["RW", "delete"] },
  };
}

function pop(key: KeyState, end: "min" | "max", count: number): Reply[][] {
  const found = ranked(key, end === "max").slice(0, count);
  removeAll(key, "zset", membersOf(found));
  return pairsOf(key, found);
}

function popping(summary: string, end: "min" | "max"): Definition {
  const apply: KeyCommand["apply"] = (key, args) => {
    if (args.length > 3) fail(SYNTAX_ERROR);
    return args.length === 2 ? pop(key, end, 1).flat() : { pairs: pop(key, end, countAt(args, 2)) };
  };
  return {
    summary,
    carriesValues: true,
    apply,
    acl: { keyFlags: ["RW", "access", "delete"] },
  };
}

/** Parses the arguments of ZADD. Returns the members with their scores, and adds the options to `options`. */
function additionsOf(args: readonly Bytes[], options: AddOptions): Pick<Scored, "member" | "score">[] {
  let at = 2;
  for (let option; (option = wordAt(args, at, ADD_OPTIONS)) !== undefined; at++) options[option] = true;
  const { nx = false, xx = false, gt = false, lt = false, incr = false } = options;
  const length = (args.length - at) / 2;
  if (length === 0 || !Number.isInteger(length)) fail(SYNTAX_ERROR);
  if (nx && xx) fail("ERR XX and NX options at the same time are not compatible");
  if ([nx, gt, lt].filter(Boolean).length > 1)
    fail("ERR GT, LT, and/or NX options at the same time are not compatible");
  if (incr && length > 1) fail("ERR INCR option supports a single increment-element pair");
  return Array.from({ length }, (_, i) => {
    const score = parseScore(argument(args, at + 2 * i));
    if (Number.isNaN(score)) fail("ERR value is not a valid float");
    return { score, member: argument(args, at + 2 * i + 1) };
  });
}

function add(key: KeyState, args: readonly Bytes[], options: AddOptions): Reply {
  const additions = additionsOf(args, options);
  const { nx = false, xx = false, gt = false, lt = false, ch = false, incr = false } = options;
  key.charge(incr ? DIFFERENCE_US : additions.length * SCORE_US);
  let counted = 0;
  for (const { member, score: given } of additions) {
    const stored = lookUp(key.entries("zset"), member)?.[1];
    const old = stored === undefined ? null : decodeScore(stored);
    if (old === null ? xx : nx) continue;
    const score = incr && old !== null ? old + given : given;
    if (Number.isNaN(score)) fail("ERR resulting score is not a number (NaN)");
    if (old !== null && ((gt && score <= old) || (lt && score >= old))) continue;
    const text = stored !== undefined && score === old ? stored : encodeScore(score);
    // `merge` adds the amounts up again, so each includes the rounding. Infinity is a plain value.
    const amount = incr ? sumDecimals([text], stored === undefined ? [] : [stored]) : null;
    if (key.put("zset", [member, text], amount ?? undefined) || (ch && score !== old)) counted++;
    if (incr) return double(key, score);
  }
  return incr ? null : counted;
}

interface Scored {
  readonly member: Bytes;
  /** The member as Latin-1, which compares like its bytes. */
  readonly name: string;
  readonly score: number;
}

type RangeKind = "rank" | "byscore" | "bylex";

/**
 * All members by score, and by their bytes if the scores are equal. They are stored in order of insertion
 * (design/conditional-writes.md#collections).
 */
function ranked(key: KeyState, isReverse = false): Scored[] {
  const entries = key.entries("zset");
  key.charge(2 * entries.size * ENTRY_US);
  const all: Scored[] = [];
  for (const [name, entry] of entries)
    all.push({ name, member: argument(entry, 0), score: decodeScore(argument(entry, 1)) });
  const direction = isReverse ? -1 : 1;
  return all.toSorted((a, b) => direction * (compare(a.score, b.score) || compare(a.name, b.name)));
}

/** The members between the two bounds that follow the key. In reverse, the upper bound comes first. */
function inRange(key: KeyState, args: readonly Bytes[], kind: RangeKind, isReverse = false): Scored[] {
  if (kind === "rank") {
    const first = integerAt(args, 2);
    const last = integerAt(args, 3);
    return between(ranked(key, isReverse), first, last);
  }
  const boundAt = (index: number, inward: number): ((each: Scored) => boolean) => {
    const text = latin1(argument(args, index));
    const order = kind === "byscore" ? scoreOrder(text) : memberOrder(text);
    const least = text.startsWith("(") ? 1 : 0;
    return (each) => inward * order(each) >= least;
  };
  const from = boundAt(2, isReverse ? -1 : 1);
  const to = boundAt(3, isReverse ? 1 : -1);
  return ranked(key, isReverse).filter((each) => from(each) && to(each));
}

/** Returns whether a member is below a bound (-1), at it (0), or above it (1). */
type Order = (each: Scored) => number;

function scoreOrder(text: string): Order {
  // Redis is more lenient here than in ZADD: it skips leading spaces, and treats an empty string as 0.
  const bound = text === "" || text === "(" ? 0 : parseDouble(text.replace(/^\(?[ \t-\r]*/, ""));
  return Number.isNaN(bound) ? fail("ERR min or max is not a float") : ({ score }) => compare(score, bound);
}

function memberOrder(text: string): Order {
  if (text === "-" || text === "+") return () => (text === "-" ? 1 : -1);
  const bound = /^[([]/.test(text) ? text.slice(1) : fail("ERR min or max not valid string range item");
  return ({ name }) => compare(name, bound);
}

function compare<Value extends number | string>(a: Value, b: Value): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
