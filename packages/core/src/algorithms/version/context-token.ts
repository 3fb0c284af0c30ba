/**
 * The context token that a client carries from a read or a write to its next write. It holds dots and version
 * vector entries, and is bound to a cluster, namespace and key, so that it is rejected anywhere else. The
 * token of a read has the record's live dots and all its entries. The token of a write with a context has
 * that context's entries, and the new dot as a single dot: an entry for its actor would also cover siblings
 * from that actor that the client never saw.
 *
 * Layout, encoded as base64url: format u8 (2 if the dot is a delete's), dot count u16, entry count u16,
 * cluster hash u32, namespace u16, key hash 2 x u32, dots and entries (20 bytes each: member u32, start u64,
 * clock u64), CRC-32C u32. In a `merge` namespace the format is 3, and a fingerprint of the values (16 bytes)
 * precedes the dots.
 */
import { assert } from "../../base/assert.ts";
import { base64urlDecode, base64urlEncode } from "../../base/base64url.ts";
import { type Bytes, bytesEqual } from "../../base/bytes.ts";
import { crc32c } from "../../base/crc32c.ts";
import { hash32 } from "../../base/hash.ts";
import { contextDots, isContext } from "./causal-context.ts";
import type { Dot, Version } from "./dot.ts";
import { fingerprintOf } from "./fingerprint.ts";
import { ENTRY_BYTES, readU16, readU32, writeEntry, writeU16, writeU32 } from "./record-layout.ts";
import { type SeenContext, isDotTable } from "./seen-context.ts";

const TOKEN_FORMAT = 1;
const TOKEN_OF_DELETE = 2;
const TOKEN_OF_JOIN = 3;
const FINGERPRINT_BYTES = 16;
const FIXED = 19;
/** Twice the length of a token at the default limits. It bounds the work that a forged token can cause. */
const TOKEN_CHARACTERS_MAX = 0xfffe;

export interface TokenScope {
  /** A hash of the cluster's name. */
  readonly cluster: number;
  readonly namespace: number;
}

export function encodeToken(scope: TokenScope, key: Bytes, seen: SeenContext): string {
  const { vectorEntries, dots, isDeleted, fingerprint } = seen;
  const dotsAt = FIXED + (fingerprint?.length ?? 0);
  const bytes = new Uint8Array(dotsAt + dots.length + vectorEntries.length + 4);
  bytes[0] = fingerprint !== undefined ? TOKEN_OF_JOIN : isDeleted ? TOKEN_OF_DELETE : TOKEN_FORMAT;
  writeU16(bytes, 1, dots.length / ENTRY_BYTES);
  writeU16(bytes, 3, vectorEntries.length / ENTRY_BYTES);
  writeU32(bytes, 5, scope.cluster);
  writeU16(bytes, 9, scope.namespace);
  writeU32(bytes, 11, hash32(key, 0, key.length, 1));
  writeU32(bytes, 15, hash32(key, 0, key.length, 2));
  if (fingerprint !== undefined) bytes.set(fingerprint, FIXED);
  bytes.set(dots, dotsAt);
  bytes.set(vectorEntries, dotsAt + dots.length);
  writeU32(bytes, bytes.length - 4, crc32c(bytes, 0, bytes.length - 4));
  return base64urlEncode(bytes);
}

/**
 * Reduces a token that this member generated to its dots, or under `merge` to its fingerprint. The result is
 * equal for all clients that have seen the same values, which makes it an entity tag. It serves as the
 * condition of a conditional write, which compares nothing else.
 */
export function tagOfToken(token: string): string {
  const whole = base64urlDecode(token);
  if (whole === null || whole.length < FIXED + 4) return token;
  const isJoin = whole[0] === TOKEN_OF_JOIN;
  const bytes = whole.subarray(0, FIXED + (isJoin ? FINGERPRINT_BYTES : readU16(whole, 1) * ENTRY_BYTES) + 4);
  if (isJoin) writeU16(bytes, 1, 0);
  writeU16(bytes, 3, 0);
  writeU32(bytes, bytes.length - 4, crc32c(bytes, 0, bytes.length - 4));
  return base64urlEncode(bytes);
}

/** Reduces the token of a read, except under `merge`, so that a write replaces only the `isChosen` values. */
export function narrowedToken(token: string, isChosen: (dot: Dot) => boolean): string {
  const bytes = base64urlDecode(token);
  assert(bytes?.[0] === TOKEN_FORMAT, "only the token of a read names the dots of all values");
  const chosen = contextDots(bytes.subarray(FIXED, FIXED + readU16(bytes, 1) * ENTRY_BYTES)).filter(isChosen);
  for (const [at, { member, start, clock }] of chosen.entries())
    writeEntry(bytes, FIXED + at * ENTRY_BYTES, member, start, clock);
  writeU16(bytes, 1, chosen.length);
  return tagOfToken(base64urlEncode(bytes));
}

/** Whether a valid token of a `merge` key was issued for exactly these live values, given newest first. */
export function isTokenOfJoin(token: string, values: readonly Version[]): boolean {
  const bytes = base64urlDecode(token);
  if (bytes === null) return false;
  // The token of a key without a record has no fingerprint, and names no dot.
  if (bytes[0] !== TOKEN_OF_JOIN) return values.length === 0 && readU16(bytes, 1) === 0;
  return bytesEqual(bytes.subarray(FIXED, FIXED + FINGERPRINT_BYTES), fingerprintOf(values, 0));
}

/** Returns null if the token is malformed or too long, or is for another key, namespace or cluster. */
export function decodeToken(scope: TokenScope, key: Bytes, token: string): SeenContext | null {
  const bytes = token.length > TOKEN_CHARACTERS_MAX ? null : base64urlDecode(token);
  if (bytes === null || bytes.length < FIXED + 4) return null;
  const isDeleted = bytes[0] === TOKEN_OF_DELETE;
  const isJoin = bytes[0] === TOKEN_OF_JOIN;
  if (!isDeleted && !isJoin && bytes[0] !== TOKEN_FORMAT) return null;
  const dotsAt = FIXED + (isJoin ? FINGERPRINT_BYTES : 0);
  const dotBytes = readU16(bytes, 1) * ENTRY_BYTES;
  const vectorBytes = readU16(bytes, 3) * ENTRY_BYTES;
  if (bytes.length !== dotsAt + dotBytes + vectorBytes + 4) return null;
  if (readU32(bytes, bytes.length - 4) !== crc32c(bytes, 0, bytes.length - 4)) return null;
  if (readU32(bytes, 5) !== scope.cluster || readU16(bytes, 9) !== scope.namespace) return null;
  const sameKey =
    readU32(bytes, 11) === hash32(key, 0, key.length, 1) &&
    readU32(bytes, 15) === hash32(key, 0, key.length, 2);
  if (!sameKey) return null;
  const dots = bytes.subarray(dotsAt, dotsAt + dotBytes);
  const vectorEntries = bytes.subarray(dotsAt + dotBytes, dotsAt + dotBytes + vectorBytes);
  if (!isDotTable(dots) || !isContext(vectorEntries)) return null;
  const seen = { vectorEntries, dots, isDeleted };
  return isJoin ? { ...seen, fingerprint: bytes.subarray(FIXED, dotsAt) } : seen;
}
