/**
 * Recognizes a conflict that looks like a lock that two regions have both granted. A record does not say
 * whether its write had a condition, so two plain `SET`s that create the same key with short values and a TTL
 * look the same.
 */
import type { Bytes } from "../../base/bytes.ts";
import { latin1Decode } from "../../base/utf8.ts";
import { type Version, compareStamps, sameDot, typeOf } from "../version/dot.ts";
import { EntryCursor } from "./entries.ts";

/** Lock libraries store a short token. Longer values are more likely to be cache entries or sessions. */
const TOKEN_BYTES_MAX = 128;

/** Nearly all locks expire. A lock without a TTL can be told from an ordinary value only by its name. */
export function looksLikeLock(key: Bytes, { value, expiryMs }: Version): boolean {
  return value.length <= TOKEN_BYTES_MAX && (expiryMs > 0 || /lock/i.test(latin1Decode(key)));
}

/** Whether `loser`, which the join of `siblings` drops, created its key while another region did too. */
export function isCreatedTwice(siblings: readonly Version[], loser: Version): boolean {
  const own = siblings.find(({ dot }) => sameDot(dot, loser.dot));
  if (own === undefined || !isGrant(own)) return false;
  return siblings.some((other) => other !== own && (isGrant(other) || isRelease(other)));
}

function isGrant(version: Version): boolean {
  const { kind, merge } = version;
  if (kind !== "value" || merge === undefined || typeOf(version) !== "string") return false;
  const cursor = new EntryCursor(version);
  if (!cursor.next()) return false;
  // Overwriting an existing key also resets it.
  return cursor
    .entries()
    .every(({ dot, isShare, hasContext }) => !isShare && !hasContext && compareStamps(dot, merge.reset) > 0);
}

/** Whether a version deleted a key that had existed in its region. */
function isRelease({ kind, merge }: Version): boolean {
  return kind === "tombstone" && (merge?.createdMs ?? 0) > 0;
}
