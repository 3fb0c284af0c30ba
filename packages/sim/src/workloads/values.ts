/**
 * Test values that identify the write they came from and reveal any corrupted byte. A value may also list the
 * elements of a set. Layout: id u32, count u16, checksum u32, one u32 per element, then filler derived from
 * the ID.
 */
import { type Bytes, type ConflictPolicy, VALUE_TYPES, type ValueType } from "@kvorum/core";
import type { OperationId } from "../history/history.ts";

const FIXED_BYTES = 10;
const ELEMENT_BYTES = 4;

export interface ReadValue {
  /** The ID of the write that produced the value; 0 if the bytes are not a valid test value. */
  readonly writer: OperationId;
  readonly elements: readonly number[];
}

const UNKNOWN_WRITER: ReadValue = { writer: 0, elements: [] };

/** Builds the value for write `id`: `length` bytes, or more if the header and the elements need more. */
export function valueOf(id: OperationId, length: number, elements: readonly number[] = []): Bytes {
  const fillFrom = FIXED_BYTES + ELEMENT_BYTES * elements.length;
  const value = new Uint8Array(Math.max(length, fillFrom));
  const view = new DataView(value.buffer);
  view.setUint32(0, id);
  view.setUint16(4, elements.length);
  view.setUint32(6, sumOf(id, elements, value.length));
  elements.forEach((element, index) => view.setUint32(FIXED_BYTES + ELEMENT_BYTES * index, element));
  for (let i = fillFrom; i < value.length; i++) value[i] = fillerAt(id, i);
  return value;
}

/**
 * The type that write `id` gives its value. Any bytes may have any type, except under `merge`, where core
 * looks inside collections and reports a malformed one as corrupt.
 */
export function typeWrittenBy(id: OperationId, policy: ConflictPolicy | undefined): ValueType {
  if (policy === "merge") return "string";
  return VALUE_TYPES[id % VALUE_TYPES.length] ?? "string";
}

export function readValue(value: Bytes): ReadValue {
  if (value.length < FIXED_BYTES) return UNKNOWN_WRITER;
  const view = new DataView(value.buffer, value.byteOffset, value.length);
  const writer = view.getUint32(0);
  const count = view.getUint16(4);
  const fillFrom = FIXED_BYTES + ELEMENT_BYTES * count;
  if (fillFrom > value.length) return UNKNOWN_WRITER;
  const elements = Array.from({ length: count }, (_, index) =>
    view.getUint32(FIXED_BYTES + ELEMENT_BYTES * index),
  );
  if (view.getUint32(6) !== sumOf(writer, elements, value.length)) return UNKNOWN_WRITER;
  for (let i = fillFrom; i < value.length; i++) if (value[i] !== fillerAt(writer, i)) return UNKNOWN_WRITER;
  return { writer, elements };
}

function sumOf(id: OperationId, elements: readonly number[], length: number): number {
  let sum = Math.imul(id ^ 0x9e3779b9, 0x85ebca6b) ^ length;
  for (const element of elements) sum = Math.imul((sum << 5) ^ (sum >>> 27) ^ element, 0xc2b2ae35);
  return sum >>> 0;
}

function fillerAt(id: OperationId, index: number): number {
  return (Math.imul(id, 31) + Math.imul(index, 7)) & 0xff;
}
