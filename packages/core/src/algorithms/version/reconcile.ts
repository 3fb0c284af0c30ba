/**
 * Merges two copies of a record, and applies writes to a record.
 *
 * In a merge, a version stays iff both sides have it, or the side that lacks it does not cover its dot; the contexts
 * are joined. This is commutative, associative and idempotent on reachable states (where a timestamp issued for a key
 * exceeds all clocks that its writer had seen of that key). After Almeida, Baquero et al., "Scalable and Accurate
 * Causality Tracking for Eventually Consistent Stores" (DVVSet), DAIS 2014.
 *
 * Expiries are merged separately from values (ADR 56): a surviving value takes the latest TTL update that either side
 * has for the same life (see `TtlOrigin`). Of a value and a tombstone with the same dot and term, the tombstone stays, since
 * the value had expired long ago (`expired.ts`). Among siblings of one life this is not associative; replicas still
 * converge, because TTL updates only rise.
 *
 * A record from after a change of policy replaces one from before it as a whole (ADR 110).
 */
import type { Bytes } from "../../base/bytes.ts";
import { SHARED_MEMBER } from "../../model/member.ts";
import {
  vectorEntryForActorOf,
  coveredClockOf,
  contextBeyond,
  contextDominates,
  contextUnion,
  contextUpTo,
  contextWith,
} from "./causal-context.ts";
import {
  type Dot,
  type Stamp,
  type Version,
  compareStamps,
  regionOfStart,
  sameDot,
  sharedDot,
  ttlOriginOf,
} from "./dot.ts";
import { msOfHlc } from "./hlc.ts";
import { type SeenContext, hasSeen } from "./seen-context.ts";
import { contextOf, encodeRecord, isLiveVersion, isMergeRecord, isOvertaken, versionsOf } from "./record.ts";
import {
  extensionLength,
  ENTRY_BYTES,
  FIXED_BYTES,
  metadataLength,
  readU32,
  readU64,
  versionAt,
  versionClock,
  versionCount,
  versionIsTombstone,
  versionActorIndex,
  excludesPlainWrites,
} from "./record-layout.ts";

/** Whether a context covers a dot. */
function covers(context: Bytes, dot: Dot): boolean {
  return coveredClockOf(context, dot.member, dot.start) >= dot.clock;
}

/** Whether a record (or its metadata) has a version with this dot. */
function hasDot(record: Bytes | null, member: number, start: number, clock: number): boolean {
  return record !== null && atDot(record, member, start, clock) >= 0;
}

/** Returns the byte offset of the descriptor of the version with this dot, or -1 if the record has no such version. */
function atDot(record: Bytes, member: number, start: number, clock: number): number {
  for (let i = versionCount(record) - 1; i >= 0; i--) {
    const at = versionAt(record, i);
    if (versionClock(record, at) !== clock) continue;
    const entry = FIXED_BYTES + versionActorIndex(record, at) * ENTRY_BYTES;
    if (readU32(record, entry) === member && readU64(record, entry + 4) === start) return at;
  }
  return -1;
}

/** Whether two records are the same. Comparing their metadata is enough, since it contains all dots and the version vector. */
export function sameRecord(a: Bytes | null, b: Bytes | null): boolean {
  if (a === null || b === null) return a === b;
  // The lengths need no separate check: the first bytes of the metadata encode its length, and they are compared too.
  for (let i = metadataLength(a) - 1; i >= 0; i--) if (a[i] !== b[i]) return false;
  return true;
}

/**
 * Whether merging `held` into `incoming` gives `incoming` itself: it covers all that `held` covers, and `held` has superseded none
 * of its versions. Both may be metadata-only, which lets a replica store a write without reading the old values.
 */
export function supersedes(incoming: Bytes, held: Bytes | null): boolean {
  if (held === null) return true;
  if (excludesPlainWrites(incoming) !== excludesPlainWrites(held)) return excludesPlainWrites(incoming);
  const context = contextOf(held);
  if (!contextDominates(contextOf(incoming), context)) return false;
  const hasTtlOrigins =
    (extensionLength(held) > 0 || extensionLength(incoming) > 0) && !isMergeRecord(incoming);
  const count = versionCount(incoming);
  for (let i = 0; i < count; i++) {
    const at = versionAt(incoming, i);
    const entry = FIXED_BYTES + versionActorIndex(incoming, at) * ENTRY_BYTES;
    const member = readU32(incoming, entry);
    const start = readU64(incoming, entry + 4);
    const clock = versionClock(incoming, at);
    if (coveredClockOf(context, member, start) < clock) continue;
    const there = atDot(held, member, start, clock);
    if (there < 0) return false;
    if (!hasTtlOrigins && versionIsTombstone(held, there) && !versionIsTombstone(incoming, at)) return false;
  }
  // A version that only `held` has is covered by `incoming`, and so is dropped. Only the expiry terms remain to be compared.
  if (!hasTtlOrigins) return true;
  const others = versionsOf(held);
  return versionsOf(incoming).every(
    (version) => withTtlUpdateFrom(others, laterCopy(others, version)) === version,
  );
}

