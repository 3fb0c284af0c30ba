/** EXPIRE, TTL, PERSIST and their variants. */
import type { Bytes, ConditionKind, GetResult, Version } from "@kvorum/core";
import { argument, latin1 } from "../../session/arguments.ts";
import { command, type Command } from "../../session/command.ts";
import { isWord } from "../../session/command-table.ts";
import { expiryTime, type ExpiryUnit } from "./expiry-time.ts";
import type { ReplySlot } from "../../session/reply-slot.ts";
import type { Session } from "../../session/session.ts";
import { fillDelete, fillExpire, fillRead } from "../../session/calls.ts";
import { decide, replyHeld } from "../../session/conditional-call.ts";
import { replyExisted } from "./keys.ts";

const ABSENT = -2;
const WITHOUT_TTL = -1;

const oneKey = { firstKey: 1, lastKey: 1, step: 1, group: "generic" } as const;

export const EXPIRY_COMMANDS: readonly Command[] = [
  expiring("expire", "ex", "1.0.0", "Set the time to live of a key in seconds"),
  expiring("pexpire", "px", "2.6.0", "Set the time to live of a key in milliseconds"),
  expiring("expireat", "exat", "1.2.0", "Set when a key ends, in seconds since 1970"),
  expiring("pexpireat", "pxat", "2.6.0", "Set when a key ends, in milliseconds since 1970"),
  asking("ttl", "1.0.0", "Get the time to live of a key in seconds", (version, nowMs) =>
    nearestSecond(leftMs(version, nowMs)),
  ),
  asking("pttl", "2.6.0", "Get the time to live of a key in milliseconds", leftMs),
  asking("expiretime", "7.0.0", "Get when a key ends, in seconds since 1970", ({ expiryMs }) =>
    nearestSecond(expiryMs),
  ),
  asking("pexpiretime", "7.0.0", "Get when a key ends, in ms since 1970", ({ expiryMs }) => expiryMs),
  command({
    ...oneKey,
    name: "persist",
    arity: 2,
    flags: ["write", "fast"],
    since: "2.2.0",
    summary: "Take the time to live off a key",
    effect: "write",
    looksFirst: true,
    run(session, slot, args) {
      fillExpire(slot.putCall, session, argument(args, 1), 0);
      slot.put(session.frontend.member, replyExisted);
    },
  }),
];

function leftMs({ expiryMs }: Version, nowMs: number): number {
  return Math.max(0, expiryMs - nowMs);
}

/** Rounds ms to the nearest second, as Redis does. */
function nearestSecond(ms: number): number {
  return Math.floor((ms + 500) / 1000);
}

/**
 * Defines a command that reports a key's expiry, such as TTL. `shown` computes the reply for a key that exists and has an expiry.
 */
function asking(
  name: string,
  since: string,
  summary: string,
  shown: (version: Version, nowMs: number) => number,
): Command {
  const reply = (slot: ReplySlot, result: GetResult): void => {
    const version = result.newestLive();
    if (version === null) slot.integer(ABSENT);
    else slot.integer(version.expiryMs === 0 ? WITHOUT_TTL : shown(version, result.nowMs));
  };
  return command({
    ...oneKey,
    name,
    arity: 2,
    flags: ["readonly", "fast"],
    since,
    summary,
    effect: "read",
    run(session, slot, args) {
      fillRead(slot.getCall, session, argument(args, 1), true);
      slot.get(session.frontend.member, reply);
    },
  });
}

function expiring(name: string, unit: ExpiryUnit, since: string, summary: string): Command {
  return command({
    ...oneKey,
    name,
    arity: -3,
    flags: ["write", "fast"],
    since,
    summary,
    effect: "write",
    looksFirst: true,
    run: (session, slot, args) => expire(session, slot, args, name, unit),
  });
}

function expire(
  session: Session,
  slot: ReplySlot,
  args: readonly Bytes[],
  name: string,
  unit: ExpiryUnit,
): void {
  const conditions = parseConditions(args);
  const { member } = session.frontend;
  const { error, expiryMs } = expiryTime(member, unit, argument(args, 2), name, "allowed");
  if (conditions.error !== "" || error !== "") {
    slot.error(conditions.error === "" ? error : conditions.error);
    return;
  }
  const isPast = expiryMs <= member.nowMs();
  const condition = conditionOf(conditions);
  if (condition !== "none") {
    // Use a conditional write. An amendment (a plain change of expiry) cannot check a condition: two concurrent
    // amendments would both find it true.
    const wish = { condition, change: isPast ? "delete" : "touch", expiry: "at" } as const;
    decide(session, slot, args, replyHeld, { ...wish, expiryMs: Math.max(1, expiryMs) });
    return;
  }
  if (isPast) fillDelete(slot.putCall, session, argument(args, 1));
  else fillExpire(slot.putCall, session, argument(args, 1), expiryMs);
  slot.put(member, replyExisted);
}

interface Conditions {
  error: string;
  nx: boolean;
  xx: boolean;
  gt: boolean;
  lt: boolean;
}

function parseConditions(args: readonly Bytes[]): Conditions {
  const found: Conditions = { error: "", nx: false, xx: false, gt: false, lt: false };
  for (let i = 3; i < args.length; i++) {
    const word = argument(args, i);
    if (isWord(word, "nx")) found.nx = true;
    else if (isWord(word, "xx")) found.xx = true;
    else if (isWord(word, "gt")) found.gt = true;
    else if (isWord(word, "lt")) found.lt = true;
    else return { ...found, error: `ERR Unsupported option ${latin1(word.subarray(0, 128))}` };
  }
  if (found.nx && (found.xx || found.gt || found.lt))
    return { ...found, error: "ERR NX and XX, GT or LT options at the same time are not compatible" };
  if (found.gt && found.lt)
    return { ...found, error: "ERR GT and LT options at the same time are not compatible" };
  return found;
}

/** Maps the options NX, XX, GT and LT to a condition. A key without an expiry counts as expiring later than any time. */
function conditionOf({ nx, xx, gt, lt }: Conditions): ConditionKind {
  if (nx) return "no-expiry";
  if (gt) return "expires-earlier";
  if (lt) return xx ? "expires-later" : "lives-longer";
  return xx ? "has-expiry" : "none";
}
