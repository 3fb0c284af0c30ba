/**
 * EXPIRE, PERSIST and GETEX without Paxos, used for plain keys in several regions, or if the client has
 * chosen a W (design/conditional-writes.md#ttl-updates). Reads a majority, gives the live values a new
 * expiry, and replicates the record. No dot is issued, so a TTL update creates no sibling and undoes no
 * delete. A concurrent INCR keeps the new expiry, and a concurrent SET replaces it
 * (`algorithms/version/ttl.ts`).
 */
import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { QUORUM, replicasNeeded } from "../../algorithms/quorum/needed.ts";
import type { TimestampWaiter } from "../../replication/replica/timestamp-issuer.ts";
import { type Version, typeOf } from "../../algorithms/version/dot.ts";
import { isGlobalKey } from "../../algorithms/version/global-keys.ts";
import { isLiveVersion, latestClock, versionsOf } from "../../algorithms/version/record.ts";
import { updateTtl } from "../../algorithms/version/ttl.ts";
import { type CoordinatorDeps, exceedsMajority } from "../operation/coordination.ts";
import { GetOperation } from "../read/get-operation.ts";
import type { PutRequest } from "../request/request.ts";
import {
  POLICY_CHANGED,
  type PlacedWrite,
  type RecordBuilder,
  ReplicatedWrite,
  type WriteDetails,
} from "./replicated-write.ts";
import { excludesPlainWrites } from "../../algorithms/version/record-layout.ts";

export class TtlUpdate implements RecordBuilder, TimestampWaiter {
  readonly isPlain = true;
  readonly #deps: CoordinatorDeps;
  readonly #request: PutRequest;
  readonly #write: ReplicatedWrite;
  /** The live version that the read found before the change, or null if there was none. */
  #before: Version | null = null;
  #isUpdated = false;

  constructor(deps: CoordinatorDeps, placed: PlacedWrite & { readonly request: PutRequest }) {
    this.#deps = deps;
    this.#request = placed.request;
    this.#write = new ReplicatedWrite(deps, placed, this);
  }

  start(): void {
    assert(this.#request.kind === "expire", "only a change of the expiry is written without a dot");
    this.#write.start();
  }

  prepare(): void {
    if (!this.#write.isBuilding()) return;
    const { namespace, key } = this.#request;
    const { storageKey, replicas, w, extra } = this.#write.where;
    // If W is below a majority, read only W replicas, so that the client can still write on the minority side
    // of a network partition.
    const r = w < replicasNeeded(QUORUM, replicas.length, extra) ? w - extra : QUORUM;
    const timeoutMs = Math.max(1, this.#write.deadlineMs - this.#deps.timers.nowMs());
    const request = { namespace, key, r, metadataOnly: false, repair: "none", timeoutMs } as const;
    new GetOperation(this.#deps, request, storageKey, this, this.#write.attempt).start();
  }

  onCeilingRaised(): void {
    this.prepare();
  }

  onGet(attempt: number, result: GetOperation): void {
    if (!this.#write.isBuilding(attempt)) return;
    if (result.code !== "OK") this.#write.refuse(result.code, result.text);
    else if (this.#write.isOverdue) this.#write.onTimer();
    else if (result.record === null) this.#write.finish("OK", "");
    else if (excludesPlainWrites(result.record)) this.#write.refuse("EPOCH", POLICY_CHANGED);
    else if (this.#deps.placement.hasGlobalKeys(this.#request.namespace) && isGlobalKey(result.record))
      this.#write.leaveToPaxos();
    else this.#onFound(result, result.record);
  }

  #onFound(read: GetOperation, record: Bytes): void {
    const { clock, issuer, self } = this.#deps;
    const { expiryMs, type } = this.#request;
    this.#before = read.newestLive();
    if (type !== undefined && this.#before !== null && typeOf(this.#before) !== type) {
      this.#write.refuse("WRONGTYPE", "");
      return;
    }
    const differs = (version: Version): boolean =>
      isLiveVersion(version, read.nowMs) && version.expiryMs !== expiryMs;
    if (this.#before === null || !versionsOf(record).some(differs)) {
      // The expiry needs no change, but the reply depends on this record. If replicas differ, replicate it
      // first so that the next reader sees it too. A larger quorum includes members that were not read, and
      // they may differ.
      if (read.isDivergent || exceedsMajority(this.#deps, this.#write.where.storageKey, this.#request.w))
        this.#write.send(record);
      else this.#write.finish("OK", "");
      return;
    }
    const floor = latestClock(record);
    const issued = clock.tooFarAhead(floor) ? null : issuer.issue(floor);
    if (issued === null) this.#write.refuse("CLOCK", "");
    else if (issued === 0) issuer.wait(this);
    else {
      assert(issued > floor, "a TTL update is ordered after every version that it has read");
      this.#isUpdated = true;
      this.#write.send(updateTtl(record, read.nowMs, expiryMs, { clock: issued, member: self }));
    }
  }

  /**
   * Fails with `UNKNOWN` if the old expiry has passed by now: a lock may have been given to another client.
   * Acknowledgments carry their senders' expiry clocks, so this member's clock is at least as late as theirs.
   */
  onReached(): void {
    const before = this.#before;
    if (this.#isUpdated && before !== null && !isLiveVersion(before, this.#deps.clock.nowMs()))
      this.#write.refuse(
        "UNKNOWN",
        "the key expired while its TTL was being updated, and another client may have written it since",
      );
    else this.#write.finish("OK", "");
  }

  detailsOf(): WriteDetails {
    const before = this.#before;
    const existed = before !== null && (this.#request.expiryMs !== 0 || before.expiryMs !== 0);
    return { existed, value: before?.value ?? null, written: null };
  }
}
