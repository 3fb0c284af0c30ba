/**
 * Decides the jobs of one Paxos round in order, each on the result of the previous one, and builds one record
 * to propose. A job whose outcome is already in the agreed value is not decided again.
 */
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { isCreatedTwice } from "../../algorithms/merge/double-grant.ts";
import { needsJoin } from "../../algorithms/merge/join.ts";
import { UNDECODABLE_TEXT, isDecodable, withoutValues } from "../../algorithms/merge/decodable.ts";
import { asMergeContext, seenOfWriter } from "../../algorithms/merge/siblings.ts";
import { type RecordedOutcome, Outcomes } from "../../algorithms/paxos/outcomes.ts";
import { NO_BALLOT } from "../../algorithms/paxos/ballot.ts";
import {
  type Dot,
  type Version,
  compareStamps,
  issuerOf,
  ttlOriginOf,
  sameDot,
} from "../../algorithms/version/dot.ts";
import { casActorAt } from "../../algorithms/version/cas-actor.ts";
import { hasPlainVersion } from "../../algorithms/version/global-keys.ts";
import { contextOf, versionsOf } from "../../algorithms/version/record.ts";
import { mergeRecords } from "../../algorithms/version/reconcile.ts";
import { seenOf, seenWith } from "../../algorithms/version/seen-context.ts";
import type { DecisionStatus } from "../../wire/conditional.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import type { BuiltWrite } from "../write/build-record.ts";
import type { Commit } from "../write/commit.ts";
import { receiptFor } from "../write/write-outcome.ts";
import { hasContext, tokenOf } from "./conditional-change.ts";
import type { ConditionalJob } from "./conditional-job.ts";
import { actorClockIn, writeJoin } from "./merge-write.ts";
import type { BatchRules } from "./batch-rules.ts";
import { type ConditionalEvaluation, evaluate } from "./evaluate.ts";
import type { MemberId } from "../../model/member.ts";

/** The results of a batch of jobs, valid if Paxos chooses `record` and `outcomes`. */
export interface ProposalPlan {
  readonly jobs: readonly ConditionalJob[];
  /** Results in the order of `jobs`. Fewer if no timestamp could be issued for a write, or if `isFull`. */
  readonly evaluations: readonly ConditionalEvaluation[];
  /** Whether the batch has used up its CPU time, so that the jobs without a result belong to the next one. */
  readonly isFull: boolean;
  readonly record: Bytes | null;
  readonly outcomes: Outcomes;
  /** Under `merge`: the join's losers, for the conflict ledger. `by` is the newest other sibling's dot. */
  readonly losers: readonly {
    readonly version: Version;
    readonly by: Dot;
    readonly isCreatedTwice: boolean;
  }[];
  /** False if nothing changes. The accept phase is then skipped if a majority holds the record. */
  readonly needsRound: boolean;
  /** The proposer's time, and the time at which each of the `evaluations` judged expiry, in ms since 1970. */
  readonly nowMs: number;
  readonly timesMs: readonly number[];
}

/** A batch is decided without yielding to the event loop, so it ends after this much CPU time, in µs. */
const BATCH_US_MAX = 10_000;

/**
 * The result of a request that must not run, although no outcome is recorded for it. Either its member has
 * given it up, or its outcome may have been lost.
 */
const OVER = unwritten("UNKNOWN", "");
/** The result for a request whose predecessor is undecided. It is sent again after that one. */
const EARLY = unwritten("QUORUM", "");
const UNDECODABLE = unwritten("CORRUPT", UNDECODABLE_TEXT);
const OTHER_REGION = unwritten(
  "EPOCH",
  "another region has taken over conditional writes; nothing was written; retry",
);

