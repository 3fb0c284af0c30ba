/** State that all phases of a proposal share: replicas, jobs, deadline, answers. */
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import { SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import type { Electorate, Epoch } from "../../model/topology.ts";
import { type Ballot, NO_BALLOT } from "../../algorithms/paxos/ballot.ts";
import type { QuorumTally } from "../../algorithms/quorum/poll.ts";
import { hasQuorum, majorityOf, tallyOf } from "../../algorithms/quorum/regions.ts";
import { namespaceOfRecordKey } from "../../storage/keyspace.ts";
import { HLC_TICKS } from "../../algorithms/version/hlc.ts";
import { expiresWithin, metadataOf } from "../../algorithms/version/record.ts";
import { contextCount } from "../../algorithms/version/record-layout.ts";
import { VECTOR_ENTRIES_TOLERATED } from "../../repair/tombstone-gc/gc-queue.ts";
import { farthestMs, unreachableText } from "./deciding-regions.ts";
import { type ProposalPlan, planOf } from "./plan.ts";
import type { ConditionalJob } from "./conditional-job.ts";
import { type CoordinatorDeps, CoordinatorOperation } from "../operation/coordination.ts";
import { isQuorumOutOfSpace } from "../operation/disk-space.ts";
import type { WritePlacement } from "../write/write-placement.ts";
import { NO_PLAIN_WRITES } from "../../algorithms/version/dot.ts";

const BACKOFF_MS_MIN = 2;
const BACKOFF_MS_MAX = 100;
/**
 * Where acceptors answer slowly, the backoff may grow beyond `BACKOFF_MS_MAX`, to this many of their answer times. A duel of two
 * proposers ends only if one of them backs off for a whole round of the other, which takes two answers.
 */
const BACKOFF_ANSWERS_MAX = 16;

/** A restarted member whose peers are all running is confirmed within this many periods of `redialMsMax` and `pingEveryMs`. */
const CONFIRMATION_PERIODS = 3;

export abstract class ProposalFrame extends CoordinatorOperation {
  /** The replicas in this region. */
  protected where: WritePlacement;
  /** The acceptors of each deciding region. */
  protected regions: readonly Electorate[];
  protected poll: QuorumTally;
  /** Epoch since which the key's quorums are unchanged (`ballotEpochOf`). Ballots carry this epoch. */
  #ballotEpoch: Epoch;
  /** Topology epoch in which `where` was computed. */
  #placementEpoch: Epoch;
  /** Epoch since which the deciding region had been in charge when this batch began. */
  #batchDecidingSince: Epoch = 0;
  /** The jobs that the current round decides. */
  protected jobs: ConditionalJob[] = [];
  /** This member's expiry clock when the phase began. Replicas that answer in this phase have seen that time. */
  #askedClockMs = 0;
  /** When the phase began, on the monotonic clock. */
  #askedMs = 0;
  /** The longest time that an acceptor has taken to answer in this batch. */
  #answerMs = 0;

  constructor(deps: CoordinatorDeps, storageKey: Bytes) {
    super(deps);
    this.where = this.#placementOf(storageKey);
    this.regions = deps.placement.acceptorsOf(storageKey);
    this.poll = tallyOf(this.regions);
    this.#ballotEpoch = this.#currentBallotEpoch;
    this.#placementEpoch = deps.topology.epoch;
  }

  /** Switches to the current replicas if the key's partition has moved, so that earlier votes are void. Returns whether it has. */
  protected follow(): boolean {
    // The deletion of a namespace leaves the key without replicas, but fences no partition.
    const isGone = this.deps.placement.isElsewhere(namespaceOfRecordKey(this.where.storageKey));
    if (!isGone && this.#ballotEpoch === this.#currentBallotEpoch) return false;
    this.#take(this.#placementOf(this.where.storageKey));
    return true;
  }

  /**
   * Refreshes the replica set between two phases. A joining replica may have replaced an old one meanwhile. Ballots
   * stay valid, because majorities that count both overlap majorities without the old one. If this member is the
   * replaced replica, it keeps the old set to finish the work it began.
   */
  protected renew(): void {
    if (this.#placementEpoch === this.deps.topology.epoch) return;
    const where = this.#placementOf(this.where.storageKey);
    if (where.replicas.includes(this.deps.self)) this.#take(where);
  }

  #take(where: WritePlacement): void {
    this.where = where;
    this.regions = this.deps.placement.acceptorsOf(where.storageKey);
    this.poll = tallyOf(this.regions);
    this.#placementEpoch = this.deps.topology.epoch;
    this.#ballotEpoch = this.#currentBallotEpoch;
  }

  /** Begins a batch. Notes which region decides, and since when, so that `isStillDecider` can detect a takeover during the batch. */
  protected beginBatch(): void {
    this.#batchDecidingSince = this.#decidingSince;
    this.#answerMs = 0;
  }

  /** True if no other region has begun to take over decisions since `beginBatch`, and this member is still a replica of the key. */
  protected get isStillDecider(): boolean {
    return (
      this.#batchDecidingSince === this.#decidingSince &&
      this.isDecider &&
      this.where.replicas.includes(this.deps.self)
    );
  }

  /** Whether this member's region decides the conditional writes of the key. */
  protected get isDecider(): boolean {
    return this.deps.placement.decidesHere(namespaceOfRecordKey(this.where.storageKey));
  }

  /** With joint quorums, a takeover only changes the acceptors, as a move does. A batch then continues as long as the actor is the same. */
  get #decidingSince(): Epoch {
    const { placement } = this.deps;
    const namespace = namespaceOfRecordKey(this.where.storageKey);
    const decision = placement.decisionOf(namespace);
    return placement.policyOf(namespace) === "strong" ? decision.actorEpoch : decision.since;
  }

  #placementOf(storageKey: Bytes): WritePlacement {
    const { placement } = this.deps;
    const { members, extra } = placement.electorateOfRecordKey(storageKey);
    const w = majorityOf({ members, extra });
    return { storageKey, replicas: members, fallbacks: [], w, extra, epoch: this.deps.topology.epoch };
  }

  get #currentBallotEpoch(): Epoch {
    return this.deps.placement.ballotEpochOf(this.where.storageKey);
  }

  /** Starts a phase under a new operation ID, so that late replies to earlier phases are dropped. */
  protected beginPhase(): void {
    this.renew();
    this.poll.reset();
    this.#askedClockMs = this.deps.clock.nowMs();
    this.#askedMs = this.deps.timers.nowMs();
    this.register();
    this.watch();
  }

  /** Measures how long an acceptor took to answer in this phase, for `backoffMs`. */
  protected noteAnswer(): void {
    this.#answerMs = Math.max(this.#answerMs, this.deps.timers.nowMs() - this.#askedMs);
  }

  /** Sets the timer to fire after `delayMs`, or just after the last job's deadline if that is sooner. */
  protected watch(delayMs = Infinity): void {
    const { timers } = this.deps;
    timers.at(this, Math.min(timers.nowMs() + delayMs, this.#lastMs + 1));
  }

  /** The latest deadline of this round's jobs, as a hybrid clock value for messages. */
  protected get deadline(): number {
    return this.deadlineClock(Math.max(0, this.#lastMs - this.deps.timers.nowMs()));
  }

  /**
   * Decides the current jobs on top of `base`, for a proposal at `ballot`. `outcomes` is the encoded `Outcomes` accepted with
   * `base`, and `reportedFloor` is the highest actor floor in the acceptors' answers.
   */
  protected decided(
    base: Bytes | null,
    outcomes: Bytes = EMPTY_BYTES,
    ballot = NO_BALLOT,
    reportedFloor = 0,
  ): ProposalPlan {
    const { self, limits, programs, placement, topology, clusterHash, clock, issuer } = this.deps;
    const namespace = namespaceOfRecordKey(this.where.storageKey);
    const { actorEpoch } = placement.decisionOf(namespace);
    return planOf(base, outcomes, this.jobs, {
      self,
      ballot,
      limits,
      programs,
      policy: placement.policyOf(namespace),
      isLww: placement.isLww(namespace),
      scope: { cluster: clusterHash, namespace },
      // This time is no earlier than that of any replica that answered: clocks are adopted from incoming frames.
      nowMs: clock.nowMs(),
      regionOffsetMs: clock.expiry.regionOffsetMs,
      actorEpoch,
      actorFloor: this.actorFloorOf(reportedFloor),
      outcomesFloor: reportedFloor,
      region: placement.hasChangedPolicy(namespace) ? NO_PLAIN_WRITES : topology.region,
      oldest: clock.reading() - limits.recordAgeMsMax * HLC_TICKS,
      isDiskFull: namespace !== SYSTEM_NAMESPACE && isQuorumOutOfSpace(this.deps, this.regions),
      issue: (floor: number) => (clock.tooFarAhead(floor) ? 0 : issuer.issue(floor)),
    });
  }

  /**
   * Raises the floor that the acceptors have `reported` if they may have been rolled back (design/recovery.md#rollbacks). The result is
   * the lowest clock since which a quorum of those that answered has certainly lost nothing.
   */
  protected actorFloorOf(reported: number): number {
    const { rollbacks } = this.deps;
    if (this.acceptors.every((id) => rollbacks.floorOf(id) <= reported)) return reported;
    const isEnough = (floor: number): boolean =>
      hasQuorum(this.regions, (id) => this.poll.hasPositiveReply(id) && rollbacks.floorOf(id) <= floor);
    const floors = this.acceptors.map((id) => rollbacks.floorOf(id)).toSorted((a, b) => a - b);
    return Math.max(reported, floors.find(isEnough) ?? Math.max(...floors));
  }

  /**
   * Whether to delay `plan`, because it adds an actor to `base` only for acceptors that have just restarted. Another answer or their
   * confirmation usually makes that unnecessary. Without the delay, a key that is written constantly would grow with every restart.
   * A batch that began at `beganMs` waits for at most a quarter of its time.
   */
  protected awaitsConfirmation(
    base: Bytes | null,
    { record, outcomes }: ProposalPlan,
    reported: number,
    beganMs: number,
  ): boolean {
    const { clock, limits, timers } = this.deps;
    if (base === null || record === null) return false;
    // Only `merge` keys have an actor in their outcomes. Tombstone GC cannot trim those keys, so every actor counts.
    const tolerated = outcomes.actor === null ? VECTOR_ENTRIES_TOLERATED : 0;
    if (contextCount(record) <= Math.max(tolerated, contextCount(base))) return false;
    const floor = this.actorFloorOf(reported);
    const expectedMs = CONFIRMATION_PERIODS * (limits.redialMsMax + limits.pingEveryMs);
    const isRecent = clock.reading() - floor < expectedMs * HLC_TICKS;
    const hasTime = this.jobs.every(
      ({ deadlineMs }) => timers.nowMs() - beganMs < (deadlineMs - beganMs) / 4,
    );
    return floor > reported && isRecent && hasTime;
  }

  /**
   * Whether the replicas that answered would agree on which versions of `record` have expired in the plan. False if a version
   * expired between request and reply. Only this member's clock may say so, and a later read could then find the version live
   * again; or a new expiry may have been acknowledged meanwhile. The caller must ask again, which passes on this member's clock.
   */
  protected atMajority(record: Bytes | null, { nowMs, timesMs }: ProposalPlan): boolean {
    const elapsedMs = nowMs - this.#askedClockMs;
    return !timesMs.some((ms) => expiresWithin(record, ms - elapsedMs, ms));
  }

  /**
   * Randomized exponential backoff, in ms, after the given number of `failures`. Within a region it is at most about two seconds.
   * Between regions it is at least a round trip, because otherwise one refusal nearby would end each phase before the other regions
   * could answer.
   */
  protected backoffMs(failures: number): number {
    const distanceMs = this.regions.length === 1 ? 0 : farthestMs(this.deps.peers, this.acceptors);
    const limit = Math.max(BACKOFF_MS_MAX, BACKOFF_ANSWERS_MAX * this.#answerMs);
    const longest =
      Math.min(BACKOFF_MS_MIN * (1 << Math.min(failures, 10)), limit) +
      distanceMs * Math.min(1 + failures, 4);
    return 1 + Math.floor(distanceMs + (this.deps.random.u32() / 0x1_0000_0000) * longest);
  }

  /** The acceptors of all deciding regions. */
  protected get acceptors(): readonly MemberId[] {
    return this.regions.length === 1 ? this.where.replicas : this.regions.flatMap(({ members }) => members);
  }

  /** Returns an error text if the reachable acceptors do not form a quorum, otherwise null. */
  protected get shortage(): string | null {
    const { self, peers } = this.deps;
    const { storageKey, replicas, w } = this.where;
    const isReachable = (replica: MemberId): boolean => replica === self || peers.reachable(replica);
    if (this.regions.length > 1)
      return hasQuorum(this.regions, isReachable) ? null : unreachableText(this.deps, storageKey);
    const { length } = replicas.filter((replica) => isReachable(replica));
    return length >= w
      ? null
      : `only ${length} of the ${w} replicas required can be reached; nothing was written`;
  }

  protected ballotAt(clock: number): Ballot {
    return { epoch: this.#ballotEpoch, clock, member: this.deps.self };
  }

  get #lastMs(): number {
    return this.jobs.reduce((latest, { deadlineMs }) => Math.max(latest, deadlineMs), 0);
  }
}

/** The metadata of `record` (everything but its values), or empty bytes for null. */
export function metadataBytes(record: Bytes | null): Bytes {
  return record === null ? EMPTY_BYTES : metadataOf(record);
}
