/**
 * A record is a replica's stored state for one key: a set of versions, and a causal context that covers their
 * dots and the dots of all versions that they superseded. Records stay encoded as bytes (see
 * `record-layout.ts`); this file builds, validates and reads them. Null stands for the empty record, which
 * has no version and no version vector entry.
 */
import { assert } from "../../base/assert.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { transientBytes } from "../../base/transient-bytes.ts";
import { SHARED_MEMBER } from "../../model/member.ts";
import { vectorEntryForActorOf, covers, contextMaxClock, isContext, actorIndexOf } from "./causal-context.ts";
import {
  type Dot,
  type MergeState,
  type Stamp,
  type Version,
  compareStamps,
  isGlobalVersion,
  sameDot,
  sharedDot,
  stampOf,
} from "./dot.ts";
import {
  HAS_BASE,
  HAS_MERGE,
  HAS_TTL_ORIGIN,
  MERGE_BYTES,
  MERGE_ACTOR_BYTES,
  TTL_ORIGIN_BYTES,
  extensionBytes,
  extensionLength,
  versionFlags,
  writeU32,
  writeU64,
  ENTRY_BYTES,
  FIXED_BYTES,
  RECORD_FORMAT,
  STORED_KINDS,
  type StoredKind,
  VERSION_BYTES,
  contextCount,
  contextTable,
  hasValidCrc,
  metadataLength,
  readU32,
  readU64,
  recordLength,
  sealRecord,
  versionAt,
  versionClock,
  versionCount,
  versionExpiryMs,
  versionIsTombstone,
  versionActorIndex,
  versionSeenExpiryMs,
  versionValueLength,
  writeFixed,
  writeVersion,
} from "./record-layout.ts";

/** Returns a view of everything in the record except its values. `record` may be metadata-only already. */
export function metadataOf(record: Bytes): Bytes {
  return record.subarray(0, metadataLength(record));
}

/** Whether `record` is only the metadata, with its values left out. */
export function isMetadataOnly(record: Bytes): boolean {
  return record.length < recordLength(record);
}

/** Whether a record (or its metadata) has versions of a `merge` namespace. */
export function isMergeRecord(record: Bytes): boolean {
  return extensionLength(record) > 0 && versionFlags(record, versionAt(record, 0)) === HAS_MERGE;
}

/**
 * Whether `context` covers a plain write that is ordered after this conditional write: a dot of the deciding
 * region's shared actor above its base. The conditional write had not seen that write, so the plain write
 * replaces it (design/conditional-writes.md#ordering-with-plain-writes).
 */
export function isOvertaken({ base }: Version, context: Bytes): boolean {
  const vectorEntry =
    base === undefined ? null : vectorEntryForActorOf(context, sharedDot(base.region, 0, 0));
  return base !== undefined && vectorEntry !== null && compareStamps(stampOf(vectorEntry), base) > 0;
}

/**
 * Encodes the canonical record of a context and versions; the context must cover every version's dot.
 * Conditional writes that the context overtakes (`isOvertaken`) are dropped here, so that every caller that
 * joins contexts applies that rule.
 */