/**
 * Returns the copy of `version` (same dot) in `others` if that has a later term, or is a tombstone with the same term.
 * Otherwise returns `version`.
 */
function laterCopy(others: readonly Version[], version: Version): Version {
  const copy = others.find(({ dot }) => sameDot(dot, version.dot));
  if (copy === undefined) return version;
  const order =
    compareStamps(ttlOriginOf(copy).ttlUpdate, ttlOriginOf(version).ttlUpdate) ||
    copy.expiryMs - version.expiryMs;
  if (order < 0 || (order === 0 && (copy.kind === "value" || version.kind === "tombstone"))) return version;
  return copy.kind === version.kind ? { ...copy, value: version.value } : copy;
}

/** Applies to a value the latest TTL update that any of `others` has for the same life (see `TtlOrigin`). */
function withTtlUpdateFrom(others: readonly Version[], version: Version): Version {
  let latest = version;
  for (const { ttlOrigin, expiryMs } of version.kind === "value" ? others : []) {
    const { setBy, ttlUpdate } = ttlOriginOf(latest);
    if (
      ttlOrigin !== undefined &&
      compareStamps(ttlOrigin.setBy, setBy) === 0 &&
      compareStamps(ttlOrigin.ttlUpdate, ttlUpdate) > 0
    )
      latest = { ...version, ttlOrigin, expiryMs };
  }
  return latest;
}

/** Returns the versions that survive a merge under the joined `context`. A value on both sides takes its bytes from `b`. */
function joinedVersions(a: Bytes, b: Bytes, context: Bytes): Version[] {
  const ofA = versionsOf(a);
  const ofB = versionsOf(b);
  const kept = ofA.filter(({ dot }) => !covers(contextOf(b), dot));
  for (const version of ofB) {
    const { member, start, clock } = version.dot;
    if (hasDot(a, member, start, clock) || !covers(contextOf(a), version.dot))
      kept.push(laterCopy(ofA, version));
  }
  const all = [...ofA, ...ofB];
  return kept
    .filter((version) => !isOvertaken(version, context))
    .map((version) => withTtlUpdateFrom(all, version));
}

/** Merges two whole records. Returns `a` or `b` itself, without copying, if it supersedes the other. */
export function mergeRecords(a: Bytes | null, b: Bytes | null): Bytes | null {
  if (a === null) return b;
  if (b === null || a === b) return a;
  if (supersedes(a, b)) return a;
  if (supersedes(b, a)) return b;
  const context = contextUnion(contextOf(a), contextOf(b));
  return encodeRecord(context, joinedVersions(a, b, context));
}

/**
 * Merges the whole record `incoming` into a record of which only `metadata` is available. Returns null if a value that only
 * the held record has would survive: the caller then needs that record whole.
 */
export function mergeIntoMetadata(metadata: Bytes, incoming: Bytes): Bytes | null {
  if (excludesPlainWrites(metadata) !== excludesPlainWrites(incoming)) return null;
  const context = contextUnion(contextOf(metadata), contextOf(incoming));
  const kept = joinedVersions(metadata, incoming, context);
  const given = versionsOf(incoming).filter(({ kind }) => kind === "value");
  const isGiven = ({ kind, dot }: Version): boolean =>
    kind === "tombstone" || given.some((version) => sameDot(version.dot, dot));
  return kept.every(isGiven) ? encodeRecord(context, kept) : null;
}

/**
 * Returns the conditional writes of `side` that a merge undoes in favor of an older operation: a plain write with a
 * lower clock overtakes them, or a TTL update makes them expire before they were written. They may have been
 * acknowledged, so they belong in the conflict ledger. `by` is the dot that undid the write. Both records may be metadata-only.
 *
 * If `merged` is from after a change of policy and `side` from before, returns all versions that its writers had not seen.
 */
