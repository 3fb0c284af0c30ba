/**
 * Runs a write from the phase `building` to its end (`write-phases.ts`). A `RecordBuilder` supplies the
 * record, and this operation sends it to the replicas until W members hold it. Replicas only merge records,
 * so resending is always safe, as happens when the key's partition moves.
 */
import { assert } from "../../base/assert.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import type { Epoch } from "../../model/topology.ts";
import type { Durability } from "../../ports/storage.ts";
import { EACH_QUORUM, replicasNeeded } from "../../algorithms/quorum/needed.ts";
import { slotOfRecordKey } from "../../storage/keyspace.ts";
import { type CoordinatorDeps, CoordinatorOperation } from "../operation/coordination.ts";
import { quorumRefusal } from "../operation/quorum-refusal.ts";
import { HANDED_OVER, STALLED } from "../operation/request-checks.ts";
import type { PutRequest } from "../request/request.ts";
import { EachRegion, awaitRegions } from "./each-region.ts";
import { type LocalCopy, copyOf } from "./local-copy.ts";
import { Replication } from "./replication.ts";
import { watchStragglers } from "./straggler-watch.ts";
import type { WriteOutcome, WriteHandler } from "./write-outcome.ts";
import type { WriteProgress } from "./write-phases.ts";
import type { WritePlacement } from "./write-placement.ts";

export type WriteSettings = Pick<PutRequest, "namespace" | "w" | "durability" | "timeoutMs">;

/** The parts of a write's result that its `RecordBuilder` supplies. */
export type WriteDetails = Omit<WriteOutcome, "code" | "text" | "coordinator">;

export const POLICY_CHANGED = "the namespace's policy was changed during the write";

/** The part of a write that depends on its kind: a put or delete, a TTL update, or a decided record. */
export interface RecordBuilder {
  /** False for a record that Paxos has chosen, which may be replicated under every policy. */
  readonly isPlain: boolean;
  /** Builds the record, and calls `send` or `finish`. Runs again if the placement changes before that. */
  prepare(): void;
  /** Called when W members hold the record that was sent last. */
  onReached(): void;
  detailsOf(code: OutcomeCode): WriteDetails;
  /** Called at the deadline in the phase `building`, so that the builder can give a more exact error. */
  onDeadline?(): void;
  /** True if the record is meant to supersede all older versions. Replicas then report those it misses. */
  readonly isOverwrite?: boolean;
  /** Called with a member's report when it acknowledges an overwrite (see `Uncovered`). */
  onUncovered?(isSibling: boolean, vectorEntries: Bytes): void;
}

/** A write that this member is about to coordinate. */
export interface PlacedWrite {
  readonly request: WriteSettings;
  readonly place: WritePlacement;
  readonly progress: WriteProgress;
  /** Deadline, on the monotonic clock of `Timers`. */
  readonly deadlineMs: number;
  readonly handler: WriteHandler;
  /** Takes a plain write over if its key turns out to be global. */
  readonly onGlobal?: () => void;
}

export class ReplicatedWrite extends CoordinatorOperation {
  readonly progress: WriteProgress;
  readonly deadlineMs: number;
  where: WritePlacement;
  /** This member's own copy of the write. Null if it is neither a replica nor a fallback for it. */
  copy: LocalCopy | null;
  replication: Replication;
  /** Rises with each new placement or further send, so that stale callbacks from the store can be ignored. */
  attempt = 0;
  readonly #settings: WriteSettings;
  readonly #builder: RecordBuilder;
  readonly #handler: WriteHandler;
  readonly #onGlobal: PlacedWrite["onGlobal"];
  readonly #regionWaiter: EachRegion | null;
  /** The record that was sent last. Empty until the phase `replicating`. */
  #record: Bytes = EMPTY_BYTES;
  /** Topology epoch in which `where` was computed. */
  #placementEpoch: Epoch;
  /** True after a second send, so that a member may hold the write even if all refuse the latest one. */
  #wasResent = false;
  /** True once the write is queued for the other regions. The proposer has queued a decided record. */
  #isEnqueued: boolean;

  constructor(deps: CoordinatorDeps, write: PlacedWrite, builder: RecordBuilder) {
    super(deps);
    const { request: settings, place, progress, deadlineMs, handler } = write;
    this.progress = progress;
    this.#settings = settings;
    this.#builder = builder;
    this.#isEnqueued = !builder.isPlain;
    this.where = place;
    this.#placementEpoch = place.epoch;
    this.deadlineMs = deadlineMs;
    this.#handler = handler;
    this.#onGlobal = write.onGlobal;
    this.copy = copyOf(deps, place);
    const isLocal = place.awaitsRegions === true && this.copy !== null;
    this.#regionWaiter = isLocal
      ? new EachRegion(deps.timers, settings.timeoutMs, deadlineMs, handler)
      : null;
    this.replication = new Replication(deps, place, this.copy, settings.durability);
  }

