/**
 * Moves partitions to other members while the cluster serves (ADR 26). One replica of a partition changes at a time.
 * The member that moves in or out is the partition's *moving member*. Its stage is recorded in the topology, so any member can
 * stop at any moment and resume later:
 *
 * 1. `copying`: the newcomer copies the partition by exchanges with its replicas. It counts in no quorum.
 * 2. `joint`: the newcomer counts beside the replica that it replaces. Quorums need one more member, so they overlap
 *    both the old and the new quorums. Requests routed by an earlier topology are no longer acknowledged
 *    (`PreferenceList.since`). If the replaced replica is lost, quorums stay as they are (`electorateOf`).
 * 3. `draining`: the newcomer has verified that it is in sync with each replica, after all of them began to refuse such
 *    requests, and has taken the old replica's place. The old replica hands over any data that only it may hold, takes
 *    no more hints, and deletes the partition.
 */
import { Timer } from "../base/timer-wheel.ts";
import type { Limits } from "../config/limits.ts";
import type { MemberId, MemberInfo } from "../model/member.ts";
import type { Epoch, Move, PreferenceList, RegionId, Topology } from "../model/topology.ts";
import type { Events } from "../ports/events.ts";
import { localMembers } from "../ring/regions.ts";
import { type SlotRange, partitionOfSlot, slotsOfPartition, withArrived } from "../ring/placement.ts";
import { RangeRemoval, type RangeRemovalParts } from "../replica/range-removal.ts";
import { Goals, type MovePlan, balanced, movePlan } from "../topology/balance.ts";
import { type TopologyRequest, afterChange } from "../topology/topology-request.ts";
import { afterLeaving, followedBy, isGone } from "../topology/succession.ts";
import { Clearing, type ClearingParts } from "./clearing.ts";
import { Takeovers, type TakeoversParts } from "./handover-sync.ts";
import { REMOVED } from "./topology-changes.ts";

export interface MovesParts extends RangeRemovalParts, TakeoversParts, ClearingParts {
  readonly limits: Limits;
  readonly events: Events;
}

const LOOK_EVERY_MS = 100;
/** Interval between planning attempts. One member plans for its whole region, and another takes over while it is unreachable. */
const PLAN_EVERY_MS = 1_000;

/**
 * Approximate bytes that a newcomer copies before it starts to count for them. Bounded because it misses all writes to
 * those partitions while it copies.
 */
const ROUND_BYTES = 1024 ** 3;

/** Delay before sweeping a partition that this member has left. By then no write that was in flight can still arrive. */
const SWEEP_MS = 5_000;

/** Maximum number of partitions deleted at a time. Each deletion marks the sums of all its slots, and requests come first. */
const REMOVALS_MAX = 8;

/** This member's progress through the current stage of one partition's move. */
interface Step {
  readonly move: Move;
  /**
   * When the members involved were first all seen to use this stage's topology, or null until then. Only exchanges that
   * began later count.
   */
  sinceMs: number | null;
  isRemoving: boolean;
  isRemoved: boolean;
}

export class Moves extends Timer {
  readonly #goals: Goals;
  readonly #goalsElsewhere = new Map<RegionId, Goals>();
  readonly #parts: MovesParts;
  readonly #takeovers: Takeovers;
  readonly #clearing: Clearing;
  /** The moves in which this member is the moving member, by partition. */
  readonly #steps = new Map<number, Step>();
  #isProposing = false;
  #hasLeft = false;
  #planMs = 0;
  /** The partitions of which this member was a replica or a moving member in the last topology that it saw. */
  readonly #held = new Set<number>();
  /** The partitions that this member no longer holds, each with the time (monotonic ms) at which to delete leftover records. */
  readonly #left = new Map<number, number>();
  /** Queue of slot ranges waiting to be deleted on this member. */
  readonly #removals: { readonly slots: SlotRange; readonly ended: () => void }[] = [];
  #removing = 0;
  /** Number of partitions in the last topology seen, to detect a split. */
  #count = 0;
  /** The last epoch for which planning found nothing to move, so that it need not be planned again. */
  #plannedEpoch: Epoch = 0;

  constructor(parts: MovesParts) {
    super();
    this.#parts = parts;
    this.#takeovers = new Takeovers(parts);
    this.#clearing = new Clearing(parts);
    this.#goals = new Goals(parts.limits.fallbacksMax);
  }

