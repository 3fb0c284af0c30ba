/**
 * One put or delete at its coordinator: mints the dot once, and replicates the record (ADR 55).
 *
 * - After a clock round, an overwrite (a write without a context) is minted in the region's shared run, at any member. It is
 *   acknowledged when W hold it and a majority has its clock, because the next clock round must find that clock.
 * - A write with a context, or one for which no majority answered, is minted in this member's own run, on its own copy.
 *
 * Replicas report what they hold of other runs below an overwrite. If any of that would stay beside it, a second round sends the
 * same dot with those claims. So a replica that was away does not turn a plain SET into siblings.
 */
import { type Bytes, EMPTY_BYTES, bytesEqual, copyBytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import { QUORUM, replicasNeeded } from "../../quorum/needed.ts";
import type { MintWaiter } from "../../replica/minter.ts";
import type { ProbeWaiter } from "../../replica/probes.ts";
import type { Resumable } from "../../replica/record-merge.ts";
import type { KeyEntry, RecordHandler } from "../../storage/records/key-entry.ts";
import { sharedRunOf } from "../../topology/namespace-regions.ts";
import { contextMaxClock, contextUnion, isContext } from "../../version/causal-context.ts";
import { type Dot, type Version, sharedDot } from "../../version/dot.ts";
import { HLC_TICKS } from "../../version/hlc.ts";
import { hasLive, latestClock } from "../../version/record.ts";
import { mergeRecords } from "../../version/reconcile.ts";
import { type SeenContext, knowsSeen, seenMaxClock } from "../../version/seen-context.ts";
import type { RemoteReceipt } from "../../wire/receipt.ts";
import type { CoordinatorParts } from "../operation/coordination.ts";
import { GetOperation } from "../read/get-operation.ts";
import type { GetHandler, GetResult, PutRequest } from "../request/request.ts";
import { type Written, coverAlso, writeOver, writeWith } from "./build-record.ts";
import { ReplicatedWrite, type WriteFacts } from "./replicated-write.ts";
import { LOST, NO_ROOM, STILL_CORRUPT, type WriteHandler, receiptFor } from "./write-end.ts";
import type { WritePlace } from "./write-place.ts";

/** A write whose clock round is over. */
export interface ReadyWrite {
  readonly request: PutRequest;
  /** What the author has seen; null: an overwrite. */
  readonly seen: SeenContext | null;
  readonly place: WritePlace;
  /** It is minted in the shared run. */
  readonly isShared: boolean;
  /** What the read before a delete has found: whether there was a live value, and claims to be added. Null: there was no read. */
  readonly found: { readonly isLive: boolean; readonly claims: Bytes } | null;
  /** An instant of the timers. */
  readonly deadlineMs: number;
  readonly handler: WriteHandler;
}

export class PutOperation
  extends ReplicatedWrite
  implements RecordHandler, MintWaiter, Resumable, GetHandler, ProbeWaiter
{
  readonly #write: ReadyWrite;
  /** Clocks of the writes that this one replaces before they are stored: as many as there are. */
  readonly #replaced: number[];
  /** Whether the values of what is held are needed. */
  #whole = false;
  /** For a context with dots that are not known here: how many replicas have said what they hold, and the merge of that. */
  #lookedAt = 0;
  #found: Bytes | null = null;
  #isLooking = false;
  #written: Written | null = null;
  /** The claims that members have reported, joined; null: none has answered yet. */
  #reported: Bytes | null = null;
  #needsCover = false;
  #isCovering = false;
  /** Replicas that have the clock of the write for good, as their answers to probes say; null: none was asked. */
  #clockHolders: MemberId[] | null = null;
  #existed: boolean;
  /** The finding of corruption at which no other replica had a sound copy of what is to be overwritten; 0: none. */
  #lost = 0;
  /** A corrupt record is being replaced, or that was tried. */
  #awaitsRepair = false;
  #repaired = false;

  /** `replaces`: so many writes that waited with this one. */
  constructor(parts: CoordinatorParts, write: ReadyWrite, replaces = 0) {
    super(parts, write.request, write.place, write.deadlineMs, write.handler);
    this.#write = write;
    this.#existed = write.found?.isLive ?? false;
    this.#replaced = replaces === 0 ? [] : new Array<number>(replaces).fill(0);
  }

  protected override prepare(): void {
    const { copy } = this;
    const { request, seen, isShared } = this.#write;
    if (this.isDone || this.record !== null || this.#isLooking) return;
    const room = copy?.room(request.value.length) ?? "OK";
    if (room !== "OK") this.refuse(room, NO_ROOM);
    // What an author has not seen must not go with a record that leaves before its entry in the ledger is durable.
    else if (copy !== null) copy.store.withEntry(copy.key, this.#whole, this, this.round, seen !== null);
    else if (!isShared) this.refuse("EPOCH", "the key has moved to other members; retry");
    else if (this.isOverdue) this.onTimer();
    else this.#mintOn(null, null);
  }

  onMintable(): void {
    this.prepare();
  }

  onEntry(round: number, entry: KeyEntry): void {
    if (this.isDone || this.record !== null || round !== this.round) return;
    if (this.isOverdue) this.onTimer();
    else if (entry.corrupt) this.#onCorrupt(entry);
    else this.#build(entry);
  }

  /** The attempt to replace a corrupt record has ended. */
  resume(lost: number): void {
    this.#awaitsRepair = false;
    this.#repaired = true;
    this.#lost = lost;
    this.prepare();
  }

  override onTimer(): void {
    if (this.#awaitsRepair && this.record === null) this.refuse("CORRUPT", STILL_CORRUPT);
    else super.onTimer();
  }

  #onCorrupt(entry: KeyEntry): void {
    // What was lost then need not be what is corrupt now.
    const isLost = entry.corruption === this.#lost;
    if (!isLost && this.#repaired) this.refuse("CORRUPT", STILL_CORRUPT);
    else if (!isLost) {
      this.#awaitsRepair = true;
      this.copy?.repairer.repair(entry, this);
    } else if (this.#write.seen !== null) this.refuse("CORRUPT", LOST);
    else if (this.parts.minter.beginActor() === 0) this.parts.minter.wait(this);
    else this.#mintOn(entry, null);
  }

  #build(entry: KeyEntry): void {
    const { request, seen, found } = this.#write;
    const held = this.#found === null ? entry.latest : mergeRecords(entry.latest, this.#found);
    if (found === null) this.#existed = hasLive(held, this.parts.clock.nowMs());
    if (seen !== null && !knowsSeen(held, seen, this.#forgotten())) this.#look();
    else if (request.kind === "delete" && seen === null && found === null && !this.#existed)
      this.refuse(
        "QUORUM",
        "this member has no value of the key, and a majority of its replicas cannot be read",
      );
    else this.#mintOn(entry, held);
  }

  /** The clock before which a dot that no replica knows has been forgotten; 0: that cannot be said. */
  #forgotten(): number {
    const { clock, limits, topology, forgotten } = this.parts;
    // A replica that was not asked may have it alone, and so may another region.
    if (this.#lookedAt < this.where.replicas.length || (topology.regions ?? []).length > 0) return 0;
    // A clock that leaps makes every write look old; only an order to forget removes one.
    return Math.min(clock.reading() - limits.recordAgeMsMax * HLC_TICKS, forgotten());
  }

  /**
   * Only a record that has the dots of a context can supersede them and nothing else. A majority is asked first, so that no slow
   * replica is waited for. A dot may be at fewer replicas than that: then all are asked that can be reached.
   */
  #look(): void {
    const { storageKey, replicas, extra } = this.where;
    const { reachableReplicas } = this.replication;
    if (this.#lookedAt > 0 && this.#lookedAt >= reachableReplicas) {
      this.refuse(
        "QUORUM",
        "the context names a write that no replica within reach holds; read the key again",
      );
      return;
    }
    const { namespace, key } = this.#write.request;
    const timeoutMs = Math.max(1, this.deadlineMs - this.parts.timers.nowMs());
    const r = this.#lookedAt === 0 ? QUORUM : Math.min(reachableReplicas, replicas.length) - extra;
    const request = { namespace, key, r, headOnly: false, repair: "none", timeoutMs } as const;
    this.#isLooking = true;
    new GetOperation(this.parts, request, storageKey, this, 0).start();
  }

  onGet(_tag: number, result: GetResult): void {
    this.#isLooking = false;
    if (this.isDone || !(result instanceof GetOperation)) return;
    if (result.code !== "OK") {
      this.refuse(result.code, result.text);
      return;
    }
    this.#lookedAt = Math.max(this.#lookedAt + 1, result.answered.length);
    this.#found = result.record;
    this.#whole = true;
    this.prepare();
  }

  /** `entry`: of the own copy; null: there is none. */
  #mintOn(entry: KeyEntry | null, held: Bytes | null): void {
    const { parts, copy } = this;
    const { request, seen, found } = this.#write;
    const claims = found?.claims ?? EMPTY_BYTES;
    const floor = Math.max(latestClock(held), seen === null ? contextMaxClock(claims) : seenMaxClock(seen));
    if (parts.clock.tooFarAhead(floor)) {
      this.refuse("CLOCK", "clocks differ by more than maxClockDriftMs; check time synchronisation");
      return;
    }
    const dot = this.#mint(floor);
    if (dot === null) {
      parts.minter.wait(this);
      return;
    }
    const tombstone = request.kind === "delete";
    const version: Version = {
      dot,
      kind: tombstone ? "tombstone" : "value",
      expiryMs: tombstone ? 0 : request.expiryMs,
      value: tombstone ? EMPTY_BYTES : request.value,
    };
    const written =
      seen === null ? writeOver(held, claims, version, parts.clock.nowMs()) : writeWith(held, seen, version);
    const refusal = written?.beyond(parts.limits) ?? null;
    if (written === null) {
      // Nobody has seen this dot, so another one may be minted when the values are at hand.
      this.#whole = true;
      this.prepare();
    } else if (refusal !== null) this.refuse(refusal.code, refusal.text);
    else {
      this.#written = written;
      this.send(written.record, seen === null, entry !== null);
      if (entry !== null && copy !== null) this.#store(entry, written);
      if (this.where.w < this.#majority) this.#spreadClock();
      this.settle();
    }
  }

  /** Null: the ceiling of the clock must be raised first. */
  #mint(floor: number): Dot | null {
    const { minter, self, topology } = this.parts;
    // A run begins before its first dot.
    const start = this.#write.isShared ? 1 : (this.copy?.run() ?? 0);
    if (start === 0) return null;
    for (let at = 0; at < this.#replaced.length; at++) this.#replaced[at] = minter.mint(floor);
    const clock = minter.mint(floor);
    if (clock === 0) return null;
    return this.#write.isShared
      ? sharedDot(sharedRunOf(topology), self, clock)
      : { member: self, start, clock };
  }

  #store(entry: KeyEntry, written: Written): void {
    const { durability } = this.#write.request;
    written.note(this.parts.ledger, this.where.storageKey, durability);
    this.replication.onOwnAppend();
    if (entry.corrupt) this.copy?.store.replaceCorrupt(entry, written.record, this, this.round);
    else this.copy?.store.put(entry, written.record, durability, this, this.round);
    if (!this.#write.isShared) this.copy?.onMinted(written.version.dot.start);
  }

  /**
   * A second round is needed if a member holds an older version that stays, and also if the reports differ: a claim that one
   * member has may cover a version that a third one still shows.
   */
  protected override onHeld(_peer: MemberId, isSibling: boolean, claims: Bytes): void {
    const clock = this.#written?.version.dot.clock ?? 0;
    // A peer's bytes go into a record of ours, so they must be a context, and claim only what is older.
    if (claims.length > 0 && !(isContext(claims) && contextMaxClock(claims) < clock)) return;
    if (isSibling || (this.#reported !== null && !bytesEqual(this.#reported, claims)))
      this.#needsCover = true;
    this.#reported = contextUnion(
      this.#reported ?? EMPTY_BYTES,
      claims.length === 0 ? claims : copyBytes(claims),
    );
  }

  protected override onReached(): void {
    const written = this.#written;
    if (written === null || !(this.#isCovering || this.#isClockKnown())) return;
    if (!this.#needsCover || this.#isCovering) {
      this.finish("OK", "");
      return;
    }
    this.#isCovering = true;
    this.parts.counters.secondRounds++;
    this.#written = coverAlso(written, this.#reported ?? EMPTY_BYTES);
    // The record of the first round may have crossed already, and would be a sibling in other regions too.
    this.isOwed = false;
    this.send(this.#written.record, false);
  }

  get #majority(): number {
    return replicasNeeded(QUORUM, this.where.replicas.length, this.where.extra);
  }

  /**
   * Whether a majority has the clock of a shared write. Otherwise a later write could be minted below it, and would be lost. Ends
   * the write if that cannot be had.
   */
  #isClockKnown(): boolean {
    if (!this.#write.isShared) return true;
    if (!this.replication.hasAskedFallbacks && this.where.w >= this.#majority) return true;
    const { self, peers } = this.parts;
    const holders = [self, ...this.replication.replicas, ...this.#spreadClock()];
    const { replicas } = this.where;
    if (replicas.filter((replica) => holders.includes(replica)).length >= this.#majority) return true;
    if (
      replicas.filter((replica) => holders.includes(replica) || peers.linked(replica)).length < this.#majority
    )
      this.refuse("UNKNOWN", "the majority of the replicas was lost during the write");
    return false;
  }

  /** Probes the replicas, once: the frames carry the clock, and are answered without waiting for a disk. */
  #spreadClock(): readonly MemberId[] {
    if (this.#clockHolders !== null || !this.#write.isShared) return this.#clockHolders ?? [];
    const { self, peers, probes } = this.parts;
    this.#clockHolders = [];
    for (const replica of this.where.replicas)
      if (replica !== self && peers.reachable(replica)) probes.ask(replica, this);
    return this.#clockHolders;
  }

  /** A replica whose ceiling is lower has begun to raise it, and is asked again: it may refuse the record itself. */
  onProbed(peer: MemberId, counts: boolean, ceiling: number): void {
    const { peers, probes, topology } = this.parts;
    if (this.isDone || this.#isCovering || !counts || peers.frameEpoch > topology.epoch) return;
    if (ceiling < (this.#written?.version.dot.clock ?? 0)) probes.ask(peer, this);
    else this.#clockHolders?.push(peer);
    this.settle();
  }

  protected override factsOf(code: OutcomeCode): WriteFacts {
    const { request } = this.#write;
    const written = this.#written;
    const existed = this.#existed;
    if (code !== "OK" || written === null || !request.wantReceipt) return { existed, written: null };
    const receiptOf = (one: Pick<Written, "version" | "seen">): RemoteReceipt =>
      receiptFor(this.parts, request, one, this.replication);
    const replaced = this.#replaced.map((clock) => receiptOf(written.replaced(clock)));
    return { existed, written: receiptOf(written), replaced };
  }
}