/** Decides `jobs` on `base`, which must have its values. `agreed` are the `Outcomes` accepted with it. */
export function planOf(
  base: Bytes | null,
  agreed: Bytes,
  jobs: readonly ConditionalJob[],
  rules: BatchRules,
): ProposalPlan {
  const outcomes = new Outcomes(agreed, rules.oldest);
  const evaluations: ConditionalEvaluation[] = [];
  const timesMs: number[] = [];
  // After a recovery, the acceptor row may name writes of the actor that the record lacks. Start a new actor
  // then, because the old one's next dot would supersede those writes in another region.
  if (actorClockIn(base, outcomes) < outcomes.actorClock) outcomes.actor = null;
  let record = base;
  let losers: ProposalPlan["losers"] = [];
  let needsRound = false;
  let costUs = 0;
  let isFull = false;
  for (const job of jobs) {
    // A batch whose earlier proposal may still be chosen must not be split.
    isFull = costUs >= BATCH_US_MAX && !jobs.some(({ isProposed }) => isProposed);
    if (isFull) break;
    const { carried, mustRecord } = job.envelope;
    if (carried.length > 0) record = mergeRecords(record, carried);
    // Store the join even if the write changes nothing. The reply is computed from the join, and a sibling
    // that arrives later must not contradict that reply.
    if (!job.isRead && needsJoin(record) && isDecodable(record)) {
      const joined = writeJoin(record, rules, outcomes);
      if (joined === null) break;
      losers = losersOf(record, joined);
      record = joined.record;
    }
    const known = job.isRead ? null : knownResult(job, outcomes, rules);
    const timed = atRequestTime(rules, job.requester, record, outcomes);
    const evaluation =
      known === REFUSAL_NOT_RECORDED
        ? reevaluate(record, job, outcomes, timed)
        : (known ?? evaluateIfDecodable(record, job.request, timed, outcomes));
    if (evaluation === null) break;
    evaluations.push(evaluation);
    timesMs.push(timed.nowMs);
    costUs += evaluation.costUs;
    needsRound ||= mustRecord || job.isProposed || evaluation.clock !== 0;
    if (known !== null || job.isRead) continue;
    outcomes.add(job.requester, job.envelope.id, evaluation);
    record = evaluation.written?.record ?? record;
  }
  // An unfinished proposal may have missed a plain write of another region. Only a round keeps it from being
  // chosen after an answer that rests on that write.
  needsRound ||= record !== base || (rules.hasGlobalKeys && hasPlainVersion(record));
  outcomes.actorClock = actorClockIn(record, outcomes);
  return { jobs, evaluations, isFull, record, outcomes, losers, needsRound, nowMs: rules.nowMs, timesMs };
}

/** Like `evaluate`, but a record that cannot be decoded accepts only a write that replaces the whole key. */
function evaluateIfDecodable(
  record: Bytes | null,
  request: ConditionalJob["request"],
  rules: BatchRules,
  outcomes: Outcomes,
): ConditionalEvaluation | null {
  if (record === null || isDecodable(record)) return evaluate(record, request, rules, outcomes);
  const { condition, change, want } = request;
  const isBlind = condition === "none" && !hasContext(request) && want === "nothing";
  if (!isBlind || (change !== "put" && change !== "delete")) return UNDECODABLE;
  // A put that names its type resets the key, as a delete does, so that no other region's copy survives.
  const evaluation = evaluate(
    withoutValues(record),
    { ...request, type: request.type ?? "string" },
    rules,
    outcomes,
  );
  if (evaluation?.code !== "OK") return evaluation;
  return evaluation.written === null ? UNDECODABLE : { ...evaluation, existed: true };
}

/**
 * Returns the result of a job that must not run now: already decided, abandoned, too early, or meant for
 * another actor. Null if the job is to be decided now.
 */
