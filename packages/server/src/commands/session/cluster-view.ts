/**
 * The cluster as Redis Cluster clients see it: ranges of slots, each with a master and replicas. The master
 * is the first replica to which core sends clients (`ClientRouting`), so a sick member names its peers
 * instead of itself. Any member serves any key, so an outdated view costs only extra messages between
 * members.
 *
 * In Redis Cluster a master has the same replicas for all its slots, and clients rely on that: ioredis sends
 * a pipeline only if all its keys have equal lists of nodes. In kvorum the replicas vary by partition, so
 * each master is listed with the members that share the most partitions with it.
 *
 * A leaving member is listed until it stops, even when it has no keys left: node-redis drops its connections
 * to unlisted nodes, along with the requests in flight on them.
 *
 * A member lists only its own region, unless that has been removed. Clients ask any listed node for the next
 * view, so one member of another region would make them move there for good.
 */
import { createHash } from "node:crypto";
import {
  SLOTS,
  assert,
  localMembers,
  replicasOf,
  slotsOfPartition,
  type MemberApi,
  type MemberId,
  type MemberInfo,
  type Topology,
} from "@kvorum/core";

export interface MasterSlotRange {
  readonly first: number;
  /** Last slot of the range, inclusive. */
  readonly last: number;
  /** The master, then its replicas. All ranges of one master have the same list. */
  readonly members: readonly MemberInfo[];
}

export interface Shard {
  readonly members: readonly MemberInfo[];
  readonly ranges: readonly MasterSlotRange[];
}

export class ClusterView {
  readonly #member: MemberApi;
  readonly #nodeIds = new Map<MemberId, string>();
  /** Cache key of `#ranges`: the epoch, members and reachability from which they were built. */
  #epoch = 0;
  #members: readonly MemberInfo[] = [];
  #reached = "";
  #ranges: readonly MasterSlotRange[] = [];
  readonly #needsQuorums: boolean;

  /** Without `needsQuorums`, the view is for clients that need only one replica, even if it is cut off. */
  constructor(member: MemberApi, needsQuorums = true) {
    this.#member = member;
    this.#needsQuorums = needsQuorums;
  }

  /** Returns the slot ranges in ascending order. Together they cover all slots. */
  ranges(): readonly MasterSlotRange[] {
    this.#refresh();
    return this.#ranges;
  }

  shards(): readonly Shard[] {
    const byMaster = new Map<readonly MemberInfo[], MasterSlotRange[]>();
    for (const range of this.ranges()) {
      const ranges = byMaster.get(range.members);
      if (ranges === undefined) byMaster.set(range.members, [range]);
      else ranges.push(range);
    }
    return [...byMaster].map(([members, ranges]) => ({ members, ranges }));
  }

  /** Number of slots for which the default namespace has a quorum, possibly with other regions' help. */
  slotsOk(): number {
    const { topology, routing } = this.#member;
    return routing.slotsWithQuorum(defaultNamespace(topology).id);
  }

  /** A member's node ID in Redis's format, 40 hex digits. It is the same everywhere and after restarts. */
  nodeId(id: MemberId): string {
    let nodeId = this.#nodeIds.get(id);
    if (nodeId === undefined) {
      const { cluster } = this.#member.topology;
      nodeId = createHash("sha1").update(`kvorum member ${cluster} ${id}`).digest("hex");
      this.#nodeIds.set(id, nodeId);
    }
    return nodeId;
  }

