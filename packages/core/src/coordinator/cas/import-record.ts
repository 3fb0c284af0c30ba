/** Stores the result of a conditional write, which another region has decided, at a majority of this region's replicas. */
import type { Bytes } from "../../base/bytes.ts";
import { QUORUM, replicasNeeded } from "../../algorithms/quorum/needed.ts";
import { isRecord, latestClock } from "../../algorithms/version/record.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import type { ConditionalRequest } from "../request/conditional.ts";
import { ReplicatedWrite, type WriteDetails } from "../write/replicated-write.ts";

/**
 * Calls `ended` exactly once, even if no majority stored the record: the write is decided regardless, and the deciding
 * region will deliver it here later. Retains `record`. `deadlineMs` is on the monotonic clock of `Timers`.
 */
export function importRecord(
  deps: CoordinatorDeps,
  { namespace, timeoutMs }: ConditionalRequest,
  storageKey: Bytes,
  record: Bytes,
  deadlineMs: number,
  ended: () => void,
): void {
  const { members: replicas, extra } = deps.placement.electorateOfRecordKey(storageKey);
  if (replicas.length === 0 || !isRecord(record) || !deps.clock.observe(latestClock(record))) {
    ended();
    return;
  }
  const w = replicasNeeded(QUORUM, replicas.length, extra);
  const place = { storageKey, replicas, fallbacks: [], w, extra, epoch: deps.topology.epoch };
  const settings = { namespace, w: QUORUM, durability: "fsync", timeoutMs } as const;
  const write = new RecordImport(deps, settings, place, deadlineMs, { onWriteEnd: ended });
  write.imported = record;
  write.start();
}

class RecordImport extends ReplicatedWrite {
  imported: Bytes | null = null;
  protected override isEnqueued = true;

  protected override prepare(): void {
    if (this.imported !== null) this.send(this.imported, false);
  }

  protected override onReached(): void {
    this.finish("OK", "");
  }

  protected override detailsOf(): WriteDetails {
    return { existed: false, written: null };
  }
}
