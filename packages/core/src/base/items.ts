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
  for (let at = 0; at < bytes.length;) {
    let length = 0;
    for (let i = 0; i < ITEM_EXTRA_BYTES; i++) length = length * 256 + (bytes[at++] ?? 0);
    if (at + length > bytes.length) return null;
    items.push(bytes.subarray(at, (at += length)));
  }
  return items;
}
