/** The condition for answering the second question of a round. It keeps an old copy from ever being the last one (ADR 46). */
import type { SyncLog } from "../antientropy/sync-log.ts";
import type { SyncScheduler } from "../antientropy/sync-scheduler.ts";
import type { Timers } from "../control/timers.ts";
import type { Hints } from "../hints/hints.ts";
import type { RegionBacklog } from "../hints/region-backlog.ts";

export interface RepairProofParts {
  readonly timers: Timers;
  readonly log: SyncLog;
  readonly sync: Pick<SyncScheduler, "hurry">;
  readonly hints: Pick<Hints, "status">;
  readonly regions: Pick<RegionBacklog, "status">;
}

/** Whether everything that this member held `ms` ago has reached the other replicas, in this region and in the others. */
export function isRepairedWithin(
  { timers, log, sync, hints, regions }: RepairProofParts,
  ms: number,
): boolean {
  if ([...log.unverifiedSince(timers.nowMs() - ms).values()].some((peers) => peers.length > 0)) {
    sync.hurry();
    return false;
  }
  const undelivered = [...hints.status().filter(({ copies }) => copies > 0), ...regions.status()];
  return undelivered.every(({ oldestMs }) => oldestMs < ms);
}
