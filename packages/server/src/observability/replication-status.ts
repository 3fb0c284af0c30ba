/** Sums up a member's view of replication, in a size that does not depend on the number of members. */
import {
  type Availability,
  type MemberId,
  type MemberStatus,
  type Topology,
  availabilityIn,
  fromAll,
  isServedIn,
  localRegion,
} from "@kvorum/core";

/** The number of members named as the targets of hints. */
const TARGETS_MAX = 4;

export interface ReplicationStatus {
  /**
   * The partitions of each region, those with a replica that does not serve, and those among them that have
   * no majority left, as far as this member can see.
   */
  readonly regions: readonly {
    readonly name: string;
    readonly partitions: number;
    readonly underReplicated: number;
    readonly withoutMajority: number;
  }[];
  /** The names of the members for which this one keeps the most hints. */
  readonly hintTargets: readonly string[];
  /**
   * The time within which anti-entropy has found each of this member's partitions in sync with each other
   * replica in its region. Null if some have not been compared since this member started or received them,
   * and 0 if no other member shares them.
   */
  readonly comparedAgeMs: number | null;
  /** The exchanges that this member has begun since startup, and the keys that they have repaired. */
  readonly exchanges: number;
  readonly repairedKeys: number;
}

/** The partitions of a region that lack a quorum even for its namespace with the most replicas. */
export function partitionsWithoutQuorum(
  view: Topology,
  serves: (member: MemberId) => boolean,
): Availability[] {
  const [widest] = view.namespaces.filter((info) => isServedIn(info, view.region)).sort((a, b) => b.n - a.n);
  const partitions = widest === undefined ? [] : availabilityIn(view, serves)(widest.id);
  return partitions.filter(({ replicas, spare }) => replicas.length > 0 && spare < 0);
}

export function replicationStatus(topology: Topology, status: MemberStatus): ReplicationStatus {
  const { exchanges, exchangeTotals, regions, hints } = status.maintenance;
  const unavailable = new Set([
    ...(status.state === "serving" ? [] : [status.id]),
    ...status.peers.flatMap(({ id, state, code }) => (state === "up" || code === "SLOW" ? [] : id)),
    ...topology.members.flatMap(({ id, state }) => (state === "lost" ? id : [])),
  ]);
  const countsOf = (view: Topology) => {
    const lists = view.preferenceLists.filter(({ replicas }) => replicas.length > 0);
    const { length } = lists.filter(({ replicas }) => replicas.some((id) => unavailable.has(id)));
    return {
      name: localRegion(view).name,
      partitions: lists.length,
      underReplicated: length,
      withoutMajority: length === 0 ? 0 : partitionsWithoutQuorum(view, (id) => !unavailable.has(id)).length,
    };
  };
  const isCompared = exchanges.every((each) => each.inSync === each.partitions);
  const all = [exchangeTotals, ...regions];
  return {
    regions: fromAll(topology).map(countsOf),
    hintTargets: hints
      .filter(({ references, copies }) => references + copies > 0)
      .toSorted((a, b) => b.bytes - a.bytes)
      .slice(0, TARGETS_MAX)
      .flatMap(({ target }) => topology.members.find(({ id }) => id === target)?.name ?? []),
    comparedAgeMs: isCompared ? Math.max(0, ...exchanges.map(({ verifiedAgeMs }) => verifiedAgeMs)) : null,
    exchanges: all.reduce((sum, each) => sum + each.exchanges, 0),
    repairedKeys: all.reduce((sum, { repaired }) => sum + repaired, 0),
  };
}
