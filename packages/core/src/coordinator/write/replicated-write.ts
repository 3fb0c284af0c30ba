/**
 * What all plain writes share once their record is built: it goes to the replicas, in one round or two, until W hold it. Replicas
 * only merge, so the same record may be sent again at any time, as it is when its partition moves.
 */
import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import type { Epoch } from "../../model/topology.ts";
import type { Durability } from "../../ports/storage.ts";
import { replicasNeeded } from "../../quorum/needed.ts";
import { slotOfRecordKey } from "../../storage/keyspace.ts";
import { type CoordinatorParts, CoordinatorOperation } from "../operation/coordination.ts";
import { HANDED_OVER, STALLED } from "../operation/request-checks.ts";
import type { PutRequest } from "../request/request.ts";
import { EachRegion, awaitRegions } from "./each-region.ts";
import { type LocalCopy, copyOf } from "./local-copy.ts";
import { Replication } from "./replication.ts";
import { watchStragglers } from "./straggler-watch.ts";
import type { WriteEnd, WriteHandler } from "./write-end.ts";
import type { WritePlace } from "./write-place.ts";

export type WriteTerms = Pick<PutRequest, "namespace" | "w" | "durability" | "timeoutMs">;

/** What a subclass knows of the end, beside its code. */
export type WriteFacts = Omit<WriteEnd, "code" | "text" | "coordinator">;

export abstract class ReplicatedWrite extends CoordinatorOperation {
  protected where: WritePlace;
  /** Null: this member is neither a replica nor a fallback for this write, and keeps nothing. */
  protected copy: LocalCopy | null;
  protected replication: Replication;
  protected readonly deadlineMs: number;
  /** What the current round sends; null: nothing has been written. */
  protected record: Bytes | null = null;
  /** Counts rounds and changes of place, so that late callbacks of the store can be told from current ones. */
  protected round = 0;
  protected isDone = false;
  readonly #terms: WriteTerms;
  readonly #handler: WriteHandler;
  readonly #crossing: EachRegion | null;
  /** The epoch by which `place` was found. */
  #placed: Epoch;
  #isOverwrite = false;
  /** An earlier round may have left the write somewhere. */
  #wasSent = false;
  /** Other regions are owed the write, or need not be. */
  protected isOwed = false;

  /** `deadlineMs` is an instant of the timers. */
  constructor(
    parts: CoordinatorParts,
    terms: WriteTerms,
    place: WritePlace,
    deadlineMs: number,
    handler: WriteHandler,
  ) {
    super(parts);
    this.#terms = terms;
    this.where = place;
    this.#placed = place.epoch;
    this.deadlineMs = deadlineMs;
    this.#handler = handler;
    this.copy = copyOf(parts, place);
    const isLocal = place.awaitsRegions === true && this.copy !== null;
    this.#crossing = isLocal ? new EachRegion(parts.timers, terms.timeoutMs, deadlineMs, handler) : null;
    this.replication = new Replication(parts, place, this.copy, terms.durability);
  }

