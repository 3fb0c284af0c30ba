/**
 * Decides which region forgets the deleted keys of a namespace, and which members it asks (ADR 37). The first region
 * that stores the namespace forgets for all of them. Members of other regions hold none of its keys and must not be
 * told any. A region that is still clearing the namespace may hold keys, so it is asked too (ADR 38).
 */
import type { MemberId, MemberInfo } from "../model/member.ts";
import type { NamespaceInfo } from "../model/namespace.ts";
import type { RegionId, Topology } from "../model/topology.ts";
import { isIn, regionOf } from "../ring/regions.ts";

/** Whether the local region is responsible for forgetting the keys of this namespace. */
export function isForgottenHere({ regions = [], region }: Topology, info: NamespaceInfo): boolean {
  const [first] = regions;
  return first === undefined || (info.regions?.[0] ?? first.id) === region;
}

/** Whether members of `region` may hold keys of the namespace, and so must be asked before any is forgotten. */
export function isAskedIn(info: NamespaceInfo, region: RegionId): boolean {
  return isIn(info, region) || info.change?.region === region;
}

/** Other members that may hold keys of a namespace. */
export function othersWith(topology: Topology, self: MemberId, info: NamespaceInfo): readonly MemberInfo[] {
  return othersWithAny(topology, self, [info]);
}

/** Other members that may hold keys of any namespace that the local region is responsible for forgetting. */
export function othersAsked(topology: Topology, self: MemberId): readonly MemberInfo[] {
  const own = topology.namespaces.filter((info) => isForgottenHere(topology, info));
  return othersWithAny(topology, self, own);
}

function othersWithAny(
  topology: Topology,
  self: MemberId,
  namespaces: readonly NamespaceInfo[],
): readonly MemberInfo[] {
  const others = topology.members.filter(
    ({ id, state }) => id !== self && state !== "left" && state !== "lost",
  );
  if (namespaces.some(({ regions }) => regions === undefined)) return others;
  return others.filter(({ id }) => {
    const region = regionOf(topology, id);
    return namespaces.some((info) => isAskedIn(info, region));
  });
}