export function encodeRecord(context: Bytes, versions: readonly Version[]): Bytes {
  const sorted = versions.filter((version) => !isOvertaken(version, context)).sort(compareVersions);
  const extension = sorted.reduce(
    (sum, version) => sum + extensionBytes(flagsOf(version), version.merge?.seen.length),
    0,
  );
  let at = FIXED_BYTES + context.length;
  let extensionAt = at + sorted.length * VERSION_BYTES;
  let valueAt = extensionAt + extension;
  const record = transientBytes(
    sorted.reduce((sum, version) => sum + version.value.length + entryTableOf(version).length, valueAt),
  );
  writeFixed(record, context.length / ENTRY_BYTES, sorted.length, extension);
  record.set(context, FIXED_BYTES);
  for (const version of sorted) {
    const { dot, expiryMs, value, seenExpiryMs = 0 } = version;
    assert(covers(context, dot), "a record's context must cover its own dots");
    const actor = actorIndexOf(context, dot.member, dot.start);
    assert(
      readU64(context, actor * ENTRY_BYTES + 4) === dot.start,
      "a shared actor must keep only its highest dot",
    );
    const flags = flagsOf(version);
    const table = entryTableOf(version);
    const length = value.length + table.length;
    writeVersion(record, at, actor, storedKindOf(version), flags, dot.clock, expiryMs, length, seenExpiryMs);
    writeExtension(record, extensionAt, flags, version);
    record.set(value, valueAt);
    if (table.length > 0) record.set(table, valueAt + value.length);
    at += VERSION_BYTES;
    extensionAt += extensionBytes(flags, version.merge?.seen.length);
    valueAt += length;
  }
  sealRecord(record);
  return record;
}

function entryTableOf({ kind, merge }: Version): Bytes {
  return merge === undefined || kind === "tombstone" ? EMPTY_BYTES : merge.entryTable;
}

export function storedKindOf({ kind, type }: Pick<Version, "kind" | "type">): StoredKind {
  return kind === "tombstone" ? kind : (type ?? "string");
}

/** A TTL origin that only repeats the dot gets no flag, to keep the encoding canonical. */
function flagsOf({ dot, ttlOrigin, base, merge }: Version): number {
  if (merge !== undefined) return HAS_MERGE;
  const hasTtlOrigin =
    ttlOrigin !== undefined &&
    (ttlOrigin.ttlUpdate.clock !== 0 || compareStamps(ttlOrigin.setBy, stampOf(dot)) !== 0);
  return (hasTtlOrigin ? HAS_TTL_ORIGIN : 0) | (base === undefined ? 0 : HAS_BASE);
}

function writeExtension(record: Bytes, at: number, flags: number, version: Version): void {
  const { ttlOrigin, base, merge } = version;
  if (merge !== undefined) writeMergeState(record, at, merge, entryTableOf(version).length);
  if (ttlOrigin !== undefined && (flags & HAS_TTL_ORIGIN) !== 0) {
    writeStamp(record, at, ttlOrigin.setBy);
    writeStamp(record, at + STAMP_BYTES, ttlOrigin.ttlUpdate);
  }
  if (base === undefined) return;
  const baseAt = at + extensionBytes(flags & HAS_TTL_ORIGIN);
  writeStamp(record, baseAt, base);
  writeU32(record, baseAt + STAMP_BYTES, base.region);
}

function writeMergeState(record: Bytes, at: number, state: MergeState, tableBytes: number): void {
  writeU32(record, at, state.seen.length);
  writeU32(record, at + 4, tableBytes);
  writeU64(record, at + 8, state.createdMs);
  writeU64(record, at + 16, state.changed);
  writeStamp(record, at + 24, state.reset);
  writeStamp(record, at + 36, state.expirySet);
  let actorAt = at + MERGE_BYTES;
  for (const { member, start, clock } of state.seen) {
    writeU64(record, actorAt, member);
    writeU64(record, actorAt + 8, start);
    writeU64(record, actorAt + 16, clock);
    actorAt += MERGE_ACTOR_BYTES;
  }
}

/** `stored` is the value followed by its entry table, or empty for metadata-only records. */
function readMergeState(record: Bytes, at: number, stored: Bytes): MergeState {
  const seen: Dot[] = [];
  const end = at + extensionBytes(HAS_MERGE, readU32(record, at));
  for (let actor = at + MERGE_BYTES; actor < end; actor += MERGE_ACTOR_BYTES)
    seen.push({
      member: readU64(record, actor),
      start: readU64(record, actor + 8),
      clock: readU64(record, actor + 16),
    });
  return {
    seen,
    reset: readStamp(record, at + 24),
    expirySet: readStamp(record, at + 36),
    createdMs: readU64(record, at + 8),
    changed: readU64(record, at + 16),
    entryTable: stored.length === 0 ? EMPTY_BYTES : stored.subarray(stored.length - readU32(record, at + 4)),
  };
}

