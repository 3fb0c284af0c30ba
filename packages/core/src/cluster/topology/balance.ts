/** Decides which partitions move next, until all members have their fair share and leaving ones have none. */
import { type Steps, finished, mapped } from "../../base/steps.ts";
import type { MemberId } from "../../model/member.ts";
import type { PreferenceList, RegionId, Topology } from "../../model/topology.ts";
import { candidatesOf, hostCount } from "../../algorithms/ring/domains.ts";
import { electorateOf, succeeding, withArrived, withFormers } from "../../algorithms/ring/placement.ts";
import { rebalancing } from "../../algorithms/ring/rebalance.ts";
import {
  fromAll,
  listsOfAll,
  localMembers,
  namesOfRegions,
  otherRegions,
  localRegion,
} from "../../algorithms/ring/regions.ts";
import { awaitedHere, takenOver } from "./handovers.ts";
import { lostAmong, withLostReplaced, withoutMove } from "./lost-replicas.ts";
import { followedBy, isGone } from "./succession.ts";
import { votersAwaited } from "./voters.ts";

/**
 * Computes and caches the target placement of partitions. A plan is kept while the members stay the same and
 * the moves follow it, because replanning halfway would move more data.
 */
export class PlacementTargets {
  readonly #maxFallbacks: number;
  #members = "";
  /** The preference lists passed to the last call of `of`. */
  #from: readonly PreferenceList[] = [];
  #lists: readonly PreferenceList[] = [];

  constructor(maxFallbacks: number) {
    this.#maxFallbacks = maxFallbacks;
  }

  /** Returns the target lists. `lists` are the current ones, or those after the moves in progress. */
  *of(topology: Topology, lists: readonly PreferenceList[]): Steps<readonly PreferenceList[]> {
    const members = localMembers(topology);
    const staying = members.filter(({ state }) => state === undefined);
    if (hostCount(staying) < topology.replicas) {
      // With too few hosts, only replace lost replicas. A leaving region needs no replacements.
      const isLeaving = localRegion(topology).change?.kind === "leaving";
      return isLeaving ? lists : withLostReplaced(lists, members, staying);
    }
    const candidates = candidatesOf(staying);
    const key = JSON.stringify([lists.length, topology.replicas, candidates]);
    if (this.#members !== key || !this.#isFollowedBy(lists)) {
      const copies = topology.replicas;
      const maxFallbacks = this.#maxFallbacks;
      this.#lists = yield* rebalancing({ members: candidates, lists, copies, maxFallbacks });
      this.#members = key;
    }
    this.#from = lists;
    return this.#lists;
  }

  /**
   * Whether `lists` are consistent with the cached plan. False if partitions have moved by another member's
   * plan, in which case this plan would move them a second time.
   */
  #isFollowedBy(lists: readonly PreferenceList[]): boolean {
    return lists.every(({ replicas }, partition) => {
      const [from = [], goal = []] = [this.#from[partition]?.replicas, this.#lists[partition]?.replicas];
      return replicas === from || replicas.every((id) => from.includes(id) || goal.includes(id));
    });
  }
}

export interface BalanceOptions {
  readonly goals: PlacementTargets;
  /** Maximum number of partitions that a member copies at a time. */
  readonly concurrency: number;
  /** Whether a member is connected. */
  readonly isReachable: (member: MemberId) => boolean;
}

/**
 * Returns the next topology on the way to a balanced placement of the region that `topology` is seen from.
 * Returns null if nothing can begin now. A partition has one move at a time, and waits for no other
 * partition; call again when the topology or the reachable members have changed. Also drops members that have
 * left or are lost, once no partition needs them.
 */
