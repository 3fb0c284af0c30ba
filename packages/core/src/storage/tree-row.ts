/**
 * On-disk format of one slot's hash tree sums:
 *
 *     format u8 (4; format 3 did not count the bytes of live keys)
 *     state u8 (0: the slot has changed since its sums were written; 1: exact)
 *     sequence u64
 *     if exact:
 *       records u32, their bytes u64, the sums (u32 each)
 *       live keys: count of namespaces u16, then namespace u16 and `LiveKeys` for each
 *       for each rank of namespaces kept in only some regions: one of its namespaces u16, its sums
 *     CRC-32C of all preceding bytes u32
 *
 * A row in another format counts as changed, so the slot's records are read once more.
 *
 * Of two rows of a slot, the one with the higher sequence is newer. `HashTrees` uses the sequence to ignore rows
 * written before it last discarded all sums.
 */
import { ByteReader } from "../base/byte-reader.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import type { Bytes } from "../base/bytes.ts";
import { crc32c } from "../base/crc32c.ts";
import { LANES, LEAVES_PER_SLOT, type Sum } from "../merkle/leaf-sums.ts";
import { LiveKeys } from "../merkle/live-keys.ts";
import type { NamespaceId } from "../model/namespace.ts";

const FORMAT = 4;
const CHANGED = 0;
const EXACT = 1;
const CRC_BYTES = 4;

/** The record count, size, hash tree sums and live key counts of one slot. */
export interface SlotTotals {
  readonly records: number;
  readonly bytes: number;
  /** Hash tree sums, indexed by rank (a group of namespaces with the same replicas), then leaf, then 32-bit lane. */
  readonly sums: Sum;
  /**
   * Sums of namespaces kept in only some regions, indexed by leaf and lane. Namespaces in the same regions share an
   * entry, keyed by one of them.
   */
  readonly apart: ReadonlyMap<NamespaceId, Sum>;
  readonly live: Map<NamespaceId, LiveKeys>;
}

const TOTALS_BYTES = 12;

/** A row that marks a slot's stored sums as stale. Must be appended before the first change to the slot's records. */
export function changedRow(sequence: number): Bytes {
  const writer = new ByteWriter(14);
  begin(writer, CHANGED, sequence);
  return sealed(writer);
}

export function exactRow(sequence: number, { records, bytes, sums, apart, live }: SlotTotals): Bytes {
  const writer = new ByteWriter(14 + TOTALS_BYTES + 4 * sums.length);
  begin(writer, EXACT, sequence);
  writer.u32(records);
  writer.u64(bytes);
  for (const number of sums) writer.u32(number >>> 0);
  writer.u16(live.size);
  for (const [namespace, keys] of live) {
    writer.u16(namespace);
    keys.write(writer);
  }
  for (const [namespace, own] of apart) {
    writer.u16(namespace);
    for (const number of own) writer.u32(number >>> 0);
  }
  return sealed(writer);
}

/** Decodes a slot's totals; null if the row is marked as changed, is corrupt, or does not hold `count` sums. */
export function totalsOfRow(row: Bytes, count: number): SlotTotals | null {
  if (sequenceOfRow(row) === null) return null;
  const reader = new ByteReader(row, 1, row.length - CRC_BYTES);
  const isExact = reader.u8() === EXACT;
  reader.u64();
  if (!isExact || reader.left < TOTALS_BYTES + 4 * count) return null;
  const [records, bytes] = [reader.u32(), reader.u64()];
  const sums = new Int32Array(count);
  for (let i = 0; i < count; i++) sums[i] = reader.u32();
  const live = new Map<NamespaceId, LiveKeys>();
  for (let left = reader.u16(); left > 0 && !reader.failed; left--)
    live.set(reader.u16(), LiveKeys.read(reader));
  const apart = new Map<NamespaceId, Sum>();
  while (reader.left > 0 && !reader.failed) {
    const namespace = reader.u16();
    apart.set(
      namespace,
      Int32Array.from({ length: LEAVES_PER_SLOT * LANES }, () => reader.u32()),
    );
  }
  return reader.complete ? { records, bytes, sums, apart, live } : null;
}

/** The sequence number of a row; null if the row is corrupt or in another format. */
export function sequenceOfRow(row: Bytes): number | null {
  const reader = new ByteReader(row);
  if (row.length < CRC_BYTES || reader.u8() !== FORMAT) return null;
  reader.u8();
  const sequence = reader.u64();
  const end = row.length - CRC_BYTES;
  const sum = new ByteReader(row, end, row.length).u32();
  return !reader.failed && sum === crc32c(row, 0, end) ? sequence : null;
}

function begin(writer: ByteWriter, state: number, sequence: number): void {
  writer.u8(FORMAT);
  writer.u8(state);
  writer.u64(sequence);
}

function sealed(writer: ByteWriter): Bytes {
  writer.u32(crc32c(writer.view(), 0, writer.length));
  return writer.copy();
}
