/**
 * In a handover, the members of one region fetch all writes that another region has acknowledged: before they decide conditional
 * writes in its place, before they first serve clients, or before the other region leaves. The topology records both regions and
 * the members that are ready, so any member may crash at any moment. `moves/handover-sync.ts` compares the data.
 */
import type { MemberId } from "../model/member.ts";
import type { Decision, NamespaceInfo } from "../model/namespace.ts";
import type { Epoch, Region, RegionId, Topology } from "../model/topology.ts";
import { clearedIn } from "./namespace-region-change.ts";
import { regionGone } from "./region-change.ts";
import { followedBy } from "./succession.ts";

export interface Handover {
  readonly from: RegionId;
  readonly to: RegionId;
  /**
   * The epoch in which the handover began, which also identifies it. From this epoch on, the replicas in `from` either
   * refuse requests routed earlier, or replicate new writes to `to`.
   */
  readonly since: Epoch;
  /** Number of each partition's replicas that take part in the handover. */
  readonly n: number;
  readonly ready: readonly MemberId[];
  /** Whether region `from` is giving up the data. Then all its replicas must be compared; otherwise a majority is enough. */
  readonly isLast: boolean;
}

function handoversOf({ namespaces, regions = [], replicas: n }: Topology): readonly Handover[] {
  const decisions = namespaces.flatMap(({ decision, n: copies }) => {
    if (decision?.from === undefined) return [];
    const { region: to, from, since, ready = [] } = decision;
    return [{ from, to, since, n: copies, ready, isLast: false }];
  });
  const places = namespaces.flatMap(({ change, n: copies }) => {
    if (change === undefined || change.kind === "clears") return [];
    const { kind, region, other, since, ready } = change;
    return kind === "fills"
      ? [{ from: other, to: region, since, n: copies, ready, isLast: false }]
      : [{ from: region, to: other, since, n: copies, ready, isLast: true }];
  });
  const changes = regions.flatMap(({ id, change }) => {
    if (change === undefined) return [];
    const { kind, other, since, ready } = change;
    return kind === "fills"
      ? [{ from: other, to: id, since, n, ready, isLast: false }]
      : [{ from: id, to: other, since, n, ready, isLast: true }];
  });
  return [...decisions, ...places, ...changes];
}

/**
 * Returns the takeover of the system namespace, which is part of the handover of the first region when that leaves. Null at other
 * times. Topologies are exempt: the first region decides them until it is gone, and the next one needs none of its keys.
 */
export function systemTakeoverOf({ regions = [], decidesSince = 0 }: Topology): Decision | null {
  const [first] = regions;
  if (first?.change?.kind !== "leaves") return null;
  return { region: first.change.other, since: first.change.since, run: decidesSince, from: first.id };
}

/** Returns the takeovers of conditional writes that are in progress from one region to another, each by its `since`. */
export function takeoversBetween(topology: Topology, from: RegionId, to: RegionId): Epoch[] {
  const decisions = [...topology.namespaces.map(({ decision }) => decision), systemTakeoverOf(topology)];
  return decisions.flatMap((decision) =>
    decision?.from === from && decision.region === to ? [decision.since] : [],
  );
}

/** Returns the handovers in which the region that the topology is seen from receives data. */
export function takenOver(topology: Topology): readonly Handover[] {
  return handoversOf(topology).filter(({ to }) => to === topology.region);
}

/**
 * Returns the handovers that wait for members of the region that the topology is seen from: those in which it receives
 * data, and those in which it leaves, since its members must be ready before they are compared.
 */
export function awaitedHere(topology: Topology): readonly Handover[] {
  const { region } = topology;
  return handoversOf(topology).filter(({ to, from, isLast }) => to === region || (isLast && from === region));
}

/**
 * Returns the next topology, with `member` marked ready in the handover begun at epoch `since`. Null if it is ready
 * already, or the handover is over.
 */
export function withReady(topology: Topology, member: MemberId, since: Epoch): Topology | null {
  const handover = awaitedHere(topology).find((each) => each.since === since);
  const region = topology.regions?.find(({ id }) => id === handover?.to);
  if (handover === undefined || region === undefined || handover.ready.includes(member)) return null;
  const ready = [...handover.ready, member].toSorted((a, b) => a - b);
  const isDone = isMajorityOfEach(region, handover.n, ready);
  const leaving = topology.regions?.find(({ id, change }) => id === handover.from && change?.since === since);
  if (isDone && leaving !== undefined) return regionGone(topology, leaving);
  return followedBy(topology, {
    namespaces: topology.namespaces.map((info) =>
      placeAfter(namespaceAfter(info, since, ready, isDone), since, ready, isDone, topology.epoch + 1),
    ),
    regions: (topology.regions ?? []).map((each) => regionAfter(each, since, ready, isDone)),
  });
}

function namespaceAfter(
  info: NamespaceInfo,
  since: Epoch,
  ready: readonly MemberId[],
  isDone: boolean,
): NamespaceInfo {
  const { decision } = info;
  if (decision?.from === undefined || decision.since !== since) return info;
  const { region, run } = decision;
  return { ...info, decision: isDone ? { region, since, run } : { ...decision, ready } };
}

function placeAfter(
  info: NamespaceInfo,
  since: Epoch,
  ready: readonly MemberId[],
  isDone: boolean,
  epoch: Epoch,
): NamespaceInfo {
  const { change, ...rest } = info;
  if (change?.since !== since) return info;
  if (!isDone) return { ...info, change: { ...change, ready } };
  return change.kind === "leaves" ? clearedIn(info, change.region, epoch) : rest;
}

function regionAfter(each: Region, since: Epoch, ready: readonly MemberId[], isDone: boolean): Region {
  const { change, ...region } = each;
  if (change?.since !== since) return each;
  return isDone ? region : { ...region, change: { ...change, ready } };
}

/** Whether `members` include a majority of the first `n` replicas of every partition of the region. */
function isMajorityOfEach({ preferenceLists }: Region, n: number, members: readonly MemberId[]): boolean {
  return preferenceLists.every(({ replicas }) => {
    const counted = replicas.slice(0, n);
    return counted.filter((replica) => members.includes(replica)).length > counted.length / 2;
  });
}
