/** Decides which partitions move next, so that members have their fair shares and those that leave have nothing. */
import type { MemberId } from "../model/member.ts";
import type { PreferenceList, RegionId, Topology } from "../model/topology.ts";
import { candidatesOf, hostCount } from "../ring/domains.ts";
import { withArrived } from "../ring/placement.ts";
import { rebalance } from "../ring/rebalance.ts";
import { fromAll, localMembers, otherRegions } from "../ring/regions.ts";
import { awaitedHere, takenOver } from "./handovers.ts";
import { lostAmong, withLostReplaced } from "./lost-replicas.ts";
import { followedBy, isGone } from "./succession.ts";

/**
 * Where partitions should be. A plan is kept while the members stay the same and partitions follow it: planned anew from
 * halfway, more would move.
 */
export class Goals {
  readonly #fallbacksMax: number;
  #members = "";
  /** The lists when the plan was last used. */
  #from: readonly PreferenceList[] = [];
  #lists: readonly PreferenceList[] = [];

  constructor(fallbacksMax: number) {
    this.#fallbacksMax = fallbacksMax;
  }

  /** `lists`: as they are, or will be when what moves now has arrived. */
  of(topology: Topology, lists: readonly PreferenceList[]): readonly PreferenceList[] {
    const members = localMembers(topology);
    const staying = members.filter(({ state }) => state === undefined);
    if (hostCount(staying) < topology.replicas) {
      // Members of a region that leaves may be given up without others in their place.
      const isLeaving = topology.regions?.find(({ id }) => id === topology.region)?.change?.kind === "leaves";
      return isLeaving ? lists : withLostReplaced(lists, members, staying);
    }
    const candidates = candidatesOf(staying);
    const key = JSON.stringify([lists.length, topology.replicas, candidates]);
    if (this.#members !== key || !this.#isFollowedBy(lists)) {
      this.#members = key;
      const [copies, fallbacksMax] = [topology.replicas, this.#fallbacksMax];
      this.#lists = rebalance({ members: candidates, lists, copies, fallbacksMax });
    }
    this.#from = lists;
    return this.#lists;
  }

  /** False when partitions have moved by another member's plan. This plan would then move them a second time. */
  #isFollowedBy(lists: readonly PreferenceList[]): boolean {
    const known = [this.#from, this.#lists];
    return lists.every(({ replicas }, partition) =>
      replicas.every((id) => known.some((each) => each[partition]?.replicas.includes(id) === true)),
    );
  }
}

export interface BalanceOptions {
  readonly goals: Goals;
  /** So many partitions a member copies at a time: those that wait get no writes that it would have to catch up with. */
  readonly atOnce: number;
  readonly isReachable: (member: MemberId) => boolean;
}

/**
 * For the region that the topology is seen from. Null: nothing is to be moved, or something moves still. The next epoch has one guest at most in each partition; when these
 * have settled, it is asked again. A member that has left or is lost, and has no partition, is no member any more.
 */
export function balanced(topology: Topology, options: BalanceOptions): Topology | null {
  const { members, preferenceLists: lists } = topology;
  if (lists.some(({ guest }) => guest !== undefined)) return null;
  // Which members have what another region acknowledged is known of the replicas as they are.
  const isStill = topology.isPaused === true || awaitedHere(topology).length > 0;
  const copies = isStill ? topology.replicas : replicasPossible(topology);
  if (copies > topology.replicas) return followedBy(topology, { replicas: copies });
  const next = isStill ? lists : nextMoves(topology, options);
  const isListed = (id: MemberId) =>
    next.some(({ replicas, fallbacks }) => replicas.includes(id) || fallbacks.includes(id));
  const others = new Set(otherRegions(topology).map(({ name }) => name));
  const needed = members.filter(({ id, state, region }) => {
    const mayStay = state === undefined || state === "leaves" || others.has(region);
    return mayStay || isListed(id) || options.isReachable(id);
  });
  const isSame = next.every((list, partition) => list === lists[partition]);
  if (isSame && needed.length === members.length) return null;
  return followedBy(topology, { members: needed, preferenceLists: next });
}

/**
 * As many as the largest n of a namespace, once each region has the hosts. It never shrinks: a member on the last of so many hosts
 * can only be replaced.
 */
function replicasPossible(topology: Topology): number {
  const { namespaces, replicas, regions = [] } = topology;
  if (regions.some(({ change }) => change !== undefined)) return replicas;
  const hosts = fromAll(topology).map((seen) => {
    return hostCount(localMembers(seen).filter(({ state }) => state === undefined));
  });
  const wanted = Math.max(...namespaces.map(({ n }) => n));
  return Math.max(replicas, Math.min(wanted, ...hosts));
}

function nextMoves(topology: Topology, { goals: known, atOnce }: BalanceOptions): readonly PreferenceList[] {
  const lists = topology.preferenceLists;
  const goals = known.of(topology, lists);
  // A namespace with a smaller n has the first replicas alone, so for it another order is a move.
  const mayReorder = topology.namespaces.every(({ n }) => n >= topology.replicas);
  const lost = lostAmong(topology.members);
  const arriving = new Map<MemberId, number>();
  return lists.map((list, partition) => {
    const next = towards(list, goals[partition] ?? list, mayReorder, lost);
    if (next.guest === undefined) return next;
    const before = arriving.get(next.guest.member) ?? 0;
    if (before >= atOnce) return list;
    arriving.set(next.guest.member, before + 1);
    return next;
  });
}

function towards(
  list: PreferenceList,
  goal: PreferenceList,
  mayReorder: boolean,
  lost: ReadonlySet<MemberId>,
): PreferenceList {
  const { replicas } = list;
  const missing = goal.replicas.filter((each) => !replicas.includes(each));
  // A lost replica is replaced before any other move, which would enlarge quorums that have no replica to spare.
  const vacant = replicas.findIndex((each) => lost.has(each) && !goal.replicas.includes(each));
  const member = missing.find((each) => !mayReorder && each === goal.replicas[vacant]) ?? missing[0];
  const isShort = replicas.length < goal.replicas.length;
  // It takes the place of one that leaves; with that of one that stays, that one would have to be copied back.
  const place = mayReorder
    ? replicas.findIndex((each) => !goal.replicas.includes(each))
    : goal.replicas.findIndex((each) => !replicas.includes(each));
  const position = vacant >= 0 ? vacant : isShort ? replicas.length : place;
  const busy = member === undefined ? replicas : [...replicas, member];
  const fallbacks = goal.fallbacks.filter((fallback) => !busy.includes(fallback));
  if (member !== undefined) return { ...list, fallbacks, guest: { member, position, stage: "fills" } };
  const ordered = mayReorder ? goal.replicas : replicas;
  if (fallbacks.join() === list.fallbacks.join() && ordered.join() === replicas.join()) return list;
  return { ...list, replicas: ordered, fallbacks };
}

/** What is to move until every member has its share. */
export interface MovePlan {
  /** Replicas that members have not copied yet. */
  readonly replicas: number;
  /** Partitions that move now, or hand over what is left. */
  readonly moving: number;
  /** Members that cannot be reached and without which partitions that move now do not arrive. */
  readonly awaited: readonly MemberId[];
  /** Of how many partitions each member is to be a replica. */
  readonly goals: ReadonlyMap<MemberId, number>;
  /** What the average partition holds. */
  readonly partitionBytes: number;
}

/** In all regions. `goalsOf`: for each of them, by its id; 0 where there is one. */
export function movePlan(
  topology: Topology,
  goalsOf: (region: RegionId) => Goals,
  isReachable: BalanceOptions["isReachable"],
  partitionBytes: number,
): MovePlan {
  const replicas = replicasPossible(topology);
  const whole = replicas > topology.replicas ? followedBy(topology, { replicas }) : topology;
  const plans = fromAll(whole).map((seen) => {
    return planOf(seen, { goals: goalsOf(seen.region ?? 0), isReachable }, partitionBytes);
  });
  const awaited = new Set(plans.flatMap((plan) => plan.awaited));
  return {
    replicas: plans.reduce((sum, plan) => sum + plan.replicas, 0),
    moving: plans.reduce((sum, plan) => sum + plan.moving, 0),
    awaited: [...awaited].toSorted((a, b) => a - b),
    goals: new Map(plans.flatMap((plan) => [...plan.goals])),
    partitionBytes,
  };
}

function planOf(
  topology: Topology,
  { goals: known, isReachable }: Omit<BalanceOptions, "atOnce">,
  partitionBytes: number,
): MovePlan {
  const awaited = new Set<MemberId>();
  let replicas = 0;
  let moving = 0;
  const settled = topology.preferenceLists.map((list) => {
    const { guest } = list;
    if (guest === undefined) return list;
    moving++;
    for (const id of [...list.replicas, guest.member])
      if (!isReachable(id) && !isGone(topology, id)) awaited.add(id);
    if (guest.stage === "leaves") return list;
    replicas++;
    return { ...list, replicas: withArrived(list.replicas, guest) };
  });
  // Nothing begins to move here before they have answered.
  for (const { from } of takenOver(topology)) {
    const there = topology.regions?.find(({ id }) => id === from)?.name;
    for (const { id, region } of topology.members)
      if (region === there && !isReachable(id) && !isGone(topology, id)) awaited.add(id);
  }
  const goals = new Map(localMembers(topology).map(({ id }) => [id, 0]));
  for (const [partition, goal] of known.of(topology, settled).entries()) {
    for (const id of goal.replicas) {
      goals.set(id, (goals.get(id) ?? 0) + 1);
      if (settled[partition]?.replicas.includes(id) === false) replicas++;
    }
  }
  return { replicas, moving, awaited: [...awaited], goals, partitionBytes };
}
