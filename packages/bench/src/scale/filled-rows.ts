/** Generates the records with which engines are filled before their members start. */
import { recordKey, slotOf, type Bytes } from "@kvorum/core";
import { contextWith, encodeSingle } from "@kvorum/core/parts";

const NAMESPACE = 1;
const NO_CONTEXT = new Uint8Array(0);
/** The records are attributed to a member ID outside the topology, so their dots cannot collide with those of new writes. */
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

export function keyOfName(name: Bytes): Bytes {
  return recordKey(slotOf(name), NAMESPACE, name);
}