  start(): void {
    assert(this.id === 0 && !this.isDone, "a write is started once");
    // Its region may have begun to leave while it waited, or its partition may have moved.
    if (this.parts.placement.isHandedOver(this.#terms.namespace))
      this.refuse(HANDED_OVER.code, HANDED_OVER.text);
    if (this.#placed < this.parts.topology.epoch) this.onTopology();
    if (this.parts.disk.isStalled) this.onDiskStalled();
    if (this.isDone) return;
    const { reachable, asked } = this.replication;
    if (reachable < this.where.w) {
      this.refuse("QUORUM", `only ${reachable} of the ${asked} can be reached`);
      return;
    }
    this.register();
    this.parts.timers.at(this, this.deadlineMs);
    this.prepare();
  }

  /** Builds the record, and ends with `send` or `finish`. Called again if the place changes before anything is sent. */
  protected abstract prepare(): void;

  /** W members hold the record of this round. */
  protected abstract onReached(): void;

  protected abstract factsOf(code: OutcomeCode): WriteFacts;

  /** A member holds the record of this round, and says what it has beside (see `Uncovered`). */
  protected onHeld(_peer: MemberId, _isSibling: boolean, _claims: Bytes): void {
    // Only an overwrite asks for that.
  }

  /**
   * Begins a round. `isOverwrite`: replicas report what the record does not cover. `isStored`: the caller stores the own copy in
   * this turn and then calls `onCommitted`; otherwise the record is merged into it.
   */
  protected send(record: Bytes, isOverwrite: boolean, isStored = false): void {
    const { parts, copy } = this;
    if (this.record !== null) {
      this.#wasSent = true;
      this.round++;
      this.register();
      this.replication = new Replication(parts, this.where, copy, this.#terms.durability);
    }
    this.record = record;
    this.#isOverwrite = isOverwrite;
    const deadline = this.deadlineClock(this.deadlineMs - parts.timers.nowMs());
    // Replicas hear of it before our own append has ended: the disks work side by side.
    this.replication.send({ id: this.id, deadline, overwrite: isOverwrite, record });
    // What a fallback keeps is owed by the replica that gets it.
    if (copy?.target === 0 && !this.isOwed) parts.regions.owe(this.where.storageKey, this.#crossing);
    this.isOwed ||= copy !== null;
    if (isStored) return;
    const { round } = this;
    copy?.merge(record, this.#terms.durability, deadline, (code) => {
      if (round === this.round) this.onReplicated(parts.self, code, this.#terms.durability === "fsync");
    });
    if (round === this.round) this.settle();
  }

  onCommitted(round: number, durability: Durability): void {
    if (round === this.round) this.onReplicated(this.parts.self, "OK", durability === "fsync");
  }

  override onReplicated(
    peer: MemberId,
    code: OutcomeCode,
    fsynced: boolean,
    isSibling = false,
    claims?: Bytes,
  ): void {
    // `EPOCH`: this member's topology is behind. It learns the next one, and sends the write there.
    if (this.isDone || this.record === null || code === "EPOCH") return;
    if (this.replication.onAnswer(peer, code, fsynced))
      this.onHeld(peer, isSibling, claims ?? this.record.subarray(0, 0));
    this.settle();
  }

  override onPeerDown(peer: MemberId): void {
    if (this.record !== null) this.replication.onFailure(peer);
    this.settle();
  }

  override onBulkDown(peer: MemberId): void {
    if (this.record !== null) this.replication.onBulkDown(peer);
    this.settle();
  }

  override onPeerForgot(peer: MemberId): void {
    if (this.record !== null) this.replication.onForgotten(peer);
    this.settle();
  }

  override onPeerSilent(peer: MemberId): void {
    if (this.record !== null) this.replication.onSilent(peer);
    this.settle();
  }

  /** A write that has been sent goes on: the other replicas can make its quorum. */
  override onDiskStalled(): void {
    if (this.record === null) this.finish(STALLED.code, STALLED.text);
  }

  /** Acknowledgements of the replicas before count no more: others have compared themselves with these meanwhile. */
  override onTopology(): void {
    const { self, placement, topology } = this.parts;
    const { namespace, w: asked, durability } = this.#terms;
    const slot = slotOfRecordKey(this.where.storageKey);
    if (this.isDone || placement.sinceOf(slot) <= this.#placed) return;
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
    this.#placed = topology.epoch;
    this.where = { ...this.where, replicas: members, fallbacks, w, extra };
    this.copy = copyOf(this.parts, this.where);
    if (this.record !== null) {
      this.send(this.record, this.#isOverwrite);
      return;
    }
    this.round++;
    this.replication = new Replication(this.parts, this.where, this.copy, durability);
    if (this.id !== 0) this.prepare();
  }

  override onTimer(): void {
    assert(this.parts.timers.nowMs() >= this.deadlineMs, "a write expires at its deadline, not before");
    const within = `within ${Math.round(this.#terms.timeoutMs)} ms`;
    const { count, asked } = this.replication;
    if (this.record === null) this.refuse("TIMEOUT", `the write could not begin ${within}`);
    else this.finish("TIMEOUT", `${count} of the ${asked} acknowledged ${within} (outcome unknown)`);
  }

  /** After a pause the timer may not have fired yet. Written now, a write could undo what its author wrote since. */
  protected get isOverdue(): boolean {
    return this.parts.timers.nowMs() >= this.deadlineMs;
  }

  protected settle(): void {
    if (this.isDone || this.record === null) return;
    const { state, count, asked, refusal } = this.replication;
    if (state === "reached") this.onReached();
    if (state !== "impossible") return;
    if (this.#wasSent || refusal === null)
      this.finish("UNKNOWN", `only ${count} of the ${asked} hold the write (outcome unknown)`);
    else if (refusal !== "pending") this.finish(refusal, "");
  }

  /** It goes no further. `text` says why; whether anything was written is added here. Empty: the text of the code. */
  protected refuse(code: OutcomeCode, text: string): void {
    if (this.record !== null) this.finish("UNKNOWN", `${text} (outcome unknown)`);
    else this.finish(code, text === "" ? "" : `${text}; nothing was written`);
  }

  protected finish(code: OutcomeCode, text: string): void {
    if (this.isDone) return;
    this.isDone = true;
    const { parts, replication, where: place } = this;
    const isHeld = code === "OK" && this.record !== null;
    assert(!isHeld || replication.count >= place.w, "an acknowledged write is held by w members");
    if (isHeld && replication.hasAskedFallbacks && replication.replicas.length < place.w) {
      parts.counters.fallbackWrites++;
      parts.hints.tellOfFallbackWrite();
    }
    // What is still to be answered goes to a watch, and with it the id.
    if (this.record !== null && watchStragglers(parts, this.id, replication)) this.id = 0;
    this.close(code, this.#terms.timeoutMs, this.deadlineMs);
    const end = { code, text, coordinator: parts.self, ...this.factsOf(code) };
    const handler = this.#crossing ?? this.#handler;
    // A coordinator that has become a replica meanwhile owes the write, but has nothing that hears of its arrival.
    if (isHeld && place.awaitsRegions === true && (this.#crossing === null || !this.isOwed)) {
      awaitRegions(parts, replication, this.deadlineMs, end, handler);
      return;
    }
    if (this.record !== null && !this.isOwed) replication.oweRegions();
    handler.onWriteEnd(end);
  }
}
