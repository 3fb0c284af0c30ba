/**
 * Declares the requests and replies between members: a type number that is never reused, the `MessageHandler`
 * method that receives the message, and the codecs of that method's arguments.
 */
import { EACH_QUORUM } from "../algorithms/quorum/needed.ts";
import { type Ballot, readBallot, writeBallot } from "../algorithms/paxos/ballot.ts";
import { VALUE_TYPES } from "../model/value-type.ts";
import {
  type Codec,
  bool,
  bytes,
  mapped,
  outcomeCode as code,
  shortBytes,
  shortText,
  fields,
  list,
  nullable,
  oneOf,
  u16,
  u32,
  u64,
  u8,
} from "./codec.ts";
import {
  CHANGES,
  CONDITIONS,
  DECISION_STATUSES,
  type ForwardedConditional,
  RETURN_MODES,
} from "./conditional.ts";
import { message } from "./message.ts";
import type { ForwardedWrite } from "./messages.ts";
import type { RemoteReceipt } from "./receipt.ts";

const id = u32;
const deadline = u64;
const member = u32;
const namespace = u16;
const storageKey = shortBytes();
const record = bytes;
const text = shortText();
const ballot: Codec<Ballot> = { layout: "ballot", write: writeBallot, read: readBallot };
const valueType = mapped(
  nullable(oneOf(VALUE_TYPES)),
  (given: ForwardedWrite["type"]) => given ?? null,
  (stored) => stored ?? undefined,
);
const writeQuorum = mapped(
  u16,
  (w: number) => w - EACH_QUORUM,
  (stored) => stored + EACH_QUORUM,
);
const members = list(member, 0xff);
const receipt = nullable(
  fields<RemoteReceipt>({
    dot: fields({ member, start: u64, clock: u64 }),
    w: u8,
    fsynced: u8,
    replicas: members,
    fallbacks: members,
    token: bytes,
  }),
);

export const encodeReplicate = message(16, "onReplicate", id, deadline, bool, bool, storageKey, record);
export const encodeReplicated = message(17, "onReplicated", id, code, bool, bool, bytes);
export const encodeHint = message(48, "onHint", id, deadline, bool, bool, member, storageKey, record);
export const encodeKeepHint = message(50, "onKeepHint", member, storageKey);
export const encodeKeepAfterFailover = message(52, "onKeepAfterFailover", u32, storageKey);
export const encodeKeepForRegions = message(51, "onKeepForRegions", id, deadline, bool, storageKey);
export const encodeProbe = message(26, "onProbe", u64);
export const encodeProbed = message(27, "onProbed", u64, bool, u64);
export const encodeKnownRecord = message(28, "onKnownRecord", storageKey, shortBytes(), bytes);
export const encodeRead = message(18, "onRead", id, deadline, bool, bool, storageKey);
export const encodeReadReply = message(19, "onReadReply", id, code, bool, record);
export const encodeCount = message(22, "onCount", id, deadline, namespace, list(u16, 0xffff));
export const encodeCounted = message(23, "onCounted", id, code, u64);
export const encodeScan = message(24, "onScan", id, deadline, namespace, u16, u16, storageKey);
export const encodeScanned = message(25, "onScanned", id, code, storageKey, bytes);
export const encodeCall = message(42, "onCall", id, deadline, u8, bytes);
export const encodeCallReply = message(43, "onCallReply", id, code, bytes);

export const encodeWrite = message(
  20,
  "onWrite",
  id,
  deadline,
  fields({
    kind: oneOf(["put", "delete"]),
    namespace,
    key: shortBytes(),
    value: bytes,
    type: valueType,
    context: nullable(text),
    expiryMs: u64,
    w: writeQuorum,
    durability: oneOf(["os", "fsync"]),
    fallbacks: oneOf(["deny", "allow"]),
    wantReceipt: bool,
  }),
);
export const encodeWritten = message(21, "onWritten", id, code, bool, text, receipt);

export const encodePrepare = message(56, "onPrepare", id, deadline, ballot, storageKey, bytes);
export const encodePrepared = message(
  57,
  "onPrepared",
  id,
  code,
  fields({
    promised: ballot,
    accepted: ballot,
    outcomes: bytes,
    unfinished: record,
    same: bool,
    committed: record,
    actorFloor: u64,
  }),
);
export const encodeAccept = message(
  58,
  "onAccept",
  id,
  deadline,
  bool,
  storageKey,
  fields({ ballot, outcomes: bytes, record }),
);
export const encodeAccepted = message(59, "onAccepted", id, code, ballot);

const conditional = fields<ForwardedConditional>({
  namespace,
  key: shortBytes(),
  condition: oneOf(CONDITIONS),
  operand: bytes,
  change: oneOf(CHANGES),
  value: bytes,
  type: valueType,
  expiryMs: u64,
  want: oneOf(RETURN_MODES),
  wantReceipt: bool,
});
const envelope = fields({
  id: u64,
  floor: u64,
  after: u64,
  run: u32,
  mustRecord: bool,
  isFailover: bool,
  carried: record,
  wantsRecord: bool,
});

export const encodeConditional = message(60, "onConditional", id, deadline, conditional, envelope);
export const encodeOffer = message(62, "onOffer", id, deadline, conditional, envelope);
export const encodeConditionalDone = message(
  61,
  "onConditionalDone",
  id,
  fields({
    code,
    text,
    existed: bool,
    bytes: nullable(bytes),
    nowMs: u64,
    receipt,
    decisionStatus: oneOf(DECISION_STATUSES),
    record,
  }),
);
