/**
 * Copies everything that another region has acknowledged to this member, and then marks the member as ready in the topology.
 * `topology/handovers.ts` says when that is needed. Handovers are served one after the other.
 */
import type { PeersByPartition, SyncLog } from "../antientropy/sync-log.ts";
import type { SyncGoal, SyncScheduler } from "../antientropy/sync-scheduler.ts";
import { Timer } from "../base/timer-wheel.ts";
import type { Timers } from "../control/timers.ts";
import type { Hints } from "../hints/hints.ts";
import type { MemberId } from "../model/member.ts";
import type { Topology } from "../model/topology.ts";
import type { PeerLinks } from "../peers/links.ts";
import { type Handover, awaitedHere, withReady } from "../topology/handovers.ts";
import { isGone } from "../topology/succession.ts";
import { StepProposer, type TopologyChanges } from "./topology-changes.ts";

export interface HandoverSyncParts {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly timers: Timers;
  readonly links: Pick<PeerLinks, "reachable" | "epochOf">;
  readonly changes: TopologyChanges;
  readonly hints: Pick<Hints, "isEmpty">;
  readonly log: SyncLog;
  readonly sync: SyncScheduler;
  readonly isRecovering: () => boolean;
}

const POLL_MS = 100;

export class HandoverSync extends Timer implements SyncGoal {
  readonly name = "handover";
  readonly #parts: HandoverSyncParts;
  readonly #proposer: StepProposer;
  #handover: Handover | null = null;
  /**
   * When each member of the other region was first seen to use the handover's topology. From then on it acknowledges no write
   * that was placed earlier, so only later exchanges with it count.
   */
  readonly #fencedMs = new Map<MemberId, number>();

  constructor(parts: HandoverSyncParts) {
    super();
    this.#parts = parts;
    this.#proposer = new StepProposer(parts.changes);
  }

  /** Called at the start and for each new topology. */
  onTopology(): void {
    const { topology, self, timers, sync } = this.#parts;
    const handover = awaitedHere(topology).find(({ ready }) => !ready.includes(self)) ?? null;
    if (handover?.since !== this.#handover?.since) this.#fencedMs.clear();
    this.#handover = handover;
    if (handover === null || handover.from === topology.region) sync.release(this);
    else sync.require(this);
    if (handover !== null) timers.after(this, POLL_MS);
  }

  override onTimer(nowMs: number): void {
    const { self, topology, timers, hints, isRecovering } = this.#parts;
    const handover = this.#handover;
    if (handover === null) return;
    timers.after(this, POLL_MS);
    if (isRecovering()) {
      this.#fencedMs.clear();
      return;
    }
    // A member of a leaving region is ready when it has delivered its hints, so that the comparison covers those writes too.
    const isReady = handover.from === topology.region ? hints.isEmpty : this.#hasCopied(handover, nowMs);
    if (isReady) this.#proposer.propose((current) => withReady(current, self, handover.since));
  }

  awaited(): PeersByPartition {
    const { topology, self, log } = this.#parts;
    const { from, n = 0, isLast = false } = this.#handover ?? {};
    const theirs = topology.regions?.find(({ id }) => id === from)?.preferenceLists ?? [];
    const awaited = new Map<number, readonly MemberId[]>();
    for (const [partition, { replicas }] of topology.preferenceLists.entries()) {
      if (!replicas.slice(0, n).includes(self)) continue;
      const sources = theirs[partition]?.replicas.slice(0, n) ?? [];
      const left = sources.filter(
        (peer) => !log.isIntactSince(peer, partition, this.#fencedMs.get(peer) ?? Infinity),
      );
      // A majority has every acknowledged write. A region that leaves for good must also give up what only one replica has.
      if (isLast)
        awaited.set(
          partition,
          left.filter((peer) => !isGone(topology, peer)),
        );
      else awaited.set(partition, left.length < sources.length / 2 ? [] : left);
    }
    return awaited;
  }

  isDue(peer: MemberId): boolean {
    return this.#fencedMs.has(peer) && this.#parts.links.reachable(peer);
  }

  /** Notes which members of the other region are fenced, and returns whether all partitions are verified with enough of them. */
  #hasCopied({ from, since, ready, isLast }: Handover, nowMs: number): boolean {
    const { topology, links, sync } = this.#parts;
    const name = topology.regions?.find(({ id }) => id === from)?.name;
    const sources = topology.members.filter(({ region }) => region === name);
    if (name === undefined) return false;
    if (
      isLast &&
      !sources.every(({ id, state }) => state === "lost" || state === "left" || ready.includes(id))
    )
      return false;
    for (const { id } of sources) {
      if (this.#fencedMs.has(id) || !links.reachable(id) || links.epochOf(id) < since) continue;
      this.#fencedMs.set(id, nowMs);
      sync.copyMetadataFrom([id]);
    }
    return [...this.awaited().values()].every((peers) => peers.length === 0);
  }
}
