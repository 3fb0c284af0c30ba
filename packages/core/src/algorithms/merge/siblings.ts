/**
 * A string that clients write with a context is a multi-value register (Shapiro et al., "Conflict-free
 * Replicated Data Types", 2011): its concurrent values stay in the entry table of one version, and readers
 * get them as siblings.
 *
 * The values cannot be separate versions of the record, because a region's writes form one chain, in which
 * each version replaces the one before. Instead, one version lists them in its entry table with a flag, which
 * the join respects, and a read expands them into siblings.
 *
 * The token of a read holds the version's vector. A write removes the values that the token covers, and adds
 * the token to its own vector. The join then also removes values that the client read in another region
 * before they arrived here. Such unconfirmed entries follow the rules for tokens. The token also has a
 * fingerprint of the values, because `IFCONTEXT` and ETags must not change when a join is stored.
 *
 * A counter consists of several entries, and a token may cover only some of them. The rest alone would be a
 * number that the key never had, so the join takes the counter from just the versions that have the unseen
 * increments. It cannot do so against a `SET` or `DEL`, whose erased count must not return, and then drops
 * these increments into the ledger.
 *
 * Collections cannot be siblings, because their commands would not know which one to change. So they are not
 * written with a context, and a flagged string wins over a concurrent value of another type.
 */
import { ByteWriter } from "../../base/byte-writer.ts";
import { type Bytes, EMPTY_BYTES, bytesEqual } from "../../base/bytes.ts";
import { SHARED_MEMBER } from "../../model/member.ts";
import type { LiveValue } from "../../ports/programs.ts";
import { contextDots, contextWith, entriesWhere } from "../version/causal-context.ts";
import { type Dot, type Version, compareStamps, issuerOf, sameDot, typeOf } from "../version/dot.ts";
import { fingerprintOf } from "../version/fingerprint.ts";
import { isLiveVersion, metadataOf, versionsOf } from "../version/record.ts";
import { type SeenContext, hasSeen, seenWith } from "../version/seen-context.ts";
import { isDecodable } from "./decodable.ts";
import {
  type Entry,
  EntryCursor,
  groupByValue,
  latestDotOf,
  stringEntriesOf,
  sumOf,
  withSeen,
  writeEntries,
} from "./entries.ts";
import { BLANK_STATE, type MergeVersion } from "./join.ts";

/** The entries of each value of a string, newest first. Empty for any other version, and for metadata. */
export function stringValuesOf(version: Version): Entry[][] {
  return groupByValue(stringEntriesOf(version));
}

function entriesOf(version: Version): Entry[] {
  const fields: Entry[][] = [];
  for (const cursor = new EntryCursor(version); cursor.next();) fields.push(cursor.entries());
  return fields.flat();
}

/** The values of a version as clients see them, newest first. Equal values are shown once. */
export function siblingsOf(version: Version): Version[] {
  const values = stringValuesOf(version);
  if (version.merge === undefined || values.length < 2) return [version];
  const merge = { ...version.merge, entryTable: EMPTY_BYTES };
  return values
    .map((entries, at) => ({
      ...version,
      dot: latestDotOf(entries),
      value: at === 0 ? version.value : (sumOf(entries) ?? EMPTY_BYTES),
      merge,
    }))
    .filter(({ value }, at, all) => all.findIndex((other) => bytesEqual(other.value, value)) === at);
}

/**
 * The versions of a whole record, newest first, for `explain`. If a string has siblings, each of its values
 * is listed as a version of its own, with the dot that readers see.
 */
export function explainedVersions(record: Bytes | null): Version[] {
  const versions = versionsOf(isDecodable(record) || record === null ? record : metadataOf(record));
  const values = versions.flatMap(stringValuesOf);
  if (values.length < 2 || !values.flat().some(({ hasContext }) => hasContext)) return versions.toReversed();
  return versions
    .flatMap((version) => {
      const dots = stringValuesOf(version).map(latestDotOf);
      const { kind, expiryMs } = version;
      return dots.length === 0 ? [version] : dots.map((dot) => ({ dot, kind, expiryMs, value: EMPTY_BYTES }));
    })
    .filter(({ dot }, at, all) => all.findLastIndex((other) => sameDot(other.dot, dot)) === at)
    .sort((a, b) => compareStamps(b.dot, a.dot));
}

/** The latest of the writes that make up a value, unlike a TTL update or a removal. Null for metadata. */
export function latestWriteOf(version: Version): Dot | null {
  const entries = version.kind === "value" && version.merge?.entryTable.length ? entriesOf(version) : [];
  return entries.length === 0 ? null : latestDotOf(entries);
}

/** The writes that a version includes, as a causal context. */
export function vectorOf(version: Version | null): Bytes {
  return contextOfDots(version?.merge?.seen ?? []);
}

