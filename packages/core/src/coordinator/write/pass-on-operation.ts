/**
 * Receives a record that another region has written, and replicates it in this region like a local write. Replies to the sender
 * when a majority has the record on disk. Failing that, replies that this replica alone has it, and keeps hints for the others.
 */
import { type Bytes, copyBytes } from "../../base/bytes.ts";
import { OUTCOMES, type OutcomeCode } from "../../base/outcome.ts";
import type { BudgetWaiter, WorkClass } from "../../control/budget.ts";
import type { MemberId } from "../../model/member.ts";
import type { Epoch } from "../../model/topology.ts";
import { QUORUM, replicasNeeded } from "../../quorum/needed.ts";
import { refusalOfRecord } from "../../replica/record-refusal.ts";
import { ReplyPath } from "../../replica/reply-path.ts";
import { namespaceOfRecordKey, slotOfRecordKey } from "../../storage/keyspace.ts";
import { encodeRegionReplicated } from "../../wire/encode-hints.ts";
import { type CoordinatorParts, CoordinatorOperation } from "../operation/coordination.ts";
import { Commit } from "./commit.ts";

/** How long to wait for a majority. After that the sender is answered, and replicas that stay silent get hints. */
const WAIT_MS = 1_000;

export class PassOnOperation extends CoordinatorOperation implements BudgetWaiter {
  readonly #path: ReplyPath;
  readonly #key: Bytes;
  readonly #record: Bytes;
  /** The sender's deadline, as a hybrid clock value. Checked so that a record that was read too long ago is never stored. */
  readonly #deadline: number;
  readonly #workClass: WorkClass | null;
  /** The sender's topology epoch when it sent the record. */
  readonly #sentEpoch: Epoch;
  /** Topology epoch in which the key's replicas were looked up. */
  #placed: Epoch = 0;
  #commit: Commit | null = null;
  #isDone = false;

  /**
   * `workClass` is the class of background work that the record is charged to, or null if a client is waiting for it.
   * Copies `key` and `record`.
   */
  constructor(
    parts: CoordinatorParts,
    peer: MemberId,
    id: number,
    deadline: number,
    workClass: WorkClass | null,
    key: Bytes,
    record: Bytes,
  ) {
    super(parts);
    this.#path = new ReplyPath(parts.peers, peer, id);
    this.#sentEpoch = parts.peers.frameEpoch;
    this.#deadline = deadline;
    this.#workClass = workClass;
    this.#key = copyBytes(key);
    this.#record = copyBytes(record);
  }

  /**
   * Queues the record behind the background budget, unless a client is waiting for it. Most such records are not urgent
   * and can arrive in bulk, so this region's own clients come first.
   */
  start(): void {
    const { budget, limits } = this.parts;
    const workClass = this.#workClass;
    const isFull = workClass !== null && budget.waiting(workClass) >= limits.regionHintsInFlightMax;
    const code = isFull ? "OVERLOADED" : this.#refusal();
    if (code !== "OK") {
      this.#end(code, false);
      return;
    }
    if (workClass === null) {
      this.onGranted();
      return;
    }
    budget.request(workClass, this);
    budget.charge(workClass, this.#key.length + this.#record.length);
  }

  onGranted(): void {
    const { parts } = this;
    const code = parts.clock.reading() > this.#deadline ? "TIMEOUT" : this.#change();
    if (code !== "OK") {
      this.#end(code, false);
      return;
    }
    const { members: replicas, extra } = parts.placement.electorateOfRecordKey(this.#key);
    const w = replicasNeeded(QUORUM, replicas.length, extra);
    this.#placed = parts.topology.epoch;
    const place = { storageKey: this.#key, replicas, fallbacks: [], w, extra, epoch: this.#placed };
    const commit = new Commit(parts, place);
    this.#commit = commit;
    this.register();
    parts.timers.after(this, WAIT_MS);
    commit.send(this.id, this.#deadline, this.#record, [], () => this.#settle());
    this.#settle();
  }

  override onReplicated(peer: MemberId, code: OutcomeCode, fsynced: boolean): void {
    this.#commit?.onAnswer(peer, code, fsynced);
    this.#settle();
  }

  override onPeerDown(peer: MemberId): void {
    this.#commit?.replication.onFailure(peer);
    this.#settle();
  }

  override onBulkDown(peer: MemberId): void {
    this.#commit?.replication.onBulkDown(peer);
    this.#settle();
  }

  override onPeerForgot(peer: MemberId): void {
    this.#commit?.replication.onForgotten(peer);
    this.#settle();
  }

  /**
   * If the key's partition has moved, acknowledgements of the old replicas no longer count. Replies `EPOCH`, and the
   * sender retries.
   */
  override onTopology(): void {
    if (this.parts.placement.sinceOf(slotOfRecordKey(this.#key)) > this.#placed) this.#end("EPOCH", false);
  }

  override onTimer(): void {
    if (this.#commit?.isStored === true) this.#end("OK", false);
    else this.#end("TIMEOUT", false);
  }

  #refusal(): OutcomeCode {
    if (this.parts.isRecovering()) return "LOADING";
    return refusalOfRecord(this.parts, this.#key, this.#record, () => this.#isReplica);
  }

  /** Checks again, after the wait for the budget, that this member may store the record. Returns `OK` or the refusal. */
  #change(): OutcomeCode {
    const { placement, isRecovering, storable } = this.parts;
    if (isRecovering()) return "LOADING";
    const isOutdated = this.#sentEpoch < placement.sinceOf(slotOfRecordKey(this.#key));
    return isOutdated || !this.#isReplica ? "EPOCH" : storable(this.#key, this.#record);
  }

  get #isReplica(): boolean {
    const { placement, self, topology } = this.parts;
    const namespace = namespaceOfRecordKey(this.#key);
    return placement.replicasIn(topology.region ?? 0, namespace, slotOfRecordKey(this.#key)).includes(self);
  }

  #settle(): void {
    const state = this.#commit?.state ?? "pending";
    if (state === "reached") this.#end("OK", true);
    else if (state === "impossible" && this.#commit?.isStored === true) this.#end("OK", false);
  }

  #end(code: OutcomeCode, atMajority: boolean): void {
    if (this.#isDone) return;
    this.#isDone = true;
    if (this.#commit?.stop(this.id) === true) this.id = 0;
    this.retire();
    const writer = this.#path.writer("foreground");
    if (writer !== null) encodeRegionReplicated(writer, this.#path.id, OUTCOMES[code].wire, atMajority);
  }
}
