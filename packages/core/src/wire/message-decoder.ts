/**
 * Decodes the messages of a frame and calls the handler method of each. The input is untrusted: decoding never throws,
 * and never allocates by a count that a message claims. A message is dispatched only after all of it has been
 * validated, and the first invalid message ends the link.
 */
import { ByteReader } from "../base/byte-reader.ts";
import type { Bytes } from "../base/bytes.ts";
import { type OutcomeCode, outcomeOfWire } from "../base/outcome.ts";
import { latin1Decode, utf8Decode } from "../base/utf8.ts";
import { EACH_QUORUM } from "../algorithms/quorum/needed.ts";
import { decodeLinkMessage } from "./link-messages.ts";
import {
  READ_METADATA_ONLY,
  READ_LATEST,
  REPLICATED_SIBLING,
  REPLICATED_FSYNCED,
  REPLICATE_FSYNC,
  REPLICATE_OVERWRITE,
  WRITE_HAS_CONTEXT,
  WRITTEN_EXISTED,
  WRITTEN_HAS_RECEIPT,
} from "./message-flags.ts";
import type { LinkHandler } from "./link-handler.ts";
import {
  COUNT,
  COUNTED,
  FIRST_DATA_TYPE,
  HINT,
  KEEP_FOR_REGIONS,
  KEEP_HINT,
  MESSAGE_HEADER_BYTES,
  type MessageHandler,
  PROBE,
  PROBED,
  READ,
  READ_REPLY,
  REPLICATE,
  REPLICATED,
  SCAN,
  SCANNED,
  CALL,
  CALL_REPLY,
  WRITE,
  WRITTEN,
  typeOfWrite,
} from "./messages.ts";
import { decodePaxosMessage } from "./paxos-messages.ts";
import { readNumbers, readReceipt } from "./receipt.ts";
import type { MemberId } from "../model/member.ts";

export class MessageDecoder {
  readonly #handler: MessageHandler;
  readonly #reader = new ByteReader();
  #failure = "";

  constructor(handler: MessageHandler) {
    this.#handler = handler;
  }

  /** Why the last `decode` failed; empty if it succeeded. */
  get failure(): string {
    return this.#failure;
  }

  /**
   * Dispatches the messages in `bytes[from .. to)` in order, as long as the link stays open. Returns false at the first
   * invalid message, which `failure` then describes.
   */
  decode(bytes: Bytes, from: number, to: number, link: LinkHandler): boolean {
    const reader = this.#reader;
    this.#failure = "";
    let at = from;
    while (at < to && link.open) {
      reader.reset(bytes, at, to);
      const length = reader.u32();
      const type = reader.u8();
      const end = at + 4 + length;
      if (reader.failed || length === 0 || end > to)
        return this.#fail("a message extends past the end of its frame");
      reader.reset(bytes, at + MESSAGE_HEADER_BYTES, end);
      const good =
        type < FIRST_DATA_TYPE ? decodeLinkMessage(type, reader, link) : this.#decodeData(type, link);
      if (!good) return this.#fail(`a message of type ${type} is malformed, unknown or unexpected`);
      at = end;
    }
    return true;
  }

