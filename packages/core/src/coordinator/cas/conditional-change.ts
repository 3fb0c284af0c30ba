/** Evaluates the condition of a conditional write, and computes the new value from the old one. */
import { EMPTY_BYTES, bytesEqual } from "../../base/bytes.ts";
import { latin1Decode } from "../../base/utf8.ts";
import { type MergeWrite, NO_EFFECTS, overwriteEffects } from "../../algorithms/merge/effects.ts";
import type { ProgramResult, LiveValue, Programs } from "../../ports/programs.ts";
import { type TokenScope, decodeToken } from "../../algorithms/version/context-token.ts";
import { type Version, typeOf } from "../../algorithms/version/dot.ts";
import { isRecord, versionsOf } from "../../algorithms/version/record.ts";
import type { SeenContext } from "../../algorithms/version/seen-context.ts";
import type { ForwardedConditional } from "../../wire/conditional.ts";

/** Whether the request stands for a plain put or delete with a context, whose token is in `operand`. */
export function hasContext({ condition, operand }: ForwardedConditional): boolean {
  return condition === "none" && operand.length > 0;
}

/** Decodes the token in the request's `operand`. Returns null if it is not valid for the key. */
export function tokenOf({ key, operand }: ForwardedConditional, scope: TokenScope): SeenContext | null {
  return decodeToken(scope, key, latin1Decode(operand));
}

/** The tombstone that a delete of a batch has in its `operand`, or null for any other request. */
export function tombstoneOf({ change, condition, operand }: ForwardedConditional): Version | null {
  const hasOne = change === "delete" && condition === "present" && isRecord(operand);
  return hasOne ? (versionsOf(operand).find(({ kind }) => kind === "tombstone") ?? null) : null;
}

/**
 * Evaluates the request's condition on `live` (null if the key has no live value). The conditions `context`
 * and `fingerprint` need the whole record, and are not evaluated here.
 */
export function conditionHolds({ condition, operand }: ForwardedConditional, live: Version | null): boolean {
  switch (condition) {
    case "absent":
      return live === null;
    case "present":
      return live !== null;
    case "value":
      return live !== null && bytesEqual(live.value, operand);
    case "not-value":
      return live === null || !bytesEqual(live.value, operand);
    case "has-expiry":
      return live !== null && live.expiryMs !== 0;
    default:
      return true;
  }
}

export function heldOf(live: Version | null): LiveValue | null {
  return live === null ? null : { type: typeOf(live), value: live.value, expiryMs: live.expiryMs };
}

/**
 * Applies the request's change to `live`, which is null if the key has no live value. A `touch` is left to
 * the caller. Only a program returns a reply.
 */
export function changeOf(
  request: ForwardedConditional,
  live: Version | null,
  programs: Programs,
  nowMs: number,
): ProgramResult {
  const { change, key, value, type = "string", expiryMs } = request;
  if (change === "apply") return programs.run(value, key, heldOf(live), nowMs);
  let after: ProgramResult["after"] = "same";
  if (change === "put") after = { type, value, expiryMs };
  else if (change === "delete") after = null;
  return { after, keepsTtl: false, reply: EMPTY_BYTES, costUs: 0 };
}

/** Like `changeOf`, under `merge`: also handles `touch`, and returns the effects that a join needs. */
export function mergeChangeOf(
  request: ForwardedConditional,
  live: Version | null,
  programs: Programs,
  nowMs: number,
): Omit<MergeWrite, "dot" | "nowMs"> & Pick<ProgramResult, "reply" | "costUs"> {
  const { after, effects, reply, costUs } = changeOf(request, live, programs, nowMs);
  if (after !== "same") {
    const isChange = after !== null || live !== null;
    // A put with an explicit type copies a whole value, as a restore does. It counts as a replacement even if
    // the key is absent, because the value may include increments that have not arrived here.
    const replaces = live !== null || (request.type !== undefined && request.condition !== "absent");
    return { after, effects: effects ?? overwriteEffects(after, replaces), isChange, reply, costUs };
  }
  const { change, expiryMs } = request;
  const held = heldOf(live);
  if (change !== "touch" || held === null || (expiryMs === 0 && held.expiryMs === 0))
    return { after: held, effects: effects ?? NO_EFFECTS, isChange: false, reply, costUs };
  const isChange = expiryMs !== held.expiryMs;
  return {
    after: { ...held, expiryMs },
    effects: { ...NO_EFFECTS, isExpirySet: true },
    isChange,
    reply,
    costUs,
  };
}
