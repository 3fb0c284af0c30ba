/**
 * Decides one conditional write or serial read against a record. Each write of a batch gets its own dot, so that the
 * context in its receipt covers no later write.
 */
import { type Bytes, EMPTY_BYTES, bytesEqual } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { latin1Decode } from "../../base/utf8.ts";
import type { Limits } from "../../model/limits.ts";
import { hasEffects, asMergeVersion } from "../../algorithms/merge/effects.ts";
import { CAS_MEMBER, type MemberId } from "../../model/member.ts";
import { type ConflictPolicy, SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import type { Epoch, RegionId } from "../../model/topology.ts";
import type { Ballot } from "../../algorithms/paxos/ballot.ts";
import type { RecordedOutcome } from "../../algorithms/paxos/outcomes.ts";
import type { LiveValue, Programs } from "../../ports/programs.ts";
import { casDot } from "../../algorithms/version/cas-actor.ts";
import { contextDots } from "../../algorithms/version/causal-context.ts";
import { type TokenScope, decodeToken, isTokenOfJoin } from "../../algorithms/version/context-token.ts";
import {
  type ConditionalBase,
  type Dot,
  type Stamp,
  type Version,
  compareStamps,
  stampOf,
  ttlOriginOf,
  typeOf,
} from "../../algorithms/version/dot.ts";
import { fingerprintOf } from "../../algorithms/version/fingerprint.ts";
import { HLC_TICKS } from "../../algorithms/version/hlc.ts";
import { rankedVersions } from "../../algorithms/version/last-writer.ts";
import {
  contextOf,
  isLiveVersion,
  latestClock,
  versionsOf,
  isMergeRecord,
} from "../../algorithms/version/record.ts";
import { updateTtl } from "../../algorithms/version/ttl.ts";
import { isAsSeen, seenOf } from "../../algorithms/version/seen-context.ts";
import type { ForwardedConditional } from "../../wire/conditional.ts";
import { liveVersionOf, shownVersions } from "../read/read-answer.ts";
import { BuiltWrite, writeOver } from "../write/build-record.ts";
import { changeOf, conditionHolds, mergeChangeOf } from "./conditional-change.ts";
import { type MergeRules, type ActorHolder, writeEffects } from "./merge-write.ts";

export interface BatchRules extends MergeRules {
  /** The ballot at which the batch will be proposed; `NO_BALLOT` if the proposer has none yet. */
  readonly ballot: Ballot;
  readonly limits: Limits;
  readonly programs: Programs;
  readonly policy: ConflictPolicy;
  /** See `KeyPlacement.isLww`. */
  readonly isLww: boolean;
  readonly scope: TokenScope;
  /** The time in a member's region minus `nowMs`. */
  readonly regionOffsetMs: (member: MemberId) => number;
  /** Epoch in which the current actor of conditional writes began. The actor is part of their dots (`algorithms/version/cas-actor.ts`). */
  readonly actorEpoch: Epoch;
  /** The outcomes of requests with an ID up to this clock may have been lost. Unlike `actorFloor`, a mere restart does not raise it. */
  readonly outcomesFloor: number;
  /** The deciding region, or `NO_PLAIN_WRITES`. */
  readonly region: RegionId;
  /** Requests with an ID (a hybrid clock value) below this are too old to be decided. */
  readonly oldest: number;
  /** Whether too few acceptors have disk space for a quorum. A write may then only delete or shrink a value, or change its expiry. */
  readonly isDiskFull: boolean;
}

/** The outcome that a request has if the proposal is chosen. */
export interface ConditionalEvaluation extends RecordedOutcome {
  /** The new version and record. Null if the request changes nothing, or another proposer has already decided it. */
  readonly written: BuiltWrite | null;
  /** Estimated CPU time that the result took, in µs. Absent if it is negligible. */
  readonly costUs?: number;
}

/** Bytes of a record that are copied and checksummed in a microsecond, at a low estimate. */
const BYTES_PER_US = 500;

const OUT_OF_SPACE =
  "too few replicas of this key have free disk space; nothing was written; free up space or add capacity";

/**
 * Evaluates `request` against `record`, which must include its values. Returns null if no timestamp could be issued for the write.
 *
 * On a key with siblings, the request runs on the newest one, which is the value that GET returns. A write replaces them all, and
 * `BuiltWrite.overwritten` has them for the conflict ledger. Only a comparison of the value is refused: the clients that send one know
 * about siblings, and can merge them. Under `merge`, the caller has joined the siblings before a write, and `holder` has the actor ID.
 */
export function evaluate(
  record: Bytes | null,
  request: ForwardedConditional,
  rules: BatchRules,
  holder: ActorHolder = { actor: null },
): ConditionalEvaluation | null {
  const { nowMs, policy, isLww } = rules;
  const { condition, change, type } = request;
  const live = liveVersionOf(record, isLww, nowMs);
  const unwritten = {
    code: "OK",
    text: "",
    existed: live !== null,
    isLeftOut: false,
    clock: 0,
    attempt: rules.ballot,
    written: null,
  } as const;
  const refused = (code: OutcomeCode, text = ""): ConditionalEvaluation => ({
    ...unwritten,
    code,
    text,
    bytes: null,
  });
  // No client could resolve the siblings that a rollback leaves in the system namespace, so the newest one counts there.
  const showsSiblings = !isLww && request.namespace !== SYSTEM_NAMESPACE;
  if (showsSiblings && (condition === "value" || condition === "not-value")) {
    const siblings = liveVersions(record, nowMs).length;
    if (siblings > 1)
      return refused(
        "CONFLICT",
        `the key has ${siblings} siblings (concurrent values); to resolve them, read the key with KV.GET and write it with the returned context`,
      );
  }
  if (change === "touch" && type !== undefined && live !== null && typeOf(live) !== type)
    return refused("WRONGTYPE");
  if (!holds(record, request, live, rules))
    return { ...unwritten, code: "CONDITION", bytes: found(record, request, live) };

  if (policy === "merge")
    return evaluateMerge(record, request, live, { ...unwritten, bytes: null }, rules, holder);
  if (change === "touch")
    return touched(record, request.expiryMs, { ...unwritten, bytes: found(record, request, live) }, rules);

  const applied = changeOf(request, live, rules.programs, nowMs);
  const { after, reply, costUs } = applied;
  if (after === "same" || (after === null && live === null))
    return { ...unwritten, bytes: change === "apply" ? reply : found(record, request, live), costUs };
  if (rules.isDiskFull && storesMore(after, live)) return { ...refused("DISKFULL", OUT_OF_SPACE), costUs };
  if (applied.isExpiryOnly === true && after !== null)
    return touched(record, after.expiryMs, { ...unwritten, bytes: reply, costUs }, rules);
  const clock = rules.issue(Math.max(latestClock(record), rules.actorEpoch + rules.actorFloor));
  if (clock === 0) return null;
  // A fingerprint covers the expiry, so the write has read it, and must not undo a TTL update that it has not seen.
  const keepsTtl = applied.keepsTtl || condition === "fingerprint";
  const version = versionOf(
    after,
    keepsTtl ? live : null,
    casDot(clock, rules.actorEpoch, rules.actorFloor),
    baseOf(record, clock, rules),
  );
  const written = writeOver(record, EMPTY_BYTES, version, nowMs);
  if (written === null) return refused("CORRUPT");
  const limitError = written.limitError(rules.limits);
  if (limitError !== null) return { ...refused(limitError.code, limitError.text), costUs };
  const bytes = change === "apply" ? reply : request.want === "before" ? (live?.value ?? null) : null;
  return { ...unwritten, bytes, clock, written, costUs: costUs + written.record.length / BYTES_PER_US };
}

/** Decides a request in a `merge` namespace whose condition holds. Its effects are written even if the value stays as it is. */
function evaluateMerge(
  record: Bytes | null,
  request: ForwardedConditional,
  live: Version | null,
  unwritten: ConditionalEvaluation,
  rules: BatchRules,
  holder: ActorHolder,
): ConditionalEvaluation | null {
  const { change, want } = request;
  const { reply, costUs, ...write } = mergeChangeOf(request, live, rules.programs, rules.nowMs);
  if (!write.isChange && !hasEffects(write.effects))
    return { ...unwritten, bytes: change === "apply" ? reply : found(record, request, live), costUs };
  const written = writeEffects(record, live, write, rules, holder);
  if (written === null) return null;
  const isGrowth =
    storesMore(write.after, live) || storedBytesOf(written.version) > storedBytesOf(asMergeVersion(live));
  if (rules.isDiskFull && isGrowth) return { ...unwritten, code: "DISKFULL", text: OUT_OF_SPACE, costUs };
  // A join may exceed the limits, and it must remain possible to shrink or delete it.
  const limitError = isGrowth ? written.limitError(rules.limits) : null;
  if (limitError !== null) return { ...unwritten, ...limitError, costUs };
  const bytes = change === "apply" ? reply : want === "before" ? (live?.value ?? null) : null;
  const { clock } = written.version.dot;
  return { ...unwritten, bytes, clock, written, costUs: costUs + written.record.length / BYTES_PER_US };
}

/**
 * Decides a change of only the expiry. The result is a TTL update, which keeps the versions and their dots, so that it makes no sibling
 * and undoes no delete in another region. `unchanged` is the result if the expiry is already as requested.
 */
function touched(
  record: Bytes | null,
  expiryMs: number,
  unchanged: ConditionalEvaluation,
  { self, nowMs, issue }: BatchRules,
): ConditionalEvaluation | null {
  const version = liveVersions(record, nowMs).find((each) => each.expiryMs !== expiryMs);
  if (record === null || version === undefined) return unchanged;
  const clock = issue(latestClock(record));
  if (clock === 0) return null;
  const withNewExpiry = updateTtl(record, nowMs, expiryMs, { clock, member: self });
  const written = new BuiltWrite({ ...version, expiryMs }, withNewExpiry, seenOf(withNewExpiry, nowMs));
  return {
    ...unchanged,
    clock,
    written,
    costUs: (unchanged.costUs ?? 0) + withNewExpiry.length / BYTES_PER_US,
  };
}

/** Whether `after` is new content that is no shorter than the `live` value that it replaces. */
function storesMore(after: LiveValue | null, live: Version | null): boolean {
  if (after === null) return false;
  return live === null || (after.value.length >= live.value.length && !bytesEqual(after.value, live.value));
}

/** The size of a value with its entry table, which can grow while the value shrinks. */
function storedBytesOf(version: Version | null): number {
  return (version?.value.length ?? 0) + (version?.merge?.entryTable.length ?? 0);
}

function liveVersions(record: Bytes | null, nowMs: number): Version[] {
  return versionsOf(record).filter((version) => isLiveVersion(version, nowMs));
}

function holds(
  record: Bytes | null,
  request: ForwardedConditional,
  live: Version | null,
  rules: BatchRules,
): boolean {
  if (request.condition === "context") return matchesContext(record, request, live, rules);
  if (request.condition !== "fingerprint") return conditionHolds(request, live);
  return bytesEqual(
    fingerprintOf(shownVersions(record, rules.isLww, rules.nowMs), rules.nowMs),
    request.operand,
  );
}

/** Builds the version of a write. `continued` is the old version if the write keeps its expiry, else null. */
function versionOf(
  after: LiveValue | null,
  continued: Version | null,
  dot: Dot,
  base: ConditionalBase,
): Version {
  if (after === null) return { dot, kind: "tombstone", expiryMs: 0, value: EMPTY_BYTES, base };
  const { type, expiryMs, value } = after;
  // A write that keeps the old value's TTL origin also inherits any concurrent change of that expiry: INCR does not
  // undo EXPIRE (design/conditional-writes.md#ttl-updates).
  return continued !== null
    ? { dot, kind: "value", type, expiryMs, value, ttlOrigin: ttlOriginOf(continued), base }
    : { dot, kind: "value", type, expiryMs, value, base };
}

/**
 * Computes the base of a conditional write, which orders it among plain writes: directly after those that it has seen
 * (Burke, Cheng and Lloyd, "Gryff", NSDI 2020), and after all that are too old to be in flight. If such an old write
 * turns up, it becomes a sibling. Otherwise a SET that reached only one replica, or a tombstone that the others have
 * removed, would wipe out all conditional writes since.
 */
function baseOf(record: Bytes | null, clock: number, { limits, region }: BatchRules): ConditionalBase {
  const inFlightMs = Math.min(
    2 * limits.requestTimeoutMs + limits.maxClockDriftMs,
    limits.recordAgeMsMax / 3,
  );
  let base: Stamp = { clock: Math.max(0, clock - Math.floor(inFlightMs) * HLC_TICKS), member: 0 };
  for (const vectorEntry of contextDots(contextOf(record)))
    if (vectorEntry.member !== CAS_MEMBER && compareStamps(stampOf(vectorEntry), base) > 0)
      base = stampOf(vectorEntry);
  return { clock: base.clock, member: base.member, region };
}

/** Evaluates the `context` condition: whether the record's values are exactly those that the holder of the token had read. */
function matchesContext(
  record: Bytes | null,
  { key, operand }: ForwardedConditional,
  live: Version | null,
  { scope, policy, isLww, nowMs }: BatchRules,
): boolean {
  const seen = decodeToken(scope, key, latin1Decode(operand));
  if (policy === "merge" && (record === null || isMergeRecord(record)))
    return seen !== null && isTokenOfJoin(latin1Decode(operand), live);
  // Under `lww` a reader sees only the winning version, so compare only that one.
  return seen !== null && isAsSeen(rankedVersions(record).slice(isLww ? -1 : 0), seen, nowMs);
}

/** The bytes to return to the client, as selected by `want`, when the request writes nothing. */
function found(record: Bytes | null, { want }: ForwardedConditional, live: Version | null): Bytes | null {
  if (want === "record") return record;
  return want === "before" ? (live?.value ?? null) : null;
}
