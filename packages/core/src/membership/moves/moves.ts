/**
 * Moves partitions to other members while the cluster serves (design/moves.md#stages). One replica of a
 * partition changes at a time. The member that moves in or out is the partition's *moving member*. Its stage
 * is recorded in the topology, so any member can stop at any moment and resume later:
 *
 * 1. `copying`: the new replica copies the partition from one of its replicas. It receives writes, but counts
 *    in no quorum.
 * 2. `joint`: the new replica counts toward quorums alongside the replica that it replaces. Quorums need one
 *    more member, so they overlap both the old and the new quorums. Requests routed by an earlier topology
 *    are no longer acknowledged (`PreferenceList.since`). If the replaced replica is lost, quorums stay as
 *    they are (`electorateOf`).
 * 3. `draining`: the new replica has verified that it is in sync with each replica, after all of them began
 *    to refuse such requests, and has taken the old replica's place. The old replica hands over any data that
 *    only it may hold, takes no more hints, and deletes the partition.
 *
 * The moving member does the work of each stage, and then reports to the region's planner (`planner.ts`),
 * which decides the next.
 */
import type { PeersByPartition, SyncLog } from "../../repair/antientropy/sync-log.ts";
import type { SyncGoal, SyncScheduler } from "../../repair/antientropy/sync-scheduler.ts";
import { assert } from "../../base/assert.ts";
import { Timer } from "../../base/timer-wheel.ts";
import type { Calls } from "../../replication/calls/calls.ts";
import type { Limits } from "../../model/limits.ts";
import type { Budget } from "../../control/budget.ts";
import type { Timers } from "../../control/timers.ts";
import type { GcServer } from "../../repair/tombstone-gc/gc-server.ts";
import type { Holdings } from "../../repair/tombstone-gc/holdings.ts";
import type { HashTrees } from "../../repair/hashtree/hash-trees.ts";
import type { Hints } from "../../repair/hints/hints.ts";
import { type MemberId, type MemberInfo, memberOf } from "../../model/member.ts";
import type { Epoch, Move, Topology } from "../../model/topology.ts";
import type { PeerLinks } from "../../cluster/peers/links.ts";
import type { Events } from "../../ports/events.ts";
import { localMembers } from "../../algorithms/ring/regions.ts";
import { type SlotRange, partitionOfSlot, slotsOfPartition } from "../../algorithms/ring/placement.ts";
import { RangeRemoval, type RangeRemovalDeps } from "../../replication/replica/range-removal.ts";
import { decisionsOf, votesWithOthers } from "../../cluster/topology/handovers.ts";
import { afterLeaving, isGone } from "../../cluster/topology/succession.ts";
import { withDraining } from "./move-steps.ts";
import { type Planner, reportReady } from "./planner.ts";
import { REMOVED, StepProposer, type TopologyChanges } from "./topology-changes.ts";

export interface MovesDeps extends RangeRemovalDeps {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly timers: Timers;
  readonly events: Events;
  readonly budget: Pick<Budget, "request" | "charge">;
  readonly links: Pick<PeerLinks, "linked" | "epochOf">;
  readonly calls: Calls;
  readonly planner: Pick<Planner, "current">;
  readonly holdings: Pick<Holdings, "vacated">;
  readonly changes: TopologyChanges;
  readonly hints: Pick<Hints, "isEmpty">;
  readonly hashTrees: HashTrees;
  readonly gcServer: GcServer;
  readonly log: SyncLog;
  readonly sync: SyncScheduler;
  /** The partitions that this member has handed over and is deleting. Anti-entropy reads this set. */
  readonly handedOver: Set<number>;
  readonly isRecovering: () => boolean;
}

const POLL_MS = 100;
/**
 * Progress is most likely just after a new topology or an exchange, so polls then begin at this interval,
 * which doubles. Each poll visits every moving partition.
 */
const POLL_MS_MIN = 20;
const IDLE_POLL_MS = 1_000;

