/**
 * Serial read without a proposer, from any replica: if a majority holds the same record and has accepted
 * nothing newer, that record is the answer. It costs the same as a quorum read. Otherwise the key's proposer
 * decides.
 */
import { assert } from "../../base/assert.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import { NO_BALLOT } from "../../algorithms/paxos/ballot.ts";
import { hasQuorum } from "../../algorithms/quorum/regions.ts";
import { WATCH_AFTER_MS } from "../../replication/replica/probes.ts";
import type { KeyEntry, RecordHandler } from "../../storage/records/key-entry.ts";
import type { PreparedReply } from "../../wire/messages.ts";
import { Acceptors } from "./acceptors.ts";
import { batchRules } from "./batch-rules.ts";
import { answerAll, planOf } from "./plan.ts";
import type { ConditionalJob } from "./conditional-job.ts";
import { type CoordinatorDeps, CoordinatorOperation } from "../operation/coordination.ts";
import { Promises } from "./promises.ts";

/**
 * Delay between probing the awaited replicas and asking all others. Kept short because the read may have been
 * hedged once already, by a member that first forwarded it to the same slow replica.
 */
const ASK_ALL_AFTER_MS = 3;

export class FastSerialRead extends CoordinatorOperation implements RecordHandler {
  readonly #job: ConditionalJob;
  readonly #otherwise: () => void;
  readonly #acceptors: Acceptors;
  /** This member's committed record of the key, or null if it has none. */
  #own: Bytes | null = null;
  #promises = new Promises(null);
  #isAsking = false;
  #isWatched = false;
  /** The replicas that were asked first and did not answer at once, and when they were asked. */
  #first: readonly MemberId[] = [];
  #askedMs = 0;
  #isOver = false;

  /** Only for a replica of the key. If the fast path fails, it releases `job` and calls `otherwise`. */
  constructor(deps: CoordinatorDeps, storageKey: Bytes, job: ConditionalJob, otherwise: () => void) {
    super(deps);
    this.#job = job;
    this.#otherwise = otherwise;
    this.#acceptors = new Acceptors(deps, storageKey, this);
  }

