/**
 * Entry point of puts, deletes and amendments: runs their clock rounds, and then coordinates them here or forwards them (ADR 55).
 *
 * The writes of one key leave in the order in which they came, because a client that pipelines two SETs means the second one to
 * stay. A forwarded write gets its clock elsewhere and later, so writes that are minted here wait until it has ended.
 */
import { ByteMap, type ByteKeyed, keyHash } from "../../base/byte-map.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { OUTCOMES } from "../../base/outcome.ts";
import { CAS_MEMBER, type MemberId } from "../../model/member.ts";
import { EACH_QUORUM, QUORUM, replicasNeeded } from "../../quorum/needed.ts";
import { decodeToken } from "../../version/context-token.ts";
import { contextOf } from "../../version/record.ts";
import { versionCount } from "../../version/record-layout.ts";
import type { CoordinatorParts } from "../operation/coordination.ts";
import { NO_REPLICAS, type Place, type Refusal, type RequestChecks } from "../operation/request-checks.ts";
import type { GetOperation } from "../read/get-operation.ts";
import type { PutRequest } from "../request/request.ts";
import { Amendment } from "./amendment.ts";
import { type CheckedWrite, ClockRound } from "./clock-round.ts";
import { ForwardWrite } from "./forward-operation.ts";
import { PutOperation, type ReadyWrite } from "./put-operation.ts";
import { SharedWrites } from "./shared-writes.ts";
import type { WriteEnd, WriteHandler } from "./write-end.ts";
import type { WritePlace } from "./write-place.ts";

/** The writes of one key that have not left yet. */
interface Line extends ByteKeyed {
  readonly rounds: ClockRound[];
  /** Writes that were forwarded and have not ended. */
  forwarded: number;
  isMoving: boolean;
}

