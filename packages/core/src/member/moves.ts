/**
 * Moves partitions to other members while the cluster serves. One replica of a partition changes at a time, in steps that
 * stand in the topology, so any member can stop at any moment and go on later:
 *
 * 1. `fills`: the newcomer copies the partition by exchanges with its replicas. It counts in no quorum.
 * 2. `joins`: it counts beside the replica that it replaces. Quorums have one member more, so they meet those of before and
 *    of after. No acknowledgement placed before this step is given any more (`PreferenceList.since`). If the replica
 *    that it replaces is lost, quorums stay as they are (`electorateOf`).
 * 3. `leaves`: the newcomer has found itself equal to each replica since all of them refuse what was placed before. It has
 *    replaced the other one. That one hands over what only it may hold, takes no more hints, and deletes the rest.
 */
import { Timer } from "../base/timer-wheel.ts";
import type { Limits } from "../config/limits.ts";
import type { MemberId, MemberInfo } from "../model/member.ts";
import type { Epoch, Guest, PreferenceList, RegionId, Topology } from "../model/topology.ts";
import type { Events } from "../ports/events.ts";
import { localMembers } from "../ring/regions.ts";
import { type SlotRange, partitionOfSlot, slotsOfPartition, withArrived } from "../ring/placement.ts";
import { RangeRemoval, type RangeRemovalParts } from "../replica/range-removal.ts";
import { Goals, type MovePlan, balanced, movePlan } from "../topology/balance.ts";
import { type MemberChange, afterChange } from "../topology/member-change.ts";
import { afterLeaving, followedBy, isGone } from "../topology/succession.ts";
import { Clearing, type ClearingParts } from "./clearing.ts";
import { Takeovers, type TakeoversParts } from "./takeovers.ts";
import { REMOVED } from "./topology-changes.ts";

export interface MovesParts extends RangeRemovalParts, TakeoversParts, ClearingParts {
  readonly limits: Limits;
  readonly events: Events;
}

const LOOK_EVERY_MS = 100;
/** One member plans for all. Another one does when that is away. */
const PLAN_EVERY_MS = 1_000;

/** A member copies about so much before it counts for it; meanwhile it misses what is written. */
const ROUND_BYTES = 1024 ** 3;

/** After that no write that was under way reaches a partition that was left. */
const SWEEP_MS = 5_000;

/** Partitions that are deleted side by side: each has sums to be marked, and requests come first. */
const REMOVALS_MAX = 8;

/** What this member waits for in a partition. */
interface Step {
  readonly guest: Guest;
  /** When the members to be compared with all used the topology of this step; null: not yet. */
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
  /** By partition: where this member is a guest. */
  readonly #steps = new Map<number, Step>();
  #isProposing = false;
  #hasLeft = false;
  #planMs = 0;
  /** Partitions of which this member was a replica or a guest by the last topology that it knew. */
  readonly #held = new Set<number>();
  /** Partitions that were left, and when what has come since is removed. */
  readonly #left = new Map<number, number>();
  /** Partitions whose data is to be deleted here. */
  readonly #removals: { readonly slots: SlotRange; readonly ended: () => void }[] = [];
  #removing = 0;
  /** How many partitions there are. */
  #count = 0;
  /** In which nothing is to be moved. */
  #plannedEpoch: Epoch = 0;

  constructor(parts: MovesParts) {
    super();
    this.#parts = parts;
    this.#takeovers = new Takeovers(parts);
    this.#clearing = new Clearing(parts);
    this.#goals = new Goals(parts.limits.fallbacksMax);
  }

  /** This member fills partitions, or hands them over: exchanges should not wait. */
  get isActive(): boolean {
    return this.#steps.size > 0;
  }

