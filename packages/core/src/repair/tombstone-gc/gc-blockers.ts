/** Tracks which unavailable members block tombstone GC in this member's partitions, and since when. */
import type { Limits } from "../../model/limits.ts";
import { type MemberId, memberOf } from "../../model/member.ts";
import type { NamespaceInfo } from "../../model/namespace.ts";
import type { Epoch, Topology } from "../../model/topology.ts";
import type { Peers } from "../../replication/replica/peers.ts";
import { partitionOfSlot } from "../../algorithms/ring/placement.ts";
import { askedAbout } from "./gc-scope.ts";
import type { GcServer } from "./gc-server.ts";

export interface GcBlockersDeps {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly peers: Pick<Peers, "reachable">;
  readonly gcServer: Pick<GcServer, "history">;
  readonly isRecovering: () => boolean;
}

/** The state of all partitions whose rounds ask the same members. Times are in monotonic ms. */
export interface GcBlocker {
  readonly members: readonly MemberId[];
  isBlocked: boolean;
  /** When rounds were last blocked, and the members that were unavailable then. */
  blockedMs: number;
  absent: readonly MemberId[];
  /** Since when rounds have been blocked so often that none may have finished. 0 if they can finish. */
  sinceMs: number;
  /** When a round last purged records in spite of that, and when records were last seen waiting. */
  purgedMs: number;
  waitingMs: number;
  /** Since when records have been waiting without a break. */
  waitingSinceMs: number;
  /** The members that caused both of the last two blockages since `sinceMs`. */
  flapping: readonly MemberId[];
}

/** A round that is not blocked finishes within this many times `recordAgeMsMax`. */
const ROUND_AGES = 2;
/** Records count as waiting for this long after they were seen, which covers two passes over the slots. */
const WAITING_MS = 10_000;

export class GcBlockers {
  readonly #deps: GcBlockersDeps;
  readonly #isCounted: (info: NamespaceInfo) => boolean;
  #epoch: Epoch = 0;
  #count = 0;
  #byMembers = new Map<string, GcBlocker>();
  #byPartition = new Map<number, GcBlocker>();

  /** `isCounted` selects the namespaces whose rounds are of interest. */
  constructor(deps: GcBlockersDeps, isCounted: (info: NamespaceInfo) => boolean) {
    this.#deps = deps;
    this.#isCounted = isCounted;
  }

  onTick(nowMs: number): void {
    const { self, topology, limits, peers, gcServer, isRecovering } = this.#deps;
    if (this.#epoch !== topology.epoch) this.#group();
    const restored = new Map<GcBlocker, readonly MemberId[]>();
    const { history } = gcServer;
    if (history.restoredMembers().size > 0)
      for (const [partition, blocker] of this.#byPartition)
        if (history.of(partition).restored.length > 0) restored.set(blocker, history.of(partition).restored);
    for (const blocker of this.#byMembers.values()) {
      const unavailable = blocker.members.filter((id) => id !== self && !peers.reachable(id));
      const absent = [...new Set([...unavailable, ...(restored.get(blocker) ?? [])])];
      if (absent.length > 0 && !blocker.isBlocked && blocker.sinceMs > 0)
        blocker.flapping = absent.filter((id) => blocker.absent.includes(id));
      blocker.isBlocked = absent.length > 0 || isRecovering();
      if (blocker.isBlocked)
        Object.assign(blocker, { blockedMs: nowMs, absent, sinceMs: blocker.sinceMs || nowMs });
      else if (nowMs - blocker.blockedMs > ROUND_AGES * limits.recordAgeMsMax)
        Object.assign(blocker, { sinceMs: 0, flapping: [] });
    }
  }

  /** The state of a slot as of the last tick; undefined if this member was not one of its replicas. */
  of(slot: number): Readonly<GcBlocker> | undefined {
    return this.#byPartition.get(partitionOfSlot(slot, this.#count));
  }

  /** Notes that a slot has records to purge. Call it at least every `WAITING_MS` while that is so. */
  onWaiting(slot: number, nowMs: number): void {
    const blocker = this.#byPartition.get(partitionOfSlot(slot, this.#count));
    if (blocker === undefined) return;
    if (nowMs - blocker.waitingMs > WAITING_MS) blocker.waitingSinceMs = nowMs;
    blocker.waitingMs = nowMs;
  }

  /** Notes a purge. It shows that absent members do not block rounds only if it has `asked` them. */
  onPurged(slot: number, asked: readonly MemberId[], nowMs: number): void {
    const blocker = this.#byPartition.get(partitionOfSlot(slot, this.#count));
    if (blocker?.absent.every((id) => asked.includes(id)) === true) blocker.purgedMs = nowMs;
  }

  /**
   * The longest time for which records have waited behind absent members without any being purged. Absence
   * alone does not tell, because a round survives the restarts of some members, but not of others.
   */
  blockedMs(nowMs: number): number {
    let longestMs = 0;
    for (const { sinceMs, purgedMs, waitingMs, waitingSinceMs } of this.#byMembers.values())
      if (sinceMs > 0 && nowMs - waitingMs <= WAITING_MS)
        longestMs = Math.max(longestMs, nowMs - Math.max(sinceMs, purgedMs, waitingSinceMs));
    return longestMs;
  }

  /** When the longest blockage began, or 0, and the members that block GC or last blocked it. */
  longest(): { readonly sinceMs: number; readonly names: readonly string[] } {
    const held = [...this.#byMembers.values()].filter(({ sinceMs }) => sinceMs > 0);
    const ids = [...new Set(held.flatMap(({ absent }) => absent))].toSorted((a, b) => a - b);
    return {
      sinceMs: held.reduce((first, { sinceMs }) => Math.min(first || Infinity, sinceMs), 0),
      names: ids.flatMap((id) => memberOf(this.#deps.topology, id)?.name ?? []),
    };
  }

  #group(): void {
    const { self, topology } = this.#deps;
    const namespaces = topology.namespaces.filter(this.#isCounted);
    const byMembers = new Map<string, GcBlocker>();
    const byPartition = new Map<number, GcBlocker>();
    for (const [partition, { replicas }] of topology.preferenceLists.entries()) {
      if (!replicas.includes(self)) continue;
      const members = askedAbout(topology, namespaces, partition);
      const key = members.join();
      const blocker = byMembers.get(key) ??
        this.#byMembers.get(key) ?? {
          members,
          isBlocked: false,
          blockedMs: 0,
          absent: [],
          sinceMs: 0,
          purgedMs: 0,
          waitingMs: -Infinity,
          waitingSinceMs: 0,
          flapping: [],
        };
      byMembers.set(key, blocker);
      byPartition.set(partition, blocker);
    }
    this.#byMembers = byMembers;
    this.#byPartition = byPartition;
    this.#epoch = topology.epoch;
    this.#count = topology.preferenceLists.length;
  }
}
