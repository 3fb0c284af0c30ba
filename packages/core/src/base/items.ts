/** A list of byte strings as one byte string: each item is preceded by its length, a big-endian u32. */
import type { Bytes } from "./bytes.ts";
import { transientBytes } from "./transient-bytes.ts";

/** Bytes that each item takes in addition to its own. */
export const ITEM_EXTRA_BYTES = 4;

/** The result is short-lived (`transientBytes`): copy it to keep it. */
export function encodeItems(items: readonly Bytes[]): Bytes {
  let length = 0;
  for (const item of items) length += ITEM_EXTRA_BYTES + item.length;
  const bytes = transientBytes(length);
  let at = 0;
  for (const item of items) {
    for (let shift = 24; shift >= 0; shift -= 8) bytes[at++] = item.length >>> shift;
    bytes.set(item, at);
    at += item.length;
  }
  return bytes;
}

/** Returns views of the items, or null if `bytes` end within one. */
export function decodeItems(bytes: Bytes): Bytes[] | null {
  const items: Bytes[] = [];
  let at = 0;
  while (at < bytes.length) items.push(bytes.subarray(at + ITEM_EXTRA_BYTES, (at = itemEnd(bytes, at))));
  return at === bytes.length ? items : null;
}

/** Like `decodeItems`, but returns only where each item's length begins, and then the end of `bytes`. */
export function itemOffsets(bytes: Bytes): number[] | null {
  const offsets = [0];
  let at = 0;
  while (at < bytes.length) offsets.push((at = itemEnd(bytes, at)));
  return at === bytes.length ? offsets : null;
}

function itemEnd(bytes: Bytes, at: number): number {
  const low = ((bytes[at + 1] ?? 0) << 16) | ((bytes[at + 2] ?? 0) << 8) | (bytes[at + 3] ?? 0);
  return at + ITEM_EXTRA_BYTES + (bytes[at] ?? 0) * 0x100_0000 + low;
}
