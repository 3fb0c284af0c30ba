/**
 * The route of writes whose effect does not depend on the old value: SET, DEL, EXPIRE and similar commands.
 * They need no proposer, so they work in a region that is isolated
 * (design/conditional-writes.md#ordering-with-plain-writes). Core still has the proposer decide them for a
 * global key, and in one region also a DEL or an EXPIRE.
 */
import { type Bytes, type PutResult, QUORUM, decisionOf } from "@kvorum/core";
import { type ExpiryClock, type ExpiryTime, expiryTime } from "../../programs/commands/expiry-time.ts";
import { type KeyCommand, SYNTAX_ERROR, wrongArity } from "../../programs/commands/key-command.ts";
import { WRONG_TYPE } from "../../programs/commands/key-state.ts";
import { accessOfSet, parseSetOptions } from "../../programs/commands/set-options.ts";
import { getexTime, setexTime } from "../../programs/commands/strings.ts";
import { WriteGather } from "../keyspace/key-gather.ts";
import { argument, latin1 } from "../../protocol/arguments.ts";
import { fillDelete, fillExpire, fillPut, fillRead } from "../session/calls.ts";
import type { CommandAccess } from "../session/command-info.ts";
import { PutCall, type ReplySlot } from "../session/reply-slot.ts";
import { type Session, namespaceOf } from "../session/session.ts";

interface PlainWrite {
  readonly access: (args: readonly Bytes[]) => CommandAccess;
  /** Starts the command. Returns false instead if these arguments make it a conditional write. */
  run(session: Session, slot: ReplySlot, args: readonly Bytes[]): boolean;
}

const NO_EXPIRY: ExpiryTime = { error: "", expiryMs: 0 };

const overwrite = (): CommandAccess => "overwrite";
const exclusive = (): CommandAccess => "exclusive";

const ROUTES: Readonly<Record<Extract<KeyCommand["plainWrite"], string>, PlainWrite>> = {
  set: { access: accessOfSet, run: set },
  setex: { access: overwrite, run: setex },
  mset: { access: (args) => (args.length > 3 ? "exclusive" : "overwrite"), run: mset },
  del: { access: exclusive, run: del },
  persist: { access: exclusive, run: (session, slot, args) => expire(session, slot, args, NO_EXPIRY) },
  getex: { access: exclusive, run: getex },
};

export function plainWriteOf({ name, plainWrite }: KeyCommand): PlainWrite | undefined {
  if (plainWrite === undefined) return undefined;
  if (typeof plainWrite === "string") return ROUTES[plainWrite];
  const unit = plainWrite.expireIn;
  return {
    // A TTL update cannot check a condition such as NX: two concurrent updates would both find it true.
    access: (args) => (args.length > 3 ? "conditional" : "exclusive"),
    run: (session, slot, args) =>
      args.length === 3 &&
      expire(session, slot, args, expiryTime(clockOf(session), unit, argument(args, 2), name, "allowed")),
  };
}

function clockOf({ frontend: { member } }: Session): ExpiryClock {
  return { nowMs: member.nowMs(), limits: member.limits };
}

function replyOk(slot: ReplySlot): void {
  slot.ok();
}

function replyExisted(slot: ReplySlot, { existed }: PutResult): void {
  slot.integer(existed ? 1 : 0);
}

function set(session: Session, slot: ReplySlot, args: readonly Bytes[]): boolean {
  if (args.length === 3) return put(session, slot, args, 2, NO_EXPIRY);
  const options = parseSetOptions(clockOf(session), args);
  const isConditional = options.condition !== "none" || options.returnsOld || options.keepsTtl;
  return (options.error !== "" || !isConditional) && put(session, slot, args, 2, options);
}

function setex(session: Session, slot: ReplySlot, args: readonly Bytes[]): boolean {
  return put(session, slot, args, 3, setexTime(clockOf(session), args));
}

