/**
 * Keeps background copies out of the *headroom*: the free disk space just above the reserve, which is left
 * for clients' writes (design/storage.md#headroom). The headroom is as large as the reserve.
 *
 * The receiver enforces this for every way in which a copy arrives (`admission.ts`): exchanges, streams,
 * Paxos state, hints, another region's backlog, and the writes that it gets as a learner while it copies.
 * Senders already retry what is rejected, so a pause needs no state. A read repair looks like a write, so its
 * sender skips a replica whose heartbeats report low space. Such a member also streams to nobody, because a
 * checkpoint keeps compactions from freeing files.
 *
 * A pause must not block the work that ends it:
 *
 * - Tombstones of deleted values, the cluster's own state, and records that are known to add no bytes always
 *   pass.
 * - The final repairs of a move, a recovery, and a takeover may use half of the remaining headroom. They are
 *   usually small, and they free a disk, restore a replica, or let conditional writes continue. The limit is
 *   needed because a replica may lack any amount.
 * - Partitions that a member is about to delete get an exchange of their own, since the first rejected record
 *   ends an exchange.
 */
import type { Limits } from "../model/limits.ts";
import type { Events } from "../ports/events.ts";
import type { Timers } from "./timers.ts";

/**
 * Returns the free bytes on the data disk as last measured, or a forecast for when the member has stored
 * `growthBytes` more bytes of records. A forecast also counts records that are stored but take no disk space
 * yet, and may be negative.
 */
export type FreeDiskBytes = (growthBytes?: number) => number;

export interface DiskHeadroomDeps {
  readonly limits: Pick<Limits, "diskReserveBytes">;
  readonly timers: Pick<Timers, "nowMs">;
  readonly events: Events;
  readonly freeDiskBytes: FreeDiskBytes;
}

/** Free space is measured once a second, so copied bytes count as unmeasured for one to two such periods. */
const PERIOD_MS = 2_000;
const LOG_EVERY_MS = 60_000;

/** The part of `freeBytes` that background work may use. Negative if the headroom is incomplete. */
export function spareBytesOf(freeBytes: number, { diskReserveBytes }: DiskHeadroomDeps["limits"]): number {
  return freeBytes - 2 * diskReserveBytes;
}

export class DiskHeadroom {
  readonly #deps: DiskHeadroomDeps;
  /** The bytes that were copied in the period that began at `#periodMs`, and in the period before it. */
  #copiedBytes = 0;
  #copiedBeforeBytes = 0;
  #periodMs = -Infinity;
  /** The bytes that `borrow` has granted since the headroom was last complete. */
  #borrowedBytes = 0;
  #loggedMs = -Infinity;

  constructor(deps: DiskHeadroomDeps) {
    this.#deps = deps;
  }

  /** Whether only the headroom is left, or less. */
  get isLow(): boolean {
    return spareBytesOf(this.#deps.freeDiskBytes(0), this.#deps.limits) <= 0;
  }

  /** The free space that this member lacks to store `growthBytes` more and keep its headroom; 0 if none. */
  missingBytes(growthBytes: number): number {
    return Math.ceil(Math.max(0, -spareBytesOf(this.#deps.freeDiskBytes(growthBytes), this.#deps.limits)));
  }

  /** Counts `bytes` as copied. Returns false instead if copies have used all space above the headroom. */
  take(bytes: number): boolean {
    const { freeDiskBytes, limits } = this.#deps;
    if (spareBytesOf(freeDiskBytes(this.#unmeasuredBytes()), limits) <= 0) return false;
    this.#borrowedBytes = 0;
    this.#copiedBytes += bytes;
    return true;
  }

  /** Like `take`, but may use half of the remaining headroom: its bytes count on the disk and here. */
  borrow(bytes: number): boolean {
    const { freeDiskBytes, limits } = this.#deps;
    if (freeDiskBytes(this.#unmeasuredBytes() + this.#borrowedBytes + 2 * bytes) <= limits.diskReserveBytes)
      return false;
    this.#borrowedBytes += bytes;
    this.#copiedBytes += bytes;
    return true;
  }

  /** Logs a refused copy, at most once a minute, unless the copy only waits for the next measurement. */
  reportRefusal(): void {
    const { timers, events } = this.#deps;
    if (!this.isLow || timers.nowMs() < this.#loggedMs + LOG_EVERY_MS) return;
    this.#loggedMs = timers.nowMs();
    const text =
      "copying data to or from this member is paused, to leave its remaining disk space to clients; free up space, or run 'kvorum status' for advice";
    events.event("warn", "copying-paused", text, {});
  }

  #unmeasuredBytes(): number {
    const elapsedMs = this.#deps.timers.nowMs() - this.#periodMs;
    if (elapsedMs >= PERIOD_MS) {
      this.#copiedBeforeBytes = elapsedMs < 2 * PERIOD_MS ? this.#copiedBytes : 0;
      this.#copiedBytes = 0;
      this.#periodMs = this.#deps.timers.nowMs();
    }
    return this.#copiedBytes + this.#copiedBeforeBytes;
  }
}
