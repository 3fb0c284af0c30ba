/** Lets concurrent reads of one key with the same options share a quorum round. */
import type { Bytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import { slotOfRecordKey } from "../../storage/keyspace.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import { failoverRegion, quorumAllowsFailover, mayFailOver } from "../operation/failover.ts";
import { SharedRound, type Shareable, SharedRounds } from "../operation/shared-rounds.ts";
import type { GetHandler, GetRequest, GetResult } from "../request/request.ts";
import { GetOperation } from "./get-operation.ts";
import { FailoverGet } from "./regions-get.ts";

export class SharedReads extends SharedRounds<Read> {
  readonly #deps: CoordinatorDeps;

  constructor(deps: CoordinatorDeps) {
    super(deps.timers, false);
    this.#deps = deps;
  }

  get(request: GetRequest, storageKey: Bytes, handler: GetHandler, tag: number): void {
    const deadlineMs = this.#deps.timers.nowMs() + request.timeoutMs;
    this.begin({ storageKey, deadlineMs, request, handler, tag });
  }

  protected override newRound(asked: readonly [Read, ...Read[]]): SharedRound<Read> {
    return new ReadRound(this, asked, this.#deps);
  }

  protected override areAlike({ request: a }: Read, { request: b }: Read): boolean {
    return (
      a.r === b.r &&
      a.metadataOnly === b.metadataOnly &&
      a.repair === b.repair &&
      a.mayFailOver === b.mayFailOver
    );
  }
}

interface Read extends Shareable {
  readonly request: GetRequest;
  readonly handler: GetHandler;
  readonly tag: number;
}

class ReadRound extends SharedRound<Read> implements GetHandler {
  readonly #deps: CoordinatorDeps;

  constructor(rounds: SharedReads, asked: readonly [Read, ...Read[]], deps: CoordinatorDeps) {
    super(rounds, asked);
    this.#deps = deps;
  }

  override begin(): void {
    const [{ request, storageKey }] = this.asked;
    if (this.#failsOver([])) return;
    new GetOperation(
      this.#deps,
      this.hasWaited ? this.#shared(request) : request,
      storageKey,
      this,
      0,
    ).start();
  }

  /** Starts the read in another region if it may run there, and this one has too few replicas besides the `failed` ones. */
  #failsOver(failed: readonly MemberId[]): boolean {
    const deps = this.#deps;
    const [{ request, storageKey }] = this.asked;
    if (!mayFailOver(deps, request) || !quorumAllowsFailover(deps, storageKey, request.r)) return false;
    const region = failoverRegion(deps, request.namespace, slotOfRecordKey(storageKey), failed, request.r);
    if (region !== null) new FailoverGet(deps, this.#shared(request), storageKey, this, 0).start(region);
    return region !== null;
  }

  /**
   * Copies the request for a shared round. A frontend may reuse its request object once it is answered, while the other
   * readers still need it.
   */
  #shared(request: GetRequest): GetRequest {
    return { ...request, timeoutMs: Math.max(1, this.deadlineMs - this.#deps.timers.nowMs()) };
  }

  onGet(_tag: number, result: GetResult): void {
    const isLocalFailure = result.code === "QUORUM" && result instanceof GetOperation;
    if (isLocalFailure && this.#failsOver(this.#deps.placement.replicasOfRecordKey(this.asked[0].storageKey)))
      return;
    this.end();
    this.#deps.counters.sharedReads += this.asked.length - 1;
    for (const { handler, tag } of this.asked) handler.onGet(tag, result);
  }
}
