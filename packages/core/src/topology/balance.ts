/** Decides which partitions move next, until every member has its fair share and leaving members hold no data. */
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
 * Computes and caches the target placement of partitions. A plan is kept while the members stay the same and the moves
 * follow it, because replanning halfway would move more data.
 */
export class Goals {
  readonly #fallbacksMax: number;
  #members = "";
  /** The preference lists passed to the last call of `of`. */
  #from: readonly PreferenceList[] = [];
  #lists: readonly PreferenceList[] = [];

  constructor(fallbacksMax: number) {
    this.#fallbacksMax = fallbacksMax;
  }

  /** Returns the target preference lists. `lists` are the current lists, or those after the moves in progress have completed. */
  of(topology: Topology, lists: readonly PreferenceList[]): readonly PreferenceList[] {
    const members = localMembers(topology);
    const staying = members.filter(({ state }) => state === undefined);
    if (hostCount(staying) < topology.replicas) {
      // With too few hosts, only replace lost replicas. A region that is leaving needs no replacements at all.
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

  /**
   * Whether `lists` are consistent with the cached plan. False if partitions have moved by another member's plan, in
   * which case this plan would move them a second time.
   */
  #isFollowedBy(lists: readonly PreferenceList[]): boolean {
    const known = [this.#from, this.#lists];
    return lists.every(({ replicas }, partition) =>
      replicas.every((id) => known.some((each) => each[partition]?.replicas.includes(id) === true)),
    );
  }
}

export interface BalanceOptions {
  readonly goals: Goals;
  /**
   * Most partitions that a member copies at a time. A small batch limits the writes that it misses while copying and
   * must catch up on.
   */
  readonly atOnce: number;
  readonly isReachable: (member: MemberId) => boolean;
}

/**
 * Returns the next topology on the way to a balanced placement of the region that `topology` is seen from. Returns null
 * if there is nothing to do or a move is in progress. Each step starts at most one move per partition; call again when
 * these have finished. Also drops members that have left or are lost, once no partition lists them.
 */
export function balanced(topology: Topology, options: BalanceOptions): Topology | null {
  const { members, preferenceLists: lists } = topology;
  if (lists.some(({ move }) => move !== undefined)) return null;
  // Start no moves while paused or during a handover between regions, whose `ready` list refers to the current replicas.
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
 * Returns the replicas per partition that are possible now: the largest n of any namespace, once every region has
 * enough hosts. The number never shrinks, so with just enough hosts a member can be replaced but not removed.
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
  // A namespace with a smaller n uses only the first replicas, so reordering a list would move its data.
  const mayReorder = topology.namespaces.every(({ n }) => n >= topology.replicas);
  const lost = lostAmong(topology.members);
  const arriving = new Map<MemberId, number>();
  return lists.map((list, partition) => {
    const next = towards(list, goals[partition] ?? list, mayReorder, lost);
    if (next.move === undefined) return next;
    const before = arriving.get(next.move.member) ?? 0;
    if (before >= atOnce) return list;
    arriving.set(next.move.member, before + 1);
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
  // Take the position of a replica that is not in the goal. Replacing one that stays would mean copying its data back later.
  const place = mayReorder
    ? replicas.findIndex((each) => !goal.replicas.includes(each))
    : goal.replicas.findIndex((each) => !replicas.includes(each));
  const position = vacant >= 0 ? vacant : isShort ? replicas.length : place;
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
  /** Number of partitions with a move in progress, including those whose replaced replica is still handing over. */
  readonly moving: number;
  /** Unreachable members that hold up the moves. */
  readonly awaited: readonly MemberId[];
  /** Each member's target number of partitions. */
  readonly goals: ReadonlyMap<MemberId, number>;
  /** Average size of a partition in bytes. */
  readonly partitionBytes: number;
}

/**
 * Sums up the remaining moves of all regions. `goalsOf` returns a region's `Goals` by its id, which is 0 in a
 * single-region cluster.
 */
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
    const { move } = list;
    if (move === undefined) return list;
    moving++;
    for (const id of [...list.replicas, move.member])
      if (!isReachable(id) && !isGone(topology, id)) awaited.add(id);
    if (move.stage === "draining") return list;
    replicas++;
    return { ...list, replicas: withArrived(list.replicas, move) };
  });
  // No move starts during a handover from another region, so that region's unreachable members hold up the moves too.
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