  /** Whether the builder may still send a record. A callback of an earlier `attempt` must not. */
  isBuilding(attempt = this.attempt): boolean {
    return this.progress.phase === "building" && attempt === this.attempt;
  }

  get #hasEnded(): boolean {
    return this.progress.phase === "ended";
  }

  start(): void {
    // While the write waited, this region may have begun a handover, or the partition may have moved.
    if (this.deps.placement.isHandedOver(this.#settings.namespace))
      this.refuse(HANDED_OVER.code, HANDED_OVER.text);
    this.onTopology();
    if (this.deps.disk.isStalled) this.onDiskStalled();
    if (this.#hasEnded) return;
    const { storageKey, w, extra, fallbacks } = this.where;
    const asked = this.where.awaitsRegions === true ? EACH_QUORUM : w - extra;
    const refusal = quorumRefusal(this.deps, storageKey, asked, fallbacks);
    if (refusal !== null) return this.finish(refusal.code, refusal.text);
    this.progress.enter("building");
    this.register();
    this.deps.timers.at(this, this.deadlineMs);
    this.#builder.prepare();
  }

  /** Gives the write of a global key to Paxos, instead of building a record. */
  leaveToPaxos(): void {
    assert(this.#onGlobal !== undefined && this.isBuilding(), "only an unsent plain write goes to Paxos");
    this.retire();
    if (this.#regionWaiter !== null) this.deps.timers.cancel(this.#regionWaiter);
    this.#onGlobal();
    assert(!this.isBuilding(), "a write of a global key is not built here");
  }

  /** Replicates `record`, and merges it into the local copy. */
  send(record: Bytes): void {
    const deadline = this.sendToPeers(record);
    const { attempt } = this;
    const { durability } = this.#settings;
    this.copy?.merge(record, durability, deadline, (code) => {
      if (attempt === this.attempt) this.onReplicated(this.deps.self, code, durability === "fsync");
    });
    if (attempt === this.attempt) this.settle();
  }

  /** Replicates the record again with a wider version vector. */
  cover(record: Bytes): void {
    if (this.progress.phase !== "covering") this.progress.enter("covering");
    // The first record may already be in the other regions, and would leave the same siblings there.
    this.#isEnqueued = false;
    this.send(record);
  }

  /**
   * Replicates `record`, and returns the deadline of its messages as a hybrid clock value. The caller must
   * store the local copy in this event-loop iteration, and call `settle`.
   */
  sendToPeers(record: Bytes): number {
    const { deps, copy } = this;
    if (this.progress.isSending) {
      this.#wasResent = true;
      this.attempt++;
      this.register();
      this.replication = new Replication(deps, this.where, copy, this.#settings.durability);
    } else this.progress.enter("replicating");
    this.#record = record;
    const deadline = this.deadlineClock(this.deadlineMs - deps.timers.nowMs());
    this.replication.send({ id: this.id, deadline, overwrite: this.#builder.isOverwrite === true, record });
    // Only a replica queues the key for other regions. A fallback leaves that to the replica it delivers to.
    if (copy?.target === 0 && !this.#isEnqueued)
      deps.regions.enqueue(this.where.storageKey, this.#regionWaiter);
    this.#isEnqueued ||= copy !== null;
    return deadline;
  }

  /** Called when the local copy of the record that `attempt` has sent is stored. */
  onCommitted(attempt: number, durability: Durability): void {
    if (attempt === this.attempt) this.onReplicated(this.deps.self, "OK", durability === "fsync");
  }

  override onReplicated(
    peer: MemberId,
    code: OutcomeCode,
    fsynced: boolean,
    isSibling = false,
    vectorEntries = EMPTY_BYTES,
  ): void {
    // `EPOCH` is not a failure: this member's topology is stale. When the new one arrives, `onTopology`
    // resends the write to the new replicas.
    if (!this.progress.isSending || code === "EPOCH") return;
    const isAcknowledged = this.replication.onAnswer(peer, code, fsynced);
    if (isAcknowledged && this.#builder.isOverwrite === true)
      this.#builder.onUncovered?.(isSibling, vectorEntries);
    this.settle();
  }

  override onPeerDown(peer: MemberId): void {
    if (this.progress.isSending) this.replication.onFailure(peer);
    this.settle();
  }

  override onBulkDown(peer: MemberId): void {
    if (this.progress.isSending) this.replication.onBulkDown(peer);
    this.settle();
  }

  override onPeerLostData(peer: MemberId): void {
    if (this.progress.isSending) this.replication.onDataLost(peer);
    this.settle();
  }

  override onPeerSilent(peer: MemberId): void {
    if (this.progress.isSending) this.replication.onSilent(peer);
    this.settle();
  }

  /** Fails the write if nothing was sent yet. Otherwise the other replicas can form its quorum. */
  override onDiskStalled(): void {
    if (!this.progress.isSending) this.finish(STALLED.code, STALLED.text);
  }

  /**
   * If the key's partition has moved, starts over with the new replicas. Acknowledgments of the old ones no
   * longer count: the new replica may have synchronized with them before this write arrived.
   */
  override onTopology(): void {
    const { self, placement, topology } = this.deps;
    const { namespace, w: asked, durability } = this.#settings;
    const slot = slotOfRecordKey(this.where.storageKey);
    // A resend could be acknowledged although the first write under the new policy has not seen it.
    if (this.#builder.isPlain && placement.hasChangedPolicy(namespace)) this.refuse("EPOCH", POLICY_CHANGED);
    if (this.#hasEnded || placement.sinceOf(slot) <= this.#placementEpoch) return;
    const { members, extra } = placement.electorateOf(namespace, slot);
    if (placement.isHandedOver(namespace) || members.length === 0) {
      this.refuse(HANDED_OVER.code, HANDED_OVER.text);
      return;
    }
    const standsIn = this.copy !== null && this.copy.target !== 0;
    const fallbacks = this.where.fallbacks.filter(
      (fallback) => !members.includes(fallback) && (standsIn || fallback !== self),
    );
    const w = replicasNeeded(asked, members.length, extra);
    this.#placementEpoch = topology.epoch;
    this.where = { ...this.where, replicas: members, fallbacks, w, extra };
    this.copy = copyOf(this.deps, this.where);
    if (this.progress.isSending) return this.send(this.#record);
    this.attempt++;
    this.replication = new Replication(this.deps, this.where, this.copy, durability);
    if (this.isBuilding()) this.#builder.prepare();
  }

  override onTimer(): void {
    assert(this.deps.timers.nowMs() >= this.deadlineMs, "a write expires at its deadline, not before");
    if (this.isBuilding()) this.#builder.onDeadline?.();
    const within = `within ${Math.round(this.#settings.timeoutMs)} ms`;
    const { count, asked } = this.replication;
    if (!this.progress.isSending) this.refuse("TIMEOUT", `the write could not begin ${within}`);
    else this.finish("TIMEOUT", `${count} of the ${asked} acknowledged ${within} (outcome unknown)`);
  }

  /**
   * Whether the deadline has passed. After a process pause the timer may not have fired yet, and writing now
   * could undo a later write of the client.
   */
  get isOverdue(): boolean {
    return this.deps.timers.nowMs() >= this.deadlineMs;
  }

  settle(): void {
    if (!this.progress.isSending) return;
    const { state, count, asked, refusal } = this.replication;
    if (state === "reached") this.#builder.onReached();
    if (state !== "impossible") return;
    if (this.#wasResent || refusal === null)
      this.finish("UNKNOWN", `only ${count} of the ${asked} have stored the write (outcome unknown)`);
    else if (refusal !== "pending") this.finish(refusal, "");
  }

  /**
   * Fails the write. Appends "nothing was written" to `text`, or reports `UNKNOWN` if the record was already
   * sent. An empty `text` selects the code's default text.
   */
  refuse(code: OutcomeCode, text: string): void {
    if (this.progress.isSending) this.finish("UNKNOWN", `${text} (outcome unknown)`);
    else this.finish(code, text === "" ? "" : `${text}; nothing was written`);
  }

  finish(code: OutcomeCode, text: string): void {
    if (this.#hasEnded) return;
    const wasSent = this.progress.isSending;
    this.progress.enter("ended");
    const { deps, replication, where: place } = this;
    const isHeld = code === "OK" && wasSent;
    assert(!isHeld || replication.count >= place.w, "an acknowledged write is held by w members");
    if (isHeld && replication.hasAskedFallbacks && replication.replicas.length < place.w) {
      deps.counters.fallbackWrites++;
      deps.hints.reportFallbackWrite();
    }
    // If replicas have yet to answer, a straggler watch takes over this ID to receive their replies.
    if (wasSent && watchStragglers(deps, this.id, replication)) this.id = 0;
    this.close(code, place.storageKey, this.#settings.timeoutMs, this.deadlineMs);
    const end = { code, text, coordinator: deps.self, ...this.#builder.detailsOf(code) };
    const handler = this.#regionWaiter ?? this.#handler;
    // Let replicas confirm the other regions if this member cannot. That includes a coordinator that became a
    // replica during the write: it has queued the key, but has no `#regionWaiter` to be notified of its
    // arrival.
    if (isHeld && place.awaitsRegions === true && (this.#regionWaiter === null || !this.#isEnqueued)) {
      awaitRegions(deps, replication, this.deadlineMs, end, handler);
      return;
    }
    if (wasSent && !this.#isEnqueued) replication.enqueueForRegions();
    handler.onWriteEnd(end);
  }
}
