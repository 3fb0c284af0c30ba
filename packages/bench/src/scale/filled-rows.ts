/** Generates the records with which engines are filled before their members start. */
import { randomBytes } from "node:crypto";
import { recordKey, slotOf, type Bytes } from "@kvorum/core";
import { contextWith, encodeSingle } from "@kvorum/core/for-benchmarks";

const NAMESPACE = 1;
const NO_CONTEXT = new Uint8Array(0);
/**
 * The records are attributed to a member ID outside the topology, so their dots cannot collide with those of
 * new writes.
 */
const WRITER = 9;
const ACTOR_START = 1_000;

/** The row of a key that was written once. `index` makes its dot unique. */
export function filledRow(name: Bytes, index: number, value: Bytes): { key: Bytes; record: Bytes } {
  const clock = 2_000 + index;
  const record = encodeSingle(
    contextWith(NO_CONTEXT, WRITER, ACTOR_START, clock),
    WRITER,
    ACTOR_START,
    clock,
    "string",
    0,
    value,
  );
  return { key: keyOfName(name), record };
}

const NOISE = randomBytes(16 * 1024 * 1024);

/** A value that cannot be compressed, and that differs from that of every other number. */
export function distinctValue(number: number, bytes: number): Buffer {
  const from = (number * 1_009) % (NOISE.length - bytes);
  const value = Buffer.from(NOISE.subarray(from, from + bytes));
  value.writeUInt32BE(number);
  return value;
}

export function keyOfName(name: Bytes): Bytes {
  return recordKey(slotOf(name), NAMESPACE, name);
}