export function displacedIn(merged: Bytes, side: Bytes | null): { version: Version; by: Dot }[] {
  if (excludesPlainWrites(merged) && !excludesPlainWrites(side)) {
    const unseen = versionsOf(side).filter(({ dot }) => !covers(contextOf(merged), dot));
    return unseen.map((version) => ({ version, by: (versionsOf(merged).at(-1) ?? version).dot }));
  }
  if (side === null || extensionLength(side) === 0 || isMergeRecord(side)) return [];
  const context = contextOf(merged);
  return versionsOf(side).flatMap((version) => {
    const { dot, base } = version;
    if (base === undefined) return [];
    if (isOvertaken(version, context)) {
      const by = vectorEntryForActorOf(context, sharedDot(base.region, 0, 0));
      return by !== null && by.clock < dot.clock ? [{ version, by }] : [];
    }
    const now = versionsOf(merged).find((other) => sameDot(other.dot, dot));
    const writtenMs = msOfHlc(dot.clock);
    if (now?.kind !== "value" || isLiveVersion(now, writtenMs) || !isLiveVersion(version, writtenMs))
      return [];
    const { member, clock } = ttlOriginOf(now).ttlUpdate;
    // A TTL update made after the write does not displace it, even if the new expiry is below the write's hybrid clock,
    // which follows the fastest member.
    return clock <= dot.clock ? [{ version, by: sharedDot(base.region, member, clock) }] : [];
  });
}

/**
 * Returns the versions of `side` that a merge hides behind a newer conditional write, although the deciding region should have ordered
 * the two. That happens after the region has lost writes (ADR 102). The versions remain as siblings, but a Redis client cannot see them,
 * so they are logged without waiting for the next write. Both records may be metadata-only.
 */
export function forkedIn(merged: Bytes, side: Bytes | null): { version: Version; by: Dot }[] {
  if (versionCount(merged) < 2 || extensionLength(merged) === 0) return [];
  const newest = versionsOf(merged).at(-1);
  if (newest?.base === undefined || newest.kind !== "value" || covers(contextOf(side), newest.dot)) return [];
  const { region } = newest.base;
  const isOrdered = ({ dot, base }: Version): boolean =>
    base !== undefined || (dot.member === SHARED_MEMBER && regionOfStart(dot.start) === region);
  return versionsOf(side)
    .filter((version) => isOrdered(version) && isLiveVersion(version, msOfHlc(newest.dot.clock)))
    .filter(({ dot }) => hasDot(merged, dot.member, dot.start, dot.clock))
    .map((version) => ({ version, by: newest.dot }));
}

/**
 * Returns the whole `record` with its live values set to expire at `expiryMs` (0 for never). `ttlUpdate` stamps the
 * change, and must be later than every clock in the record.
 */
export function updateTtl(record: Bytes, nowMs: number, expiryMs: number, ttlUpdate: Stamp): Bytes {
  const versions = versionsOf(record).map((version) =>
    isLiveVersion(version, nowMs)
      ? { ...version, expiryMs, ttlOrigin: { setBy: ttlOriginOf(version).setBy, ttlUpdate } }
      : version,
  );
  return encodeRecord(contextOf(record), versions);
}

/**
 * Applies a write that carries a client's context: the versions that the client has seen are dropped, and the others stay as
 * siblings. `held` may omit its values only if the client has seen all its versions. The new dot must be in no context yet.
 */
export function writeWithContext(held: Bytes | null, seen: SeenContext, version: Version): Bytes {
  const { member, start, clock } = version.dot;
  const kept = versionsOf(held).filter((old) => !hasSeen(seen, old.dot));
  kept.push(version);
  return encodeRecord(
    contextWith(contextUnion(contextOf(held), seen.vectorEntries), member, start, clock),
    kept,
  );
}

/** A replica's report to the coordinator of an overwrite: older writes at the replica that the new record does not cover. */
export interface Uncovered {
  /** The replica's version vector entries below the overwrite's clock that the new record lacks. */
  readonly vectorEntries: Bytes;
  /** Whether a version under these version vector entries remains as a sibling of the overwrite. */
  readonly isSibling: boolean;
}

/**
 * Finds the writes in `held` that the overwrite with this dot should replace, but its record `incoming` does not cover.
 * Only older writes count: otherwise two concurrent overwrites would remove each other. Both records may be metadata-only.
 */
export function uncovered(held: Bytes, incoming: Bytes, { clock }: Dot): Uncovered {
  const context = contextOf(incoming);
  const joined = contextUnion(contextOf(held), context);
  const isSibling = versionsOf(held).some(
    (version) => version.dot.clock < clock && !covers(context, version.dot) && !isOvertaken(version, joined),
  );
  return { vectorEntries: contextBeyond(contextUpTo(contextOf(held), clock - 1), context), isSibling };
}
