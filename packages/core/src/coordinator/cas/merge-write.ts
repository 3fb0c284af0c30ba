/**
 * Builds the records that a proposer writes in a `merge` namespace (design/regions.md#active-active).
 *
 * The writes of a key in one region form a chain, and their dots share one actor. The actor ID is part of the value that the region's
 * acceptors agree on (`Outcomes.actor`), which never leaves the region. So a region that is new, was wiped, or has regained the
 * namespace automatically starts a new actor, and members that restart or are replaced continue the old one.
 */
import type { Bytes } from "../../base/bytes.ts";
import { type MergeWrite, nextVersion, asMergeVersion } from "../../algorithms/merge/effects.ts";
import { withSeen } from "../../algorithms/merge/entries.ts";
import { join } from "../../algorithms/merge/join.ts";
import type { MemberId } from "../../model/member.ts";
import type { Outcomes } from "../../algorithms/paxos/outcomes.ts";
import { coveredClockOf, contextWith } from "../../algorithms/version/causal-context.ts";
import type { Dot, Version } from "../../algorithms/version/dot.ts";
import { contextOf, encodeRecord, latestClock, versionsOf } from "../../algorithms/version/record.ts";
import { seenOfJoin } from "../../algorithms/version/seen-context.ts";
import { withSeenExpiry } from "../../algorithms/version/ttl.ts";
import { BuiltWrite, severalLive } from "../write/build-record.ts";

export interface MergeRules {
  /** The proposer. */
  readonly self: MemberId;
  /** The time used to judge expiry, in ms since 1970. */
  readonly nowMs: number;
  /** An actor that began at or before this clock must not be continued (`repair/antientropy/actor-floor.ts`). */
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
 * Writes over `record`, building on its `live` version if it has one. Only a record from before a change of policy can have siblings
 * here. Returns null if no timestamp could be issued.
 */
export function writeEffects(
  record: Bytes | null,
  live: Version | null,
  { after, effects, isChange }: Omit<MergeWrite, "dot" | "nowMs">,
  rules: MergeRules,
  holder: ActorHolder,
): BuiltWrite | null {
  const dot = nextDot(record, rules, holder);
  if (dot === null) return null;
  const { nowMs } = rules;
  const before = asMergeVersion(live ?? versionsOf(record).at(-1) ?? null);
  const version = nextVersion(before, { dot, nowMs, after, effects, isChange });
  return writtenOver(record, version, severalLive(record, nowMs), nowMs);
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
): BuiltWrite {
  const version = withSeenExpiry(write, record, nowMs);
  const { member, start, clock } = version.dot;
  const context = contextWith(contextOf(record), member, start, clock);
  // Few writes ask for a receipt, so `receiptFor` computes the fingerprint of the value.
  return new BuiltWrite(version, encodeRecord(context, [version]), seenOfJoin(null), losers);
}
