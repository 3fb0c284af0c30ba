/**
 * What an acceptor has on disk of one key, in a key space of its own:
 *
 * ```
 * format u8 (3), promised ballot, accepted ballot, length of the outcomes u32, CRC-32C of all before and after u32,
 * the outcomes, the accepted record (the rest; empty: none)
 * ```
 *
 * Nothing here is ever taken back: a promise only rises, and what was accepted is replaced only by what a later ballot
 * proposed, or let go once it is in a record that is committed here. So of two rows of a key the join is the later one.
 */
import { ByteReader } from "../base/byte-reader.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import { crc32c } from "../base/crc32c.ts";
import { BALLOT_BYTES, type Ballot, NO_BALLOT, readBallot, writeBallot } from "./ballot.ts";

const FORMAT = 3;
const CRC_AT = 5 + 2 * BALLOT_BYTES;

export interface AcceptorState {
  /** Ballots below it are refused. */
  readonly promised: Ballot;
  readonly accepted: Ballot;
  /** Accepted with the record, and kept when that is let go: see `Outcomes`. */
  readonly outcomes: Bytes;
  /** Whole; empty: nothing was accepted. */
  readonly record: Bytes;
}

export const NEW_ACCEPTOR: AcceptorState = {
  promised: NO_BALLOT,
  accepted: NO_BALLOT,
  outcomes: EMPTY_BYTES,
  record: EMPTY_BYTES,
};

export function encodeAcceptorRow({ promised, accepted, outcomes, record }: AcceptorState): Bytes {
  const writer = new ByteWriter(CRC_AT + 4 + outcomes.length + record.length);
  writer.u8(FORMAT);
  writeBallot(writer, promised);
  writeBallot(writer, accepted);
  writer.u32(outcomes.length);
  writer.u32(0);
  writer.bytes(outcomes);
  writer.bytes(record);
  writer.patchU32(CRC_AT, crcOf(writer.view()));
  return writer.copy();
}

/** Null: corrupt, or of no form we write. Outcomes and record are views. */
export function decodeAcceptorRow(row: Bytes): AcceptorState | null {
  const reader = new ByteReader(row);
  const format = reader.u8();
  const [promised, accepted] = [readBallot(reader), readBallot(reader)];
  const outcomeBytes = reader.u32();
  const crc = reader.u32();
  const outcomes = reader.bytes(outcomeBytes);
  const record = reader.bytes(reader.left);
  return reader.complete && format === FORMAT && crc === crcOf(row)
    ? { promised, accepted, outcomes, record }
    : null;
}

function crcOf(row: Bytes): number {
  return crc32c(row, CRC_AT + 4, row.length, crc32c(row, 0, CRC_AT));
}