/** The length of the extension that begins at `extensionAt` and belongs to the version at offset `at`. */
function extensionBytesAt(record: Bytes, at: number, extensionAt: number): number {
  const flags = versionFlags(record, at);
  return extensionBytes(flags, flags === HAS_MERGE ? readU32(record, extensionAt) : 0);
}

const STAMP_BYTES = TTL_ORIGIN_BYTES / 2;

function writeStamp(record: Bytes, at: number, { clock, member }: Stamp): void {
  writeU64(record, at, clock);
  writeU32(record, at + 8, member);
}

function readStamp(record: Bytes, at: number): Stamp {
  return { clock: readU64(record, at), member: readU32(record, at + 8) };
}

/** Oldest first; dots are unique, so the order is total. */
function compareVersions(a: Version, b: Version): number {
  return a.dot.clock - b.dot.clock || a.dot.member - b.dot.member || a.dot.start - b.dot.start;
}

/** Encodes a record with a single version. This is the fast path for overwrites. */
export function encodeSingle(
  context: Bytes,
  member: number,
  start: number,
  clock: number,
  kind: StoredKind,
  expiryMs: number,
  value: Bytes,
  seenExpiryMs = 0,
): Bytes {
  const actor = actorIndexOf(context, member, start);
  assert(actor >= 0, "the context must contain the actor of the new dot");
  const at = FIXED_BYTES + context.length;
  const record = transientBytes(at + VERSION_BYTES + value.length);
  writeFixed(record, context.length / ENTRY_BYTES, 1);
  record.set(context, FIXED_BYTES);
  writeVersion(record, at, actor, kind, 0, clock, expiryMs, value.length, seenExpiryMs);
  record.set(value, at + VERSION_BYTES);
  sealRecord(record);
  return record;
}

/** Whether `bytes` are a whole record in canonical form, with a correct CRC. */
export function isRecord(bytes: Bytes): boolean {
  return isCanonicalMetadata(bytes) && bytes.length === recordLength(bytes) && hasValidCrc(bytes);
}

/** Whether untrusted `bytes` are canonical metadata. The CRC covers the values, so it is not checked. */
export function isRecordMetadata(bytes: Bytes): boolean {
  return isCanonicalMetadata(bytes) && bytes.length === metadataLength(bytes);
}

function isCanonicalMetadata(bytes: Bytes): boolean {
  if (bytes.length < FIXED_BYTES || bytes[0] !== RECORD_FORMAT || bytes[1] !== 0) return false;
  if (bytes.length < metadataLength(bytes)) return false;
  const context = contextTable(bytes);
  if (!isContext(context)) return false;
  const entries = contextCount(bytes);
  const versions = versionCount(bytes);
  const isMerge = isMergeRecord(bytes);
  let length = metadataLength(bytes);
  let extension = 0;
  let previous = -1;
  let previousActor = -1;
  for (let i = 0; i < versions; i++) {
    const at = versionAt(bytes, i);
    const actor = versionActorIndex(bytes, at);
    const clock = versionClock(bytes, at);
    const flags = versionFlags(bytes, at);
    if (actor >= entries || (bytes[at + 2] ?? 0) >= STORED_KINDS.length) return false;
    if (isMerge ? flags !== HAS_MERGE : flags > (HAS_TTL_ORIGIN | HAS_BASE)) return false;
    const extensionAt = versionAt(bytes, versions) + extension;
    if (isMerge && readU32(bytes, extensionAt + 4) > versionValueLength(bytes, at)) return false;
    const entry = actor * ENTRY_BYTES;
    const covered = readU64(context, entry + 12);
    const lowest = readU32(context, entry) === SHARED_MEMBER ? covered : readU64(context, entry + 4);
    if (clock > covered || clock < lowest) return false;
    extension += extensionBytesAt(bytes, at, extensionAt);
    if (!Number.isSafeInteger(Math.max(versionExpiryMs(bytes, at), versionSeenExpiryMs(bytes, at))))
      return false;
    if (clock < previous || (clock === previous && actor <= previousActor)) return false;
    previous = clock;
    previousActor = actor;
    length += versionValueLength(bytes, at);
  }
  if (length !== recordLength(bytes) || extension !== extensionLength(bytes)) return false;
  return (
    extension === 0 || versionsOf(metadataOf(bytes)).every((version) => hasValidExtension(version, context))
  );
}

