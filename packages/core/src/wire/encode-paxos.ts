/**
 * Encoders of the Paxos messages between proposers and acceptors, and of conditional writes sent to a proposer.
 * `MessageHandler` documents the arguments. A ballot is epoch u32, clock u64, member u32.
 */
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import { OUTCOMES } from "../base/outcome.ts";
import { utf8Encode } from "../base/utf8.ts";
import { VALUE_TYPES } from "../model/value-type.ts";
import type { PaxosProposal } from "../algorithms/paxos/acceptor.ts";
import { BALLOT_BYTES, type Ballot } from "../algorithms/paxos/ballot.ts";
import type { LinkWriter } from "../ports/transport.ts";
import { beginMessage, putLong, putShort, putU16, putU32, putU64, putU8 } from "./encode-pieces.ts";
import { putReceipt, receiptBytes } from "./encode.ts";
import {
  CONDITIONAL_CARRIES,
  CONDITIONAL_MUST_RECORD,
  CONDITIONAL_WANT_RECEIPT,
  DONE_EXISTED,
  DONE_HAS_BYTES,
  DONE_HAS_RECEIPT,
  PREPARED_SAME,
} from "./message-flags.ts";
import {
  type ConditionalEnvelope,
  CHANGES,
  CONDITIONS,
  type ConditionalOutcome,
  type ForwardedConditional,
  DECISION_STATUSES,
  RETURN_MODES,
} from "./conditional.ts";
import {
  ACCEPT,
  ACCEPTED,
  CONDITIONAL,
  CONDITIONAL_DONE,
  PREPARE,
  PREPARED,
  type PreparedReply,
} from "./messages.ts";

/** ID u32, deadline u64, ballot, storage key (u16 length), metadata (u32 length). */
export function encodePrepare(
  writer: LinkWriter,
  id: number,
  deadline: number,
  ballot: Ballot,
  storageKey: Bytes,
  metadata: Bytes,
): void {
  beginMessage(writer, PREPARE, 18 + BALLOT_BYTES + storageKey.length + metadata.length);
  putU32(writer, id);
  putU64(writer, deadline);
  putBallot(writer, ballot);
  putShort(writer, storageKey);
  putLong(writer, metadata);
}

/** ID u32, code u8, flags u8, ballots promised and accepted, outcomes, unfinished and committed record (u32 lengths), actor floor u64. */
export function encodePrepared(writer: LinkWriter, id: number, code: number, reply: PreparedReply): void {
  const { unfinished, committed } = reply;
  const agreedBytes = 2 * BALLOT_BYTES + 4 + reply.outcomes.length;
  beginMessage(writer, PREPARED, 22 + agreedBytes + unfinished.length + committed.length);
  putU32(writer, id);
  putU8(writer, code);
  putU8(writer, reply.same ? PREPARED_SAME : 0);
  putBallot(writer, reply.promised);
  putBallot(writer, reply.accepted);
  putLong(writer, reply.outcomes);
  putLong(writer, unfinished);
  putLong(writer, committed);
  putU64(writer, reply.actorFloor);
}

/**
 * ID u32, deadline u64, flags u8, ballots of this proposal and the next, outcomes (u32 length), storage key (u16 length), record
 * (u32 length).
 */
export function encodeAccept(
  writer: LinkWriter,
  id: number,
  deadline: number,
  flags: number,
  storageKey: Bytes,
  { ballot, outcomes, next, record }: PaxosProposal,
): void {
  const agreedBytes = 2 * BALLOT_BYTES + 4 + outcomes.length;
  beginMessage(writer, ACCEPT, 19 + agreedBytes + storageKey.length + record.length);
  putU32(writer, id);
  putU64(writer, deadline);
  putU8(writer, flags);
  putBallot(writer, ballot);
  putBallot(writer, next);
  putLong(writer, outcomes);
  putShort(writer, storageKey);
  putLong(writer, record);
}

/** ID u32, code u8, the ballot promised. */
export function encodeAccepted(writer: LinkWriter, id: number, code: number, promised: Ballot): void {
  beginMessage(writer, ACCEPTED, 5 + BALLOT_BYTES);
  putU32(writer, id);
  putU8(writer, code);
  putBallot(writer, promised);
}

/**
 * ID u32, deadline u64, namespace u16, condition u8, change u8, type u8 (0 none, else its index + 1), wanted u8, flags u8, expiry u64,
 * request ID u64, floor u64, after u64, actor epoch u32, key (u16 length), operand, value and carried record (u32 lengths).
 */
export function encodeConditional(
  writer: LinkWriter,
  id: number,
  deadline: number,
  request: ForwardedConditional,
  envelope: ConditionalEnvelope,
): void {
  const { key, operand, value } = request;
  const carried = envelope.carried ?? EMPTY_BYTES;
  beginMessage(writer, CONDITIONAL, 69 + key.length + operand.length + value.length + carried.length);
  putU32(writer, id);
  putU64(writer, deadline);
  putU16(writer, request.namespace);
  putU8(writer, CONDITIONS.indexOf(request.condition));
  putU8(writer, CHANGES.indexOf(request.change));
  putU8(writer, request.type === undefined ? 0 : 1 + VALUE_TYPES.indexOf(request.type));
  putU8(writer, RETURN_MODES.indexOf(request.want));
  putU8(
    writer,
    (request.wantReceipt ? CONDITIONAL_WANT_RECEIPT : 0) |
      (envelope.mustRecord ? CONDITIONAL_MUST_RECORD : 0) |
      (envelope.carried === null ? 0 : CONDITIONAL_CARRIES),
  );
  putU64(writer, request.expiryMs);
  putU64(writer, envelope.id);
  putU64(writer, envelope.floor);
  putU64(writer, envelope.after);
  putU32(writer, envelope.run);
  putShort(writer, key);
  putLong(writer, operand);
  putLong(writer, value);
  putLong(writer, carried);
}

/**
 * ID u32, code u8, flags u8, decision status u8, instant u64, text (u16 length, UTF-8), bytes and record (u32 lengths) and, if
 * there is one, a receipt.
 */
export function encodeConditionalDone(writer: LinkWriter, id: number, outcome: ConditionalOutcome): void {
  const { bytes, receipt } = outcome;
  const text = utf8Encode(outcome.text).subarray(0, 0xffff);
  const length = bytes === null ? 0 : bytes.length;
  beginMessage(
    writer,
    CONDITIONAL_DONE,
    25 + text.length + length + outcome.record.length + receiptBytes(receipt),
  );
  putU32(writer, id);
  putU8(writer, OUTCOMES[outcome.code].wire);
  putU8(
    writer,
    (outcome.existed ? DONE_EXISTED : 0) |
      (bytes === null ? 0 : DONE_HAS_BYTES) |
      (receipt === null ? 0 : DONE_HAS_RECEIPT),
  );
  putU8(writer, DECISION_STATUSES.indexOf(outcome.decisionStatus));
  putU64(writer, outcome.nowMs);
  putShort(writer, text);
  if (bytes === null) putU32(writer, 0);
  else putLong(writer, bytes);
  putLong(writer, outcome.record);
  if (receipt !== null) putReceipt(writer, receipt);
}

function putBallot(writer: LinkWriter, { epoch, clock, member }: Ballot): void {
  putU32(writer, epoch);
  putU64(writer, clock);
  putU32(writer, member);
}
