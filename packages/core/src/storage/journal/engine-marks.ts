/**
 * Three marker rows in the engine record which commit groups it contains. Each holds a member ID and a commit
 * group's sequence.
 *
 * - *applied*: the last commit group applied. This mark is written with each batch, and the engine persists
 *   writes in order, so it is always accurate. A commit group with range removals takes several batches, and
 *   the mark is in the first.
 * - *flushed*: the commit group through which the engine's files are complete. This mark is written right
 *   before each flush, and the journal records the same commit group (the *checkpoint*) after the flush. An
 *   engine whose mark is behind the checkpoint has lost commit groups that the journal no longer has: it was
 *   restored from a copy, or its files were truncated.
 * - *closed*: the last commit group before a clean stop. This mark is written right before the final flush,
 *   and removed at the next start. While it exists, the engine needs nothing from the journal.
 */
import { ByteReader } from "../../base/byte-reader.ts";
import { ByteWriter } from "../../base/byte-writer.ts";
import { crc32c } from "../../base/crc32c.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";

/** First byte of the marker keys; see `keyspace.ts`. */
const MARK_SPACE = 0x48;

export function flushedKey(): Bytes {
  return new Uint8Array([MARK_SPACE]);
}

export function appliedKey(): Bytes {
  return new Uint8Array([MARK_SPACE, 1]);
}

export function closedKey(): Bytes {
  return new Uint8Array([MARK_SPACE, 2]);
}

export function isMarkKey(key: Bytes): boolean {
  return key[0] === MARK_SPACE;
}

const BODY_BYTES = 12;

/** Encodes a marker row: member u32, commit group u64, CRC-32C of both. */
export function encodeMark(member: MemberId, sequence: number): Bytes {
  const writer = new ByteWriter(BODY_BYTES + 4);
  writer.u32(member);
  writer.u64(sequence);
  writer.u32(crc32c(writer.view(), 0, BODY_BYTES));
  return writer.copy();
}

/** The commit group in a marker row; 0 if the row is absent, corrupt or written by another member. */
export function readMark(row: Bytes | null, member: MemberId): number {
  if (row === null) return 0;
  const reader = new ByteReader(row);
  const isOwn = reader.u32() === member;
  const sequence = reader.u64();
  const isValid = reader.u32() === crc32c(row, 0, BODY_BYTES) && reader.complete;
  return isOwn && isValid ? sequence : 0;
}
