/**
 * The versions of a key that a client has seen, as carried by its token: a version vector (causal context),
 * and single dots. Single dots are needed because a version vector entry covers all of an actor's dots up to
 * a clock, while a client that wrote concurrently with a sibling of the same actor has seen its own dot but
 * not that sibling. (Dotted version vectors make the same distinction.)
 */
import { type Bytes } from "../../base/bytes.ts";
import {
  coveredClockOf,
  contextBeyond,
  contextDots,
  contextMaxClock,
  contextUnion,
  entriesWhere,
  isValidDot,
} from "./causal-context.ts";
import { type Dot, type Version, sameDot } from "./dot.ts";
import { contextOf, isLiveVersion, versionsOf } from "./record.ts";
import { ENTRY_BYTES, readU32, readU64, writeEntry } from "./record-layout.ts";

/** Maximum number of actors that a key's context may grow to through entries that only a client has. */
const UNCONFIRMED_ACTORS_MAX = 32;

export interface SeenContext {
  readonly vectorEntries: Bytes;
  /** Dots of the values that the client saw (member u32, start u64, clock u64), by clock, member, start. */
  readonly dots: Bytes;
  /** Whether `dots` holds only the dot of the client's own delete, so that the client saw no value. */
  readonly isDeleted: boolean;
  /** Under `merge`, identifies the values that the client saw, for conditions and entity tags. */
  readonly fingerprint?: Bytes;
}

/** The context of a client that reads a record or its metadata at `nowMs`. At 0, nothing has expired. */
export function seenOf(record: Bytes | null, nowMs = 0): SeenContext {
  return { vectorEntries: contextOf(record), dots: dotTable(liveDots(record, nowMs)), isDeleted: false };
}

function liveDots(record: Bytes | null, nowMs: number): Dot[] {
  return versionsOf(record)
    .filter((version) => isLiveVersion(version, nowMs))
    .map(({ dot }) => dot);
}

/** A client's context after its write with context `seen`: the same version vector, plus the new dot. */
export function seenWith(seen: SeenContext, { dot, kind }: Pick<Version, "dot" | "kind">): SeenContext {
  return { vectorEntries: seen.vectorEntries, dots: dotTable([dot]), isDeleted: kind === "tombstone" };
}

/**
 * Whether the live values are exactly the values that the client saw. Tombstones are ignored, because
 * replicas remove them in time. `shown` has the record's versions that a reader would be shown.
 */
export function isAsSeen(shown: readonly Version[], seen: SeenContext, nowMs: number): boolean {
  const live = shown.filter((version) => isLiveVersion(version, nowMs)).map(({ dot }) => dot);
  const were = seen.isDeleted ? [] : contextDots(seen.dots);
  return live.length === were.length && live.every((dot) => were.some((other) => sameDot(dot, other)));
}

function dotTable(dots: readonly Dot[]): Bytes {
  const table = new Uint8Array(dots.length * ENTRY_BYTES);
  for (const [i, { member, start, clock }] of dots.entries())
    writeEntry(table, i * ENTRY_BYTES, member, start, clock);
  return table;
}

export function hasSeen(seen: SeenContext, { member, start, clock }: Dot): boolean {
  if (coveredClockOf(seen.vectorEntries, member, start) >= clock) return true;
  for (let at = 0; at < seen.dots.length; at += ENTRY_BYTES) {
    if (
      readU64(seen.dots, at + 12) === clock &&
      readU32(seen.dots, at) === member &&
      readU64(seen.dots, at + 4) === start
    ) {
      return true;
    }
  }
  return false;
}

/**
 * Whether every single dot in `seen` is covered by a record's `context` or by the token's own, so that a
 * write built on the record can supersede it. Dots below the clock `purgedBelow` pass too: if unknown, they
 * have been purged.
 */
export function knowsSeen(context: Bytes, seen: SeenContext, purgedBelow = 0): boolean {
  return contextDots(seen.dots).every(
    ({ member, start, clock }) =>
      clock < purgedBelow ||
      coveredClockOf(context, member, start) >= clock ||
      coveredClockOf(seen.vectorEntries, member, start) >= clock,
  );
}

/**
 * Whether the version vector entries of `seen` that a record's `context` does not confirm may be stored.
 * Tokens are not signed, so such entries could be invented. They must not lie ahead of `clock`, or they would
 * remove later writes, and they must not fill the key's context, or it would reject all writers that it does
 * not name yet (design/versions.md#context-tokens).
 */
export function isPlausible(context: Bytes, seen: SeenContext, clock: number): boolean {
  const unconfirmed = contextBeyond(seen.vectorEntries, context);
  const bytesMax = Math.max(context.length, UNCONFIRMED_ACTORS_MAX * ENTRY_BYTES);
  return contextMaxClock(unconfirmed) <= clock && contextUnion(context, unconfirmed).length <= bytesMax;
}

/**
 * Returns `seen` without the version vector entries that a record's `context` does not cover, so that a write
 * cannot supersede versions that its coordinator has not examined. `isChecked` selects the actors.
 */
export function seenWithin(
  seen: SeenContext,
  context: Bytes,
  isChecked: (member: number) => boolean = () => true,
): SeenContext {
  const vectorEntries = entriesWhere(
    seen.vectorEntries,
    (member, start, clock) => !isChecked(member) || coveredClockOf(context, member, start) >= clock,
  );
  return { ...seen, vectorEntries };
}

export function seenMaxClock(seen: SeenContext): number {
  return Math.max(contextMaxClock(seen.vectorEntries), contextMaxClock(seen.dots));
}

/** Validates untrusted bytes as a canonical table of dots: whole entries, well-formed and strictly sorted. */
export function isDotTable(dots: Bytes): boolean {
  if (dots.length % ENTRY_BYTES !== 0) return false;
  let previous: Dot | null = null;
  for (const dot of contextDots(dots)) {
    if (!isValidDot(dot.member, dot.start, dot.clock)) return false;
    if (previous !== null && compareDots(previous, dot) >= 0) return false;
    previous = dot;
  }
  return true;
}

function compareDots(a: Dot, b: Dot): number {
  return a.clock - b.clock || a.member - b.member || a.start - b.start;
}
