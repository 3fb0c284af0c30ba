/**
 * Finds the writes that a merge of two records loses, although no client has replaced them knowingly. Such
 * writes may have been acknowledged, so they belong in the conflict ledger. `merged` is the result of the
 * merge, and `side` is one of its two inputs. Both may be metadata-only.
 *
 * One such loss concerns TTLs. A region that misses an extension finds the value expired, and a client there
 * may create the key again. That write covers the old dot, so a merge drops the extended value. To keep this
 * loss from being silent, each version records the latest expiry that its writer found passed, and later
 * writes inherit it. A replica logs a value that it drops in the conflict ledger if a TTL update kept that
 * value alive beyond such an expiry. Keeping the value as a sibling instead would return a lock to its former
 * holder when the new holder's TTL runs out. A plain write whose coordinator has no copy of the key sees no
 * expiry, and is an ordinary overwrite: learning the expiry would add a read to every `SET`.
 */
import type { Bytes } from "../../base/bytes.ts";
import { SHARED_MEMBER } from "../../model/member.ts";
import { covers, vectorEntryForActorOf } from "./causal-context.ts";
import { type Dot, type Version, regionOfStart, sameActor, sameDot, sharedDot, ttlOriginOf } from "./dot.ts";
import { msOfHlc } from "./hlc.ts";
import { contextOf, hasDot, isLiveVersion, isMergeRecord, isOvertaken, versionsOf } from "./record.ts";
import { excludesPlainWrites, extensionLength, versionCount } from "./record-layout.ts";

export interface Displaced {
  readonly version: Version;
  /** The write or TTL update that the version lost to. */
  readonly by: Dot;
}

/** Returns the versions of `side` that the merge drops or expires for one of the reasons below. */
export function displacedIn(merged: Bytes, side: Bytes | null): Displaced[] {
  if (side === null) return [];
  const isFormerPolicy = excludesPlainWrites(merged) && !excludesPlainWrites(side);
  // The other reasons concern only versions with a base or a TTL update.
  if (!isFormerPolicy && (extensionLength(side) === 0 || isMergeRecord(side))) return [];
  return versionsOf(side).flatMap((version) => {
    const by =
      replacedAsExpired(version, merged) ??
      (isFormerPolicy
        ? unseenByNewPolicy(version, merged)
        : (overtakenByOlderWrite(version, merged) ?? expiredByOlderUpdate(version, merged)));
    return by === null ? [] : [{ version, by }];
  });
}

/**
 * A writer that has missed a TTL update can find the value expired, and create the key again. That write
 * replaces the value, although the update had kept it alive (design/conditional-writes.md#ttl-updates).
 */
function replacedAsExpired(version: Version, merged: Bytes): Dot | null {
  if (ttlOriginOf(version).ttlUpdate.clock === 0 || hasDot(merged, version.dot)) return null;
  const writer = versionsOf(merged).find(
    ({ dot, seenExpiryMs = 0 }) =>
      // An expiry that the version's own writer had seen is that of an earlier value.
      seenExpiryMs > (version.seenExpiryMs ?? 0) &&
      // The writer's hybrid clock can be behind the clock by which it judged the expiry.
      isLiveVersion(version, Math.max(seenExpiryMs, msOfHlc(dot.clock))),
  );
  return writer?.dot ?? null;
}

/**
 * A record from after a change of policy replaces all earlier versions, including those that its writers had
 * not seen (design/versions.md#changing-a-policy).
 */
function unseenByNewPolicy({ dot }: Version, merged: Bytes): Dot | null {
  return covers(contextOf(merged), dot) ? null : (versionsOf(merged).at(-1)?.dot ?? dot);
}

/** A plain write replaces a conditional write that missed it, even if its own clock is lower. */
function overtakenByOlderWrite(version: Version, merged: Bytes): Dot | null {
  const { dot, base } = version;
  if (base === undefined || !isOvertaken(version, contextOf(merged))) return null;
  const by = vectorEntryForActorOf(contextOf(merged), sharedDot(base.region, 0, 0));
  return by !== null && by.clock < dot.clock ? by : null;
}

/** A TTL update that a conditional write has missed can make the value expire before it was written. */
function expiredByOlderUpdate(version: Version, merged: Bytes): Dot | null {
  const { dot, base } = version;
  const writtenMs = msOfHlc(dot.clock);
  if (base === undefined || !isLiveVersion(version, writtenMs)) return null;
  const updated = versionsOf(merged).find((other) => sameDot(other.dot, dot));
  if (updated?.kind !== "value" || isLiveVersion(updated, writtenMs)) return null;
  const { member, clock } = ttlOriginOf(updated).ttlUpdate;
  // A TTL update made after the write does not displace it, even if the new expiry is below the write's
  // hybrid clock, which follows the fastest member.
  return clock <= dot.clock ? sharedDot(base.region, member, clock) : null;
}

/**
 * Returns the versions of `side` that a merge hides behind a newer conditional write, although the deciding
 * region should have ordered the two. That happens after the region has lost writes
 * (design/recovery.md#rollbacks). The versions remain as siblings, but a Redis client cannot see them, so
 * they are logged without waiting for the next write.
 */
export function forkedIn(merged: Bytes, side: Bytes | null): Displaced[] {
  if (versionCount(merged) < 2 || extensionLength(merged) === 0) return [];
  const newest = versionsOf(merged).at(-1);
  if (newest?.base === undefined || newest.kind !== "value" || covers(contextOf(side), newest.dot)) return [];
  const { region } = newest.base;
  // Two conditional writes of one actor are siblings only if the later one has kept the other on purpose.
  const isOrdered = ({ dot, base }: Version): boolean =>
    base === undefined
      ? dot.member === SHARED_MEMBER && regionOfStart(dot.start) === region
      : !sameActor(dot, newest.dot);
  return versionsOf(side)
    .filter((version) => isOrdered(version) && isLiveVersion(version, msOfHlc(newest.dot.clock)))
    .filter(({ dot }) => hasDot(merged, dot))
    .map((version) => ({ version, by: newest.dot }));
}