  /** At the start, and whenever another topology is in force. */
  onTopology(): void {
    const { self, topology, timers } = this.#parts;
    if (this.#count !== topology.preferenceLists.length) this.#begin();
    for (const [partition, { replicas, guest }] of topology.preferenceLists.entries()) {
      const known = this.#steps.get(partition)?.guest;
      if (replicas.includes(self) || guest?.member === self) {
        this.#held.add(partition);
        this.#left.delete(partition);
        // A member whose disk was restored may hear of no step in between.
      } else if (this.#held.delete(partition)) this.#left.set(partition, timers.nowMs() + SWEEP_MS);
      if (guest === undefined || guest.member !== self) this.#steps.delete(partition);
      else if (known?.stage !== guest.stage || known.position !== guest.position)
        this.#steps.set(partition, { guest, sinceMs: null, isRemoving: false, isRemoved: false });
    }
    timers.after(this, LOOK_EVERY_MS);
    this.#takeovers.onTopology();
    this.#clearing.onTopology();
  }

  /** After a start or a split. A process that was killed may have left what it was to remove. */
  #begin(): void {
    const { self, topology, timers } = this.#parts;
    const { preferenceLists: lists } = topology;
    this.#count = lists.length;
    this.#steps.clear();
    this.#held.clear();
    this.#left.clear();
    // Nothing was ever to be copied.
    if (topology.epoch === 1) return;
    for (const [partition, { replicas, guest }] of lists.entries())
      if (!replicas.includes(self) && guest?.member !== self)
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
    const partitions = new Map(ready.map(([partition, { guest }]) => [partition, guest]));
    this.#propose((topology) => {
      const lists = advanced(topology, partitions);
      return lists === null ? null : followedBy(topology, { preferenceLists: lists });
    });
  }

  /**
   * Removes what is left of partitions that are not this member's any more. A restored member may have skipped the handover, and
   * the new replicas may be restored from before they had the data. So it hands such strays over first, as a replica that leaves.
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

  /** Each region plans for itself; others only want to know. */
  #goalsOf(region: RegionId): Goals {
    const { topology, limits } = this.#parts;
    if (region === (topology.region ?? 0)) return this.#goals;
    const known = this.#goalsElsewhere.get(region) ?? new Goals(limits.fallbacksMax);
    this.#goalsElsewhere.set(region, known);
    return known;
  }

  /** What is to move, or would be after a change; a text says why that cannot be. */
  planned(change: MemberChange | null): MovePlan | string {
    const { self, topology, links, limits, maintenance, changes } = this.#parts;
    const bytes = maintenance().partitionBytes();
    const isReachable = (member: MemberId): boolean => member === self || links.reachable(member);
    const next = change === null ? null : afterChange(changes.parts.topology.current, change, limits);
    if (next === null) return movePlan(topology, (region) => this.#goalsOf(region), isReachable, bytes);
    if (!next.ok) return next.text;
    return movePlan(next.topology, () => new Goals(limits.fallbacksMax), isReachable, bytes);
  }

  /** The first reachable member that stays plans the moves of its region. */
  #plan(): void {
    const { self, topology, links } = this.#parts;
    if (this.#isProposing || this.#hasLeft) return;
    if (topology.members.find(({ id }) => id === self)?.state === "left") {
      // One that stays knows it, and tells the others.
      this.#hasLeft = topology.members.some(
        ({ id, state }) => state === undefined && links.epochOf(id) >= topology.epoch,
      );
      if (this.#hasLeft) this.#parts.events.fatal("removed", REMOVED);
      return;
    }
    if (afterLeaving(topology, self) !== null) {
      // Hints are deleted with this member's directory, and a member with an older topology may send some.
      const { clocks } = this.#parts.maintenance().forgetServer;
      const isLast = this.#parts.hints.isEmpty && !clocks.hasStrays && this.#areAllAt(topology.epoch);
      if (isLast) this.#propose((current) => afterLeaving(current, self));
      return;
    }
    const first = localMembers(topology).find(
      ({ id, state }) => state === undefined && (id === self || links.reachable(id)),
    );
    if (first?.id !== self || this.#plannedEpoch === topology.epoch) return;
    // A removed member that is stopping still answers its last clients. Dropping it now would close its links under them.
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
   * Of this region: others send nothing to a member that is no replica by their topology, and what they send by an older one is
   * refused. Those that have left, or are lost, are not waited for.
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
      // A replica that leaves waits for all members: a coordinator that does not know yet may still send it writes.
      const isInUse =
        step.guest.stage === "leaves"
          ? this.#areAllAt(topology.epoch)
          : others.every((replica) => links.epochOf(replica) >= since);
      if (!isInUse) return false;
      step.sinceMs = nowMs;
      if (step.guest.stage !== "leaves") for (const replica of others) exchanges.fetchFrom(replica);
      return false;
    }
    const { sinceMs } = step;
    const isEqual = others.every((replica) => exchanges.isVerifiedSince(partition, replica, sinceMs));
    if (step.guest.stage !== "leaves") return isEqual;
    if (isEqual && !step.isRemoving) {
      step.isRemoving = true;
      this.#remove(partition, () => (step.isRemoved = true));
    }
    // All of them together, in one epoch.
    return step.isRemoved && this.#removing === 0;
  }

  /** This member has handed a partition over, and deletes what it has of it: that is not to be compared. */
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
    // A split may have made several partitions of it.
    const isNeeded = (): boolean => {
      const lists = topology.preferenceLists;
      const [first, last] = [slots.first, slots.last].map((slot) => partitionOfSlot(slot, lists.length));
      return lists
        .slice(first, (last ?? 0) + 1)
        .some(
          ({ replicas, guest }) =>
            replicas.includes(self) || (guest?.member === self && guest.stage !== "leaves"),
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

/** `member` hands over those of these partitions, of `count`, that do not move already; null: there is none. */
function withLeaving(
  topology: Topology,
  member: MemberId,
  partitions: ReadonlySet<number>,
  count: number,
): Topology | null {
  const lists = topology.preferenceLists.map((list, partition): PreferenceList => {
    if (!partitions.has(partition) || list.guest !== undefined || list.replicas.includes(member)) return list;
    const fallbacks = list.fallbacks.filter((id) => id !== member);
    // The first position shares every namespace with the replicas.
    return { ...list, fallbacks, guest: { member, position: 0, stage: "leaves" } };
  });
  const isChanged = lists.length === count && lists.some((list, at) => list !== topology.preferenceLists[at]);
  return isChanged ? followedBy(topology, { preferenceLists: lists }) : null;
}

/** These partitions one step further; null: others have moved them meanwhile. */
function advanced(topology: Topology, guests: ReadonlyMap<number, Guest>): readonly PreferenceList[] | null {
  let isChanged = false;
  const lists = topology.preferenceLists.map((list, partition) => {
    const guest = guests.get(partition);
    const { stage, member, position } = list.guest ?? {};
    if (
      guest === undefined ||
      guest.stage !== stage ||
      guest.member !== member ||
      guest.position !== position
    )
      return list;
    isChanged = true;
    const next = afterStep(list, guest, topology.epoch + 1);
    const leaver = topology.members.find(({ id }) => id === next.guest?.member);
    // A lost member hands nothing over.
    if (next.guest?.stage !== "leaves" || leaver?.state !== "lost") return next;
    return afterStep(next, next.guest, topology.epoch + 1);
  });
  return isChanged ? lists : null;
}

function afterStep(list: PreferenceList, guest: Guest, epoch: number): PreferenceList {
  const { replicas, fallbacks, since = 1 } = list;
  if (guest.stage === "fills")
    return { replicas, fallbacks, since: epoch, guest: { ...guest, stage: "joins" } };
  if (guest.stage === "leaves") return { replicas, fallbacks, since };
  const arrived = { replicas: withArrived(replicas, guest), fallbacks, since };
  const replaced = replicas[guest.position];
  return replaced === undefined
    ? arrived
    : { ...arrived, guest: { ...guest, member: replaced, stage: "leaves" } };
}
