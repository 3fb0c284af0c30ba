/**
 * How two copies of a record become one, and what a write makes of the copy it finds.
 *
 * merge: a version stays iff both sides have it, or the side that lacks it does not claim its dot; contexts are
 * joined. Commutative, associative and idempotent on reachable states (those where a clock minted for a key
 * exceeds everything its author had seen of it). After Almeida, Baquero et al., "Scalable and Accurate Causality
 * Tracking for Eventually Consistent Stores" (DVVSet), DAIS 2014, with runs in place of actors.
 *
 * Expiries are merged apart from values (ADR 56): a value that stays takes the latest amendment that either side has in its life.
 * Of a value and a tombstone with the same dot and term the tombstone stays: the value had expired long ago (`expired.ts`). Among
 * siblings of one life this is not associative; replicas still converge, because amendments only rise.
 */
import type { Bytes } from "../base/bytes.ts";
import {
  claimOnRunOf,
  claimedOf,
  contextBeyond,
  contextDominates,
  contextUnion,
  contextUpTo,
  contextWith,
} from "./causal-context.ts";
import { type Dot, type Stamp, type Version, compareStamps, sameDot, sharedDot, termOf } from "./dot.ts";
import { msOfHlc } from "./hlc.ts";
import { type SeenContext, hasSeen } from "./seen-context.ts";
import { contextOf, encodeRecord, isLiveVersion, isOvertaken, versionsOf } from "./record.ts";
import {
  annexLength,
  ENTRY_BYTES,
  FIXED_BYTES,
  headLength,
  readU32,
  readU64,
  versionAt,
  versionClock,
  versionCount,
  versionIsTombstone,
  versionRun,
} from "./record-layout.ts";

/** Whether a context claims a dot. */
function claims(context: Bytes, dot: Dot): boolean {
  return claimedOf(context, dot.member, dot.start) >= dot.clock;
}

/** Whether a record or head has a version with this dot. */
function hasDot(record: Bytes | null, member: number, start: number, clock: number): boolean {
  return record !== null && atDot(record, member, start, clock) >= 0;
}

/** Where the version with this dot is described; -1: there is none. */
function atDot(record: Bytes, member: number, start: number, clock: number): number {
  for (let i = versionCount(record) - 1; i >= 0; i--) {
    const at = versionAt(record, i);
    if (versionClock(record, at) !== clock) continue;
    const entry = FIXED_BYTES + versionRun(record, at) * ENTRY_BYTES;
    if (readU32(record, entry) === member && readU64(record, entry + 4) === start) return at;
  }
  return -1;
}

/** Whether two records or heads name the same dots and contexts, and so are the same record. */
export function sameRecord(a: Bytes | null, b: Bytes | null): boolean {
  if (a === null || b === null) return a === b;
  // The first bytes say how long a head is.
  for (let i = headLength(a) - 1; i >= 0; i--) if (a[i] !== b[i]) return false;
  return true;
}

/**
 * Whether merging `held` into `incoming` gives `incoming` itself: it claims all that `held` claims, and `held` has
 * superseded none of its versions. Heads suffice. This is what lets a replica store a write without reading values.
 */
export function supersedes(incoming: Bytes, held: Bytes | null): boolean {
  if (held === null) return true;
  const context = contextOf(held);
  if (!contextDominates(contextOf(incoming), context)) return false;
  const hasTerms = annexLength(held) > 0 || annexLength(incoming) > 0;
  const count = versionCount(incoming);
  for (let i = 0; i < count; i++) {
    const at = versionAt(incoming, i);
    const entry = FIXED_BYTES + versionRun(incoming, at) * ENTRY_BYTES;
    const member = readU32(incoming, entry);
    const start = readU64(incoming, entry + 4);
    const clock = versionClock(incoming, at);
    if (claimedOf(context, member, start) < clock) continue;
    const there = atDot(held, member, start, clock);
    if (there < 0) return false;
    if (!hasTerms && versionIsTombstone(held, there) && !versionIsTombstone(incoming, at)) return false;
  }
  // What `held` has and `incoming` lacks is claimed by `incoming`, because held claims its own dots. What both have stays.
  if (!hasTerms) return true;
  const others = versionsOf(held);
  return versionsOf(incoming).every((version) => amendedBy(others, laterCopy(others, version)) === version);
}

/** A version, or the copy with the same dot among `others` if that has a later term, or has been freed under the same one. */
function laterCopy(others: readonly Version[], version: Version): Version {
  const copy = others.find(({ dot }) => sameDot(dot, version.dot));
  if (copy === undefined) return version;
  const order =
    compareStamps(termOf(copy).amended, termOf(version).amended) || copy.expiryMs - version.expiryMs;
  if (order < 0 || (order === 0 && (copy.kind === "value" || version.kind === "tombstone"))) return version;
  return copy.kind === version.kind ? { ...copy, value: version.value } : copy;
}

/** A value with the latest amendment that `others` have in its life. */
function amendedBy(others: readonly Version[], version: Version): Version {
  let latest = version;
  for (const { term, expiryMs } of version.kind === "value" ? others : []) {
    const { life, amended } = termOf(latest);
    if (
      term !== undefined &&
      compareStamps(term.life, life) === 0 &&
      compareStamps(term.amended, amended) > 0
    )
      latest = { ...version, term, expiryMs };
  }
  return latest;
}

