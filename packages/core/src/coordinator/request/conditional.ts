/** Request and result of a conditional write or serial read. */
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { ForwardedConditional } from "../../wire/conditional.ts";
import type { GetResult, Receipt } from "./request.ts";

/**
 * Applies `change` if `condition` holds, and otherwise writes nothing. Linearizable per key among all
 * conditional writes and serial reads (requests whose change is `none`).
 *
 * Conditions:
 *
 * - `none` always holds. A put or delete may have a context token in `operand`. It then replaces only the
 *   values that the token has seen, except under `strong`, where it has the condition `context`.
 * - `absent`, `present`: the key has no live value, or has one. With `present`, a delete of a batch has a
 *   record with the batch's tombstone in `operand`, and stores that tombstone in any case.
 * - `context`: the key's values are exactly those that the token in `operand` names.
 * - `fingerprint`: the key's versions have the fingerprint in `operand` (`fingerprintOf`).
 * - `value`: the live value equals `operand`. `not-value`: it differs, or there is none.
 * - `has-expiry`: there is a live value, and it expires.
 *
 * Changes:
 *
 * - `none`, `delete`, and `put` of `value` with its `type` (by default a string) and `expiryMs` (0 for
 *   never).
 * - `touch` keeps the value and sets `expiryMs`. With a `type`, a value of another type ends it in
 *   `WRONGTYPE`.
 * - `apply` runs the program in `value` (`ports/programs.ts`), and returns its reply.
 * - `join` only stores the join of the key's siblings, as every write in a `merge` namespace does first. No
 *   client sends it.
 *
 * Under the policy `siblings`, if the key has several live siblings, the request runs on the newest one, and
 * a new value replaces them all. Only the conditions `value` and `not-value` end in `CONFLICT`.
 */
export interface ConditionalRequest extends ForwardedConditional {
  readonly timeoutMs: number;
  /**
   * The write quorum, as in `PutRequest`. A majority decides in any case, and that is the default. With a
   * larger quorum, the answer waits until that many replicas have the resulting record on disk, even if the
   * request has changed nothing. Reads ignore it.
   */
  readonly w?: number;
  /**
   * An earlier, still unanswered conditional write of the same key by the same client. This request takes
   * effect after it, and both can share a round. A request can have at most one follower.
   */
  readonly follows?: ConditionalRequest | null;
  /**
   * Set if the request stands for a plain put. Pipelines rely on the plain puts of a key staying in order, so
   * such a request follows the latest one that is still unanswered.
   */
  readonly isPlainPut?: boolean;
  /** Set for the serial read with which an acceptor completes a value. It always takes a full round. */
  readonly isCompletion?: boolean;
}

/** Default fields of a `ConditionalRequest`: no condition, no change, and nothing in the reply. */
export const BLANK_CONDITIONAL = {
  condition: "none",
  operand: EMPTY_BYTES,
  change: "none",
  value: EMPTY_BYTES,
  expiryMs: 0,
  want: "nothing",
  wantReceipt: false,
} as const;

export interface ConditionalHandler {
  /** Called exactly once, no later than the deadline, and possibly before the request call returns. */
  onConditional(tag: number, result: ConditionalResult): void;
}

export interface ConditionalResult {
  /** `OK` if the condition held and the change was made, `CONDITION` if it did not hold, or an error. */
  readonly code: OutcomeCode;
  readonly text: string;
  /** Whether the key had a live value before the request. */
  readonly existed: boolean;
  /** The value that `want` asked for, even if the condition failed, or a program's reply; else null. */
  readonly bytes: Bytes | null;
  /** The record found, if `want` is `record` and there is no receipt. A caller can retry from it. */
  readonly read: GetResult | null;
  /** Set if a receipt was requested and something was written. Its clock rises with each such write. */
  readonly receipt: Receipt | null;
}
