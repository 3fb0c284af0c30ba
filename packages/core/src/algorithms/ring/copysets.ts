/**
 * Placement in a large region, where a member should share its partitions with few others, its *partners*. A
 * *copyset* is a set of members that are together the replicas of some partition. With few copysets, two
 * simultaneous failures rarely hit the same partition (Cidon et al., "Copysets: Reducing the Frequency of
 * Data Loss in Cloud Storage", 2013).
 *
 * Replicas therefore move in batches, each from one copyset of one member. A member that gives a whole batch
 * away falls below its fair share, so shares are kept within a tolerance and not within 1.
 *
 * If replicas were spread as widely as possible, each of 1,000 members would share data with 98 others, and
 * every tenth pair of failures would cost some keys their quorum. In a region with more than 32 members, the
 * allocator therefore limits each member to about 14 such *partners*. Simultaneous failures then cause an
 * outage seven times less often.
 */
import { assert } from "../../base/assert.ts";
import type { Steps } from "../../base/steps.ts";
import { NO_MEMBER, NO_CELL, type PlacedReplicas } from "./placed-replicas.ts";

/** A region with at most this many members needs no copysets: all its members may be partners. */
const FEW_MEMBERS = 32;

/** The target number of copysets per member, and so the number of members that repair a lost one. */
export const COPYSETS = 7;

/** Givers whose copysets are compared for each batch. Comparing all would take seconds in a large region. */
const GIVERS = 12;

/** Whether a region is placed in copysets. With few partitions per member, there are few anyway. */
export function hasCopysets(members: number, partitions: number, copies: number): boolean {
  return members > FEW_MEMBERS && copies > 1 && partitions * copies > members * COPYSETS;
}

/** By how many replicas a member may differ from its fair share: half a copyset's partitions. */
export function toleranceOf(share: number): number {
  return Math.max(1, share / (2 * COPYSETS));
}

/** Finds a member for each vacant cell. The vacancies of one copyset go to one member, up to its capacity. */
export function* fillCopysets(placed: PlacedReplicas): Steps {
  const vacant = [...placed.replicas.keys()].filter((cell) => placed.at(cell) === NO_MEMBER);
  for (const cells of placed.byCopyset(vacant)) {
    let taker = NO_MEMBER;
    for (const [at, cell] of cells.entries()) {
      // Loop, because `enter` may put a returning member into its original cell and leave this cell vacant.
      while (placed.at(cell) === NO_MEMBER) {
        if (
          taker === NO_MEMBER ||
          capacityOf(placed, taker) < 1 ||
          placed.entryCell(cell, taker) === NO_CELL
        ) {
          taker = takerOf(placed, cell, cells.length - at);
          yield;
        }
        placed.enter(cell, taker);
      }
    }
  }
}

/** Picks a member for `count` vacancies like `cell`: one short of replicas, or adding the fewest partners. */
function takerOf(placed: PlacedReplicas, cell: number, count: number): number {
  let best = NO_MEMBER;
  let bestCost = Infinity;
  for (let member = 0; member < placed.members; member++) {
    const capacity = capacityOf(placed, member);
    const rank = levelOf(placed, member) <= -1 ? 0 : capacity >= 1 ? 1 : 2;
    if (RANK * rank - RANK / 2 > bestCost) continue;
    const way = placed.entryCell(cell, member);
    if (way === NO_CELL) continue;
    const batch = Math.max(1, Math.min(capacity, count));
    const cost =
      RANK * (way === cell ? rank : rank + 3) +
      (placed.newPartners(cell, member) + 1) / batch +
      Math.max(-1, levelOf(placed, member)) / count;
    if (cost < bestCost) [best, bestCost] = [member, cost];
  }
  assert(best !== NO_MEMBER, "there must be a host for each replica");
  return best;
}

/** Separates the ranks of `takerOf`: far more than any other part of the cost. */
const RANK = 1e6;

/**
 * Moves batches until every member is within its tolerance, as far as single transfers can. A member that was
 * short is filled up to its share, so that it does not fall out of its tolerance again with the next change.
 */
