/** Holds back the changes to namespaces that a member of release 1.0.0-beta.2 could not read, or would carry out incorrectly. */
import type { PeerLinks } from "../../cluster/peers/links.ts";
import type { TopologyRequest } from "../../cluster/topology/topology-request.ts";
import { type MemberId, isActive } from "../../model/member.ts";
import type { Topology } from "../../model/topology.ts";

const NAMESPACE_CHANGES_PROTOCOL = 18;

export interface ReleaseSources {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly links: Pick<PeerLinks, "protocolOf">;
}

/** The names of the members that last ran an older release, or that this process has never been connected to. */
export function possiblyOlderMembers({ self, topology, links }: ReleaseSources): string[] {
  return topology.members
    .filter(
      (member) =>
        member.id !== self && isActive(member) && links.protocolOf(member.id) < NAMESPACE_CHANGES_PROTOCOL,
    )
    .map(({ name }) => name);
}

/** Returns why `change`, which leads to `next`, has to wait until the `older` members are upgraded; null if it need not. */
export function releaseProblem(
  change: TopologyRequest,
  next: Topology,
  older: readonly string[],
): string | null {
  if (older.length === 0 || !needsUpgrade(change, next)) return null;
  return `this change requires a release after 1.0.0-beta.2 on all members, but these run an older one or have not connected to this member since it started: ${older.join(", ")}; nothing was changed; upgrade or start them first`;
}

function needsUpgrade(change: TopologyRequest, { namespaces, epoch }: Topology): boolean {
  if (change.kind === "place" && change.regions === null) return true;
  if (change.kind === "policy") return true;
  // An older member would let a region leave before the others have taken over its namespaces.
  const beginsTakeover = namespaces.some(
    ({ decision }) => decision?.since === epoch && decision.from !== undefined,
  );
  return beginsTakeover && (change.kind === "place" || change.kind === "remove-region");
}