export function* balancing(topology: Topology, options: BalanceOptions): Steps<Topology | null> {
  const { members, preferenceLists: lists } = topology;
  const unblocked = lists.map((list, partition) =>
    blocksQuorums(topology, partition, options.isReachable) ? withoutMove(list) : list,
  );
  if (unblocked.some((list, partition) => list !== lists[partition]))
    return followedBy(topology, { preferenceLists: unblocked });
  // Start no moves while paused, or during a handover, whose `ready` list refers to current replicas.
  const isStill = topology.isPaused || awaitedHere(topology).length > 0;
  const copies = isStill ? topology.replicas : replicasPossible(topology);
  if (copies > topology.replicas)
    return lists.some(({ move }) => move !== undefined) ? null : followedBy(topology, { replicas: copies });
  const moving = isStill ? lists : yield* nextMoves(topology, options);
  const isListed = (id: MemberId) =>
    moving.some(
      ({ replicas, fallbacks, move }) =>
        replicas.includes(id) || fallbacks.includes(id) || move?.member === id,
    );
  const others = new Set(otherRegions(topology).map(({ name }) => name));
  const dropped = new Set<MemberId>();
  for (const { id, state, region } of members) {
    if (state === undefined || state === "leaving" || others.has(region) || options.isReachable(id)) continue;
    if (!isListed(id)) dropped.add(id);
    yield;
  }
  if (dropped.size === 0 && moving.every((list, partition) => list === lists[partition])) return null;
  const preferenceLists = moving.map((list) =>
    list.formers?.some((id) => dropped.has(id)) === true
      ? withFormers(
          list,
          list.formers.filter((id) => !dropped.has(id)),
        )
      : list,
  );
  yield;
  return followedBy(topology, { members: members.filter(({ id }) => !dropped.has(id)), preferenceLists });
}

/**
 * Whether a partition's moving member counts toward its quorums, and is down together with a replica. The
 * other replicas would be a quorum without the move, so the planner cancels it. This happens when a zone
 * fails, because a partition usually moves within its zone.
 */
function blocksQuorums(
  topology: Topology,
  partition: number,
  isReachable: BalanceOptions["isReachable"],
): boolean {
  const { replicas = [], move } = topology.preferenceLists[partition] ?? {};
  if (move?.stage !== "joint" || isReachable(move.member) || replicas.every(isReachable)) return false;
  return electorateOf(topology, topology.replicas, partition).extra > 0;
}

export function balanced(topology: Topology, options: BalanceOptions): Topology | null {
  return finished(balancing(topology, options));
}

/**
 * Returns the replicas per partition that are possible now: the largest n of any namespace, once every region
 * has enough hosts. The number never shrinks, so with just enough hosts a member can be replaced but not
 * removed.
 */
function replicasPossible(topology: Topology): number {
  const { namespaces, replicas, regions } = topology;
  if (regions.some(({ change }) => change !== undefined)) return replicas;
  const hosts = fromAll(topology).map((seen) => {
    return hostCount(localMembers(seen).filter(({ state }) => state === undefined));
  });
  const wanted = Math.max(...namespaces.map(({ n }) => n));
  return Math.max(replicas, Math.min(wanted, ...hosts));
}

/** The replicas that each partition has once its move is complete. */
function settledLists({ preferenceLists }: Topology): readonly PreferenceList[] {
  return preferenceLists.map((list) => {
    const { replicas, move } = list;
    return move === undefined || move.stage === "draining"
      ? list
      : { ...list, replicas: withArrived(replicas, move) };
  });
}

/**
 * Starts the moves that can run now. A move needs all replicas of its partition to finish, so one that waits
 * for an unavailable member does not count against `concurrency`, and only a repair starts in that situation,
 * because it at least adds a copy. Repairs come first, and do not wait for other moves.
 */
