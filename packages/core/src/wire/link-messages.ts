/** Decodes the messages that manage a link. They arrive both during the handshake and after it. */
import type { ByteReader } from "../base/byte-reader.ts";
import { copyBytes } from "../base/bytes.ts";
import { latin1Decode, utf8Decode } from "../base/utf8.ts";
import type { LinkHandler } from "./link-handler.ts";
import {
  ADDRESSES,
  ADDRESSES_BYTES_MAX,
  CLUSTER_BYTES_MAX,
  DIGEST_BYTES,
  FORMER_DIRECTORIES_MAX,
  HELLO,
  LEAVE,
  LEAVE_REPLY,
  PING,
  PONG,
  PROTOCOL_MAX,
  PROTOCOL_MIN,
  REFUSE,
  REFUSE_CODE_BYTES_MAX,
  REFUSE_TEXT_BYTES_MAX,
  START_STATES,
  TOPOLOGY,
  TOPOLOGY_TEXT_BYTES_MAX,
} from "./messages.ts";

/** Decodes one link management message and calls its handler. Returns false if it is malformed or out of place. */
export function decodeLinkMessage(type: number, reader: ByteReader, link: LinkHandler): boolean {
  switch (type) {
    case HELLO:
      return anyHello(reader, link);
    case TOPOLOGY:
      return topology(reader, link);
    case REFUSE:
      return refuse(reader, link);
    case ADDRESSES:
      link.onAddresses(reader.bytes(reader.left));
      return true;
    case PING:
      return ping(reader, link);
    case PONG:
      return pong(reader, link);
    case LEAVE:
    case LEAVE_REPLY:
      return leave(type, reader, link);
    default:
      return false;
  }
}

/** Every release begins its HELLO with the two protocol numbers. The rest of another protocol's HELLO may be unreadable here. */
function anyHello(reader: ByteReader, link: LinkHandler): boolean {
  const protocolMin = reader.u16();
  const protocolMax = reader.u16();
  const isOther =
    !reader.failed &&
    protocolMin <= protocolMax &&
    (protocolMax < PROTOCOL_MIN || protocolMin > PROTOCOL_MAX);
  if (hello(reader, link, protocolMin, protocolMax)) return true;
  if (!isOther || link.up || link.onOtherProtocol === undefined) return false;
  link.onOtherProtocol(protocolMax);
  return true;
}

function hello(reader: ByteReader, link: LinkHandler, protocolMin: number, protocolMax: number): boolean {
  const clusterLength = reader.u8();
  const cluster = latin1Decode(reader.bytes(clusterLength));
  const clusterId = reader.u64();
  const member = reader.u32();
  const channel = reader.u8();
  const epoch = reader.u32();
  const digest = copyBytes(reader.bytes(DIGEST_BYTES));
  const session = reader.u64();
  const heard = reader.u64();
  const directoryId = reader.u64();
  const known = reader.u64();
  const seenCommit = reader.u64();
  const seenSession = reader.u64();
  const recovering = reader.u8();
  const formerCount = reader.u8();
  if (formerCount > FORMER_DIRECTORIES_MAX) return false;
  const formerDirectoryIds = Array.from({ length: formerCount }, () => reader.u64());
  const addresses = copyBytes(reader.bytes(reader.u16()));
  if (
    !reader.complete ||
    recovering > 1 ||
    addresses.length > ADDRESSES_BYTES_MAX ||
    channel > 1 ||
    clusterLength > CLUSTER_BYTES_MAX ||
    protocolMin > protocolMax
  )
    return false;
  if (directoryId === 0) return false;
  link.onHello({
    protocolMin,
    protocolMax,
    cluster,
    clusterId,
    member,
    channel: channel === 0 ? "foreground" : "bulk",
    epoch,
    digest,
    session,
    heard,
    directoryId,
    known,
    seenCommit,
    seenSession,
    isRecovering: recovering === 1,
    formerDirectoryIds,
    addresses,
  });
  return true;
}

function topology(reader: ByteReader, link: LinkHandler): boolean {
  const length = reader.left;
  if (length > TOPOLOGY_TEXT_BYTES_MAX) return false;
  link.onTopology(reader.bytes(length));
  return true;
}

function refuse(reader: ByteReader, link: LinkHandler): boolean {
  const codeLength = reader.u8();
  const code = latin1Decode(reader.bytes(codeLength));
  const textLength = reader.u16();
  if (codeLength > REFUSE_CODE_BYTES_MAX || textLength > REFUSE_TEXT_BYTES_MAX) return false;
  const text = utf8Decode(reader.bytes(textLength));
  if (!reader.complete) return false;
  link.onRefuse(code, text);
  return true;
}

function ping(reader: ByteReader, link: LinkHandler): boolean {
  const echo = reader.u64();
  const issued = reader.u64();
  const flags = reader.u8();
  const startState = START_STATES[flags >> 6];
  if (!reader.complete || (flags & 0x3f) > 7 || startState === undefined) return false;
  link.onPing(echo, issued, (flags & 1) !== 0, (flags & 2) !== 0, (flags & 4) !== 0, startState);
  return true;
}

function pong(reader: ByteReader, link: LinkHandler): boolean {
  const echo = reader.u64();
  const issued = reader.u64();
  if (!reader.complete) return false;
  link.onPong(echo, issued);
  return true;
}

function leave(type: number, reader: ByteReader, link: LinkHandler): boolean {
  if (!link.up || !reader.complete) return false;
  if (type === LEAVE) link.onLeave();
  else link.onLeaveReply();
  return true;
}
