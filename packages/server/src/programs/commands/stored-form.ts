/** Checks a hash or set that a client sends whole, in its stored form (`encodeItems`). Core never looks inside a value. */
import { type Bytes, type Limits, type ValueType, decodeItems } from "@kvorum/core";
import { latin1 } from "../../resp/protocol/arguments.ts";

export type SizeLimits = Pick<Limits, "collectionBytesMax" | "valueBytesMax">;

export function collectionBytesMax(limits: SizeLimits): number {
  return Math.min(limits.collectionBytesMax, limits.valueBytesMax);
}

/** Whether `items` make a hash or set: there are some, each field has a value, and no field or member comes twice. */
export function isWellFormed(type: "hash" | "set", items: readonly Bytes[]): boolean {
  const width = type === "hash" ? 2 : 1;
  const names = new Set(items.filter((_, at) => at % width === 0).map((name) => latin1(name)));
  return items.length > 0 && names.size * width === items.length;
}

/** Returns the error reply for a hash or set that is too large or malformed, and "" for any other value. */
export function collectionRefusal(type: ValueType, value: Bytes, limits: SizeLimits): string {
  if (type === "string") return "";
  const most = collectionBytesMax(limits);
  if (value.length > most)
    return `TOOLARGE the ${type} takes ${value.length} bytes, the limit is ${most} (collectionBytesMax); nothing was written`;
  if (isWellFormed(type, decodeItems(value) ?? [])) return "";
  const items = type === "hash" ? "different fields and their values in turns" : "different members";
  return `ERR the value is not a well-formed ${type}; nothing was written; send one or more ${items}, each after its length in 4 bytes, big-endian`;
}
