/** Selects proposers in a key's deciding regions, estimates their latency, and explains their absence. */
import type { Bytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import { SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import type { Peers } from "../../replication/replica/peers.ts";
import { hasQuorum } from "../../algorithms/quorum/regions.ts";
import { namesOfRegions, neededRegionsText } from "../../algorithms/ring/regions.ts";
import { namespaceOfRecordKey } from "../../storage/keyspace.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import { fullDisksLast } from "../operation/disk-space.ts";
import type { Refusal } from "../operation/request-checks.ts";

/**
 * The members to ask, in order. Any acceptor can serve a read of an idle key, so a member that is not an
 * acceptor tries its own region first.
 */
export function proposersOf(deps: CoordinatorDeps, storageKey: Bytes, isRead: boolean): readonly MemberId[] {
  const { self, placement } = deps;
  const deciders = fullDisksLast(deps, placement.decidersOfRecordKey(storageKey));
  if (!isRead || placement.decisionOfRecordKey(storageKey).regions.length === 1 || deciders.includes(self))
    return deciders;
  const near = placement.replicasOfRecordKey(storageKey).filter((member) => deciders.includes(member));
  return [...new Set([...near, ...deciders])];
}

/** The longest round trip to any of these members that can be reached, in ms. */
export function farthestMs(peers: Peers, members: readonly MemberId[]): number {
  return Math.max(0, ...members.map((member) => (peers.reachable(member) ? peers.roundTripMs(member) : 0)));
}

export function takeoverText({ topology, placement }: CoordinatorDeps, storageKey: Bytes): string {
  const names = namesOfRegions(topology, placement.decisionOfRecordKey(storageKey).regions);
  const who = names.length === 1 ? `region ${names.join()} is` : `the regions ${names.join(", ")} are`;
  return `${who} taking over conditional writes; nothing was written; retry`;
}

export function unreachableText({ topology, placement }: CoordinatorDeps, storageKey: Bytes): string {
  const namespace = namespaceOfRecordKey(storageKey);
  const decision = placement.decisionOf(namespace);
  const names = namesOfRegions(topology, decision.regions).join(", ");
  const requests = placement.traitsOf(namespace).hasSerialReads ? "reads and writes" : "conditional writes";
  const what =
    namespace === SYSTEM_NAMESPACE ? "changes to users and feeds" : `${requests} in this namespace`;
  if (placement.spansRegions(namespace))
    return `too few regions are reachable: ${what} need ${neededRegionsText(topology, decision)}; nothing was written`;
  return `${what} are failing because their deciding region, ${names}, cannot be reached; nothing was written`;
}

/** The refusal that a conditional write of the key is known to get from here, or null. */
export function decidersRefusal(deps: CoordinatorDeps, storageKey: Bytes): Refusal | null {
  const { self, peers, placement } = deps;
  const acceptors = placement.spansRegions(namespaceOfRecordKey(storageKey))
    ? placement.acceptorsOf(storageKey)
    : [{ members: placement.decidersOfRecordKey(storageKey), extra: 0 as const }];
  if (hasQuorum(acceptors, (member) => member === self || peers.reachable(member))) return null;
  return { code: "QUORUM", text: unreachableText(deps, storageKey) };
}
