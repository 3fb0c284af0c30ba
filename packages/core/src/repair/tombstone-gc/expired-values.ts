/**
 * Frees the bytes of expired values while a member is down. Until that member returns, no record of its
 * partitions can be purged (`tombstone-gc.ts`), so a session store would keep every session that has ended
 * since. Values that expired long ago therefore become tombstones with the same dots. A replica that still
 * has such a value, or a copy in flight, cannot bring it back.
 *
 * The change cannot be undone, so no single clock decides it. The expiry clock must be based on the clocks of
 * most members of the region, and must have shown the value as expired for an hour (`LaggedClock`). The
 * tombstones reach other regions, so the time of the slowest region counts.
 *
 * The first reachable replica of a slot finds the values and asks all other reachable replicas to replace
 * them at the same time, so that their hash trees stay equal. A slot is read only when values have expired in
 * it, and at most once an hour.
 */
import { type Bytes, copyBytes } from "../../base/bytes.ts";
import { Timer } from "../../base/timer-wheel.ts";
import type { Calls } from "../../replication/calls/calls.ts";
import type { Timers } from "../../control/timers.ts";
import type { MemberId } from "../../model/member.ts";
import { partitionOfSlot } from "../../algorithms/ring/placement.ts";
import { regionOf } from "../../algorithms/ring/regions.ts";
import { SLOTS } from "../../algorithms/ring/slot.ts";
import { expiredBytes } from "../../algorithms/version/expired.ts";
import type { HybridClock } from "../../algorithms/version/hlc.ts";
import { LaggedClock } from "../../algorithms/version/lagged-clock.ts";
import { lastExpiryMs } from "../../algorithms/version/record.ts";
import { dueHashes, keySpacesOf, rowsIn } from "./expiry-read.ts";
import { freeExpired } from "./expired-server.ts";
import { RECORDS_MAX } from "./gc-calls.ts";
import type { HashTrees } from "../hashtree/hash-trees.ts";
import { GcBlockers, type GcBlockersDeps } from "./gc-blockers.ts";
import { SWEEP_EVERY_MS, type SlotReader, SlotSweep, type SlotSweepDeps } from "./slot-sweep.ts";

export interface ExpiredValuesDeps extends SlotSweepDeps, GcBlockersDeps {
  readonly timers: Timers;
  readonly clock: HybridClock;
  readonly calls: Calls;
}

/** Maximum number of expired keys collected in one read of a slot. */
const KEYS_MAX = 10_000;

export class ExpiredValues extends Timer {
  readonly #deps: ExpiredValuesDeps;
  readonly #trees: HashTrees;
  readonly #laggedClock: LaggedClock;
  readonly #sweep: SlotSweep;
  /** Per slot: the earliest expiry of a value that may be left to free, as of the last read. */
  readonly #leftMs = new Float64Array(SLOTS);
  readonly #blockers: GcBlockers;

  constructor(deps: ExpiredValuesDeps, trees: HashTrees) {
    super();
    this.#deps = deps;
    this.#trees = trees;
    this.#sweep = new SlotSweep(deps, (slot) => this.#readerOf(slot));
    this.#blockers = new GcBlockers(deps, () => true);
    this.#laggedClock = new LaggedClock(deps.limits.expiredAgeMsMax);
  }

  start(): void {
    this.#deps.timers.after(this, SWEEP_EVERY_MS);
  }

  override onTimer(nowMs: number): void {
    const { timers, clock, isRecovering } = this.#deps;
    timers.after(this, SWEEP_EVERY_MS);
    this.#laggedClock.note(this.#knowsMostClocks() ? clock.expiry.slowestRegionMs() : 0, nowMs);
    this.#blockers.onTick(nowMs);
    if (this.#laggedClock.instantMs === 0 || isRecovering()) return;
    if (this.#blockers.longest().sinceMs === 0) return;
    this.#findDueSlots(nowMs);
  }

  #knowsMostClocks(): boolean {
    const { topology, clock } = this.#deps;
    const near = topology.members.filter(
      ({ id, state }) => state !== "left" && state !== "lost" && regionOf(topology, id) === topology.region,
    );
    return clock.expiry.clocks * 2 > near.length;
  }

  /** Whether members were unreachable so often that no recent GC round can have finished in the slot. */
  #isGcBlocked(slot: number, nowMs: number): boolean {
    const { recordAgeMsMax } = this.#deps.limits;
    const { sinceMs = 0, blockedMs = 0 } = this.#blockers.of(slot) ?? {};
    return sinceMs > 0 && nowMs - sinceMs > recordAgeMsMax && nowMs - blockedMs <= recordAgeMsMax;
  }