function knownResult(
  job: ConditionalJob,
  outcomes: Outcomes,
  rules: BatchRules,
): ConditionalEvaluation | null {
  const { requester, envelope } = job;
  const { id, floor, after, run } = envelope;
  // The deciding region has been lost since the request was sent, and the outcomes with it, so a duplicate
  // would go undetected.
  if (run !== rules.actorEpoch) return job.isProposed ? OVER : OTHER_REGION;
  outcomes.raiseFloor(requester, floor);
  if (outcomes.isOver(requester, id)) return OVER;
  const outcome = outcomes.find(requester, id);
  if (outcome !== null) return repeated(job, outcome);
  // This region may have lost the outcome of an earlier copy, whose write has reached another region. Running
  // the request again would then apply it twice.
  if (rules.policy.decidedBy === "each" && envelope.mustRecord && id <= rules.outcomesFloor) return OVER;
  return after === 0 || outcomes.isOver(requester, after) || outcomes.find(requester, after) !== null
    ? null
    : EARLY;
}

const ANSWER_LOST =
  "its reply was lost because a member failed or was slow, and a reply this large cannot be resent";
/** The error of a request that changed nothing, and whose reply was lost. An immediate retry succeeds. */
const REFUSAL_LOST = `the request ran without modifying the key, but ${ANSWER_LOST}; nothing was written; retry`;
const REFUSAL_NOT_RECORDED = unwritten("QUORUM", REFUSAL_LOST);
const REPLY_NOT_RECORDED = unwritten("UNKNOWN", `the write took effect, but ${ANSWER_LOST}`);

function repeated(job: ConditionalJob, outcome: RecordedOutcome): ConditionalEvaluation {
  const own = job.proposed.find(({ attempt }) => compareStamps(attempt, outcome.attempt) === 0);
  if (own !== undefined) return own;
  if (!outcome.isLeftOut) return { ...outcome, written: null, costUs: 0 };
  return outcome.clock === 0 ? REFUSAL_NOT_RECORDED : REPLY_NOT_RECORDED;
}

/**
 * Recomputes the lost reply of a request that changed nothing. The client is still waiting, so a reply from
 * the current state is linearizable too, unless a later command of its pipeline has taken effect. The request
 * must not write this time, because the first reply may still arrive.
 */
function reevaluate(
  record: Bytes | null,
  { request, requester, envelope }: ConditionalJob,
  outcomes: Outcomes,
  rules: BatchRules,
): ConditionalEvaluation {
  const evaluation = outcomes.hasWriteAfter(requester, envelope.id)
    ? null
    : evaluateIfDecodable(record, request, rules, outcomes);
  return evaluation?.clock === 0 ? evaluation : REFUSAL_NOT_RECORDED;
}

function unwritten(code: OutcomeCode, text: string): ConditionalEvaluation {
  return {
    code,
    text,
    existed: false,
    bytes: null,
    isLeftOut: false,
    clock: 0,
    attempt: NO_BALLOT,
    written: null,
    costUs: 0,
  };
}

/** The new versions that this plan writes, without those of an earlier proposal by any proposer. */
export function newWritesOf({ jobs, evaluations }: ProposalPlan): BuiltWrite[] {
  return evaluations.flatMap((evaluation, i) =>
    jobs[i]?.proposed.includes(evaluation) ? [] : (evaluation.written ?? []),
  );
}

/** Ends each job with its result. `commit` is null if the plan needed no Paxos round. */
export function answerAll(deps: CoordinatorDeps, plan: ProposalPlan, commit: Commit | null): void {
  for (const [i, job] of plan.jobs.entries()) {
    const evaluation = plan.evaluations[i];
    if (evaluation === undefined) continue;
    const { code, text, existed, bytes, clock } = evaluation;
    const wantsReceipt = clock !== 0 && commit !== null && job.request.wantReceipt;
    const receipt = wantsReceipt
      ? receiptFor(
          deps,
          job.request,
          evaluation.written ?? writtenElsewhere(deps, plan, job, clock),
          commit.holders,
        )
      : null;
    const record = job.envelope.wantsRecord ? (plan.record ?? EMPTY_BYTES) : EMPTY_BYTES;
    const decisionStatus = decisionStatusOf(evaluation, commit !== null);
    const nowMs = plan.timesMs[i] ?? plan.nowMs;
    job.end({ code, text, existed, bytes, nowMs, receipt, decisionStatus, record });
  }
}

