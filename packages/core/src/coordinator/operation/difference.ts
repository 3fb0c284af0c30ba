/**
 * Tells a lasting difference from writes still on their way.
 *
 * `kvorum verify` and `kvorum explain` ask the replicas of every region that stores the namespace, including
 * a witness and a region that is being added or removed. A verdict on one region would miss the differences
 * that matter most. The member that compares must be in one of those regions, because of data residency.
 *
 * Under load, the replicas of a busy key differ at every moment, so a second comparison proves nothing. The
 * member instead remembers the records that it saw first, and asks again until every replica includes them.
 */
import type { Bytes } from "../../base/bytes.ts";
import { HLC_TICKS } from "../../algorithms/version/hlc.ts";
import { sameRecord, supersedes } from "../../algorithms/version/reconcile.ts";
import { latestClock } from "../../algorithms/version/record.ts";
import type { CoordinatorDeps } from "./coordination.ts";

/** Delay before replicas that differed are compared again. */
export const AGAIN_MS = 100;
/** A write may take this long to reach the other regions. `kvorum status` warns of a longer delay. */
const REGION_LAG_MS_MAX = 5_000;

/** The records of one key at the time when its replicas were first found to differ. */
export class Difference {
  /** When all replicas should have these records, on the monotonic clock of `Timers`. */
  readonly dueMs: number;
  readonly #records: readonly Bytes[];

  /** `records` may be metadata-only, and are retained. Null stands for a replica without an intact record. */
  constructor({ topology, clock, timers }: CoordinatorDeps, records: readonly (Bytes | null)[]) {
    this.#records = records.filter((record) => record !== null);
    const ageMs = Math.max(0, clock.reading() - Math.max(0, ...records.map(latestClock))) / HLC_TICKS;
    this.dueMs = timers.nowMs() + (topology.regions.length > 1 ? REGION_LAG_MS_MAX - ageMs : 0);
  }

  /** Whether the difference was only lag: the current `records` differ only by later writes. */
  wasLag(records: readonly (Bytes | null)[]): boolean {
    return (
      records.every((now) => now !== null && this.#records.every((then) => supersedes(now, then))) &&
      records.some((now) => !this.#records.some((then) => sameRecord(now, then)))
    );
  }
}
