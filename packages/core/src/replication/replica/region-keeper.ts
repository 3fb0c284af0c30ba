/** Interface by which coordinators queue writes for replication to other regions. */
import type { Bytes } from "../../base/bytes.ts";

/** A write that waits for other regions (`W each_quorum`), and is told when each has received it. */
export interface RegionWaiter {
  /** True once the client has been answered. */
  readonly isOver: boolean;
  /** Called when the write is queued for `region`, which lacks it until `onReachedRegion`. */
  onEnqueued(region: string): void;
  /**
   * Called when the write has reached `region`. `atMajority` means that a majority there has it on disk;
   * otherwise only one replica is known to have it, or its delivery cannot be tracked.
   */
  onReachedRegion(region: string, atMajority: boolean): void;
}

export interface RegionKeeper {
  /**
   * Queues for all other regions the record that this member stores at `storageKey` in this event-loop
   * iteration. The queue entries are durable no later than the next append. Does nothing if there is only one
   * region.
   */
  enqueue(storageKey: Bytes, regionWaiter: RegionWaiter | null): void;
}
