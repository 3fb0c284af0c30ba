/**
 * Tells global keys from plain ones, in a namespace that several regions store
 * (design/regions.md#global-keys). Paxos orders all writes of a global key, whereas SET, DEL and EXPIRE of a
 * plain key stay in their region. All functions accept a record's metadata in place of the record.
 */
import type { Bytes } from "../../base/bytes.ts";
import { CAS_MEMBER } from "../../model/member.ts";
import { contextDots, covers } from "./causal-context.ts";
import { type Version, isGlobalVersion } from "./dot.ts";
import { contextOf, isLiveVersion, versionsOf } from "./record.ts";
import { extensionLength } from "./record-layout.ts";
import type { SeenContext } from "./seen-context.ts";

/**
 * Whether the record has a value that Paxos has written. An expired value counts, because another region may
 * have extended it. So does the tombstone that replaces such a value, which keeps its expiry (`expired.ts`).
 */
export function isGlobalKey(record: Bytes | null): boolean {
  if (record === null || extensionLength(record) === 0) return false;
  return versionsOf(record).some(
    ({ base, kind, expiryMs }) => base !== undefined && (kind === "value" || expiryMs !== 0),
  );
}

/** Whether a client has seen a value that Paxos has written, and that `record` knows nothing of. */
export function hasSeenUnknownGlobalValue({ dots, isDeleted }: SeenContext, record: Bytes | null): boolean {
  const known = contextOf(record);
  return !isDeleted && contextDots(dots).some((dot) => dot.member === CAS_MEMBER && !covers(known, dot));
}

/** Whether the record has a value or a tombstone that Paxos has not written. */
export function hasPlainVersion(record: Bytes | null): boolean {
  return versionsOf(record).some(({ base }) => base === undefined);
}

/** The live values, oldest first, that commands choose from. Global ones hide all others. */
export function unhiddenValues(record: Bytes | null, nowMs: number): Version[] {
  const live = versionsOf(record).filter((version) => isLiveVersion(version, nowMs));
  return live.some(isGlobalVersion) ? live.filter(isGlobalVersion) : live;
}

/** The record's versions, oldest first, but with live global values last, because GET prefers them. */
export function versionsByPrecedence(record: Bytes | null, nowMs: number): Version[] {
  const hides = (version: Version): number =>
    Number(isGlobalVersion(version) && isLiveVersion(version, nowMs));
  return versionsOf(record).sort((a, b) => hides(a) - hides(b));
}
