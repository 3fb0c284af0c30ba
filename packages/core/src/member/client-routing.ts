/**
 * Decides which members clients should use (design/requests.md#sick-members). A member that runs but cannot
 * serve is worse than a dead one unless its clients leave, so it turns them away, but only if another member
 * may do better.
 *
 * There are three such cases:
 *
 * - It is recovering or its disk has stalled, and it reaches a peer.
 * - It has lacked quorums over steady links for two seconds, and a peer that it reaches is better off. Pings
 *   carry each member's *impairment*: 0 if it has all quorums, and otherwise 1 plus the number of namespaces
 *   in which it has none. The least impaired member never turns its clients away by this rule. If replicas
 *   have really failed, all members lack the same quorums, and keep their clients. A flag would not do,
 *   because with `n: 2` one bad member leaves every member short of some quorum.
 * - It has no steady quorum at all, and the silent members of its region would have one among themselves.
 *   Under `strong`, a quorum in other regions counts, so the last member of a region keeps serving.
 *
 * A member that turns its clients away refuses no command that it could run. It acts in three ways:
 *
 * - Its slot map names the other members, as their maps do. If it named itself, every refresh that asked it
 *   would send a client back.
 * - It closes connections, because some load balancers, such as a Kubernetes Service, only stop sending new
 *   ones (`dismissals.ts`). The intervals double, so a client with nowhere else to go is rarely disturbed.
 *   Connections that have sent a `KV` command stay open: they belong to operators, or to clients that choose
 *   their quorums, or have a namespace that a library would not select again.
 * - It reports `LOADING` instead of `QUORUM` to redis-py, which has no regular refresh, and silently replaces
 *   a closed connection. Both errors have a definite outcome. `MOVED` would work for more libraries, but a
 *   standalone client must never get it.
 */
import { localMembers } from "../algorithms/ring/regions.ts";
import { SLOTS } from "../algorithms/ring/slot.ts";
import type { PeerTable } from "../cluster/peers/peer-table.ts";
import { type AvailabilityOf, availabilityIn } from "../cluster/topology/availability.ts";
import type { KeyPlacement } from "../cluster/topology/key-placement.ts";
import type { Limits } from "../model/limits.ts";
import type { MemberId } from "../model/member.ts";
import type { NamespaceId, NamespaceInfo } from "../model/namespace.ts";
import type { Topology } from "../model/topology.ts";

interface ClientRoutingDeps {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly placement: KeyPlacement;
  /** A function, because the links are built later: they call `onBeat`. */
  readonly peers: () => PeerTable;
  /** Whether this member refuses every request, because it is recovering or its disk has stalled. */
  readonly isRefusing: () => boolean;
  /** Whether this member often pauses, or waits for its disk. */
  readonly isOftenSlow: () => boolean;
  readonly isWarmingUp: (member: MemberId) => boolean;
}

/** How many of a namespace's partitions have a quorum. */
type Coverage = "all" | "some" | "none";

/**
 * The members that count: those that this member reaches, those that it reaches over steady links, either of
 * these in its region only, those that it reaches over steady links in the deciding regions, or the silent
 * ones of its region.
 */
type Among = "reached" | "steady" | "reached here" | "steady here" | "steady deciders" | "silent";

/** A member reports itself as impaired after this long without a quorum. Every start has a shorter gap. */
const IMPAIRED_AFTER_MS = 1_000;

export class ClientRouting {
  readonly #deps: ClientRoutingDeps;
  /** The impairment at the latest heartbeats, newest first. Counting heartbeats leaves pauses out. */
  readonly #impairments: number[];
  #impairment = 0;
  /** The impairment that has lasted long enough for the peers to have reported theirs. */
  #settledImpairment = 0;
  /** The number of slots that have a quorum. */
  readonly #coverages = new Map<`${Among} ${NamespaceId}`, number>();
  readonly #availabilities = new Map<Among, AvailabilityOf>();
  /** The epoch and the members that were not reached when those two maps were filled. */
  #cacheKey = "";
  /** Whether this member reaches all others, over steady links. */
  #reachesAll = false;

  constructor(deps: ClientRoutingDeps) {
    this.#deps = deps;
    const length = 2 * Math.ceil(IMPAIRED_AFTER_MS / deps.limits.pingEveryMs);
    this.#impairments = Array.from({ length }, () => 0);
  }

  /**
   * How badly this member has lacked quorums over steady links for a while: 0 if not at all, 1 if for some
   * keys, even if another region serves them, and 1 more for each namespace that has none. Pings report this
   * to the peers.
   */
  get impairment(): number {
    return this.#impairment;
  }

