/** Commands on sets, with Redis's rules and error texts. */
import type { Bytes } from "@kvorum/core";
import { argument, latin1 } from "../../protocol/arguments.ts";
import { isWord } from "../../protocol/command-table.ts";
import type { Reply } from "../../protocol/reply.ts";
import { countAt, keyCountOf, namesOf, removeAll, sample, scan, signedCountAt } from "./collections.ts";
import { type Definition, type KeyCommand, SYNTAX_ERROR, fail, keyCommands } from "./key-command.ts";
import type { Entries } from "./entries.ts";
import type { KeyState } from "./key-state.ts";

export const COMBINATIONS = {
  sunion: (sets) => [...byName(sets.flatMap((set) => set.items())).values()],
  sinter: (sets) => filtered(sets, true),
  sdiff: (sets) => filtered(sets, false),
} satisfies Record<string, (sets: readonly Entries[]) => Bytes[]>;

export const SET_COMMANDS: readonly KeyCommand[] = keyCommands("set", {
  "scard 2 1.0.0 readonly fast": {
    summary: "Count the members",
    apply: (key) => key.entries("set").size,
    acl: { keyFlags: ["RO"] },
  },
  "sismember 3 1.0.0 readonly fast": {
    summary: "Check whether a member exists",
    apply: (key, args) => has(key, argument(args, 2)),
    acl: { keyFlags: ["RO"] },
  },
  "smismember -3 6.2.0 readonly fast": {
    summary: "Check whether each of the given members exists",
    apply: (key, args) => args.slice(2).map((member) => has(key, member)),
  },
  "smembers 2 1.0.0 readonly": {
    summary: "Get all members",
    carriesValues: true,
    apply: (key) => ({ set: key.entries("set").items() }),
  },
  "srandmember -2 1.0.0 readonly": {
    summary: "Get random members",
    carriesValues: true,
    apply(key, args) {
      if (args.length > 3) fail(SYNTAX_ERROR);
      const drawn = namesOf(sample(key, "set", args.length === 2 ? 1 : signedCountAt(args, 2)));
      return args.length === 2 ? (drawn[0] ?? null) : drawn;
    },
  },
  "sscan -3 2.8.0 readonly": {
    summary: "Get the members that match a pattern, in one page",
    carriesValues: true,
    apply: (key, args) => scan(key, "set", args),
  },
  "sadd -3 1.0.0 write denyoom fast": {
    summary: "Add members and return the number added",
    apply: (key, args) => args.slice(2).filter((member) => key.put("set", [member])).length,
    acl: { keyFlags: ["RW", "insert"] },
  },
  "srem -3 1.0.0 write fast": {
    summary: "Remove members; deletes the key if no members remain",
    apply: (key, args) => removeAll(key, "set", args.slice(2)),
    acl: { keyFlags: ["RW", "delete"] },
  },
  "spop -2 1.0.0 write fast": {
    summary: "Remove and return random members",
    carriesValues: true,
    apply: pop,
    acl: { keyFlags: ["RW", "access", "delete"] },
  },
  "sunion -2 1.0.0 readonly": combining("Get the union of the sets", (sets) => ({
    set: COMBINATIONS.sunion(sets),
  })),
  "sinter -2 1.0.0 readonly": combining("Get the intersection of the sets", (sets) => ({
    set: COMBINATIONS.sinter(sets),
  })),
  "sdiff -2 1.0.0 readonly": combining("Get the difference between the first set and the others", (sets) => ({
    set: COMBINATIONS.sdiff(sets),
  })),
  "sintercard -3 7.0.0 readonly movablekeys": {
    ...combining("Count the members in the intersection of the sets", (sets, args) =>
      Math.min(limitOf(args), filtered(sets, true).length),
    ),
    firstKey: 2,
    keyCountAt: 1,
  },
});

function has(key: KeyState, member: Bytes): number {
  return Number(key.entries("set").get(member) !== undefined);
}

function pop(key: KeyState, args: readonly Bytes[]): Reply {
  if (args.length > 3) fail(SYNTAX_ERROR);
  const count = args.length === 2 ? 1 : countAt(args, 2);
  const drawn = namesOf(sample(key, "set", count));
  removeAll(key, "set", drawn);
  return args.length === 2 ? (drawn[0] ?? null) : { set: drawn };
}

/** Defines a read of several sets. In a transaction or script they are all one key, so two are enough. */
function combining(summary: string, ofSets: NonNullable<KeyCommand["ofSets"]>): Definition {
  const apply = (key: KeyState, args: readonly Bytes[]): Reply => {
    const set = key.entries("set");
    return ofSets(args.length === 2 ? [set] : [set, set], args);
  };
  return { summary, lastKey: -1, carriesValues: true, ofSets, apply };
}

/** The members of the first set that all others have (`isShared`), or that none of them has. */
function filtered([first, ...others]: readonly Entries[], isShared: boolean): Bytes[] {
  const kept = byName(first?.items() ?? []);
  for (const set of others) {
    const other = byName(set.items());
    for (const name of isShared ? kept.keys() : other.keys())
      if (!isShared || !other.has(name)) kept.delete(name);
  }
  return [...kept.values()];
}

function byName(members: readonly Bytes[]): Map<string, Bytes> {
  return new Map(members.map((member) => [latin1(member), member]));
}

/** Validates the arguments of SINTERCARD, and returns its `LIMIT`. */
function limitOf(args: readonly Bytes[]): number {
  const keys = keyCountOf(args);
  if (keys > args.length - 2) fail("ERR Number of keys can't be greater than number of args");
  let limit = 0;
  for (let i = 2 + keys; i < args.length; i += 2) {
    if (i + 1 === args.length || !isWord(argument(args, i), "limit")) fail(SYNTAX_ERROR);
    limit = countAt(args, i + 1, "ERR LIMIT can't be negative");
  }
  return limit === 0 ? Infinity : limit;
}
