/** Reads that merge several regions' records: `R each_quorum`, and `merge` keys around a failover. */
import type { Bytes } from "../../base/bytes.ts";
import type { OutcomeCode } from "../../base/outcome.ts";
import type { MemberId } from "../../model/member.ts";
import type { Epoch, RegionId } from "../../model/topology.ts";
import { QUORUM } from "../../algorithms/quorum/needed.ts";
import type { Version } from "../../algorithms/version/dot.ts";
import { mergeRecords } from "../../algorithms/version/reconcile.ts";
import { namesOfRegions } from "../../algorithms/ring/regions.ts";
import { slotOfRecordKey } from "../../storage/keyspace.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import { type Route, reachesMajorityIn, survivorQuorum, survivorTimeoutMs } from "../operation/failover.ts";
import type { Refusal } from "../operation/request-checks.ts";
import type { GetHandler, GetRequest, GetResult } from "../request/request.ts";
import { GetOperation } from "./get-operation.ts";
import { liveVersionOf, readToken, shownVersions } from "./read-answer.ts";

abstract class RegionsGet implements GetHandler, GetResult {
  code: OutcomeCode = "OK";
  text = "";
  isUndecodable = false;
  r = 0;
  nowMs = 0;
  readonly answered: MemberId[] = [];
  readonly epoch: Epoch;
  protected readonly deps: CoordinatorDeps;
  protected readonly request: GetRequest;
  protected readonly storageKey: Bytes;
  protected readonly handler: GetHandler;
  protected readonly tag: number;
  /** The number of reads in flight. */
  protected left = 0;
  readonly #lww: boolean;
  #record: Bytes | null = null;

  constructor(
    deps: CoordinatorDeps,
    request: GetRequest,
    storageKey: Bytes,
    handler: GetHandler,
    tag: number,
  ) {
    this.deps = deps;
    this.request = request;
    this.storageKey = storageKey;
    this.handler = handler;
    this.tag = tag;
    this.epoch = deps.topology.epoch;
    this.#lww = deps.placement.isLww(request.namespace);
  }

  /** Receives the result of a `read`. */
  abstract onGet(region: RegionId, result: GetResult): void;

  /** See `GetOperation.record`. */
  get record(): Bytes | null {
    return this.#record;
  }

  newestLive(): Version | null {
    return liveVersionOf(this.#record, this.#lww, this.nowMs);
  }

  versions(): Version[] {
    return shownVersions(this.#record, this.#lww, this.nowMs);
  }

  token(): string {
    const { namespace, key } = this.request;
    const scope = { cluster: this.deps.clusterHash, namespace };
    return readToken(this.#record, this.#lww, scope, key, this.nowMs);
  }

  protected read(region: RegionId, request: GetRequest): void {
    const { deps } = this;
    // The records of different regions may be siblings, whose join needs their values.
    const isMerge = deps.placement.traitsOf(request.namespace).conflicts === "joined";
    const asked = isMerge ? { ...request, metadataOnly: false } : request;
    new GetOperation(
      deps,
      asked,
      this.storageKey,
      this,
      region,
      region === deps.topology.region ? null : region,
    ).start();
  }

  protected add(result: GetResult): void {
    if (result instanceof GetOperation) this.#record = mergeRecords(this.#record, result.record);
    this.answered.push(...result.answered);
    this.nowMs = Math.max(this.nowMs, result.nowMs);
  }

  protected fail(region: RegionId, { code, text, isUndecodable = false }: GetResult): void {
    if (this.code !== "OK") return;
    this.isUndecodable = isUndecodable;
    this.code = code;
    this.text = `${namesOfRegions(this.deps.topology, [region]).join()}: ${text}`;
  }
}

/** Reads a majority in each region that has the namespace, and so sees writes acknowledged in any. */
export class EachRegionGet extends RegionsGet {
  start(): void {
    const { topology, placement } = this.deps;
    const own = topology.regions.filter(({ id }) => placement.isIn(id, this.request.namespace));
    this.left = own.length;
    for (const { id } of own) this.read(id, this.request);
  }

  override onGet(region: RegionId, result: GetResult): void {
    this.add(result);
    this.r += result.r;
    if (result.code !== "OK") this.fail(region, result);
    if (--this.left === 0) this.handler.onGet(this.tag, this);
  }
}

/** Reads a `merge` key along its `Route` (design/regions.md#failover). */
export class RouteGet extends RegionsGet {
  servedBy: string | undefined;
  /** The region that serves the read, or null if only the sources are read. */
  #serving: RegionId | null = null;

  /** Reads the region that serves the key, and the sources. */
  start({ failover, sources }: Route): void {
    const { topology } = this.deps;
    this.#serving = failover ?? topology.region;
    if (failover !== null) this.servedBy = namesOfRegions(topology, [failover])[0];
    this.left++;
    this.readSources(sources);
    this.read(this.#serving, this.request);
  }

  /** Reads only the sources, for a write that carries their records to its proposer. */
  readSources(sources: readonly RegionId[]): void {
    const { deps } = this;
    const request = { ...this.request, r: QUORUM, repair: "none" } as const;
    this.left += sources.length;
    for (const region of sources) {
      const r = survivorQuorum(deps, this.storageKey) ?? QUORUM;
      const timeoutMs = survivorTimeoutMs(deps, this.storageKey, request.timeoutMs);
      const isHere = region === deps.topology.region;
      // The read of all surviving replicas is likely to fail if one is unsteady. Also read a single one, so
      // that their writes are not missed entirely.
      if (isHere && deps.peers.unsteady.length > 0) {
        this.left++;
        this.read(region, { ...request, r: 1, timeoutMs, mayFailOver: false });
      }
      this.read(region, isHere ? { ...request, r, timeoutMs, mayFailOver: false } : request);
    }
  }

  /** Ends the read before it has begun. */
  refuse({ code, text }: Refusal): void {
    this.code = code;
    this.text = text;
    this.handler.onGet(this.tag, this);
  }

  override onGet(region: RegionId, result: GetResult): void {
    if (result.code === "OK") this.add(result);
    else if (this.#isRequired(region)) this.fail(region, result);
    if (region === this.#serving) this.r = result.r;
    if (--this.left === 0) this.handler.onGet(this.tag, this);
  }

  /**
   * Whether the request fails if the read of `region` does. It can do without the surviving local replicas,
   * and without a source that has become unreachable.
   */
  #isRequired(region: RegionId): boolean {
    const { deps, request, storageKey } = this;
    if (region === this.#serving) return true;
    if (region === deps.topology.region) return false;
    return reachesMajorityIn(deps, region, request.namespace, slotOfRecordKey(storageKey));
  }
}
