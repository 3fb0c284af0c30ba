/** Builds the member requests for plain Redis commands, using the connection's defaults. */
import { EMPTY_BYTES, type Bytes, bytesEqual } from "@kvorum/core";
import type { GetCall, PutCall } from "./reply-slot.ts";
import { type Scope, timeLeftMs } from "./session.ts";

function isWatched({ transaction: { watched }, namespace }: Scope, key: Bytes): boolean {
  return watched?.namespace === namespace && bytesEqual(watched.key, key);
}

export function fillRead(call: GetCall, session: Scope, key: Bytes, metadataOnly: boolean): GetCall {
  call.namespace = session.namespace;
  call.key = key;
  call.r = session.defaults.r;
  call.metadataOnly = metadataOnly;
  call.repair = "after";
  // A plain read could see a SET in flight that the proposer misses, and that would overwrite EXEC.
  call.serial = isWatched(session, key) || undefined;
  call.timeoutMs = timeLeftMs(session);
  return call;
}

export function fillPut(call: PutCall, session: Scope, key: Bytes, value: Bytes): PutCall {
  call.kind = "put";
  call.namespace = session.namespace;
  call.key = key;
  call.value = value;
  call.type = undefined;
  call.context = null;
  call.expiryMs = 0;
  call.w = session.defaults.w;
  call.durability = session.defaults.durability;
  call.fallbacks = session.defaults.fallbacks;
  call.timeoutMs = timeLeftMs(session);
  call.wantReceipt = false;
  call.isCounted = false;
  return call;
}

/** With `isCounted`, the reply says whether this command has deleted the key, as that of DEL does. */
export function fillDelete(call: PutCall, session: Scope, key: Bytes, isCounted: boolean): PutCall {
  fillPut(call, session, key, EMPTY_BYTES).kind = "delete";
  call.isCounted = isCounted;
  return call;
}

/** Fills `call` with a change of the key's expiry. `expiryMs` is Unix time in ms; 0 removes the expiry. */
export function fillExpire(call: PutCall, session: Scope, key: Bytes, expiryMs: number): PutCall {
  fillPut(call, session, key, EMPTY_BYTES).kind = "expire";
  call.expiryMs = expiryMs;
  return call;
}
