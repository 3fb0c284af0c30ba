/** Commands on lists, with Redis's rules and error texts. */
import { type Bytes, bytesEqual } from "@kvorum/core";
import { argument } from "../../protocol/arguments.ts";
import { NULL_ARRAY, OK, type Reply } from "../../protocol/reply.ts";
import { countAt, multiPop, signedCountAt, wordAt } from "./collections.ts";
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
import { COPY_US, type KeyState } from "./key-state.ts";

const ENDS = ["left", "right"] as const;
type End = (typeof ENDS)[number];

/** Bytes that are compared in a microsecond. */
const BYTES_PER_US = 500;

export const LIST_COMMANDS: readonly KeyCommand[] = keyCommands("list", {
  "llen 2 1.0.0 readonly fast": {
    summary: "Count the elements",
    apply: (key) => key.list().length,
    acl: { keyFlags: ["RO"] },
  },
  "lindex 3 1.0.0 readonly": {
    summary: "Get the element at an index",
    carriesValues: true,
    apply: (key, args) => (key.exists ? (key.list().at(integerAt(args, 2)) ?? null) : null),
  },
  "lrange 4 1.0.0 readonly": {
    summary: "Get a range of elements",
    carriesValues: true,
    apply(key, args) {
      const found = rangeOf(key, args);
      key.charge(found.length * ENTRY_US);
      return found;
    },
  },
  "lpos -3 6.0.6 readonly": {
    summary: "Get the indexes of an element",
    carriesValues: true,
    apply: positions,
  },
  "lpush -3 1.0.0 write denyoom fast": pushing("Prepend elements", "left", true),
  "rpush -3 1.0.0 write denyoom fast": pushing("Append elements", "right", true),
  "lpushx -3 2.2.0 write denyoom fast": pushing("Prepend elements if the list exists", "left", false),
  "rpushx -3 2.2.0 write denyoom fast": pushing("Append elements if the list exists", "right", false),
  "lpop -2 1.0.0 write fast": popping("Remove and return the first elements", "left"),
  "rpop -2 1.0.0 write fast": popping("Remove and return the last elements", "right"),
  "lmpop -4 7.0.0 write movablekeys": {
    summary: "Remove and return elements from either end of a single list",
    ...multiPop(ENDS, pop),
    acl: { keyFlags: ["RW", "access", "delete"] },
  },
  "lset 4 1.0.0 write denyoom": {
    summary: "Replace the element at an index",
    apply(key, args) {
      if (!key.exists) fail("ERR no such key");
      const list = key.list();
      const index = integerAt(args, 2);
      if (list.at(index) === undefined) fail("ERR index out of range");
      key.setList(list.with(index, argument(args, 3)));
      return OK;
    },
    acl: { keyFlags: ["RW", "update"] },
  },
  "linsert 5 2.2.0 write denyoom": {
    summary: "Insert an element before or after another",
    apply(key, args) {
      const side = wordAt(args, 2, ["before", "after"]) ?? fail(SYNTAX_ERROR);
      const [at] = indexesOf(key, argument(args, 3), false);
      if (at === undefined) return key.exists ? -1 : 0;
      key.setList(key.list().toSpliced(side === "before" ? at : at + 1, 0, argument(args, 4)));
      return key.list().length;
    },
    acl: { keyFlags: ["RW", "insert"] },
  },
  "lrem 4 1.0.0 write": {
    summary: "Remove occurrences of an element",
    apply(key, args) {
      const count = integerAt(args, 2);
      const found = new Set(
        indexesOf(key, argument(args, 3), count < 0).slice(0, Math.abs(count) || Infinity),
      );
      if (found.size > 0) key.setList(key.list().filter((_, at) => !found.has(at)));
      return found.size;
    },
    acl: { keyFlags: ["RW", "delete"] },
  },
  "ltrim 4 1.0.0 write": {
    summary: "Keep only a range of elements",
    apply(key, args) {
      const kept = rangeOf(key, args);
      // Writing an unchanged list would override another region's changes in a `merge` namespace.
      if (kept.length < key.list().length) key.setList(kept);
      else key.charge(kept.length * COPY_US);
      return OK;
    },
    acl: { keyFlags: ["RW", "delete"] },
  },
  "lmove 5 6.2.0 write denyoom": {
    summary: "Move an element from one end of a list to an end of the same list",
    lastKey: 2,
    carriesValues: true,
    apply: (key, args) =>
      rotate(key, wordAt(args, 3, ENDS) ?? fail(SYNTAX_ERROR), wordAt(args, 4, ENDS) ?? fail(SYNTAX_ERROR)),
    acl: { keyFlags: ["RW", "access", "delete"], laterKeyFlags: ["RW", "insert"] },
  },
  "rpoplpush 3 1.2.0 write denyoom": {
    summary: "Move the last element of a list to the front of the same list",
    lastKey: 2,
    carriesValues: true,
    apply: (key) => rotate(key, "right", "left"),
    acl: { keyFlags: ["RW", "access", "delete"], laterKeyFlags: ["RW", "insert"] },
  },
});

