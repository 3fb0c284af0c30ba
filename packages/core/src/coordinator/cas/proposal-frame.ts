/** State that all phases of a proposal share: replicas, jobs, deadline, answers. */
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import type { Epoch } from "../../model/topology.ts";
import type { Ballot } from "../../paxos/ballot.ts";
import { QUORUM, replicasNeeded } from "../../quorum/needed.ts";
import { namespaceOfRecordKey, slotOfRecordKey } from "../../storage/keyspace.ts";
import { sharedRunOf } from "../../topology/namespace-regions.ts";
import { HLC_TICKS } from "../../version/hlc.ts";
import { expiresWithin, headOf } from "../../version/record.ts";
import { type Plan, planOf } from "./plan.ts";
import type { ConditionalJob } from "./conditional-job.ts";
import { type CoordinatorParts, CoordinatorOperation } from "../operation/coordination.ts";
import { Poll } from "./poll.ts";
import type { WritePlace } from "../write/write-place.ts";

const REST_MS_MIN = 2;
const REST_MS_MAX = 100;

export abstract class ProposalFrame extends CoordinatorOperation {
  protected where: WritePlace;
  protected poll: Poll;
  /** Of the ballots: since when these are the replicas. */
  #since: Epoch;
  /** The epoch by which these are the replicas. */
  #placed: Epoch;
  /** Since when the region decides that does. */
  #run: Epoch = 0;
  /** Those that this round is for. */
  protected jobs: ConditionalJob[] = [];
  /** Our clock when this phase began: replicas that answer in it have seen that clock. */
  #askedClockMs = 0;

  constructor(parts: CoordinatorParts, storageKey: Bytes) {
    super(parts);
    this.where = this.#place(storageKey);
    this.poll = new Poll(this.where.replicas, this.where.w);
    this.#since = this.#sinceNow;
    this.#placed = parts.topology.epoch;
  }

  /** Whether other members form majorities now. Then the next phase asks those. */
  protected follow(): boolean {
    if (this.#since === this.#sinceNow) return false;
    this.#take(this.#place(this.where.storageKey));
    return true;
  }

  /**
   * Between two phases, so that the next one asks the replicas of now. One that has joined may stand in the place of another since:
   * majorities with both and majorities without the other one meet, so the ballots stay good. If this member is that other one, it
   * ends with the replicas of before what it has begun with them.
   */
  protected renew(): void {
    if (this.#placed === this.parts.topology.epoch) return;
    const where = this.#place(this.where.storageKey);
    if (where.replicas.includes(this.parts.self)) this.#take(where);
  }

  #take(where: WritePlace): void {
    this.where = where;
    this.poll = new Poll(where.replicas, where.w);
    this.#placed = this.parts.topology.epoch;
    this.#since = this.#sinceNow;
  }

  /** What is proposed from now on belongs to the run of conditional writes as it is now. */
  protected beginRun(): void {
    this.#run = this.#runNow;
  }

  /** Whether no other region has decided since, or is to; and this one has not left. */
  protected get isOfRun(): boolean {
    return this.#run === this.#runNow && this.isDecider && this.where.replicas.includes(this.parts.self);
  }

  /** Whether this region decides. */
  protected get isDecider(): boolean {
    return this.parts.placement.decidesHere(namespaceOfRecordKey(this.where.storageKey));
  }

  get #runNow(): Epoch {
    return this.parts.placement.decisionOf(namespaceOfRecordKey(this.where.storageKey)).since;
  }

  #place(storageKey: Bytes): WritePlace {
    const { placement } = this.parts;
    const { members, extra } = placement.electorateOfRecordKey(storageKey);
    const w = replicasNeeded(QUORUM, members.length, extra);
    return { storageKey, replicas: members, fallbacks: [], w, extra, epoch: this.parts.topology.epoch };
  }

  get #sinceNow(): Epoch {
    return this.parts.placement.sinceOf(slotOfRecordKey(this.where.storageKey));
  }

  /** Answers to what was asked before no longer find this operation. */
  protected beginPhase(): void {
    this.renew();
    this.poll.reset();
    this.#askedClockMs = this.parts.clock.nowMs();
    this.register();
    this.watch();
  }

  /** Wakes up after so long, or when all jobs have expired. */
  protected watch(delayMs = Infinity): void {
    const { timers } = this.parts;
    timers.at(this, Math.min(timers.nowMs() + delayMs, this.#lastMs + 1));
  }

  /** The clock at which the last job of this round expires. */
  protected get deadline(): number {
    return this.deadlineClock(Math.max(0, this.#lastMs - this.parts.timers.nowMs()));
  }

  /** What becomes of this record when all that wait are decided on it now. `outcomes`: those that were accepted with it. */
  protected decided(base: Bytes | null, outcomes: Bytes = EMPTY_BYTES): Plan {
    const { limits, placement, topology, clusterHash, clock, minter } = this.parts;
    const namespace = namespaceOfRecordKey(this.where.storageKey);
    const { run, since } = placement.decisionOf(namespace);
    return planOf(base, outcomes, this.jobs, {
      limits,
      policy: placement.policyOf(namespace),
      scope: { cluster: clusterHash, namespace },
      // Our clock has adopted those of all who have answered.
      nowMs: clock.nowMs(),
      run,
      region: sharedRunOf(topology),
      since,
      oldest: clock.reading() - limits.recordAgeMsMax * HLC_TICKS,
      mint: (floor: number) => (clock.tooFarAhead(floor) ? 0 : minter.mint(floor)),
    });
  }

  /**
   * Whether the replicas that answered would all judge alike from now on what has expired by `nowMs`. A version that ran out
   * between the question and the answer may have done so by one clock alone, and a later read of the others
   * would find it live again, or an amendment may have been acknowledged meanwhile: then they must be asked once more, by this clock.
   */
  protected isFirm(record: Bytes | null, nowMs: number): boolean {
    return !expiresWithin(record, this.#askedClockMs, nowMs);
  }

  /** How long to back off after so many failures: by chance, longer each time. */
  protected restMs(failures: number): number {
    const longest = Math.min(REST_MS_MIN * (1 << Math.min(failures, 10)), REST_MS_MAX);
    return 1 + Math.floor((this.parts.random.u32() / 0x1_0000_0000) * longest);
  }

  protected get reachable(): number {
    const { self, peers } = this.parts;
    return this.where.replicas.filter((replica) => replica === self || peers.reachable(replica)).length;
  }

  protected ballotAt(clock: number): Ballot {
    return { epoch: this.#since, clock, member: this.parts.self };
  }

  get #lastMs(): number {
    return this.jobs.reduce((latest, { deadlineMs }) => Math.max(latest, deadlineMs), 0);
  }
}

/** The head of a record; empty for none. */
export function headBytes(record: Bytes | null): Bytes {
  return record === null ? EMPTY_BYTES : headOf(record);
}