function* nextMoves(topology: Topology, options: BalanceOptions): Steps<readonly PreferenceList[]> {
  const { concurrency, isReachable } = options;
  const lists = topology.preferenceLists;
  const goals = yield* options.goals.of(topology, settledLists(topology));
  // A namespace with a smaller n uses only the first replicas, so reordering a list would move its data.
  const mayReorder = topology.namespaces.every(({ n }) => n >= topology.replicas);
  const lost = lostAmong(topology.members);
  const { down, repaired } = repairsAmongReachable(topology, isReachable);
  const next = yield* mapped(lists, (list, partition) => {
    if (list.move !== undefined) return list;
    const goal = goals[partition] ?? list;
    const planned = towards(list, goal, mayReorder, lost);
    const { replicas } = repaired[partition] ?? list;
    const isDiverted = down.has(planned.move?.member ?? 0) && replicas.join() !== list.replicas.join();
    return succeeding(list, isDiverted ? towards(list, { ...goal, replicas }, mayReorder, lost) : planned);
  });
  const moves = [...next.entries()].flatMap(([partition, { replicas, move }]) => {
    if (move === undefined || move.stage === "draining") return [];
    const canRun = [move.member, ...replicas].every((id) => lost.has(id) || isReachable(id));
    const isNew = lists[partition]?.move === undefined;
    const isRepair = replicas.some((id) => lost.has(id));
    const mayStart = isRepair ? isReachable(move.member) : canRun;
    return {
      partition,
      member: move.member,
      canRun,
      mayStart,
      isNew,
      rank: (isRepair ? 0 : 2) + (isNew ? 1 : 0),
    };
  });
  const arriving = new Map<MemberId, number>();
  for (const { partition, member, canRun, mayStart, isNew } of moves.toSorted((a, b) => a.rank - b.rank)) {
    const count = arriving.get(member) ?? 0;
    if (isNew && (!mayStart || count >= concurrency)) next[partition] = lists[partition] ?? EMPTY_LIST;
    else if (canRun) arriving.set(member, count + 1);
  }
  return next;
}

/**
 * The members that are down, and a placement that replaces lost replicas without them. A repair uses it
 * instead of waiting for its planned member, and later moves restore the balance. A member without data is
 * waited for: it was just added as the replacement.
 */
function repairsAmongReachable(
  topology: Topology,
  isReachable: BalanceOptions["isReachable"],
): { down: ReadonlySet<MemberId>; repaired: readonly PreferenceList[] } {
  const members = localMembers(topology);
  const lists = lostAmong(members).size === 0 ? [] : topology.preferenceLists;
  const staying = members.filter(({ state }) => state === undefined);
  const holders = new Set(lists.flatMap(({ replicas }) => replicas));
  const down = new Set(staying.map(({ id }) => id).filter((id) => holders.has(id) && !isReachable(id)));
  const takers = staying.filter(({ id }) => isReachable(id));
  return { down, repaired: down.size === 0 ? [] : withLostReplaced(lists, members, takers) };
}

const EMPTY_LIST: PreferenceList = { replicas: [], fallbacks: [] };

function towards(
  list: PreferenceList,
  goal: PreferenceList,
  mayReorder: boolean,
  lost: ReadonlySet<MemberId>,
): PreferenceList {
  const { replicas } = list;
  const missing = goal.replicas.filter((each) => !replicas.includes(each));
  // A lost replica is replaced first, because other moves would enlarge quorums that have no spare.
  const vacant = replicas.findIndex((each) => lost.has(each) && !goal.replicas.includes(each));
  const member = missing.find((each) => !mayReorder && each === goal.replicas[vacant]) ?? missing[0];
  const isShort = replicas.length < goal.replicas.length;
  // Replace a replica that is not in the goal. One that stays would need its data copied back later.
  const replaceable = mayReorder
    ? replicas.findIndex((each) => !goal.replicas.includes(each))
    : goal.replicas.findIndex((each) => !replicas.includes(each));
  const position = vacant >= 0 ? vacant : isShort ? replicas.length : replaceable;
  const busy = member === undefined ? replicas : [...replicas, member];
  const fallbacks = goal.fallbacks.filter((fallback) => !busy.includes(fallback));
  if (member !== undefined) return { ...list, fallbacks, move: { member, position, stage: "copying" } };
  const ordered = mayReorder ? goal.replicas : replicas;
  if (fallbacks.join() === list.fallbacks.join() && ordered.join() === replicas.join()) return list;
  return { ...list, replicas: ordered, fallbacks };
}

