/** One attempt to decide a batch, at one ballot: what acceptors have reported, and what to propose. */
import { assert } from "../../base/assert.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { NO_EFFECTS } from "../../algorithms/merge/effects.ts";
import { type Ballot, isBallot } from "../../algorithms/paxos/ballot.ts";
import { casDot } from "../../algorithms/version/cas-actor.ts";
import { HLC_TICKS } from "../../algorithms/version/hlc.ts";
import { contextCount } from "../../algorithms/version/record-layout.ts";
import { VECTOR_ENTRIES_TOLERATED } from "../../repair/tombstone-gc/gc-queue.ts";
import type { LedgerEntry } from "../../replication/ledger/conflict-ledger.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import { writeOver } from "../write/build-record.ts";
import type { Commit } from "../write/commit.ts";
import type { Acceptors } from "./acceptors.ts";
import { type BatchRules, batchRules } from "./batch-rules.ts";
import type { Batch } from "./batch.ts";
import { writeEffects } from "./merge-write.ts";
import { type ProposalPlan, newWritesOf, planOf } from "./plan.ts";
import { Promises } from "./promises.ts";

/**
 * A restarted member gets the confirmation that it was not rolled back within this many periods of
 * `redialMsMax` plus `pingEveryMs`, if all its peers are running.
 */
const CONFIRMATION_PERIODS = 3;

/** A plan, and the record that is to be chosen with it. */
export interface Proposal {
  readonly plan: ProposalPlan;
  readonly record: Bytes;
}

/**
 * What follows from the answers of a majority:
 *
 * - `answer` the jobs without a round, because none writes and all replies were the same.
 * - `propose` the plan.
 * - `prepare` with a ballot, because this attempt has only read.
 * - `reopen`: ask again, because a version has expired between request and reply.
 * - `postpone` the batch until timestamps can be issued.
 * - `await-confirmation` of acceptors that have just restarted.
 */
export type Decision =
  | {
      readonly next: "answer" | "prepare" | "reopen" | "postpone" | "await-confirmation";
      readonly plan: ProposalPlan;
    }
  | (Proposal & { readonly next: "propose" });

export class Attempt {
  /** `NO_BALLOT` if the attempt only reads the acceptors, which then promise nothing. */
  readonly ballot: Ballot;
  /** This member's committed record of the key. Null if it has none, or the record is corrupt. */
  readonly own: Bytes | null;
  readonly promises: Promises;
  /** `proposal` is set when ACCEPT is sent, and `commit` when a majority has accepted it. */
  proposal: Proposal | null = null;
  commit: Commit | null = null;
  /** Whether the batch has jobs that arrived after PREPARE was sent. Only a full round may answer those. */
  #hasLateJobs = false;

  constructor(ballot: Ballot, own: Bytes | null) {
    this.ballot = ballot;
    this.own = own;
    this.promises = new Promises(own);
  }

