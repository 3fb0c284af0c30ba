/**
 * The route of a conditional write or serial read: which region decides it, which record it carries there,
 * and where its result is stored before the client is answered.
 *
 * | The request is decided                | It carries the record of  | Its result is also stored at |
 * | ------------------------------------- | ------------------------- | ---------------------------- |
 * | in this region                        | the regions ahead of it   | the replicas of a large W    |
 * | in the deciding region of a namespace | a majority of this region | a majority of this region    |
 * | in another region, in a failover      | the surviving replicas    | the surviving replicas       |
 *
 * That way a client sees its own writes in order, in every region. A large W is one above a majority. A
 * region is ahead while it has writes from a failover that it has not delivered (`operation/failover.ts`).
 */
import { type Bytes, EMPTY_BYTES, copyBytes } from "../../base/bytes.ts";
import { Delay } from "../../control/timers.ts";
import type { MemberId } from "../../model/member.ts";
import type { RegionId } from "../../model/topology.ts";
import { QUORUM } from "../../algorithms/quorum/needed.ts";
import { sameRecord } from "../../algorithms/version/reconcile.ts";
import { slotOfRecordKey } from "../../storage/keyspace.ts";
import type { ConditionalOutcome } from "../../wire/conditional.ts";
import { type CoordinatorDeps, exceedsMajority } from "../operation/coordination.ts";
import {
  LOCAL_ROUTE,
  ROUTE_AGAIN_MS,
  type RouteRequest,
  UNREPORTED,
  awaitsReports,
  routeOf,
  mayFailOver,
  quorumAllowsFailover,
  survivorQuorum,
  survivorTimeoutMs,
} from "../operation/failover.ts";
import { quorumRefusal } from "../operation/quorum-refusal.ts";
import type { Refusal } from "../operation/request-checks.ts";
import { GetOperation } from "../read/get-operation.ts";
import { RouteGet } from "../read/regions-get.ts";
import type { ConditionalRequest } from "../request/conditional.ts";
import type { GetRequest, GetResult } from "../request/request.ts";
import { outcomeAfter, storeDecided } from "./decided-record.ts";
import { proposersOf } from "./deciding-regions.ts";

export interface RoutedRequest {
  readonly request: ConditionalRequest;
  readonly storageKey: Bytes;
  /** Deadline, on the monotonic clock of `Timers`. */
  readonly deadlineMs: number;
  /** Called when `prepare` has ended: with null if the request can be sent. */
  onRouted(refusal: Refusal | null): void;
}

/** Whether a serial read can be served here, because no other region has writes that this one lacks. */
export function isServedHere(deps: CoordinatorDeps, request: ConditionalRequest, storageKey: Bytes): boolean {
  if (!mayFailOver(deps, request)) return true;
  const asked = routeRequestOf(deps, request, storageKey, []);
  return !awaitsReports(deps, asked) && routeOf(deps, asked) === LOCAL_ROUTE;
}

function routeRequestOf(
  deps: CoordinatorDeps,
  { namespace, condition, change, w = QUORUM, needsOwnRegion }: ConditionalRequest,
  storageKey: Bytes,
  failed: readonly MemberId[],
): RouteRequest {
  // A conditional write must not fail over, because both regions could find its condition true and grant the
  // same lock. A TTL update may, because its only condition is that the key exists.
  const survivesJoin = needsOwnRegion !== true && (condition === "none" || change === "touch");
  const mayLeave = survivesJoin && (change === "none" || quorumAllowsFailover(deps, storageKey, w));
  return { namespace, slot: slotOfRecordKey(storageKey), r: QUORUM, mayLeave, needsSpace: true, failed };
}

export class ConditionalRoute {
  /** Whether the route depends on the state of the regions, as it does under `merge`. */
  readonly isDynamic: boolean;
  readonly #deps: CoordinatorDeps;
  readonly #asked: RoutedRequest;
  /** The write quorum if it is larger than a majority, otherwise null. */
  readonly #largeW: number | null;
  #route = LOCAL_ROUTE;
  /** The read that found the record which the request carries to its proposer. Null if it carries none. */
  #read: GetOperation | RouteGet | null = null;

  constructor(deps: CoordinatorDeps, asked: RoutedRequest) {
    const { request, storageKey } = asked;
    const { w = QUORUM, change } = request;
    this.#deps = deps;
    this.#asked = asked;
    this.#largeW = change !== "none" && exceedsMajority(deps, storageKey, w) ? w : null;
    this.isDynamic = mayFailOver(deps, request);
  }

  /** The region that serves the request in place of this one, or null. */
  get failover(): RegionId | null {
    return this.#route.failover;
  }

  /** The refusal of a write whose large W is known to be out of reach, or null. */
  get quorumRefusal(): Refusal | null {
    return this.#largeW === null ? null : quorumRefusal(this.#deps, this.#asked.storageKey, this.#largeW);
  }

