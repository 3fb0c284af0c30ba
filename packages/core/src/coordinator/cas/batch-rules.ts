/** Collects what the decision of a batch depends on, apart from the key's record and recorded outcomes. */
import type { Limits } from "../../model/limits.ts";
import type { MemberId } from "../../model/member.ts";
import { type NamespaceId, type PolicyTraits, SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import type { Epoch, RegionId } from "../../model/topology.ts";
import type { Programs } from "../../ports/programs.ts";
import { type Ballot, NO_BALLOT } from "../../algorithms/paxos/ballot.ts";
import { hasQuorum } from "../../algorithms/quorum/regions.ts";
import type { TokenScope } from "../../algorithms/version/context-token.ts";
import { ALL_REGIONS, NO_PLAIN_WRITES } from "../../algorithms/version/dot.ts";
import { HLC_TICKS } from "../../algorithms/version/hlc.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import { isQuorumOutOfSpace } from "../operation/disk-space.ts";
import type { Acceptors } from "./acceptors.ts";
import type { MergeRules } from "./merge-write.ts";

export interface BatchRules extends MergeRules {
  /** The ballot at which the batch will be proposed; `NO_BALLOT` if the proposer has none yet. */
  readonly ballot: Ballot;
  readonly limits: Limits;
  readonly programs: Programs;
  readonly policy: PolicyTraits;
  /** See `KeyPlacement.isLww`. */
  readonly isLww: boolean;
  readonly hasGlobalKeys: boolean;
  readonly scope: TokenScope;
  /** How far the time in a member's region is ahead of `nowMs`. */
  readonly regionOffsetMs: (member: MemberId) => number;
  /** Epoch in which the current actor of conditional writes began, for their dots (`cas-actor.ts`). */
  readonly actorEpoch: Epoch;
  /**
   * Requests with an ID up to this clock may have lost their recorded outcomes. Unlike `actorFloor`, this
   * floor is raised only by a loss of data, not by a restart.
   */
  readonly outcomesFloor: number;
  /** The region whose plain writes may overtake these writes, or `NO_PLAIN_WRITES`, or `ALL_REGIONS`. */
  readonly region: RegionId;
  /** Requests with an ID (a hybrid clock value) below this are too old to be decided. */
  readonly oldest: number;
  /** Whether too few acceptors have disk space. Writes may then only delete, shrink or expire a value. */
  readonly isDiskFull: boolean;
  /**
   * Whether the delete of an absent `merge` key is left out: it would use an acceptor's disk reserve, and
   * there is no other region in which it could erase a write.
   */
  readonly skipsAbsentDeletes: boolean;
}

/** The rules for a proposal at `ballot`. `reportedFloor` is the acceptors' highest actor floor. */
export function batchRules(
  deps: CoordinatorDeps,
  acceptors: Acceptors,
  ballot = NO_BALLOT,
  reportedFloor = 0,
): BatchRules {
  const { self, limits, programs, placement, topology, clusterHash, clock, issuer } = deps;
  const { namespace } = acceptors;
  const { actorEpoch } = placement.decisionOf(namespace);
  return {
    self,
    ballot,
    limits,
    programs,
    policy: placement.traitsOf(namespace),
    isLww: placement.isLww(namespace),
    hasGlobalKeys: placement.hasGlobalKeys(namespace),
    scope: { cluster: clusterHash, namespace },
    // No replica that answered has a later time, because clocks are adopted from incoming frames.
    nowMs: clock.nowMs(),
    regionOffsetMs: clock.expiry.regionOffsetMs,
    actorEpoch,
    actorFloor: actorFloorOf(deps, acceptors, reportedFloor),
    outcomesFloor: reportedFloor,
    region: baseRegionOf(deps, namespace),
    oldest: clock.reading() - limits.recordAgeMsMax * HLC_TICKS,
    isDiskFull: namespace !== SYSTEM_NAMESPACE && isQuorumOutOfSpace(deps, acceptors.regions),
    skipsAbsentDeletes: topology.regions.length === 1 && acceptors.members.some((id) => deps.isDiskFull(id)),
    issue: (floor: number) => (clock.tooFarAhead(floor) ? 0 : issuer.issue(floor)),
  };
}

function baseRegionOf({ placement, topology }: CoordinatorDeps, namespace: NamespaceId): RegionId {
  if (placement.hasGlobalKeys(namespace)) return ALL_REGIONS;
  return placement.hasChangedPolicy(namespace) ? NO_PLAIN_WRITES : topology.region;
}

/**
 * Returns the actor floor of a proposal: the lowest clock since which a quorum of the answering acceptors has
 * certainly lost nothing. It is above the floor that they `reported` if they may have been rolled back
 * (design/recovery.md#rollbacks).
 */
function actorFloorOf(
  { rollbacks }: CoordinatorDeps,
  { members, regions, poll }: Acceptors,
  reported: number,
): number {
  if (members.every((id) => rollbacks.floorOf(id) <= reported)) return reported;
  const isEnough = (floor: number): boolean =>
    hasQuorum(regions, (id) => poll.hasPositiveReply(id) && rollbacks.floorOf(id) <= floor);
  const floors = members.map((id) => rollbacks.floorOf(id)).toSorted((a, b) => a - b);
  return Math.max(reported, floors.find(isEnough) ?? Math.max(...floors));
}
