/**
 * The part of a `PutOperation` for a write with a context, which supersedes exactly the versions that its
 * client has seen. Others stay as siblings. The dot comes from this member's own actor, and the record is
 * built on this member's copy.
 *
 * The record is sent before it is synced here, and must not drop a version that is neither seen nor logged.
 * `PutOperation.prepare` therefore waits until the conflict ledger has what the local copy has dropped.
 */
import type { Bytes } from "../../base/bytes.ts";
import { QUORUM } from "../../algorithms/quorum/needed.ts";
import { HLC_TICKS } from "../../algorithms/version/hlc.ts";
import { mergeRecords } from "../../algorithms/version/reconcile.ts";
import { contextOf, hasLive } from "../../algorithms/version/record.ts";
import { type SeenContext, isPlausible, knowsSeen } from "../../algorithms/version/seen-context.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import { FREES_NOTHING, lacksSpaceFor } from "../operation/disk-space.ts";
import { GetOperation } from "../read/get-operation.ts";
import type { PutRequest } from "../request/request.ts";
import type { ReplicatedWrite } from "./replicated-write.ts";

const UNKNOWN_VERSION =
  "the context token refers to a version of the key that is not on any reachable replica; read the key again";

export class ContextPut {
  /** True while other replicas are being read. The write then loads nothing. */
  isReading = false;
  readonly #deps: CoordinatorDeps;
  readonly #request: PutRequest;
  readonly #seen: SeenContext;
  readonly #write: ReplicatedWrite;
  readonly #onRead: () => void;
  /** The merged record of the last `#readReplicas`, and the number of replicas that it counts for. */
  #remoteRecord: Bytes | null = null;
  #replicasRead = 0;

  /** `seen` is the content of the client's context token. `onRead` is called when the write can try again. */
  constructor(
    deps: CoordinatorDeps,
    request: PutRequest,
    seen: SeenContext,
    write: ReplicatedWrite,
    onRead: () => void,
  ) {
    this.#deps = deps;
    this.#request = request;
    this.#seen = seen;
    this.#write = write;
    this.#onRead = onRead;
  }

  /** The local record `held`, merged with what was read from other replicas. */
  withRemote(held: Bytes | null): Bytes | null {
    return this.#remoteRecord === null ? held : mergeRecords(held, this.#remoteRecord);
  }

  /**
   * Whether the write can be built on `held`. If not, it has been refused, or other replicas are being read,
   * because `held` lacks dots of the context.
   */
  mayBuildOn(held: Bytes | null): boolean {
    const { replicas, w } = this.#write.where;
    const known = contextOf(held);
    const isKnown = knowsSeen(known, this.#seen, this.#purgedBelow());
    const freesNothing = this.#request.kind === "delete" && !hasLive(held, 0);
    if (!isKnown || !isPlausible(known, this.#seen, this.#deps.clock.reading())) this.#readReplicas();
    else if (freesNothing && lacksSpaceFor(this.#deps, replicas, w))
      this.#write.refuse("DISKFULL", FREES_NOTHING);
    else return true;
    return false;
  }

  /** The clock below which a dot that no replica has was deleted and purged. 0 if that is not certain. */
  #purgedBelow(): number {
    const { clock, limits, topology, lastPurgeClock } = this.#deps;
    // An unknown dot may still exist at a replica that was not asked, or in another region.
    if (this.#replicasRead < this.#write.where.replicas.length || topology.regions.length > 1) return 0;
    // Age alone is no proof, because a clock jump makes every write look old. Only a purge removes a dot.
    return Math.min(clock.reading() - limits.recordAgeMsMax * HLC_TICKS, lastPurgeClock());
  }

  /**
   * Looks for the dots that the local copy lacks. The first read asks a majority, so as not to wait for a
   * slow replica. Fewer replicas than that may have a dot, so the next read asks all reachable ones.
   */
  #readReplicas(): void {
    const { storageKey, replicas, extra } = this.#write.where;
    const { reachableReplicas } = this.#write.replication;
    const isFirst = this.#replicasRead === 0;
    if (!isFirst && this.#replicasRead >= reachableReplicas)
      return this.#write.refuse("QUORUM", UNKNOWN_VERSION);
    const { namespace, key } = this.#request;
    const timeoutMs = Math.max(1, this.#write.deadlineMs - this.#deps.timers.nowMs());
    const r = isFirst ? QUORUM : Math.min(reachableReplicas, replicas.length) - extra;
    const request = { namespace, key, r, metadataOnly: false, repair: "none", timeoutMs } as const;
    this.isReading = true;
    new GetOperation(this.#deps, request, storageKey, this, 0).start();
  }

  onGet(_tag: number, read: GetOperation): void {
    this.isReading = false;
    if (read.code !== "OK") return this.#write.refuse(read.code, read.text);
    // Count at least one more replica for each read, so that the search ends.
    this.#replicasRead = Math.max(this.#replicasRead + 1, read.answered.length);
    this.#remoteRecord = read.record;
    this.#onRead();
  }
}
