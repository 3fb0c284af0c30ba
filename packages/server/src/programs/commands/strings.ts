/** Commands on strings, with Redis's rules and error texts. */
import {
  type Bytes,
  EMPTY_BYTES,
  addDecimals,
  sumDecimals,
  bytesEqual,
  isInt64,
  parseInt64,
} from "@kvorum/core";
import { argument, latin1 } from "../../protocol/arguments.ts";
import { isWord } from "../../protocol/command-table.ts";
import { OK, type Reply } from "../../protocol/reply.ts";
import {
  EXPIRY_UNITS,
  type ExpiryClock,
  type ExpiryUnit,
  NOT_AN_INTEGER,
  expiryTime,
} from "./expiry-time.ts";
import {
  type KeyCommand,
  SYNTAX_ERROR,
  bigIntegerAt,
  fail,
  integerAt,
  keyCommands,
  wrongArity,
} from "./key-command.ts";
import { Abort, type KeyState } from "./key-state.ts";
import { type SetCondition, comparisonOf, keyFlagsOfSet, parseSetOptions } from "./set-options.ts";
import { xxh3Hex } from "./digest.ts";

const ZERO = Buffer.from("0");
const ONE = Buffer.from("1");
/** Bytes copied or hashed per microsecond (a conservative estimate). */
const COPIED_PER_US = 2_000;
const HASHED_PER_US = 200;

const RANGE = {
  summary: "Get a substring of a value; both offsets are inclusive, and -1 is the last byte",
  carriesValues: true,
  apply: range,
};

export const STRING_COMMANDS: readonly KeyCommand[] = keyCommands("string", {
  "get 2 1.0.0 readonly fast": {
    summary: "Get the value of a key, or the newest value if there are siblings",
    carriesValues: true,
    apply: (key) => key.string(),
  },
  "mget -2 1.0.0 readonly fast": {
    summary: "Get the values of all the given keys",
    lastKey: -1,
    eachKey: "list",
    carriesValues: true,
    apply: (key) => (key.type === "string" ? key.string() : null),
  },
  "strlen 2 2.2.0 readonly fast": {
    summary: "Get the length of a value in bytes",
    apply: (key) => key.string()?.length ?? 0,
    acl: { keyFlags: ["RO"] },
  },
  "getrange 4 2.4.0 readonly": RANGE,
  "substr 4 1.0.0 readonly": RANGE,
  "digest 2 8.4.0 readonly fast": {
    summary: "Get the XXH3 digest of a value, in 16 hexadecimal digits",
    apply: digestOf,
  },
  "set -3 1.0.0 write denyoom": {
    summary: "Set the value of a key, optionally with a time to live or a condition",
    apply: set,
    acl: { keyFlags: keyFlagsOfSet },
    plainWrite: "set",
  },
  "mset -3 1.0.1 write denyoom": {
    summary: "Set several keys; not atomic, so some writes may fail while others succeed",
    lastKey: -1,
    step: 2,
    eachKey: "ok",
    apply: set,
    acl: { keyFlags: ["OW", "update"] },
    plainWrite: "mset",
  },
  "setex 4 2.0.0 write denyoom": {
    summary: "Set the value of a key with a time to live in seconds",
    apply: setExpiring,
    acl: { keyFlags: ["OW", "update"] },
    plainWrite: "setex",
  },
  "psetex 4 2.6.0 write denyoom": {
    summary: "Set the value of a key with a time to live in milliseconds",
    apply: setExpiring,
    acl: { keyFlags: ["OW", "update"] },
    plainWrite: "setex",
  },
  "setnx 3 1.0.0 write denyoom fast": {
    summary: "Set the value of a key if it does not exist",
    apply: setIfAbsent,
    acl: { keyFlags: ["OW", "insert"] },
  },
  "msetnx -3 1.0.1 write denyoom": {
    summary: "Set a key if it does not exist; only one key is supported",
    lastKey: -1,
    step: 2,
    apply: (key, args) => (args.length % 2 === 0 ? fail(wrongArity("msetnx")) : setIfAbsent(key, args)),
    acl: { keyFlags: ["OW", "insert"] },
  },
  "getset 3 1.0.0 write denyoom fast": {
    summary: "Set the value of a key and return the previous value",
    carriesValues: true,
    apply(key, args) {
      const before = key.string();
      key.replace(argument(args, 2), 0);
      return before;
    },
  },
  "getdel 2 6.2.0 write fast": {
    summary: "Delete a key and get its value",
    carriesValues: true,
    apply(key) {
      const before = key.string();
      // Under `merge`, deleting a missing key would erase an unread value on its way from another region.
      if (before !== null) key.delete();
      return before;
    },
    acl: { keyFlags: ["RW", "access", "delete"] },
  },
  "getex -2 6.2.0 write fast": {
    summary: "Get the value of a key and set its expiration time",
    carriesValues: true,
    apply: getex,
    plainWrite: "getex",
  },
  "delex -2 8.4.0 write fast": {
    summary: "Delete a key conditionally, by comparing its value or digest",
    apply: delex,
  },
  "incr 2 1.0.0 write denyoom fast": {
    summary: "Increment the integer value of a key by one",
    apply: (key) => increment(key, 1n),
  },
  "decr 2 1.0.0 write denyoom fast": {
    summary: "Decrement the integer value of a key by one",
    apply: (key) => increment(key, -1n),
  },
  "incrby 3 1.0.0 write denyoom fast": {
    summary: "Increment the integer value of a key by a number",
    apply: (key, args) => increment(key, bigIntegerAt(args, 2)),
  },
  "decrby 3 1.0.0 write denyoom fast": {
    summary: "Decrement the integer value of a key by a number",
    apply(key, args) {
      const step = -bigIntegerAt(args, 2);
      return isInt64(step) ? increment(key, step) : fail("ERR decrement would overflow");
    },
  },
  "incrbyfloat 3 2.6.0 write denyoom fast": {
    summary: "Increment the value of a key by a floating-point number",
    apply(key, args) {
      const { sum, amount } = decimalSum(
        key,
        key.string(),
        argument(args, 2),
        "ERR value is not a valid float",
      );
      key.add(sum, amount);
      return sum;
    },
  },
  "append 3 2.0.0 write denyoom fast": {
    summary: "Append bytes to a value and return the new length",
    apply(key, args) {
      const value = argument(args, 2);
      const offset = key.string()?.length ?? 0;
      const length = offset + value.length;
      const most = key.limits.maxValueBytes;
      if (length <= most) return overwrite(key, offset, value);
      throw new Abort(`TOOLARGE the value would be ${length} bytes, the limit is ${most} (maxValueBytes)`);
    },
    acl: { keyFlags: ["RW", "insert"] },
  },
  "setrange 4 2.2.0 write denyoom": {
    summary: "Overwrite part of a value at an offset and return the new length",
    apply: setRange,
    acl: { keyFlags: ["RW", "update"] },
  },
});