  #fail(violation: string): false {
    this.#failure = violation;
    return false;
  }

  #decodeData(type: number, link: LinkHandler): boolean {
    if (!link.up) return false;
    switch (type) {
      case REPLICATE:
        return this.#replicate(link.peer);
      case HINT:
        return this.#hint(link.peer);
      case REPLICATED:
        return this.#replicated(link.peer);
      case KEEP_HINT:
      case KEEP_FOR_REGIONS:
        return HANDOFF_DECODERS[type](this.#reader, link.peer, this.#handler);
      case PROBE:
        return this.#probe(link.peer);
      case PROBED:
        return this.#probed(link.peer);
      case READ:
        return this.#read(link.peer);
      case READ_REPLY:
        return this.#readReply(link.peer);
      case WRITE:
        return this.#write(link.peer);
      case WRITTEN:
        return this.#written(link.peer);
      case COUNT:
        return this.#count(link.peer);
      case COUNTED:
        return this.#counted(link.peer);
      case SCAN:
        return this.#scan(link.peer);
      case SCANNED:
        return this.#scanned(link.peer);
      case CALL:
        return this.#call(link.peer);
      case CALL_REPLY:
        return this.#callReply(link.peer);
      default:
        return decodePaxosMessage(type, this.#reader, link.peer, this.#handler);
    }
  }

  #replicate(peer: number): boolean {
    const reader = this.#reader;
    const id = reader.u32();
    const deadline = reader.u64();
    const flags = reader.u8();
    const storageKey = reader.bytes(reader.u16());
    const record = reader.bytes(reader.u32());
    if (!reader.complete || (flags & ~(REPLICATE_FSYNC | REPLICATE_OVERWRITE)) !== 0) return false;
    const fsync = (flags & REPLICATE_FSYNC) !== 0;
    const overwrite = (flags & REPLICATE_OVERWRITE) !== 0;
    this.#handler.onReplicate(peer, id, deadline, fsync, overwrite, storageKey, record);
    return true;
  }

  #hint(peer: number): boolean {
    const reader = this.#reader;
    const id = reader.u32();
    const deadline = reader.u64();
    const flags = reader.u8();
    const target = reader.u32();
    const storageKey = reader.bytes(reader.u16());
    const record = reader.bytes(reader.u32());
    if (!reader.complete || (flags & ~(REPLICATE_FSYNC | REPLICATE_OVERWRITE)) !== 0) return false;
    const fsync = (flags & REPLICATE_FSYNC) !== 0;
    const overwrite = (flags & REPLICATE_OVERWRITE) !== 0;
    this.#handler.onHint(peer, id, deadline, fsync, overwrite, target, storageKey, record);
    return true;
  }

  #replicated(peer: number): boolean {
    const reader = this.#reader;
    const id = reader.u32();
    const code = outcomeOfWire(reader.u8());
    const flags = reader.u8();
    const uncovered = reader.bytes(reader.u32());
    if (!reader.complete || code === null) return false;
    if ((flags & ~(REPLICATED_FSYNCED | REPLICATED_SIBLING)) !== 0) return false;
    const fsynced = (flags & REPLICATED_FSYNCED) !== 0;
    const isSibling = (flags & REPLICATED_SIBLING) !== 0;
    this.#handler.onReplicated(peer, id, code, fsynced, isSibling, uncovered);
    return true;
  }

  #probe(peer: number): boolean {
    const frame = this.#reader.u64();
    if (!this.#reader.complete) return false;
    this.#handler.onProbe(peer, frame);
    return true;
  }

  #probed(peer: number): boolean {
    const reader = this.#reader;
    const frame = reader.u64();
    const counts = reader.u8();
    const ceiling = reader.u64();
    if (!reader.complete || counts > 1) return false;
    this.#handler.onProbed(peer, frame, counts === 1, ceiling);
    return true;
  }

  #read(peer: number): boolean {
    const reader = this.#reader;
    const id = reader.u32();
    const deadline = reader.u64();
    const flags = reader.u8();
    const storageKey = reader.bytes(reader.u16());
    if (!reader.complete || (flags & ~(READ_METADATA_ONLY | READ_LATEST)) !== 0) return false;
    const latest = (flags & READ_LATEST) !== 0;
    this.#handler.onRead(peer, id, deadline, (flags & READ_METADATA_ONLY) !== 0, latest, storageKey);
    return true;
  }

  #readReply(peer: number): boolean {
    const reader = this.#reader;
    const id = reader.u32();
    const code = outcomeOfWire(reader.u8());
    const flags = reader.u8();
    const bytes = reader.bytes(reader.u32());
    if (!reader.complete || code === null || (flags & ~READ_METADATA_ONLY) !== 0) return false;
    this.#handler.onReadReply(peer, id, code, (flags & READ_METADATA_ONLY) !== 0, bytes);
    return true;
  }

  #write(peer: number): boolean {
    const reader = this.#reader;
    const id = reader.u32();
    const deadline = reader.u64();
    const flags = reader.u8();
    const namespace = reader.u16();
    const w = (reader.u16() << 16) >> 16;
    const expiryMs = reader.u64();
    const key = reader.bytes(reader.u16());
    const value = reader.bytes(reader.u32());
    const token = (flags & WRITE_HAS_CONTEXT) === 0 ? null : latin1Decode(reader.bytes(reader.u16()));
    if (!reader.complete || typeOfWrite(flags) === undefined || w < EACH_QUORUM) return false;
    const plain = flags & ~WRITE_HAS_CONTEXT;
    this.#handler.onWrite(peer, id, deadline, plain, namespace, w, expiryMs, key, value, token);
    return true;
  }

  #written(peer: number): boolean {
    const reader = this.#reader;
    const id = reader.u32();
    const code = outcomeOfWire(reader.u8());
    const flags = reader.u8();
    const text = utf8Decode(reader.bytes(reader.u16()));
    const receipt = (flags & WRITTEN_HAS_RECEIPT) === 0 ? null : readReceipt(reader);
    if (!reader.complete || code === null) return false;
    if ((flags & ~(WRITTEN_EXISTED | WRITTEN_HAS_RECEIPT)) !== 0) return false;
    this.#handler.onWritten(peer, id, code, (flags & WRITTEN_EXISTED) !== 0, text, receipt);
    return true;
  }

  #count(peer: number): boolean {
    const reader = this.#reader;
    const id = reader.u32();
    const deadline = reader.u64();
    const namespace = reader.u16();
    const partitions = readNumbers(reader, reader.u16(), 2);
    if (!reader.complete) return false;
    this.#handler.onCount(peer, id, deadline, namespace, partitions);
    return true;
  }

  #counted(peer: number): boolean {
    const reader = this.#reader;
    const id = reader.u32();
    const code: OutcomeCode | null = outcomeOfWire(reader.u8());
    const keys = reader.u64();
    if (!reader.complete || code === null) return false;
    this.#handler.onCounted(peer, id, code, keys);
    return true;
  }

  #scan(peer: number): boolean {
    const reader = this.#reader;
    const id = reader.u32();
    const deadline = reader.u64();
    const namespace = reader.u16();
    const rows = reader.u16();
    const slotEnd = reader.u16();
    const from = reader.bytes(reader.u16());
    if (!reader.complete) return false;
    this.#handler.onScan(peer, id, deadline, namespace, rows, slotEnd, from);
    return true;
  }

  #scanned(peer: number): boolean {
    const reader = this.#reader;
    const id = reader.u32();
    const code = outcomeOfWire(reader.u8());
    const next = reader.bytes(reader.u16());
    const rows = reader.bytes(reader.u32());
    if (!reader.complete || code === null) return false;
    this.#handler.onScanned(peer, id, code, next, rows);
    return true;
  }

  #call(peer: number): boolean {
    const reader = this.#reader;
    const id = reader.u32();
    const deadline = reader.u64();
    const number = reader.u8();
    const body = reader.bytes(reader.u32());
    if (!reader.complete) return false;
    this.#handler.onCall(peer, id, deadline, number, body);
    return true;
  }

  #callReply(peer: number): boolean {
    const reader = this.#reader;
    const id = reader.u32();
    const code = outcomeOfWire(reader.u8());
    const body = reader.bytes(reader.u32());
    if (!reader.complete || code === null) return false;
    this.#handler.onCallReply(peer, id, code, body);
    return true;
  }
}

/** Decoders of the requests to keep a hint for a member or for the other regions. Each returns false for a malformed message. */
const HANDOFF_DECODERS = {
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
