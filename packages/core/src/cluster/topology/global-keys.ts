/**
 * Decides which namespaces have global keys (design/regions.md#global-keys): those with plain writes that
 * several regions store. Releases before `PROTOCOL_GLOBAL_KEYS` do not follow the rules, so the topology says
 * from when they apply (design/upgrades.md#global-keys).
 */
import { type NamespaceInfo, POLICIES } from "../../model/namespace.ts";
import type { Topology } from "../../model/topology.ts";
import { automaticDeciders, firstDecision, isIn } from "../../algorithms/ring/regions.ts";

type Placed = Pick<Topology, "namespaces" | "regions">;

export function needsGlobalKeys({ regions }: Pick<Topology, "regions">, info: NamespaceInfo): boolean {
  return POLICIES[info.policy].hasPlainWrites && regions.filter(({ id }) => isIn(info, id)).length > 1;
}

/** The namespaces of `next`, with global keys in those that get a second region, and none in one region. */
export function namespacesAfter(before: Placed, next: Placed): readonly NamespaceInfo[] {
  const namespaces = next.namespaces.map((info): NamespaceInfo => {
    const { hasGlobalKeys = false, ...without } = info;
    if (hasGlobalKeys === needsGlobalKeys(next, info)) return info;
    if (hasGlobalKeys) return without;
    const former = before.namespaces.find(({ id }) => id === info.id);
    return former !== undefined && needsGlobalKeys(before, former) ? info : { ...info, hasGlobalKeys: true };
  });
  return namespaces.every((info, at) => info === next.namespaces[at]) ? next.namespaces : namespaces;
}

/**
 * Gives global keys to the namespaces that an older release has placed in several regions. Null if there are
 * none. A takeover must end first, because it follows other steps under a single deciding region.
 *
 * A namespace keeps its deciding region until an operator releases it. Conditional writes are local there,
 * and would otherwise become slow without warning.
 */
export function upgradedNamespaces(topology: Placed): readonly NamespaceInfo[] | null {
  return withGlobalKeys(topology, (info) => {
    const isSame = automaticDeciders(topology, info).join() === info.decision.regions.join();
    return isSame ? info : { ...info, isPinned: true };
  });
}

/** Like `upgradedNamespaces`, for a cluster without data, whose regions can decide without a takeover. */
export function initialNamespaces(topology: Placed): readonly NamespaceInfo[] | null {
  return withGlobalKeys(topology, (info) => ({
    ...info,
    decision: firstDecision(automaticDeciders(topology, info)),
  }));
}

function withGlobalKeys(
  topology: Placed,
  decided: (info: NamespaceInfo) => NamespaceInfo,
): readonly NamespaceInfo[] | null {
  const isDue = (info: NamespaceInfo): boolean =>
    info.hasGlobalKeys !== true && info.decision.from === undefined && needsGlobalKeys(topology, info);
  if (!topology.namespaces.some(isDue)) return null;
  return topology.namespaces.map((info) => (isDue(info) ? { ...decided(info), hasGlobalKeys: true } : info));
}

/**
 * Whether a topology has the members and the placement of the configuration. That is the first one, and the
 * second if it has introduced global keys, as `kvorum init` does.
 */
export function isAsConfigured({ epoch, namespaces }: Pick<Topology, "epoch" | "namespaces">): boolean {
  return epoch === 1 || (epoch === 2 && namespaces.some(({ hasGlobalKeys }) => hasGlobalKeys === true));
}
