/**
 * Sends a record to its replicas and counts acknowledgements. Positions are indexes into the replicas, followed by the
 * fallbacks.
 *
 * A fallback is asked only when fewer than W members hold the write or may still answer, and only in place of a replica
 * that is away. Reads ask the replicas that can be reached and never a fallback. So if a fallback stood in for a replica
 * that is merely slow, or has refused the write, the next read could miss an acknowledged write (ADR 51).
 */
import { assert } from "../../base/assert.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { OUTCOMES, type OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import type { Durability } from "../../ports/storage.ts";
import type { Lane } from "../../ports/transport.ts";
import { type QuorumState, WriteQuorum } from "../../quorum/write-quorum.ts";
import { ANY_REPLICA } from "../../wire/messages.ts";
import { laneFor } from "../../replica/peers.ts";
import { encodeHint, encodeKeep } from "../../wire/encode-hints.ts";
import { encodeReplicate } from "../../wire/encode.ts";
import type { CoordinatorParts } from "../operation/coordination.ts";
import type { LocalCopy } from "./local-copy.ts";
import type { WritePlace } from "./write-place.ts";

/** One round as it goes out. */
export interface Round {
  /** Of the operation that hears the answers. */
  readonly id: number;
  /** A clock. */
  readonly deadline: number;
  readonly overwrite: boolean;
  readonly record: Bytes;
}

const NO_MEMBER: MemberId = 0;

export class Replication {
  readonly place: WritePlace;
  readonly #parts: CoordinatorParts;
  /** Null: the coordinator keeps nothing, and asks a replica to keep what others lack. */
  readonly #copy: LocalCopy | null;
  readonly #durability: Durability;
  readonly #members: readonly MemberId[];
  /** For each fallback asked so far the replica in whose place it is; 0 where the fallback cannot be reached, or refused. */
  readonly #targets: MemberId[] = [];
  readonly #quorum: WriteQuorum;
  /** Some member may hold the write without having said so. */
  #isUnsure = false;
  /** The last refusal of a member. */
  #refusal: OutcomeCode = "QUORUM";
  #round: Round | null = null;
  /** By which it went. */
  #lane: Lane = "foreground";
  /** Bits of replicas for which something is kept. */
  #kept = 0;
  /** No more fallbacks are asked. */
  #isTold = false;

  constructor(parts: CoordinatorParts, place: WritePlace, copy: LocalCopy | null, durability: Durability) {
    this.#parts = parts;
    this.place = place;
    this.#copy = copy;
    this.#durability = durability;
    this.#members = place.fallbacks.length === 0 ? place.replicas : place.replicas.concat(place.fallbacks);
    this.#quorum = new WriteQuorum(this.#members.length, place.w);
    if (copy !== null && copy.target !== NO_MEMBER) this.#targets.push(copy.target);
  }

  /** In words. */
  get asked(): string {
    const { w, fallbacks } = this.place;
    return fallbacks.length === 0 ? `${w} replicas asked for` : `${w} replicas or fallbacks asked for`;
  }

