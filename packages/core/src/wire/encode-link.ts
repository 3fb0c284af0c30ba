/** Encoders of the messages that manage a link: handshake, rejection, topology and address exchange, heartbeats, and shutdown. */
import { assert } from "../base/assert.ts";
import type { Bytes } from "../base/bytes.ts";
import { latin1Encode, utf8Encode } from "../base/utf8.ts";
import type { LinkWriter } from "../ports/transport.ts";
import { beginMessage, putBytes, putShort, putU16, putU32, putU64, putU8 } from "./encode-pieces.ts";
import {
  ADDRESSES,
  ADDRESSES_BYTES_MAX,
  CLUSTER_BYTES_MAX,
  DIGEST_BYTES,
  FORMER_DIRECTORIES_MAX,
  HELLO,
  LEAVE,
  LEAVE_REPLY,
  type Hello,
  PING,
  PONG,
  REFUSE,
  REFUSE_CODE_BYTES_MAX,
  REFUSE_TEXT_BYTES_MAX,
  START_STATES,
  type StartState,
  TOPOLOGY,
  TOPOLOGY_TEXT_BYTES_MAX,
} from "./messages.ts";

/**
 * Protocol min u16, max u16; cluster (u8 length); cluster ID u64; member u32; channel u8; epoch u32; digest 16; session
 * u64; timestamp seen u64; directory ID u64; the receiver's directory ID u64; commit group seen u64, its session u64; recovering
 * u8; former directories (u8 count) u64; addresses (u16 length).
 */
export function encodeHello(writer: LinkWriter, hello: Hello): void {
  const cluster = latin1Encode(hello.cluster);
  assert(cluster.length <= CLUSTER_BYTES_MAX, "the cluster name must not exceed its size limit");
  assert(hello.digest.length === DIGEST_BYTES, "a digest must be 16 bytes");
  assert(hello.directoryId > 0, "the directory ID must be set");
  assert(
    hello.formerDirectoryIds.length <= FORMER_DIRECTORIES_MAX,
    "the number of former directory IDs must not exceed its limit",
  );
  assert(
    hello.addresses.length <= ADDRESSES_BYTES_MAX,
    "the encoded addresses must not exceed their size limit",
  );
  beginMessage(
    writer,
    HELLO,
    90 + cluster.length + 8 * hello.formerDirectoryIds.length + hello.addresses.length,
  );
  putU16(writer, hello.protocolMin);
  putU16(writer, hello.protocolMax);
  putU8(writer, cluster.length);
  putBytes(writer, cluster);
  putU64(writer, hello.clusterId);
  putU32(writer, hello.member);
  putU8(writer, hello.channel === "foreground" ? 0 : 1);
  putU32(writer, hello.epoch);
  putBytes(writer, hello.digest);
  putU64(writer, hello.session);
  putU64(writer, hello.heard);
  putU64(writer, hello.directoryId);
  putU64(writer, hello.known);
  putU64(writer, hello.seenCommit);
  putU64(writer, hello.seenSession);
  putU8(writer, hello.isRecovering ? 1 : 0);
  putU8(writer, hello.formerDirectoryIds.length);
  for (const directoryId of hello.formerDirectoryIds) putU64(writer, directoryId);
  putShort(writer, hello.addresses);
}

/** The body is the topology's text, without a length prefix. */
export function encodeTopology(writer: LinkWriter, text: Bytes): void {
  assert(text.length <= TOPOLOGY_TEXT_BYTES_MAX, "the topology text must not exceed 4 MiB");
  beginMessage(writer, TOPOLOGY, text.length);
  putBytes(writer, text);
}

/** Code (u8 length), text (u16 length, UTF-8). Text that is too long is cut. */
export function encodeRefuse(writer: LinkWriter, code: string, text: string): void {
  const codeBytes = latin1Encode(code);
  assert(codeBytes.length <= REFUSE_CODE_BYTES_MAX, "a rejection code must not exceed its size limit");
  const textBytes = utf8Encode(text).subarray(0, REFUSE_TEXT_BYTES_MAX);
  beginMessage(writer, REFUSE, 3 + codeBytes.length + textBytes.length);
  putU8(writer, codeBytes.length);
  putBytes(writer, codeBytes);
  putShort(writer, textBytes);
}

/** The body is the address book's rows, without a length prefix. */
export function encodeAddresses(writer: LinkWriter, rows: Bytes): void {
  beginMessage(writer, ADDRESSES, rows.length);
  putBytes(writer, rows);
}

/** Echo u64, issued u64, flags u8 (1: stalled, 2: warming up; since protocol 18, 4: disk full, and the `StartState` in the top two bits). */
export function encodePing(
  writer: LinkWriter,
  echo: number,
  issued: number,
  isStalled = false,
  isWarmingUp = false,
  isDiskFull = false,
  startState: StartState = "confirmed",
): void {
  beginMessage(writer, PING, 17);
  putU64(writer, echo);
  putU64(writer, issued);
  putU8(
    writer,
    (isStalled ? 1 : 0) |
      (isWarmingUp ? 2 : 0) |
      (isDiskFull ? 4 : 0) |
      (START_STATES.indexOf(startState) << 6),
  );
}

/** Echo u64, issued u64. */
export function encodePong(writer: LinkWriter, echo: number, issued: number): void {
  beginMessage(writer, PONG, 16);
  putU64(writer, echo);
  putU64(writer, issued);
}

/** Announces a planned stop. The message has no body. */
export function encodeLeave(writer: LinkWriter): void {
  beginMessage(writer, LEAVE, 0);
}

/** Acknowledges a LEAVE. The message has no body. */
export function encodeLeaveReply(writer: LinkWriter): void {
  beginMessage(writer, LEAVE_REPLY, 0);
}
