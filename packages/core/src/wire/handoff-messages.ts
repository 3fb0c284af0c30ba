/** Decoders of the requests to keep a hint for a member or for the other regions. Each returns false for a malformed message. */
import type { ByteReader } from "../base/byte-reader.ts";
import type { MemberId } from "../model/member.ts";
import { KEEP_FOR_REGIONS, KEEP_HINT, type MessageHandler } from "./messages.ts";

export const HANDOFF_DECODERS = {
  [KEEP_HINT]: keepHint,
  [KEEP_FOR_REGIONS]: keepForRegions,
};

function keepHint(reader: ByteReader, peer: MemberId, handler: MessageHandler): boolean {
  const target = reader.u32();
  const storageKey = reader.bytes(reader.u16());
  if (!reader.complete) return false;
  handler.onKeepHint(peer, target, storageKey);
  return true;
}

function keepForRegions(reader: ByteReader, peer: MemberId, handler: MessageHandler): boolean {
  const id = reader.u32();
  const deadline = reader.u64();
  const isAwaited = reader.u8();
  const storageKey = reader.bytes(reader.u16());
  if (!reader.complete || isAwaited > 1) return false;
  handler.onKeepForRegions(peer, id, deadline, isAwaited === 1, storageKey);
  return true;
}
