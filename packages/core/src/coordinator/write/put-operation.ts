/**
 * One write at its coordinator: mints the dot, appends the record locally, sends it to the other replicas (and to
 * fallbacks if too many are away), and acknowledges when W members hold it.
 *
 * An overwrite (without a context) replaces what the coordinator and the acknowledging replicas hold. A replica that
 * holds something the new record does not cover reports it, and a second round covers that too. So a replica that was
 * away does not turn a plain SET into siblings.
 */
import { assert } from "../../base/assert.ts";
import { type Bytes, EMPTY_BYTES, copyBytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import type { Durability } from "../../ports/storage.ts";
import { QUORUM, replicasNeeded } from "../../quorum/needed.ts";
import type { Epoch } from "../../model/topology.ts";
import type { MintWaiter } from "../../replica/minter.ts";
import type { Resumable } from "../../replica/record-merge.ts";
import { slotOfRecordKey } from "../../storage/keyspace.ts";
import type { KeyEntry, RecordHandler } from "../../storage/records/key-entry.ts";
import { contextMaxClock, contextUnion, contextUpTo, isContext } from "../../version/causal-context.ts";
import type { Version } from "../../version/dot.ts";
import { contextOf, hasLive, isHeadOnly } from "../../version/record.ts";
import { HLC_TICKS } from "../../version/hlc.ts";
import { hasDot, mergeRecords } from "../../version/reconcile.ts";
import { type SeenContext, isBehind, knowsSeen, seenMaxClock } from "../../version/seen-context.ts";
import { type SeenAt, type Written, coverAlso, seenRefusal, writeOver, writeWith } from "./build-record.ts";
import { GetOperation } from "../read/get-operation.ts";
import { type CoordinatorParts, CoordinatorOperation } from "../operation/coordination.ts";
import { STALLED } from "../operation/request-checks.ts";
import { type LocalCopy, copyOf } from "./local-copy.ts";
import { Replication } from "./replication.ts";
import type { WritePlace } from "./write-place.ts";
import type { RemoteReceipt } from "../../wire/messages.ts";
import type { GetResult, GetHandler, PutRequest } from "../request/request.ts";
import { watchStragglers } from "./straggler-watch.ts";
import { LOST, NO_ROOM, STILL_CORRUPT, type WriteHandler, receiptFor } from "./write-end.ts";

/** The round of the write itself; later ones cover what other replicas held. Also the tags of what the store answers. */
const FIRST = 0;

export class PutOperation
  extends CoordinatorOperation
  implements RecordHandler, MintWaiter, Resumable, GetHandler
{
  readonly #request: PutRequest;
  /** What the author has seen; null: overwrite. */
  readonly #seen: SeenContext | null;
  #place: WritePlace;
  /** The epoch by which it goes there. */
  #placed: Epoch;
  #copy: LocalCopy;
  readonly #handler: WriteHandler;
  readonly #deadlineMs: number;
  /** Clocks of the writes that this one replaces before they are stored: as many as there are. */
  readonly #replaced: number[];
  #replication: Replication;
  #round = FIRST;
  /** Whether the values of what is held are needed. */
  #whole = false;
  /** For an overwrite: claims beyond what this coordinator holds. */
  #extra: Bytes = EMPTY_BYTES;
  /** Other replicas were asked what they hold; `#found` is that, when values are needed. */
  #looked = false;
  /** Every replica has said what it knows. */
  #hasAskedAll = false;
  #found: Bytes | null = null;
  #written: Written | null = null;
  /** As it was minted first. */
  #first: Written | null = null;
  /** The coordinator's own copy of that; null: not on disk yet. */
  #stored: Durability | null = null;
  #existed = false;
  /** A round is done, and the next not yet begun. */
  #between = false;
  /** The finding of corruption at which no other replica had a sound copy of what is to be overwritten; 0: none. */
  #lost = 0;
  /** A corrupt record is being replaced, or that was tried. */
  #awaitsRepair = false;
  #repaired = false;
  #done = false;

  /**
   * `deadlineMs` is an instant of the timers. `replaces`: so many writes that waited with this one. `placed`: the epoch by
   * which the place was found.
   */
  constructor(
    parts: CoordinatorParts,
    request: PutRequest,
    seen: SeenContext | null,
    place: WritePlace,
    deadlineMs: number,
    handler: WriteHandler,
    replaces = 0,
    placed = parts.topology.epoch,
  ) {
    super(parts);
    this.#replaced = replaces === 0 ? [] : new Array<number>(replaces).fill(0);
    this.#request = request;
    this.#seen = seen;
    this.#place = place;
    this.#placed = placed;
    this.#handler = handler;
    this.#deadlineMs = deadlineMs;
    this.#copy = copyOf(parts, place);
    this.#replication = new Replication(parts, place, this.#copy, request.durability);
  }

  start(): void {
    assert(this.id === 0 && !this.#done, "a write is started once");
    // Its partition may have moved while it waited, or its region leaves.
    if (this.#placed < this.parts.topology.epoch) this.onTopology();
    if (this.parts.disk.isStalled) this.onDiskStalled();
    if (this.#done) return;
    const { reachable } = this.#replication;
    if (reachable < this.#place.w) {
      this.#refuse("QUORUM", `only ${reachable} of the ${this.#replication.asked} can be reached`);
      return;
    }
    const room = this.#copy.room(this.#request.value.length);
    if (room !== "OK") {
      this.#refuse(room, NO_ROOM);
      return;
    }
    this.register();
    this.parts.timers.at(this, this.#deadlineMs);
    this.#again(false);
  }

  onEntry(tag: number, entry: KeyEntry): void {
    if (this.#done || tag !== this.#round) return;
    // After a pause the timer may not have fired yet. Written now, it could undo what its author wrote since.
    if (this.parts.timers.nowMs() >= this.#deadlineMs) this.#expire();
    else if (entry.corrupt) this.#onCorrupt(entry);
    else if (this.#round > FIRST) this.#coverAgain(entry);
    else this.#write(entry);
  }

  /** The attempt to replace a corrupt record has ended. */
  resume(lost: number): void {
    this.#awaitsRepair = false;
    this.#repaired = true;
    this.#lost = lost;
    this.onMintable();
  }

  /** Start over from what is held now. */
  onMintable(): void {
    if (!this.#done) this.#again(this.#whole);
  }

  onCommitted(tag: number, durability: Durability): void {
    if (this.#done || tag !== this.#round) return;
    assert(this.#written !== null && !this.#between, "only what this round has written is committed");
    this.#stored = durability;
    this.#replication.onStored(durability);
    this.#settle();
  }

  override onReplicated(
    peer: MemberId,
    code: OutcomeCode,
    fsynced: boolean,
    existed: boolean,
    context: Bytes,
  ): void {
    // `EPOCH`: this member's topology is behind. It learns the next one, and sends the write there.
    if (this.#between || this.#done || code === "EPOCH") return;
    if (!this.#isBelievable(context)) this.#replication.onFailure(peer);
    else if (this.#replication.onAnswer(peer, code, fsynced)) {
      // What is there in later rounds is this very write.
      if (this.#round === FIRST && existed) this.#existed = true;
      if (context.length > 0) this.#extra = contextUnion(this.#extra, copyBytes(context));
    }
    this.#settle();
  }

  override onPeerDown(peer: MemberId): void {
    if (this.#written === null || this.#between) return;
    this.#replication.onFailure(peer);
    this.#settle();
  }

  override onBulkDown(peer: MemberId): void {
    if (this.#written === null || this.#between) return;
    this.#replication.onBulkDown(peer);
    this.#settle();
  }

  override onPeerForgot(peer: MemberId): void {
    if (this.#written === null) return;
    this.#replication.onForgotten(peer);
    this.#settle();
  }

  /** A write that has been sent goes on: the other replicas can make its quorum. */
  override onDiskStalled(): void {
    if (this.#written === null) this.#finish(STALLED.code, STALLED.text, null);
  }

  override onPeerSilent(peer: MemberId): void {
    if (this.#written === null || this.#between) return;
    this.#replication.onSilent(peer);
    this.#settle();
  }

  /** Acknowledgements of the replicas before count no more: others have compared themselves with these meanwhile. */
  override onTopology(): void {
    const { parts } = this;
    const { storageKey } = this.#place;
    const slot = slotOfRecordKey(storageKey);
    if (this.#done || parts.placement.sinceOf(slot) <= this.#placed) return;
    if (parts.placement.isHandedOver(this.#request.namespace)) {
      // Members of other regions may have been compared with this one by then.
      this.#refuse("LOADING", "this region hands its data over; ask a member of another one");
      return;
    }
    const { members, extra } = parts.placement.electorateOf(this.#request.namespace, slot);
    // What a fallback keeps in place of a replica is not among its records.
    if (members.includes(parts.self) !== (this.#copy.target === 0)) return;
    const w = replicasNeeded(this.#request.w, members.length, extra);
    const fallbacks = this.#place.fallbacks.filter((fallback) => !members.includes(fallback));
    this.#placed = parts.topology.epoch;
    this.#place = { ...this.#place, replicas: members, fallbacks, w, extra };
    this.#copy = copyOf(parts, this.#place);
    this.#replication = new Replication(parts, this.#place, this.#copy, this.#request.durability);
    if (this.#written !== null && !this.#between) this.#sendAgain(this.#written);
  }

  #sendAgain({ record }: Written): void {
    this.register();
    this.#replicate(record);
    if (this.#stored !== null) this.#replication.onStored(this.#stored);
    this.#settle();
  }

  override onTimer(): void {
    this.#expire();
  }

  #expire(): void {
    assert(this.parts.timers.nowMs() >= this.#deadlineMs, "a write expires at its deadline, not before");
    const within = `within ${Math.round(this.#request.timeoutMs)} ms`;
    if (this.#written === null) {
      if (this.#awaitsRepair) this.#refuse("CORRUPT", STILL_CORRUPT);
      else this.#refuse("TIMEOUT", `the write could not begin ${within}`);
      return;
    }
    const { count, asked } = this.#replication;
    const text = `${count} of the ${asked} acknowledged ${within} (outcome unknown)`;
    this.#finish("TIMEOUT", text, null);
  }

  /** The answer to a look at the other replicas before writing. */
  onGet(_tag: number, result: GetResult): void {
    if (this.#done || !(result instanceof GetOperation)) return;
    if (result.code !== "OK") {
      this.#refuse(result.code, result.text);
      return;
    }
    if (this.#seen !== null) {
      this.#hasAskedAll = result.answered.length >= this.#place.replicas.length;
      this.#found = result.record;
      this.#whole = true;
    } else if (result.newestLive() === null) {
      this.#finish("OK", "", null);
      return;
    } else {
      this.#existed = true;
      this.#extra = contextOf(result.record);
    }
    this.onMintable();
  }

  #onCorrupt(entry: KeyEntry): void {
    // What was lost then need not be what is corrupt now.
    const isLost = entry.corruption === this.#lost;
    if (!isLost && this.#repaired) this.#refuse("CORRUPT", STILL_CORRUPT);
    else if (!isLost) {
      this.#awaitsRepair = true;
      this.#copy.repairer.repair(entry, this);
    } else if (this.#seen !== null || this.#round > FIRST) this.#refuse("CORRUPT", LOST);
    else if (this.parts.minter.beginActor() === 0) this.parts.minter.wait(this);
    else this.#mintOn(entry, null);
  }

  /** A peer's bytes go into a record of ours, so they must be a context, and name no clock from the future. */
  #isBelievable(context: Bytes): boolean {
    return (
      context.length === 0 || (isContext(context) && !this.parts.clock.tooFarAhead(contextMaxClock(context)))
    );
  }

  #write(entry: KeyEntry): void {
    const held = this.#found === null ? entry.latest : mergeRecords(entry.latest, this.#found);
    const live = hasLive(held, this.parts.clock.nowMs());
    if (!this.#looked && this.#mustLook(held, live)) {
      this.#look();
      return;
    }
    const refusal =
      this.#seen === null ? null : seenRefusal(held, this.#seen, this.#request.onlyIfSeen, this.#seenAt());
    if (refusal !== null) {
      this.#refuse(refusal.code, refusal.text);
      return;
    }
    if (live) this.#existed = true;
    this.#mintOn(entry, held);
  }

  /**
   * Whether other replicas must be asked first. A delete of what is not here: they may hold it. A context that names dots
   * which are not known here: only a record that has them can supersede them and nothing else. What is to be as it was seen,
   * when less is here.
   */
  #mustLook(held: Bytes | null, live: boolean): boolean {
    if (this.#seen !== null) {
      const { onlyIfSeen } = this.#request;
      const isStale = onlyIfSeen && isBehind(held, this.#seen, this.parts.clock.nowMs());
      return isStale || !knowsSeen(held, this.#seen);
    }
    return this.#request.kind === "delete" && !live;
  }

  #seenAt(): SeenAt {
    const { clock, limits, topology, forgotten } = this.parts;
    // What no replica knows has been forgotten. One that was not asked may have it alone, and so may another region.
    const isKnown = this.#hasAskedAll && (topology.regions ?? []).length === 0;
    // A clock that leaps makes every write look old; only an order to forget removes one.
    const old = Math.min(clock.reading() - limits.recordAgeMsMax * HLC_TICKS, forgotten());
    return { nowMs: clock.nowMs(), forgotten: isKnown ? old : 0 };
  }

  #look(): void {
    this.#looked = true;
    const { namespace, key } = this.#request;
    const timeoutMs = Math.max(1, this.#deadlineMs - this.parts.timers.nowMs());
    const headOnly = this.#seen === null;
    // A dot may be at fewer replicas than a majority: ask all that can be reached.
    const { storageKey, replicas, extra } = this.#place;
    const reachable = headOnly ? 0 : this.#replication.reachableReplicas - extra;
    const r = Math.max(replicasNeeded(QUORUM, replicas.length - extra), reachable);
    const request = { namespace, key, r, headOnly, repair: "none", timeoutMs } as const;
    new GetOperation(this.parts, request, storageKey, this, 0).start();
  }

  #mintOn(entry: KeyEntry, held: Bytes | null): void {
    const { parts } = this;
    const given = this.#seen === null ? contextMaxClock(this.#extra) : seenMaxClock(this.#seen);
    const floor = Math.max(contextMaxClock(contextOf(held)), given);
    if (parts.clock.tooFarAhead(floor)) {
      this.#refuse("CLOCK", "clocks differ by more than maxClockDriftMs; check time synchronisation");
      return;
    }
    // A run begins before its first dot.
    const start = this.#copy.run();
    const clock = start === 0 ? 0 : this.#mint(floor);
    if (clock === 0) {
      parts.minter.wait(this);
      return;
    }
    const tombstone = this.#request.kind === "delete";
    const version: Version = {
      dot: { member: parts.self, start, clock },
      kind: tombstone ? "tombstone" : "value",
      expiryMs: tombstone ? 0 : this.#request.expiryMs,
      value: tombstone ? EMPTY_BYTES : this.#request.value,
    };
    const written =
      this.#seen === null
        ? writeOver(held, this.#extra, version, parts.clock.nowMs(), this.#written)
        : writeWith(held, this.#seen, version);
    if (written !== null) this.#store(entry, written);
    else this.#again(true);
  }

  /** 0: as in `Minter.mint`. */
  #mint(floor: number): number {
    const { minter } = this.parts;
    if (this.#first === null)
      for (let at = 0; at < this.#replaced.length; at++) {
        const clock = minter.mint(floor);
        if (clock === 0) return 0;
        this.#replaced[at] = clock;
      }
    return minter.mint(floor);
  }

  #again(whole: boolean): void {
    assert(!this.#done, "a write that has ended reads nothing");
    this.#whole = whole;
    // What an author has not seen must not go with a record that leaves before its entry in the ledger is durable.
    const settled = this.#seen !== null || this.#round > FIRST;
    this.#copy.store.withEntry(this.#copy.key, whole, this, this.#round, settled);
  }

  #store(entry: KeyEntry, written: Written): void {
    const refusal = written.beyond(this.parts.limits);
    if (refusal !== null) {
      this.#refuse(refusal.code, refusal.text);
      return;
    }
    assert(!this.#done && (this.#written === null || this.#between), "each round writes once");
    this.#written = written;
    this.#first ??= written;
    this.#stored = null;
    this.#between = false;
    this.#extra = EMPTY_BYTES;
    // Replicas hear of it before our own append has ended: the disks work side by side.
    this.#replicate(written.record);
    written.note(this.parts.ledger, this.#place.storageKey, this.#request.durability);
    const { store, target } = this.#copy;
    // What a fallback keeps is owed by the replica that gets it.
    if (target === 0) this.parts.regions.owe(this.#place.storageKey, this.#place.crossing ?? null);
    if (entry.corrupt) store.replaceCorrupt(entry, written.record, this, this.#round);
    else store.put(entry, written.record, this.#request.durability, this, this.#round);
    this.#copy.onMinted(written.version.dot.start);
    this.#settle();
  }

  #replicate(record: Bytes): void {
    const deadline = this.deadlineClock(this.#deadlineMs - this.parts.timers.nowMs());
    // Every round may be acknowledged by a member that no earlier one has heard; after one for each, that is enough.
    const overwrite = this.#seen === null && this.#round < this.#replication.members;
    this.#replication.send({ id: this.id, deadline, overwrite, record });
  }

  #settle(): void {
    const written = this.#written;
    if (this.#done || written === null || this.#between) return;
    const { state } = this.#replication;
    if (state === "reached") {
      if (this.#extra.length > 0) this.#nextRound();
      else this.#finish("OK", "", written);
    } else if (state === "impossible") {
      const { count, asked } = this.#replication;
      this.#finish("UNKNOWN", `only ${count} of the ${asked} hold the write (outcome unknown)`, null);
    }
  }

  #nextRound(): void {
    assert(this.#seen === null, "a write with a context covers what its author has seen, in one round");
    this.#round++;
    this.#between = true;
    this.#replication.nextRound();
    this.parts.counters.secondRounds++;
    this.register();
    this.#again(this.#whole);
  }

  /**
   * What other replicas held is older than this write, nearly always. Then the record just claims it as well. Above
   * something newer it is minted once more: of two that found each other neither may remove the other.
   */
  #coverAgain(entry: KeyEntry): void {
    const first = this.#written;
    if (first === null) return;
    const held = entry.latest;
    const { dot } = first.version;
    const isNewer = contextMaxClock(this.#extra) >= dot.clock;
    // Under `lww` it may have lost here to what was found: then it goes on.
    if (
      isNewer &&
      (hasDot(held, dot.member, dot.start, dot.clock) ||
        this.parts.ledger.hasLost(this.#place.storageKey, dot, held))
    ) {
      this.#mintOn(entry, held);
      return;
    }
    // What superseded it meanwhile is not for it to remove; what is older is, as the other may not have heard of it.
    const older = contextUpTo(this.#extra, dot.clock - 1);
    if (held === null || older.length === 0) {
      this.#replication.takeAchieved();
      this.#between = false;
      this.#extra = EMPTY_BYTES;
      // It may have been that of other replicas.
      if (this.#replication.state === "pending") this.#sendAgain(first);
      else this.#settle();
    } else if (isHeadOnly(held)) this.#again(true);
    else this.#store(entry, coverAlso(first, held, older));
  }

  /** It goes no further. `text` says why; whether anything was written is added here. Empty: the text of the code. */
  #refuse(code: OutcomeCode, text: string): void {
    if (this.#written !== null) this.#finish("UNKNOWN", `${text} (outcome unknown)`, null);
    else this.#finish(code, text === "" ? "" : `${text}; nothing was written`, null);
  }

  #finish(code: OutcomeCode, text: string, written: Written | null): void {
    if (this.#done) return;
    const { w } = this.#place;
    assert(written === null || this.#replication.count >= w, "an acknowledged write is held by w members");
    assert(code === "OK" || written === null, "a failure has no receipt");
    this.#done = true;
    if (written !== null && this.#replication.hasAskedFallbacks && this.#replication.replicas.length < w) {
      this.parts.counters.fallbackWrites++;
      this.parts.hints.tellOfFallbackWrite();
    }
    const hears = !this.#between;
    // What is still to be answered goes to a watch, and with it the id.
    if (this.#written !== null && watchStragglers(this.parts, hears ? this.id : 0, this.#replication))
      this.id = 0;
    this.close(code, this.#request.timeoutMs, this.#deadlineMs);
    const wantsReceipt = written !== null && this.#request.wantReceipt;
    const receiptOf = (one: Parameters<typeof receiptFor>[2]): RemoteReceipt =>
      receiptFor(this.parts, this.#request, one, this.#replication);
    this.#handler.onWriteEnd({
      code,
      text,
      existed: this.#existed,
      coordinator: this.parts.self,
      written: wantsReceipt ? receiptOf(written) : null,
      ...(wantsReceipt && this.#replaced.length > 0
        ? { replaced: this.#replaced.map((clock) => receiptOf((this.#first ?? written).replaced(clock))) }
        : {}),
    });
  }
}