function rangeOf(key: KeyState, args: readonly Bytes[]): Bytes[] {
  const first = integerAt(args, 2);
  const last = integerAt(args, 3);
  return key.list().slice(first, last === -1 ? Infinity : last + 1);
}

/** The indexes of `element` among the first `most` elements from the chosen end of the list. */
function indexesOf(key: KeyState, element: Bytes, isReverse: boolean, most = Infinity): number[] {
  const list = key.list();
  const found: number[] = [];
  for (let i = 0; i < Math.min(most, list.length); i++) {
    const at = isReverse ? list.length - 1 - i : i;
    const other = argument(list, at);
    key.charge(ENTRY_US / 10 + other.length / BYTES_PER_US);
    if (bytesEqual(other, element)) found.push(at);
  }
  return found;
}

function positions(key: KeyState, args: readonly Bytes[]): Reply {
  const options = { rank: 1, count: -1, maxlen: 0 };
  for (let i = 3; i < args.length; i += 2) {
    const option = wordAt(args, i, ["rank", "count", "maxlen"]);
    if (option === undefined || i + 1 === args.length) return fail(SYNTAX_ERROR);
    options[option] =
      option === "rank"
        ? signedCountAt(args, i + 1)
        : countAt(args, i + 1, `ERR ${option.toUpperCase()} can't be negative`);
    if (options.rank === 0)
      fail(
        "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list",
      );
  }
  const { rank, count, maxlen } = options;
  const found = indexesOf(key, argument(args, 2), rank < 0, maxlen || Infinity).slice(Math.abs(rank) - 1);
  return count < 0 ? (found[0] ?? null) : found.slice(0, count || Infinity);
}

function push(key: KeyState, end: End, elements: readonly Bytes[]): number {
  key.setList(end === "left" ? elements.toReversed().concat(key.list()) : key.list().concat(elements));
  return key.list().length;
}

function pushing(summary: string, end: End, creates: boolean): Definition {
  return {
    summary,
    apply: (key, args) => (creates || key.exists ? push(key, end, args.slice(2)) : 0),
    acl: { keyFlags: ["RW", "insert"] },
  };
}

function pop(key: KeyState, end: End, count: number): Bytes[] {
  const list = key.list();
  if (count === 0 || list.length === 0) return [];
  key.setList(end === "left" ? list.slice(count) : list.slice(0, -count));
  return end === "left" ? list.slice(0, count) : list.slice(-count).toReversed();
}

function popping(summary: string, end: End): Definition {
  const apply: KeyCommand["apply"] = (key, args) => {
    if (args.length > 3) fail(wrongArity(end === "left" ? "lpop" : "rpop"));
    if (args.length === 2) return pop(key, end, 1)[0] ?? null;
    const count = countAt(args, 2);
    return key.exists ? pop(key, end, count) : NULL_ARRAY;
  };
  return {
    summary,
    carriesValues: true,
    apply,
    acl: { keyFlags: ["RW", "access", "delete"] },
  };
}

function rotate(key: KeyState, from: End, to: End): Reply {
  const element = key.list().at(from === "left" ? 0 : -1);
  if (element === undefined) return null;
  // The push comes first, so that a list of one element keeps its expiry.
  push(key, to, [element]);
  pop(key, from, 1);
  return element;
}
