/**
 * Says which requests work right now, with the default quorums. `kvorum status`, the console, readiness,
 * client routing and flushes all ask this function. It takes its quorums from `KeyPlacement`, as the requests
 * themselves do.
 *
 * The inputs are a topology, and which members serve or have a full disk. The callers differ only in the
 * members that they count. The function assumes that the members it counts can reach each other.
 */
import { hasQuorum, majorityOf } from "../../algorithms/quorum/regions.ts";
import { isServedIn } from "../../algorithms/ring/regions.ts";
import { SLOTS } from "../../algorithms/ring/slot.ts";
import type { MemberId } from "../../model/member.ts";
import { type NamespaceId, type NamespaceInfo, POLICIES, SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import type { Topology } from "../../model/topology.ts";
import { KeyPlacement } from "./key-placement.ts";

/** The availability of one partition to one region's clients. It differs by region, as quorums do. */
export interface Availability {
  /** The partition's first slot. */
  readonly slot: number;
  /** The members that count in this region's quorum. */
  readonly replicas: readonly MemberId[];
  /** How many more of `replicas` may fail before this region loses its quorum. Negative if it has none. */
  readonly spare: number;
  readonly reads: boolean;
  /** Whether `SET` works for a key that is not global. Under `strong` and `merge`, it is conditional. */
  readonly plainWrites: boolean;
  readonly conditionalWrites: boolean;
}

/** The availability of each partition of a namespace. Empty if the region does not serve the namespace. */
export type AvailabilityOf = (namespace: NamespaceId) => readonly Availability[];

/**
 * `view` is the topology as seen from the clients' region. `serves` says which members serve and reach each
 * other, and `isFull` which of them have no space for new values.
 */
export function availabilityIn(
  view: Topology,
  serves: (member: MemberId) => boolean,
  isFull: (member: MemberId) => boolean = () => false,
): AvailabilityOf {
  const placement = new KeyPlacement(view);
  const stores = (member: MemberId): boolean => serves(member) && !isFull(member);
  const ofPartition = ({ id, policy }: NamespaceInfo, slot: number): Availability => {
    const local = placement.electorateOf(id, slot);
    const needed = majorityOf(local);
    const { hasPlainWrites, hasSerialReads } = POLICIES[policy];
    const acceptors = placement.acceptorsOfSlot(id, slot);
    const serving = countOf(local.members, serves);
    const spare = Math.max(-1, serving - needed);
    // A fallback stands in only for a replica that cannot be reached.
    const standIns = Math.min(local.members.length - serving, countOf(placement.fallbacksOf(slot), stores));
    return {
      slot,
      replicas: local.members,
      spare,
      reads: hasSerialReads ? hasQuorum(acceptors, serves) : spare >= 0,
      plainWrites: hasPlainWrites && countOf(local.members, stores) + standIns >= needed,
      conditionalWrites: hasQuorum(acceptors, stores),
    };
  };
  // A cluster may have thousands of namespaces, and most have the same quorums.
  const byQuorums = new Map<string, readonly Availability[]>();
  return (namespace) => {
    const info = placement.namespace(namespace);
    if (info === null || !isServedIn(info, view.region)) return [];
    const { n, policy, hasGlobalKeys, decision } = info;
    const { regions, from, damaged } = decision;
    const key = [namespace === SYSTEM_NAMESPACE, n, policy, hasGlobalKeys, regions, from, damaged].join(" ");
    const { length } = view.preferenceLists;
    const found =
      byQuorums.get(key) ?? Array.from({ length }, (_, at) => ofPartition(info, (at * SLOTS) / length));
    byQuorums.set(key, found);
    return found;
  };
}

function countOf(members: readonly MemberId[], counts: (member: MemberId) => boolean): number {
  return members.filter((member) => counts(member)).length;
}