  /** The members to ask, in order. */
  get proposers(): readonly MemberId[] {
    const { request, storageKey } = this.#asked;
    return proposersOf(this.#deps, storageKey, request.change === "none", this.failover);
  }

  /** See `ConditionalEnvelope.carried`. */
  get carried(): Bytes {
    return this.#read?.record ?? EMPTY_BYTES;
  }

  /** See `ConditionalEnvelope.wantsRecord`. */
  get wantsRecord(): boolean {
    return this.#largeW !== null || this.failover !== null || this.#read instanceof GetOperation;
  }

  /** Whether `prepare` may choose another region, after the proposers in `failed` were tried in vain. */
  hasOtherRegion(failed: readonly MemberId[]): boolean {
    if (!this.isDynamic) return false;
    const asked = this.#routeRequest(failed);
    return awaitsReports(this.#deps, asked) || routeOf(this.#deps, asked).failover !== this.failover;
  }

  /** An error text that says why a request without a quorum has not failed over, if there is a reason. */
  whyLocal(failed: readonly MemberId[]): string | undefined {
    return this.isDynamic ? routeOf(this.#deps, this.#routeRequest(failed)).whyLocal : undefined;
  }

  /**
   * Chooses the region, without counting on the members that have `failed` the request, and reads the record
   * to carry. If `failed` is null, the request stays in its region.
   */
  prepare(failed: readonly MemberId[] | null): void {
    const deps = this.#deps;
    const { request, storageKey } = this.#asked;
    const { namespace } = request;
    if (this.isDynamic) this.#prepareDynamic(failed);
    else if (deps.placement.traitsOf(namespace).hasPlainWrites && !deps.placement.decidesHere(namespace))
      new GetOperation(deps, this.#readRequest, storageKey, this, 0).start();
    else this.#asked.onRouted(null);
  }

  #prepareDynamic(failed: readonly MemberId[] | null): void {
    const deps = this.#deps;
    const { storageKey, deadlineMs } = this.#asked;
    const asked = failed === null ? null : this.#routeRequest(failed);
    if (asked !== null && awaitsReports(deps, asked)) {
      if (deps.timers.nowMs() + ROUTE_AGAIN_MS >= deadlineMs)
        this.#asked.onRouted({ code: "TIMEOUT", text: UNREPORTED });
      else void new Delay(deps.timers, ROUTE_AGAIN_MS, () => this.#prepareDynamic(failed));
      return;
    }
    const route = asked === null ? this.#route : routeOf(deps, asked);
    if (route.failover !== null && this.failover === null) deps.counters.failovers++;
    this.#route = route;
    if (route.sources.length === 0) this.#asked.onRouted(null);
    else new RouteGet(deps, this.#readRequest, storageKey, this, 0).readSources(route.sources);
  }

  #routeRequest(failed: readonly MemberId[]): RouteRequest {
    return routeRequestOf(this.#deps, this.#asked.request, this.#asked.storageKey, failed);
  }

  get #readRequest(): GetRequest {
    const { request, deadlineMs } = this.#asked;
    const { namespace, key } = request;
    const timeoutMs = Math.max(1, deadlineMs - this.#deps.timers.nowMs());
    return { namespace, key, r: QUORUM, metadataOnly: false, repair: "none", mayFailOver: true, timeoutMs };
  }

  onGet(_tag: number, result: GetResult): void {
    if (!(result instanceof GetOperation || result instanceof RouteGet)) return;
    const { code, text } = result;
    const isLocal = result instanceof GetOperation;
    this.#read = result;
    // Without a local majority, the request goes without a record: the deciding region can serve it.
    if (isLocal ? code !== "TIMEOUT" : code === "OK") this.#asked.onRouted(null);
    else
      this.#asked.onRouted({ code, text: `${text}${isLocal ? " in this region" : ""}; nothing was written` });
  }

  /** How many local replicas must store the decided record before the client is answered, or null. */
  quorumToStore({ code, record }: ConditionalOutcome): number | null {
    if (record.length === 0) return null;
    // A request without effect waits too, because it may retry a write that only a majority has.
    if (this.#largeW !== null) return code === "OK" || code === "CONDITION" ? this.#largeW : null;
    if (this.failover !== null) return survivorQuorum(this.#deps, this.#asked.storageKey);
    const local = this.#read;
    return local instanceof GetOperation && sameRecord(record, local.record) && !local.isDivergent
      ? null
      : QUORUM;
  }

  /** Stores the record of `outcome` at `w` replicas, and calls `ended` with the answer for the client. */
  store(outcome: ConditionalOutcome, w: number, ended: (answer: ConditionalOutcome) => void): void {
    const deps = this.#deps;
    const { request, storageKey } = this.#asked;
    const { namespace, timeoutMs } = request;
    const nowMs = deps.timers.nowMs();
    let { deadlineMs } = this.#asked;
    if (this.failover !== null) deadlineMs = nowMs + survivorTimeoutMs(deps, storageKey, deadlineMs - nowMs);
    const decided = { namespace, storageKey, record: copyBytes(outcome.record), w, timeoutMs, deadlineMs };
    // The write succeeds even if storing fails, unless its W requires these copies. The deciding region
    // delivers the record here later anyway.
    storeDecided(deps, decided, (stored) =>
      ended(this.#largeW === null ? outcome : outcomeAfter(deps, outcome, stored)),
    );
  }
}
