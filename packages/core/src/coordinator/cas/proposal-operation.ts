/**
 * The proposer of one key: runs CASPaxos rounds back to back while jobs are queued (Rystsov, "CASPaxos",
 * 2018).
 *
 * 1. *Prepare*: a majority promises a ballot and reports its accepted and committed records.
 * 2. *Decide* a batch of jobs, on the record accepted at the highest ballot merged with the committed records
 *    (`attempt.ts`). Versions that the new record drops unread go to the conflict ledgers of a majority.
 * 3. *Accept* at a majority, on disk. The record is now chosen, even if another member completes the round.
 * 4. *Commit*: replicate the record, fsynced at a majority, and answer the jobs.
 *
 * Where several regions decide, "a majority" means a majority of the replicas in a majority of them
 * (`algorithms/quorum/regions.ts`). The commit of a global key waits only for this region.
 *
 * If no job writes anything, the prepare may be all that is needed: when a majority holds the same record and
 * has accepted nothing newer, that record is the answer. Otherwise a full round runs with the current record,
 * so that the next reader finds the same. A batch of reads first prepares without a ballot, which preempts no
 * other proposer.
 *
 * The state has three lifetimes, and each is an object that is replaced whole: the batch, the attempt and the
 * phase.
 */
import { assert, unreachable } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import type { Epoch } from "../../model/topology.ts";
import { type Ballot, NO_BALLOT, compareBallots } from "../../algorithms/paxos/ballot.ts";
import { regionOf } from "../../algorithms/ring/regions.ts";
import { latestClock } from "../../algorithms/version/record.ts";
import type { TimestampWaiter } from "../../replication/replica/timestamp-issuer.ts";
import type { KeyEntry, RecordHandler } from "../../storage/records/key-entry.ts";
import type { PreparedReply } from "../../wire/messages.ts";
import { type CoordinatorDeps, CoordinatorOperation } from "../operation/coordination.ts";
import { lingerMs, lingerTarget } from "../operation/linger.ts";
import { STALLED } from "../operation/request-checks.ts";
import { NO_SPARES, type Spares } from "../operation/spares.ts";
import { Commit } from "../write/commit.ts";
import { Acceptors } from "./acceptors.ts";
import { Attempt, type Proposal } from "./attempt.ts";
import { backoffMs } from "./backoff.ts";
import { BATCH_MAX, Batch } from "./batch.ts";
import type { ConditionalJob } from "./conditional-job.ts";
import { GAVE_WAY, givesWay } from "./giving-way.ts";
import { type ProposalPlan, answerAll, refuseAll } from "./plan.ts";
import { ReturningClients } from "./returning-clients.ts";

/**
 * For each phase, the phases that may precede it. Four are outside Paxos. `opening`: reading this member's
 * own record. `logging`: waiting for the acceptors' conflict ledgers. `backoff`: waiting before a retry,
 * usually after losing to another proposer. `lingering`: waiting briefly for the last round's clients to join
 * the next one.
 */
const COMES_AFTER = {
  opening: ["opening", "preparing", "logging", "accepting", "committing", "backoff", "lingering"],
  preparing: ["opening", "preparing"],
  logging: ["preparing"],
  accepting: ["preparing", "logging"],
  committing: ["accepting"],
  backoff: ["preparing", "logging", "accepting"],
  lingering: ["committing"],
};

class Phase {
  readonly name: keyof typeof COMES_AFTER;
  readonly beganMs: number;
  /** True while requests are being sent, during which the local acceptor may answer synchronously. */
  isAsking = false;
  /** Sends the phase's request, and returns false if it was definitely not sent. */
  isSent: (replica: MemberId) => boolean = () => false;
  /** The acceptors that have not been asked, because the others are a quorum. */
  spares = NO_SPARES;
  /** True once an acceptor has refused the ballot. */
  isContested = false;
  /** The most specific error that an acceptor has answered. */
  refusal: OutcomeCode = "QUORUM";
  /** The queue length that ends lingering. */
  lingersFor = Infinity;
  /** The step that follows logging. */
  onLogged: (() => void) | null = null;

