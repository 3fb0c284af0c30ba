/** Builds conditional writes and serial reads, with or without a program, and reads their results. */
import { EMPTY_BYTES, type Bytes, type ConditionalResult, heldOf } from "@kvorum/core";
import type { Permissions } from "../../access/permissions.ts";
import { KEY_COMMANDS } from "../../programs/commands/table.ts";
import { type ProgramCaller, type Program, decodeAnswer, encodeProgram } from "../../programs/program.ts";
import { latin1 } from "../../protocol/arguments.ts";
import type { ConditionalCall, ReplySlot } from "./reply-slot.ts";
import { type Scope, type Session, timeLeftMs } from "./session.ts";

/** Resets `call` to a serial read that returns nothing. A write then sets the change. */
export function fillConditional(call: ConditionalCall, session: Scope, key: Bytes): ConditionalCall {
  call.namespace = session.namespace;
  call.key = key;
  call.condition = "none";
  call.operand = EMPTY_BYTES;
  call.change = "none";
  call.value = EMPTY_BYTES;
  call.type = undefined;
  call.expiryMs = 0;
  call.want = "nothing";
  call.w = session.defaults.w;
  call.wantReceipt = false;
  call.timeoutMs = timeLeftMs(session);
  return call;
}

/**
 * Fills `call` for a program. One that may write goes to the key's proposer. One that only reads is a serial
 * read, and `repliesOf` runs it on the result.
 */
export function fillProgram(
  call: ConditionalCall,
  session: Scope,
  key: Bytes,
  program: Program,
  isWrite: boolean,
): ConditionalCall {
  fillConditional(call, session, key);
  if (isWrite) {
    call.change = "apply";
    call.value = encodeProgram(program);
  } else call.want = "record";
  return call;
}

type Origin = Pick<Scope, "frontend" | "address" | "namespace">;

/** The encoded replies of a program whose request succeeded, or the error with which it was aborted. */
export function repliesOf(
  scope: Origin,
  key: Bytes,
  program: Program,
  { bytes, read }: Pick<ConditionalResult, "bytes" | "read">,
): Bytes[] | string {
  const { programs, member } = scope.frontend;
  const { replies, notes } = decodeAnswer(
    bytes ??
      programs.apply(program, key, heldOf(read?.newestLive() ?? null), read?.nowMs ?? member.nowMs()).reply,
    program.commands.length,
  );
  for (const note of notes) record(scope, key, program, latin1(note));
  return replies;
}

/** Records a `Note` of a program. */
function record(
  { frontend, address, namespace }: Origin,
  key: Bytes,
  { caller }: Program,
  note: string,
): void {
  const [kind, object = ""] = note.split(" ");
  if (kind === "full") frontend.largeCollections.onWritten(namespace, key, Number(object));
  else if (kind === "refused") frontend.refused.add("script-command", object);
  else if (kind === "other-key") frontend.refused.add("script-keys");
  else if (kind === "denied")
    frontend.accessLog.add(
      {
        reason: "command",
        context: "lua",
        object,
        username: caller?.user ?? "",
        address,
      },
      `${object.toUpperCase()} in a script`,
    );
}

/** Stands in for the result of a program that has no key, and so needs no request. */
export const NO_RESULT = { bytes: null, read: null } as const;

/** Runs a program of one command on `key`, or on no key if that is null, and replies. */
export function runProgram(
  session: Scope,
  slot: ReplySlot,
  key: Bytes | null,
  program: Program,
  isWrite: boolean,
): void {
  // The connection may have selected another namespace by the time of the result.
  const { frontend, address, namespace } = session;
  const reply = (asked: ReplySlot, result: Pick<ConditionalResult, "bytes" | "read">): void => {
    const replies = repliesOf({ frontend, address, namespace }, key ?? EMPTY_BYTES, program, result);
    if (typeof replies === "string") asked.error(replies);
    else asked.encoded(replies[0] ?? EMPTY_BYTES);
  };
  if (key === null) reply(slot, NO_RESULT);
  else {
    fillProgram(slot.conditionalCall, session, key, program, isWrite);
    slot.conditional(session.frontend.member, reply);
  }
}

const DENIED = new WeakMap<Permissions, readonly string[]>();

export function callerOf({
  frontend,
  user: { name, permissions },
}: Pick<Session, "frontend" | "user">): ProgramCaller {
  if (permissions === null) return { user: name, denied: [] };
  const isDenied = (command: string): boolean =>
    !permissions.mayRun(frontend.users.catalog.rowsOf(command)?.[0] ?? 0);
  const denied =
    DENIED.get(permissions) ?? KEY_COMMANDS.commands.map((command) => command.name).filter(isDenied);
  DENIED.set(permissions, denied);
  return { user: name, denied };
}