/** Summary of the moves that remain until every member has its fair share. */
export interface MovePlan {
  /** Number of replicas that still have to be copied. */
  readonly replicas: number;
  /** Number of partitions with a move in progress, including the `draining` stage. */
  readonly moving: number;
  /** Unreachable members that block the moves. */
  readonly awaited: readonly MemberId[];
  /** Each member's target number of partitions. */
  readonly goals: ReadonlyMap<MemberId, number>;
  /** Average size of a partition in bytes. */
  readonly partitionBytes: number;
}

/** Sums up the remaining moves of all regions. `goalsOf` returns a region's targets by its ID. */
export function movePlan(
  topology: Topology,
  goalsOf: (region: RegionId) => PlacementTargets,
  isReachable: BalanceOptions["isReachable"],
  partitionBytes: number,
): MovePlan {
  const plans = fromAll(withAllReplicas(topology)).map((seen) => {
    return planOf(seen, { goals: goalsOf(seen.region), isReachable }, partitionBytes);
  });
  const awaited = new Set(plans.flatMap((plan) => plan.awaited));
  if (plans.some((plan) => plan.replicas + plan.moving > 0))
    for (const voter of votersAwaited(topology, isReachable)) awaited.add(voter);
  return {
    replicas: plans.reduce((sum, plan) => sum + plan.replicas, 0),
    moving: plans.reduce((sum, plan) => sum + plan.moving, 0),
    awaited: [...awaited].toSorted((a, b) => a - b),
    goals: new Map(plans.flatMap((plan) => [...plan.goals])),
    partitionBytes,
  };
}

/** The topology with the preference lists that all regions will have after their moves, for forecasts. */
export function* targetTopology(
  topology: Topology,
  goalsOf: (region: RegionId) => PlacementTargets,
): Steps<Topology> {
  const whole = withAllReplicas(topology);
  const targets = new Map<RegionId, readonly PreferenceList[]>();
  for (const seen of fromAll(whole))
    targets.set(seen.region, yield* goalsOf(seen.region).of(seen, settledLists(seen)));
  return { ...whole, ...listsOfAll(whole, ({ region }) => targets.get(region) ?? []) };
}

function withAllReplicas(topology: Topology): Topology {
  const replicas = replicasPossible(topology);
  return replicas > topology.replicas ? followedBy(topology, { replicas }) : topology;
}

function planOf(
  topology: Topology,
  { goals: known, isReachable }: Omit<BalanceOptions, "concurrency">,
  partitionBytes: number,
): MovePlan {
  const awaited = new Set<MemberId>();
  const need = (members: readonly MemberId[]): void => {
    for (const id of members) if (!isReachable(id) && !isGone(topology, id)) awaited.add(id);
  };
  let replicas = 0;
  let moving = 0;
  for (const { replicas: members, move } of topology.preferenceLists) {
    if (move === undefined) continue;
    moving++;
    if (move.stage !== "draining") replicas++;
    need([...members, move.member]);
  }
  // No move starts during a handover, so the source region's unreachable members block moves too.
  for (const { from } of takenOver(topology)) {
    const there = namesOfRegions(topology, from);
    need(topology.members.filter(({ region }) => there.includes(region)).map(({ id }) => id));
  }
  const goals = new Map(localMembers(topology).map(({ id }) => [id, 0]));
  const settled = settledLists(topology);
  for (const [partition, goal] of finished(known.of(topology, settled)).entries()) {
    const present = settled[partition]?.replicas ?? [];
    for (const id of goal.replicas) {
      goals.set(id, (goals.get(id) ?? 0) + 1);
      if (present.includes(id)) continue;
      replicas++;
      need([...present, id]);
    }
  }
  return { replicas, moving, awaited: [...awaited], goals, partitionBytes };
}
