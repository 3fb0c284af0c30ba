/**
 * Base class of `GetOperation`: gets a read its R answers although some replicas do not give theirs.
 *
 * - A replica that fails is replaced by another. A busy one is replaced too, and asked again later.
 * - If a replica is slow, the read *hedges*: it asks all others (design/writes-and-reads.md#slow-members).
 * - If the key's partition moves, or the result cannot be used, the read starts over.
 */
import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import { SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import type { Epoch, RegionId } from "../../model/topology.ts";
import { needsJoin } from "../../algorithms/merge/join.ts";
import { replicasNeeded } from "../../algorithms/quorum/needed.ts";
import { expiresWithin } from "../../algorithms/version/record.ts";
import { slotOfRecordKey } from "../../storage/keyspace.ts";
import type { KeyEntry } from "../../storage/records/key-entry.ts";
import { type CoordinatorDeps, CoordinatorOperation, countFailure } from "../operation/coordination.ts";
import type { GetRequest } from "../request/request.ts";
import { ReadQuorum, type ReplicaProgress } from "./read-quorum.ts";

/** Limits the repeats for values that expire during a read, or a constantly rewritten key could starve it. */
const REPEATS_MAX = 2;
/** After this many times `readHedgeMs`, or half its timeout, a read hedges regardless of the hedge budget. */
const OVERDUE_HEDGES = 4;
/** A read of another region hedges almost at once, because asking later would cost a long round trip. */
const FAR_HEDGE_MS = 1;

export abstract class RetryingRead extends CoordinatorOperation {
  readonly storageKey: Bytes;
  readonly quorum: ReadQuorum;
  readonly deadlineMs: number;
  /** The hybrid clock when the read began. Every answer was read after it. */
  readonly startClock: number;
  /** The merged record with all its versions, even under `lww`. Null if the key has no record. */
  record: Bytes | null = null;
  isDone = false;
  protected readonly request: GetRequest;
  protected readonly region: RegionId | null;
  /** True once the read has hedged, and asks every replica that can help. */
  protected isLate = false;
  readonly #startMs: number;
  readonly #startEpoch: Epoch;
  /** The expiry clock when the read began. Requests carry it, so every replica that answers has seen it. */
  readonly #startExpiryMs: number;
  /** Delay until the timer fires next. Doubles each time. */
  #delayMs: number;
  #hasTriedHedge = false;
  #repeatsLeft = REPEATS_MAX;

  constructor(deps: CoordinatorDeps, request: GetRequest, storageKey: Bytes, region: RegionId | null) {
    super(deps);
    this.request = request;
    this.storageKey = storageKey;
    this.region = region;
    const { members, extra } = deps.placement.electorateIn(region, storageKey);
    // A key has no replicas if its namespace was deleted while the request waited. Then `start` fails.
    this.quorum = new ReadQuorum(members, replicasNeeded(request.r, Math.max(1, members.length), extra));
    this.#startEpoch = deps.topology.epoch;
    this.#startMs = deps.timers.nowMs();
    this.deadlineMs = this.#startMs + request.timeoutMs;
    this.#startExpiryMs = deps.clock.nowMs();
    this.startClock = deps.clock.reading();
    this.#delayMs = region === null ? deps.hedges.onRead() : FAR_HEDGE_MS;
  }

  abstract start(): void;

  /** Continues the read after the progress of a replica has changed. */
  abstract settle(): void;

  protected abstract ask(replica: ReplicaProgress, withValues: boolean): void;

  /** Calls `end`, and answers the request. Does nothing if the read is done. */
  protected abstract finish(code: OutcomeCode, text: string): void;

  /** Creates a read that answers to the same handler. */
  protected abstract newRead(request: GetRequest): RetryingRead;

  protected begin(): void {
    assert(this.id === 0 && !this.isDone, "a read is started only once");
    this.register();
    this.deps.timers.at(this, Math.min(this.#startMs + this.#delayMs, this.deadlineMs));
  }

  protected end(code: OutcomeCode): void {
    const { timers, counters } = this.deps;
    assert(code !== "OK" || this.quorum.answered.length >= this.quorum.r, "a read is answered by R replicas");
    assert(code !== "TIMEOUT" || timers.nowMs() >= this.deadlineMs, "a read times out only at its deadline");
    this.isDone = true;
    if (code === "OK" && this.isLate) this.#penalizeOvertaken();
    const isFromClient = this.request.namespace !== SYSTEM_NAMESPACE;
    // `close` reports the latency as a measure of load. A read of another region measures distance instead.
    if (isFromClient && this.region === null)
      this.close(code, this.storageKey, this.request.timeoutMs, this.deadlineMs);
    else this.retire();
    if (code !== "OK" && isFromClient) countFailure(counters, code);
  }

  /** This member first, then the peers by round-trip time, and slow peers last. */
  protected reachableReplicas(): ReplicaProgress[] {
    const { self, peers } = this.deps;
    // A copy has the exact size, while an empty array would grow by much more.
    const sorted = this.quorum.replicas.slice();
    let count = 0;
    for (const replica of this.quorum.replicas) {
      if (replica.member !== self && !peers.reachable(replica.member)) continue;
      // Insertion sort: for a handful of replicas, `sort` costs several times as much.
      let at = count++;
      for (; at > 0 && this.#costOf(sorted[at - 1] ?? replica) > this.#costOf(replica); at--)
        sorted[at] = sorted[at - 1] ?? replica;
      sorted[at] = replica;
    }
    return count === sorted.length ? sorted : sorted.slice(0, count);
  }

  #costOf({ member }: ReplicaProgress): number {
    const { self, hedges, probes } = this.deps;
    return member === self ? -1 : probes.distanceMs(member) + hedges.penaltyMs(member, this.#startMs);
  }

  // Replicas that fail, or are busy.

  protected onUnsent(replica: ReplicaProgress): void {
    if (this.deps.peers.reachable(replica.member)) replica.needsRetry = true;
    else this.quorum.addFailure(replica, "QUORUM");
  }

  /** Handles a refusal, or with `OK` a malformed record. */
  protected onBadReply(replica: ReplicaProgress, code: OutcomeCode): void {
    if (code === "OVERLOADED" || code === "EPOCH") replica.needsRetry = true;
    else this.quorum.addFailure(replica, code === "OK" ? "CORRUPT" : code);
  }

  protected onCorrupt(own: ReplicaProgress, entry: KeyEntry): void {
    this.deps.repairer.repair(entry, null);
    this.quorum.addFailure(own, "CORRUPT");
  }

  override onPeerDown(peer: MemberId): void {
    const replica = this.quorum.find(peer);
    if (replica?.owesAnswer !== true) return;
    this.quorum.addFailure(replica, "QUORUM");
    this.settle();
  }

  /** Asks the peer again, because its answer may have been lost. The new one takes the foreground link. */
  override onBulkDown(peer: MemberId): void {
    const replica = this.quorum.find(peer);
    if (this.isDone || replica?.owesAnswer !== true) return;
    this.ask(replica, replica.isAskedForValues);
    this.settle();
  }

  /** Replaces failed and busy replicas. Fails now, and not at the deadline, if R answers are out of reach. */
  protected keepQuorumPossible(): void {
    const { r } = this.quorum;
    if (this.#count(isPrompt) >= r) return;
    for (const replica of this.reachableReplicas()) {
      if (this.isDone || this.#count(isPrompt) >= r) break;
      if (replica.state === "unasked") this.ask(replica, this.#needsValues);
    }
    if (this.#count(({ mayCount }) => mayCount) >= r) return;
    if (this.quorum.hasMetCorruption) this.finish("CORRUPT", "");
    else this.finish("QUORUM", this.shortfall());
  }

  #count(matches: (replica: ReplicaProgress) => boolean): number {
    let count = 0;
    for (const replica of this.quorum.replicas) if (matches(replica)) count++;
    return count;
  }

  /** Whether to ask a further replica for its values: all answers lack them, or some are still owed. */
  get #needsValues(): boolean {
    const { answered } = this.quorum;
    if (this.request.metadataOnly) return false;
    return answered.every((replica) => replica.lacksValues) || answered.some((replica) => replica.owesValues);
  }

  /** The error text of a read that has not reached its quorum. */
  protected shortfall(): string {
    return `only ${this.quorum.answered.length} of the ${this.quorum.r} replicas required have responded`;
  }

  // Slow replicas.

  override onTimer(nowMs: number): void {
    const { self, limits, timers, probes } = this.deps;
    const { timeoutMs } = this.request;
    if (nowMs >= this.deadlineMs) return this.finish("TIMEOUT", `${this.shortfall()} within ${timeoutMs} ms`);
    const overdueMs = this.#startMs + Math.min(OVERDUE_HEDGES * limits.readHedgeMs, timeoutMs / 2);
    if (!this.isLate) {
      for (const { member, owesAnswer } of this.quorum.replicas)
        if (member !== self && owesAnswer) probes.watch(member);
      this.#tryHedge(nowMs >= overdueMs);
    }
    // Keep the timer running, for busy replicas and for one that turns slow before it sends its values.
    this.#delayMs *= 2;
    timers.at(this, Math.min(nowMs + this.#delayMs, this.isLate ? this.deadlineMs : overdueMs));
    this.#askAgain();
  }

  /**
   * Hedges at once, regardless of the hedge budget. If too few prompt replicas are left, the cluster is
   * probably overloaded, and the budget still applies.
   */
  override onPeerSlow(peer: MemberId): void {
    const slow = this.quorum.find(peer);
    if (this.isDone || this.isLate || slow?.owesAnswer !== true) return;
    const { self, peers, probes, counters } = this.deps;
    const isFast = ({ member }: ReplicaProgress): boolean =>
      member === self || (peers.reachable(member) && !probes.isSlow(member));
    if (this.#count(isFast) < this.quorum.r) return;
    this.isLate = true;
    slow.isSlow = true;
    counters.hedgedReads++;
    this.#askAgain();
  }

  #tryHedge(isOverdue: boolean): void {
    const { hedges, counters } = this.deps;
    // A hedge is free if the read is late only because its region is far away, or if nobody is left to ask.
    if (this.region !== null || this.reachableReplicas().every(({ state }) => state !== "unasked")) {
      this.isLate = true;
      return;
    }
    if (!this.#hasTriedHedge) hedges.onLate();
    this.#hasTriedHedge = true;
    if (!hedges.tryHedge() && !isOverdue) return;
    this.isLate = true;
    counters.hedgedReads++;
    for (const replica of this.quorum.replicas) replica.isSlow = replica.owesAnswer;
  }

  #askAgain(): void {
    for (const replica of this.reachableReplicas()) {
      if (this.isDone) break;
      const isDue = replica.state === "unasked" ? this.isLate : replica.needsRetry && replica.owesAnswer;
      if (isDue) this.ask(replica, this.#needsValues);
    }
    this.settle();
  }

  /** Makes later requests avoid the slow replicas that the hedge has overtaken. */
  #penalizeOvertaken(): void {
    const { hedges, probes, timers } = this.deps;
    for (const { member, isSlow, owesAnswer } of this.quorum.replicas) {
      if (!isSlow || !owesAnswer) continue;
      hedges.onOvertaken(member, timers.nowMs());
      probes.onOvertaken(member, this.#startMs);
    }
  }

  // Reads that start over.

  /** Starts over if the key's partition has moved: the old replicas may lack writes acknowledged since. */
  override onTopology(): void {
    const since = this.deps.placement.sinceIn(this.region, slotOfRecordKey(this.storageKey));
    if (this.isDone || since <= this.#startEpoch) return;
    this.isDone = true;
    this.retire();
    this.#startOver(this.#repeatsLeft);
  }

  /** Starts over if `record` must not be returned at `nowMs`, on the expiry clock. Returns whether it did. */
  protected repeatsIfUnusable(nowMs: number): boolean {
    // If a version expired during the read, replicas may still consider it live, and a later read could
    // return it again. The new requests tell them the later time.
    if (this.#repeatsLeft > 0 && expiresWithin(this.record, this.#startExpiryMs, nowMs))
      this.#startOver(this.#repeatsLeft - 1);
    // Siblings under `merge` cannot be joined without their values.
    else if (this.request.metadataOnly && needsJoin(this.record)) this.#startOver(this.#repeatsLeft, false);
    else return false;
    return true;
  }

  #startOver(repeatsLeft: number, metadataOnly = this.request.metadataOnly): void {
    assert(this.isDone, "only one read at a time may answer a request");
    const timeoutMs = Math.max(1, this.deadlineMs - this.deps.timers.nowMs());
    const next = this.newRead({ ...this.request, metadataOnly, timeoutMs });
    next.#repeatsLeft = repeatsLeft;
    next.start();
  }
}

function isPrompt({ mayCount, needsRetry }: ReplicaProgress): boolean {
  return mayCount && !needsRetry;
}