  /** To be called every `pingEveryMs`. */
  onBeat(): void {
    const impairments = this.#impairments;
    impairments.pop();
    impairments.unshift(this.#currentImpairment());
    this.#impairment = Math.min(...impairments.slice(0, impairments.length / 2));
    this.#settledImpairment = Math.min(...impairments);
  }

  #currentImpairment(): number {
    const { topology, placement, isRefusing } = this.#deps;
    this.#refresh();
    // A disk that stalls again and again must not win its clients back in between.
    if (this.#reachesAll || (isRefusing() && !this.hasUnsteadyLinks)) return 0;
    // Behind an unsteady uplink, plain keys still work, but conditional writes should be proposed elsewhere.
    const lacksQuorum = ({ id }: NamespaceInfo): boolean =>
      this.#coverage("steady here", id) !== "all" ||
      this.#coverage("steady", id) !== "all" ||
      (this.hasUnsteadyLinks &&
        placement.spansRegions(id) &&
        this.#coverage("steady deciders", id) !== "all");
    if (!topology.namespaces.some(lacksQuorum)) return 0;
    return 1 + topology.namespaces.filter(({ id }) => this.#coverage("steady", id) === "none").length;
  }

  /** Whether requests should avoid `peer`, because its link is unsteady and the fault is not at this end. */
  avoids(peer: MemberId): boolean {
    if (!this.hasUnsteadyLinks) return false;
    const peers = this.#deps.peers();
    return peers.isUnsteady(peer) && (this.#impairment === 0 || peers.impairmentOf(peer) > this.#impairment);
  }

  /**
   * The least impaired of `members`, or all of them while every link is steady. A proposer behind a lossy
   * link gives way even to a distant one, because its slow rounds would preempt those of the proposer that
   * all other members use.
   */
  leastImpaired(members: readonly MemberId[]): readonly MemberId[] {
    if (!this.hasUnsteadyLinks) return members;
    const { self, peers } = this.#deps;
    const impairments = members.map((id) => (id === self ? this.#impairment : peers().impairmentOf(id)));
    const least = Math.min(...impairments);
    return members.filter((_, at) => impairments[at] === least);
  }

  /** Whether this member reaches a quorum for every key of the namespace. */
  hasQuorums(namespace: NamespaceId): boolean {
    return this.slotsWithQuorum(namespace) === SLOTS;
  }

  /** The number of slots for which this member reaches a quorum in any region that the policy allows. */
  slotsWithQuorum(namespace: NamespaceId): number {
    this.#refresh();
    return this.#coveredSlots("reached", namespace);
  }

  /** Whether the namespace's clients should leave this member, unless they need only one replica. */
  turnsAway(namespace: NamespaceId): boolean {
    const { topology, isRefusing } = this.#deps;
    this.#refresh();
    if (this.#reachesAll) return false;
    const peers = this.#deps.peers();
    const reached = localMembers(topology).filter(({ id }) => peers.reachable(id));
    if (isRefusing() && reached.length > 0) return true;
    // If replicas had failed, the peers would lack the same quorums, and would have said so by now.
    if (reached.some(({ id }) => peers.impairmentOf(id) < this.#settledImpairment)) return true;
    // This member can serve nothing reliably, and its silent neighbors may have their own quorums.
    return this.#coverage("steady", namespace) === "none" && this.#coverage("silent", namespace) !== "none";
  }

  /** The members of this region, possibly including this one, that should get the namespace's clients. */
  destinations(namespace: NamespaceId): MemberId[] {
    const { self, topology, isRefusing, isWarmingUp } = this.#deps;
    const peers = this.#deps.peers();
    const turnsAway = this.turnsAway(namespace);
    // A member that is cut off must assume that the silent members are running.
    const trustsSilent = turnsAway && this.#coverage("reached here", namespace) !== "all";
    const belowOwn = isRefusing() ? Infinity : Math.max(0, this.#impairment - 1);
    const impairmentMax = turnsAway ? belowOwn : this.#impairment;
    const isUsable = (id: MemberId): boolean => {
      if (id === self) return !turnsAway && !isRefusing();
      if (!peers.reachable(id)) return trustsSilent && peers.isSilent(id);
      return peers.impairmentOf(id) <= impairmentMax;
    };
    return localMembers(topology).flatMap(({ id }) => (isUsable(id) && !isWarmingUp(id) ? [id] : []));
  }

  /** Whether either end of some link finds it unsteady. */
  get hasUnsteadyLinks(): boolean {
    return this.#deps.peers().unsteady.length > 0;
  }

  #isReached(member: MemberId): boolean {
    const { self, peers, isRefusing } = this.#deps;
    return member === self ? !isRefusing() : peers().reachable(member);
  }

  /** A member that is often slow does not count itself, or it would seem better off than a healthy one. */
  #isUnsteady(member: MemberId): boolean {
    const { self, peers, isOftenSlow } = this.#deps;
    return member === self ? this.hasUnsteadyLinks && isOftenSlow() : peers().isUnsteady(member);
  }

  #refresh(): void {
    const { topology, peers } = this.#deps;
    let missing = "";
    for (const { id } of topology.members)
      if (!this.#isReached(id)) missing += `${peers().isSilent(id) ? "?" : "-"}${id}`;
      else if (this.#isUnsteady(id)) missing += `~${id}`;
    this.#reachesAll = missing === "";
    const key = `${topology.epoch}${missing}`;
    if (key === this.#cacheKey) return;
    this.#coverages.clear();
    this.#availabilities.clear();
    this.#cacheKey = key;
  }

  #coverage(among: Among, namespace: NamespaceId): Coverage {
    const slots = this.#coveredSlots(among, namespace);
    return slots === SLOTS ? "all" : slots > 0 ? "some" : "none";
  }

  /** A namespace that this region does not serve counts as covered: no other member here would do better. */
  #coveredSlots(among: Among, namespace: NamespaceId): number {
    const cached = this.#coverages.get(`${among} ${namespace}`);
    if (cached !== undefined) return cached;
    const availabilityOf =
      this.#availabilities.get(among) ?? availabilityIn(this.#deps.topology, (id) => this.#counts(among, id));
    this.#availabilities.set(among, availabilityOf);
    const partitions = availabilityOf(namespace);
    const covered = partitions.filter(({ reads, conditionalWrites, spare }) => {
      if (among === "reached" || among === "steady") return reads;
      return among === "steady deciders" ? conditionalWrites : spare >= 0;
    });
    const slots = partitions.length === 0 ? SLOTS : (covered.length * SLOTS) / partitions.length;
    this.#coverages.set(`${among} ${namespace}`, slots);
    return slots;
  }

  #counts(among: Among, member: MemberId): boolean {
    if (among === "silent") return this.#deps.peers().isSilent(member);
    return this.#isReached(member) && !(among.startsWith("steady") && this.#isUnsteady(member));
  }
}
