/**
 * MULTI, EXEC, DISCARD, WATCH and UNWATCH. A transaction on one key is atomic and linearizable. One on
 * several keys runs as a batch, which is atomic per key, or is refused (design/requests.md#several-keys).
 */
import { type Bytes, fingerprintOf } from "@kvorum/core";
import { isOwnRefusal } from "../../programs/commands/key-command.ts";
import { runBatch } from "../keyspace/batch.ts";
import { mayWritePlainly } from "../keyspace/plain-parts.ts";
import { withScripts } from "../keyspace/with-scripts.ts";
import { type Command, command } from "../session/command.ts";
import type { KeyAccess } from "../session/command-info.ts";
import { fillConditional } from "../session/conditional-call.ts";
import { ORDERED_KEYS_MAX, batchRefusal, recheckOf } from "../session/dispatch.ts";
import type { ReplySlot } from "../session/reply-slot.ts";
import type { Session } from "../session/session.ts";
import { DISCARDED, ONE_WATCH } from "../session/transaction.ts";

const shared = {
  group: "transactions",
  flags: ["noscript", "loading", "stale", "fast"],
  duringMulti: true,
} as const;

export const TRANSACTION_COMMANDS: readonly Command[] = [
  command({
    ...shared,
    name: "multi",
    arity: 1,
    since: "1.2.0",
    summary: "Queue all commands until EXEC or DISCARD",
    run({ transaction }, slot) {
      if (transaction.isOpen) slot.error("ERR MULTI calls can not be nested");
      else {
        transaction.begin();
        slot.ok();
      }
    },
  }),
  command({
    ...shared,
    name: "exec",
    arity: 1,
    flags: ["noscript", "loading", "stale"],
    since: "1.2.0",
    summary: "Run the queued commands; atomic for a single key",
    keyAccess: keyAccessOfExec,
    run: exec,
  }),
  command({
    ...shared,
    name: "discard",
    arity: 1,
    since: "2.0.0",
    summary: "Drop the queued commands",
    run({ transaction }, slot) {
      if (!transaction.isOpen) slot.error("ERR DISCARD without MULTI");
      else {
        transaction.end();
        slot.ok();
      }
    },
  }),
  command({
    ...shared,
    name: "watch",
    arity: -2,
    firstKey: 1,
    lastKey: -1,
    step: 1,
    since: "2.2.0",
    summary: "Watch a single key, so that the next EXEC fails if the key changes",
    effect: "read",
    keyAccess({ transaction }, keyAccess) {
      // A GET behind WATCH in a pipeline must not read the key first.
      keyAccess.access = transaction.isOpen ? "none" : "exclusive";
      return 0;
    },
    run: watch,
    acl: { keyFlags: ["RO"] },
  }),
  command({
    ...shared,
    name: "unwatch",
    arity: 1,
    since: "2.2.0",
    summary: "Stop watching the key",
    duringMulti: false,
    run({ transaction }, slot) {
      transaction.watched = null;
      slot.ok();
    },
  }),
];

/**
 * WATCH is a serial read. A plain read could return a write that only one replica has, which the GET after it
 * may miss: EXEC would then find the key as it was watched, and succeed with a result that was computed from
 * an older value. Until EXEC, reads of the key on this connection are serial too (`fillRead`).
 */
function watch(session: Session, slot: ReplySlot, args: readonly Bytes[]): void {
  const { transaction, frontend } = session;
  const watched = transaction.isOpen ? null : transaction.watch(session.namespace, args.slice(1));
  if (watched === null) slot.error("ERR WATCH inside MULTI is not allowed");
  else if (watched.hasOthers) {
    frontend.refused.add("watch");
    slot.error(ONE_WATCH);
  } else if (watched.fingerprint !== null) slot.ok();
  else {
    fillConditional(slot.conditionalCall, session, watched.key).want = "record";
    slot.conditional(frontend.member, (asked, { read }) => {
      const versions = read?.versions() ?? [];
      watched.fingerprint = fingerprintOf(versions, read?.nowMs ?? 0);
      if (versions.every(({ merge }) => merge?.changed === 0)) watched.absentMs = read?.nowMs ?? 0;
      asked.ok();
    });
  }
}

function keyAccessOfExec(session: Session, keyAccess: KeyAccess): number {
  const { transaction, frontend } = session;
  const { commands, keys, watched, bytes } = transaction;
  const all = watched === null ? [...keys.values()] : [...keys.values(), watched.key];
  if (!transaction.isOpen || all.length === 0) return 0;
  const isWrite = commands.some((each) => each.command.effect === "write" && each.command.firstKey > 0);
  const isOneSmall = keys.size === 1 && watched === null && bytes < frontend.member.limits.bulkBytesMin / 2;
  const calls = commands.map(({ args }) => args);
  keyAccess.access = !isWrite
    ? "read"
    : isOneSmall && !mayWritePlainly(session, calls)
      ? "conditional"
      : "exclusive";
  keyAccess.keys = all.length > ORDERED_KEYS_MAX ? null : all;
  return Math.min(keys.size, commands.filter((each) => each.command.carriesValues).length);
}

function exec(session: Session, slot: ReplySlot): void {
  const { transaction, frontend } = session;
  const { commands, watched } = transaction;
  if (!transaction.isOpen) {
    slot.error("ERR EXEC without MULTI");
    return;
  }
  const error = abortText(session);
  transaction.end();
  const { member } = frontend;
  // A key without a record may since have been set, deleted and purged, but not within `recordAgeMsMax`.
  const isUnknown =
    watched !== null &&
    (watched.fingerprint === null || member.nowMs() - watched.absentMs > member.limits.recordAgeMsMax / 2);
  if (error !== "") slot.error(error);
  else if (isUnknown) {
    slot.begin().nullArray();
    slot.end();
  } else {
    withScripts(session, slot, commands, (scope, resolved, caller) => {
      const refusal = resolved.filter((each) => typeof each === "string").find(isOwnRefusal);
      if (refusal === undefined) runBatch(scope, slot, { commands, resolved, caller, watch: watched });
      else slot.error(refusal);
    });
  }
}

/** The error with which EXEC refuses the whole transaction, or "". */
function abortText(session: Session): string {
  const { failure, commands, watched } = session.transaction;
  if (failure !== "") return failure;
  const denied = recheckOf(session, commands)();
  if (denied !== "") return denied;
  // The namespace's policy and settings may have changed since the commands were queued.
  const refusal = batchRefusal(session);
  if (refusal !== "") return `${DISCARDED}: ${refusal}`;
  if (watched === null || (!watched.hasOthers && watched.namespace === session.namespace)) return "";
  if (!watched.hasOthers) session.frontend.refused.add("watch");
  return `${DISCARDED}: ${ONE_WATCH}`;
}
