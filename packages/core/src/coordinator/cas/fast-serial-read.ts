/**
 * Serial read without a proposer, from any replica: if a majority holds the same record and has accepted nothing
 * newer, that record is the answer. It costs the same as a quorum read. Otherwise the key's proposer decides.
 */
import type { Bytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import { NO_BALLOT } from "../../algorithms/paxos/ballot.ts";
import { hasQuorum } from "../../algorithms/quorum/regions.ts";
import { WATCH_AFTER_MS } from "../../replication/replica/probes.ts";
import type { KeyEntry, RecordHandler } from "../../storage/records/key-entry.ts";
import type { PreparedReply } from "../../wire/messages.ts";
import { Acceptors } from "./acceptors.ts";
import { answerAll } from "./plan.ts";
import type { ConditionalJob } from "./conditional-job.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import { ProposalFrame, metadataBytes } from "./proposal-frame.ts";
import { Promises } from "./promises.ts";

/**
 * Delay between probing the awaited replicas and asking all others. Kept short because the read may have been hedged
 * once already, by a member that first forwarded it to the same slow replica.
 */
const ASK_ALL_AFTER_MS = 3;

export class FastSerialRead extends ProposalFrame implements RecordHandler {
  readonly #job: ConditionalJob;
  readonly #otherwise: () => void;
  readonly #acceptors: Acceptors;
  /** This member's committed record of the key, or null if it has none. */
  #own: Bytes | null = null;
  #promises = new Promises(null);
  #isAsking = false;
  #isWatched = false;
  /** Replicas still awaited after the first batch of requests, and when that batch was sent. */
  #first: readonly MemberId[] = [];
  #askedMs = 0;
  #isOver = false;

  /** This member must be a replica of the key. If the fast path cannot answer, it releases `job` and calls `otherwise`. */
  constructor(deps: CoordinatorDeps, storageKey: Bytes, job: ConditionalJob, otherwise: () => void) {
    super(deps, storageKey);
    this.#job = job;
    this.#otherwise = otherwise;
    this.#acceptors = new Acceptors(deps, storageKey, this);
    this.jobs = [job];
  }

  start(): void {
    this.deps.store.withEntry(this.where.storageKey, true, this, 0);
  }

  onEntry(_tag: number, entry: KeyEntry): void {
    if (entry.corrupt) {
      this.deps.repairer.repair(entry, null);
      this.#giveUp();
      return;
    }
    this.#own = entry.committed;
    this.#askMajority();
  }

  /**
   * Asks a majority of acceptors whether they hold `#own`. If the local record has changed since it was read, the local
   * acceptor reports the mismatch.
   */
  #askMajority(): void {
    this.#promises = new Promises(this.#own);
    this.beginPhase();
    this.watch(WATCH_AFTER_MS);
    this.#isWatched = false;
    this.#isAsking = true;
    // Multiple regions are asked concurrently, so that the nearest ones answer first.
    for (const replica of this.#replicasInOrder())
      if (!this.#isOver && (this.poll.needsMore || this.regions.length > 1)) this.#ask(replica);
    this.#first = this.where.replicas.filter((replica) => this.poll.isAwaited(replica));
    this.#askedMs = this.deps.timers.nowMs();
    this.#isAsking = false;
    this.#settle();
  }

  /** The replicas in order of preference: this member, then responsive, slow and unreachable peers. */
  #replicasInOrder(): MemberId[] {
    const { self, peers, probes } = this.deps;
    const order = (replica: MemberId): number =>
      replica === self ? 0 : !peers.reachable(replica) ? 3 : probes.isSlow(replica) ? 2 : 1;
    return this.acceptors.toSorted((a, b) => order(a) - order(b));
  }

  onCommitted(): void {
    // Never called: a read appends nothing to the journal.
  }

  override onPrepared(peer: MemberId, code: OutcomeCode, reply: PreparedReply): void {
    if (!this.poll.isAwaited(peer)) return;
    if (code === "OK") {
      this.poll.onSuccess(peer);
      this.#promises.add(reply);
    } else this.poll.onFailure(peer, false);
    this.#settle();
  }

  override onPeerDown(peer: MemberId): void {
    if (!this.poll.isAwaited(peer)) return;
    this.poll.onFailure(peer, false);
    this.#settle();
  }

  override onBulkDown(peer: MemberId): void {
    this.onPeerDown(peer);
  }

  override onTopology(): void {
    if (this.follow()) this.#giveUp();
  }

  override onPeerSilent(): void {
    this.#proceed();
  }

  override onPeerSlow(peer: MemberId): void {
    if (this.poll.isAwaited(peer)) this.#proceed();
  }

  /** Fires when a replica is slow to answer, or when the job's deadline has passed. */
  override onTimer(): void {
    if (this.#job.isDone) {
      this.#end();
      return;
    }
    const { self, probes } = this.deps;
    // First probe the awaited replicas, which detects a stopped process. A replica whose disk hangs still answers
    // probes, so ask the other replicas when this timer fires again.
    this.watch(this.#isWatched ? this.deps.limits.readHedgeMs : ASK_ALL_AFTER_MS);
    for (const replica of this.where.replicas)
      if (replica !== self && this.poll.isAwaited(replica)) probes.watch(replica);
    if (this.#isWatched) this.#proceed();
    this.#isWatched = true;
  }

  /**
   * Asks the remaining replicas. If too few are reachable from here, hands the read to the proposer, which may still reach them.
   */
  #proceed(): void {
    const { self, peers } = this.deps;
    const mayAnswer = (replica: MemberId): boolean =>
      replica === self || this.poll.hasPositiveReply(replica) || peers.reachable(replica);
    if (hasQuorum(this.regions, mayAnswer)) this.#askAll();
    else this.#giveUp();
  }

  #askAll(): void {
    this.#isAsking = true;
    for (const replica of this.acceptors) if (!this.poll.wasAsked(replica)) this.#ask(replica);
    this.#isAsking = false;
    this.#settle();
  }

  #ask(replica: MemberId): void {
    this.poll.ask(replica);
    const isSent = this.#acceptors.prepare(replica, this.deadline, NO_BALLOT, metadataBytes(this.#own));
    if (!isSent) this.poll.onFailure(replica, false);
    // The local acceptor can answer synchronously. If that answer already rules out the fast path, do not ask the others.
    else if (!this.#promises.isClean) this.#giveUp();
  }

  #settle(): void {
    if (this.#isOver || this.#isAsking) return;
    if (!this.#promises.isClean || this.poll.isLost) this.#giveUp();
    else if (this.poll.isReached) this.#answer();
    else if (this.poll.needsMore) this.#askAll();
  }

  #answer(): void {
    for (const replica of this.#first)
      if (this.poll.isAwaited(replica)) this.deps.probes.onOvertaken(replica, this.#askedMs);
    const plan = this.decided(this.#own);
    if (plan.needsRound) this.#giveUp();
    else if (!this.atMajority(this.#own, plan)) this.#askMajority();
    else {
      this.#end();
      answerAll(this.deps, plan, null);
    }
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
