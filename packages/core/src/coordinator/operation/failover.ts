/**
 * Routes the requests for a `merge` key in a cluster with regions (design/regions.md#failover): which region
 * serves a request, and whose records it must include. Reads, scans and writes all use these rules.
 */
import type { Bytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import type { NamespaceId } from "../../model/namespace.ts";
import type { Region, RegionId } from "../../model/topology.ts";
import { ALL, QUORUM, replicasNeeded } from "../../algorithms/quorum/needed.ts";
import { majorityOf } from "../../algorithms/quorum/regions.ts";
import { partitionOfSlot } from "../../algorithms/ring/placement.ts";
import { regionNameOf, regionsServing } from "../../algorithms/ring/regions.ts";
import type { FailoverOption } from "../request/request.ts";
import { type CoordinatorDeps, exceedsMajority, reachableAmong } from "./coordination.ts";
import { majorityElsewhere } from "./failover-reports.ts";

/**
 * Regions within this factor and margin of the nearest one count as equally near, and the oldest of them is
 * chosen. All members of a region then choose the same one, although each measures slightly different round
 * trips.
 */
const NEAR_FACTOR = 1.25;
const NEAR_MARGIN_MS = 10;

/** How often a request that waits for reports asks for its route again. */
export const ROUTE_AGAIN_MS = 10;

export interface Route {
  /** The region that serves the request in place of this one, or null. */
  readonly failover: RegionId | null;
  /** The regions that may have acknowledged writes which the serving region lacks. */
  readonly sources: readonly RegionId[];
  /** The error text that explains why the request stays in this region although it has no quorum here. */
  readonly whyLocal?: string | undefined;
}

export const LOCAL_ROUTE: Route = { failover: null, sources: [] };

export interface RouteRequest {
  readonly namespace: NamespaceId;
  readonly slot: number;
  /** The quorum that the request needs in this region: a number of replicas, `QUORUM` or `ALL`. */
  readonly r: number;
  /** False if the request must be served in this region, or not at all. */
  readonly mayLeave: boolean;
  /** Whether a replica whose disk is full counts as down. */
  readonly needsSpace: boolean;
  /** Members that have failed the request, and count as down. */
  readonly failed: readonly MemberId[];
}

const CUT_OFF =
  "this member cannot reach a majority of the key's replicas, although other regions can; nothing was written; connect to another member";
export const NO_FAILOVER =
  "the key has no majority in this region, and this request cannot fail over to another region, where it could lose a write or grant a lock twice; nothing was written";
export const UNREPORTED =
  "the request timed out while this member waited for other regions to report which replicas are up to date; nothing was written; retry";

/** Whether the request is routed by the rules in this file. Others stay in their usual region. */
export function mayFailOver(
  { topology, placement }: CoordinatorDeps,
  request: FailoverOption & { readonly namespace: NamespaceId },
): boolean {
  return (
    request.mayFailOver === true &&
    topology.regions.length > 1 &&
    placement.traitsOf(request.namespace).failsOver
  );
}

/** Whether another region's majority can stand in for R or W. `all` always means this region. */
export function quorumAllowsFailover(deps: CoordinatorDeps, storageKey: Bytes, quorum: number): boolean {
  return quorum !== ALL && !exceedsMajority(deps, storageKey, quorum);
}

/**
 * Whether a request should wait before it takes its route, because reports that would change the route may be
 * on their way. This lasts for at most `redialMsMax` plus `suspectAfterMs` after a failure or a return.
 */
export function awaitsReports(deps: CoordinatorDeps, asked: RouteRequest): boolean {
  const { self, placement, failoverReports: reports } = deps;
  const { namespace, slot } = asked;
  const local = placement.replicasOf(namespace, slot);
  if (reports.hasUnread) return true;
  if (steadyFailover(deps, asked) !== null) return false;
  if (!hasLocalQuorum(deps, asked))
    return (
      asked.mayLeave && majorityElsewhere(reports, self, local, usableOf(deps, asked, local)) === "recent"
    );
  if (!reports.hasJustReturned(local)) return false;
  return otherRegionsServing(deps, namespace).some(({ id }) => {
    const replicas = placement.replicasIn(id, namespace, slot);
    return replicas.filter((member) => reports.hasReportOf(member)).length <= replicas.length / 2;
  });
}

export function routeOf(deps: CoordinatorDeps, asked: RouteRequest): Route {
  const { self, topology, placement, failoverReports: reports } = deps;
  const { namespace, slot } = asked;
  // Skip regions that are unreachable. Otherwise an isolated region could not serve these keys.
  const ahead = reports
    .regionsAhead(partitionOfSlot(slot, topology.preferenceLists.length))
    .filter((region) => reachesMajorityIn(deps, region, namespace, slot));
  const here = ahead.length === 0 ? LOCAL_ROUTE : { failover: null, sources: ahead };
  const steady = steadyFailover(deps, asked);
  if (steady === null && hasLocalQuorum(deps, asked)) return here;
  const local = placement.replicasOf(namespace, slot);
  if (majorityElsewhere(reports, self, local, usableOf(deps, asked, local)) === "lasting")
    return { ...here, whyLocal: CUT_OFF };
  const failover = steady ?? nearestRegion(deps, asked);
  if (failover === null) return here;
  if (!asked.mayLeave) return { ...here, whyLocal: NO_FAILOVER };
  // Read the surviving local replicas too. They may have writes that the other region lacks, because the
  // proposer that had queued those writes for it is down.
  const survivors = reachableAmong(deps, local) > 0 ? [topology.region] : [];
  return { failover, sources: [...survivors, ...ahead.filter((region) => region !== failover)] };
}

/**
 * The region to fail over to if the peers with unsteady links counted as down, or null. A replica that comes
 * and goes would otherwise fail the requests in flight each time it leaves.
 */
function steadyFailover(deps: CoordinatorDeps, asked: RouteRequest): RegionId | null {
  const { self, peers, placement, failoverReports: reports } = deps;
  const { unsteady } = peers;
  if (unsteady.length === 0 || !asked.mayLeave) return null;
  const strict = { ...asked, failed: [...asked.failed, ...unsteady] };
  if (hasLocalQuorum(deps, strict)) return null;
  const local = placement.replicasOf(asked.namespace, asked.slot);
  const isCutOff = majorityElsewhere(reports, self, local, usableOf(deps, strict, local)) !== "none";
  return isCutOff ? null : nearestRegion(deps, strict);
}

export function reachesMajorityIn(
  deps: CoordinatorDeps,
  region: RegionId,
  namespace: NamespaceId,
  slot: number,
): boolean {
  const replicas = deps.placement.replicasIn(region, namespace, slot);
  return reachableAmong(deps, replicas) > replicas.length / 2;
}

function hasLocalQuorum(deps: CoordinatorDeps, asked: RouteRequest): boolean {
  const { members, extra } = deps.placement.electorateOf(asked.namespace, asked.slot);
  if (members.length === 0) return true;
  return usableOf(deps, asked, members).length >= replicasNeeded(asked.r, members.length, extra);
}

function usableOf(
  { self, peers, isDiskFull }: CoordinatorDeps,
  { failed, needsSpace }: RouteRequest,
  members: readonly MemberId[],
): MemberId[] {
  return members.filter(
    (member) =>
      (member === self || peers.reachable(member)) &&
      !failed.includes(member) &&
      !(needsSpace && isDiskFull(member)),
  );
}

function otherRegionsServing({ topology, placement }: CoordinatorDeps, namespace: NamespaceId): Region[] {
  const info = placement.namespace(namespace);
  return info === null ? [] : regionsServing(topology, info).filter(({ id }) => id !== topology.region);
}

/** The nearest other region in which a majority of the slot's replicas is usable, or null. */
function nearestRegion(deps: CoordinatorDeps, asked: RouteRequest): RegionId | null {
  const { placement, peers } = deps;
  const able = otherRegionsServing(deps, asked.namespace).flatMap(({ id, isWitness }) => {
    const members = placement.replicasIn(id, asked.namespace, asked.slot);
    const there = usableOf(deps, asked, members);
    if (there.length < majorityOf({ members, extra: 0 })) return [];
    return { id, isWitness, distanceMs: Math.min(...there.map((member) => peers.fastestMs(member))) };
  });
  // A witness is a single machine, so it serves only if no full region can.
  const candidates = able.filter(({ isWitness }) => isWitness === able[0]?.isWitness);
  const nearestMs = Math.min(...candidates.map(({ distanceMs }) => distanceMs));
  return (
    candidates.find(({ distanceMs }) => distanceMs <= NEAR_FACTOR * nearestMs + NEAR_MARGIN_MS)?.id ?? null
  );
}

/** The R or W, up to a majority, that the key's reachable local replicas can meet; null without any. */
export function survivorQuorum(deps: CoordinatorDeps, storageKey: Bytes): number | null {
  const electorate = deps.placement.electorateOfRecordKey(storageKey);
  const reachable = reachableAmong(deps, electorate.members);
  if (reachable >= majorityOf(electorate)) return QUORUM;
  return reachable > electorate.extra ? reachable - electorate.extra : null;
}

/**
 * How long a request with `leftMs` left waits for the surviving local replicas. The wait is short, because
 * the request can succeed without them, and they may be failing too. A write waits twice, to read and to
 * store. A lossy link delays both without becoming suspect, so each wait is halved for an unsteady replica.
 */
export function survivorTimeoutMs(deps: CoordinatorDeps, storageKey: Bytes, leftMs: number): number {
  const { limits, peers, placement } = deps;
  const { members } = placement.electorateOfRecordKey(storageKey);
  const isUnsteady = members.some((member) => peers.reachable(member) && peers.unsteady.includes(member));
  return Math.max(1, Math.min(leftMs / 2, limits.suspectAfterMs / (isUnsteady ? 2 : 1)));
}

/** The name of the region of `member` if that is another region than this one, for receipts. */
export function otherRegionOf({ self, topology }: CoordinatorDeps, member: MemberId): string | undefined {
  const name = regionNameOf(topology, member);
  return name === "" || name === regionNameOf(topology, self) ? undefined : name;
}
