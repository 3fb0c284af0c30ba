/** Chooses how many partitions a member copies at once, by the last batch. */
import type { Limits } from "../../model/limits.ts";
import type { MemberId } from "../../model/member.ts";
import type { PreferenceList } from "../../model/topology.ts";

/** Target duration of a batch. Each costs a few epochs, but a pause takes effect only when it ends. */
const BATCH_SECONDS = 30;
/** A batch also lasts this many intervals between epochs, so that little time is spent waiting for one. */
const BATCH_INTERVALS = 20;

export class BatchSize {
  readonly #bytesPerSecondMin: number;
  readonly #partitionBytes: () => number;
  /** The batch that each member is copying. */
  readonly #batches = new Map<MemberId, { readonly beganMs: number; readonly partitions: Set<number> }>();
  #bytesPerSecond = 0;

  /** `partitionBytes` returns the average size of a partition. */
  constructor(limits: Limits, partitionBytes: () => number) {
    this.#bytesPerSecondMin = Math.min(limits.minRecoveryBytesPerSec, limits.maxBackgroundBytesPerSec);
    this.#partitionBytes = partitionBytes;
  }

  /** The number of partitions in the next batch; at least 1. `intervalMs` is that of `EpochRate`. */
  partitions(intervalMs: number): number {
    const seconds = Math.max(BATCH_SECONDS, (BATCH_INTERVALS * intervalMs) / 1_000);
    const bytes = seconds * Math.max(this.#bytesPerSecondMin, this.#bytesPerSecond);
    return Math.max(1, Math.floor(bytes / Math.max(1, this.#partitionBytes())));
  }

  /** Notes the batches that begin or end with these lists. `nowMs` is monotonic. */
  observe(lists: readonly PreferenceList[], nowMs: number): void {
    const busy = new Set<MemberId>();
    for (const [partition, { move }] of lists.entries()) {
      if (move === undefined || move.stage === "draining") continue;
      busy.add(move.member);
      if (move.stage !== "copying") continue;
      const batch = this.#batches.get(move.member) ?? { beganMs: nowMs, partitions: new Set<number>() };
      this.#batches.set(move.member, batch);
      batch.partitions.add(partition);
    }
    let slowest = Infinity;
    for (const [member, { beganMs, partitions }] of this.#batches) {
      if (busy.has(member)) continue;
      this.#batches.delete(member);
      // A canceled move says nothing about the speed.
      const arrived = [...partitions].filter((each) => lists[each]?.replicas.includes(member) === true);
      if (arrived.length > 0) slowest = Math.min(slowest, (1_000 * arrived.length) / (nowMs - beganMs));
    }
    if (slowest < Infinity) this.#bytesPerSecond = slowest * this.#partitionBytes();
  }
}