function contextOfDots(dots: readonly Dot[]): Bytes {
  return dots.reduce((all, { member, start, clock }) => contextWith(all, member, start, clock), EMPTY_BYTES);
}

/** The context of a client that has read all values of `version` at `nowMs`. */
export function seenOfJoin(version: Version, nowMs: number): SeenContext {
  const fingerprint = fingerprintOf(isLiveVersion(version, nowMs) ? siblingsOf(version) : [], 0);
  return { vectorEntries: vectorOf(version), dots: EMPTY_BYTES, isDeleted: false, fingerprint };
}

/** The context of a client that knows only `context` and its own write, whose value is null for a delete. */
export function seenOfWriter(context: SeenContext, dot: Dot, after: LiveValue | null): SeenContext {
  const merge = { ...BLANK_STATE, changed: dot.clock };
  const fingerprint = fingerprintOf(after === null ? [] : [{ ...after, dot, kind: "value", merge }], 0);
  return { ...seenWith(context, { dot, kind: "value" }), fingerprint };
}

/** The dot under `merge` of a write from before a change of policy. It is the only dot of its actor. */
export function convertedDot(dot: Dot): Dot {
  return { member: issuerOf(dot), start: dot.clock, clock: dot.clock };
}

/**
 * Completes a context that names its values only by their fingerprint, as those of 1.0.0-rc.2 do. Returns
 * null if the `live` version has changed since, because it is then unknown which of its values the client has
 * seen.
 */
export function withVector(context: SeenContext, live: Version | null): SeenContext | null {
  const { fingerprint, vectorEntries, dots } = context;
  if (live === null || fingerprint === undefined || vectorEntries.length + dots.length > 0) return context;
  const isCurrent = bytesEqual(fingerprint, fingerprintOf(siblingsOf(live), 0));
  return isCurrent ? { ...context, vectorEntries: vectorOf(live) } : null;
}

/** Translates a client's context into the actors of `merge`, because it may predate a change of policy. */
export function asMergeContext(context: SeenContext): SeenContext {
  if (context.fingerprint === undefined) {
    const vectorEntries = contextOfDots(contextDots(context.dots).map(convertedDot));
    return { vectorEntries, dots: EMPTY_BYTES, isDeleted: false };
  }
  // Only a forged token names a shared actor, which no valid version could store.
  return { ...context, vectorEntries: entriesWhere(context.vectorEntries, (id) => id !== SHARED_MEMBER) };
}

function isUnseen(entries: readonly Entry[], context: SeenContext): boolean {
  return entries.some(({ dot, last }) => !hasSeen(context, { ...dot, clock: last }));
}

/** Whether `live` is a collection with writes that `context` has not seen. Only strings can be siblings. */
export function isUnseenCollection(live: Version, context: SeenContext): boolean {
  return typeOf(live) !== "string" && isUnseen(entriesOf(live), context);
}

export interface ContextWrite {
  readonly dot: Dot;
  readonly nowMs: number;
  readonly context: SeenContext;
  /** The string to write; null for a delete. */
  readonly after: LiveValue | null;
}

/**
 * Returns the successor of `before` without the values that the context has seen. Unlike `SET` and `DEL`, the
 * write does not reset the key. It adopts the context instead, so that the join also removes the values that
 * the client has read in another region and that have not arrived here.
 */
export function versionWithContext(before: Version | null, write: ContextWrite): MergeVersion {
  const { dot, nowMs, context, after } = write;
  const old = before?.merge ?? BLANK_STATE;
  const live = before !== null && isLiveVersion(before, nowMs) ? before : null;
  const kept = (live === null ? [] : stringValuesOf(live)).filter((entries) => isUnseen(entries, context));
  const own =
    after === null ? [] : [{ dot, isShare: false, hasContext: true, last: dot.clock, value: after.value }];
  const entries = [...own, ...kept.flat()];
  const state = {
    seen: [...contextDots(context.vectorEntries), dot].reduce(withSeen, old.seen),
    reset: old.reset,
    changed: after === null && live === null ? old.changed : dot.clock,
    createdMs: after !== null && kept.length === 0 ? nowMs : Math.min(old.createdMs, nowMs),
  };
  if (entries.length === 0)
    return { dot, kind: "tombstone", expiryMs: 0, value: EMPTY_BYTES, merge: { ...BLANK_STATE, ...state } };
  const table = new ByteWriter();
  writeEntries(table, entries, state.seen);
  // Siblings share one expiry, and the write must not shorten that of the values that it has not seen.
  const expiries = [after, kept.length > 0 ? live : null].flatMap((each) => each?.expiryMs ?? []);
  return {
    dot,
    kind: "value",
    expiryMs: expiries.includes(0) ? 0 : Math.max(...expiries),
    value: after?.value ?? sumOf(kept[0] ?? []) ?? EMPTY_BYTES,
    merge: { ...state, expirySet: after === null ? old.expirySet : dot, entryTable: table.view() },
  };
}