  /** Undefined once this member has been removed. */
  get #self(): MemberInfo | undefined {
    return this.#member.topology.members.find(({ id }) => id === this.#member.id);
  }

  /** Whether cluster clients can use `member`: this member reaches it, or has named it as a master. */
  isOnline(member: MemberId): boolean {
    return this.#member.reachable(member) || this.ranges().some(({ members }) => members[0]?.id === member);
  }

  replicas(partition: number): readonly MemberId[] {
    const { topology } = this.#member;
    return replicasOf(topology, defaultNamespace(topology).n, partition);
  }

  /** The members that clients may learn of. */
  nodes(): readonly MemberInfo[] {
    const { topology } = this.#member;
    if (!this.#isAnnounced) return localMembers(topology);
    return topology.members.filter(({ region }) => region === topology.announced?.name);
  }

  /** Whether this member's region is still being added. The topology then shows it another region's ring. */
  get #isAnnounced(): boolean {
    const { announced } = this.#member.topology;
    return announced !== null && announced.name === this.#self?.region;
  }

  /** The other members of this region that accept clients. */
  alternatives(): readonly MemberInfo[] {
    return this.nodes().filter(({ id }) => id !== this.#member.id && this.#isOpen(id));
  }

  #isOpen(id: MemberId): boolean {
    return this.#member.reachable(id) && !this.#member.isWarmingUp(id);
  }

  #destinations(): readonly MemberId[] {
    const { topology, routing } = this.#member;
    const { id: namespace } = defaultNamespace(topology);
    if (this.#needsQuorums || routing.hasQuorums(namespace)) return routing.destinations(namespace);
    return localMembers(topology).flatMap(({ id }) => (this.#isOpen(id) ? [id] : []));
  }

  #refresh(): void {
    const { topology } = this.#member;
    const destinations = new Set(this.#destinations());
    const reached = topology.members
      .map(({ id }) => Number(this.#member.reachable(id)) + 2 * Number(destinations.has(id)))
      .join("");
    const { epoch, members } = topology;
    if (epoch === this.#epoch && members === this.#members && reached === this.#reached) return;
    this.#epoch = epoch;
    this.#members = members;
    this.#reached = reached;
    this.#ranges = this.#isAnnounced
      ? [{ first: 0, last: SLOTS - 1, members: members.filter(({ id }) => id === this.#member.id) }]
      : this.#build(topology, destinations);
  }

  #build(topology: Topology, destinations: ReadonlySet<MemberId>): MasterSlotRange[] {
    const partitions = topology.preferenceLists.length;
    const lists = topology.preferenceLists.map((_, partition) => this.replicas(partition));
    const shared = countShared(lists);
    const own = this.#self?.region;
    const leavers = topology.members.filter(
      ({ id, region, state }) =>
        region === own && !shared.has(id) && isLeaver(state) && this.#member.reachable(id),
    );
    const nodes = new Map<MemberId, readonly MemberInfo[]>();
    const ranges: MasterSlotRange[] = [];
    for (const [partition, replicas] of lists.entries()) {
      const reached = replicas.filter((id) => this.#member.reachable(id));
      const master = replicas.find((id) => destinations.has(id)) ?? reached[0] ?? replicas[0];
      assert(master !== undefined, "a partition has a replica");
      const members = nodes.get(master) ?? [
        ...nodesOf(master, shared.get(master) ?? new Map(), topology.members, replicas.length),
        ...leavers,
      ];
      nodes.set(master, members);
      const { first, last } = slotsOfPartition(partition, partitions);
      const before = ranges.at(-1);
      if (before?.members === members) ranges[ranges.length - 1] = { ...before, last };
      else ranges.push({ first, last, members });
    }
    return ranges;
  }
}

function isLeaver(state: MemberInfo["state"]): boolean {
  return state === "leaving" || state === "left";
}

function countShared(lists: readonly (readonly MemberId[])[]): ReadonlyMap<MemberId, Map<MemberId, number>> {
  const all = new Map<MemberId, Map<MemberId, number>>();
  for (const replicas of lists) {
    for (const id of replicas) {
      const shared = all.get(id) ?? new Map<MemberId, number>();
      all.set(id, shared);
      for (const other of replicas) shared.set(other, (shared.get(other) ?? 0) + 1);
    }
  }
  return all;
}

/**
 * Picks `count` nodes to list for `master`: the master, then the members that share the most partitions with
 * it. Ties go to the next member by ID.
 */
function nodesOf(
  master: MemberId,
  shared: ReadonlyMap<MemberId, number>,
  members: readonly MemberInfo[],
  count: number,
): readonly MemberInfo[] {
  const at = members.findIndex(({ id }) => id === master);
  return [...members.slice(at), ...members.slice(0, at)]
    .filter(({ id }) => shared.has(id))
    .toSorted((a, b) => (shared.get(b.id) ?? 0) - (shared.get(a.id) ?? 0))
    .slice(0, count);
}

/** The namespace that a new connection uses: the one named `default`, or else the first. */
export function defaultNamespace(topology: Topology): Topology["namespaces"][number] {
  const found = topology.namespaces.find(({ name }) => name === "default") ?? topology.namespaces[0];
  assert(found !== undefined, "a topology has a namespace");
  return found;
}