  constructor(name: Phase["name"], beganMs: number) {
    this.name = name;
    this.beganMs = beganMs;
  }

  /** Whether the phase waits for the answers of acceptors. */
  get isPolling(): boolean {
    return this.name === "preparing" || this.name === "logging" || this.name === "accepting";
  }
}

/** Interval at which a batch is decided again while it waits for restarted acceptors to be confirmed. */
const CONFIRMATION_POLL_MS = 50;

/** The error for requests that were never proposed. Others may have been chosen, so they end in UNKNOWN. */
const DECIDED_ELSEWHERE =
  "another region is taking over conditional writes in this namespace; nothing was written; retry";
const NOT_COMMITTED =
  "the write reached consensus but could not be committed on a majority of the replicas (outcome unknown)";

export class ProposalOperation extends CoordinatorOperation implements RecordHandler, TimestampWaiter {
  readonly #key: Bytes;
  readonly #queue: ConditionalJob[];
  readonly #ended: () => void;
  readonly #acceptors: Acceptors;
  readonly #returning = new ReturningClients();
  /** The highest competing ballot that an acceptor has reported. The next ballot must exceed it. */
  #outbid: Ballot = NO_BALLOT;
  #batch = new Batch([], 0, 0);
  #attempt = new Attempt(NO_BALLOT, null);
  #phase = new Phase("opening", 0);

  /** `ended` is called when `queue` is empty and no round is running. */
  constructor(deps: CoordinatorDeps, storageKey: Bytes, queue: ConditionalJob[], ended: () => void) {
    super(deps);
    this.#key = storageKey;
    this.#queue = queue;
    this.#ended = ended;
    this.#acceptors = new Acceptors(deps, storageKey, this);
  }

