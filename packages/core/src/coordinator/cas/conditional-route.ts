/**
 * The route of a conditional write or serial read: which region decides it, which record it carries there,
 * and where its result is stored before the client is answered.
 *
 * | The request is decided                | It carries the record of  | Its result is also stored at |
 * | ------------------------------------- | ------------------------- | ---------------------------- |
 * | in this region alone                  | -                         | the replicas of a large W    |
 * | in another region, or in several      | a majority of this region | a majority of this region    |
 *
 * That way a client sees its plain and its conditional writes in order, in every region. A namespace without
 * plain writes needs neither step. A large W is one above a majority.
 */
import { type Bytes, EMPTY_BYTES, copyBytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import { PROTOCOL_OFFERS } from "../../model/protocol.ts";
import { QUORUM } from "../../algorithms/quorum/needed.ts";
import { regionOf } from "../../algorithms/ring/regions.ts";
import { sameRecord } from "../../algorithms/version/reconcile.ts";
import type { ConditionalOutcome } from "../../wire/conditional.ts";
import { type CoordinatorDeps, exceedsMajority } from "../operation/coordination.ts";
import { fullDisksLast } from "../operation/disk-space.ts";
import { quorumRefusal } from "../operation/quorum-refusal.ts";
import type { Refusal } from "../operation/request-checks.ts";
import { GetOperation } from "../read/get-operation.ts";
import type { ConditionalRequest } from "../request/conditional.ts";
import type { GetResult } from "../request/request.ts";
import type { ConditionalEndHandler } from "./conditional-job.ts";
import { outcomeAfter, storeDecided } from "./decided-record.ts";

export interface RoutedRequest {
  readonly request: ConditionalRequest;
  readonly storageKey: Bytes;
  /** Deadline, on the monotonic clock of `Timers`. */
  readonly deadlineMs: number;
  /** Called when `prepare` has ended: with null if the request can be sent. */
  onRouted(refusal: Refusal | null): void;
}

export class ConditionalRoute {
  readonly #deps: CoordinatorDeps;
  readonly #asked: RoutedRequest;
  /** The write quorum if it is larger than a majority, otherwise null. */
  readonly #largeW: number | null;
  /** The read that found the record which the request carries to its proposer. Null if it carries none. */
  #read: GetOperation | null = null;

  constructor(deps: CoordinatorDeps, asked: RoutedRequest) {
    const { request, storageKey } = asked;
    const { w = QUORUM, change } = request;
    this.#deps = deps;
    this.#asked = asked;
    this.#largeW = change !== "none" && exceedsMajority(deps, storageKey, w) ? w : null;
  }

  /** The refusal of a write whose large W is known to be out of reach, or null. */
  get quorumRefusal(): Refusal | null {
    return this.#largeW === null ? null : quorumRefusal(this.#deps, this.#asked.storageKey, this.#largeW);
  }

  /** The members to ask, in order. */
  get proposers(): readonly MemberId[] {
    return fullDisksLast(this.#deps, this.#deps.placement.decidersOfRecordKey(this.#asked.storageKey));
  }

  /**
   * The proposers of this region to which the request can be offered before it travels to the first region
   * (design/regions.md#two-round-trips). Empty in the first region, in one that does not decide, and behind
   * an unsteady uplink.
   */
  get nearProposers(): readonly MemberId[] {
    const { self, placement, peers, routing } = this.#deps;
    const { request, storageKey } = this.#asked;
    if (!placement.spansRegions(request.namespace)) return [];
    const replicas = placement.replicasOfRecordKey(storageKey);
    if (replicas.includes(placement.decidersOfRecordKey(storageKey)[0] ?? 0)) return [];
    const reachable = this.proposers.filter((member) => member === self || peers.reachable(member));
    return routing
      .leastImpaired(reachable)
      .filter((member) => replicas.includes(member) && this.takesOffers(member));
  }

  /**
   * Behind an unsteady uplink: the proposers of the healthy regions, whose own clients use the first of them.
   * Otherwise empty. Each falls silent now and then, so all are included as long as one can be reached.
   */
  get distantProposers(): readonly MemberId[] {
    const { self, topology, placement, peers, routing } = this.#deps;
    if (routing.impairment === 0 || !placement.spansRegions(this.#asked.request.namespace)) return [];
    const best = routing.leastImpaired(
      this.proposers.filter((id) => id === self || peers.reachable(id) || peers.unsteady.includes(id)),
    );
    // This region's members may be no more impaired than the others, but cannot decide without them.
    const isWayOut = (id: MemberId): boolean =>
      peers.reachable(id) && regionOf(topology, id) !== topology.region;
    return peers.unsteady.includes(best[0] ?? 0) && best.some(isWayOut) ? best : [];
  }

  takesOffers(member: MemberId): boolean {
    return member === this.#deps.self || this.#deps.peers.protocolOf(member) >= PROTOCOL_OFFERS;
  }

  /** See `ConditionalEnvelope.carried`. */
  get carried(): Bytes {
    return this.#read?.record ?? EMPTY_BYTES;
  }

  /** See `ConditionalEnvelope.wantsRecord`. */
  get wantsRecord(): boolean {
    return this.#largeW !== null || this.#read !== null;
  }

  /** Reads the record to carry, if the request may be decided without this region. */
  prepare(): void {
    const deps = this.#deps;
    const { request, storageKey, deadlineMs } = this.#asked;
    const { namespace, key } = request;
    const { placement } = deps;
    const isLocal = placement.decidesHere(namespace) && !placement.spansRegions(namespace);
    if (isLocal || !placement.traitsOf(namespace).hasPlainWrites) return this.#asked.onRouted(null);
    const timeoutMs = Math.max(1, deadlineMs - deps.timers.nowMs());
    const read = { namespace, key, r: QUORUM, metadataOnly: false, repair: "none", timeoutMs } as const;
    new GetOperation(deps, read, storageKey, this, 0).start();
  }

  onGet(_tag: number, result: GetResult): void {
    if (!(result instanceof GetOperation)) return;
    const { code, text } = result;
    this.#read = result;
    // Without a local majority, the request goes without a record: the deciding region can serve it.
    if (code !== "TIMEOUT") this.#asked.onRouted(null);
    else this.#asked.onRouted({ code, text: `${text} in this region; nothing was written` });
  }

  /** How many local replicas must store the decided record before the client is answered, or null. */
  quorumToStore({ code, record }: ConditionalOutcome): number | null {
    if (record.length === 0) return null;
    // A request without effect waits too, because it may retry a write that only a majority has.
    if (this.#largeW !== null) return code === "OK" || code === "CONDITION" ? this.#largeW : null;
    const local = this.#read;
    return local !== null && sameRecord(record, local.record) && !local.isDivergent ? null : QUORUM;
  }

  /** Stores the record of `outcome` at `w` replicas, and then gives `handler` the answer. */
  store(outcome: ConditionalOutcome, w: number, proposer: MemberId, handler: ConditionalEndHandler): void {
    const deps = this.#deps;
    const { request, storageKey, deadlineMs } = this.#asked;
    const { namespace, timeoutMs } = request;
    const decided = { namespace, storageKey, record: copyBytes(outcome.record), w, timeoutMs, deadlineMs };
    const { onStoredInRegion } = handler;
    if (this.#largeW !== null && onStoredInRegion !== undefined)
      storeDecided(deps, { ...decided, w: QUORUM }, onStoredInRegion);
    // The write succeeds even if storing fails, unless its W requires these copies. The deciding region
    // delivers the record here later anyway.
    storeDecided(deps, decided, (stored) =>
      handler.onConditionalEnd(
        this.#largeW === null ? outcome : outcomeAfter(deps, outcome, stored),
        proposer,
      ),
    );
  }
}