  /** Decides the jobs once a majority has answered. Jobs beyond the CPU limit return to the queue. */
  decide(deps: CoordinatorDeps, acceptors: Acceptors, batch: Batch): Decision {
    assert(this.proposal === null, "an attempt proposes at most one value with its ballot");
    const { ballot, promises } = this;
    const base = promises.base();
    const rules = batchRules(deps, acceptors, ballot, promises.actorFloor);
    let plan = planOf(base, promises.outcomes, batch.jobs, rules);
    // Requests that have arrived meanwhile can join a round that is needed anyway. They carry the plain
    // writes of their regions, and the accept phase shows that no other proposer has written since.
    const isOpen = plan.needsRound && !plan.isFull && isBallot(ballot) && !batch.hasProposed;
    if (isOpen && deps.placement.hasShortRounds(acceptors.namespace) && batch.takeQueued()) {
      this.#hasLateJobs = true;
      plan = planOf(base, promises.outcomes, batch.jobs, rules);
    }
    if (plan.isFull) batch.keepFirst(plan.evaluations.length);
    if (plan.evaluations.length < batch.jobs.length) return { next: "postpone", plan };
    if (!acceptors.agreeOnExpiry(base, plan)) return { next: "reopen", plan };
    if (!plan.needsRound && !this.#hasLateJobs && promises.isClean) return { next: "answer", plan };
    if (!isBallot(ballot)) return { next: "prepare", plan };
    const isUnconfirmed = rules.actorFloor > promises.actorFloor && addsActor(base, plan);
    if (isUnconfirmed && mayAwaitConfirmation(deps, batch, rules.actorFloor))
      return { next: "await-confirmation", plan };
    const record = plan.record ?? tombstoneFor(deps, plan, rules);
    return record === null ? { next: "postpone", plan } : { next: "propose", plan, record };
  }

  /**
   * The conflict ledger entries of the versions that `plan` drops unread. A majority must have them on disk
   * before the first ACCEPT leaves: from then on another member can complete the round, and it sees only the
   * new record. The replicas cannot find these versions themselves, because each may hold just one of the
   * siblings.
   */
  entriesOfDropped({ ledger }: CoordinatorDeps, storageKey: Bytes, plan: ProposalPlan): LedgerEntry[] {
    const carried = plan.jobs.flatMap(({ envelope }) =>
      envelope.carried.length > 0 ? [envelope.carried] : [],
    );
    const displaced = [...this.promises.expiredByMerge(carried), ...plan.losers];
    for (const each of plan.losers)
      if (each.isCreatedTwice) ledger.noteCreatedTwice(storageKey, each.version);
    return [
      ...displaced.map(({ version, by }) => ledger.newEntry(storageKey, "concurrent", version, by)),
      ...newWritesOf(plan).flatMap(({ overwritten, version }) =>
        overwritten.map((sibling) => ledger.newEntry(storageKey, "overwritten", sibling, version.dot)),
      ),
    ];
  }
}

/** Whether the plan adds an actor to the version vector, beyond the size that tombstone GC tolerates. */
function addsActor(base: Bytes | null, { record, outcomes }: ProposalPlan): boolean {
  // Only `merge` keys have an actor in their outcomes. GC cannot trim those, so every actor counts.
  const tolerated = outcomes.actor === null ? VECTOR_ENTRIES_TOLERATED : 0;
  return base !== null && record !== null && contextCount(record) > Math.max(tolerated, contextCount(base));
}

/**
 * Whether to wait for the confirmation that restarted acceptors were not rolled back
 * (design/recovery.md#rollbacks). `floor` is the clock of their restart. Without a confirmation or a further
 * answer, the write needs a new actor, so the version vector of a busy key would grow with every restart. A
 * batch waits for at most a quarter of its time.
 */
function mayAwaitConfirmation(
  { clock, limits, timers }: CoordinatorDeps,
  batch: Batch,
  floor: number,
): boolean {
  const { jobs, beganMs } = batch;
  const expectedMs = CONFIRMATION_PERIODS * (limits.redialMsMax + limits.pingEveryMs);
  const isRecent = clock.reading() - floor < expectedMs * HLC_TICKS;
  const hasTime = jobs.every(({ deadlineMs }) => timers.nowMs() - beganMs < (deadlineMs - beganMs) / 4);
  return isRecent && hasTime;
}

/**
 * Builds a tombstone for a proposal on an absent key. The acceptors store a row with the outcomes, and
 * tombstone GC later removes that row together with the tombstone. Null if no timestamp can be issued now.
 */
function tombstoneFor(
  { topology }: CoordinatorDeps,
  { outcomes }: ProposalPlan,
  rules: BatchRules,
): Bytes | null {
  const { policy, nowMs, actorEpoch, actorFloor, issue } = rules;
  if (policy.conflicts === "joined") {
    const write = { after: null, effects: NO_EFFECTS, isChange: false };
    return writeEffects(null, null, write, rules, outcomes)?.record ?? null;
  }
  const clock = issue(actorEpoch + actorFloor);
  const base = { clock: 0, member: 0, region: topology.region };
  const dot = casDot(clock, actorEpoch, actorFloor);
  const version = { dot, kind: "tombstone", expiryMs: 0, value: EMPTY_BYTES, base } as const;
  return clock === 0 ? null : (writeOver(null, EMPTY_BYTES, version, nowMs)?.record ?? null);
}
