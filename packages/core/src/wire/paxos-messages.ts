/** Decodes and dispatches a message of `encode-paxos.ts`. Returns false, without calling the handler, if it is invalid. */
import type { ByteReader } from "../base/byte-reader.ts";
import { outcomeOfWire } from "../base/outcome.ts";
import { utf8Decode } from "../base/utf8.ts";
import { VALUE_TYPES } from "../model/value-type.ts";
import type { MemberId } from "../model/member.ts";
import { readBallot } from "../algorithms/paxos/ballot.ts";
import {
  CONDITIONAL_CARRIES,
  CONDITIONAL_MUST_RECORD,
  CONDITIONAL_WANT_RECEIPT,
  DONE_EXISTED,
  DONE_HAS_BYTES,
  DONE_HAS_RECEIPT,
  PREPARED_SAME,
} from "./message-flags.ts";
import { CHANGES, CONDITIONS, DECISION_STATUSES, RETURN_MODES } from "./conditional.ts";
import {
  ACCEPT,
  ACCEPTED,
  ACCEPT_REPAIRS,
  CONDITIONAL,
  CONDITIONAL_DONE,
  type MessageHandler,
  PREPARE,
  PREPARED,
} from "./messages.ts";
import { readReceipt } from "./receipt.ts";

export function decodePaxosMessage(
  type: number,
  reader: ByteReader,
  peer: MemberId,
  handler: MessageHandler,
): boolean {
  switch (type) {
    case PREPARE:
      return prepare(reader, peer, handler);
    case PREPARED:
      return prepared(reader, peer, handler);
    case ACCEPT:
      return accept(reader, peer, handler);
    case ACCEPTED:
      return acceptedReply(reader, peer, handler);
    case CONDITIONAL:
      return conditional(reader, peer, handler);
    case CONDITIONAL_DONE:
      return conditionalDone(reader, peer, handler);
    default:
      return false;
  }
}

function prepare(reader: ByteReader, peer: MemberId, handler: MessageHandler): boolean {
  const id = reader.u32();
  const deadline = reader.u64();
  const ballot = readBallot(reader);
  const storageKey = reader.bytes(reader.u16());
  const metadata = reader.bytes(reader.u32());
  if (!reader.complete) return false;
  handler.onPrepare(peer, id, deadline, ballot, storageKey, metadata);
  return true;
}

function prepared(reader: ByteReader, peer: MemberId, handler: MessageHandler): boolean {
  const id = reader.u32();
  const code = outcomeOfWire(reader.u8());
  const flags = reader.u8();
  const promised = readBallot(reader);
  const accepted = readBallot(reader);
  const outcomes = reader.bytes(reader.u32());
  const unfinished = reader.bytes(reader.u32());
  const committed = reader.bytes(reader.u32());
  const actorFloor = reader.u64();
  if (!reader.complete || code === null || (flags & ~PREPARED_SAME) !== 0) return false;
  const same = (flags & PREPARED_SAME) !== 0;
  handler.onPrepared(peer, id, code, {
    promised,
    accepted,
    outcomes,
    unfinished,
    same,
    committed,
    actorFloor,
  });
  return true;
}

function accept(reader: ByteReader, peer: MemberId, handler: MessageHandler): boolean {
  const id = reader.u32();
  const deadline = reader.u64();
  const flags = reader.u8();
  const ballot = readBallot(reader);
  const next = readBallot(reader);
  const outcomes = reader.bytes(reader.u32());
  const storageKey = reader.bytes(reader.u16());
  const record = reader.bytes(reader.u32());
  if (!reader.complete || (flags & ~ACCEPT_REPAIRS) !== 0) return false;
  handler.onAccept(peer, id, deadline, flags, storageKey, { ballot, outcomes, next, record });
  return true;
}

function acceptedReply(reader: ByteReader, peer: MemberId, handler: MessageHandler): boolean {
  const id = reader.u32();
  const code = outcomeOfWire(reader.u8());
  const promised = readBallot(reader);
  if (!reader.complete || code === null) return false;
  handler.onAccepted(peer, id, code, promised);
  return true;
}

function conditional(reader: ByteReader, peer: MemberId, handler: MessageHandler): boolean {
  const id = reader.u32();
  const deadline = reader.u64();
  const namespace = reader.u16();
  const condition = CONDITIONS[reader.u8()];
  const change = CHANGES[reader.u8()];
  const typed = reader.u8();
  const want = RETURN_MODES[reader.u8()];
  const flags = reader.u8();
  const expiryMs = reader.u64();
  const name = reader.u64();
  const floor = reader.u64();
  const after = reader.u64();
  const run = reader.u32();
  const key = reader.bytes(reader.u16());
  const operand = reader.bytes(reader.u32());
  const value = reader.bytes(reader.u32());
  const record = reader.bytes(reader.u32());
  const carried = (flags & CONDITIONAL_CARRIES) === 0 ? null : record;
  if (!reader.complete || (carried === null && record.length > 0)) return false;
  if ((flags & ~(CONDITIONAL_WANT_RECEIPT | CONDITIONAL_MUST_RECORD | CONDITIONAL_CARRIES)) !== 0)
    return false;
  if (condition === undefined || change === undefined || typed > VALUE_TYPES.length || want === undefined)
    return false;
  const wantReceipt = (flags & CONDITIONAL_WANT_RECEIPT) !== 0;
  const mustRecord = (flags & CONDITIONAL_MUST_RECORD) !== 0;
  const request = {
    namespace,
    key,
    condition,
    operand,
    change,
    value,
    type: VALUE_TYPES[typed - 1],
    expiryMs,
    want,
    wantReceipt,
  };
  handler.onConditional(peer, id, deadline, request, { id: name, floor, after, run, mustRecord, carried });
  return true;
}

function conditionalDone(reader: ByteReader, peer: MemberId, handler: MessageHandler): boolean {
  const id = reader.u32();
  const code = outcomeOfWire(reader.u8());
  const flags = reader.u8();
  const decisionStatus = DECISION_STATUSES[reader.u8()];
  const nowMs = reader.u64();
  const text = utf8Decode(reader.bytes(reader.u16()));
  const bytes = reader.bytes(reader.u32());
  const record = reader.bytes(reader.u32());
  const receipt = (flags & DONE_HAS_RECEIPT) === 0 ? null : readReceipt(reader);
  const hasBytes = (flags & DONE_HAS_BYTES) !== 0;
  if (!reader.complete || code === null || decisionStatus === undefined || (!hasBytes && bytes.length > 0))
    return false;
  if ((flags & ~(DONE_EXISTED | DONE_HAS_BYTES | DONE_HAS_RECEIPT)) !== 0) return false;
  const existed = (flags & DONE_EXISTED) !== 0;
  handler.onConditionalDone(peer, id, {
    code,
    text,
    existed,
    bytes: hasBytes ? bytes : null,
    nowMs,
    receipt,
    decisionStatus,
    record,
  });
  return true;
}
