/**
 * Recognizes a conflict that looks like a lock that two regions have both granted (ADR 114). A record does not say whether its
 * write had a condition, so two plain `SET`s that create the same key with short values look the same.
 */
import { type Version, compareStamps, sameDot, typeOf } from "../version/dot.ts";
import { EntryCursor } from "./entries.ts";

/** Lock libraries store a short token. Longer values are more likely to be cache entries or sessions. */
const TOKEN_BYTES_MAX = 128;

/** Whether `loser`, which the join of `siblings` drops, created its key while another region created the key too. */
export function isDoubleGrant(siblings: readonly Version[], loser: Version): boolean {
  const own = siblings.find(({ dot }) => sameDot(dot, loser.dot));
  if (own === undefined || !isGrant(own)) return false;
  return siblings.some((other) => other !== own && (isGrant(other) || isRelease(other)));
}

function isGrant(version: Version): boolean {
  const { kind, merge, value } = version;
  if (kind !== "value" || merge === undefined || typeOf(version) !== "string") return false;
  const cursor = new EntryCursor(version);
  if (value.length > TOKEN_BYTES_MAX || !cursor.next()) return false;
  // An overwrite also resets the key, and an edit such as APPEND is newer than the key's expiry setting.
  return cursor
    .entries()
    .every(
      ({ dot, isShare }) =>
        !isShare && compareStamps(dot, merge.reset) > 0 && compareStamps(dot, merge.expirySet) <= 0,
    );
}

/** Whether a version deleted a key that had existed in its region. */
function isRelease({ kind, merge }: Version): boolean {
  return kind === "tombstone" && (merge?.createdMs ?? 0) > 0;
}