function decisionStatusOf(evaluation: ConditionalEvaluation, isChosen: boolean): DecisionStatus {
  if (evaluation === EARLY) return "early";
  if (isChosen && (evaluation === REPLY_NOT_RECORDED || evaluation === REFUSAL_NOT_RECORDED))
    return "without-reply";
  return isChosen && evaluation !== OVER && evaluation !== OTHER_REGION ? "recorded" : "unrecorded";
}

/**
 * Rebuilds the receipt data of a write that another proposer decided. The versions that the write saw are
 * unknown, so its token covers only its own dot. Under `merge`, the token also has the request's context and
 * the fingerprint of its value.
 */
function writtenElsewhere(
  { clusterHash }: CoordinatorDeps,
  { outcomes: { actor }, record }: ProposalPlan,
  { request }: ConditionalJob,
  clock: number,
): Pick<BuiltWrite, "version" | "seen"> {
  const dot = { ...(actor ?? casActorAt(contextOf(record), clock)), clock };
  const kind = request.change === "delete" ? "tombstone" : "value";
  const version = { dot, kind, expiryMs: 0, value: EMPTY_BYTES } as const;
  if (actor === null) return { version, seen: seenWith(seenOf(null), version) };
  const { namespace, type = "string", value, expiryMs } = request;
  const token = hasContext(request) ? tokenOf(request, { cluster: clusterHash, namespace }) : null;
  const after = kind === "value" ? { type, value, expiryMs } : null;
  return { version, seen: seenOfWriter(asMergeContext(token ?? seenOf(null)), dot, after) };
}

/** Fails all `jobs`. A job that was proposed ends in `UNKNOWN`, and any other with a definite error. */
export function refuseAll(jobs: readonly ConditionalJob[], code: OutcomeCode, text: string): void {
  for (const job of jobs) {
    if (job.isProposed) job.fail("UNKNOWN", code === "UNKNOWN" ? text : "");
    else if (code === "UNKNOWN") job.fail("QUORUM", "");
    else job.fail(code, text);
  }
}

function losersOf(record: Bytes | null, joined: BuiltWrite): ProposalPlan["losers"] {
  return joined.overwritten.map((version) => ({
    version,
    by: (versionsOf(record).findLast(({ dot }) => !sameDot(dot, version.dot)) ?? joined.version).dot,
    isCreatedTwice: isCreatedTwice(versionsOf(record), version),
  }));
}

/**
 * Returns `rules` with the time at which a request judges expiry (design/clocks.md#regional-time). That is
 * the time of the client's region, so the proposer's location does not matter.
 *
 * But a value does not expire while it is still live in the region that wrote it. Otherwise a region whose
 * clock is ahead could take a lock from its holder.
 */
function atRequestTime(
  rules: BatchRules,
  requester: MemberId,
  record: Bytes | null,
  outcomes: Outcomes,
): BatchRules {
  const { nowMs, regionOffsetMs, policy, limits } = rules;
  // Under `merge`, each region has its own locks, and its own proposers.
  if (policy.decidedBy === "each") return rules;
  let requestMs = nowMs + regionOffsetMs(requester);
  for (const version of versionsOf(record)) {
    const { kind, dot, expiryMs } = version;
    if (kind !== "value" || expiryMs === 0 || expiryMs > requestMs) continue;
    const { ttlUpdate } = ttlOriginOf(version);
    const last = ttlUpdate.clock > dot.clock ? ttlUpdate : { clock: dot.clock, member: issuerOf(dot) };
    // If the outcome of a conditional write is no longer recorded, assume that its writer is in this region.
    const writerMs = nowMs + regionOffsetMs(outcomes.requesterOf(last.clock) ?? last.member);
    // A region that lags by more than `maxClockDriftMs` is disconnected. Its locks expire as if it were down.
    if (expiryMs > writerMs && requestMs - writerMs <= limits.maxClockDriftMs) requestMs = expiryMs - 1;
  }
  return requestMs === nowMs ? rules : { ...rules, nowMs: requestMs };
}
