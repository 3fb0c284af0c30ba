/**
 * Decides the jobs of one round, one after the other, and makes one record of the result. A job whose outcome is in the agreed value
 * already is not decided again.
 */
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import { type Outcome, Outcomes } from "../../paxos/outcomes.ts";
import { casDot } from "../../version/cas-actor.ts";
import { mergeRecords } from "../../version/reconcile.ts";
import { seenOf, seenWith } from "../../version/seen-context.ts";
import type { Standing } from "../../wire/conditional.ts";
import type { CoordinatorParts } from "../operation/coordination.ts";
import type { Written } from "../write/build-record.ts";
import type { Replication } from "../write/replication.ts";
import { receiptFor } from "../write/write-end.ts";
import type { ConditionalJob } from "./conditional-job.ts";
import { type BatchRules, type Verdict, judge } from "./verdict.ts";

/** What becomes of these jobs, if `record` and `outcomes` are chosen. */
export interface Plan {
  readonly jobs: readonly ConditionalJob[];
  /** One for each job, in order; fewer when clocks ran out. */
  readonly verdicts: readonly Verdict[];
  readonly record: Bytes | null;
  readonly outcomes: Outcomes;
  /** False: nothing changes, so the jobs may be answered as soon as a majority is known to hold the record. */
  readonly needsRound: boolean;
  /** The instant by which expiry was judged. */
  readonly nowMs: number;
}

const OVER = unwritten("UNKNOWN", "");
/** The request follows one that has not been decided. Its member sends it again after that one. */
const EARLY = unwritten("QUORUM", "");
const OTHER_REGION = unwritten("EPOCH", "another region has come to decide; nothing was written; retry");

/** `base`: whole. `agreed`: the outcomes that were accepted with it. */
export function planOf(
  base: Bytes | null,
  agreed: Bytes,
  jobs: readonly ConditionalJob[],
  rules: BatchRules,
): Plan {
  const outcomes = new Outcomes(agreed, rules.oldest);
  const verdicts: Verdict[] = [];
  let record = base;
  let needsRound = false;
  for (const job of jobs) {
    const { carried, mustRecord } = job.asking;
    if (carried !== null && carried.length > 0) record = mergeRecords(record, carried);
    const known = job.isRead ? null : knownVerdict(job, outcomes, rules);
    const verdict = known ?? judge(record, job.request, rules);
    if (verdict === null) break;
    verdicts.push(verdict);
    needsRound ||= mustRecord || job.isProposed || verdict.clock !== 0;
    if (known !== null || job.isRead) continue;
    outcomes.add(job.asker, job.asking.id, verdict);
    record = verdict.written?.record ?? record;
  }
  return { jobs, verdicts, record, outcomes, needsRound: needsRound || record !== base, nowMs: rules.nowMs };
}

/** Null: the job is to be decided now. */
function knownVerdict(job: ConditionalJob, outcomes: Outcomes, rules: BatchRules): Verdict | null {
  const { asker, asking } = job;
  const { id, floor, after, since } = asking;
  // The outcomes of another region's acceptors are not here.
  if (since !== rules.since) return job.isProposed ? OVER : OTHER_REGION;
  outcomes.raiseFloor(asker, floor);
  if (outcomes.isOver(asker, id)) return OVER;
  const outcome = outcomes.find(asker, id);
  if (outcome !== null) return repeated(job, outcome);
  return after === 0 || outcomes.isOver(asker, after) || outcomes.find(asker, after) !== null ? null : EARLY;
}

function repeated(job: ConditionalJob, outcome: Outcome): Verdict {
  const own = job.proposed.find(({ clock }) => clock !== 0 && clock === outcome.clock);
  if (own !== undefined) return own;
  if (!outcome.isLeftOut) return { ...outcome, written: null };
  const lost = "its answer, too large to be recorded, was lost with the member that decided it";
  return outcome.clock === 0
    ? unwritten("QUORUM", `the condition did not hold, and ${lost}; nothing was written; retry`)
    : unwritten("UNKNOWN", `the write took effect, and ${lost}; read the key`);
}

function unwritten(code: OutcomeCode, text: string): Verdict {
  return { code, text, existed: false, bytes: null, isLeftOut: false, clock: 0, written: null };
}

/** The writes that this member has decided itself. */
export function writesOf({ verdicts }: Plan): Written[] {
  return verdicts.flatMap(({ written }) => written ?? []);
}

/** Tells each job its verdict. `replication`: of the commit; null: the plan needed no round. */
export function answerAll(parts: CoordinatorParts, plan: Plan, replication: Replication | null): void {
  for (const [i, job] of plan.jobs.entries()) {
    const verdict = plan.verdicts[i];
    if (verdict === undefined) continue;
    const { code, text, existed, bytes, clock } = verdict;
    const wantsReceipt = clock !== 0 && replication !== null && job.request.wantReceipt;
    const receipt = wantsReceipt
      ? receiptFor(parts, job.request, verdict.written ?? writtenElsewhere(parts, job, clock), replication)
      : null;
    const record = job.asking.carried === null ? EMPTY_BYTES : (plan.record ?? EMPTY_BYTES);
    const standing = standingOf(verdict, replication !== null);
    job.end({ code, text, existed, bytes, nowMs: plan.nowMs, receipt, standing, record });
  }
}

function standingOf(verdict: Verdict, isChosen: boolean): Standing {
  if (verdict === EARLY) return "early";
  return isChosen && verdict !== OVER && verdict !== OTHER_REGION ? "recorded" : "unrecorded";
}

/** What another proposer had seen is not known, so the token names the dot alone. */
function writtenElsewhere(
  { placement }: CoordinatorParts,
  { request }: ConditionalJob,
  clock: number,
): Pick<Written, "version" | "seen"> {
  const dot = casDot(clock, placement.decisionOf(request.namespace).run);
  const kind = request.change === "delete" ? "tombstone" : "value";
  const version = { dot, kind, expiryMs: 0, value: EMPTY_BYTES } as const;
  return { version, seen: seenWith(seenOf(null), version) };
}

/** What was not proposed was surely not written. */
export function refuseAll(jobs: readonly ConditionalJob[], code: OutcomeCode, text: string): void {
  for (const job of jobs) {
    if (job.isProposed) job.fail("UNKNOWN", code === "UNKNOWN" ? text : "");
    else if (code === "UNKNOWN") job.fail("QUORUM", "");
    else job.fail(code, text);
  }
}