function set(key: KeyState, args: readonly Bytes[]): Reply {
  const { error, condition, operand, returnsOld, keepsTtl, expiryMs } = parseSetOptions(key, args);
  if (error !== "") fail(error);
  const before = returnsOld ? key.string() : null;
  if (!holds(key, condition, operand)) return before;
  if (keepsTtl) key.update(argument(args, 2));
  else key.replace(argument(args, 2), expiryMs);
  return returnsOld ? before : OK;
}

function holds(key: KeyState, condition: SetCondition, operand: Bytes): boolean {
  if (condition === "none") return true;
  if (condition === "absent" || condition === "present") return key.exists === (condition === "present");
  const value = key.string();
  const isEqual = condition.endsWith("digest")
    ? digestOf(key) === latin1(operand).toLowerCase()
    : value !== null && bytesEqual(value, operand);
  return isEqual !== condition.startsWith("not-");
}

function digestOf(key: KeyState): string | null {
  const value = key.string();
  key.charge((value?.length ?? 0) / HASHED_PER_US);
  return value === null ? null : xxh3Hex(value);
}

function setIfAbsent(key: KeyState, args: readonly Bytes[]): Reply {
  if (key.exists) return 0;
  key.replace(argument(args, args.length - 1), 0);
  return 1;
}

export function setexTime(clock: ExpiryClock, args: readonly Bytes[]): ReturnType<typeof expiryTime> {
  const isSeconds = isWord(argument(args, 0), "setex");
  return expiryTime(
    clock,
    isSeconds ? "ex" : "px",
    argument(args, 2),
    isSeconds ? "setex" : "psetex",
    "refused",
  );
}

function setExpiring(key: KeyState, args: readonly Bytes[]): Reply {
  const { error, expiryMs } = setexTime(key, args);
  if (error !== "") fail(error);
  key.replace(argument(args, 3), expiryMs);
  return OK;
}

/**
 * Parses the options of a GETEX that has some. `expiryMs` is 0 for PERSIST. Null on a syntax error. Only one
 * kind of option is allowed; if it is repeated, the last wins.
 */