function hasValidExtension(version: Version, context: Bytes): boolean {
  const { dot, ttlOrigin, base, merge } = version;
  if (merge !== undefined)
    return (
      Math.max(merge.changed, merge.reset.clock, merge.expirySet.clock) <= dot.clock &&
      Number.isSafeInteger(merge.createdMs) &&
      merge.seen.every(({ start, clock }) => start <= clock && clock <= dot.clock)
    );
  if (base !== undefined && (base.clock > dot.clock || isOvertaken(version, context))) return false;
  if (ttlOrigin === undefined) return true;
  const isSafe = ttlOrigin.setBy.clock <= dot.clock && Number.isSafeInteger(ttlOrigin.ttlUpdate.clock);
  return isSafe && (flagsOf(version) & HAS_TTL_ORIGIN) !== 0;
}

/** The highest clock in a record's version vector and TTL updates; 0 for the empty record. */
export function latestClock(record: Bytes | null): number {
  if (record === null) return 0;
  const covered = contextMaxClock(contextTable(record));
  if (extensionLength(record) === 0 || isMergeRecord(record)) return covered;
  return versionsOf(record).reduce(
    (max, { ttlOrigin }) => Math.max(max, ttlOrigin?.ttlUpdate.clock ?? 0),
    covered,
  );
}

/** A record's versions, oldest first. Their values are views, and are empty if it is metadata-only. */
export function versionsOf(record: Bytes | null): Version[] {
  const versions: Version[] = [];
  if (record === null) return versions;
  const count = versionCount(record);
  const metadataOnly = isMetadataOnly(record);
  let extensionAt = versionAt(record, count);
  let valueAt = metadataLength(record);
  for (let i = 0; i < count; i++) {
    const at = versionAt(record, i);
    const end = valueAt + versionValueLength(record, at);
    versions.push(
      versionHere(record, at, extensionAt, metadataOnly ? EMPTY_BYTES : record.subarray(valueAt, end)),
    );
    extensionAt += extensionBytesAt(record, at, extensionAt);
    valueAt = end;
  }
  return versions;
}

export function dotAt(record: Bytes, at: number): Dot {
  const entry = FIXED_BYTES + versionActorIndex(record, at) * ENTRY_BYTES;
  return {
    member: readU32(record, entry),
    start: readU64(record, entry + 4),
    clock: versionClock(record, at),
  };
}

/** The byte offset of the descriptor of the version with this dot; -1 if there is no such version. */
export function offsetOfDot(record: Bytes, dot: Dot): number {
  for (let i = versionCount(record) - 1; i >= 0; i--) {
    const at = versionAt(record, i);
    if (versionClock(record, at) === dot.clock && sameDot(dotAt(record, at), dot)) return at;
  }
  return -1;
}

export function hasDot(record: Bytes, dot: Dot): boolean {
  return offsetOfDot(record, dot) >= 0;
}

