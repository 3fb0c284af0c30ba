/**
 * Turns plain requests into conditional writes and serial reads: all of them in a namespace with the policy
 * `strong`, all writes under `merge`, and elsewhere the writes of global keys, TTL updates,
 * deletes that are counted, and reads that ask for it.
 */
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { latin1Encode } from "../../base/utf8.ts";
import type { MemberId } from "../../model/member.ts";
import type { ConditionalOutcome } from "../../wire/conditional.ts";
import type { WriteHandler } from "../write/write-outcome.ts";
import type { ConditionalEndHandler } from "./conditional-job.ts";
import {
  BLANK_CONDITIONAL,
  type ConditionalRequest,
  type ConditionalResult,
  type ConditionalHandler,
} from "../request/conditional.ts";
import type { GetRequest, GetResult, GetHandler, PutRequest } from "../request/request.ts";
import type { Refusal } from "../operation/request-checks.ts";

export function serialRead({ namespace, key, timeoutMs }: GetRequest): ConditionalRequest {
  return { ...BLANK_CONDITIONAL, namespace, key, timeoutMs, want: "record" };
}

/**
 * Converts a plain write into a conditional one. A write with a context carries it in
 * `operand`. An `expire` that names a type, as GETEX does, returns the value. A delete of a batch brings the
 * record with its `tombstone`.
 */
export function conditionalPut(request: PutRequest, tombstone: Bytes | null): ConditionalRequest {
  const { namespace, key, value, type, kind, context, expiryMs, w, wantReceipt, timeoutMs } = request;
  if (tombstone !== null) {
    const deleting = { change: "delete", condition: "present", operand: tombstone } as const;
    return { ...BLANK_CONDITIONAL, ...deleting, namespace, key, w, timeoutMs };
  }
  if (kind === "expire") {
    const condition = expiryMs === 0 && type === undefined ? "has-expiry" : "present";
    return {
      ...BLANK_CONDITIONAL,
      namespace,
      key,
      condition,
      change: "touch",
      type,
      expiryMs,
      want: type === undefined ? "nothing" : "before",
      w,
      timeoutMs,
    };
  }
  return {
    ...BLANK_CONDITIONAL,
    namespace,
    key,
    // Reject an empty token like any other invalid one, instead of writing without a context.
    condition: context === "" ? "context" : "none",
    operand: context === null ? EMPTY_BYTES : latin1Encode(context),
    change: kind,
    isPlainPut: kind === "put",
    value: kind === "put" ? value : EMPTY_BYTES,
    type,
    expiryMs,
    w,
    wantReceipt,
    timeoutMs,
  };
}

export class SerialGet implements ConditionalHandler {
  readonly #handler: GetHandler;
  readonly #failed: (refusal: Refusal) => GetResult;

  constructor(handler: GetHandler, failed: (refusal: Refusal) => GetResult) {
    this.#handler = handler;
    this.#failed = failed;
  }

  onConditional(tag: number, { code, text, read }: ConditionalResult): void {
    this.#handler.onGet(tag, code === "OK" && read !== null ? read : this.#failed({ code, text }));
  }
}

export class ConditionalPut implements ConditionalEndHandler {
  /** Whether a false condition only means that the key has no value. */
  readonly #needsValue: boolean;
  readonly #handler: WriteHandler;
  readonly onStoredInRegion: WriteHandler["onStoredInRegion"];

  constructor({ kind, context }: PutRequest, handler: WriteHandler) {
    this.onStoredInRegion = handler.onStoredInRegion;
    this.#needsValue = kind === "expire" || context === null;
    this.#handler = handler;
  }

  onConditionalEnd({ code, text, existed, bytes, receipt }: ConditionalOutcome, coordinator: MemberId): void {
    const end = { code, text, existed, value: bytes, coordinator, written: receipt };
    if (code !== "CONDITION") this.#handler.onWriteEnd(end);
    else
      this.#handler.onWriteEnd(
        this.#needsValue ? { ...end, code: "OK", existed: false } : { ...end, code: "CONFLICT" },
      );
  }
}
