/** Shared code of the commands on collections, such as removing, sampling and scanning entries. */
import { type Bytes, programBytesMax } from "@kvorum/core";
import { globMatchesKey, patternError } from "../../access/glob.ts";
import { argument, latin1, wholeNumber } from "../../protocol/arguments.ts";
import { isWord } from "../../protocol/command-table.ts";
import { NULL_ARRAY, type Reply } from "../../protocol/reply.ts";
import { type KeyCommand, SYNTAX_ERROR, bigIntegerAt, fail, integerAt } from "./key-command.ts";
import { ENTRY_US, type Entry } from "./entries.ts";
import { Abort, type KeyState, type NamedType } from "./key-state.ts";

/** Glob matching steps per microsecond (a conservative estimate). */
const GLOB_STEPS_PER_US = 200;

export function listed(key: KeyState, type: NamedType): Entry[] {
  return key.entries(type).list();
}

export function namesOf(entries: readonly Entry[]): Bytes[] {
  return entries.map((entry) => argument(entry, 0));
}

/** Removes the fields or members `names`, and returns how many there were. */
export function removeAll(key: KeyState, type: NamedType, names: readonly Bytes[]): number {
  return names.filter((name) => key.remove(type, name)).length;
}

function below(bound: number): number {
  return Math.floor(Math.random() * bound);
}

/** Draws up to `count` different entries. With a negative count, it draws that many with replacement. */
export function sample(key: KeyState, type: NamedType, count: number): Entry[] {
  const all = listed(key, type);
  if (count >= all.length || all.length === 0) return all;
  if (count >= 0) return Array.from({ length: count }, () => all.splice(below(all.length), 1).flat());
  key.charge(-count * ENTRY_US);
  const drawn = Array.from({ length: -count }, () => all[below(all.length)] ?? []);
  const bytes = drawn.flat().reduce((sum, { length }) => sum + length, 0);
  const most = programBytesMax(key.limits);
  if (bytes > most)
    throw new Abort(`TOOLARGE reply is ${bytes} bytes, the limit is ${most}; request fewer elements`);
  return drawn;
}

/** HRANDFIELD and ZRANDMEMBER. With `option`, the reply contains the result of `pairOf` for each entry. */
export function randomEntries(
  key: KeyState,
  type: NamedType,
  args: readonly Bytes[],
  option: string,
  pairOf: (entry: Entry) => readonly Reply[],
): Reply {
  if (args.length === 2) return namesOf(sample(key, type, 1))[0] ?? null;
  const count = signedCountAt(args, 2);
  if (args.length === 3) return namesOf(sample(key, type, count));
  if (args.length > 4 || !isWord(argument(args, 3), option)) fail(SYNTAX_ERROR);
  if (Math.abs(count) >= 2 ** 62) fail("ERR value is out of range");
  return { pairs: sample(key, type, count).map(pairOf) };
}

/** HSCAN, SSCAN and ZSCAN. The whole value is read in any case, so one page has all entries. */
export function scan(key: KeyState, type: NamedType, args: readonly Bytes[], list = listed): Reply {
  const cursor = latin1(argument(args, 2));
  if (!/^([+-]?\d{1,20})?$/.test(cursor) || BigInt(cursor) >= 1n << 64n) fail("ERR invalid cursor");
  let found = list(key, type);
  if (found.length === 0) return ["0", []];
  let pattern = "*";
  for (let i = 3; i < args.length; i++) {
    const option = argument(args, i);
    const value = args[i + 1];
    if (type === "hash" && isWord(option, "novalues")) {
      found = found.map((entry) => entry.slice(0, 1));
      continue;
    }
    if (value !== undefined && isWord(option, "match")) pattern = latin1(value);
    else if (value === undefined || !isWord(option, "count") || integerAt(args, i + 1) < 1)
      fail(SYNTAX_ERROR);
    i++;
  }
  if (patternError(pattern) !== "") fail(patternError(pattern));
  key.charge(
    namesOf(found).reduce((sum, { length }) => sum + length * Math.min(length, pattern.length), 0) /
      GLOB_STEPS_PER_US,
  );
  return ["0", found.filter((entry) => globMatchesKey(pattern, latin1(argument(entry, 0)))).flat()];
}

export function countAt(
  args: readonly Bytes[],
  index: number,
  error = "ERR value is out of range, must be positive",
  min = 0,
): number {
  const count = wholeNumber(argument(args, index), min, Infinity);
  return Number.isNaN(count) ? fail(error) : count;
}

/** Parses a count whose sign chooses a variant. Redis refuses the one integer that it cannot negate. */
export function signedCountAt(args: readonly Bytes[], index: number): number {
  const most = (1n << 63n) - 1n;
  const count = bigIntegerAt(args, index);
  return count < -most
    ? fail(`ERR value is out of range, value must between ${-most} and ${most}`)
    : Number(count);
}

/** Returns the entry of the lower-case `words` that matches the argument, if any. */
export function wordAt<const Word extends string>(
  args: readonly Bytes[],
  index: number,
  words: readonly Word[],
): Word | undefined {
  const given = args[index];
  return words.find((word) => given !== undefined && isWord(given, word));
}

export function keyCountOf(args: readonly Bytes[]): number {
  return countAt(args, 1, "ERR numkeys should be greater than 0", 1);
}

/** Defines LMPOP or ZMPOP, for one key. `pop` removes up to `count` entries at one of the `ends`. */
export function multiPop<const End extends string>(
  ends: readonly End[],
  pop: (key: KeyState, end: End, count: number) => readonly Reply[],
): Pick<KeyCommand, "apply"> & Partial<KeyCommand> {
  const apply: KeyCommand["apply"] = (key, args) => {
    const at = 2 + keyCountOf(args);
    const end = wordAt(args, at, ends) ?? fail(SYNTAX_ERROR);
    const hasCount = args.length > at + 2 && isWord(argument(args, at + 1), "count");
    const count = hasCount ? countAt(args, at + 2, "ERR count should be greater than 0", 1) : 1;
    if (args.length > at + (hasCount ? 3 : 1)) fail(SYNTAX_ERROR);
    const popped = pop(key, end, count);
    return popped.length === 0 ? NULL_ARRAY : [argument(args, 2), popped];
  };
  return { firstKey: 2, lastKey: -1, keyCountAt: 1, carriesValues: true, apply };
}