export function* evenCopysets(placed: PlacedReplicas): Steps {
  const all = Array.from({ length: placed.members }, (_, member) => member);
  const fullestFirst = (): number[] => {
    const levels = all.map((member) => levelOf(placed, member));
    return all.toSorted((a, b) => (levels[b] ?? 0) - (levels[a] ?? 0));
  };
  const wantedBy = (member: number): number => Math.round(-(placed.surplus[member] ?? 0));
  const short = new Set(all.filter((member) => levelOf(placed, member) <= -1));
  // Members take one batch each in turn, or the first would get all of the fullest givers' copysets.
  while (short.size > 0) {
    for (const taker of short) {
      const givers = fullestFirst().filter((giver) => !short.has(giver) && levelOf(placed, giver) > 0);
      const overfull = givers.filter((giver) => capacityOf(placed, giver) < 0);
      // Overfull members give first. If others filled the takers, their excess would need extra moves.
      const slack = sumOf([...short], wantedBy) + sumOf(overfull, (giver) => capacityOf(placed, giver));
      const extra = overfull.length === 0 ? Infinity : Math.max(0, Math.round(slack / overfull.length));
      if (wantedBy(taker) < 1 || !moveBatch(placed, givers, taker, wantedBy(taker), extra))
        short.delete(taker);
      yield;
    }
  }
  for (const giver of all.filter((member) => capacityOf(placed, member) < 0)) {
    for (const taker of fullestFirst().toReversed()) {
      if (capacityOf(placed, giver) >= 0 || levelOf(placed, taker) >= 0) break;
      moveBatch(placed, [giver], taker, capacityOf(placed, taker), 0);
      yield;
    }
  }
}

function sumOf(members: readonly number[], amountOf: (member: number) => number): number {
  return members.reduce((sum, member) => sum + amountOf(member), 0);
}

/**
 * Moves up to `wanted` replicas of one copyset to `taker`, from one of the first `givers`. A giver loses at
 * most `extra` more replicas than necessary. Returns false if no giver has a suitable replica.
 */
function moveBatch(
  placed: PlacedReplicas,
  givers: readonly number[],
  taker: number,
  wanted: number,
  extra: number,
): boolean {
  let best: readonly number[] = [];
  let bestCost = Infinity;
  let compared = 0;
  for (const giver of givers) {
    const must = Math.max(0, -capacityOf(placed, giver));
    const may = Math.ceil((placed.surplus[giver] ?? 0) + toleranceOf(placed.shareOf(giver))) - 1;
    const size = Math.min(wanted, may, must > 0 ? must + extra : Infinity);
    const copysets =
      size < 1 ? [] : placed.copysetsOf(giver).filter(([cell = 0]) => placed.mayOccupy(cell, taker));
    for (const copyset of copysets) {
      const [cell = 0, count] = [copyset[0], Math.min(size, copyset.length)];
      const pairs = placed.newPartners(cell, taker) - placed.lostPartners(cell, count);
      const cost = (pairs + PAIRS_OF_BATCH) / count - (must > 0 ? RANK : 0);
      if (cost < bestCost) [best, bestCost] = [copyset.slice(0, count), cost];
    }
    if (copysets.length > 0 && ++compared === GIVERS) break;
  }
  // With fewer zones than replicas, the rules also depend on the position, which differs within a copyset.
  for (const cell of best) if (placed.mayOccupy(cell, taker)) placed.put(cell, taker);
  return best.length > 0;
}

/** A batch counts as this many new pairs of partners, so that large batches are always preferred. */
const PAIRS_OF_BATCH = 2;

/** A member's surplus in units of its tolerance. It must end up between -1 and 1. */
export function levelOf(placed: PlacedReplicas, member: number): number {
  return (placed.surplus[member] ?? 0) / toleranceOf(placed.shareOf(member));
}

/** How many more replicas fit within a member's tolerance; negative if it has too many. */
function capacityOf(placed: PlacedReplicas, member: number): number {
  return Math.ceil(toleranceOf(placed.shareOf(member)) - (placed.surplus[member] ?? 0)) - 1;
}
