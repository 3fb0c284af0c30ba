/**
 * The proposer of one key: CASPaxos rounds, one after the other while jobs are queued (Rystsov, "CASPaxos", 2018).
 *
 * 1. *Prepare*: a majority promises a ballot and reports what it has accepted and committed. When the last round brought a
 *    promise for this ballot, a *look* is enough, which waits for no disk. It cannot be left out: plain writes ask no acceptor,
 *    and only a message that left after the jobs came finds all that were acknowledged before.
 * 2. *Decide* all queued jobs, on the record accepted at the highest ballot merged with what is committed (`plan.ts`).
 * 3. *Accept* at a majority, on disk. The record is now chosen, even if another member completes the round.
 * 4. *Commit*: replicate the record, fsynced at a majority, and answer the jobs.
 *
 * When nothing is to be written, *looking* is enough: if a majority holds the same record and has accepted nothing
 * newer, that is the answer. Otherwise a round runs with the current record, so that the next reader finds the same.
 */
import { assert, unreachable } from "../../base/assert.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import { type Ballot, NO_BALLOT, compareBallots, isBallot } from "../../paxos/ballot.ts";
import type { MintWaiter } from "../../replica/minter.ts";
import { namespaceOfRecordKey } from "../../storage/keyspace.ts";
import type { KeyEntry, RecordHandler } from "../../storage/records/key-entry.ts";
import { sharedRunOf } from "../../topology/namespace-regions.ts";
import { casDot } from "../../version/cas-actor.ts";
import { latestClock } from "../../version/record.ts";
import { ACCEPT_REPAIRS, type PreparedReply } from "../../wire/messages.ts";
import type { CoordinatorParts } from "../operation/coordination.ts";
import { lingerMs, lingerTarget } from "../operation/linger.ts";
import { STALLED } from "../operation/request-checks.ts";
import { type Written, writeOver } from "../write/build-record.ts";
import { Commit } from "../write/commit.ts";
import type { Replication } from "../write/replication.ts";
import { Acceptors } from "./acceptors.ts";
import type { KeyProposer } from "./key-proposer.ts";
import { type Plan, answerAll, refuseAll, writesOf } from "./plan.ts";
import { Promises } from "./promises.ts";
import { ProposalFrame, headBytes } from "./proposal-frame.ts";

/**
 * `opening`: its own record is read. `resting`: another proposer was faster; it tries again in a moment. `lingering`: the
 * clients of the last round are given a moment to join the next one.
 */
type Phase = "opening" | "looking" | "preparing" | "accepting" | "committing" | "resting" | "lingering";

const BATCH_MAX = 256;

/** For requests of which nothing was proposed. What was proposed ends in UNKNOWN: the region that decides now may have it. */
const DECIDED_ELSEWHERE =
  "another region comes to decide conditional writes of this namespace; nothing was written; retry";

const ANY: readonly Phase[] = [
  "opening",
  "looking",
  "preparing",
  "accepting",
  "committing",
  "resting",
  "lingering",
];

/** The phases that may come before each. */
const COMES_AFTER: Readonly<Record<Phase, readonly Phase[]>> = {
  opening: ANY,
  looking: ["opening"],
  preparing: ["opening", "looking"],
  accepting: ["looking", "preparing"],
  committing: ["accepting"],
  resting: ["opening", "looking", "preparing", "accepting"],
  lingering: ["committing"],
};

export class ProposalOperation extends ProposalFrame implements RecordHandler, MintWaiter {
  readonly #proposer: KeyProposer;
  readonly #ended: () => void;
  readonly #acceptors: Acceptors;
  #phase: Phase = "opening";
  /** What is proposed in this round. */
  #proposed: { readonly plan: Plan; readonly record: Bytes; readonly outcomes: Bytes } | null = null;
  #ballot: Ballot = NO_BALLOT;
  #next: Ballot = NO_BALLOT;
  /** Of this member; null: none, or it is corrupt. */
  #own: Bytes | null = null;
  #promises = new Promises(null);
  /** The highest ballot that stood in the way. */
  #outbid: Ballot = NO_BALLOT;
  /** An acceptor has refused the ballot of this phase. */
  #isContested = false;
  #refusal: OutcomeCode = "QUORUM";
  #failures = 0;
  #isAsking = false;
  /** When the jobs of this round were taken, and how many the next one waits for. */
  #beganMs = 0;
  #lingersFor = Infinity;
  #committing: Commit | null = null;