/** How long a copy waits for all coordinators to send it their writes. Waiting only saves work. */
const COORDINATORS_WAIT_MS = 1_000;

/** How long finished partitions wait for the rest of their stage, because each report costs an epoch. */
const REPORT_DELAY_MS = 2_000;

/** Delay before sweeping a partition that this member has left, so that no write can still arrive. */
const SWEEP_MS = 5_000;

/** Maximum number of partitions deleted at a time, so that updating their digests delays no request. */
const REMOVALS_MAX = 8;
/** The additional operations that the background budget charges for the deletion of a partition. */
const REMOVAL_OPERATIONS = 2;

/** The epoch in which this member first saw a change, and the time (monotonic ms) at which it did. */
interface Seen {
  readonly epoch: Epoch;
  readonly atMs: number;
}

type Lagging = (seen: Seen) => readonly MemberId[];

/** This member's progress through the current stage of one partition's move. */
interface Step {
  readonly move: Move;
  readonly seen: Seen;
  /** Exchanges that began earlier do not count. */
  sinceMs: number;
  /**
   * Whether all members involved were seen to use this stage's topology at `sinceMs`. Until then writes
   * routed by an older one may still arrive, so exchanges only copy ahead and prove nothing.
   */
  isFenced: boolean;
  isRemoving: boolean;
  isRemoved: boolean;
}

export class Moves extends Timer implements SyncGoal {
  readonly name = "move";
  readonly #deps: MovesDeps;
  readonly #proposer: StepProposer;
  /** The moves in which this member is the moving member, by partition. */
  readonly #steps = new Map<number, Step>();
  #hasLeft = false;
  /** When this member first saw that it is leaving and that no partition needs it anymore. */
  #unneeded: Seen | null = null;
  #isReporting = false;
  /** The earliest time (monotonic ms) for another report in this epoch. */
  #repeatAtMs = 0;
  #pollMs = POLL_MS_MIN;
  /** The number of exchanges of a partition with a replica that were due at the last poll. */
  #due = 0;
  /** When to report the finished partitions without the rest (monotonic ms); Infinity if there are none. */
  #reportAtMs = Infinity;
  /** The partitions in which this member was a replica or a moving member in the last topology. */
  readonly #held = new Set<number>();
  /** The partitions that this member has left, each with the time (monotonic ms) to delete leftovers. */
  readonly #left = new Map<number, number>();
  /** Queue of slot ranges waiting to be deleted on this member. */
  readonly #removals: { readonly slots: SlotRange; readonly ended: () => void }[] = [];
  #removing = 0;
  /** Number of partitions in the last topology seen, to detect a split. */
  #count = 0;
  /** Whether this region decides any namespace together with others. */
  #votesWithOthers = false;

  constructor(deps: MovesDeps) {
    super();
    this.#deps = deps;
    this.#proposer = new StepProposer(deps.changes);
  }

