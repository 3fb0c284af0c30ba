/**
 * Recognizes a `merge` record that passes its checksum, but whose entry table does not fit its value
 * (design/storage.md#corruption). All code that looks inside such a record would fail an assertion.
 */
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { CAS_MEMBER, SHARED_MEMBER } from "../../model/member.ts";
import { isValidDot } from "../version/causal-context.ts";
import { type Version, sameActor } from "../version/dot.ts";
import { contextOf, encodeRecord, isMergeRecord, isMetadataOnly, versionsOf } from "../version/record.ts";
import { EntryCursor } from "./entries.ts";
import { BLANK_STATE } from "./join.ts";

export const UNDECODABLE_TEXT =
  "the record of this key is corrupt: it passes its checksum, but cannot be decoded; nothing was written; replace the key with SET, or delete it with DEL";

/** Whether the values of a valid record can be read and changed. True if `record` is only metadata. */
export function isDecodable(record: Bytes | null): boolean {
  if (record === null || !isMergeRecord(record)) return true;
  const hasValues = !isMetadataOnly(record);
  return versionsOf(record).every(
    (version) =>
      hasValidActors(version) &&
      (!hasValues || version.kind === "tombstone" || new EntryCursor(version).isConsistent()),
  );
}

function hasValidActors({ merge: { seen } = BLANK_STATE }: Version): boolean {
  return seen.every(
    (dot, at) =>
      dot.member !== SHARED_MEMBER &&
      dot.member <= CAS_MEMBER &&
      isValidDot(dot.member, dot.start, dot.clock) &&
      seen.findIndex((other) => sameActor(other, dot)) === at,
  );
}

/**
 * Returns a stand-in for a record that cannot be decoded, for a write that replaces the whole key: one
 * tombstone with the same context. It must not be stored, because it has the dot of another version.
 */
export function withoutValues(record: Bytes): Bytes {
  const tombstones = versionsOf(record)
    .slice(-1)
    .map(({ dot }): Version => ({
      dot,
      kind: "tombstone",
      expiryMs: 0,
      value: EMPTY_BYTES,
      merge: BLANK_STATE,
    }));
  return encodeRecord(contextOf(record), tombstones);
}