  /** `impossible` also while fallbacks are left, if no replica is away for them to stand in for. */
  get state(): QuorumState {
    const { state } = this.#quorum;
    if (state !== "pending") return state;
    let open = 0;
    for (let at = 0; this.#isAsked(at); at++) if (!this.#hasFailed(at)) open++;
    return open < this.place.w ? "impossible" : "pending";
  }

  /**
   * Of a write that has failed: why all members have refused it, so that nothing was written. `pending`: all that have answered
   * have, and the others can be expected to answer. Null: some member may hold it.
   */
  get refusal(): OutcomeCode | "pending" | null {
    const { self, peers } = this.#parts;
    if (this.#isUnsure || this.count > 0) return null;
    const awaited = this.#members.filter((_, at) => this.#isAsked(at) && !this.#quorum.hasAnswered(at));
    if (awaited.length === 0) return this.#refusal;
    return awaited.every((member) => member === self || peers.linked(member)) ? "pending" : null;
  }

  /** Replicas that can keep hints for a coordinator without a copy: those that hold the write and are there. */
  get keepers(): readonly MemberId[] {
    return this.replicas.filter((replica) => this.#parts.peers.linked(replica));
  }

  /** How many hold it. */
  get count(): number {
    return this.#quorum.acked.length;
  }

  get fsynced(): number {
    return this.#quorum.fsynced;
  }

  /** Those that hold it, in order of their answers. */
  get replicas(): MemberId[] {
    const { replicas } = this.place;
    return this.#quorum.acked.filter((at) => at < replicas.length).map((at) => replicas[at] ?? NO_MEMBER);
  }

  get fallbacks(): MemberId[] {
    const { replicas } = this.place;
    return this.#quorum.acked
      .filter((at) => at >= replicas.length)
      .map((at) => this.#members[at] ?? NO_MEMBER);
  }

  get hasAskedFallbacks(): boolean {
    return this.#targets.length > 0;
  }

  /** Of replicas and fallbacks. */
  get reachable(): number {
    const { self, peers } = this.#parts;
    let count = 0;
    for (const member of this.#members) if (member === self || peers.reachable(member)) count++;
    return count;
  }

  get reachableReplicas(): number {
    const { self, peers } = this.#parts;
    let count = 0;
    for (const replica of this.place.replicas) if (replica === self || peers.reachable(replica)) count++;
    return count;
  }

  /** Some other member that was asked has said nothing yet. */
  get isAwaited(): boolean {
    const { self } = this.#parts;
    const asked = this.place.replicas.length + this.#targets.length;
    for (let at = 0; at < asked; at++)
      if (this.#members[at] !== self && !this.#quorum.hasAnswered(at)) return true;
    return false;
  }

  send(round: Round): void {
    assert(!this.#isTold && round.id !== 0, "a round is sent while its operation hears the answers");
    assert(this.#round === null, "a round has a quorum of its own");
    this.#round = round;
    this.#lane = laneFor(this.#parts.limits, round.record);
    const { replicas } = this.place;
    for (let at = 0; at < replicas.length; at++) this.#sendReplica(round, replicas[at] ?? NO_MEMBER, at);
    for (let index = 0; index < this.#targets.length; index++)
      this.#sendFallback(round, index, this.#targets[index] ?? NO_MEMBER);
    this.#fill();
    if (this.#copy === null) return;
    // What is appended next makes this durable as well.
    for (let at = 0; at < replicas.length; at++) {
      const replica = replicas[at] ?? NO_MEMBER;
      if (this.#hasFailed(at) && !this.#targets.includes(replica)) this.#keepFor(at, replica);
    }
  }

  /** The coordinator appends the record itself, so it will hold it. */
  onOwnAppend(): void {
    this.#isUnsure = true;
  }

  /** Says whether this member holds the write, and that was news. */
  onAnswer(peer: MemberId, code: OutcomeCode, fsynced: boolean): boolean {
    const at = this.#members.indexOf(peer);
    if (at < 0 || !this.#isAsked(at)) return false;
    if (code === "OK" && (fsynced || this.#durability === "os")) return this.#quorum.addAck(at, fsynced);
    const isRefusal = code !== "OK" && OUTCOMES[code].definite;
    if (isRefusal) this.#refusal = code;
    this.onFailure(peer, isRefusal);
    return false;
  }

  /** `isRefusal`: the member has said that it stored nothing. */
  onFailure(peer: MemberId, isRefusal = false): void {
    const at = this.#members.indexOf(peer);
    if (at < 0 || !this.#isAsked(at)) return;
    if (!isRefusal && !this.#quorum.hasAnswered(at)) this.#isUnsure = true;
    if (this.#quorum.addFailure(at) && at >= this.place.replicas.length)
      this.#targets[at - this.place.replicas.length] = NO_MEMBER;
    this.#fill();
  }

  onBulkDown(peer: MemberId): void {
    // It may not have arrived.
    if (this.#lane === "bulk") this.onFailure(peer);
  }

  /** What it held is lost; and what a fallback held for it may have been delivered, and lost with it. */
  onForgotten(peer: MemberId): void {
    const { replicas } = this.place;
    const stoodIn = this.#targets.indexOf(peer);
    for (const at of [this.#members.indexOf(peer), stoodIn < 0 ? -1 : replicas.length + stoodIn]) {
      if (at < 0) continue;
      this.#isUnsure = true;
      this.#quorum.revoke(at);
    }
    this.#fill();
  }

  /** A silent replica may still answer, but a fallback is asked too. A silent fallback gives its place to the next one. */
  onSilent(peer: MemberId): void {
    if (this.place.replicas.includes(peer)) this.#fill();
    else this.onFailure(peer);
  }

  /** The end of the write is told. A replica keeps references, so the record need not stay in memory for them. */
  stop(): void {
    this.#isTold = true;
    if (this.#round !== null && (this.#copy?.target ?? NO_MEMBER) === NO_MEMBER)
      this.#round = { ...this.#round, record: EMPTY_BYTES };
  }

  /** For each replica that does not hold it and has no fallback that does. */
  keepHints(): void {
    const { replicas } = this.place;
    for (let at = 0; at < replicas.length; at++) {
      const replica = replicas[at] ?? NO_MEMBER;
      if (this.#hasAcked(at) || replica === this.#parts.self) continue;
      const stoodIn = this.#targets.indexOf(replica);
      if (stoodIn < 0 || !this.#hasAcked(replicas.length + stoodIn)) this.#keepFor(at, replica);
    }
  }

  /** For a coordinator without a copy: other regions are to get the write. If the message is lost, exchanges find the difference. */
  oweRegions(): void {
    if ((this.#parts.topology.regions ?? []).length > 0) this.#askToKeep(ANY_REPLICA);
  }

  #askToKeep(target: MemberId): void {
    const writer = this.#parts.peers.writer(this.keepers[0] ?? NO_MEMBER, "foreground");
    if (writer !== null) encodeKeep(writer, 0, 0, target, this.place.storageKey);
  }

  #isAsked(at: number): boolean {
    return at < this.place.replicas.length + this.#targets.length;
  }

  #hasAcked(at: number): boolean {
    return this.#quorum.hasAcked(at);
  }

  #hasFailed(at: number): boolean {
    return this.#quorum.hasAnswered(at) && !this.#hasAcked(at);
  }

  #keepFor(at: number, replica: MemberId): void {
    const round = this.#round;
    if (round === null || (this.#kept & (1 << at)) !== 0) return;
    this.#kept |= 1 << at;
    if (this.#copy === null) this.#askToKeep(replica);
    else this.#copy.keepFor(replica, round.record, round.deadline);
  }

  /** Asks fallbacks until those that hold the write, or may yet say so, are enough. */
  #fill(): void {
    const round = this.#round;
    const { fallbacks } = this.place;
    while (round !== null && !this.#isTold && this.#targets.length < fallbacks.length) {
      if (this.#hoped() >= this.place.w) return;
      const target = this.#nextTarget();
      if (target === NO_MEMBER) return;
      assert(!this.#targets.includes(target), "one fallback stands in for a replica");
      this.#targets.push(target);
      this.#sendFallback(round, this.#targets.length - 1, target);
    }
  }

  #hoped(): number {
    const { self, peers } = this.#parts;
    let count = 0;
    for (let at = 0; this.#isAsked(at); at++) {
      const member = this.#members[at] ?? NO_MEMBER;
      const mayAnswer = !this.#quorum.hasAnswered(at) && (member === self || peers.linked(member));
      if (mayAnswer || this.#hasAcked(at)) count++;
    }
    return count;
  }

  /** The first replica that is away, does not hold the write and has no fallback. */
  #nextTarget(): MemberId {
    const { self, peers } = this.#parts;
    const isOpen = (replica: MemberId, at: number): boolean =>
      replica !== self &&
      !peers.reachable(replica) &&
      !this.#hasAcked(at) &&
      !this.#targets.includes(replica);
    return this.place.replicas.find(isOpen) ?? NO_MEMBER;
  }

  #sendReplica({ id, deadline, overwrite, record }: Round, replica: MemberId, at: number): void {
    const { self, peers, limits } = this.#parts;
    if (replica === self) return;
    const writer = peers.writer(replica, laneFor(limits, record));
    const fsync = this.#durability === "fsync";
    if (writer === null) this.#quorum.addFailure(at);
    else encodeReplicate(writer, id, deadline, fsync, overwrite, this.place.storageKey, record);
  }

  #sendFallback({ id, deadline, overwrite, record }: Round, index: number, target: MemberId): void {
    const { self, peers, limits } = this.#parts;
    const fallback = this.place.fallbacks[index] ?? NO_MEMBER;
    if (fallback === self) return;
    const isThere = target !== NO_MEMBER && peers.reachable(fallback);
    const writer = isThere ? peers.writer(fallback, laneFor(limits, record)) : null;
    if (writer === null) {
      this.#quorum.addFailure(this.place.replicas.length + index);
      this.#targets[index] = NO_MEMBER;
      return;
    }
    const fsync = this.#durability === "fsync";
    encodeHint(writer, id, deadline, fsync, overwrite, target, this.place.storageKey, record);
  }
}