  onTopology(): void {
    const { self, topology, timers, sync, handedOver } = this.#deps;
    if (this.#count !== topology.preferenceLists.length) this.#begin();
    this.#votesWithOthers = decisionsOf(topology).some((each) => votesWithOthers(each, topology.region));
    const seen = { epoch: topology.epoch, atMs: timers.nowMs() };
    this.#unneeded = afterLeaving(topology, self) === null ? null : (this.#unneeded ?? seen);
    for (const [partition, { replicas, move }] of topology.preferenceLists.entries()) {
      const known = this.#steps.get(partition)?.move;
      if (replicas.includes(self) || move?.member === self) {
        this.#held.add(partition);
        this.#left.delete(partition);
        // Sweep every partition that we have left: after a restore, we may have missed `draining`.
      } else if (this.#held.delete(partition)) this.#left.set(partition, timers.nowMs() + SWEEP_MS);
      // The last report has taken effect, so the next batch gets the full delay.
      if (known !== undefined && known.stage !== move?.stage) this.#reportAtMs = Infinity;
      if (move === undefined || move.member !== self) this.#steps.delete(partition);
      else if (known?.stage !== move.stage || known.position !== move.position)
        this.#steps.set(partition, {
          move,
          seen,
          sinceMs: timers.nowMs(),
          isFenced: false,
          isRemoving: false,
          isRemoved: false,
        });
      if (this.#steps.get(partition)?.isRemoving !== true) handedOver.delete(partition);
    }
    this.#repeatAtMs = 0;
    this.#pollSoon();
    if (this.#steps.size > 0) sync.require(this);
    else sync.release(this);
  }

  onExchanged(): void {
    this.#pollSoon();
  }

  #pollSoon(): void {
    this.#pollMs = this.#isActive ? POLL_MS_MIN : POLL_MS;
    this.#deps.timers.after(this, this.#pollMs);
  }

  get #isActive(): boolean {
    const { self, topology } = this.#deps;
    return this.#steps.size > 0 || memberOf(topology, self)?.state !== undefined;
  }

