/**
 * Puts tombstones in the place of values that expired long ago, with the same dots: the record keeps its claims and their
 * order, and takes no more room than a deleted one. All replicas make the same record of it, and a merge keeps the tombstone.
 * The tombstone keeps the term and the expiry, so a replica that has a later amendment can still prove that the value lives.
 */
import { type Bytes, EMPTY_BYTES } from "../base/bytes.ts";
import type { Version } from "./dot.ts";
import { contextOf, encodeRecord, versionsOf } from "./record.ts";
import {
  headLength,
  recordLength,
  versionAt,
  versionCount,
  versionExpiryMs,
  versionIsTombstone,
  versionValueLength,
} from "./record-layout.ts";

/** Smaller values stay: to write the record again costs more than they take. */
export const EXPIRED_BYTES_MIN = 64;

/** Bytes of the values that `withoutExpired` takes away. Heads suffice. */
export function expiredBytes(record: Bytes, untilMs: number): number {
  let bytes = 0;
  for (let i = versionCount(record) - 1; i >= 0; i--)
    bytes += expiredAt(record, versionAt(record, i), untilMs);
  return bytes;
}

/** Whether a head is enough for `withoutExpired`: no value stays. */
export function isAllExpired(record: Bytes, untilMs: number): boolean {
  return expiredBytes(record, untilMs) === recordLength(record) - headLength(record);
}

/** A record in which the values that had expired at `untilMs` are tombstones. `record`: whole, unless no value stays. */
export function withoutExpired(record: Bytes, untilMs: number): Bytes {
  const versions = versionsOf(record).map((version, i): Version => {
    const isExpired = expiredAt(record, versionAt(record, i), untilMs) > 0;
    return isExpired ? { ...version, kind: "tombstone", value: EMPTY_BYTES } : version;
  });
  return encodeRecord(contextOf(record), versions);
}

/** 0: it has not expired, or is not worth it. */
function expiredAt(record: Bytes, at: number, untilMs: number): number {
  const expiryMs = versionExpiryMs(record, at);
  const bytes = versionValueLength(record, at);
  const isExpired = !versionIsTombstone(record, at) && expiryMs > 0 && expiryMs <= untilMs;
  return isExpired && bytes >= EXPIRED_BYTES_MIN ? bytes : 0;
}