  /** The reachable replicas of a slot, including this member. Empty while the slot's partition is moving. */
  #present(slot: number): readonly MemberId[] {
    const { self, topology, peers } = this.#deps;
    const lists = topology.preferenceLists;
    const { replicas = [], move } = lists[partitionOfSlot(slot, lists.length)] ?? {};
    return move === undefined ? replicas.filter((id) => id === self || peers.reachable(id)) : [];
  }

  #findDueSlots(nowMs: number): void {
    const { trees } = this.#trees;
    const { instantMs } = this.#laggedClock;
    this.#sweep.advance((slot) => {
      const tree = trees.of(slot);
      const { expiries } = tree;
      if (expiries === null || !trees.isComparable(slot) || nowMs < (this.#sweep.restsUntil[slot] ?? 0))
        return 0;
      // The expiry times stay due until the purge, so they alone would cause the same reads again.
      if (Math.min(this.#leftMs[slot] ?? 0, expiries.notedMs) > instantMs) return 0;
      if (!this.#isGcBlocked(slot, nowMs) || this.#present(slot)[0] !== this.#deps.self) return 0;
      return rowsIn(tree, dueHashes(tree, instantMs));
    });
  }

  /** Collects and frees a slot's long expired values. Null if that is no longer needed. */
  #readerOf(slot: number): SlotReader | null {
    const { timers, limits } = this.#deps;
    const tree = this.#trees.trees.of(slot);
    const { expiries } = tree;
    if (expiries === null || !this.#isGcBlocked(slot, timers.nowMs())) return null;
    const untilMs = this.#laggedClock.instantMs;
    const keys: Bytes[] = [];
    let leftMs = expiries.earliestAfter(untilMs);
    // If the read fails, the slot stays due.
    this.#leftMs[slot] = 0;
    expiries.notedMs = Infinity;
    return {
      parts: keySpacesOf(slot, tree, dueHashes(tree, untilMs)),
      onMetadata: (storageKey, metadata) => {
        if (expiredBytes(metadata, Infinity) > 0) leftMs = Math.min(leftMs, lastExpiryMs(metadata));
        if (keys.length < KEYS_MAX && expiredBytes(metadata, untilMs) > 0) keys.push(copyBytes(storageKey));
      },
      onSlotRead: (next) => {
        this.#leftMs[slot] = leftMs;
        // If the key limit was hit, more expired values remain, so the next pass reads the slot again.
        if (keys.length < KEYS_MAX) this.#sweep.restsUntil[slot] = timers.nowMs() + limits.expiredAgeMsMax;
        this.#free(slot, keys, untilMs, next);
      },
    };
  }

  /** Asks all reachable replicas to free the values. One that refuses catches up in an exchange. */
  #free(slot: number, keys: Bytes[], untilMs: number, ended: () => void): void {
    const { calls, budget } = this.#deps;
    const storageKeys = keys.splice(0, RECORDS_MAX);
    const replicas = this.#present(slot);
    const onGranted = (): void =>
      calls.callAll(replicas, freeExpired, { storageKeys, untilMs }, (results) => {
        budget.charge("housekeeping", results[0]?.bytes ?? 0);
        // If no replica could do it, the remaining keys are left for a later pass.
        if (results.some(({ code }) => code === "OK")) this.#free(slot, keys, untilMs, ended);
        else ended();
      });
    if (storageKeys.length === 0 || replicas.length === 0) ended();
    else budget.request("housekeeping", { onGranted });
  }
}
