/**
 * The clock round of a write: collects the clocks of a majority of the key's replicas, in replies to messages
 * sent after the request arrived. A timestamp issued afterward is above every write acknowledged before
 * (Attiya, Bar-Noy and Dolev, "Sharing Memory Robustly in Message-Passing Systems", 1995).
 *
 * The messages are usually probes. A delete reads record metadata instead, because it must know whether the
 * key has a value, and so does every write whose key may be global. A write whose partition may have moved
 * also reads metadata: a probe names no key, so only a read is refused by replicas that know a later
 * placement.
 */
import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import { QUORUM, replicasNeeded } from "../../algorithms/quorum/needed.ts";
import type { ProbeWaiter } from "../../replication/replica/probes.ts";
import { type CoordinatorDeps, CoordinatorOperation } from "../operation/coordination.ts";
import { HANDED_OVER, type Refusal, STALLED } from "../operation/request-checks.ts";
import { NO_SPARES } from "../operation/spares.ts";
import { GetOperation } from "../read/get-operation.ts";
import { type CheckedWrite, refuseWrite } from "./checked-write.ts";

export class ClockRound extends CoordinatorOperation implements ProbeWaiter {
  readonly write: CheckedWrite;
  /** From the phase `queued` on: whether a majority has answered. Otherwise none can, or none was asked. */
  hasMajority = false;
  /** The read of metadata that served as the clock round, or null if probes did. */
  read: GetOperation | null = null;
  /** The first replica that answered a probe, or 0 if none has. */
  fastest: MemberId = 0;
  readonly #onEnded: (storageKey: Bytes) => void;
  /** Bitmask of the replicas whose probe replies are outstanding. */
  #awaited = 0;
  #heard = 0;
  /** The replicas that are probed only if another one fails or is late. */
  #spares = NO_SPARES;
  #isReading = false;
  #isLinkFull = false;

  /**
   * `onEnded` is called when the write's phase changes, possibly inside `start`. The timer runs until
   * `leave`.
   */
  constructor(deps: CoordinatorDeps, write: CheckedWrite, onEnded: (storageKey: Bytes) => void) {
    super(deps);
    this.write = write;
    this.#onEnded = onEnded;
  }

