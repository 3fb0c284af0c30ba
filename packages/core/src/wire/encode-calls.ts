/** Encoders for the envelope of background calls. `MessageHandler` explains the arguments, and `replication/calls/` the bodies. */
import type { Bytes } from "../base/bytes.ts";
import type { LinkWriter } from "../ports/transport.ts";
import { beginMessage, putLong, putU32, putU64, putU8 } from "./encode-pieces.ts";
import { CALL, CALL_REPLY } from "./messages.ts";

/** ID u32, deadline u64, the call's number u8, body (u32 length). */
export function encodeCall(
  writer: LinkWriter,
  id: number,
  deadline: number,
  number: number,
  body: Bytes,
): void {
  beginMessage(writer, CALL, 17 + body.length);
  putU32(writer, id);
  putU64(writer, deadline);
  putU8(writer, number);
  putLong(writer, body);
}

/** ID u32, code u8, body (u32 length). */
export function encodeCallReply(writer: LinkWriter, id: number, code: number, body: Bytes): void {
  beginMessage(writer, CALL_REPLY, 9 + body.length);
  putU32(writer, id);
  putU8(writer, code);
  putLong(writer, body);
}