  /** Begins the next batch, or ends the operation if the queue is empty. */
  start(): void {
    assert(this.#attempt.commit === null, "a batch begins only after the commit phase of the last one");
    this.#phase.lingersFor = Infinity;
    this.#batch = new Batch(this.#queue, this.deps.timers.nowMs(), this.#decidingSince);
    if (this.#batch.jobs.length > 0) return this.#open();
    this.retire();
    this.#ended();
  }

  /** Called when a job joins the queue. */
  onQueued(): void {
    this.#returning.onArrived(this.deps.timers.nowMs());
    if (this.#queue.length >= this.#phase.lingersFor) this.start();
  }

  /** Begins an attempt by reading this member's own record. */
  #open(): void {
    const { placement, disk, store } = this.deps;
    const { hasProposed } = this.#batch;
    this.#acceptors.renew();
    const { shortage, namespace } = this.#acceptors;
    if (!placement.decidesHere(namespace)) return this.#refuse("QUORUM", DECIDED_ELSEWHERE);
    if (disk.isStalled && !hasProposed) return this.#refuse(STALLED.code, STALLED.text);
    if (shortage !== null && !hasProposed) return this.#refuse("QUORUM", shortage);
    if (this.#givesWay) return this.#refuse("QUORUM", GAVE_WAY);
    this.#enter("opening");
    store.withEntry(this.#key, true, this, this.id);
  }

  get #givesWay(): boolean {
    return givesWay(this.deps, this.#acceptors, this.#batch, this.#outbid);
  }

  onEntry(tag: number, entry: KeyEntry): void {
    if (tag !== this.id) return;
    if (entry.corrupt) this.deps.repairer.repair(entry, null);
    const own = entry.corrupt ? null : entry.committed;
    this.deps.known.share(entry, this.#acceptors.where.replicas);
    this.#prepare(own, !this.#batch.isRead || this.#acceptors.needsRoundFor(own));
  }

  onCommitted(): void {
    // Never called: the commit phase appends through its own `LocalMerge`.
  }

  #prepare(own: Bytes | null, needsBallot: boolean): void {
    const { clock, issuer } = this.deps;
    this.#enter("preparing");
    if (needsBallot && clock.tooFarAhead(this.#outbid.clock)) return this.#refuse("CLOCK", "");
    const issued = needsBallot ? issuer.issue(this.#outbid.clock) : 0;
    if (needsBallot && issued === 0) return this.#awaitTimestamps();
    const ballot = needsBallot ? this.#acceptors.ballotAt(issued) : NO_BALLOT;
    this.#attempt = new Attempt(ballot, own);
    this.#begin((replica) => this.#acceptors.prepare(replica, this.#deadline, ballot, own));
  }

  override onPrepared(peer: MemberId, code: OutcomeCode, reply: PreparedReply): void {
    if (this.#phase.name !== "preparing" || !this.#acceptors.poll.isAwaited(peer)) return;
    if (code === "OK") this.#attempt.promises.add(reply);
    this.#onAnswer(peer, code, reply.promised);
  }

  #decide(): void {
    const batch = this.#batch;
    this.#returning.prepareMs = this.deps.timers.nowMs() - this.#phase.beganMs;
    batch.dropTimedOut();
    if (batch.jobs.length === 0) return this.#refuse("TIMEOUT", "");
    const decision = this.#attempt.decide(this.deps, this.#acceptors, batch);
    switch (decision.next) {
      case "answer":
        return this.#answer(decision.plan);
      case "propose":
        return this.#propose(decision);
      case "prepare":
        return this.#prepare(this.#attempt.own, true);
      case "reopen":
        return this.#open();
      case "postpone":
        return this.#postpone(decision.plan);
      case "await-confirmation":
        this.#watch(CONFIRMATION_POLL_MS);
        return this.#askSpares();
    }
  }

  /** Undecided jobs return to the queue, unless an earlier proposal of the batch may still be chosen. */
  #postpone({ evaluations, record }: ProposalPlan): void {
    if (this.deps.clock.tooFarAhead(latestClock(record))) return this.#refuse("CLOCK", "");
    if (!this.#batch.hasProposed) this.#batch.keepFirst(Math.max(1, evaluations.length));
    this.#awaitTimestamps();
  }

  #awaitTimestamps(): void {
    this.#backOff();
    this.deps.issuer.wait(this);
  }

  onCeilingRaised(): void {
    // The operation may have ended (`id` is 0) while it waited for the clock ceiling to reach the disk.
    if (this.#phase.name === "backoff" && this.id !== 0) this.#open();
  }

  #propose(proposal: Proposal): void {
    // An acceptor whose state is corrupt has forgotten its promises. It may still accept this ballot if all
    // other acceptors have promised it, because no lower ballot can be chosen without one of them.
    const corrupt = this.#acceptors.poll.lastCorrupt;
    const entries = this.#attempt.entriesOfDropped(this.deps, this.#key, proposal.plan);
    if (entries.length === 0) return this.#accept(proposal, corrupt);
    this.#enter("logging");
    this.#phase.onLogged = () => {
      // A job that has timed out was told that nothing was written, so this plan must not be proposed.
      if (this.#batch.jobs.some(({ isDone }) => isDone)) this.#open();
      else this.#accept(proposal, corrupt);
    };
    this.#begin((replica) =>
      this.#acceptors.log(replica, entries, (code) => this.#onAnswer(replica, code, NO_BALLOT)),
    );
  }

  /** `corrupt` is an acceptor that may replace its corrupt state with this proposal, or 0. */
  #accept({ plan, record }: Proposal, corrupt: MemberId): void {
    const { ballot } = this.#attempt;
    assert(
      this.#acceptors.isCurrent(ballot),
      "a value is proposed only at a ballot from after the key's last fence",
    );
    assert(plan.evaluations.length === plan.jobs.length, "a proposal decides all jobs of its batch");
    this.#attempt.proposal = { plan, record };
    for (const [i, evaluation] of plan.evaluations.entries())
      if (plan.jobs[i]?.isRead === false) plan.jobs[i].proposed.push(evaluation);
    this.#batch.hasUnrecordedReply ||= plan.jobs.some(
      ({ isOffer, requester, envelope }) =>
        isOffer && plan.outcomes.find(requester, envelope.id)?.isLeftOut === true,
    );
    // Logging has just woken all acceptors, so a spare would save little, and the first answers come sooner.
    const isForAll = corrupt !== 0 || this.#phase.name === "logging";
    this.#enter("accepting");
    const proposal = { ballot, outcomes: plan.outcomes.encode(), record };
    const isSent = (replica: MemberId): boolean =>
      this.#acceptors.accept(replica, this.#deadline, replica === corrupt, proposal);
    this.#begin(isSent, isForAll);
  }

  override onAccepted(peer: MemberId, code: OutcomeCode, promised: Ballot): void {
    if (this.#phase.name === "accepting" && this.#acceptors.poll.isAwaited(peer))
      this.#onAnswer(peer, code, promised);
  }

  /** Replicates the chosen record. */
  #commit(): void {
    const attempt = this.#attempt;
    assert(attempt.proposal !== null, "only a proposed record is committed");
    const { record } = attempt.proposal;
    const commit = new Commit(this.deps, this.#acceptors.where, this.#acceptors.regions);
    attempt.commit = commit;
    this.deps.regions.enqueue(this.#key, null);
    commit.send(this.id, this.#deadline, record, () => {
      // A commit that `onTopology` has replaced may reach the local disk after this operation has ended.
      if (attempt.commit === commit) this.#settle();
    });
    this.#settle();
  }

  override onReplicated(peer: MemberId, code: OutcomeCode, fsynced: boolean): void {
    // `EPOCH` is not a failure: this member's topology is stale. When the new one arrives, `onTopology`
    // commits to the new replicas.
    if (code !== "EPOCH") this.#attempt.commit?.onAnswer(peer, code, fsynced);
    this.#settle();
  }

  #answer(plan: ProposalPlan): void {
    const { timers, topology, placement } = this.deps;
    const batch = this.#batch;
    const isDistant =
      placement.hasShortRounds(this.#acceptors.namespace) &&
      batch.jobs.some(({ requester }) => regionOf(topology, requester) !== topology.region);
    const target = isDistant
      ? BATCH_MAX
      : Math.min(lingerTarget(batch.jobs.length, this.#queue.length), BATCH_MAX);
    const nowMs = timers.nowMs();
    const waitMs = isDistant
      ? this.#returning.onAnswered(batch.jobs.length, nowMs)
      : lingerMs(nowMs - batch.beganMs);
    answerAll(this.deps, plan, this.#endCommit());
    if (this.#phase.name !== "committing" || this.#queue.length >= target) return this.start();
    batch.jobs = [];
    this.#enter("lingering");
    this.#phase.lingersFor = target;
    timers.after(this, waitMs);
  }

  /** Fails all jobs of the batch and begins the next one. Proposed jobs end in `UNKNOWN` (`refuseAll`). */
  #refuse(code: OutcomeCode, text: string): void {
    this.#endCommit();
    refuseAll(this.#batch.jobs, code, text);
    this.start();
  }

  /** Ends the commit phase, if any. A straggler watch may take over this operation's ID for late replies. */
  #endCommit(): Commit | null {
    const { commit } = this.#attempt;
    this.#attempt.commit = null;
    if (commit?.stop(this.id) === true) this.id = 0;
    return commit;
  }

  /** Null if the phase asks all acceptors at once, as it does across regions, where a hedge would be slow. */
  get #spares(): Spares | null {
    const { name } = this.#phase;
    const isLocal = this.#acceptors.regions.length === 1;
    return isLocal && (name === "preparing" || name === "accepting") ? this.deps.spares[name] : null;
  }

  /** Sends the phase's request to a bare majority if that is likely to answer soon, and otherwise to all. */
  #begin(isSent: Phase["isSent"], isForAll = false): void {
    const phase = this.#phase;
    const { members, where } = this.#acceptors;
    const spares = isForAll ? null : this.#spares;
    phase.isSent = isSent;
    phase.spares = spares?.among(members, where.w) ?? NO_SPARES;
    if (spares === null || phase.spares.length === 0) return this.#ask(members);
    this.#watch(spares.nextDelayMs());
    this.#ask(members.filter((replica) => !phase.spares.includes(replica)));
  }

  #askSpares(): void {
    const { spares } = this.#phase;
    this.#phase.spares = NO_SPARES;
    if (spares.length > 0) this.#ask(spares);
  }

  #ask(replicas: readonly MemberId[]): void {
    const phase = this.#phase;
    phase.isAsking = true;
    for (const replica of replicas) if (!phase.isSent(replica)) this.#fail(replica, "QUORUM", NO_BALLOT);
    phase.isAsking = false;
    this.#settle();
  }

  #onAnswer(peer: MemberId, code: OutcomeCode, promised: Ballot): void {
    this.#batch.answerMs = Math.max(this.#batch.answerMs, this.deps.timers.nowMs() - this.#phase.beganMs);
    if (code === "OK") {
      this.#acceptors.poll.onSuccess(peer);
      this.#spares?.onAnswered(peer);
    } else this.#fail(peer, code, promised);
    this.#settle();
  }

  #fail(replica: MemberId, code: OutcomeCode, promised: Ballot): void {
    const phase = this.#phase;
    this.#acceptors.poll.onFailure(replica, code === "CORRUPT");
    if (compareBallots(promised, this.#outbid) > 0) this.#outbid = promised;
    if ((code === "CONFLICT" || code === "EPOCH") && !phase.isContested) {
      // The other acceptors may still form a majority, but one may hang, so wait for only one backoff.
      phase.isContested = true;
      this.#watch(backoffMs(this.deps, this.#acceptors, this.#batch.failures++, this.#batch.answerMs));
    }
    // An error such as `CORRUPT` tells the client more than an unreachable replica or a lost ballot does.
    if (code !== "CONFLICT" && code !== "QUORUM") phase.refusal = code;
  }

  /** Takes the next step if the current phase has reached its majority, or no longer can. */
  #settle(): void {
    const { name, isAsking, isPolling, isContested, refusal, onLogged } = this.#phase;
    const { proposal, commit } = this.#attempt;
    const { poll } = this.#acceptors;
    if (commit !== null && proposal !== null) {
      if (commit.state === "reached") this.#answer(proposal.plan);
      else if (commit.state === "impossible") this.#refuse("UNKNOWN", NOT_COMMITTED);
    } else if (isAsking || !isPolling) return;
    else if (poll.isReached && name === "preparing") this.#decide();
    else if (poll.isReached && onLogged !== null) onLogged();
    else if (poll.isReached) {
      this.#enter("committing");
      this.#commit();
    } else if (this.#phase.spares.length > 0 && poll.needsMore) this.#askSpares();
    else if (poll.isLost && isContested && this.#givesWay) this.#refuse("QUORUM", GAVE_WAY);
    else if (poll.isLost && (isContested || this.#batch.hasProposed)) this.#backOff();
    else if (poll.isLost) this.#refuse(refusal, "");
  }

  /** Waits before the next attempt, longer after each failure. */
  #backOff(): void {
    const batch = this.#batch;
    const failures = this.#phase.isContested ? batch.failures - 1 : batch.failures++;
    this.#enter("backoff");
    this.deps.timers.after(this, backoffMs(this.deps, this.#acceptors, failures, batch.answerMs));
  }

  override onTimer(): void {
    const { name, isContested } = this.#phase;
    if (name === "lingering") return this.start();
    if (this.#batch.jobs.every(({ isDone }) => isDone)) return this.#refuse("TIMEOUT", "");
    this.#watch();
    if (name === "backoff" || isContested) this.#open();
    else if (this.#phase.spares.length > 0) this.#hedge();
    else if (name === "preparing") this.#settle();
  }

  #hedge(): void {
    const { members, poll } = this.#acceptors;
    const late = members.filter((replica) => poll.isAwaited(replica));
    this.#spares?.onLate(late);
    // An acceptor that is late in the prepare phase would delay the accept phase too.
    this.deps.spares.accepting.stopRelyingOn(late);
    this.#askSpares();
  }

  /**
   * If the key's partition has moved, votes of the old acceptors no longer count. Retries with the new
   * replicas, which either finds the value that was accepted or decides the jobs again.
   */
  override onTopology(): void {
    const { self, placement } = this.deps;
    if (!this.#acceptors.follow()) return;
    const { namespace, where } = this.#acceptors;
    const { name, isPolling } = this.#phase;
    const isDecider = placement.decidesHere(namespace) && where.replicas.includes(self);
    if (!isDecider || this.#batch.decidingSince !== this.#decidingSince)
      this.#refuse("QUORUM", DECIDED_ELSEWHERE);
    else if (isPolling) this.#backOff();
    else if (name === "committing") {
      this.register();
      this.#commit();
    }
  }

  override onPeerDown(peer: MemberId): void {
    this.#attempt.commit?.onFailure(peer);
    this.#lose(peer);
  }

  override onBulkDown(peer: MemberId): void {
    this.#attempt.commit?.onBulkDown(peer);
    this.#lose(peer);
  }

  /** Counts an awaited peer as failed after its link broke. It may have the request, but cannot reply. */
  #lose(peer: MemberId): void {
    if (this.#acceptors.poll.isAwaited(peer)) this.#fail(peer, "QUORUM", NO_BALLOT);
    this.#settle();
  }

  /** Fails requests immediately in an isolated region, instead of letting them wait for their deadlines. */
  override onPeerSilent(): void {
    const { regions, shortage } = this.#acceptors;
    if (regions.length > 1 && this.#batch.jobs.length > 0 && shortage !== null)
      this.#refuse("QUORUM", shortage);
  }

  /**
   * Revokes the acknowledgments of a peer that lost data. Its promises stay valid, because
   * after recovery it refuses all ballots up to its clock at that time.
   */
  override onPeerLostData(peer: MemberId): void {
    this.#attempt.commit?.onDataLost(peer);
    const { name } = this.#phase;
    if ((name === "logging" || name === "accepting") && this.#acceptors.poll.hasPositiveReply(peer))
      this.#fail(peer, "QUORUM", NO_BALLOT);
    this.#settle();
  }

  /** Refuses the queued jobs. A proposed batch continues, because the other replicas can decide it. */
  override onDiskStalled(): void {
    refuseAll(this.#queue.splice(0), STALLED.code, STALLED.text);
    if (!this.#batch.hasProposed && this.#phase.name !== "committing")
      this.#refuse(STALLED.code, STALLED.text);
  }

  /** Starts a phase under a new operation ID, so that late replies to earlier phases are dropped. */
  #enter(name: Phase["name"]): void {
    if (!COMES_AFTER[name].includes(this.#phase.name))
      unreachable(`phase ${name} must not follow phase ${this.#phase.name}`);
    this.#phase = new Phase(name, this.deps.timers.nowMs());
    this.#acceptors.beginPhase();
    this.register();
    this.#watch();
  }

  /** Sets the timer to fire after `delayMs`, or just after the last job's deadline if that is sooner. */
  #watch(delayMs = Infinity): void {
    const { timers } = this.deps;
    timers.at(this, Math.min(timers.nowMs() + delayMs, this.#batch.lastMs + 1));
  }

  /** The latest deadline of the batch's jobs, as a hybrid clock value for messages. */
  get #deadline(): number {
    return this.deadlineClock(Math.max(0, this.#batch.lastMs - this.deps.timers.nowMs()));
  }

  /**
   * An epoch whose change ends the current batch: normally that of the last takeover. With joint quorums, a
   * takeover only changes the acceptors, as a move does, so a batch continues as long as the actor is the
   * same.
   */
  get #decidingSince(): Epoch {
    const { placement } = this.deps;
    const { namespace } = this.#acceptors;
    const decision = placement.decisionOf(namespace);
    return placement.hasJointQuorums(namespace) ? decision.actorEpoch : decision.since;
  }
}