export class Writes {
  readonly #parts: CoordinatorParts;
  readonly #checks: RequestChecks;
  readonly #shared: SharedWrites;
  readonly #lines = new ByteMap<Line>();
  readonly #decide: (request: PutRequest, handler: WriteHandler) => void;
  readonly #onRoundEnded = (storageKey: Bytes): void => {
    const line = this.#lines.get(storageKey, keyHash(storageKey));
    if (line !== null) this.#move(line);
  };

  /** `decide`: makes a conditional write of a request. */
  constructor(
    parts: CoordinatorParts,
    checks: RequestChecks,
    decide: (request: PutRequest, handler: WriteHandler) => void,
  ) {
    this.#parts = parts;
    this.#checks = checks;
    this.#shared = new SharedWrites(parts, (write) => this.#enter(write));
    this.#decide = decide;
  }

  /** `mayForward`: it comes from a client of this member, not from a peer. */
  begin(request: PutRequest, handler: WriteHandler, mayForward: boolean): void {
    const parts = this.#parts;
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
    if (mayForward) parts.hotRequests.onWrite(place.storageKey);
    const { context } = request;
    const seen =
      context === null ? null : decodeToken({ cluster: parts.clusterHash, namespace }, key, context);
    const deadlineMs = parts.timers.nowMs() + request.timeoutMs;
    const writable = parts.writable(request.kind !== "put");
    if (context !== null && seen === null) refuse(handler, { code: "BADCONTEXT", text: "" });
    else if (writable !== "OK" && (!mayForward || request.kind === "expire"))
      refuse(handler, { code: writable, text: "" });
    else if (request.kind === "expire")
      new Amendment(parts, request, this.#placeOf(request, place, false), deadlineMs, handler).start();
    else {
      const { storageKey } = place;
      const placed = parts.topology.epoch;
      const write = {
        storageKey,
        request,
        seen,
        place,
        placed,
        deadlineMs,
        mayForward,
        handler,
        round: null,
      };
      if (request.kind === "put" && seen === null && request.w !== EACH_QUORUM) this.#shared.begin(write);
      else {
        // Earlier overwrites that wait for a shared round go first, or they would replace this write.
        this.#shared.flush(storageKey);
        this.#enter(write);
      }
    }
  }

  #enter(write: CheckedWrite): void {
    const key = write.place.storageKey;
    const hash = keyHash(key);
    const round = new ClockRound(this.#parts, write, this.#onRoundEnded);
    const line = this.#lines.get(key, hash);
    if (line === null) this.#lines.set({ key, hash, rounds: [round], forwarded: 0, isMoving: false });
    else line.rounds.push(round);
    round.start(this.#parts.writable(write.request.kind !== "put") === "OK");
  }

  /** Lets those writes leave whose turn it is. */
  #move(line: Line): void {
    if (line.isMoving) return;
    line.isMoving = true;
    for (let [round] = line.rounds; round !== undefined && this.#leaves(line, round); [round] = line.rounds)
      line.rounds.shift();
    line.isMoving = false;
    if (line.rounds.length === 0 && line.forwarded === 0) this.#lines.delete(line.key, line.hash);
  }

  /** False: the write has to wait. */
  #leaves(line: Line, round: ClockRound): boolean {
    if (round.state === "asking") return false;
    if (round.state === "refused") return true;
    const { write, read } = round;
    const isCurrent = write.placed === this.#parts.topology.epoch;
    const place = isCurrent ? write.place : this.#checks.place(write.request.namespace, write.request.key);
    const candidates = place === null ? null : this.#candidatesOf(round, place);
    // Writes without a majority all go to the first candidate that can be reached, so they stay in order without waiting.
    if (line.forwarded > 0 && write.mayForward && round.state === "heard") return false;
    round.leave();
    if (place === null) refuse(write.handler, NO_REPLICAS);
    else if (candidates !== null) this.#forwardEach(line, write, candidates);
    else if (read !== null && write.request.kind === "delete" && write.seen === null)
      this.#delete(write, place, read);
    else this.#coordinate(write, place, round.state === "heard", null);
    return true;
  }

  /** The members that may coordinate a write, in order; null: this member does. */
  #candidatesOf({ write, state, promptest }: ClockRound, place: Place): readonly MemberId[] | null {
    const { self, peers } = this.#parts;
    const { request, seen, mayForward } = write;
    const { replicas, extra } = place;
    if (!mayForward || (state === "heard" && replicas.includes(self))) return null;
    const present = replicas.filter((replica) => replica === self || peers.reachable(replica)).length;
    // Only a replica can mint in a run of its own, or ask this member to stand in for one that is away.
    if (state === "heard" && seen === null && present >= replicasNeeded(request.w, replicas.length, extra))
      return null;
    const ordered =
      state === "heard" && replicas.includes(promptest) ? firstOf(replicas, promptest) : replicas;
    // While all replicas serve reads, a fallback must not take a write that they refuse: reads would miss it.
    return present < replicas.length ? ordered.concat(this.#fallbacksOf(request, place)) : ordered;
  }

  /** A forwarded write gets one dot, so overwrites that have shared a clock round part here. */
  #forwardEach(line: Line, write: CheckedWrite, candidates: readonly MemberId[]): void {
    for (const one of write.round?.asked ?? [write]) this.#forward(line, one, candidates);
    write.round?.end();
  }

  #forward(line: Line, write: CheckedWrite, candidates: readonly MemberId[]): void {
    const { request, deadlineMs, handler } = write;
    const ended = (): void => {
      line.forwarded--;
      this.#move(line);
    };
    const onWriteEnd = (end: WriteEnd): void => {
      handler.onWriteEnd(end);
      ended();
    };
    const here = (): void => {
      // Others were asked first, and its replicas may be others by now.
      const place = this.#checks.place(request.namespace, request.key);
      if (place === null) refuse(handler, NO_REPLICAS);
      else this.#coordinate(write, place, false, null);
      ended();
    };
    line.forwarded++;
    new ForwardWrite(this.#parts, request, deadlineMs, candidates, here, { onWriteEnd }).start();
  }

  /** `read`: the heads of a majority. */
  #delete(write: CheckedWrite, place: Place, read: GetOperation): void {
    const { request, handler, deadlineMs } = write;
    const { placement, timers } = this.#parts;
    const { record } = read;
    const live = read.newestLive();
    // A tombstone that only some of them have may be that of a delete that failed, and others may still show the value.
    if (live === null && !read.isDivergent) {
      handler.onWriteEnd({ code: "OK", text: "", existed: false, coordinator: 0, written: null });
      return;
    }
    // Siblings are left to the replicas, which have their values for the conflict ledger.
    const claims = record === null || versionCount(record) > 1 ? EMPTY_BYTES : contextOf(record);
    const found = { isLive: live !== null, claims };
    const isDecidedElsewhere = live?.dot.member === CAS_MEMBER && !placement.decidesHere(request.namespace);
    if (!isDecidedElsewhere || request.w !== QUORUM) {
      this.#coordinate(write, place, true, found);
      return;
    }
    // The deciding region may have gone on with this value. A plain delete would leave its later versions alive.
    const onWriteEnd = (end: WriteEnd): void => {
      const now = this.#checks.place(request.namespace, request.key);
      if (end.code === "OK" || !OUTCOMES[end.code].definite || now === null) handler.onWriteEnd(end);
      else this.#coordinate(write, now, true, found);
    };
    this.#decide({ ...request, timeoutMs: Math.max(1, deadlineMs - timers.nowMs()) }, { onWriteEnd });
  }

  /** `isHeard`: a majority has answered the clock round. */
  #coordinate(write: CheckedWrite, place: Place, isHeard: boolean, found: ReadyWrite["found"]): void {
    const parts = this.#parts;
    const { request, seen, deadlineMs } = write;
    const isShared = isHeard && seen === null;
    const isReplica = place.replicas.includes(parts.self);
    if (!isReplica && !isShared && !this.#fallbacksOf(request, place).includes(parts.self)) {
      refuse(write.handler, { code: "EPOCH", text: "" });
      return;
    }
    const where = this.#placeOf(request, place, !isReplica && !isShared);
    const handler = isReplica || !isShared ? write.handler : this.#viaReplicaIfCorrupt(write, place);
    const ready = { request, seen, place: where, isShared, found, deadlineMs, handler };
    new PutOperation(parts, ready, (write.round?.asked.length ?? 1) - 1).start();
  }

  /** A record that is corrupt at all of its replicas can be overwritten only by one of them. */
  #viaReplicaIfCorrupt(write: CheckedWrite, { replicas }: Place): WriteHandler {
    const onWriteEnd = (end: WriteEnd): void => {
      if (end.code !== "CORRUPT" || !write.mayForward) return write.handler.onWriteEnd(end);
      for (const { request, deadlineMs, handler } of write.round?.asked ?? [write])
        new ForwardWrite(this.#parts, request, deadlineMs, replicas, () => undefined, handler).start();
      write.round?.end();
    };
    return { onWriteEnd };
  }

  /** `standsIn`: this member keeps the write as a fallback. */
  #placeOf(request: PutRequest, place: Place, standsIn: boolean): WritePlace {
    const { self, topology } = this.#parts;
    const { storageKey, replicas, extra } = place;
    const all = this.#fallbacksOf(request, place);
    const others = all.includes(self) ? all.filter((member) => member !== self) : all;
    const fallbacks = standsIn ? [self, ...others] : others;
    const w = replicasNeeded(request.w, replicas.length, extra);
    const awaitsRegions = this.#awaitsRegions(request);
    return { storageKey, replicas, fallbacks, w, extra, epoch: topology.epoch, awaitsRegions };
  }

  #fallbacksOf(request: PutRequest, place: Place): readonly MemberId[] {
    // What a fallback keeps does not cross to other regions.
    return request.fallbacks === "allow" && !this.#awaitsRegions(request) ? place.fallbacks : [];
  }

  #awaitsRegions({ w }: PutRequest): boolean {
    return w === EACH_QUORUM && (this.#parts.topology.regions ?? []).length > 0;
  }
}

function firstOf(members: readonly MemberId[], first: MemberId): readonly MemberId[] {
  return [first, ...members.filter((member) => member !== first)];
}

export function refuse(handler: WriteHandler, refusal: Refusal): void {
  handler.onWriteEnd({ ...refusal, existed: false, coordinator: 0, written: null });
}
