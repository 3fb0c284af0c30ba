/** Passes conditional writes and serial reads to the proposer of their key, here or at another member. */
import { ByteMap, keyHash } from "../../base/byte-map.ts";
import { type Bytes, EMPTY_BYTES, copyBytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import { SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import { isClusterState } from "../../replication/replica/admission.ts";
import { regionOf } from "../../algorithms/ring/regions.ts";
import { isRecord, latestClock } from "../../algorithms/version/record.ts";
import type { ConditionalEnvelope, ForwardedConditional } from "../../wire/conditional.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import { isQuorumOutOfSpace } from "../operation/disk-space.ts";
import { NO_REPLICAS, type Refusal, type RequestChecks } from "../operation/request-checks.ts";
import type { ConditionalRequest, ConditionalHandler } from "../request/conditional.ts";
import { ConditionalDispatch, type ConditionalDispatchHost } from "./conditional-dispatch.ts";
import {
  type ConditionalEndHandler,
  ConditionalJob,
  LocalConditionalHandler,
  type Proposable,
  RemoteConditionalHandler,
  failedOutcome,
  isFromClient,
} from "./conditional-job.ts";
import { unreachableText } from "../operation/deciders-refusal.ts";
import { takeoverText } from "./deciding-regions.ts";
import { FastSerialRead } from "./fast-serial-read.ts";
import type { PendingConditionals } from "./pipeline-order.ts";
import { hasContext, tokenOf } from "./conditional-change.ts";
import { ProposerHedges } from "./proposer-hedges.ts";
import { Reservations } from "./reservations.ts";
import { namespaceOfRecordKey } from "../../storage/keyspace.ts";
import { Proposers } from "./proposers.ts";

const READ: ConditionalEnvelope = {
  id: 0,
  floor: 0,
  after: 0,
  mustRecord: false,
  run: 0,
  isFailover: false,
  carried: EMPTY_BYTES,
  wantsRecord: false,
};

/** The answer to a member of 1.0.0-rc.3 that asks this region to serve a `merge` key in place of its own. */
const NO_FAILOVER: Refusal = {
  code: "QUORUM",
  text: "the key has no majority in the client's region; nothing was written",
};

const QUEUE_FULL: Refusal = {
  code: "OVERLOADED",
  text: "too many conditional writes are queued for this key (conditionalQueueMax) or in total (operationsMax); nothing was written; retry after 50 ms",
};

/**
 * Whether a request may be proposed while the disk is down to its reserve (see
 * `replication/replica/admission.ts`). A program's effect is known only after it has run, and a refusal at
 * that point is final. So this member leaves a program to the other replicas, unless they lack space too.
 */
function mayUseReserve(deps: CoordinatorDeps, { request, storageKey }: Proposable): boolean {
  if (isClusterState(request.namespace, request.key)) return true;
  if (request.change !== "apply") return request.change !== "put";
  return isQuorumOutOfSpace(deps, deps.placement.acceptorsOf(storageKey));
}

export class Conditionals implements ConditionalDispatchHost {
  readonly hedges = new ProposerHedges();
  readonly proposers: Proposers;
  readonly #pending = new ByteMap<PendingConditionals>();
  readonly #deps: CoordinatorDeps;
  readonly #checks: RequestChecks;
  readonly #reservations: Reservations;

  constructor(deps: CoordinatorDeps, checks: RequestChecks) {
    this.#deps = deps;
    this.#checks = checks;
    this.proposers = new Proposers(deps);
    this.#reservations = new Reservations(deps, (asked) => this.#propose(asked));
  }

  begin(request: ConditionalRequest, handler: ConditionalHandler, tag: number): void {
    this.ask(request, new LocalConditionalHandler(this.#deps, request, handler, tag));
  }

  /** Starts a conditional write or serial read for a client of this member. */
  ask(request: ConditionalRequest, handler: ConditionalEndHandler): void {
    const { self, counters, hotRequests, timers } = this.#deps;
    if (isFromClient(request)) counters.conditionals++;
    const storageKey = this.#checked(request, handler);
    if (storageKey === null) return;
    const isRead = request.change === "none" && request.isCompletion !== true;
    if (isRead) hotRequests.onRead(storageKey);
    else if (request.change !== "join" && request.change !== "none") hotRequests.onWrite(storageKey);
    const deadlineMs = timers.nowMs() + request.timeoutMs;
    const asked = {
      request,
      storageKey,
      requester: self,
      envelope: READ,
      isOffer: false,
      deadlineMs,
      handler,
    };
    if (isRead) this.#readOr(asked, () => this.#send(asked));
    else this.#send(asked);
  }

  /**
   * Handles a request that a peer forwarded: this member proposes it itself, or refuses. The bytes in
   * `borrowed` and `given` are valid only during the call.
   */
  onForwarded(
    peer: MemberId,
    id: number,
    deadline: number,
    borrowed: ForwardedConditional,
    given: ConditionalEnvelope,
    isOffer: boolean,
  ): void {
    const { self, clock, timers, placement, topology } = this.#deps;
    const handler = new RemoteConditionalHandler(this.#deps, peer, id);
    if (given.isFailover) {
      this.#refuse(handler, NO_FAILOVER);
      return;
    }
    // Under `merge`, a request that reached two regions would take effect twice, because each records its own
    // outcomes. It can come from a joining region, whose members take the first region for their own.
    if (
      placement.traitsOf(borrowed.namespace).decidedBy === "each" &&
      regionOf(topology, peer) !== regionOf(topology, self)
    ) {
      this.#refuse(handler, {
        code: "LOADING",
        text: "this region has not finished joining the cluster; nothing was written; connect to a member in another region",
      });
      return;
    }
    const timeoutMs = this.#checks.timeLeftMs(deadline);
    const { key, operand, value } = borrowed;
    const request = {
      ...borrowed,
      key: copyBytes(key),
      operand: copyBytes(operand),
      value: copyBytes(value),
      timeoutMs,
    };
    const storageKey = this.#checked(request, handler);
    if (storageKey === null) return;
    const carried = given.carried.length === 0 ? EMPTY_BYTES : copyBytes(given.carried);
    if (carried.length > 0 && !(isRecord(carried) && clock.observe(latestClock(carried)))) {
      this.#refuse(handler, { code: "INVALID", text: "" });
      return;
    }
    const deadlineMs = timers.nowMs() + timeoutMs;
    const asked = {
      request,
      storageKey,
      requester: peer,
      envelope: { ...given, carried },
      isOffer,
      deadlineMs,
      handler,
    };
    this.#readOr(asked, () => this.#reservations.submit(asked));
  }

  proposeHere(ask: ConditionalDispatch, envelope: ConditionalEnvelope, isOffer: boolean): void {
    const { request, storageKey, deadlineMs } = ask;
    this.#reservations.submit({
      request,
      storageKey,
      requester: this.#deps.self,
      envelope,
      isOffer,
      deadlineMs,
      handler: ask,
    });
  }

  onClosed({ key, hash }: PendingConditionals): void {
    this.#pending.delete(key, hash);
  }

  /** Validates the request and returns its storage key. Returns null after sending `handler` a refusal. */
  #checked(request: ConditionalRequest, handler: ConditionalEndHandler): Bytes | null {
    const { namespace, key, value, change, condition } = request;
    const scope = { cluster: this.#deps.clusterHash, namespace };
    const isBad = (condition === "context" || hasContext(request)) && tokenOf(request, scope) === null;
    const refusal =
      this.#checks.ageRefusal(request) ??
      this.#checks.refusal(namespace, key, change === "apply" ? EMPTY_BYTES : value) ??
      (change === "apply" ? this.#checks.programRefusal(value) : null) ??
      this.#checks.overload(namespace === SYSTEM_NAMESPACE) ??
      this.#checks.expiryRefusal(request) ??
      (isBad ? ({ code: "BADCONTEXT", text: "" } as const) : null);
    const place = refusal === null ? this.#checks.place(namespace, key) : null;
    if (place === null) this.#refuse(handler, refusal ?? NO_REPLICAS);
    return place?.storageKey ?? null;
  }

  /**
   * Tries to answer a serial read without a proposer, which works for most keys because no write is in
   * flight. Calls `otherwise` for writes, and when that fast path does not apply or fails.
   */
  #readOr(asked: Proposable, otherwise: () => void): void {
    const deps = this.#deps;
    const { request, storageKey, envelope, handler } = asked;
    const isRead =
      request.change === "none" &&
      !envelope.mustRecord &&
      deps.placement.decidersOfRecordKey(storageKey).includes(deps.self);
    if (!isRead || this.proposers.isBusy(storageKey)) otherwise();
    else if (deps.deciding.count >= deps.limits.operationsMax) this.#refuse(handler, QUEUE_FULL);
    else new FastSerialRead(deps, storageKey, new ConditionalJob(deps, asked), otherwise).start();
  }

  #send({ request, storageKey, deadlineMs, handler }: Proposable): void {
    const absence = this.#decidingRegionRefusal(storageKey);
    if (absence !== null) {
      this.#refuse(handler, absence);
      return;
    }
    // This member's clock is far ahead. Issuing a request ID would persist that clock, and lock the member
    // out even after the clock is corrected.
    if (request.change !== "none" && this.#deps.writable(true) === "CLOCK") {
      this.#refuse(handler, { code: "CLOCK", text: "" });
      return;
    }
    const pending = request.change === "none" ? null : this.#pendingOf(storageKey);
    new ConditionalDispatch(this.#deps, this, pending, request, storageKey, deadlineMs, handler).start();
  }

  #pendingOf(key: Bytes): PendingConditionals {
    const hash = keyHash(key);
    const pending = this.#pending.get(key, hash) ?? { key, hash, open: [], ids: [], hasLeftRegion: false };
    this.#pending.set(pending);
    return pending;
  }

  #propose(asked: Proposable): void {
    const deps = this.#deps;
    const { storageKey, handler } = asked;
    const writable = deps.writable(deps.isDiskFull(deps.self) && mayUseReserve(deps, asked));
    if (writable !== "OK") this.#refuse(handler, { code: writable, text: "" });
    else if (!deps.placement.decidersOfRecordKey(storageKey).includes(deps.self))
      this.#refuse(handler, { code: "EPOCH", text: "" });
    else if (this.proposers.isFull(storageKey)) this.#refuse(handler, QUEUE_FULL);
    else this.proposers.submit(storageKey, new ConditionalJob(deps, asked));
  }

  /** A refusal if the deciding regions are unreachable or a takeover suspends the namespace, or null. */
  #decidingRegionRefusal(storageKey: Bytes): Refusal | null {
    const { topology, placement, peers } = this.#deps;
    const { regions } = placement.decisionOfRecordKey(storageKey);
    if (placement.isSuspended(namespaceOfRecordKey(storageKey)))
      return { code: "QUORUM", text: takeoverText(this.#deps, storageKey) };
    if (regions.includes(topology.region)) return null;
    const isThere = placement.decidersOfRecordKey(storageKey).some((member) => peers.reachable(member));
    return isThere ? null : { code: "QUORUM", text: unreachableText(this.#deps, storageKey) };
  }

  #refuse(handler: ConditionalEndHandler, { code, text }: Refusal): void {
    handler.onConditionalEnd(failedOutcome(this.#deps, code, text), 0);
  }
}
