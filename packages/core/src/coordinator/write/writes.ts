/**
 * Entry point of puts, deletes and expiry changes: runs their clock rounds, and then coordinates them here or
 * forwards them. `write-phases.ts` lists all phases of a write.
 *
 * Writes of one key start in arrival order, because a client that pipelines two SETs expects the second to
 * win. A write that is forwarded, or that Paxos decides, gets its timestamp later and elsewhere, so writes
 * that are timestamped here wait until it has ended, or Paxos has decided it and this region has stored it.
 */
import { assert } from "../../base/assert.ts";
import { ByteMap, type ByteKeyed, keyHash } from "../../base/byte-map.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { OUTCOMES } from "../../base/outcome.ts";
import { CAS_MEMBER, type MemberId } from "../../model/member.ts";
import { EACH_QUORUM, QUORUM, replicasNeeded } from "../../algorithms/quorum/needed.ts";
import { decodeToken } from "../../algorithms/version/context-token.ts";
import { type Version, sharedDot } from "../../algorithms/version/dot.ts";
import { isGlobalKey } from "../../algorithms/version/global-keys.ts";
import { hasLive, contextOf } from "../../algorithms/version/record.ts";
import { versionCount } from "../../algorithms/version/record-layout.ts";
import { type CoordinatorDeps, exceedsMajority } from "../operation/coordination.ts";
import { FREES_NOTHING, lacksSpaceFor } from "../operation/disk-space.ts";
import { NO_REPLICAS, type RequestPlacement, type RequestChecks } from "../operation/request-checks.ts";
import type { GetOperation } from "../read/get-operation.ts";
import type { PutRequest } from "../request/request.ts";
import { BatchTimestamp } from "./batch-timestamp.ts";
import { versionOf, writeOver } from "./build-record.ts";
import { TtlUpdate } from "./ttl-update.ts";
import { type CheckedWrite, endWrite, refuse, refuseWrite } from "./checked-write.ts";
import { ClockRound } from "./clock-round.ts";
import { ForwardWrite } from "./forward-operation.ts";
import { OverwriteGroups } from "./overwrite-groups.ts";
import { PutOperation, type ReadyWrite } from "./put-operation.ts";
import type { WriteOutcome, WriteHandler } from "./write-outcome.ts";
import type { WritePlacement } from "./write-placement.ts";
import { WriteProgress } from "./write-phases.ts";

/** Queue of the writes of one key that have not yet been coordinated or forwarded, in arrival order. */
interface WriteQueue extends ByteKeyed {
  readonly rounds: ClockRound[];
  /** Number of forwarded writes of the key that are still in flight. */
  forwarded: number;
  /** Number of writes of a global key that are still in flight. Paxos keeps these in order. */
  deciding: number;
  isDraining: boolean;
}

/** Runs a request as a conditional write (`conditionalPut`). */
type Decide = (request: PutRequest, handler: WriteHandler, tombstone?: Bytes | null) => void;

type Undecided = Pick<CheckedWrite, "request" | "progress" | "deadlineMs" | "handler">;

