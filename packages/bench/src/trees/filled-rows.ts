/** Generates the initial records that both replicas hold, sorted by storage key. */
import { compareBytes, recordKey, slotOf, type Bytes } from "@kvorum/core";
import { contextWith, encodeSingle } from "@kvorum/core/parts";

export interface FilledRows {
  readonly keys: readonly Bytes[];
  readonly records: readonly Bytes[];
}

const NAMESPACE = 1;
const NO_CONTEXT = new Uint8Array(0);
/** The records are attributed to a member id outside the topology, so their dots cannot collide with those of new writes. */
const WRITER = 9;
const RUN_START = 1_000;

export function keyName(index: number): Bytes {
  return Buffer.from(`key:${String(index).padStart(12, "0")}`);
}

/** The row of a key that was written once. `index` makes its dot unique. */
export function filledRow(name: Bytes, index: number, value: Bytes): { key: Bytes; record: Bytes } {
  const clock = 2_000 + index;
  const record = encodeSingle(
    contextWith(NO_CONTEXT, WRITER, RUN_START, clock),
    WRITER,
    RUN_START,
    clock,
    "string",
    0,
    value,
  );
  return { key: keyOfName(name), record };
}

export function keyOfName(name: Bytes): Bytes {
  return recordKey(slotOf(name), NAMESPACE, name);
}

export function filledRows(count: number, valueBytes: number): FilledRows {
  const value = new Uint8Array(valueBytes).fill(120);
  const rows = Array.from({ length: count }, (_, index) => filledRow(keyName(index), index, value));
  rows.sort((a, b) => compareBytes(a.key, b.key));
  return { keys: rows.map(({ key }) => key), records: rows.map(({ record }) => record) };
}

/** Binary search: the index of the first entry of `keys` that is ≥ `key`. */
export function firstFrom(keys: readonly Bytes[], key: Bytes): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const at = keys[middle];
    if (at !== undefined && compareBytes(at, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
