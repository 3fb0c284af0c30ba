/** Lets concurrent reads of one key with the same options share a quorum round. */
import type { Bytes } from "../../base/bytes.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import { SharedRound, type Shareable, SharedRounds } from "../operation/shared-rounds.ts";
import type { GetHandler, GetRequest, GetResult } from "../request/request.ts";
import { GetOperation } from "./get-operation.ts";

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
    return a.r === b.r && a.metadataOnly === b.metadataOnly && a.repair === b.repair;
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
    new GetOperation(
      this.#deps,
      this.hasWaited ? this.#shared(request) : request,
      storageKey,
      this,
      0,
    ).start();
  }

  /** Copies the request, because a frontend may reuse it while the round's other readers still need it. */
  #shared(request: GetRequest): GetRequest {
    return { ...request, timeoutMs: Math.max(1, this.deadlineMs - this.#deps.timers.nowMs()) };
  }

  onGet(_tag: number, result: GetResult): void {
    this.end();
    this.#deps.counters.sharedReads += this.asked.length - 1;
    for (const { handler, tag } of this.asked) handler.onGet(tag, result);
  }
}
