/**
 * Entry point of conditional writes and serial reads: passes them to the proposer of their key, here or at another
 * member.
 */
import { type Bytes, copyBytes } from "../../base/bytes.ts";
import { latin1Decode } from "../../base/utf8.ts";
import type { MemberId } from "../../model/member.ts";
import { type NamespaceId, SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import { decodeToken } from "../../version/context-token.ts";
import type { ForwardedConditional } from "../../wire/messages.ts";
import type { ConditionalRequest, ConditionalHandler } from "../request/conditional.ts";
import {
  type ConditionalEndHandler,
  ConditionalJob,
  LocalConditionalHandler,
  RemoteConditionalHandler,
} from "./conditional-job.ts";
import type { CoordinatorParts } from "../operation/coordination.ts";
import { ForwardConditional, isRelief } from "./forward-conditional.ts";
import { Proposers } from "./proposers.ts";
import { NO_REPLICAS, PAUSED, type Refusal, type RequestChecks } from "../operation/request-checks.ts";
import { FastSerialRead } from "./fast-serial-read.ts";

const QUEUE_FULL: Refusal = {
  code: "OVERLOADED",
  text: "too many conditional writes wait for this key (conditionalQueueMax), or for all keys together (operationsMax); nothing was written; retry after 50 ms",
};

export class Conditionals {
  readonly #parts: CoordinatorParts;
  readonly #checks: RequestChecks;
  readonly #proposers: Proposers;

  constructor(parts: CoordinatorParts, checks: RequestChecks) {
    this.#parts = parts;
    this.#checks = checks;
    this.#proposers = new Proposers(parts);
  }

  begin(request: ConditionalRequest, handler: ConditionalHandler, tag: number): void {
    if (request.namespace !== SYSTEM_NAMESPACE) this.#parts.counters.conditionals++;
    this.#propose(request, new LocalConditionalHandler(this.#parts, request, handler, tag), true);
  }

  /** A conditional write that a peer forwarded: this member proposes it itself, or refuses. Bytes are lent. */
  onForwarded(peer: MemberId, id: number, deadline: number, request: ForwardedConditional): void {
    const handler = new RemoteConditionalHandler(this.#parts, peer, id);
    const timeoutMs = this.#checks.timeLeftMs(deadline);
    if (timeoutMs <= 0) {
      this.#refuse(handler, PAUSED);
      return;
    }
    const kept = {
      ...request,
      key: copyBytes(request.key),
      operand: copyBytes(request.operand),
      value: copyBytes(request.value),
      timeoutMs,
    };
    this.#propose(kept, handler, false);
  }

  #propose(request: ConditionalRequest, handler: ConditionalEndHandler, mayForward: boolean): void {
    const parts = this.#parts;
    const { namespace, key, value, condition, operand } = request;
    const refusal =
      this.#checks.ageRefusal(request) ??
      this.#checks.refusal(namespace, key, value) ??
      this.#checks.overload(namespace === SYSTEM_NAMESPACE) ??
      this.#checks.expiryRefusal(request);
    const place = refusal === null ? this.#checks.place(namespace, key) : null;
    if (place === null) {
      this.#refuse(handler, refusal ?? NO_REPLICAS);
      return;
    }
    if (mayForward && request.change === "none") parts.hotRequests.onRead(place.storageKey);
    else if (mayForward) parts.hotRequests.onWrite(place.storageKey);
    const scope = { cluster: parts.clusterHash, namespace };
    if (condition === "context" && decodeToken(scope, key, latin1Decode(operand)) === null) {
      this.#refuse(handler, { code: "BADCONTEXT", text: "" });
      return;
    }
    const deadlineMs = parts.timers.nowMs() + request.timeoutMs;
    const { storageKey } = place;
    const isRead =
      request.change === "none" && parts.placement.decidersOfRecordKey(storageKey).includes(parts.self);
    if (isRead && !this.#proposers.isBusy(storageKey))
      this.#look(request, handler, storageKey, deadlineMs, mayForward);
    else this.#decide(request, handler, storageKey, deadlineMs, mayForward);
  }

  /** Most keys are at rest: no proposer is needed for what a majority agrees on. */
  #look(
    request: ConditionalRequest,
    handler: ConditionalEndHandler,
    storageKey: Bytes,
    deadlineMs: number,
    mayForward: boolean,
  ): void {
    const parts = this.#parts;
    if (parts.deciding.count >= parts.limits.operationsMax) {
      this.#refuse(handler, QUEUE_FULL);
      return;
    }
    const job = new ConditionalJob(parts, request, deadlineMs, handler);
    new FastSerialRead(parts, storageKey, job, () =>
      this.#decide(request, handler, storageKey, deadlineMs, mayForward),
    ).start();
  }

  /** `deadlineMs`: an instant of the timers. */
  #decide(
    request: ConditionalRequest,
    handler: ConditionalEndHandler,
    storageKey: Bytes,
    deadlineMs: number,
    mayForward: boolean,
  ): void {
    const parts = this.#parts;
    const writable = parts.writable(isRelief(request));
    const deciders = parts.placement.decidersOfRecordKey(storageKey);
    const here = (): void => {
      // Others were asked first, and the key may have moved away from here meanwhile.
      if (!parts.placement.decidersOfRecordKey(storageKey).includes(parts.self))
        this.#decide(request, handler, storageKey, deadlineMs, mayForward);
      else if (this.#proposers.isFull(storageKey)) this.#refuse(handler, QUEUE_FULL);
      else this.#proposers.submit(storageKey, new ConditionalJob(parts, request, deadlineMs, handler));
    };
    const absence = mayForward ? this.#absence(request.namespace, deciders) : null;
    if (absence !== null) this.#refuse(handler, absence);
    else if (mayForward && (deciders[0] !== parts.self || writable !== "OK"))
      new ForwardConditional(parts, request, deadlineMs, deciders, here, handler).start();
    else if (writable !== "OK") this.#refuse(handler, { code: writable, text: "" });
    else if (!deciders.includes(parts.self)) this.#refuse(handler, { code: "EPOCH", text: "" });
    else here();
  }

  /** Why no other region can be asked to decide; null: it can, or this one decides. */
  #absence(namespace: NamespaceId, deciders: readonly MemberId[]): Refusal | null {
    const { topology, placement, peers, self } = this.#parts;
    const { region, from } = placement.decisionOf(namespace);
    const name = topology.regions?.find(({ id }) => id === region)?.name;
    if (from !== undefined) {
      const text = `region ${name} is taking over the decision on conditional writes; nothing was written; retry`;
      return { code: "QUORUM", text };
    }
    const isThere = deciders.some((member) => member === self || peers.reachable(member));
    if (name === undefined || region === topology.region || isThere) return null;
    const what =
      namespace === SYSTEM_NAMESPACE
        ? "changes of members, regions and namespaces"
        : "conditional writes of this namespace";
    const text = `region ${name} decides ${what} and cannot be reached; nothing was written`;
    return { code: "QUORUM", text };
  }

  #refuse(handler: ConditionalEndHandler, { code, text }: Refusal): void {
    const nowMs = this.#parts.clock.nowMs();
    handler.onConditionalEnd({ code, text, existed: false, bytes: null, nowMs, receipt: null }, 0);
  }
}