  /** True while this member is copying or handing over partitions. Exchanges then run back to back. */
  get isActive(): boolean {
    return this.#steps.size > 0;
  }

  /** Called at startup and after every topology change. */
  onTopology(): void {
    const { self, topology, timers } = this.#parts;
    if (this.#count !== topology.preferenceLists.length) this.#begin();
    for (const [partition, { replicas, move }] of topology.preferenceLists.entries()) {
      const known = this.#steps.get(partition)?.move;
      if (replicas.includes(self) || move?.member === self) {
        this.#held.add(partition);
        this.#left.delete(partition);
        // Sweep every partition that this member no longer holds: after a restore it may never have seen the `draining` stage.
      } else if (this.#held.delete(partition)) this.#left.set(partition, timers.nowMs() + SWEEP_MS);
      if (move === undefined || move.member !== self) this.#steps.delete(partition);
      else if (known?.stage !== move.stage || known.position !== move.position)
        this.#steps.set(partition, { move, sinceMs: null, isRemoving: false, isRemoved: false });
    }
    timers.after(this, LOOK_EVERY_MS);
    this.#takeovers.onTopology();
    this.#clearing.onTopology();
  }

  /**
   * Resets the state after a start or a split. Schedules a sweep of every partition that this member does not hold,
   * because a crash may have interrupted its deletion.
   */
  #begin(): void {
    const { self, topology, timers } = this.#parts;
    const { preferenceLists: lists } = topology;
    this.#count = lists.length;
    this.#steps.clear();
    this.#held.clear();
    this.#left.clear();
    // In the first epoch no partition has ever moved, so there are no leftovers.
    if (topology.epoch === 1) return;
    for (const [partition, { replicas, move }] of lists.entries())
      if (!replicas.includes(self) && move?.member !== self)
        this.#left.set(partition, timers.nowMs() + SWEEP_MS);
  }

  override onTimer(nowMs: number): void {
    this.#parts.timers.after(this, this.isActive ? LOOK_EVERY_MS : PLAN_EVERY_MS);
    if (nowMs >= this.#planMs) {
      this.#planMs = nowMs + PLAN_EVERY_MS;
      this.#plan();
    }
    this.#sweep(nowMs);
    if (!this.isActive) return;
    const ready = [...this.#steps].filter(([partition, step]) => this.#isReady(partition, step, nowMs));
    if (this.#isProposing || ready.length === 0) return;
    const partitions = new Map(ready.map(([partition, { move }]) => [partition, move]));
    this.#propose((topology) => {
      const lists = advanced(topology, partitions);
      return lists === null ? null : followedBy(topology, { preferenceLists: lists });
    });
  }

  /**
   * Deletes leftover records of partitions that this member no longer holds. A restored member may have skipped the
   * handover, and the new replicas may have been restored from before they had the data. So it first hands such stray
   * records over, by becoming a leaving replica (ADR 46).
   */
  #sweep(nowMs: number): void {
    const { self, maintenance, isRecovering, hashTrees } = this.#parts;
    const { forgetServer } = maintenance();
    if (isRecovering() || !forgetServer.isLoaded) return;
    if (forgetServer.clocks.hasStrays) {
      if (this.#isProposing || hashTrees.unknown > 0) return;
      const strays = new Set([...this.#left.keys()].filter((partition) => hashTrees.mayHold(partition)));
      const count = this.#count;
      if (strays.size > 0) {
        this.#propose((topology) => withLeaving(topology, self, strays, count));
        return;
      }
      forgetServer.clocks.hasStrays = false;
      forgetServer.save(() => undefined);
    }
    for (const [partition, dueMs] of this.#left) {
      if (nowMs < dueMs) continue;
      this.#left.delete(partition);
      this.#remove(partition, () => undefined);
    }
  }

  /** The placement goals of a region. Each region plans its own moves; the goals of other regions are only used for reporting. */
  #goalsOf(region: RegionId): Goals {
    const { topology, limits } = this.#parts;
    if (region === (topology.region ?? 0)) return this.#goals;
    const known = this.#goalsElsewhere.get(region) ?? new Goals(limits.fallbacksMax);
    this.#goalsElsewhere.set(region, known);
    return known;
  }

  /** Returns the outstanding moves, or those that `change` would cause. Returns an error text if `change` is not possible. */
  planned(change: TopologyRequest | null): MovePlan | string {
    const { self, topology, links, limits, maintenance, changes } = this.#parts;
    const bytes = maintenance().partitionBytes();
    const isReachable = (member: MemberId): boolean => member === self || links.reachable(member);
    const next = change === null ? null : afterChange(changes.parts.topology.current, change, limits);
    if (next === null) return movePlan(topology, (region) => this.#goalsOf(region), isReachable, bytes);
    if (!next.ok) return next.text;
    return movePlan(next.topology, () => new Goals(limits.fallbacksMax), isReachable, bytes);
  }

  /**
   * Proposes the next moves if this member is the region's planner: the first reachable member that is not leaving. A
   * member that is leaving proposes its own removal here, and stops once that is known.
   */
  #plan(): void {
    const { self, topology, links } = this.#parts;
    if (this.#isProposing || this.#hasLeft) return;
    if (topology.members.find(({ id }) => id === self)?.state === "left") {
      // Stop only when a remaining member has this topology too, so that it can tell the others.
      this.#hasLeft = topology.members.some(
        ({ id, state }) => state === undefined && links.epochOf(id) >= topology.epoch,
      );
      if (this.#hasLeft) this.#parts.events.fatal("removed", REMOVED);
      return;
    }
    if (afterLeaving(topology, self) !== null) {
      // Leave only with no hints or strays, which would be deleted with this directory, and only when all members have
      // this topology, because one with an older topology may still send hints.
      const { clocks } = this.#parts.maintenance().forgetServer;
      const isLast = this.#parts.hints.isEmpty && !clocks.hasStrays && this.#areAllAt(topology.epoch);
      if (isLast) this.#propose((current) => afterLeaving(current, self));
      return;
    }
    const first = localMembers(topology).find(
      ({ id, state }) => state === undefined && (id === self || links.reachable(id)),
    );
    if (first?.id !== self || this.#plannedEpoch === topology.epoch) return;
    // A removed member that is stopping still answers its last clients. Dropping it from the topology while it is
    // connected would close the links that those requests need.
    const isReachable = (member: MemberId): boolean => links.linked(member);
    const atOnce = Math.max(
      1,
      Math.floor(ROUND_BYTES / Math.max(1, this.#parts.maintenance().partitionBytes())),
    );
    const next = (current: Topology) => balanced(current, { goals: this.#goals, atOnce, isReachable });
    if (next(topology) !== null) this.#propose(next);
    else if (!localMembers(topology).some(isAway)) this.#plannedEpoch = topology.epoch;
  }

  /**
   * Whether all members of this region, except those that have left or are lost, use `epoch` or a later one. Other
   * regions need not be waited for: they send only to replicas, and writes sent by an older topology are refused.
   */
  #areAllAt(epoch: Epoch): boolean {
    const { self, topology, links } = this.#parts;
    return localMembers(topology).every(
      (member) => member.id === self || isAway(member) || links.epochOf(member.id) >= epoch,
    );
  }

  #propose(change: (topology: Topology) => Topology | null): void {
    this.#isProposing = true;
    this.#parts.changes.proposeStep(change, () => (this.#isProposing = false));
  }

  #isReady(partition: number, step: Step, nowMs: number): boolean {
    const { self, topology, links, maintenance } = this.#parts;
    const { exchanges } = maintenance();
    const { replicas = [], since = 1 } = topology.preferenceLists[partition] ?? {};
    const others = replicas.filter((replica) => replica !== self && !isGone(topology, replica));
    if (step.sinceMs === null) {
      // A leaving replica waits for all members of the region, because a coordinator with an older topology may still
      // send it writes.
      const isInUse =
        step.move.stage === "draining"
          ? this.#areAllAt(topology.epoch)
          : others.every((replica) => links.epochOf(replica) >= since);
      if (!isInUse) return false;
      step.sinceMs = nowMs;
      if (step.move.stage !== "draining") for (const replica of others) exchanges.fetchFrom(replica);
      return false;
    }
    const { sinceMs } = step;
    const isEqual = others.every((replica) => exchanges.isVerifiedSince(partition, replica, sinceMs));
    if (step.move.stage !== "draining") return isEqual;
    if (isEqual && !step.isRemoving) {
      step.isRemoving = true;
      this.#remove(partition, () => (step.isRemoved = true));
    }
    // Wait until all deletions have finished, so that the partitions advance together in one epoch.
    return step.isRemoved && this.#removing === 0;
  }

  /** Whether this member has handed the partition over and begun to delete it. Exchanges must then skip the partition. */
  isEmptied(partition: number): boolean {
    return this.#steps.get(partition)?.isRemoving ?? false;
  }

  #remove(partition: number, ended: () => void): void {
    const slots = slotsOfPartition(partition, this.#parts.topology.preferenceLists.length);
    this.#removals.push({ slots, ended });
    if (this.#removing < REMOVALS_MAX) this.#removeNext();
  }

  #removeNext(): void {
    const next = this.#removals.shift();
    if (next === undefined) return;
    this.#removing++;
    const { self, topology } = this.#parts;
    const { slots } = next;
    // Tells the removal whether this member needs these slots again. After a split they may span several partitions.
    const isNeeded = (): boolean => {
      const lists = topology.preferenceLists;
      const [first, last] = [slots.first, slots.last].map((slot) => partitionOfSlot(slot, lists.length));
      return lists
        .slice(first, (last ?? 0) + 1)
        .some(
          ({ replicas, move }) =>
            replicas.includes(self) || (move?.member === self && move.stage !== "draining"),
        );
    };
    const ended = (): void => {
      this.#removing--;
      next.ended();
      this.#removeNext();
    };
    new RangeRemoval(this.#parts, slots, isNeeded, ended).start();
  }
}

function isAway({ state }: MemberInfo): boolean {
  return state === "left" || state === "lost";
}

/**
 * Returns the next topology, with `member` as a draining replica of those `partitions` that are not already moving. Null
 * if there are none, or if a split has changed the number of partitions from `count`.
 */
function withLeaving(
  topology: Topology,
  member: MemberId,
  partitions: ReadonlySet<number>,
  count: number,
): Topology | null {
  const lists = topology.preferenceLists.map((list, partition): PreferenceList => {
    if (!partitions.has(partition) || list.move !== undefined || list.replicas.includes(member)) return list;
    const fallbacks = list.fallbacks.filter((id) => id !== member);
    // Use position 0, which holds every namespace, so that all stray records are handed over.
    return { ...list, fallbacks, move: { member, position: 0, stage: "draining" } };
  });
  const isChanged = lists.length === count && lists.some((list, at) => list !== topology.preferenceLists[at]);
  return isChanged ? followedBy(topology, { preferenceLists: lists }) : null;
}

/**
 * Returns the preference lists with the moves in `moves` advanced by one stage. Skips moves that have changed
 * meanwhile, and returns null if all have.
 */
function advanced(topology: Topology, moves: ReadonlyMap<number, Move>): readonly PreferenceList[] | null {
  let isChanged = false;
  const lists = topology.preferenceLists.map((list, partition) => {
    const move = moves.get(partition);
    const { stage, member, position } = list.move ?? {};
    if (move === undefined || move.stage !== stage || move.member !== member || move.position !== position)
      return list;
    isChanged = true;
    const next = afterStep(list, move, topology.epoch + 1);
    const leaver = topology.members.find(({ id }) => id === next.move?.member);
    // A lost member has nothing to hand over, so skip its `draining` stage.
    if (next.move?.stage !== "draining" || leaver?.state !== "lost") return next;
    return afterStep(next, next.move, topology.epoch + 1);
  });
  return isChanged ? lists : null;
}

function afterStep(list: PreferenceList, move: Move, epoch: number): PreferenceList {
  const { replicas, fallbacks, since = 1 } = list;
  if (move.stage === "copying")
    return { replicas, fallbacks, since: epoch, move: { ...move, stage: "joint" } };
  if (move.stage === "draining") return { replicas, fallbacks, since };
  const arrived = { replicas: withArrived(replicas, move), fallbacks, since };
  const replaced = replicas[move.position];
  return replaced === undefined
    ? arrived
    : { ...arrived, move: { ...move, member: replaced, stage: "draining" } };
}
