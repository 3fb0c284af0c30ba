/**
 * Decides one conditional write or serial read against a record. Each write of a batch gets its own dot, so
 * that the context in its receipt covers no later write.
 */
import { assert } from "../../base/assert.ts";
import { type Bytes, EMPTY_BYTES, bytesEqual } from "../../base/bytes.ts";
import { latin1Decode } from "../../base/utf8.ts";
import { hasEffects, asMergeVersion } from "../../algorithms/merge/effects.ts";
import { siblingsOf } from "../../algorithms/merge/siblings.ts";
import { CAS_MEMBER } from "../../model/member.ts";
import { SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import type { RecordedOutcome } from "../../algorithms/paxos/outcomes.ts";
import type { LiveValue, ProgramResult } from "../../ports/programs.ts";
import { casDot } from "../../algorithms/version/cas-actor.ts";
import { contextDots, contextUpTo } from "../../algorithms/version/causal-context.ts";
import { isTokenOfJoin } from "../../algorithms/version/context-token.ts";
import {
  type ConditionalBase,
  type Dot,
  type Stamp,
  type Version,
  compareStamps,
  isGlobalVersion,
  stampOf,
  ttlOriginOf,
  typeOf,
} from "../../algorithms/version/dot.ts";
import { fingerprintOf } from "../../algorithms/version/fingerprint.ts";
import { HLC_TICKS } from "../../algorithms/version/hlc.ts";
import { isGlobalKey, unhiddenValues } from "../../algorithms/version/global-keys.ts";
import { winnerAmong } from "../../algorithms/version/last-writer.ts";
import { mergeRecords } from "../../algorithms/version/reconcile.ts";
import {
  contextOf,
  hasDot,
  hasLive,
  isLiveVersion,
  latestClock,
  versionsOf,
  isMergeRecord,
} from "../../algorithms/version/record.ts";
import { updateTtl } from "../../algorithms/version/ttl.ts";
import {
  type SeenContext,
  isAsSeen,
  isPlausible,
  seenOf,
  seenWithin,
} from "../../algorithms/version/seen-context.ts";
import type { ForwardedConditional } from "../../wire/conditional.ts";
import { FREES_NOTHING } from "../operation/disk-space.ts";
import type { Refusal } from "../operation/request-checks.ts";
import { liveVersionOf, shownVersions } from "../read/read-answer.ts";
import { BuiltWrite, severalLive, writeOver, writeWith } from "../write/build-record.ts";
import type { BatchRules } from "./batch-rules.ts";
import {
  changeOf,
  conditionHolds,
  hasContext,
  mergeChangeOf,
  tokenOf,
  tombstoneOf,
} from "./conditional-change.ts";
import { type ActorHolder, writeEffects, writeWithToken } from "./merge-write.ts";

/** The outcome that a request has if the proposal is chosen. */
export interface ConditionalEvaluation extends RecordedOutcome {
  /** The new version and record. Null if the request changes nothing, or was decided already. */
  readonly written: BuiltWrite | null;
  /** Estimated CPU time that the result took, in µs. */
  readonly costUs: number;
}

/** A low estimate of how many bytes of a record are copied and checksummed in a microsecond. */
const BYTES_PER_US = 500;

const OUT_OF_SPACE: Refusal = {
  code: "DISKFULL",
  text: "too few replicas of this key have free disk space; nothing was written; free up space or add capacity",
};

const NOTHING_TO_FREE: Refusal = { code: "DISKFULL", text: `${FREES_NOTHING}; nothing was written` };

type Applied = Pick<ProgramResult, "reply" | "costUs">;

/** A request, and the state of the key that it is decided on. */
interface Input {
  readonly record: Bytes | null;
  /** The version that GET returns, or null if the key has no value. */
  readonly live: Version | null;
  readonly request: ForwardedConditional;
  readonly rules: BatchRules;
}

/**
 * Evaluates `request` against `record`, which must include its values. Returns null if no timestamp could be
 * issued for the write.
 *
 * On a key with siblings, the request runs on the newest one, which is the value that GET returns. A write
 * replaces them all, and `BuiltWrite.overwritten` has them for the conflict ledger. Under `merge`, the caller
 * has joined the siblings before a write, and `holder` has the actor ID.
 */
export function evaluate(
  record: Bytes | null,
  request: ForwardedConditional,
  rules: BatchRules,
  holder: ActorHolder = { actor: null },
): ConditionalEvaluation | null {
  const input = { record, live: liveVersionOf(record, rules.isLww, rules.nowMs), request, rules };
  const inBatch = deleteInBatch(input);
  if (inBatch !== null) return inBatch;
  const refusal = checkCondition(input);
  if (refusal !== null) return refusal;
  if (rules.policy.conflicts === "joined") return changeUnderMerge(input, holder);
  if (request.change === "touch") return changeTtl(input, request.expiryMs, result(input, found(input)));
  return changeValue(input);
}

/**
 * Decides a delete that brings its own tombstone, which has the timestamp of its batch. It is ordered among
 * plain writes like the batch's other writes, and Paxos only decides which client has deleted the value.
 * Returns null for other requests, and if a later conditional write would survive that tombstone.
 */
function deleteInBatch(input: Input): ConditionalEvaluation | null {
  const { record, request, rules } = input;
  const tombstone = tombstoneOf(request);
  if (tombstone === null || !rules.policy.hasPlainWrites || rules.hasGlobalKeys) return null;
  const { clock } = tombstone.dot;
  const own = writeOver(null, contextUpTo(contextOf(record), clock - 1), tombstone, rules.nowMs);
  const merged = own && mergeRecords(record, own.record);
  if (merged === null || liveVersionOf(merged, rules.isLww, rules.nowMs)?.base !== undefined) return null;
  const overwritten = severalLive(record, rules.nowMs).filter(({ dot }) => !hasDot(merged, dot));
  return { ...result(input, null), clock, written: new BuiltWrite(tombstone, merged, null, overwritten) };
}

/** Returns the result of a request that must not run on this state of the key, or null if it may. */
function checkCondition(input: Input): ConditionalEvaluation | null {
  const { record, live, request, rules } = input;
  const { condition, change, type, namespace } = request;
  // A comparison with several siblings has no single answer, so the client must merge them first. In the
  // system namespace, where a rollback can leave siblings that no client could merge, the newest one counts.
  if (
    (condition === "value" || condition === "not-value") &&
    !rules.isLww &&
    namespace !== SYSTEM_NAMESPACE
  ) {
    const siblings = (live?.merge === undefined ? unhiddenValues(record, rules.nowMs) : siblingsOf(live))
      .length;
    if (siblings > 1) return refused(input, { code: "CONFLICT", text: siblingsText(siblings) });
  }
  if (change === "touch" && type !== undefined && live !== null && typeOf(live) !== type)
    return refused(input, { code: "WRONGTYPE", text: "" });
  return holds(input) ? null : { ...result(input, found(input)), code: "CONDITION" };
}

/** Decides a put, a delete or a program under `siblings`, `lww` or `strong`. */
function changeValue(input: Input): ConditionalEvaluation | null {
  const { record, live, request, rules } = input;
  const applied = changeOf(request, live, rules.programs, rules.nowMs);
  const { after, costUs } = applied;
  // A delete also replaces an expired global value, because its key would otherwise stay global.
  const isCleared = request.change === "delete" && rules.hasGlobalKeys && isGlobalKey(record);
  if (after === "same" || (after === null && live === null && !isCleared)) return unchanged(input, applied);
  if (rules.isDiskFull && storesMore(after, live)) return refused(input, OUT_OF_SPACE, costUs);
  if (applied.isExpiryOnly === true && after !== null)
    return changeTtl(input, after.expiryMs, unchanged(input, applied));
  const clock = rules.issue(Math.max(latestClock(record), rules.actorEpoch + rules.actorFloor));
  if (clock === 0) return null;
  // A fingerprint includes the expiry, so this write has read it, and must not undo a concurrent TTL update.
  const keepsTtl = applied.keepsTtl || request.condition === "fingerprint";
  // A key's first global value is a new TTL origin, so that plain TTL updates of the old value never reach
  // it.
  const isFirstGlobal = rules.hasGlobalKeys && live !== null && !isGlobalVersion(live);
  const dot = casDot(clock, rules.actorEpoch, rules.actorFloor);
  const version = versionOf(
    after,
    keepsTtl && !isFirstGlobal ? live : null,
    dot,
    baseOf(record, clock, rules),
  );
  const seen = hasContext(request) && rules.policy.hasPlainWrites ? tokenOf(request, rules.scope) : null;
  const written =
    seen === null
      ? writeOver(record, EMPTY_BYTES, version, rules.nowMs)
      : writeWith(record, supersededBy(seen, record, clock), version, rules.nowMs);
  if (written === null) return refused(input, { code: "CORRUPT", text: "" });
  const limitError = written.limitError(rules.limits);
  return limitError === null ? changed(input, applied, written) : refused(input, limitError, costUs);
}

/**
 * The part of a client's context that its write, which has `clock`, may cover. That includes plain versions
 * that have not arrived here, unless their entries could be invented, but never an unknown conditional write.
 */
function supersededBy(seen: SeenContext, record: Bytes | null, clock: number): SeenContext {
  const known = contextOf(record);
  const isCredible = isPlausible(known, seen, clock - 1);
  return seenWithin(seen, known, (member) => member === CAS_MEMBER || !isCredible);
}

/**
 * Decides a request that changes only the expiry. A TTL update keeps the versions and their dots, so it
 * creates no sibling and undoes no delete in another region. `asIs` is the result if no change is needed.
 */
function changeTtl(
  { record, rules: { self, nowMs, issue } }: Input,
  expiryMs: number,
  asIs: ConditionalEvaluation,
): ConditionalEvaluation | null {
  const version = liveVersions(record, nowMs).find((each) => each.expiryMs !== expiryMs);
  if (record === null || version === undefined) return asIs;
  const clock = issue(latestClock(record));
  if (clock === 0) return null;
  const updated = updateTtl(record, nowMs, expiryMs, { clock, member: self });
  const written = new BuiltWrite({ ...version, expiryMs }, updated, seenOf(updated, nowMs));
  return { ...asIs, clock, written, costUs: asIs.costUs + updated.length / BYTES_PER_US };
}

/** Decides any change under `merge`. Its effects are written even if the value stays as it is. */
function changeUnderMerge(input: Input, holder: ActorHolder): ConditionalEvaluation | null {
  const { record, live, request, rules } = input;
  const write = mergeChangeOf(request, live, rules.programs, rules.nowMs);
  if (!write.isChange && !hasEffects(write.effects)) return unchanged(input, write);
  if (write.after === null && !hasLive(record, 0)) {
    if (rules.skipsAbsentDeletes) return unchanged(input, write);
    if (rules.isDiskFull) return refused(input, NOTHING_TO_FREE, write.costUs);
  }
  const before = asMergeVersion(versionsOf(record), rules.nowMs);
  const token = hasContext(request) ? tokenOf(request, rules.scope) : null;
  const written =
    token === null
      ? writeEffects(record, before, write, rules, holder)
      : writeWithToken(record, before, { token, after: write.after }, rules, holder);
  if (written === null) return null;
  if (!(written instanceof BuiltWrite)) return refused(input, written);
  const isGrowth =
    storesMore(write.after, live) || storedBytesOf(written.version) > storedBytesOf(live && before);
  // Check the limits only if the value grows. A join may exceed them, and must still be able to shrink.
  if (!isGrowth) return changed(input, write, written);
  const refusal = rules.isDiskFull ? OUT_OF_SPACE : written.limitError(rules.limits);
  return refusal === null ? changed(input, write, written) : refused(input, refusal, write.costUs);
}

/** The result of a request that succeeds, returns `bytes`, and writes nothing. */
function result({ live, rules }: Input, bytes: Bytes | null, costUs = 0): ConditionalEvaluation {
  const existed = live !== null;
  return {
    code: "OK",
    text: "",
    existed,
    bytes,
    isLeftOut: false,
    clock: 0,
    attempt: rules.ballot,
    written: null,
    costUs,
  };
}

function refused(input: Input, { code, text }: Refusal, costUs = 0): ConditionalEvaluation {
  return { ...result(input, null, costUs), code, text };
}

function unchanged(input: Input, { reply, costUs }: Applied): ConditionalEvaluation {
  return result(input, input.request.change === "apply" ? reply : found(input), costUs);
}

function changed(input: Input, { reply, costUs }: Applied, written: BuiltWrite): ConditionalEvaluation {
  const { change, want } = input.request;
  const { clock } = written.version.dot;
  assert(clock > latestClock(input.record), "a write must be later than all that it has read");
  const bytes = change === "apply" ? reply : want === "before" ? found(input) : null;
  return { ...result(input, bytes, costUs + written.record.length / BYTES_PER_US), clock, written };
}

/** The part of the key's state that the client has asked for with `want`. */
function found({ record, live, request: { want } }: Input): Bytes | null {
  if (want === "record") return record;
  return want === "before" ? (live?.value ?? null) : null;
}

function siblingsText(siblings: number): string {
  return `the key has ${siblings} siblings (concurrent values); to resolve them, read the key with KV.GET and write it with the returned context`;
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

function holds(input: Input): boolean {
  const { record, live, request, rules } = input;
  // Under `strong` a write cannot leave siblings, so its context acts as a condition.
  if (request.condition === "context" || (hasContext(request) && rules.policy.conflicts === "prevented"))
    return matchesContext(input);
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
  // A write that keeps the old value's TTL origin also inherits any concurrent change of that expiry: INCR
  // does not undo EXPIRE (design/conditional-writes.md#ttl-updates).
  return continued !== null
    ? { dot, kind: "value", type, expiryMs, value, ttlOrigin: ttlOriginOf(continued), base }
    : { dot, kind: "value", type, expiryMs, value, base };
}

/**
 * Computes the *base* of a conditional write, which is its position among plain writes: directly after those
 * that it has seen (Burke, Cheng and Lloyd, "Gryff", NSDI 2020).
 *
 * The base is also above all plain writes that are too old to be in flight, so one that turns up later
 * becomes a sibling. Otherwise an old SET that reached only one replica, or a tombstone that the other
 * replicas have purged, would wipe out all conditional writes since.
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

/** Whether the record's values are exactly those that the holder of the `context` token had read. */
function matchesContext({ record, live, request, rules }: Input): boolean {
  const { scope, policy, isLww, nowMs } = rules;
  const seen = tokenOf(request, scope);
  if (policy.conflicts === "joined" && (record === null || isMergeRecord(record)))
    return (
      seen !== null && isTokenOfJoin(latin1Decode(request.operand), live === null ? [] : siblingsOf(live))
    );
  // Under `lww` a reader sees only the winning version, so compare only that one.
  return seen !== null && isAsSeen(isLww ? winnerAmong(record, nowMs) : versionsOf(record), seen, nowMs);
}
