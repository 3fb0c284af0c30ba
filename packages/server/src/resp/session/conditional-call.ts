/** Builds conditional writes from plain Redis commands, and their replies. */
import { EMPTY_BYTES, type Bytes, type ConditionalResult } from "@kvorum/core";
import { argument } from "./arguments.ts";
import type { ConditionalCall, ConditionalReply, ReplySlot } from "./reply-slot.ts";
import type { Scope, Session } from "./session.ts";

/** Resets the slot's conditional request to a no-op on `key`. The caller then sets the condition and the change. */
export function fillConditional(slot: ReplySlot, session: Scope, key: Bytes): ConditionalCall {
  const call = slot.conditionalCall;
  call.namespace = session.namespace;
  call.key = key;
  call.condition = "none";
  call.operand = EMPTY_BYTES;
  call.change = "none";
  call.value = EMPTY_BYTES;
  call.offset = 0;
  call.expiry = "clear";
  call.expiryMs = 0;
  call.want = "nothing";
  call.wantReceipt = false;
  call.timeoutMs = session.defaults.timeoutMs;
  return call;
}

/** Sends a conditional write on the key in `args[1]`. `wish` gives the condition and the change; `reply` writes the reply. */
export function decide(
  session: Session,
  slot: ReplySlot,
  args: readonly Bytes[],
  reply: ConditionalReply,
  wish: Partial<ConditionalCall>,
): void {
  Object.assign(fillConditional(slot, session, argument(args, 1)), wish);
  slot.conditional(session.frontend.member, reply);
}

/** Replies with the value that the request asked for (`want`), or nil. */
export function replyBulk(slot: ReplySlot, { bytes }: ConditionalResult): void {
  slot.value(bytes);
}

/** Replies with an integer that the result holds as decimal digits. */
export function replyDigits(slot: ReplySlot, { bytes }: ConditionalResult): void {
  slot.begin().digits(bytes ?? EMPTY_BYTES);
  slot.end();
}

/** Replies with 1 if the condition held, and 0 otherwise. */
export function replyHeld(slot: ReplySlot, { code }: ConditionalResult): void {
  slot.integer(code === "OK" ? 1 : 0);
}
