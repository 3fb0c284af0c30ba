/**
 * The first 128 bytes of a journal segment, and its name. Numbers are big-endian.
 *
 *   0 magic "kvorumjl"        8 format u32           12 member u32
 *  16 segment number u64     24 first sequence u64   32 flushed through u64
 *  40 last commit group before this segment u64
 *  48 length of the cluster's name u16, then the name, then zeros
 * 124 CRC-32C of all before
 *
 * That CRC seeds the CRC of every commit group in the segment, so a commit group that was written to another
 * segment, by another member or in another cluster is not valid here.
 */
import { ByteReader } from "../../base/byte-reader.ts";
import { ByteWriter } from "../../base/byte-writer.ts";
import type { Bytes } from "../../base/bytes.ts";
import { crc32c } from "../../base/crc32c.ts";
import { latin1Decode, latin1Encode } from "../../base/utf8.ts";

export const SEGMENT_HEADER_BYTES = 128;

const MAGIC = latin1Encode("kvorumjl");
const FORMAT = 2;
const CRC_AT = 124;
const SPARE = "spare-";
/** Directories before format 20 use the suffix `.log`, by which cleanup jobs find files to delete. */
const NAME = /^journal-([0-9a-f]{16})\.(?:seg|log)$/;

/** Parses the number from a spare segment's file name; -1 for any other name. */
export function spareNumber(name: string): number {
  return name.startsWith(SPARE) ? segmentNumber(name.replace(SPARE, "journal-")) : -1;
}

export interface SegmentHeader {
  readonly cluster: string;
  readonly member: number;
  readonly number: number;
  readonly firstSequence: number;
  /** The engine had flushed every commit group up to this sequence when the segment was begun. */
  readonly flushedThrough: number;
  /**
   * The last commit group that earlier segments hold. Numbers jump if a power cut has left the engine ahead
   * of the journal (design/storage.md#replay).
   */
  readonly previousSequence: number;
}

export type SegmentHeaderReading =
  | { readonly kind: "header"; readonly header: SegmentHeader; readonly seed: number }
  | { readonly kind: "newer"; readonly format: number }
  | { readonly kind: "invalid" };

export function segmentName(number: number): string {
  return `journal-${number.toString(16).padStart(16, "0")}.seg`;
}

/** The file name of an obsolete segment that is kept for a new segment to overwrite. */
export function spareName(number: number): string {
  return segmentName(number).replace("journal-", SPARE);
}

/** The name that a segment or spare has in the current format. Any other name is returned unchanged. */
export function currentName(name: string): string {
  if (segmentNumber(name) >= 0) return segmentName(segmentNumber(name));
  return spareNumber(name) >= 0 ? spareName(spareNumber(name)) : name;
}

/** Parses the number from a segment's file name; -1 for any other name. */
export function segmentNumber(name: string): number {
  const digits = NAME.exec(name)?.[1];
  if (digits === undefined) return -1;
  const number = Number.parseInt(digits, 16);
  return Number.isSafeInteger(number) ? number : -1;
}

export function encodeSegmentHeader(header: SegmentHeader): Bytes {
  const writer = new ByteWriter(SEGMENT_HEADER_BYTES);
  writer.bytes(MAGIC);
  writer.u32(FORMAT);
  writer.u32(header.member);
  writer.u64(header.number);
  writer.u64(header.firstSequence);
  writer.u64(header.flushedThrough);
  writer.u64(header.previousSequence);
  const cluster = latin1Encode(header.cluster);
  writer.u16(cluster.length);
  writer.bytes(cluster);
  writer.bytes(new Uint8Array(CRC_AT - writer.length));
  writer.u32(crc32c(writer.view(), 0, CRC_AT));
  return writer.copy();
}

/** The CRC seed for a segment's commit groups: the checksum stored in its `header`. */
export function segmentSeed(header: Bytes): number {
  return new ByteReader(header, CRC_AT, SEGMENT_HEADER_BYTES).u32();
}

export function readSegmentHeader(bytes: Bytes): SegmentHeaderReading {
  const reader = new ByteReader(bytes, 0, SEGMENT_HEADER_BYTES);
  const magic = latin1Decode(reader.bytes(MAGIC.length));
  const format = reader.u32();
  if (magic !== latin1Decode(MAGIC)) return { kind: "invalid" };
  if (format > FORMAT) return { kind: "newer", format };
  const member = reader.u32();
  const number = reader.u64();
  const firstSequence = reader.u64();
  const flushedThrough = reader.u64();
  const previousSequence = reader.u64();
  const cluster = latin1Decode(reader.bytes(reader.u16()));
  const seed = segmentSeed(bytes);
  if (
    reader.failed ||
    format !== FORMAT ||
    bytes.length < SEGMENT_HEADER_BYTES ||
    crc32c(bytes, 0, CRC_AT) !== seed
  )
    return { kind: "invalid" };
  return {
    kind: "header",
    header: { cluster, member, number, firstSequence, flushedThrough, previousSequence },
    seed,
  };
}