export function getexTime(clock: ExpiryClock, args: readonly Bytes[]): ReturnType<typeof expiryTime> | null {
  let last: { unit: ExpiryUnit | null; amount: Bytes } | null = null;
  for (let i = 2; i < args.length; i++) {
    const word = argument(args, i);
    const unit = isWord(word, "persist") ? null : EXPIRY_UNITS.find((option) => isWord(word, option));
    const amount = unit === null ? EMPTY_BYTES : args[++i];
    if (unit === undefined || amount === undefined || (last !== null && last.unit !== unit)) return null;
    last = { unit, amount };
  }
  if (last === null || last.unit === null) return { error: "", expiryMs: 0 };
  return expiryTime(clock, last.unit, last.amount, "getex", "refused");
}

function getex(key: KeyState, args: readonly Bytes[]): Reply {
  const { error, expiryMs } = getexTime(key, args) ?? fail(SYNTAX_ERROR);
  // Redis validates the time only after it has found the key.
  const value = key.string();
  if (value === null || args.length === 2) return value;
  if (error !== "") fail(error);
  if (expiryMs !== 0) key.expire(expiryMs);
  else if (key.expiryMs !== 0) key.persist();
  return value;
}

function delex(key: KeyState, args: readonly Bytes[]): Reply {
  if (args.length === 3 || args.length > 4) fail(wrongArity("delex"));
  const condition = args.length === 2 ? "none" : (comparisonOf(argument(args, 2)) ?? fail(SYNTAX_ERROR));
  const { exists } = key;
  if (condition !== "none" && !(exists && holds(key, condition, args[3] ?? EMPTY_BYTES))) return 0;
  key.delete();
  return Number(exists);
}

/** Adds two 64-bit integers, of which the first is stored as text; a missing one counts as 0. */
export function integerSum(before: Bytes | null, step: bigint, invalid: string): bigint {
  const sum = (parseInt64(before ?? ZERO) ?? fail(invalid)) + step;
  return isInt64(sum) ? sum : fail("ERR increment or decrement would overflow");
}

export function decimalSum(
  key: KeyState,
  before: Bytes | null,
  step: Bytes,
  invalid: string,
): { sum: Bytes; amount: Bytes } {
  const sum = addDecimals(before ?? ZERO, step);
  // An exponent can make numbers of thousands of digits.
  key.charge(/[ep]/i.test(latin1(step)) || (before?.length ?? 0) + step.length > 80 ? 500 : 5);
  if (sum === "infinite") return fail("ERR increment would produce NaN or Infinity");
  if (sum === "invalid") return fail(invalid);
  // A `merge` namespace adds the amounts up again, so each must include the rounding. A sum that is out of
  // range is recorded as a plain value.
  return { sum, amount: sumDecimals([sum], [before ?? ZERO]) ?? sum };
}

function increment(key: KeyState, step: bigint): Reply {
  const sum = integerSum(key.string(), step, NOT_AN_INTEGER);
  key.add(Buffer.from(sum.toString()), step === 1n ? ONE : Buffer.from(step.toString()));
  return sum;
}

function setRange(key: KeyState, args: readonly Bytes[]): Reply {
  const { maxValueBytes } = key.limits;
  const offset = integerAt(args, 2);
  const value = argument(args, 3);
  if (offset < 0) fail("ERR offset is out of range");
  const length = key.string()?.length ?? 0;
  if (value.length === 0) return length;
  if (offset + value.length <= maxValueBytes) return overwrite(key, offset, value);
  throw new Abort(`TOOLARGE string exceeds maximum allowed size (maxValueBytes, ${maxValueBytes} bytes)`);
}

/** Writes `value` over the string at `offset`, padding any gap with zeros. Returns the new length. */
function overwrite(key: KeyState, offset: number, value: Bytes): number {
  const before = key.string() ?? EMPTY_BYTES;
  const length = Math.max(before.length, offset + value.length);
  key.charge(length / COPIED_PER_US);
  const after = new Uint8Array(length);
  after.set(before);
  after.set(value, offset);
  key.update(after);
  return length;
}

/** Returns the bytes between two positions, inclusive. Negative positions count from the end. */
function range(key: KeyState, args: readonly Bytes[]): Reply {
  const first = integerAt(args, 2);
  const last = integerAt(args, 3);
  const value = key.string() ?? EMPTY_BYTES;
  if (first < 0 && last < 0 && first > last) return EMPTY_BYTES;
  const from = Math.max(0, first < 0 ? value.length + first : first);
  const to = Math.min(value.length - 1, Math.max(0, last < 0 ? value.length + last : last));
  return from > to ? EMPTY_BYTES : value.subarray(from, to + 1);
}