  /**
   * Resets the state after a start or a split. Schedules a sweep of every partition that this member does not
   * hold, because a crash may have interrupted its deletion.
   */
  #begin(): void {
    const { self, topology, timers } = this.#deps;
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
    this.#pollMs = this.#isActive ? Math.min(POLL_MS, 2 * this.#pollMs) : IDLE_POLL_MS;
    this.#deps.timers.after(this, this.#pollMs);
    this.#leave();
    this.#sweep(nowMs);
    // The next stage needs an exchange too, so a report during a copy would only cost an epoch.
    if (this.#deps.sync.isCopying) return;
    const lagging = this.#laggingOnce();
    const ready = [...this.#steps].filter(([partition, step]) =>
      this.#isReady(partition, step, nowMs, lagging),
    );
    // In the `joint` stage, copied partitions would wait for their batch with a larger quorum.
    if (this.#wakeOnProgress() && ready.every(([, { move }]) => move.stage === "copying"))
      this.#reportAtMs = Infinity;
    this.#reportAtMs = ready.length === 0 ? Infinity : Math.min(this.#reportAtMs, nowMs + REPORT_DELAY_MS);
    const due = ready.length === this.#steps.size || nowMs >= this.#reportAtMs ? ready : [];
    this.#report([...due.map(([partition]) => partition), ...this.#deps.holdings.vacated()], nowMs);
  }

  /** Starts the next exchange at once after progress, or when a stage begins. Returns true after progress. */
  #wakeOnProgress(): boolean {
    const before = this.#due;
    this.#due = 0;
    for (const [partition, { isFenced }] of this.#steps)
      if (isFenced)
        this.#due += this.#otherReplicas(partition).filter((peer) => this.isDue(peer, partition)).length;
    if (this.#due !== before) this.#deps.sync.wake();
    return this.#due < before;
  }

  /** Reports are repeated until the next stage begins, because the planner keeps them for one attempt. */
  #report(partitions: readonly number[], nowMs: number): void {
    const { calls, planner } = this.#deps;
    if (partitions.length === 0 || this.#isReporting || nowMs < this.#repeatAtMs) return;
    this.#repeatAtMs = nowMs + POLL_MS;
    this.#isReporting = true;
    calls.call(planner.current, reportReady, { partitions }, () => (this.#isReporting = false));
  }

  /**
   * Deletes leftover records of partitions that this member no longer holds. A restored member may have
   * skipped the handover, and the new replicas may have been restored from before they had the data. So it
   * first hands such orphaned records over, by becoming a leaving replica (design/recovery.md#orphaned-data).
   */
  #sweep(nowMs: number): void {
    const { self, gcServer, isRecovering, hashTrees } = this.#deps;
    if (isRecovering() || !gcServer.isLoaded) return;
    if (gcServer.history.hasOrphanedData) {
      if (this.#proposer.isBusy || hashTrees.unknown > 0) return;
      const orphaned = new Set([...this.#left.keys()].filter((partition) => hashTrees.mayHold(partition)));
      const count = this.#count;
      if (orphaned.size > 0) {
        this.#proposer.propose((topology) => withDraining(topology, self, orphaned, count));
        return;
      }
      gcServer.history.hasOrphanedData = false;
      gcServer.save(() => undefined);
    }
    for (const [partition, dueMs] of this.#left) {
      if (nowMs < dueMs) continue;
      this.#left.delete(partition);
      this.#remove(partition, () => undefined);
    }
  }

  /** A leaving member proposes its removal once no partition needs it, and stops once that is known. */
  #leave(): void {
    const { self, topology, links, hints, gcServer, events } = this.#deps;
    if (this.#proposer.isBusy || this.#hasLeft) return;
    if (memberOf(topology, self)?.state === "left") {
      // Stop only when a remaining member has this topology too, so that it can tell the others.
      this.#hasLeft = topology.members.some(
        ({ id, state }) => state === undefined && links.epochOf(id) >= topology.epoch,
      );
      if (this.#hasLeft) events.fatal("removed", REMOVED);
      return;
    }
    // Leave only with no hints or orphaned data, which would be deleted with this directory, and only when
    // the others have seen that this member is not needed, because until then they may still send hints.
    if (this.#unneeded === null || !hints.isEmpty || gcServer.history.hasOrphanedData) return;
    if (this.#laggingBehind(this.#unneeded).length === 0)
      this.#proposer.propose((current) => afterLeaving(current, self));
  }

  /**
   * The members of this region that may not have seen a change yet. One that is not connected counts only for
   * `timeoutMsMax`: by then its requests from before have ended, and a new link sends it the topology first.
   * Other regions need not be waited for: they send only to replicas, and writes sent by an older topology
   * are refused.
   */
  #laggingBehind({ epoch, atMs }: Seen): MemberId[] {
    const { self, topology, links, timers, limits } = this.#deps;
    const awaitsAbsent = timers.nowMs() - atMs <= limits.timeoutMsMax;
    return localMembers(topology)
      .filter((member) => member.id !== self && !isUnavailable(member) && links.epochOf(member.id) < epoch)
      .map(({ id }) => id)
      .filter((id) => awaitsAbsent || links.linked(id));
  }

  /** Caches `#laggingBehind` for one pass, because it visits every member, and most steps share an epoch. */
  #laggingOnce(): Lagging {
    const known = new Map<Seen, readonly MemberId[]>();
    return (seen) => known.get(seen) ?? known.set(seen, this.#laggingBehind(seen)).get(seen) ?? [];
  }

  awaited(): PeersByPartition {
    const lagging = this.#laggingOnce();
    return new Map(
      [...this.#steps].map(([partition, step]) => {
        const unverified = this.#otherReplicas(partition).filter((peer) => this.isDue(peer, partition));
        return [
          partition,
          step.isFenced ? unverified : [...unverified, ...this.#unfenced(partition, step, lagging)],
        ];
      }),
    );
  }

  /**
   * The members that may still act on an older topology. A new replica waits for the replicas. A draining
   * replica waits for them to see this stage, and for the other members too, because a coordinator with an
   * older topology may still send it writes. A copying member briefly waits for the connected coordinators,
   * whose writes it would otherwise miss.
   */
  #unfenced(partition: number, { move, seen }: Step, lagging: Lagging): readonly MemberId[] {
    const { topology, links } = this.#deps;
    const isDraining = move.stage === "draining";
    const epoch = isDraining ? seen.epoch : (topology.preferenceLists[partition]?.since ?? 1);
    const replicas = this.#otherReplicas(partition).filter((replica) => links.epochOf(replica) < epoch);
    if (replicas.length > 0 || move.stage === "joint") return replicas;
    if (isDraining) return lagging(seen);
    return this.#isEarly({ move, seen }) ? lagging(seen).filter((id) => links.linked(id)) : [];
  }

  /** Whether a copy may still be put off until this member receives all writes. */
  #isEarly({ move, seen }: Pick<Step, "move" | "seen">): boolean {
    return move.stage === "copying" && this.#deps.timers.nowMs() < seen.atMs + COORDINATORS_WAIT_MS;
  }

  isDue(peer: MemberId, partition: number): boolean {
    const step = this.#steps.get(partition);
    if (step === undefined || step.isRemoving || !this.#otherReplicas(partition).includes(peer)) return false;
    if (!step.isFenced && this.#isEarly(step)) return false;
    const { log, links } = this.#deps;
    // One copy is enough, because `joint` verifies with every replica, even one that is down now.
    const isCopied = (source: MemberId): boolean => log.isIntactSince(source, partition, step.sinceMs);
    if (step.move.stage === "copying" && links.linked(peer) && this.#otherReplicas(partition).some(isCopied))
      return false;
    // A recovering replica may still lack this region's votes, and a new one must not vote without them.
    if (this.#votesWithOthers && step.move.stage === "joint")
      return !log.isIntactSince(peer, partition, step.sinceMs);
    return !log.isVerifiedSince(peer, partition, step.sinceMs);
  }

  wasVerified(partition: number): boolean {
    return this.#steps.get(partition)?.move.stage === "joint";
  }

  #otherReplicas(partition: number): MemberId[] {
    const { self, topology } = this.#deps;
    const { replicas = [] } = topology.preferenceLists[partition] ?? {};
    return replicas.filter((replica) => replica !== self && !isGone(topology, replica));
  }

  /** Advances the work of one stage, and returns whether the partition may enter the next. */
  #isReady(partition: number, step: Step, nowMs: number, lagging: Lagging): boolean {
    const { self, topology, sync, handedOver, budget } = this.#deps;
    const { replicas = [] } = topology.preferenceLists[partition] ?? {};
    const others = this.#otherReplicas(partition);
    const isDraining = step.move.stage === "draining";
    if (!step.isFenced) {
      // A new member closes its links when it begins to serve, which would interrupt the copy.
      if (this.#isEarly(step) && this.#deps.isRecovering()) return false;
      step.isFenced = this.#unfenced(partition, step, lagging).length === 0;
      if (!step.isFenced) return false;
      step.sinceMs = nowMs;
      if (!isDraining) sync.copyMetadataFrom(others);
      return false;
    }
    const isVerified = !others.some((replica) => this.isDue(replica, partition));
    if (!isDraining) return isVerified;
    if (isVerified && !step.isRemoving) {
      assert(!replicas.includes(self), "a member deletes a partition only if it is not one of its replicas");
      step.isRemoving = true;
      handedOver.add(partition);
      const onGranted = (): void => {
        budget.charge("moves", 0, REMOVAL_OPERATIONS);
        // A split, or another move of the partition, replaces the step.
        if (this.#steps.get(partition) === step) this.#remove(partition, () => (step.isRemoved = true));
      };
      budget.request("moves", { onGranted });
    }
    return step.isRemoved;
  }

  #remove(partition: number, ended: () => void): void {
    const slots = slotsOfPartition(partition, this.#deps.topology.preferenceLists.length);
    this.#removals.push({ slots, ended });
    if (this.#removing < REMOVALS_MAX) this.#removeNext();
  }

  #removeNext(): void {
    const next = this.#removals.shift();
    if (next === undefined) return;
    this.#removing++;
    const { self, topology } = this.#deps;
    const { slots } = next;
    // Whether this member needs these slots again. After a split they may span several partitions.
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
    new RangeRemoval(this.#deps, slots, isNeeded, ended).start();
  }
}

function isUnavailable({ state }: MemberInfo): boolean {
  return state === "left" || state === "lost";
}