function put(
  session: Session,
  slot: ReplySlot,
  args: readonly Bytes[],
  valueAt: number,
  { error, expiryMs }: ExpiryTime,
): true {
  const { member } = session.frontend;
  const key = argument(args, 1);
  if (error !== "") slot.error(error);
  else {
    // An absolute expiry in the past deletes the key, as Redis 7 sets the value and expires it at once.
    if (expiryMs !== 0 && slot.access !== "overwrite" && expiryMs <= member.nowMs())
      fillDelete(slot.putCall, session, key, false);
    else fillPut(slot.putCall, session, key, argument(args, valueAt)).expiryMs = expiryMs;
    slot.put(member, replyOk);
  }
  return true;
}

function mset(session: Session, slot: ReplySlot, args: readonly Bytes[]): boolean {
  if (args.length % 2 === 0) {
    slot.error(wrongArity("mset"));
    return true;
  }
  // Deduplicate the keys: if a key is named twice, its last value wins.
  const requests = new Map<string, PutCall>();
  for (let i = 1; i < args.length; i += 2) {
    const key = argument(args, i);
    requests.set(latin1(key), fillPut(new PutCall(), session, key, argument(args, i + 1)));
  }
  new WriteGather(session.frontend, slot, [...requests.values()], replyOk).start();
  return true;
}

function del(session: Session, slot: ReplySlot, args: readonly Bytes[]): boolean {
  if (args.length === 2) {
    fillDelete(slot.putCall, session, argument(args, 1), true);
    slot.put(session.frontend.member, replyExisted);
    return true;
  }
  // Deduplicate the keys, so that a key named twice is deleted and counted once.
  const requests = new Map<string, PutCall>();
  for (const key of args.slice(1)) requests.set(latin1(key), fillDelete(new PutCall(), session, key, true));
  new WriteGather(session.frontend, slot, [...requests.values()], (asked, existed) =>
    asked.integer(existed.filter(Boolean).length),
  ).start();
  return true;
}

/** Changes the expiry, or with `NO_EXPIRY` removes it. A time that has passed deletes the key. */
function expire(session: Session, slot: ReplySlot, args: readonly Bytes[], time: ExpiryTime): boolean {
  const { member } = session.frontend;
  const { error, expiryMs } = time;
  const isPast = time !== NO_EXPIRY && expiryMs <= member.nowMs();
  if (error !== "") slot.error(error);
  else if (isPast && usesPaxos(session) && namespaceOf(session)?.hasGlobalKeys !== true) return false;
  else {
    if (isPast) fillDelete(slot.putCall, session, argument(args, 1), true);
    else fillExpire(slot.putCall, session, argument(args, 1), expiryMs);
    slot.put(member, replyExisted);
  }
  return true;
}

/** Whether a proposer in this region can decide this connection's changes of an expiry. */
export function usesPaxos(session: Session): boolean {
  const { defaults, frontend } = session;
  const { topology } = frontend.member;
  const info = namespaceOf(session);
  if (info === undefined) return false;
  const { regions, from } = decisionOf(topology, info);
  return defaults.w === QUORUM && from === undefined && regions.includes(topology.region);
}

/** GETEX with a past time is a conditional write: it must return exactly the value that it deletes. */
function getex(session: Session, slot: ReplySlot, args: readonly Bytes[]): boolean {
  const { member } = session.frontend;
  const time = getexTime(clockOf(session), args);
  if (time === null) slot.error(SYNTAX_ERROR);
  else if (args.length === 2 || time.error !== "") {
    // Nothing will be written, but an invalid time is reported only if the key exists.
    fillRead(slot.getCall, session, argument(args, 1), false);
    slot.get(member, (asked, result) => {
      const live = result.newestLive();
      if (live?.type !== undefined) asked.error(WRONG_TYPE);
      else if (live !== null && time.error !== "") asked.error(time.error);
      else asked.value(live?.value ?? null);
    });
  } else if (time.expiryMs !== 0 && time.expiryMs <= member.nowMs()) return false;
  else {
    fillExpire(slot.putCall, session, argument(args, 1), time.expiryMs).type = "string";
    slot.put(member, (asked, { value }) => asked.value(value));
  }
  return true;
}