  constructor(parts: CoordinatorParts, proposer: KeyProposer, ended: () => void) {
    super(parts, proposer.key);
    this.#proposer = proposer;
    this.#ended = ended;
    this.#acceptors = new Acceptors(parts, proposer.key, this);
  }

  start(): void {
    this.#begin();
  }

  /** A job has joined the queue. */
  onQueued(): void {
    if (this.#proposer.queue.length >= this.#lingersFor) this.#begin();
  }

  onEntry(tag: number, entry: KeyEntry): void {
    if (this.#phase !== "opening" || tag !== this.id) return;
    if (entry.corrupt) this.parts.repairer.repair(entry, null);
    this.#own = entry.corrupt ? null : entry.committed;
    const isRead = this.jobs.every((job) => job.isRead);
    if (this.#hasProposed || (entry.corrupt && !isRead)) this.#prepare();
    // Where nothing is to be written, no acceptor has to remember a ballot: of a key that is not there none would be forgotten.
    else if (isRead || isBallot(this.#proposer.ballot) || !this.decided(this.#own).needsRound) this.#look();
    else this.#prepare();
  }

  onCommitted(): void {
    // Appends are those of a merge.
  }

  onMintable(): void {
    // The operation may have ended while it waited for the disk.
    if (this.#phase === "resting" && this.id !== 0) this.#open();
  }

  override onPrepared(peer: MemberId, code: OutcomeCode, reply: PreparedReply): void {
    const isAsked = this.#phase === "looking" || this.#phase === "preparing";
    if (!isAsked || !this.poll.isAwaited(peer)) return;
    if (code === "OK") {
      this.poll.onGood(peer);
      this.#promises.add(reply);
    } else this.#fail(peer, code, reply.promised);
    this.#settle();
  }

  override onAccepted(peer: MemberId, code: OutcomeCode, promised: Ballot): void {
    if (this.#phase !== "accepting" || !this.poll.isAwaited(peer)) return;
    if (code === "OK") this.poll.onGood(peer);
    else this.#fail(peer, code, promised);
    this.#settle();
  }

  override onReplicated(peer: MemberId, code: OutcomeCode, fsynced: boolean): void {
    // `EPOCH`: this member's topology is behind. It learns the next one, and commits there.
    if (code !== "EPOCH") this.#committing?.onAnswer(peer, code, fsynced);
    this.#settle();
  }

  /** Votes of the acceptors before count no more. What they accepted is found, or decided anew. */
  override onTopology(): void {
    const before = this.#phase;
    if (!this.follow()) return;
    this.#proposer.forget();
    this.#next = NO_BALLOT;
    if (!this.isOfRun) {
      this.#refuse("QUORUM", DECIDED_ELSEWHERE);
      return;
    }
    if (before === "committing") {
      this.register();
      this.#sendCommit([]);
    }
    if (before === "looking" || before === "preparing" || before === "accepting") this.#rest();
  }

  override onPeerDown(peer: MemberId): void {
    if (this.#phase === "committing") this.#committing?.replication.onFailure(peer);
    else this.#lose(peer);
    this.#settle();
  }

  override onBulkDown(peer: MemberId): void {
    if (this.#phase === "committing") this.#committing?.replication.onBulkDown(peer);
    else this.#lose(peer);
    this.#settle();
  }

  /** Promises stay good: it refuses all ballots up to the clock at which it has recovered. */
  override onPeerForgot(peer: MemberId): void {
    if (this.#phase === "committing") this.#committing?.replication.onForgotten(peer);
    else if (this.#phase === "accepting" && this.poll.hasAnsweredWell(peer))
      this.#fail(peer, "QUORUM", NO_BALLOT);
    this.#settle();
  }

  /** A round that has proposed something goes on, because the other replicas can decide it. The queue does not wait for it. */
  override onDiskStalled(): void {
    refuseAll(this.#proposer.queue.splice(0), STALLED.code, STALLED.text);
    if (!this.#hasProposed && this.#phase !== "committing") this.#refuse(STALLED.code, STALLED.text);
  }

  override onTimer(): void {
    if (this.#phase === "lingering") {
      this.#begin();
      return;
    }
    if (this.jobs.every(({ isDone }) => isDone)) {
      // All have given up waiting.
      this.#refuse("TIMEOUT", "");
      return;
    }
    this.watch();
    if (this.#phase === "resting" || (this.#isContested && this.#phase !== "committing")) this.#open();
  }

  /** Something of these jobs may be chosen yet. Only what is chosen above it settles that. */
  get #hasProposed(): boolean {
    return this.jobs.some(({ isProposed }) => isProposed);
  }

  /** Takes what has queued up. */
  #begin(): void {
    const { queue } = this.#proposer;
    this.#proposed = null;
    this.#failures = 0;
    this.#beganMs = this.parts.timers.nowMs();
    this.#lingersFor = Infinity;
    this.beginRun();
    this.jobs = queue.splice(0, BATCH_MAX).filter(({ isDone }) => !isDone);
    if (this.jobs.length > 0) this.#open();
    else if (queue.length > 0) this.#begin();
    else {
      this.retire();
      this.#ended();
    }
  }

  #open(): void {
    this.renew();
    const { reachable } = this;
    if (!this.isDecider) {
      this.#refuse("QUORUM", DECIDED_ELSEWHERE);
      return;
    }
    if (this.parts.disk.isStalled && !this.#hasProposed) {
      this.#refuse(STALLED.code, STALLED.text);
      return;
    }
    if (reachable < this.where.w && !this.#hasProposed) {
      const text = `only ${reachable} of the ${this.where.w} replicas asked for can be reached; nothing was written`;
      this.#refuse("QUORUM", text);
      return;
    }
    this.#enter("opening");
    this.parts.store.withEntry(this.where.storageKey, true, this, this.id);
  }

  #look(): void {
    this.#enter("looking");
    this.#askAll(NO_BALLOT);
  }

  #prepare(): void {
    const { clock, minter } = this.parts;
    this.#enter("preparing");
    if (clock.tooFarAhead(this.#outbid.clock)) {
      this.#refuse("CLOCK", "");
      return;
    }
    const minted = minter.mint(this.#outbid.clock);
    if (minted === 0) {
      this.#rest();
      minter.wait(this);
      return;
    }
    this.#proposer.forget();
    this.#askAll(this.ballotAt(minted));
  }

  /** All replicas are asked, so that no single one is waited for. */
  #askAll(ballot: Ballot): void {
    const head = headBytes(this.#own);
    this.#ballot = ballot;
    this.#promises = new Promises(this.#own);
    this.#ask(() => {
      for (const replica of this.where.replicas) {
        this.poll.ask(replica);
        if (!this.#acceptors.prepare(replica, this.deadline, ballot, head))
          this.#fail(replica, "QUORUM", NO_BALLOT);
      }
    });
  }

  /** Answers may come while some are still to be asked. */
  #ask(all: () => void): void {
    this.#isAsking = true;
    all();
    this.#isAsking = false;
    this.#settle();
  }

  #settle(): void {
    if (this.#isAsking) return;
    if (this.#phase === "committing") {
      this.#settleCommit();
      return;
    }
    if (this.#phase === "opening" || this.#phase === "resting" || this.#phase === "lingering") return;
    if (this.poll.isReached) this.#onMajority();
    else if (this.poll.isLost) this.#onRefused();
  }

  #onMajority(): void {
    const { ballot, outcomes } = this.#proposer;
    const { promised, isClean } = this.#promises;
    if (this.#phase === "accepting") this.#commit();
    else if (this.#phase === "preparing") this.#decide(this.#ballot, this.#promises.outcomes);
    else if (isBallot(ballot) && compareBallots(promised, ballot) === 0) this.#decide(ballot, outcomes);
    else if (isClean) this.#decide(NO_BALLOT, EMPTY_BYTES);
    else this.#prepare();
  }

  /** `ballot`: promised to this member by a majority; none: it has only looked, and does not know the outcomes. */
  #decide(ballot: Ballot, outcomes: Bytes): void {
    // The client of a request that timed out was told that nothing was written, or that it is not known.
    this.jobs = this.jobs.filter(({ isDone }) => !isDone);
    if (this.jobs.length === 0) {
      this.#refuse("TIMEOUT", "");
      return;
    }
    const base = this.#promises.base();
    const plan = this.decided(base, outcomes);
    if (plan.verdicts.length < this.jobs.length) this.#postpone(plan);
    else if (!this.isFirm(base, plan.nowMs)) this.#open();
    else if (!plan.needsRound && this.#promises.isClean) this.#answer(plan);
    else if (isBallot(ballot)) this.#propose(plan, ballot);
    else this.#prepare();
  }

  /** Clocks ran out: those that could not be decided go back, unless a proposal may yet answer them; or all wait. */
  #postpone({ verdicts, record }: Plan): void {
    const { clock, minter } = this.parts;
    if (clock.tooFarAhead(latestClock(record))) {
      this.#refuse("CLOCK", "");
      return;
    }
    if (!this.#hasProposed) this.#proposer.queue.unshift(...this.jobs.splice(Math.max(1, verdicts.length)));
    this.#rest();
    minter.wait(this);
  }

  /** Outcomes of a key that is not there are proposed with a tombstone, so that the acceptors' rows are forgotten with it. */
  #tombstone({ nowMs }: Plan): Bytes | null {
    const { placement, minter, topology } = this.parts;
    const clock = minter.mint(0);
    const { run } = placement.decisionOf(namespaceOfRecordKey(this.where.storageKey));
    const base = { clock: 0, member: 0, region: sharedRunOf(topology) };
    const version = {
      dot: casDot(clock, run),
      kind: "tombstone",
      expiryMs: 0,
      value: EMPTY_BYTES,
      base,
    } as const;
    return clock === 0 ? null : (writeOver(null, EMPTY_BYTES, version, nowMs)?.record ?? null);
  }

  #propose(plan: Plan, ballot: Ballot): void {
    const record = plan.record ?? this.#tombstone(plan);
    if (record === null) {
      this.#postpone(plan);
      return;
    }
    const outcomes = plan.outcomes.encode();
    this.#proposed = { plan, record, outcomes };
    for (const [i, verdict] of plan.verdicts.entries())
      if (plan.jobs[i]?.isRead === false) plan.jobs[i].proposed.push(verdict);
    // Where all others have promised, a corrupt acceptor may accept: nothing lower is chosen without one of them.
    const corrupt = this.#phase === "preparing" ? this.poll.lastCorrupt : 0;
    this.#proposer.forget();
    this.#enter("accepting");
    this.#ballot = ballot;
    const minted = this.parts.minter.mint(ballot.clock);
    this.#next = minted === 0 ? NO_BALLOT : this.ballotAt(minted);
    const proposal = { ballot, outcomes, next: this.#next, record };
    this.#ask(() => {
      for (const replica of this.where.replicas) {
        const bits = replica === corrupt ? ACCEPT_REPAIRS : 0;
        this.poll.ask(replica);
        if (!this.#acceptors.accept(replica, this.deadline, bits, proposal))
          this.#fail(replica, "QUORUM", NO_BALLOT);
      }
    });
  }

  /** No majority can be had any more. */
  #onRefused(): void {
    this.#proposer.forget();
    if (this.#isContested || this.#hasProposed) this.#rest();
    else this.#refuse(this.#refusal, "");
  }

  /** Backs off, longer each time. */
  #rest(): void {
    const failures = this.#isContested ? this.#failures - 1 : this.#failures++;
    this.#enter("resting");
    this.parts.timers.after(this, this.restMs(failures));
  }

  #fail(replica: MemberId, code: OutcomeCode, promised: Ballot): void {
    this.poll.onBad(replica, code === "CORRUPT");
    if (compareBallots(promised, this.#outbid) > 0) this.#outbid = promised;
    if ((code === "CONFLICT" || code === "EPOCH") && !this.#isContested) {
      // The other acceptors may still make a majority. One of them may hang, though, so they get as long as a backoff takes.
      this.#isContested = true;
      this.watch(this.restMs(this.#failures++));
    }
    // An unreachable replica says less than one that refused.
    if (code !== "CONFLICT" && code !== "QUORUM") this.#refusal = code;
  }

  /** It may have heard the question, and will not be heard. */
  #lose(peer: MemberId): void {
    if (this.poll.isAwaited(peer)) this.#fail(peer, "QUORUM", NO_BALLOT);
  }

  #commit(): void {
    assert(this.#proposed !== null && this.poll.isReached, "a majority has chosen something");
    this.#enter("committing");
    const carried = this.jobs.flatMap(({ asking }) => (asking.carried?.length ? [asking.carried] : []));
    for (const { version, by } of this.#promises.expiredByMerge(carried))
      this.parts.ledger.noteDisplaced(this.where.storageKey, version, by);
    this.#sendCommit(writesOf(this.#proposed.plan));
  }

  /** `writes`: what they replace is still to be noted in the ledger. */
  #sendCommit(writes: readonly Written[]): void {
    assert(this.#proposed !== null, "what is committed was proposed");
    const { record } = this.#proposed;
    const commit = new Commit(this.parts, this.where);
    this.#committing = commit;
    this.parts.regions.owe(this.where.storageKey, null);
    commit.send(this.id, this.deadline, record, writes, () => this.#settle());
    this.#settle();
  }

  #settleCommit(): void {
    const proposed = this.#proposed;
    const state = this.#committing?.state ?? "pending";
    if (proposed === null || state === "pending") return;
    if (state === "reached") {
      this.#proposer.ballot = this.#next;
      this.#proposer.outcomes = proposed.outcomes;
      this.#answer(proposed.plan);
    } else
      this.#refuse(
        "UNKNOWN",
        "it was chosen, and a majority of the replicas could not be told (outcome unknown)",
      );
  }

  #answer(plan: Plan): void {
    const { queue } = this.#proposer;
    const target = Math.min(lingerTarget(this.jobs.length, queue.length), BATCH_MAX);
    answerAll(this.parts, plan, this.#endCommit());
    if (this.#phase !== "committing" || queue.length >= target) {
      this.#begin();
      return;
    }
    this.jobs = [];
    this.#lingersFor = target;
    this.#enter("lingering");
    this.parts.timers.after(this, lingerMs(this.parts.timers.nowMs() - this.#beganMs));
  }

  /** For all who are asked in this round. What was not proposed was surely not written. */
  #refuse(code: OutcomeCode, text: string): void {
    this.#endCommit();
    this.#proposer.forget();
    refuseAll(this.jobs, code, text);
    this.#begin();
  }

  /** The straggler watch takes over replicas that have not answered, with the id of this phase. */
  #endCommit(): Replication | null {
    const commit = this.#committing;
    this.#committing = null;
    if (commit === null) return null;
    if (commit.stop(this.id)) this.id = 0;
    return commit.replication;
  }

  #enter(phase: Phase): void {
    if (!COMES_AFTER[phase].includes(this.#phase)) unreachable(`${phase} does not come after ${this.#phase}`);
    this.#phase = phase;
    this.#isContested = false;
    this.#refusal = "QUORUM";
    this.beginPhase();
  }
}
