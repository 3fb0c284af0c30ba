/**
 * Two rows in the engine say which journal rounds it has. Both name a member and a round.
 *
 * - *applied*: the last round that was applied. It is part of each batch, so it is always right: an engine keeps what
 *   it was given in order. A round with range removals takes several batches, and the mark is in the first.
 * - *flushed*: through which round the engine's files are complete. It is written right before each flush. The journal claims
 *   the same after the flush, so an engine that is behind that claim has lost rounds that the journal no longer has: it was put
 *   back from a copy, or its files were cut.
 */
import { ByteReader } from "../../base/byte-reader.ts";
import { ByteWriter } from "../../base/byte-writer.ts";
import { crc32c } from "../../base/crc32c.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";

/** Below all key spaces of `keyspace.ts`. */
const MARK_SPACE = 0x00;

export function flushedKey(): Bytes {
  return new Uint8Array([MARK_SPACE]);
}

export function appliedKey(): Bytes {
  return new Uint8Array([MARK_SPACE, 1]);
}

export function isMarkKey(key: Bytes): boolean {
  return key[0] === MARK_SPACE;
}

const BODY_BYTES = 12;

/** Member u32, round u64, CRC-32C of both. */
export function encodeMark(member: MemberId, sequence: number): Bytes {
  const writer = new ByteWriter(BODY_BYTES + 4);
  writer.u32(member);
  writer.u64(sequence);
  writer.u32(crc32c(writer.view(), 0, BODY_BYTES));
  return writer.copy();
}

/** The round; 0 where there is no mark, or another member's. */
export function readMark(row: Bytes | null, member: MemberId): number {
  if (row === null) return 0;
  const reader = new ByteReader(row);
  const isOwn = reader.u32() === member;
  const sequence = reader.u64();
  const isSound = reader.u32() === crc32c(row, 0, BODY_BYTES) && reader.complete;
  return isOwn && isSound ? sequence : 0;
}
