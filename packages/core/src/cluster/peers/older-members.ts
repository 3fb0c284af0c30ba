/**
 * Finds the members that keep a cluster from using a one-way feature (design/upgrades.md#one-way-features).
 */
import { type MemberId, isActive } from "../../model/member.ts";
import type { Topology } from "../../model/topology.ts";
import type { PeerLinks } from "./links.ts";

/** The names of the other members that are not connected, or do not support `protocol`. */
export function membersWithout(
  protocol: number,
  { members }: Topology,
  { self, links }: { readonly self: MemberId; readonly links: Pick<PeerLinks, "protocolOf"> },
): string[] {
  return members
    .filter((member) => member.id !== self && isActive(member) && links.protocolOf(member.id) < protocol)
    .map(({ name }) => name);
}
