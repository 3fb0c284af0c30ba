/** Forwards a conditional write or serial read to the member that proposes for its key. */
import { copyBytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import { SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import type { LinkWriter } from "../../ports/transport.ts";
import { encodeConditional } from "../../wire/encode-paxos.ts";
import type { ConditionalOutcome } from "../../wire/messages.ts";
import type { CoordinatorParts } from "../operation/coordination.ts";
import type { ConditionalRequest } from "../request/conditional.ts";
import { ForwardOperation, type WriteHere } from "../write/forward-operation.ts";
import type { ConditionalEndHandler } from "./conditional-job.ts";

/** Whether a request may use the reserve of a disk, because it stores no new value of a client (`member/admission.ts`). */
export function isRelief({ namespace, change }: ConditionalRequest): boolean {
  return namespace === SYSTEM_NAMESPACE || change === "delete" || change === "none";
}

export class ForwardConditional extends ForwardOperation {
  readonly #request: ConditionalRequest;
  readonly #handler: ConditionalEndHandler;

  constructor(
    parts: CoordinatorParts,
    request: ConditionalRequest,
    deadlineMs: number,
    candidates: readonly MemberId[],
    writeHere: WriteHere,
    handler: ConditionalEndHandler,
  ) {
    const { value, operand } = request;
    super(
      parts,
      request.timeoutMs,
      deadlineMs,
      value.length > operand.length ? value : operand,
      candidates,
      writeHere,
    );
    this.#request = request;
    this.#handler = handler;
  }

  /** Its bytes are lent, and frontends may keep what they are given. */
  override onConditionalDone(peer: MemberId, outcome: ConditionalOutcome): void {
    if (!this.onAnswer(peer, outcome.code, outcome.text)) return;
    const bytes = outcome.bytes === null ? null : copyBytes(outcome.bytes);
    this.#handler.onConditionalEnd({ ...outcome, bytes }, peer);
  }

  protected override get isRead(): boolean {
    return this.#request.change === "none";
  }

  protected override get isRelief(): boolean {
    return isRelief(this.#request);
  }

  protected override encode(writer: LinkWriter, deadline: number): void {
    encodeConditional(writer, this.id, deadline, this.#request);
  }

  protected override onFailure(code: OutcomeCode, text: string): void {
    const nowMs = this.parts.clock.nowMs();
    const outcome = { code, text, existed: false, bytes: null, nowMs, receipt: null };
    this.#handler.onConditionalEnd(outcome, this.coordinator);
  }
}
