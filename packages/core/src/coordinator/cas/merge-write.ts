/**
 * Builds the records that a proposer writes in a `merge` namespace (design/regions.md#active-active).
 *
 * The writes of a key in one region form a chain, and their dots share one actor. The actor ID is part of the
 * value that the region's acceptors agree on (`Outcomes.actor`), which never leaves the region. So a region
 * that is new, was wiped, or has regained the namespace automatically starts a new actor, and members that
 * restart or are replaced continue the old one.
 */
import { type Bytes, bytesEqual } from "../../base/bytes.ts";
import { type MergeWrite, nextVersion } from "../../algorithms/merge/effects.ts";
import { withSeen } from "../../algorithms/merge/entries.ts";
import { join } from "../../algorithms/merge/join.ts";
import {
  asMergeContext,
  isUnseenCollection,
  seenOfWriter,
  siblingsOf,
  stringValuesOf,
  vectorOf,
  versionWithContext,
  withVector,
} from "../../algorithms/merge/siblings.ts";
import type { LiveValue } from "../../ports/programs.ts";
import type { MemberId } from "../../model/member.ts";
import type { Outcomes } from "../../algorithms/paxos/outcomes.ts";
import { coveredClockOf, contextWith } from "../../algorithms/version/causal-context.ts";
import type { Dot, Version } from "../../algorithms/version/dot.ts";
import {
  contextOf,
  encodeRecord,
  isLiveVersion,
  latestClock,
  versionsOf,
} from "../../algorithms/version/record.ts";
import { type SeenContext, hasSeen, isPlausible, knowsSeen } from "../../algorithms/version/seen-context.ts";
import { withSeenExpiry } from "../../algorithms/version/ttl.ts";
import type { Refusal } from "../operation/request-checks.ts";
import { BuiltWrite, severalLive } from "../write/build-record.ts";

export interface MergeRules {
  /** The proposer. */
  readonly self: MemberId;
  /** The time used to judge expiry, in ms since 1970. */
  readonly nowMs: number;
  /** An actor that began at or before this clock must not be continued (`actor-floor.ts`). */
  readonly actorFloor: number;
  /** Issues a timestamp above `floor`. Returns 0 if none is available right now. */
  readonly issue: (floor: number) => number;
}

/** Holds the region's actor ID, which changes when a new actor is started. */
export type ActorHolder = Pick<Outcomes, "actor">;

/** The clock of the latest write of the region's actor that `record` includes; 0 if there is none. */
export function actorClockIn(record: Bytes | null, { actor }: ActorHolder): number {
  return actor === null ? 0 : coveredClockOf(contextOf(record), actor.member, actor.start);
}

/**
 * Builds a write on top of `record`, which must have no siblings left to join. `before` is the record's
 * version (`asMergeVersion`). Returns null if no timestamp could be issued.
 */
export function writeEffects(
  record: Bytes | null,
  before: Version | null,
  { after, effects, isChange }: Omit<MergeWrite, "dot" | "nowMs">,
  rules: MergeRules,
  holder: ActorHolder,
): BuiltWrite | null {
  const dot = nextDot(record, rules, holder);
  if (dot === null) return null;
  const { nowMs } = rules;
  const version = nextVersion(before, { dot, nowMs, after, effects, isChange });
  const replacesAll = after === null || effects.isCreated;
  return writtenOver(
    record,
    version,
    overwrittenSiblings(record, before, replacesAll ? null : version, nowMs),
    nowMs,
  );
}

/**
 * The live siblings that a write without a context replaces, for the conflict ledger. `edited` is the new
 * version if the write only modifies the newest value. It is null if the write replaces all values.
 */
function overwrittenSiblings(
  record: Bytes | null,
  before: Version | null,
  edited: Version | null,
  nowMs: number,
): Version[] {
  if (before === null || !isLiveVersion(before, nowMs)) return [];
  const siblings = siblingsOf(before);
  if (siblings.length < 2) return unconvertedSiblings(record, before, nowMs);
  if (edited === null) return siblings;
  const kept = siblingsOf(edited);
  return siblings.slice(1).filter(({ value }) => !kept.some((each) => bytesEqual(each.value, value)));
}

