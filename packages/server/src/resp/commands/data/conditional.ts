/** Redis commands that depend on the current value. Each is one conditional write. */
import { EMPTY_BYTES, type Bytes, type ConditionalResult, xxh3Hex } from "@kvorum/core";
import { argument, latin1 } from "../../session/arguments.ts";
import { command, type Command } from "../../session/command.ts";
import { wrongArity } from "../../session/dispatch.ts";
import { decimalOf } from "../../protocol/decimal.ts";
import { NOT_AN_INTEGER } from "./expiry-time.ts";
import type { ReplySlot } from "../../session/reply-slot.ts";
import type { Session } from "../../session/session.ts";
import { fillRead } from "../../session/calls.ts";
import { decide, replyBulk, replyDigits, replyHeld } from "../../session/conditional-call.ts";
import { comparisonOf } from "./set-options.ts";

const oneKey = {
  firstKey: 1,
  lastKey: 1,
  step: 1,
  group: "string",
  effect: "write",
  looksFirst: true,
} as const;

const IF_ABSENT = { condition: "absent", change: "put" } as const;
const INT64_MIN = -(1n << 63n);
const INT64_MAX = (1n << 63n) - 1n;
const ONE = Buffer.from("1");
const MINUS_ONE = Buffer.from("-1");

export const CONDITIONAL_COMMANDS: readonly Command[] = [
  command({
    ...oneKey,
    name: "setnx",
    arity: 3,
    flags: ["write", "denyoom", "fast"],
    summary: "Set the value of a key if there is none",
    run: (session, slot, args) =>
      decide(session, slot, args, replyHeld, { ...IF_ABSENT, value: argument(args, 2) }),
  }),
  command({
    ...oneKey,
    name: "getset",
    arity: 3,
    flags: ["write", "denyoom", "fast"],
    summary: "Set the value of a key and get the one before",
    carriesValues: true,
    run: (session, slot, args) =>
      decide(session, slot, args, replyBulk, { change: "put", value: argument(args, 2), want: "before" }),
  }),
  command({
    ...oneKey,
    name: "getdel",
    arity: 2,
    flags: ["write", "fast"],
    since: "6.2.0",
    summary: "Delete a key and get its value",
    carriesValues: true,
    run: (session, slot, args) =>
      decide(session, slot, args, replyBulk, { change: "delete", want: "before" }),
  }),
  command({
    ...oneKey,
    name: "delex",
    arity: -2,
    flags: ["write", "fast"],
    since: "8.4.0",
    summary: "Delete a key if its value, or the digest of it, is what is said, or is not",
    run: delex,
  }),
  command({
    ...oneKey,
    name: "digest",
    arity: 2,
    flags: ["readonly", "fast"],
    since: "8.4.0",
    summary: "Get the XXH3 digest of a value, in 16 hexadecimal digits",
    effect: "read",
    looksFirst: false,
    run: digest,
  }),
  counting("incr", 2, "Increment the number that a key holds by one", () => ONE),
  counting("decr", 2, "Decrement the number that a key holds by one", () => MINUS_ONE),
  counting("incrby", 3, "Increment the number that a key holds", (args) => argument(args, 2)),
  counting("decrby", 3, "Decrement the number that a key holds", (args) => negated(argument(args, 2))),
  command({
    ...oneKey,
    name: "incrbyfloat",
    arity: 3,
    flags: ["write", "denyoom", "fast"],
    since: "2.6.0",
    summary: "Add a decimal fraction to the number that a key holds",
    run: (session, slot, args) =>
      decide(session, slot, args, replyBulk, {
        change: "increment-float",
        value: argument(args, 2),
        expiry: "keep",
        want: "after",
      }),
  }),
  command({
    ...oneKey,
    name: "append",
    arity: 3,
    flags: ["write", "denyoom", "fast"],
    since: "2.0.0",
    summary: "Append bytes to a value, and get its length",
    run: (session, slot, args) =>
      decide(session, slot, args, replyDigits, {
        change: "append",
        value: argument(args, 2),
        expiry: "keep",
        want: "length",
      }),
  }),
  command({
    ...oneKey,
    name: "setrange",
    arity: 4,
    flags: ["write", "denyoom"],
    since: "2.2.0",
    summary: "Put bytes over a value from some place on, and get its length",
    run: setRange,
  }),
  command({
    name: "msetnx",
    arity: -3,
    flags: ["write", "denyoom"],
    firstKey: 1,
    lastKey: -1,
    step: 2,
    group: "string",
    since: "1.0.1",
    summary: "Set one key if it has no value; several are refused, because they are not decided together",
    effect: "write",
    looksFirst: true,
    run: msetnx,
  }),
];

