/**
 * The proposer of one key: CASPaxos rounds, one after the other while jobs are queued (Rystsov, "CASPaxos", 2018).
 *
 * 1. *Prepare*: a majority promises a ballot and reports what it has accepted and committed. Skipped when the last
 *    round brought a promise for this ballot and the record has not changed since.
 * 2. *Decide* all queued jobs, on the record accepted at the highest ballot merged with what is committed.
 * 3. *Accept* at a majority, on disk. The record is now chosen, even if another member completes the round.
 * 4. *Commit*: replicate the record, fsynced at a majority, and answer the jobs.
 *
 * When nothing is to be written, *looking* is enough: if a majority holds the same record and has accepted nothing
 * newer, that is the answer. Otherwise a round runs with the current record, so that the next reader finds the same.
 */
import { assert, unreachable } from "../../base/assert.ts";
import { type Bytes, copyBytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import { type Ballot, NO_BALLOT, compareBallots, isBallot } from "../../paxos/ballot.ts";
import { withOrigin } from "../../paxos/origins.ts";
import type { MintWaiter } from "../../replica/minter.ts";
import type { KeyEntry, RecordHandler } from "../../storage/records/key-entry.ts";
import { contextMaxClock } from "../../version/causal-context.ts";
import { contextOf } from "../../version/record.ts";
import { ACCEPT_REPAIRS, ACCEPT_UNPREPARED, type PreparedReply } from "../../wire/messages.ts";
import { type Attempt, Attempts, answerAll, refuseAll } from "./attempts.ts";
import { Acceptors } from "./acceptors.ts";
import type { Decided } from "./conditional-batch.ts";
import type { CoordinatorParts } from "../operation/coordination.ts";
import { STALLED } from "../operation/request-checks.ts";
import { ProposalFrame, headBytes, isSameHead } from "./proposal-frame.ts";
import type { KeyProposer } from "./key-proposer.ts";
import { Promises } from "./promises.ts";
import type { Written } from "../write/build-record.ts";
import { Commit } from "../write/commit.ts";
import type { Replication } from "../write/replication.ts";

/** `opening`: its own record is read. `resting`: another proposer was faster; it tries again in a moment. */
type Phase = "opening" | "looking" | "preparing" | "accepting" | "committing" | "resting";

const BATCH_MAX = 256;

/** For requests of which nothing was proposed. What was proposed ends in UNKNOWN: the region that decides now may have it. */
const DECIDED_ELSEWHERE =
  "another region comes to decide conditional writes of this namespace; nothing was written; retry";

const ANY: readonly Phase[] = ["opening", "looking", "preparing", "accepting", "committing", "resting"];

/** The phases that may come before each. */
const COMES_AFTER: Readonly<Record<Phase, readonly Phase[]>> = {
  opening: ANY,
  looking: ["opening"],
  preparing: ["opening", "looking"],
  accepting: ["opening", "preparing"],
  committing: ["accepting"],
  resting: ["opening", "looking", "preparing", "accepting"],
};

export class ProposalOperation extends ProposalFrame implements RecordHandler, MintWaiter {
  readonly #proposer: KeyProposer;
  readonly #ended: () => void;
  readonly #acceptors: Acceptors;
  #phase: Phase = "opening";
  /** What was proposed for these jobs. */
  #attempts: Attempts;
  #attempt: Attempt | null = null;
  #ballot: Ballot = NO_BALLOT;
  #next: Ballot = NO_BALLOT;
  /** Of this member; null: none, or it is corrupt. */
  #own: Bytes | null = null;
  #promises = new Promises(null);
  /** The highest ballot that stood in the way. */
  #outbid: Ballot = NO_BALLOT;
  /** An acceptor holds what the proposal has not seen; or a higher ballot was promised. */
  #isStale = false;
  #isRetried = false;
  /** A replica may have accepted it although its answer was lost. */
  #isUnsure = false;
  #refusal: OutcomeCode = "QUORUM";
  #failures = 0;
  #isAsking = false;
  #committing: Commit | null = null;

  constructor(parts: CoordinatorParts, proposer: KeyProposer, ended: () => void) {
    super(parts, proposer.key);
    this.#proposer = proposer;
    this.#ended = ended;
    this.#attempts = new Attempts(parts.self);
    this.#acceptors = new Acceptors(parts, proposer.key, this);
  }

  start(): void {
    this.#begin();
  }

  onEntry(tag: number, entry: KeyEntry): void {
    if (this.#phase !== "opening" || tag !== this.id) return;
    if (entry.corrupt) this.parts.repairer.repair(entry, null);
    this.#own = entry.corrupt ? null : entry.committed;
    const { ballot, head } = this.#proposer;
    const isKnown = !entry.corrupt && isBallot(ballot) && isSameHead(this.#own, head);
    if (!this.#attempts.isEmpty) this.#prepare();
    else if (this.jobs.every(({ isRead }) => isRead)) this.#look();
    else if (entry.corrupt) this.#prepare();
    else if (isKnown) this.#decideOn(this.#own, ballot, ACCEPT_UNPREPARED);
    // Where nothing is to be written, no acceptor has to remember a ballot: of a key that is not there none would be forgotten.
    else this.#decideOn(this.#own, NO_BALLOT, 0);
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
    else if (this.#phase === "accepting" && this.poll.hasAnsweredWell(peer)) {
      this.#isUnsure = true;
      this.#fail(peer, "QUORUM", NO_BALLOT);
    }
    this.#settle();
  }

  override onPeerSilent(): void {
    if (this.#phase === "looking") this.#lookFurther();
  }

  /** A round that has proposed something goes on, because the other replicas can decide it. The queue does not wait for it. */
  override onDiskStalled(): void {
    refuseAll(this.#proposer.queue.splice(0), STALLED.code, STALLED.text);
    if (this.#attempts.isEmpty && this.#phase !== "committing") this.#refuse(STALLED.code, STALLED.text);
  }

  override onTimer(): void {
    if (this.jobs.every(({ isDone }) => isDone)) {
      // All have given up waiting.
      this.#refuse("TIMEOUT", "");
      return;
    }
    this.watch();
    if (this.#phase === "resting") this.#open();
    else if (this.#phase === "looking") this.#lookFurther();
    else this.#settle();
  }

  /** Takes what has queued up. */
  #begin(): void {
    const { queue } = this.#proposer;
    this.#attempts = new Attempts(this.parts.self);
    this.#attempt = null;
    this.#failures = 0;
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
    if (this.parts.disk.isStalled && this.#attempts.isEmpty) {
      this.#refuse(STALLED.code, STALLED.text);
      return;
    }
    if (reachable < this.where.w && this.#attempts.isEmpty) {
      const text = `only ${reachable} of the ${this.where.w} replicas asked for can be reached; nothing was written`;
      this.#refuse("QUORUM", text);
      return;
    }
    this.#enter("opening");
    this.parts.store.withEntry(this.where.storageKey, true, this, this.id);
  }

  #look(): void {
    this.#enter("looking");
    this.#promises = new Promises(this.#own);
    this.#ballot = NO_BALLOT;
    this.#ask(() => {
      for (const replica of this.replicasInOrder()) if (this.poll.wantsMore) this.#askPrepare(replica);
    });
  }

  /** A replica is slow: ask the others too. */
  #lookFurther(): void {
    this.#ask(() => {
      for (const replica of this.where.replicas) if (!this.poll.wasAsked(replica)) this.#askPrepare(replica);
    });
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
    this.#ballot = this.ballotAt(minted);
    this.#promises = new Promises(this.#own);
    this.#ask(() => {
      for (const replica of this.where.replicas) this.#askPrepare(replica);
    });
  }

  #askPrepare(replica: MemberId): void {
    this.poll.ask(replica);
    const head = headBytes(this.#own);
    if (!this.#acceptors.prepare(replica, this.deadline, this.#ballot, head))
      this.#fail(replica, "QUORUM", NO_BALLOT);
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
    if (this.#phase === "opening" || this.#phase === "resting") return;
    if (this.poll.isReached) this.#onMajority();
    else if (this.#phase === "looking" && this.poll.wantsMore) this.#lookFurther();
    else if (this.poll.isLost) this.#onRefused();
  }

  #onMajority(): void {
    if (this.#phase === "accepting") this.#commit();
    else if (this.#phase === "preparing") this.#onPromised();
    else if (this.#promises.isClean) this.#decideOn(this.#own, NO_BALLOT, 0);
    else this.#prepare();
  }

  /** `ballot`: promised to this member by a majority; none: it has only looked. */
  #decideOn(base: Bytes | null, ballot: Ballot, flags: number): void {
    // The client of a request that timed out was told that nothing was written, or that it is not known.
    this.jobs = this.jobs.filter(({ isDone }) => !isDone);
    if (this.jobs.length === 0) {
      this.#refuse("TIMEOUT", "");
      return;
    }
    const decided = this.decided(base);
    const isWriting = decided.writes.length > 0;
    // Completing another member's proposal adds no origin of this one.
    const { origins } = this.#phase === "opening" ? this.#proposer : this.#promises;
    const isUnprepared = (flags & ACCEPT_UNPREPARED) !== 0;
    const attempt = { ...decided, origin: ballot, origins: withOrigin(origins, ballot), isUnprepared };
    // An attempt may still be accepted at a replica that was not asked: only what is chosen above it forbids that it is finished.
    const isSettled = this.#phase !== "opening" && this.#promises.isClean && this.#attempts.isEmpty;
    if (decided.verdicts.length < this.jobs.length) this.#postpone(decided);
    else if (isWriting && !isBallot(ballot)) this.#prepare();
    else if (isWriting) this.#propose(attempt, ballot, flags);
    else if (isSettled && !this.isFirm(base, decided.nowMs)) this.#open();
    else if (isSettled) this.#answer(attempt);
    else if (this.#phase === "opening") this.#look();
    else if (base === null)
      this.#refuse("UNKNOWN", "an earlier proposal was lost (outcome unknown); read the key before retrying");
    else this.#propose(attempt, ballot, flags);
  }

  /** Clocks ran out: those that could not be decided go back, unless an attempt may yet answer them; or all wait. */
  #postpone({ verdicts, record }: Decided): void {
    const { clock, minter } = this.parts;
    if (clock.tooFarAhead(contextMaxClock(contextOf(record)))) {
      this.#refuse("CLOCK", "");
      return;
    }
    if (this.#attempts.isEmpty)
      this.#proposer.queue.unshift(...this.jobs.splice(Math.max(1, verdicts.length)));
    this.#rest();
    minter.wait(this);
  }

  #onPromised(): void {
    const finding = this.#attempts.findingOf(this.#promises);
    // Where all others have promised, a corrupt acceptor may accept: nothing lower is chosen without one of them.
    const flags = this.poll.lastCorrupt === 0 ? 0 : ACCEPT_REPAIRS;
    if (finding.kind === "blind")
      this.#refuse(
        "UNKNOWN",
        "a plain write may have raced with this conditional write (outcome unknown); read the key before retrying",
      );
    else if (finding.kind === "finish") this.#propose(finding.attempt, this.#ballot, flags);
    else this.#decideOn(finding.base, this.#ballot, flags);
  }

  #propose(attempt: Attempt, ballot: Ballot, flags: number): void {
    const { record } = attempt;
    assert(record !== null && isBallot(ballot), "a proposal has a record and a ballot");
    this.#attempt = attempt;
    if (attempt.writes.length > 0) this.#attempts.add(attempt);
    for (const [i, job] of attempt.jobs.entries())
      if ((attempt.verdicts[i]?.written ?? null) !== null) job.isProposed = true;
    const corrupt = this.poll.lastCorrupt;
    this.#enter("accepting");
    this.#ballot = ballot;
    const minted = this.parts.minter.mint(ballot.clock);
    this.#next = minted === 0 ? NO_BALLOT : this.ballotAt(minted);
    const proposal = { ballot, origins: attempt.origins, next: this.#next, record };
    this.#ask(() => {
      for (const replica of this.where.replicas) {
        const bits = replica === corrupt ? flags : flags & ~ACCEPT_REPAIRS;
        this.poll.ask(replica);
        if (!this.#acceptors.accept(replica, this.deadline, bits, proposal))
          this.#fail(replica, "QUORUM", NO_BALLOT);
      }
    });
  }

  /** No majority can be had any more. */
  #onRefused(): void {
    this.#proposer.forget();
    if (this.#phase === "accepting" && this.#attempt !== null && !this.#isUnsure)
      this.#attempts.refuse(this.#attempt);
    if (this.#isStale && !this.#isRetried) this.#open();
    else if (this.#isRetried || this.#isStale || !this.#attempts.isEmpty) this.#rest();
    else this.#refuse(this.#refusal, "");
  }

  /** Backs off, longer each time. */
  #rest(): void {
    this.#enter("resting");
    this.parts.timers.after(this, this.restMs(this.#failures++));
  }

  #fail(replica: MemberId, code: OutcomeCode, promised: Ballot): void {
    this.poll.onBad(replica, code === "CORRUPT");
    if (compareBallots(promised, this.#outbid) > 0) this.#outbid = promised;
    if (code === "CONFLICT" || code === "EPOCH") this.#isRetried = true;
    if (code === "EPOCH") this.#isUnsure = true;
    if (code === "CONDITION") this.#isStale = true;
    // An unreachable replica says less than one that refused.
    if (code !== "CONFLICT" && code !== "CONDITION" && code !== "QUORUM") this.#refusal = code;
  }

  /** It may have heard the question, and will not be heard. */
  #lose(peer: MemberId): void {
    if (!this.poll.isAwaited(peer)) return;
    this.#isUnsure = true;
    this.#fail(peer, "QUORUM", NO_BALLOT);
  }

  #commit(): void {
    const attempt = this.#attempt;
    assert(attempt !== null && this.poll.isReached, "a majority has chosen something");
    this.#enter("committing");
    this.#sendCommit(attempt.writes);
  }

  /** `writes`: what they replace is still to be noted in the ledger. */
  #sendCommit(writes: readonly Written[]): void {
    const attempt = this.#attempt;
    const record = attempt?.record ?? null;
    assert(attempt !== null && record !== null, "what is committed was proposed");
    const commit = new Commit(this.parts, this.where);
    this.#committing = commit;
    this.parts.regions.owe(this.where.storageKey, null);
    commit.send(this.id, this.deadline, record, writes, () => this.#settle());
    this.#settle();
  }

  #settleCommit(): void {
    const attempt = this.#attempt;
    const state = this.#committing?.state ?? "pending";
    if (attempt === null || state === "pending") return;
    if (state === "reached") {
      this.#proposer.ballot = this.#next;
      this.#proposer.head = copyBytes(headBytes(attempt.record));
      this.#proposer.origins = attempt.origins;
      this.#answer(attempt);
    } else
      this.#refuse(
        "UNKNOWN",
        "it was chosen, and a majority of the replicas could not be told (outcome unknown)",
      );
  }

  #answer(attempt: Attempt): void {
    answerAll(this.parts, attempt, this.#endCommit());
    this.#begin();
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
    this.#isStale = false;
    this.#isRetried = false;
    this.#isUnsure = false;
    this.#refusal = "QUORUM";
    this.beginPhase();
  }
}
