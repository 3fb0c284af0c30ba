/** GET, SET, MGET, MSET. */
import { EMPTY_BYTES, type Bytes, type ConditionalResult, type GetResult } from "@kvorum/core";
import { argument, latin1 } from "../../session/arguments.ts";
import { command, type Command } from "../../session/command.ts";
import { wrongArity } from "../../session/dispatch.ts";
import { ReadGather, WriteGather } from "../../keyspace/key-gather.ts";
import { GetCall, PutCall, type ReplySlot } from "../../session/reply-slot.ts";
import { scopeOf, type Session } from "../../session/session.ts";
import { ValuesPlan } from "../../keyspace/values-plan.ts";
import { fillDelete, fillPut, fillRead } from "../../session/calls.ts";
import { fillConditional, replyBulk } from "../../session/conditional-call.ts";
import { type SetOptions, parseSetOptions, setLooksFirst } from "./set-options.ts";

export const STRING_COMMANDS: readonly Command[] = [
  command({
    name: "get",
    arity: 2,
    flags: ["readonly", "fast"],
    firstKey: 1,
    lastKey: 1,
    step: 1,
    group: "string",
    summary: "Get the value of a key; of siblings, the newest",
    effect: "read",
    carriesValues: true,
    run: get,
  }),
  command({
    name: "set",
    arity: -3,
    flags: ["write", "denyoom"],
    firstKey: 1,
    lastKey: 1,
    step: 1,
    group: "string",
    summary: "Set the value of a key, with or without a time to live or a condition",
    effect: "write",
    looksFirstIf: setLooksFirst,
    run: set,
  }),
  command({
    name: "mget",
    arity: -2,
    flags: ["readonly", "fast"],
    firstKey: 1,
    lastKey: -1,
    step: 1,
    group: "string",
    summary: "Get the values of all the given keys",
    effect: "read",
    carriesValues: true,
    run: mget,
  }),
  command({
    name: "mset",
    arity: -3,
    flags: ["write", "denyoom"],
    firstKey: 1,
    lastKey: -1,
    step: 2,
    group: "string",
    since: "1.0.1",
    summary: "Set several keys, each on its own: some may be written and others not",
    effect: "write",
    run: mset,
  }),
];

function get(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  fillRead(slot.getCall, session, argument(args, 1), false);
  slot.get(session.frontend.member, replyValue);
}

export function replyValue(slot: ReplySlot, result: GetResult): void {
  const version = result.newestLive();
  const out = slot.begin();
  if (version === null) out.null();
  else out.bulk(version.value);
  slot.end();
}

function replyOk(slot: ReplySlot): void {
  slot.ok();
}

function set(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const { member } = session.frontend;
  const key = argument(args, 1);
  const value = argument(args, 2);
  if (args.length === 3) {
    fillPut(slot.putCall, session, key, value);
    slot.put(member, replyOk);
    return;
  }
  const options = parseSetOptions(member, args);
  if (options.error !== "") {
    slot.error(options.error);
    return;
  }
  if (options.condition !== "none" || options.returnsOld || options.keepsTtl) {
    setIf(session, slot, args, options);
    return;
  }
  // An expiry in the past deletes the key. That matches Redis 7, which sets the value and expires it at once.
  if (options.expired) fillDelete(slot.putCall, session, key);
  else fillPut(slot.putCall, session, key, value).expiryMs = options.expiryMs;
  slot.put(member, replyOk);
}

/** Runs SET as a conditional write, for options that need the current value: a condition, KEEPTTL or GET. */
function setIf(session: Session, slot: ReplySlot, args: readonly Bytes[], options: SetOptions): void {
  const call = fillConditional(slot, session, argument(args, 1));
  call.condition = options.condition;
  call.operand = options.operand;
  call.change = options.expired ? "delete" : "put";
  call.value = options.expired ? EMPTY_BYTES : argument(args, 2);
  if (options.keepsTtl) call.expiry = "keep";
  else if (options.expiryMs !== 0 && !options.expired) {
    call.expiry = "at";
    call.expiryMs = options.expiryMs;
  }
  call.want = options.returnsOld ? "before" : "nothing";
  slot.conditional(session.frontend.member, options.returnsOld ? replyBulk : replyOkOrNull);
}

function replyOkOrNull(slot: ReplySlot, { code }: ConditionalResult): void {
  if (code === "OK") slot.ok();
  else slot.value(null);
}

function mget(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const keys = args.slice(1);
  const plan = new ValuesPlan(session, slot, keys.length);
  const scope = scopeOf(session);
  const requestOf = (key: Bytes): GetCall => fillRead(new GetCall(), scope, key, false);
  new ReadGather(session.frontend, slot, keys, requestOf, plan).start();
}

function mset(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  if (args.length % 2 === 0) {
    slot.error(wrongArity("mset"));
    return;
  }
  // Deduplicate the keys: if a key is named twice, its last value wins.
  const requests = new Map<string, PutCall>();
  for (let i = 1; i < args.length; i += 2) {
    const key = argument(args, i);
    requests.set(latin1(key), fillPut(new PutCall(), session, key, argument(args, i + 1)));
  }
  new WriteGather(session.frontend, slot, [...requests.values()], replyOk).start();
}
