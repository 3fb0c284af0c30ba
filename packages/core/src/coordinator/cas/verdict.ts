/**
 * Decides one conditional write or serial read against a record. Each write of a batch gets its own dot, so that the
 * context in its receipt covers no later write.
 */
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { latin1Decode, latin1Encode } from "../../base/utf8.ts";
import type { Limits } from "../../config/limits.ts";
import { CAS_MEMBER } from "../../model/member.ts";
import type { ConflictPolicy } from "../../model/namespace.ts";
import type { Epoch, RegionId } from "../../model/topology.ts";
import type { Outcome } from "../../paxos/outcomes.ts";
import { casDot } from "../../version/cas-actor.ts";
import { contextDots } from "../../version/causal-context.ts";
import { type TokenScope, decodeToken } from "../../version/context-token.ts";
import { type Base, type Stamp, type Version, compareStamps, stampOf, termOf } from "../../version/dot.ts";
import { HLC_TICKS } from "../../version/hlc.ts";
import { liveWinnerOf, rankedVersions } from "../../version/last-writer.ts";
import { contextOf, isLiveVersion, latestClock, newestLive, versionsOf } from "../../version/record.ts";
import { isAsSeen } from "../../version/seen-context.ts";
import type { ForwardedConditional } from "../../wire/conditional.ts";
import { type Written, writeOver } from "../write/build-record.ts";
import { type NextValue, changeOf, conditionHolds, needsOneValue } from "./conditional-change.ts";

export interface BatchRules {
  readonly limits: Limits;
  readonly policy: ConflictPolicy;
  readonly scope: TokenScope;
  /** The time used to judge expiry, in ms since 1970. */
  readonly nowMs: number;
  /** Epoch in which the current run of conditional writes began. The run is part of their dots (`version/cas-actor.ts`). */
  readonly run: Epoch;
  /** The deciding region (as `sharedRunOf` numbers it), and the epoch since which it decides. */
  readonly region: RegionId;
  readonly since: Epoch;
  /** Requests with an id (a hybrid clock value) below this are too old to be decided. */
  readonly oldest: number;
  /** Mints a timestamp above `floor`. Returns 0 if none is available right now. */
  readonly mint: (floor: number) => number;
}

/** The outcome that a request has if the proposal is chosen. */
export interface Verdict extends Outcome {
  /** The new version and record. Null if the request changes nothing, or another proposer has already decided it. */
  readonly written: Written | null;
}

/**
 * Evaluates `request` against `record`, which must include its values. Returns null if no timestamp could be minted for the write.
 */
export function judge(
  record: Bytes | null,
  request: ForwardedConditional,
  rules: BatchRules,
): Verdict | null {
  const { nowMs, policy, limits } = rules;
  const live = policy === "lww" ? liveWinnerOf(record, nowMs) : newestLive(record, nowMs);
  const existed = live !== null;
  const end = (code: OutcomeCode, text: string): Verdict => ({
    code,
    text,
    existed,
    bytes: code === "OK" || code === "CONDITION" ? found(record, request, live) : null,
    isLeftOut: false,
    clock: 0,
    written: null,
  });
  if (policy !== "lww" && needsOneValue(request)) {
    const count = versionsOf(record).filter((version) => isLiveVersion(version, nowMs)).length;
    if (count > 1)
      return end("CONFLICT", `the key has ${count} siblings; read it with KV.GET and write with its context`);
  }
  const holds =
    request.condition === "context" ? isExactly(record, request, rules) : conditionHolds(request, live);
  if (!holds) return end("CONDITION", "");
  const { refused, next } = changeOf(request, live, limits);
  if (refused !== null) return end(refused.code, refused.text);
  if (next === null) return end("OK", "");
  const clock = rules.mint(latestClock(record));
  if (clock === 0) return null;
  const dot = casDot(clock, rules.run);
  const base = baseOf(record, clock, rules);
  const { kind, expiryMs, value } = next;
  // A write that keeps the old value's expiry term also inherits any concurrent change of that expiry: INCR does not
  // undo EXPIRE (ADR 56).
  const keepsLife =
    live !== null && kind === "value" && (request.expiry === "keep" || request.change === "touch");
  const version: Version = keepsLife
    ? { dot, kind, expiryMs, value, term: termOf(live), base }
    : { dot, kind, expiryMs, value, base };
  const written = writeOver(record, EMPTY_BYTES, version, nowMs);
  if (written === null) return end("CORRUPT", "");
  const beyond = written.beyond(limits);
  if (beyond !== null) return end(beyond.code, beyond.text);
  return {
    code: "OK",
    text: "",
    existed,
    bytes: wanted(request, live, next),
    isLeftOut: false,
    clock,
    written,
  };
}

/**
 * Computes the base of a conditional write, which orders it among plain writes: directly after those that it has seen
 * (Burke, Cheng and Lloyd, "Gryff", NSDI 2020), and after all that are too old to be in flight. If such an old write
 * turns up, it becomes a sibling. Otherwise a SET that reached only one replica, or a tombstone that the others have
 * removed, would wipe out all conditional writes since.
 */
function baseOf(record: Bytes | null, clock: number, { limits, region }: BatchRules): Base {
  const underWayMs = Math.min(
    2 * limits.timeoutMsDefault + limits.maxClockDriftMs,
    limits.recordAgeMsMax / 3,
  );
  let base: Stamp = { clock: Math.max(0, clock - Math.floor(underWayMs) * HLC_TICKS), member: 0 };
  for (const claim of contextDots(contextOf(record)))
    if (claim.member !== CAS_MEMBER && compareStamps(stampOf(claim), base) > 0) base = stampOf(claim);
  return { clock: base.clock, member: base.member, region };
}

/** Evaluates the `context` condition: whether the record's values are exactly those that the holder of the token had read. */
function isExactly(
  record: Bytes | null,
  { key, operand }: ForwardedConditional,
  { scope, policy, nowMs }: BatchRules,
): boolean {
  const seen = decodeToken(scope, key, latin1Decode(operand));
  // Under `lww` a reader sees only the winning version, so compare only that one.
  return seen !== null && isAsSeen(rankedVersions(record).slice(policy === "lww" ? -1 : 0), seen, nowMs);
}

/** The bytes to return to the client, as selected by `want`, when the request writes nothing. */
function found(record: Bytes | null, { want }: ForwardedConditional, live: Version | null): Bytes | null {
  if (want === "record") return record;
  if (live === null) return want === "length" ? latin1Encode("0") : null;
  return want === "length" ? latin1Encode(`${live.value.length}`) : want === "nothing" ? null : live.value;
}

/** The bytes to return to the client, as selected by `want`, when the request writes `next`. */
function wanted({ want }: ForwardedConditional, live: Version | null, next: NextValue): Bytes | null {
  if (want === "before") return live === null ? null : live.value;
  if (want === "after") return next.value;
  return want === "length" ? latin1Encode(`${next.value.length}`) : null;
}