  start(): void {
    this.deps.store.withEntry(this.#acceptors.where.storageKey, true, this, 0);
  }

  onEntry(_tag: number, entry: KeyEntry): void {
    if (entry.corrupt) {
      this.deps.repairer.repair(entry, null);
      this.#giveUp();
      return;
    }
    this.#own = entry.committed;
    if (this.#acceptors.needsRoundFor(this.#own)) this.#giveUp();
    else this.#askMajority();
  }

  /**
   * Asks a majority of acceptors whether they hold `#own`. If the local record has changed since it was read,
   * the local acceptor reports the mismatch.
   */
  #askMajority(): void {
    this.#promises = new Promises(this.#own);
    this.#acceptors.beginPhase();
    this.register();
    this.#watch(WATCH_AFTER_MS);
    this.#isWatched = false;
    this.#isAsking = true;
    // Multiple regions are asked concurrently, so that the nearest ones answer first.
    for (const replica of this.#replicasInOrder())
      if (!this.#isOver && (this.#acceptors.poll.needsMore || this.#acceptors.regions.length > 1))
        this.#ask(replica);
    this.#first = this.#acceptors.where.replicas.filter((replica) => this.#acceptors.poll.isAwaited(replica));
    this.#askedMs = this.deps.timers.nowMs();
    this.#isAsking = false;
    this.#settle();
  }

  /** The replicas in order of preference: this member, then responsive, slow and unreachable peers. */
  #replicasInOrder(): MemberId[] {
    const { self, peers, probes } = this.deps;
    const order = (replica: MemberId): number =>
      replica === self ? 0 : !peers.reachable(replica) ? 3 : probes.isSlow(replica) ? 2 : 1;
    return this.#acceptors.members.toSorted((a, b) => order(a) - order(b));
  }

  onCommitted(): void {
    // Never called: a read appends nothing to the journal.
  }

  override onPrepared(peer: MemberId, code: OutcomeCode, reply: PreparedReply): void {
    if (!this.#acceptors.poll.isAwaited(peer)) return;
    if (code === "OK") {
      this.#acceptors.poll.onSuccess(peer);
      this.#promises.add(reply);
    } else this.#acceptors.poll.onFailure(peer, false);
    this.#settle();
  }

  override onPeerDown(peer: MemberId): void {
    if (!this.#acceptors.poll.isAwaited(peer)) return;
    this.#acceptors.poll.onFailure(peer, false);
    this.#settle();
  }

  override onBulkDown(peer: MemberId): void {
    this.onPeerDown(peer);
  }

  override onTopology(): void {
    if (this.#acceptors.follow()) this.#giveUp();
  }

  override onPeerSilent(): void {
    this.#proceed();
  }

  override onPeerSlow(peer: MemberId): void {
    if (this.#acceptors.poll.isAwaited(peer)) this.#proceed();
  }

  /** Fires when a replica is slow to answer, or when the job's deadline has passed. */
  override onTimer(): void {
    if (this.#job.isDone) {
      this.#end();
      return;
    }
    const { self, probes } = this.deps;
    // First probe the awaited replicas, which detects a stopped process. A replica whose disk hangs still
    // answers probes, so ask the other replicas when this timer fires again.
    this.#watch(this.#isWatched ? this.deps.limits.readHedgeMs : ASK_ALL_AFTER_MS);
    for (const replica of this.#acceptors.where.replicas)
      if (replica !== self && this.#acceptors.poll.isAwaited(replica)) probes.watch(replica);
    if (this.#isWatched) this.#proceed();
    this.#isWatched = true;
  }

  /** Asks the remaining replicas. If too few are reachable, hands the read to the proposer. */
  #proceed(): void {
    const { self, peers } = this.deps;
    const mayAnswer = (replica: MemberId): boolean =>
      replica === self || this.#acceptors.poll.hasPositiveReply(replica) || peers.reachable(replica);
    if (hasQuorum(this.#acceptors.regions, mayAnswer)) this.#askAll();
    else this.#giveUp();
  }

  #askAll(): void {
    this.#isAsking = true;
    for (const replica of this.#acceptors.members)
      if (!this.#acceptors.poll.wasAsked(replica)) this.#ask(replica);
    this.#isAsking = false;
    this.#settle();
  }

  #ask(replica: MemberId): void {
    const deadline = this.deadlineClock(Math.max(0, this.#job.deadlineMs - this.deps.timers.nowMs()));
    const isSent = this.#acceptors.prepare(replica, deadline, NO_BALLOT, this.#own);
    if (!isSent) this.#acceptors.poll.onFailure(replica, false);
    // The local acceptor can answer at once. If that rules out the fast path, do not ask the others.
    else if (!this.#promises.isClean) this.#giveUp();
  }

  #settle(): void {
    if (this.#isOver || this.#isAsking) return;
    if (!this.#promises.isClean || this.#acceptors.poll.isLost) this.#giveUp();
    else if (this.#acceptors.poll.isReached) this.#answer();
    else if (this.#acceptors.poll.needsMore) this.#askAll();
  }

  #answer(): void {
    for (const replica of this.#first)
      if (this.#acceptors.poll.isAwaited(replica)) this.deps.probes.onOvertaken(replica, this.#askedMs);
    const rules = batchRules(this.deps, this.#acceptors);
    const plan = planOf(this.#own, EMPTY_BYTES, [this.#job], rules);
    if (plan.needsRound || (rules.hasGlobalKeys && !this.#acceptors.hasHeardOwnRegion)) this.#giveUp();
    else if (!this.#acceptors.agreeOnExpiry(this.#own, plan)) this.#askMajority();
    else {
      assert(
        this.#promises.isClean && this.#acceptors.poll.isReached,
        "a serial read is answered without a round only if a majority holds the same committed record",
      );
      this.#end();
      answerAll(this.deps, plan, null);
    }
  }

  #watch(delayMs: number): void {
    const { timers } = this.deps;
    timers.at(this, Math.min(timers.nowMs() + delayMs, this.#job.deadlineMs + 1));
  }

  #giveUp(): void {
    if (this.#isOver) return;
    this.#end();
    if (this.#job.isDone) return;
    this.#job.release();
    this.#otherwise();
  }

  #end(): void {
    this.#isOver = true;
    this.retire();
  }
}