/** The versions that stay under the joined context. Where both sides have a value, its bytes are those of `b`. */
function joinedVersions(a: Bytes, b: Bytes, context: Bytes): Version[] {
  const [ofA, ofB] = [versionsOf(a), versionsOf(b)];
  const kept = ofA.filter(({ dot }) => !claims(contextOf(b), dot));
  for (const version of ofB) {
    const { member, start, clock } = version.dot;
    if (hasDot(a, member, start, clock) || !claims(contextOf(a), version.dot))
      kept.push(laterCopy(ofA, version));
  }
  const all = [...ofA, ...ofB];
  return kept.filter((version) => !isOvertaken(version, context)).map((version) => amendedBy(all, version));
}

/** The join of two whole records. Gives back one of the two when it is the answer. */
export function mergeRecords(a: Bytes | null, b: Bytes | null): Bytes | null {
  if (a === null) return b;
  if (b === null || a === b) return a;
  if (supersedes(a, b)) return a;
  if (supersedes(b, a)) return b;
  const context = contextUnion(contextOf(a), contextOf(b));
  return encodeRecord(context, joinedVersions(a, b, context));
}

/** The join of a whole record with one of which the head is at hand; null: a value of that one stays, so it is needed whole. */
export function mergeIntoHead(head: Bytes, incoming: Bytes): Bytes | null {
  const context = contextUnion(contextOf(head), contextOf(incoming));
  const kept = joinedVersions(head, incoming, context);
  const given = versionsOf(incoming).filter(({ kind }) => kind === "value");
  const isGiven = ({ kind, dot }: Version): boolean =>
    kind === "tombstone" || given.some((version) => sameDot(version.dot, dot));
  return kept.every(isGiven) ? encodeRecord(context, kept) : null;
}

/**
 * The conditional writes of `side` that a merge undoes by something older than themselves: a plain write with a lower clock
 * overtakes them, or an amendment makes them expire before they were written. Their clients may have been answered, so they belong
 * in the conflict ledger. Each comes with the dot that undid it. Heads suffice to find them.
 */
export function displacedIn(merged: Bytes, side: Bytes | null): { version: Version; by: Dot }[] {
  if (side === null || annexLength(side) === 0) return [];
  const context = contextOf(merged);
  return versionsOf(side).flatMap((version) => {
    const { dot, base } = version;
    if (base === undefined) return [];
    if (isOvertaken(version, context)) {
      const by = claimOnRunOf(context, sharedDot(base.region, 0, 0));
      return by !== null && by.clock < dot.clock ? [{ version, by }] : [];
    }
    const now = versionsOf(merged).find((other) => sameDot(other.dot, dot));
    const writtenMs = msOfHlc(dot.clock);
    if (now?.kind !== "value" || isLiveVersion(now, writtenMs) || !isLiveVersion(version, writtenMs))
      return [];
    const { member, clock } = termOf(now).amended;
    // A later amendment undoes nothing. Its expiry can still lie before the write's clock, which follows the furthest member.
    return clock <= dot.clock ? [{ version, by: sharedDot(base.region, member, clock) }] : [];
  });
}

/** A whole record whose live values expire at `expiryMs` (0: never), by an amendment that is later than all in it. */
export function amend(record: Bytes, nowMs: number, expiryMs: number, amended: Stamp): Bytes {
  const versions = versionsOf(record).map((version) =>
    isLiveVersion(version, nowMs)
      ? { ...version, expiryMs, term: { life: termOf(version).life, amended } }
      : version,
  );
  return encodeRecord(contextOf(record), versions);
}

/**
 * What a write with a client's context makes: the versions he has seen go, the others stay beside the new one.
 * `held` must be whole unless he has seen all its versions. The new dot must be in no context yet.
 */
export function writeWithContext(held: Bytes | null, seen: SeenContext, version: Version): Bytes {
  const { member, start, clock } = version.dot;
  const kept = versionsOf(held).filter((old) => !hasSeen(seen, old.dot));
  kept.push(version);
  return encodeRecord(contextWith(contextUnion(contextOf(held), seen.claims), member, start, clock), kept);
}

/** What a replica tells the coordinator of an overwrite. */
export interface Uncovered {
  /** The claims that it holds below the overwrite's clock and beyond its record. */
  readonly claims: Bytes;
  /** A version under these claims stays beside the overwrite. */
  readonly isSibling: boolean;
}

/**
 * What `held` has that the overwrite with this dot is to replace, and its record does not claim. Only what is older counts: of two
 * overwrites that find each other, each would otherwise remove the other. Heads suffice.
 */
export function uncovered(held: Bytes, incoming: Bytes, { clock }: Dot): Uncovered {
  const context = contextOf(incoming);
  const joined = contextUnion(contextOf(held), context);
  const isSibling = versionsOf(held).some(
    (version) => version.dot.clock < clock && !claims(context, version.dot) && !isOvertaken(version, joined),
  );
  return { claims: contextBeyond(contextUpTo(contextOf(held), clock - 1), context), isSibling };
}
