/**
 * Limits a planner's epochs, because each one pauses all members.
 *
 * A member pauses while it adopts a topology, for about 3 µs per partition, or 46 ms with 16,384. A larger
 * cluster also has more moving members, whose batches end at different times, so the time spent in pauses
 * would grow with the square of its size. The planner therefore allows itself one epoch per *interval* on
 * average.
 *
 * - The end of the `joint` stage does not wait for the rate, because that stage tolerates fewer failures.
 * - A batch lasts at least 20 intervals. A member waits about one and a half intervals after each batch, so
 *   shorter ones would waste much of its time.
 * - Each region with moves gets an equal share of the rate. With a common limit, the region nearest to the
 *   voters could take all of it. An operator's commands are not limited.
 */
import type { Topology } from "../../model/topology.ts";
import { fromAll } from "../../algorithms/ring/regions.ts";

/**
 * The time between epochs for each partition and each member in the topology. A member pauses for about 3 µs
 * for each of them when it adopts a topology, so this leaves a margin below 0.1% of its time.
 */
const INTERVAL_MS_PER_ENTRY = 5;

/** A topology with the default partitions and a few dozen members takes 1 ms to adopt, and needs no limit. */
const UNLIMITED_ENTRIES_MAX = 300;

/** How much unused time is saved up, so that a short change does not have to wait. */
const SAVED_MS_MAX = 300_000;

/** A token bucket that may go into debt, because some epochs must not wait. All times are monotonic. */
export class EpochRate {
  /** The average time between two epochs of this region's planner. */
  intervalMs = 0;
  /** When the epochs so far are paid for. */
  paidMs = -Infinity;

  /** Every member adopts the epochs of all regions, so the regions with moves share the rate. */
  onTopology(topology: Topology): void {
    const regions = fromAll(topology).map(({ preferenceLists }) => preferenceLists);
    const entries = regions.reduce((sum, lists) => sum + lists.length, topology.members.length);
    const moving = regions.filter((lists) => lists.some(({ move }) => move !== undefined));
    const intervalMs = INTERVAL_MS_PER_ENTRY * entries * Math.max(1, moving.length);
    this.intervalMs = entries > UNLIMITED_ENTRIES_MAX ? intervalMs : 0;
  }

  charge(nowMs: number): void {
    this.paidMs = Math.max(this.paidMs, nowMs - SAVED_MS_MAX) + this.intervalMs;
  }
}