function versionHere(record: Bytes, at: number, extensionAt: number, value: Bytes): Version {
  const version: { -readonly [Field in keyof Version]: Version[Field] } = {
    dot: dotAt(record, at),
    kind: versionIsTombstone(record, at) ? "tombstone" : "value",
    expiryMs: versionExpiryMs(record, at),
    value,
  };
  const stored = STORED_KINDS[record[at + 2] ?? 0];
  if (stored !== "string" && stored !== "tombstone") version.type = stored;
  const seenExpiryMs = versionSeenExpiryMs(record, at);
  if (seenExpiryMs > 0) version.seenExpiryMs = seenExpiryMs;
  const flags = versionFlags(record, at);
  if (flags === HAS_MERGE) {
    version.merge = readMergeState(record, extensionAt, value);
    if (value.length > 0) version.value = value.subarray(0, value.length - version.merge.entryTable.length);
  }
  if ((flags & HAS_TTL_ORIGIN) !== 0)
    version.ttlOrigin = {
      setBy: readStamp(record, extensionAt),
      ttlUpdate: readStamp(record, extensionAt + STAMP_BYTES),
    };
  if ((flags & HAS_BASE) !== 0) {
    const baseAt = extensionAt + extensionBytes(flags & HAS_TTL_ORIGIN);
    const { clock, member } = readStamp(record, baseAt);
    version.base = { clock, member, region: readU32(record, baseAt + STAMP_BYTES) };
  }
  return version;
}

function isLive(record: Bytes, at: number, nowMs: number): boolean {
  if (versionIsTombstone(record, at)) return false;
  const expiryMs = versionExpiryMs(record, at);
  return expiryMs === 0 || expiryMs > nowMs;
}

export function isLiveVersion({ kind, expiryMs }: Version, nowMs: number): boolean {
  return kind === "value" && (expiryMs === 0 || expiryMs > nowMs);
}

/** Whether any version is a value that has not expired at `nowMs`. Needs only the metadata. */
export function hasLive(record: Bytes | null, nowMs: number): boolean {
  if (record === null) return false;
  const count = versionCount(record);
  for (let i = 0; i < count; i++) if (isLive(record, versionAt(record, i), nowMs)) return true;
  return false;
}

/** When the record's last value expires, in ms: 0 if it has none, `Infinity` if one never expires. */
export function lastExpiryMs(record: Bytes): number {
  let untilMs = 0;
  for (let i = versionCount(record) - 1; i >= 0; i--) {
    const at = versionAt(record, i);
    if (!versionIsTombstone(record, at)) untilMs = Math.max(untilMs, versionExpiryMs(record, at) || Infinity);
  }
  return untilMs;
}

/** Whether a value that is live at `fromMs` has expired at `toMs`. Needs only the metadata. */
export function expiresWithin(record: Bytes | null, fromMs: number, toMs: number): boolean {
  if (record === null) return false;
  const count = versionCount(record);
  for (let i = 0; i < count; i++) {
    const at = versionAt(record, i);
    if (isLive(record, at, fromMs) && !isLive(record, at, toMs)) return true;
  }
  return false;
}

/** The newest version by dot that is live at `nowMs`, or null. A global value hides newer plain ones. */
export function newestLive(record: Bytes | null, nowMs: number): Version | null {
  if (record === null) return null;
  if (isMergeRecord(record) || (versionCount(record) > 1 && extensionLength(record) > 0)) {
    const live = versionsOf(record).filter((each) => isLiveVersion(each, nowMs));
    return live.findLast(isGlobalVersion) ?? live.at(-1) ?? null;
  }
  const metadataOnly = isMetadataOnly(record);
  let end = record.length;
  let extensionAt = metadataLength(record);
  for (let i = versionCount(record) - 1; i >= 0; i--) {
    const at = versionAt(record, i);
    const start = end - versionValueLength(record, at);
    extensionAt -= extensionBytes(versionFlags(record, at));
    if (isLive(record, at, nowMs))
      return versionHere(record, at, extensionAt, metadataOnly ? EMPTY_BYTES : record.subarray(start, end));
    end = start;
  }
  return null;
}

/** The context table of a record; empty for the empty record. */
export function contextOf(record: Bytes | null): Bytes {
  return record === null ? EMPTY_BYTES : contextTable(record);
}