function counting(
  name: string,
  arity: number,
  summary: string,
  stepOf: (args: readonly Bytes[]) => Bytes | string,
): Command {
  return command({
    ...oneKey,
    name,
    arity,
    flags: ["write", "denyoom", "fast"],
    summary,
    run(session, slot, args) {
      const value = stepOf(args);
      const wish = { change: "increment", expiry: "keep", want: "after" } as const;
      if (typeof value === "string") slot.error(value);
      else decide(session, slot, args, replyDigits, { ...wish, value });
    },
  });
}

/** Negates the decimal 64-bit argument of DECRBY. Returns an error reply, as a string, if it is invalid or would overflow. */
function negated(bytes: Bytes): Bytes | string {
  const text = latin1(bytes);
  if (text.length > 20 || !/^(0|-?[1-9][0-9]*)$/.test(text)) return NOT_AN_INTEGER;
  const step = BigInt(text);
  if (step > INT64_MAX || step < INT64_MIN) return NOT_AN_INTEGER;
  return step === INT64_MIN ? "ERR decrement would overflow" : Buffer.from((-step).toString());
}

function delex(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const comparison = args.length === 4 ? comparisonOf(argument(args, 2)) : null;
  if (args.length !== 2 && comparison === null) {
    slot.error(args.length === 3 || args.length > 4 ? wrongArity("delex") : "ERR syntax error");
    return;
  }
  const condition = comparison === null ? {} : { condition: comparison, operand: argument(args, 3) };
  decide(session, slot, args, replyDeleted, { ...condition, change: "delete" });
}

function replyDeleted(slot: ReplySlot, { code, existed }: ConditionalResult): void {
  slot.integer(code === "OK" && existed ? 1 : 0);
}

function digest(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  fillRead(slot.getCall, session, argument(args, 1), false);
  slot.get(session.frontend.member, (asked, result) => {
    const live = result.newestLive();
    asked.value(live === null ? null : xxh3Hex(live.value));
  });
}

function setRange(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const { valueBytesMax } = session.frontend.member.limits;
  const offset = decimalOf(argument(args, 2));
  const value = argument(args, 3);
  if (Number.isNaN(offset)) slot.error(NOT_AN_INTEGER);
  else if (offset < 0) slot.error("ERR offset is out of range");
  else if (value.length > 0 && offset + value.length > valueBytesMax)
    slot.error(`ERR string exceeds maximum allowed size (valueBytesMax, ${valueBytesMax} bytes)`);
  else
    decide(session, slot, args, replyDigits, {
      change: "set-range",
      // An empty value writes nothing, so its offset, which may be beyond the size limit, is ignored.
      offset: value.length === 0 ? 0 : offset,
      value,
      expiry: "keep",
      want: "length",
    });
}

function msetnx(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  if (args.length % 2 === 0) {
    slot.error(wrongArity("msetnx"));
    return;
  }
  if (args.length > 3) {
    slot.error(
      "ERR MSETNX takes one key here: keys are decided one by one, so several could not be set all or none; use SETNX for each",
    );
    return;
  }
  decide(session, slot, args, replyHeld, { ...IF_ABSENT, value: args[2] ?? EMPTY_BYTES });
}