/**
 * The siblings of a key that was written before its namespace changed to `merge`, if one of them is a
 * collection. `asMergeVersion` keeps only the newest of those, so the conflict ledger must get them.
 */
function unconvertedSiblings(record: Bytes | null, before: Version | null, nowMs: number): Version[] {
  return before !== null && stringValuesOf(before).length > 1 ? [] : severalLive(record, nowMs);
}

const UNKNOWN_VERSION: Refusal = {
  code: "CONFLICT",
  text: "the context token refers to a version of the key that has not reached this region; nothing was written; read the key again",
};
const COLLECTION_CHANGED: Refusal = {
  code: "CONFLICT",
  text: "the key holds a collection that has changed since the context was read, and under the merge policy only strings can be siblings; nothing was written; read the key again",
};
const COLLECTION_WITH_CONTEXT: Refusal = {
  code: "UNSUPPORTED",
  text: "under the merge policy only a string can be written with a context; nothing was written; change the collection with its own commands, such as HSET, or write it with IFCONTEXT",
};

/** Like `writeEffects`, for a put of `after` or a delete that replaces only what `token` has seen. */
export function writeWithToken(
  record: Bytes | null,
  before: Version | null,
  { token, after }: { readonly token: SeenContext; readonly after: LiveValue | null },
  rules: MergeRules,
  holder: ActorHolder,
): BuiltWrite | Refusal | null {
  const { nowMs } = rules;
  if (after !== null && after.type !== "string") return COLLECTION_WITH_CONTEXT;
  const live = before !== null && isLiveVersion(before, nowMs) ? before : null;
  const context = withVector(asMergeContext(token), live);
  if (context === null) return { code: "CONFLICT", text: "" };
  if (live !== null && isUnseenCollection(live, context)) return COLLECTION_CHANGED;
  const dot = nextDot(record, rules, holder);
  if (dot === null) return null;
  const known = vectorOf(before);
  if (!knowsSeen(known, context) || !isPlausible(known, context, dot.clock - 1)) return UNKNOWN_VERSION;
  const version = versionWithContext(before, { dot, nowMs, context, after });
  const overwritten = unconvertedSiblings(record, before, nowMs).filter((each) => !hasSeen(token, each.dot));
  // The receipt must not cover the siblings that remain, because the writer has not seen them.
  const hasOthers = stringValuesOf(version).length > (after === null ? 0 : 1);
  return writtenOver(
    record,
    version,
    overwritten,
    nowMs,
    hasOthers ? seenOfWriter(context, dot, after) : null,
  );
}

/** Replaces the siblings of `record` by their join. Returns null if no timestamp could be issued. */
export function writeJoin(record: Bytes | null, rules: MergeRules, holder: ActorHolder): BuiltWrite | null {
  const dot = nextDot(record, rules, holder);
  if (dot === null) return null;
  const { version, losers } = join(versionsOf(record), rules.nowMs);
  const merge = { ...version.merge, seen: withSeen(version.merge.seen, dot) };
  return writtenOver(record, { ...version, dot, merge }, losers, rules.nowMs);
}

function nextDot(
  record: Bytes | null,
  { self, actorFloor, issue }: MergeRules,
  holder: ActorHolder,
): Dot | null {
  const clock = issue(Math.max(latestClock(record), actorFloor, holder.actor?.start ?? 0));
  if (clock === 0) return null;
  // A member never issues a clock twice, so no other region can choose the same actor ID.
  if (holder.actor === null || holder.actor.start <= actorFloor)
    holder.actor = { member: self, start: clock };
  return { member: holder.actor.member, start: holder.actor.start, clock };
}

function writtenOver(
  record: Bytes | null,
  write: Version,
  losers: readonly Version[],
  nowMs: number,
  seen: SeenContext | null = null,
): BuiltWrite {
  const version = withSeenExpiry(write, record, nowMs);
  const { member, start, clock } = version.dot;
  const context = contextWith(contextOf(record), member, start, clock);
  return new BuiltWrite(version, encodeRecord(context, [version]), seen, losers);
}