export class Writes {
  readonly #deps: CoordinatorDeps;
  readonly #checks: RequestChecks;
  readonly #groups: OverwriteGroups;
  readonly #queues = new ByteMap<WriteQueue>();
  readonly #decide: Decide;
  readonly #onRoundEnded = (storageKey: Bytes): void => {
    const queue = this.#queues.get(storageKey, keyHash(storageKey));
    if (queue !== null) this.#drain(queue);
  };

  constructor(deps: CoordinatorDeps, checks: RequestChecks, decide: Decide) {
    this.#deps = deps;
    this.#checks = checks;
    this.#groups = new OverwriteGroups(deps, (write) => this.#startClockRound(write));
    this.#decide = decide;
  }

  /** Starts a write. `mayForward` is true if it comes from a client, and false if a peer forwarded it. */
  begin(request: PutRequest, handler: WriteHandler, mayForward: boolean): void {
    const deps = this.#deps;
    const { namespace, key, value } = request;
    const refusal =
      this.#checks.ageRefusal(request) ??
      this.#checks.refusal(namespace, key, value) ??
      this.#checks.overload() ??
      this.#checks.expiryRefusal(request);
    const place = refusal === null ? this.#checks.place(namespace, key) : null;
    if (place === null) {
      refuse(handler, refusal ?? NO_REPLICAS);
      return;
    }
    if (mayForward) deps.hotRequests.onWrite(place.storageKey);
    const { context } = request;
    const seen =
      context === null ? null : decodeToken({ cluster: deps.clusterHash, namespace }, key, context);
    const deadlineMs = deps.timers.nowMs() + request.timeoutMs;
    const writable = deps.writable(request.kind !== "put");
    const progress = new WriteProgress();
    if (context !== null && seen === null) refuse(handler, { code: "BADCONTEXT", text: "" });
    else if (writable !== "OK" && (!mayForward || request.kind === "expire"))
      refuse(handler, { code: writable, text: "" });
    else if (request.kind === "expire") {
      const update = { request, progress, deadlineMs, handler };
      const onGlobal = (): void => this.#decideGlobal(update);
      new TtlUpdate(deps, { ...update, place: this.#placementOf(request, place, false), onGlobal }).start();
    } else {
      const { storageKey } = place;
      const placed = deps.topology.epoch;
      const write = {
        storageKey,
        request,
        progress,
        seen,
        place,
        placed,
        deadlineMs,
        mayForward,
        handler,
        group: null,
        clock: 0,
      };
      this.#share(write, writable === "OK");
    }
  }

  /** Lets a write share its clock round with others if it can, and otherwise starts its own. */
  #share(write: CheckedWrite, isWritable: boolean): void {
    const { request, seen, progress, storageKey } = write;
    const { batch } = request;
    if (batch !== undefined && seen === null && isWritable) {
      progress.enter("sharing");
      batch.timestamp ??= new BatchTimestamp(this.#deps, this.#checks, write, batch.keys);
      batch.timestamp.whenIssued((clock, refusal) =>
        refusal === null ? this.#startClockRound({ ...write, clock }) : refuseWrite(write, refusal),
      );
    } else if (request.kind === "put" && seen === null && request.w !== EACH_QUORUM) {
      progress.enter("sharing");
      this.#groups.begin(write);
    } else {
      // Start earlier overwrites that wait in a group, or they would later replace this write.
      this.#groups.flush(storageKey);
      this.#startClockRound(write);
    }
  }

  #startClockRound(write: CheckedWrite): void {
    const key = write.place.storageKey;
    const hash = keyHash(key);
    const round = new ClockRound(this.#deps, write, this.#onRoundEnded);
    const queue = this.#queues.get(key, hash);
    if (queue === null)
      this.#queues.set({ key, hash, rounds: [round], forwarded: 0, deciding: 0, isDraining: false });
    else queue.rounds.push(round);
    round.start(this.#deps.writable(write.request.kind !== "put") === "OK");
  }

  /** Dispatches writes from the front of the key's queue until one has to wait. */
  #drain(queue: WriteQueue): void {
    if (queue.isDraining) return;
    queue.isDraining = true;
    for (
      let [round] = queue.rounds;
      round !== undefined && this.#tryStart(queue, round);
      [round] = queue.rounds
    )
      queue.rounds.shift();
    queue.isDraining = false;
    if (queue.rounds.length === 0 && queue.forwarded + queue.deciding === 0)
      this.#queues.delete(queue.key, queue.hash);
  }

  /** Coordinates or forwards the write of `round`. Returns false if the write has to keep waiting. */
  #tryStart(queue: WriteQueue, round: ClockRound): boolean {
    const { write, read, hasMajority } = round;
    const { phase } = write.progress;
    if (phase === "clocking") return false;
    if (phase === "ended") return true;
    assert(phase === "queued", "a write leaves its key's queue only once");
    const isCurrent = write.placed === this.#deps.topology.epoch;
    const place = isCurrent ? write.place : this.#checks.place(write.request.namespace, write.request.key);
    const candidates = place === null ? null : this.#candidatesOf(round, place);
    // Wait for earlier forwarded writes, to keep the order. Writes without a majority need not wait: they all
    // go to the first reachable candidate, in order.
    if (queue.forwarded > 0 && write.mayForward && hasMajority) return false;
    const isGlobal =
      this.#deps.placement.hasGlobalKeys(write.request.namespace) && isGlobalKey(read?.record ?? null);
    if (queue.deciding > 0 && write.mayForward && !isGlobal) return false;
    round.leave();
    if (place === null) refuseWrite(write, NO_REPLICAS);
    else if (isGlobal) this.#decideEach(write, queue);
    else if (candidates !== null) this.#forwardEach(queue, write, candidates);
    else if (read !== null && write.request.kind === "delete" && write.seen === null)
      this.#delete(write, place, read);
    else this.#coordinate(write, place, hasMajority, read && foundBy(read, EMPTY_BYTES));
    return true;
  }

  /** Gives the overwrites of a group to Paxos one by one, because each needs its own dot. */
  #decideEach(write: CheckedWrite, queue: WriteQueue | null): void {
    const ended = (): void => {
      if (queue === null) return;
      queue.deciding--;
      this.#drain(queue);
    };
    if (write.group !== null) write.progress.enter("deciding");
    const writes = write.group?.asked ?? [write];
    if (queue !== null) queue.deciding += writes.length;
    for (const one of writes) this.#decideGlobal(one, ended);
    write.group?.end();
  }

  /**
   * Runs a write of a global key. It never falls back to a plain write, which could break a lock. `ordered`
   * is called once, when later writes may follow it: they need not wait for the further copies of a large W.
   */
  #decideGlobal(write: Undecided, ordered = (): void => undefined): void {
    let isOrdered = false;
    const release = (): void => {
      if (isOrdered) return;
      isOrdered = true;
      ordered();
    };
    const onWriteEnd = (end: WriteOutcome): void => {
      const isRefused = end.code === "QUORUM" && end.text !== "";
      endWrite(write, isRefused ? { ...end, text: `the key is global, and ${end.text}` } : end);
      release();
    };
    this.#askPaxos(write, null, { onWriteEnd, onStoredInRegion: release });
  }

  #askPaxos(write: Undecided, tombstone: Bytes | null, handler: WriteHandler): void {
    const timeoutMs = Math.max(1, write.deadlineMs - this.#deps.timers.nowMs());
    write.progress.enter("deciding");
    this.#decide({ ...write.request, timeoutMs }, handler, tombstone);
  }

  /** The members to forward a write to, the preferred first. Null if this member coordinates it. */
  #candidatesOf(
    { write, hasMajority, fastest }: ClockRound,
    place: RequestPlacement,
  ): readonly MemberId[] | null {
    const { self, peers, routing, isDiskFull } = this.#deps;
    const { request, seen, mayForward } = write;
    const { replicas, extra } = place;
    if (!mayForward || (hasMajority && replicas.includes(self))) return null;
    const present = replicas.filter((replica) => replica === self || peers.reachable(replica));
    const able = present.filter((replica) => request.kind !== "put" || !isDiskFull(replica)).length;
    // A member that is not a replica may coordinate an overwrite if W replicas can store it. Other writes go
    // to a replica, because they need its own actor for their dot, or need fallbacks.
    if (hasMajority && seen === null && able >= replicasNeeded(request.w, replicas.length, extra))
      return null;
    const prompt = hasMajority && replicas.includes(fastest) ? firstOf(replicas, fastest) : replicas;
    // Try members with unsteady links last. A forwarded write cannot be repeated, so it fails if its
    // coordinator does.
    const ordered = prompt.toSorted((a, b) => Number(routing.avoids(a)) - Number(routing.avoids(b)));
    // Add fallbacks only if a replica is unreachable. While all replicas serve reads, reads would miss a
    // write that only a fallback took.
    return present.length < replicas.length ? ordered.concat(this.#fallbacksOf(request, place)) : ordered;
  }

  /** Forwards the overwrites of a group one by one, because a forwarded write gets only one dot. */
  #forwardEach(queue: WriteQueue, write: CheckedWrite, candidates: readonly MemberId[]): void {
    for (const one of write.group?.asked ?? [write]) this.#forward(queue, one, candidates);
    write.group?.end();
  }

  #forward(queue: WriteQueue, write: CheckedWrite, candidates: readonly MemberId[]): void {
    const { request, deadlineMs, progress } = write;
    progress.enter("forwarding");
    const ended = (): void => {
      queue.forwarded--;
      this.#drain(queue);
    };
    const onWriteEnd = (end: WriteOutcome): void => {
      endWrite(write, end);
      ended();
    };
    const here = (): void => {
      // Look the replicas up again: they may have changed while other candidates were tried.
      const place = this.#checks.place(request.namespace, request.key);
      if (place === null) refuseWrite(write, NO_REPLICAS);
      else this.#coordinate(write, place, false, null);
      ended();
    };
    queue.forwarded++;
    new ForwardWrite(this.#deps, request, deadlineMs, candidates, here, { onWriteEnd }).start();
  }

  /** Runs a delete without a context. `read` holds the record metadata of a majority. */
  #delete(write: CheckedWrite, place: RequestPlacement, read: GetOperation): void {
    const { request } = write;
    const { record } = read;
    const live = read.newestLive();
    // Skip the delete only if the replicas agree that there is no value, not even an expired one, whose TTL
    // may be being extended. A tombstone at only some of them may come from a failed delete, while others
    // still show the value. If W exceeds a majority, never skip it, because the other replicas were not read.
    const isAbsent = !hasLive(record, 0) && !read.isDivergent;
    const isSettled = !exceedsMajority(this.#deps, place.storageKey, request.w);
    if (isAbsent && isSettled && !this.#needsTombstone(write, place)) {
      if (request.batch?.hasWritten === false) request.batch.skipped.push(request);
      endWrite(write, { code: "OK", text: "", existed: false, coordinator: 0, written: null });
      return;
    }
    const w = replicasNeeded(request.w, place.replicas.length, place.extra);
    if (isAbsent && lacksSpaceFor(this.#deps, place.replicas, w)) {
      refuseWrite(write, { code: "DISKFULL", text: `${FREES_NOTHING}; nothing was written` });
      return;
    }
    // If the key has siblings, leave them to the covering round. The replicas then report them, and log their
    // values in the conflict ledger, which this metadata lacks.
    const vectorEntries = record === null || versionCount(record) > 1 ? EMPTY_BYTES : contextOf(record);
    const found = foundBy(read, vectorEntries);
    if (!this.#triesPaxos(request, place, live)) {
      this.#coordinate(write, place, true, found);
      return;
    }
    if (write.clock !== 0 && request.batch !== undefined) request.batch.hasWritten = true;
    // A plain key must stay deletable without Paxos, so a definite failure leads to a plain delete. Overload
    // does not, because many clients may then be racing for this very key.
    const onWriteEnd = (end: WriteOutcome): void => {
      const now = this.#checks.place(request.namespace, request.key);
      const isFinal = end.code === "OK" || end.code === "OVERLOADED" || !OUTCOMES[end.code].definite;
      if (isFinal || now === null) endWrite(write, end);
      else this.#coordinate(write, now, true, found);
    };
    this.#askPaxos(write, this.#tombstoneOfBatch(write), { onWriteEnd });
  }

  /**
   * Whether the delete of a key that is not global should go through Paxos first. That includes a key without
   * a `live` value, because a plain tombstone could remove the next value although the reply has counted
   * none.
   */
  #triesPaxos(
    { namespace, w, isCounted }: PutRequest,
    { replicas, extra }: RequestPlacement,
    live: Version | null,
  ): boolean {
    const { placement } = this.#deps;
    const isMajority =
      replicasNeeded(w, replicas.length, extra) >= replicasNeeded(QUORUM, replicas.length, extra);
    if (!isMajority || placement.hasGlobalKeys(namespace)) return false;
    // Another region decides only during an upgrade from 1.0.0-rc.3. It may have changed its conditional
    // write since, and a plain delete would leave those later versions alive.
    return placement.decidesHere(namespace) ? isCounted === true : live?.dot.member === CAS_MEMBER;
  }

  /** The record with which a delete of a batch is stored. Null if the delete has no timestamp yet. */
  #tombstoneOfBatch({ request, clock }: CheckedWrite): Bytes | null {
    const { self, topology } = this.#deps;
    if (clock === 0) return null;
    return (
      writeOver(null, EMPTY_BYTES, versionOf(request, sharedDot(topology.region, self, clock)), 0)?.record ??
      null
    );
  }

  /** Whether the delete of an absent key must be stored for the sake of its batch, and there is space. */
  #needsTombstone({ request, clock }: CheckedWrite, { replicas }: RequestPlacement): boolean {
    return (
      clock !== 0 && request.batch?.hasWritten === true && !replicas.some((id) => this.#deps.isDiskFull(id))
    );
  }

  /** Runs the write at this member. `hasMajority` is true if a majority answered its clock round. */
  #coordinate(
    write: CheckedWrite,
    place: RequestPlacement,
    hasMajority: boolean,
    found: ReadyWrite["found"],
  ): void {
    const deps = this.#deps;
    const { request, progress, seen, deadlineMs } = write;
    const isShared = hasMajority && seen === null;
    const isReplica = place.replicas.includes(deps.self);
    if (!isReplica && !isShared && !this.#fallbacksOf(request, place).includes(deps.self)) {
      refuseWrite(write, { code: "EPOCH", text: "" });
      return;
    }
    const where = this.#placementOf(request, place, !isReplica && !isShared);
    const handler = isReplica || !isShared ? write.handler : this.#viaReplicaIfCorrupt(write, place);
    const actor = isShared ? "shared" : "own";
    const replaces = (write.group?.asked.length ?? 1) - 1;
    const clock = isShared ? write.clock : 0;
    if (clock !== 0 && request.batch !== undefined) request.batch.hasWritten = true;
    const ready = {
      request,
      progress,
      seen,
      place: where,
      actor,
      clock,
      found,
      replaces,
      deadlineMs,
      handler,
      onGlobal: () => this.#decideEach(write, null),
    } as const;
    new PutOperation(deps, ready).start();
  }

  /**
   * Wraps the write's handler to forward it to the replicas after `CORRUPT`. Only a replica can overwrite a
   * record that is corrupt at all of them.
   */
  #viaReplicaIfCorrupt(write: CheckedWrite, { replicas }: RequestPlacement): WriteHandler {
    const onWriteEnd = (end: WriteOutcome): void => {
      if (end.code !== "CORRUPT" || !write.mayForward) return write.handler.onWriteEnd(end);
      for (const { request, deadlineMs, handler } of write.group?.asked ?? [write])
        new ForwardWrite(this.#deps, request, deadlineMs, replicas, () => undefined, handler).start();
      write.group?.end();
    };
    return { onWriteEnd };
  }

  /** Computes the write's members and quorum. With `standsIn`, this member is the first fallback. */
  #placementOf(request: PutRequest, place: RequestPlacement, standsIn: boolean): WritePlacement {
    const { self, topology } = this.#deps;
    const { storageKey, replicas, extra } = place;
    const all = this.#fallbacksOf(request, place);
    const others = all.includes(self) ? all.filter((member) => member !== self) : all;
    const fallbacks = standsIn ? [self, ...others] : others;
    const w = replicasNeeded(request.w, replicas.length, extra);
    const awaitsRegions = this.#awaitsRegions(request);
    return { storageKey, replicas, fallbacks, w, extra, epoch: topology.epoch, awaitsRegions };
  }

  #fallbacksOf(request: PutRequest, place: RequestPlacement): readonly MemberId[] {
    // `W each_quorum` uses no fallbacks, because a fallback does not send its copy to other regions.
    return request.fallbacks === "allow" && !this.#awaitsRegions(request) ? place.fallbacks : [];
  }

  #awaitsRegions({ w }: PutRequest): boolean {
    return w === EACH_QUORUM && this.#deps.topology.regions.length > 1;
  }
}

function foundBy(read: GetOperation, vectorEntries: Bytes): ReadyWrite["found"] {
  return { isLive: read.newestLive() !== null, metadata: read.record, vectorEntries };
}

function firstOf(members: readonly MemberId[], first: MemberId): readonly MemberId[] {
  return [first, ...members.filter((member) => member !== first)];
}
