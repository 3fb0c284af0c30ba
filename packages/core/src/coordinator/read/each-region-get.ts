/** Reads a majority in each region that has the namespace, and so sees writes acknowledged in any. */
import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import type { Epoch, RegionId } from "../../model/topology.ts";
import type { Version } from "../../algorithms/version/dot.ts";
import { mergeRecords } from "../../algorithms/version/reconcile.ts";
import { namesOfRegions } from "../../algorithms/ring/regions.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import type { GetHandler, GetRequest, GetResult } from "../request/request.ts";
import { GetOperation } from "./get-operation.ts";
import { liveVersionOf, readToken, shownVersions } from "./read-answer.ts";

export class EachRegionGet implements GetHandler, GetResult {
  code: OutcomeCode = "OK";
  text = "";
  isUndecodable = false;
  r = 0;
  nowMs = 0;
  readonly answered: MemberId[] = [];
  readonly epoch: Epoch;
  readonly #deps: CoordinatorDeps;
  readonly #request: GetRequest;
  readonly #storageKey: Bytes;
  readonly #handler: GetHandler;
  readonly #tag: number;
  readonly #lww: boolean;
  #record: Bytes | null = null;
  /** The number of reads in flight. */
  #left = 0;

  constructor(
    deps: CoordinatorDeps,
    request: GetRequest,
    storageKey: Bytes,
    handler: GetHandler,
    tag: number,
  ) {
    this.#deps = deps;
    // The records of different regions may be siblings, whose join needs their values.
    const isMerge = deps.placement.traitsOf(request.namespace).conflicts === "joined";
    this.#request = isMerge ? { ...request, metadataOnly: false } : request;
    this.#storageKey = storageKey;
    this.#handler = handler;
    this.#tag = tag;
    this.epoch = deps.topology.epoch;
    this.#lww = deps.placement.isLww(request.namespace);
  }

  start(): void {
    const { topology, placement } = this.#deps;
    const own = topology.regions.filter(({ id }) => placement.isIn(id, this.#request.namespace));
    this.#left = own.length;
    for (const { id } of own) {
      const where = id === topology.region ? null : id;
      new GetOperation(this.#deps, this.#request, this.#storageKey, this, id, where).start();
    }
  }

  newestLive(): Version | null {
    return liveVersionOf(this.#record, this.#lww, this.nowMs);
  }

  versions(): Version[] {
    return shownVersions(this.#record, this.#lww, this.nowMs);
  }

  token(): string {
    const { namespace, key } = this.#request;
    const scope = { cluster: this.#deps.clusterHash, namespace };
    return readToken(this.#record, this.#lww, scope, key, this.nowMs);
  }

  /** Merges the result of one region's read, and answers when all regions are done. */
  onGet(region: RegionId, result: GetResult): void {
    assert(this.#left > 0, "each region's read answers once");
    if (result instanceof GetOperation) this.#record = mergeRecords(this.#record, result.record);
    this.answered.push(...result.answered);
    this.r += result.r;
    this.nowMs = Math.max(this.nowMs, result.nowMs);
    if (result.code !== "OK") this.#fail(region, result);
    if (--this.#left === 0) this.#handler.onGet(this.#tag, this);
  }

  #fail(region: RegionId, { code, text, isUndecodable = false }: GetResult): void {
    if (this.code !== "OK") return;
    this.isUndecodable = isUndecodable;
    this.code = code;
    this.text = `${namesOfRegions(this.#deps.topology, [region]).join()}: ${text}`;
  }
}
