/** Decoders of the requests to keep a hint, and of replication between regions. Each returns false for a malformed message. */
import type { ByteReader } from "../base/byte-reader.ts";
import { outcomeOfWire } from "../base/outcome.ts";
import type { MemberId } from "../model/member.ts";
import {
  KEEP_FOR_REGIONS,
  KEEP_HINT,
  type MessageHandler,
  REGION_PRIORITIES,
  REGION_REPLICATE,
  REGION_REPLICATED,
} from "./messages.ts";

export const HANDOFF_DECODERS = {
  [KEEP_HINT]: keepHint,
  [KEEP_FOR_REGIONS]: keepForRegions,
  [REGION_REPLICATE]: regionReplicate,
  [REGION_REPLICATED]: regionReplicated,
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

function regionReplicate(reader: ByteReader, peer: MemberId, handler: MessageHandler): boolean {
  const id = reader.u32();
  const deadline = reader.u64();
  const priority = REGION_PRIORITIES[reader.u8()];
  const storageKey = reader.bytes(reader.u16());
  const record = reader.bytes(reader.u32());
  if (!reader.complete || priority === undefined) return false;
  handler.onRegionReplicate(peer, id, deadline, priority, storageKey, record);
  return true;
}

function regionReplicated(reader: ByteReader, peer: MemberId, handler: MessageHandler): boolean {
  const id = reader.u32();
  const code = outcomeOfWire(reader.u8());
  const atMajority = reader.u8();
  if (!reader.complete || code === null || atMajority > 1) return false;
  handler.onRegionReplicated(peer, id, code, atMajority === 1);
  return true;
}
