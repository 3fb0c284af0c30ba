/** Decides what a restore writes for a key, given its records. */
import {
  type Bytes,
  type ConflictPolicy,
  POLICIES,
  type Version,
  bytesEqual,
  contextCount,
  contextDots,
  contextOf,
  encodeRecord,
  entriesWhere,
  fingerprintOf,
  isDecodable,
  isLiveVersion,
  isMergeRecord,
  joinedVersion,
  mergeRecords,
  sameDot,
  sameRecord,
  siblingsOf,
  typeOf,
  versionCount,
  versionsByPrecedence,
  versionsOf,
  winnerAmong,
} from "@kvorum/core/for-backup";

/** Four times `regionsMax`. A key in a `merge` namespace has about one sibling for each region. */
const ARCHIVED_SIBLINGS_MAX = 32;
/** Far more actors than one incarnation of a key has. The record format allows 65,535. */
const ARCHIVED_ACTORS_MAX = 256;
/** Bounds `combinationsOf`, which would otherwise grow with the product of the regions' writes. */
const COMBINED_MAX = 256;

/**
 * Merges two records of an archive. Under `merge`, a key that is purged and created again gets a new actor,
 * so here each of its past incarnations leaves a sibling: thousands, for a rate limiter. They do not
 * contribute to the join, and are older than all siblings that do, so the oldest are dropped. Their version
 * vector entries stay longer, and keep deleted values out. A value whose version vector entry has been
 * dropped too is older than all remaining actors, so it is dropped again if it turns up later.
 */
export function mergeArchived(held: Bytes | null, record: Bytes): Bytes {
  const merged = mergeRecords(held, record) ?? record;
  const isSmall =
    versionCount(merged) <= ARCHIVED_SIBLINGS_MAX && contextCount(merged) <= ARCHIVED_ACTORS_MAX;
  if (isSmall || !isMergeRecord(merged)) return merged;
  const clocks = contextDots(contextOf(merged)).map(({ clock }) => clock);
  const oldest = clocks.toSorted((a, b) => a - b).at(-ARCHIVED_ACTORS_MAX) ?? 0;
  const context = entriesWhere(contextOf(merged), (_member, _start, clock) => clock >= oldest);
  const versions = versionsOf(merged).filter(({ dot }) => dot.clock >= oldest);
  return encodeRecord(context, versions.slice(-ARCHIVED_SIBLINGS_MAX));
}

/** Yields the merges of `first` with some `later` records: the states of an archive while it grew. */
export function* combinationsOf(first: Bytes | null, later: readonly Bytes[]): Generator<Bytes> {
  const states = [first];
  for (const record of later)
    for (const merged of new Set(states.map((state) => mergeArchived(state, record)))) {
      if (states.some((state) => sameRecord(state, merged))) continue;
      if (states.length < COMBINED_MAX) states.push(merged);
      yield merged;
    }
}

/**
 * The values that a read of the record would return at `nowMs`, oldest first. `policy` is the namespace's
 * first one, because a record from after a change of policy shows by itself how it is read. A record
 * that cannot be decoded has no values, so a caller that copies keys must report it as `UNDECODABLE`.
 */
export function liveValues(record: Bytes | null, policy: ConflictPolicy, nowMs: number): Version[] {
  if (!isDecodable(record)) return [];
  if (record !== null && isMergeRecord(record))
    return siblingsOf(joinedVersion(record, nowMs))
      .filter((version) => isLiveVersion(version, nowMs))
      .toReversed();
  const shown =
    POLICIES[policy].conflicts === "dropped"
      ? winnerAmong(record, nowMs)
      : versionsByPrecedence(record, nowMs);
  return shown.filter((version) => isLiveVersion(version, nowMs));
}

/**
 * The `values` of a key, oldest first, that a namespace with this policy can hold: all of them, or only the
 * newest. Under `merge`, only strings can be siblings, and they share one expiry.
 */
export function storableValues<T extends Pick<Version, "type" | "expiryMs">>(
  values: readonly T[],
  policy: ConflictPolicy,
): readonly T[] {
  const { conflicts } = POLICIES[policy];
  const areAlike = values.every((each) => typeOf(each) === "string" && each.expiryMs === values[0]?.expiryMs);
  return conflicts === "kept" || (conflicts === "joined" && areAlike) ? values : values.slice(-1);
}

/** Compares type, value and expiry, but not dots: a restored value or a stored join has a new one. */
export function includes(versions: readonly Version[], version: Version): boolean {
  const { value, expiryMs } = version;
  return versions.some(
    (each) => typeOf(each) === typeOf(version) && each.expiryMs === expiryMs && bytesEqual(each.value, value),
  );
}

/** Whether two records of a `merge` key differ at most in whether their join is stored. */
export function sameJoin(one: Bytes | null, other: Bytes | null, nowMs: number): boolean {
  const stateOf = (record: Bytes): Bytes => fingerprintOf(siblingsOf(joinedVersion(record, nowMs)), nowMs);
  if (one === null || other === null || !isDecodable(one) || !isDecodable(other)) return false;
  return isMergeRecord(one) && bytesEqual(stateOf(one), stateOf(other));
}

/** Whether two lists have the same writes, with the same expiries. Joins are compared by content. */
export function sameValues(one: readonly Version[], other: readonly Version[]): boolean {
  if (one[0]?.merge !== undefined)
    return one.length === other.length && one.every((version) => includes(other, version));
  return (
    one.length === other.length &&
    one.every(({ dot, expiryMs }) =>
      other.some((version) => sameDot(version.dot, dot) && version.expiryMs === expiryMs),
    )
  );
}

/** To revert the changes of a period, put `before` in place of `after`, unless the key `isChangedSince`. */
export interface Undo {
  readonly before: readonly Version[];
  readonly after: readonly Version[];
  readonly isChangedSince: boolean;
}

/**
 * `records` are those at the beginning of the period, at its end, and now. Returns null if the period has
 * changed nothing that matters now. Comparing values would not show all later changes: a key that was
 * recreated and deleted on purpose looks untouched.
 */
export function undoOf(
  records: readonly (Bytes | null)[],
  policy: ConflictPolicy,
  nowMs: number,
): Undo | null {
  const [first = null, last = null, latest = null] = records;
  const before = liveValues(first, policy, nowMs);
  const after = liveValues(last, policy, nowMs);
  if (sameValues(before, after)) return null;
  return { before, after, isChangedSince: !sameRecord(last, latest) && !sameJoin(last, latest, nowMs) };
}