  /** Starts the round. If this member can only forward the write (not `isNeeded`), it asks nobody. */
  start(isNeeded: boolean): void {
    const { timers } = this.deps;
    const { request, deadlineMs } = this.write;
    this.write.progress.enter("clocking");
    this.register();
    timers.at(this, deadlineMs);
    if (this.deps.placement.isHandedOver(request.namespace))
      this.#refuse({ ...HANDED_OVER, text: `${HANDED_OVER.text}; nothing was written` });
    else if (!isNeeded || this.#reachable < this.#needed) this.#end(false);
    else if (this.#hasMoved || this.#dependsOnRecord) this.#readMetadata();
    else if (this.write.clock !== 0) this.#end(true);
    else this.#probeQuorum();
  }

  #probeQuorum(): void {
    const { self, timers } = this.deps;
    const spares = this.deps.spares.clocking;
    const { place, deadlineMs } = this.write;
    if (place.replicas.includes(self)) spares.onAnswered(self);
    this.#spares = spares.among(place.replicas, this.#needed);
    if (this.#spares.length > 0) timers.at(this, Math.min(deadlineMs, timers.nowMs() + spares.nextDelayMs()));
    for (const replica of place.replicas) if (!this.#spares.includes(replica)) this.#probe(replica);
    this.#settle();
  }

  #probe(replica: MemberId): void {
    const { self, peers, probes } = this.deps;
    if (replica === self) this.#heard++;
    else if (!peers.reachable(replica)) return;
    else if (probes.ask(replica, this)) this.#awaited |= this.#bitOf(replica);
    else this.#isLinkFull = true;
  }

  #probeSpares(): void {
    for (const replica of this.#takeSpares()) this.#probe(replica);
    this.#settle();
  }

  /** Returns the spares that are left, and sets the timer back to the deadline. */
  #takeSpares(): readonly MemberId[] {
    const spares = this.#spares;
    this.#spares = NO_SPARES;
    if (spares.length > 0) this.deps.timers.at(this, this.write.deadlineMs);
    return spares;
  }

  /** Stops the deadline timer, because another operation takes the write over. */
  leave(): void {
    this.retire();
  }

  onProbed(peer: MemberId, counts: boolean): void {
    const { peers, topology } = this.deps;
    if (!this.#isAsking || this.#isReading) return;
    this.#awaited &= ~this.#bitOf(peer);
    if (peers.frameEpoch > topology.epoch) {
      this.#readMetadata();
      return;
    }
    if (counts) {
      this.#heard++;
      this.fastest ||= peer;
      this.deps.spares.clocking.onAnswered(peer);
    }
    this.#settle();
  }

  onGet(_tag: number, result: GetOperation): void {
    if (!this.#isAsking || result.code === "TIMEOUT") return;
    if (result.code === "OK") this.read = result;
    this.#end(result.code === "OK");
  }

  override onPeerDown(peer: MemberId): void {
    this.#awaited &= ~this.#bitOf(peer);
    this.#settle();
  }

  override onPeerSilent(): void {
    this.#settle();
  }

  override onTopology(): void {
    if (this.#hasMoved && this.#isAsking && !this.#isReading) this.#readMetadata();
  }

  override onDiskStalled(): void {
    this.#refuse(STALLED);
  }

  override onTimer(nowMs: number): void {
    if (nowMs < this.write.deadlineMs) {
      const { replicas } = this.write.place;
      this.deps.spares.clocking.onLate(replicas.filter((each) => (this.#awaited & this.#bitOf(each)) !== 0));
      return this.#probeSpares();
    }
    const within = `within ${Math.round(this.write.request.timeoutMs)} ms`;
    const what = this.#isAsking ? "a majority of the replicas did not respond" : "the write could not begin";
    this.#refuse({ code: "TIMEOUT", text: `${what} ${within}; nothing was written` });
  }

  #readMetadata(): void {
    const { request, place, deadlineMs } = this.write;
    const { namespace, key } = request;
    this.#isReading = true;
    this.#takeSpares();
    const timeoutMs = Math.max(1, deadlineMs - this.deps.timers.nowMs());
    const read = { namespace, key, r: QUORUM, metadataOnly: true, repair: "none", timeoutMs } as const;
    if (this.deps.placement.replicasOf(namespace, place.slot).length === 0) this.#end(false);
    else new GetOperation(this.deps, read, place.storageKey, this, 0).start();
  }

  #settle(): void {
    if (!this.#isAsking) return;
    const needed = this.#needed;
    if (this.#isReading) {
      if (this.#reachable < needed) this.#end(false);
      return;
    }
    if (this.#heard >= needed) {
      this.#end(true);
      return;
    }
    const { replicas } = this.write.place;
    let possible = this.#heard;
    for (let at = 0; at < replicas.length; at++)
      if ((this.#awaited & (1 << at)) !== 0 && this.deps.peers.linked(replicas[at] ?? 0)) possible++;
    if (possible >= needed) return;
    if (this.#spares.length > 0) return this.#probeSpares();
    // A full link means overload, not a network partition. Refuse the write, because writing without a
    // majority could create siblings.
    if (this.#isLinkFull) this.#refuse({ code: "OVERLOADED", text: "" });
    // A replica has become reachable since the probes were sent, so try again with a read of metadata.
    else if (this.#reachable >= needed) this.#readMetadata();
    else this.#end(false);
  }

  get #isAsking(): boolean {
    return this.write.progress.phase === "clocking";
  }

  get #dependsOnRecord(): boolean {
    const { request, seen } = this.write;
    return (
      (request.kind === "delete" && seen === null) || this.deps.placement.hasGlobalKeys(request.namespace)
    );
  }

  get #hasMoved(): boolean {
    const { place, placed } = this.write;
    return this.deps.placement.sinceOf(place.slot) > placed;
  }

  get #needed(): number {
    const { replicas, extra } = this.write.place;
    return replicasNeeded(QUORUM, replicas.length, extra);
  }

  get #reachable(): number {
    const { self, peers } = this.deps;
    let count = 0;
    for (const replica of this.write.place.replicas)
      if (replica === self || peers.reachable(replica)) count++;
    return count;
  }

  #bitOf(peer: MemberId): number {
    const at = this.write.place.replicas.indexOf(peer);
    return at < 0 ? 0 : 1 << at;
  }

  #refuse(refusal: Refusal): void {
    this.retire();
    refuseWrite(this.write, refusal);
    this.#onEnded(this.write.place.storageKey);
  }

  #end(hasMajority: boolean): void {
    assert(
      !hasMajority || this.#heard >= this.#needed || this.read !== null || this.write.clock !== 0,
      "a majority has answered probes or a read, unless the write's batch already has a timestamp",
    );
    this.hasMajority = hasMajority;
    this.#takeSpares();
    this.write.progress.enter("queued");
    this.#onEnded(this.write.place.storageKey);
  }
}
