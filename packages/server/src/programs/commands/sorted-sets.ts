/** Commands on sorted sets, with Redis's rules and error texts. */
import { type Bytes, sumDecimals } from "@kvorum/core";
import { argument, latin1 } from "../../protocol/arguments.ts";
import { isWord } from "../../protocol/command-table.ts";
import { NULL_ARRAY, type Reply } from "../../protocol/reply.ts";
import { countAt, multiPop, randomEntries, removeAll, scan, wordAt } from "./collections.ts";
import {
  type Definition,
  type KeyCommand,
  SYNTAX_ERROR,
  fail,
  integerAt,
  keyCommands,
  wrongArity,
} from "./key-command.ts";
import { ENTRY_US } from "./entries.ts";
import type { KeyState } from "./key-state.ts";
import { type Bound, Ranking, type Scored } from "./ranking.ts";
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
    apply: (key, args) => inRange(key, args, "byscore").size,
  },
  "zlexcount 4 2.8.9 readonly fast": {
    summary: "Count the members in a lexicographical range",
    apply: (key, args) => inRange(key, args, "bylex").size,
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
        new Ranking(key)
          .slice(0, Infinity, false)
          .map(({ member, score }) => [member, Buffer.from(double(key, score).double)]),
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
  const stored = key.entries("zset").get(member)?.[1];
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
    const member = argument(args, 2);
    const stored = key.entries("zset").get(member)?.[1];
    if (stored === undefined) return args.length === 3 ? null : NULL_ARRAY;
    const all = new Ranking(key);
    const below = all.rankOf(member, decodeScore(stored));
    const rank = command === "zrank" ? below : all.size - 1 - below;
    return args.length === 3 ? rank : [rank, scoreOf(key, member)];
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
    const end = offset < 0 ? 0 : count < 0 ? Infinity : offset + count;
    const found = selected(key, args, kind, isReverse, offset, end);
    key.charge((found.length * ENTRY_US) / 2);
    return hasScores ? { pairs: pairsOf(key, found) } : membersOf(found);
  };
  return { summary, carriesValues: true, apply };
}

function removing(summary: string, kind: RangeKind): Definition {
  return {
    summary,
    apply: (key, args) => removeAll(key, "zset", membersOf(selected(key, args, kind))),
    acl: { keyFlags: ["RW", "delete"] },
  };
}

function pop(key: KeyState, end: "min" | "max", count: number): Reply[][] {
  const found = new Ranking(key).slice(0, count, end === "max");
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
    const stored = key.entries("zset").get(member)?.[1];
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

type RangeKind = "rank" | "byscore" | "bylex";

/** The members in the range that follows the key. Unless it is one of ranks, `start` and `end` narrow it. */
function selected(
  key: KeyState,
  args: readonly Bytes[],
  kind: RangeKind,
  isReverse = false,
  start = 0,
  end = Infinity,
): Scored[] {
  if (kind !== "rank") return inRange(key, args, kind, isReverse).slice(start, end, isReverse);
  const first = integerAt(args, 2);
  const last = integerAt(args, 3);
  return new Ranking(key).slice(first, last === -1 ? Infinity : last + 1, isReverse);
}

/** The members between the two bounds that follow the key. In reverse, the upper bound comes first. */
function inRange(
  key: KeyState,
  args: readonly Bytes[],
  kind: "byscore" | "bylex",
  isReverse = false,
): Ranking {
  const boundAt = (index: number, outermost: "-" | "+"): Bound => {
    const text = latin1(argument(args, index));
    if (kind === "bylex" && (text === "-" || text === "+"))
      return { value: null, isIncluded: text === outermost };
    return { value: kind === "byscore" ? scoreIn(text) : memberIn(text), isIncluded: !text.startsWith("(") };
  };
  const lower = boundAt(isReverse ? 3 : 2, "-");
  const upper = boundAt(isReverse ? 2 : 3, "+");
  return new Ranking(key).limit(lower, 1).limit(upper, -1);
}

function scoreIn(bound: string): number {
  // Redis is more lenient here than in ZADD: it skips leading spaces, and treats an empty string as 0.
  const score = bound === "" || bound === "(" ? 0 : parseDouble(bound.replace(/^\(?[ \t-\r]*/, ""));
  return Number.isNaN(score) ? fail("ERR min or max is not a float") : score;
}

function memberIn(bound: string): string {
  return /^[([]/.test(bound) ? bound.slice(1) : fail("ERR min or max not valid string range item");
}
