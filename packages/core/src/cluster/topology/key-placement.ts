/** Determines which members replicate a key, and under which policy. */
import type { Bytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import {
  type PolicyTraits,
  type DecidingRegions,
  LOST_REGION,
  type NamespaceId,
  type NamespaceInfo,
  SYSTEM_NAMESPACE,
  POLICIES,
  decidesByMajority,
} from "../../model/namespace.ts";
import {
  type Electorate,
  type Epoch,
  type Move,
  type RegionChange,
  type RegionId,
  type Topology,
  isDeletedNamespace,
} from "../../model/topology.ts";
import { electorateOf, partitionOfSlot, preferenceListOf } from "../../algorithms/ring/placement.ts";
import {
  decisionOf,
  firstDecision,
  fromAll,
  isIn,
  isReadAcrossRegions,
  localRegion,
  otherRegions,
  systemNamespaceOf,
} from "../../algorithms/ring/regions.ts";
import { namespaceOfRecordKey, slotOfRecordKey } from "../../storage/keyspace.ts";
import { lostAmong } from "./lost-replicas.ts";

const NO_ELECTORATE: Electorate = { members: [], extra: 0 };
const NO_DECISION = firstDecision([]);

export class KeyPlacement {
  readonly #topology: Topology;
  #namespaces: ReadonlyMap<NamespaceId, NamespaceInfo> = new Map();
  #decisions: ReadonlyMap<NamespaceId, DecidingRegions> = new Map();
  /** The topology as seen from each region. */
  #views: ReadonlyMap<RegionId, Topology> = new Map();
  #lastMove: Epoch = 1;
  #regionChange: RegionChange | null = null;
  #lost: ReadonlySet<MemberId> = new Set();
  /** The epoch for which the cached fields above were computed. */
  #epoch = 0;

  constructor(topology: Topology) {
    this.#topology = topology;
  }

  /** Returns the namespace with this ID, or null if the topology has none. */
  namespace(id: NamespaceId): NamespaceInfo | null {
    return this.#current().get(id) ?? null;
  }

  traitsOf(namespace: NamespaceId): PolicyTraits {
    return POLICIES[this.#current().get(namespace)?.policy ?? "siblings"];
  }

  /** Whether the last of concurrent plain writes wins, as it still does in old records of a former `lww`. */
  isLww(namespace: NamespaceId): boolean {
    const info = this.#current().get(namespace);
    return (info?.formerPolicy ?? info?.policy) === "lww";
  }

  /** Whether a conditional write makes a key of the namespace global (design/regions.md#global-keys). */
  hasGlobalKeys(namespace: NamespaceId): boolean {
    return this.#current().get(namespace)?.hasGlobalKeys === true;
  }

  /** See `decidesByMajority`. */
  hasJointQuorums(namespace: NamespaceId): boolean {
    const info = this.#current().get(namespace);
    return info !== undefined && decidesByMajority(info);
  }

  hasChangedPolicy(namespace: NamespaceId): boolean {
    return this.#current().get(namespace)?.formerPolicy !== undefined;
  }

  /** The members that count in a slot's quorums. Empty if the namespace is unknown or not in this region. */
  electorateOf(namespace: NamespaceId, slot: number): Electorate {
    const info = this.#current().get(namespace);
    if (info === undefined || !this.#isHere(info)) return NO_ELECTORATE;
    const partition = partitionOfSlot(slot, this.#topology.preferenceLists.length);
    const electorate = electorateOf(this.#topology, info.n, partition);
    if (namespace !== SYSTEM_NAMESPACE) return electorate;
    // Lost members are left out, so that the operator can still log in to add the members that replace them.
    return { ...electorate, members: electorate.members.filter((member) => !this.#lost.has(member)) };
  }

  /** Returns the members of `electorateOf`: the replicas, and a moving member that is joining. */
  replicasOf(namespace: NamespaceId, slot: number): readonly MemberId[] {
    return this.electorateOf(namespace, slot).members;
  }

  electorateOfRecordKey(storageKey: Bytes): Electorate {
    return this.electorateOf(namespaceOfRecordKey(storageKey), slotOfRecordKey(storageKey));
  }

  /** A slot's replicas in `region`, which receive writes from other regions. Excludes a moving member. */
  replicasIn(region: RegionId, namespace: NamespaceId, slot: number): readonly MemberId[] {
    if (!this.isIn(region, namespace)) return [];
    const { regions, preferenceLists } = this.#topology;
    const lists = regions.find(({ id }) => id === region)?.preferenceLists ?? [];
    const { replicas = [] } = lists[partitionOfSlot(slot, preferenceLists.length)] ?? {};
    return replicas.slice(0, this.#current().get(namespace)?.n ?? 0);
  }

  /** Returns a slot's replicas in every region that holds the namespace, in the order of the regions. */
  replicasInAllRegions(namespace: NamespaceId, slot: number): readonly MemberId[] {
    const { regions, region } = this.#topology;
    return regions.flatMap(({ id }) =>
      id === region ? this.replicasOf(namespace, slot) : this.replicasIn(id, namespace, slot),
    );
  }

  /** Whether `region` holds the namespace. If not, the namespace's data must never be sent there. */
  isIn(region: RegionId, namespace: NamespaceId): boolean {
    const info = this.#current().get(namespace);
    return info !== undefined && isIn(info, region);
  }

  /** Whether the namespace was deleted or is restricted to other regions, and so must not be held here. */
  isElsewhere(namespace: NamespaceId): boolean {
    const info = this.#current().get(namespace);
    return info === undefined ? isDeletedNamespace(this.#topology, namespace) : !this.#isHere(info);
  }

  /** Whether this region is handing the namespace over, and so acknowledges no more requests for it. */
  isHandedOver(namespace: NamespaceId): boolean {
    if (this.regionChange?.kind === "leaving") return true;
    const { kind, region } = this.#current().get(namespace)?.change ?? {};
    return kind === "leaving" && region === this.#topology.region;
  }

  /** False while this region cleans up the namespace and `member` has not yet reported its deletion. */
  hasCleanedUp(member: MemberId, namespace: NamespaceId): boolean {
    const { kind, region, ready = [] } = this.#current().get(namespace)?.change ?? {};
    return kind !== "deleting" || region !== this.#topology.region || ready.includes(member);
  }

  /** Which regions decide conditional writes of a namespace; none if the topology has no such namespace. */
  decisionOf(namespace: NamespaceId): DecidingRegions {
    this.#current();
    return this.#decisions.get(namespace) ?? NO_DECISION;
  }

  decisionOfRecordKey(storageKey: Bytes): DecidingRegions {
    return this.decisionOf(namespaceOfRecordKey(storageKey));
  }

  /** Whether the key's conditional writes are passing to other regions, which copy the acceptors' rows. */
  isInTakeover(storageKey: Bytes): boolean {
    return this.decisionOfRecordKey(storageKey).from !== undefined;
  }

  /** Whether a takeover suspends a namespace's conditional writes (design/regions.md#takeovers). */
  isSuspended(namespace: NamespaceId): boolean {
    return this.decisionOf(namespace).from !== undefined && !this.hasJointQuorums(namespace);
  }

  /** Whether the quorums of a namespace's conditional writes consist of several regions. */
  spansRegions(namespace: NamespaceId): boolean {
    const { regions, from } = this.decisionOf(namespace);
    return regions.length > 1 || (from !== undefined && !this.isSuspended(namespace));
  }

  /**
   * Whether a conditional write takes only two round trips between regions
   * (design/regions.md#two-round-trips). Not in a takeover, where the loss of one region can void the values
   * that the others have accepted.
   */
  hasShortRounds(namespace: NamespaceId): boolean {
    const { regions, from } = this.decisionOf(namespace);
    return regions.length > 1 && from === undefined && this.hasGlobalKeys(namespace);
  }

  /** Whether this region decides conditional writes of a namespace, alone or with others. */
  decidesHere(namespace: NamespaceId): boolean {
    const { region } = this.#topology;
    if (this.isElsewhere(namespace)) return false;
    if (this.traitsOf(namespace).decidedBy === "each") return !this.isHandedOver(namespace);
    return !this.isSuspended(namespace) && this.decisionOf(namespace).regions.includes(region);
  }

  /** Whether the values that `member` of this region has accepted for the key may still count in a quorum. */
  isAcceptor(member: MemberId, storageKey: Bytes): boolean {
    const mayDecide = this.decidesHere(namespaceOfRecordKey(storageKey)) || this.isInTakeover(storageKey);
    return mayDecide && this.holds(member, storageKey);
  }

  /** Returns the Paxos acceptors of a key in each deciding region, for a member of one of those. */
  acceptorsOf(storageKey: Bytes): readonly Electorate[] {
    const namespace = namespaceOfRecordKey(storageKey);
    if (!this.spansRegions(namespace)) return [this.electorateOfRecordKey(storageKey)];
    return this.#decidingElectorates(namespace, slotOfRecordKey(storageKey));
  }

  /** The acceptors of a slot in each deciding region, for a member of any region. None while suspended. */
  acceptorsOfSlot(namespace: NamespaceId, slot: number): readonly Electorate[] {
    if (this.isSuspended(namespace)) return [];
    const isLocal = !this.spansRegions(namespace) && this.decidesHere(namespace);
    return isLocal ? [this.electorateOf(namespace, slot)] : this.#decidingElectorates(namespace, slot);
  }

  /** The replicas, by region, of which a listing of a slot needs a quorum to see what a read would see. */
  readElectoratesOf(namespace: NamespaceId, slot: number): readonly Electorate[] {
    if (!isReadAcrossRegions(this.#topology, namespace)) return [this.electorateOf(namespace, slot)];
    return this.#decidingElectorates(namespace, slot);
  }

  /** The acceptors by region. `only` marks a region that is in just the old or the new joint quorum. */
  #decidingElectorates(namespace: NamespaceId, slot: number): readonly Electorate[] {
    const { regions, from, damaged = [] } = this.decisionOf(namespace);
    const { n = 0 } = this.namespace(namespace) ?? {};
    const partition = partitionOfSlot(slot, this.#topology.preferenceLists.length);
    const ofRegion = (region: RegionId): Electorate => {
      const view = this.#views.get(region);
      return view === undefined ? NO_ELECTORATE : electorateOf(view, n, partition);
    };
    if (from === undefined) return regions.map((region) => ofRegion(region));
    // A damaged region may have lost its votes, so among the old regions it counts as lost.
    const old = from.map((region) => (damaged.includes(region) ? LOST_REGION : region));
    const isInBoth = (region: RegionId): boolean =>
      region !== LOST_REGION && old.includes(region) && regions.includes(region);
    return [
      ...regions.map((region): Electorate =>
        isInBoth(region) ? ofRegion(region) : { ...ofRegion(region), only: "new" },
      ),
      ...old
        .filter((region) => !isInBoth(region))
        .map((region): Electorate => ({ ...ofRegion(region), only: "old" })),
    ];
  }

  /** The members that may propose a key's conditional writes, the preferred first; none while suspended. */
  decidersOfRecordKey(storageKey: Bytes): readonly MemberId[] {
    const namespace = namespaceOfRecordKey(storageKey);
    const [region = 0] = this.decisionOf(namespace).regions;
    if (this.isSuspended(namespace)) return [];
    if (this.spansRegions(namespace))
      return this.acceptorsOf(storageKey).flatMap(({ members, only }) => (only === "old" ? [] : members));
    if (this.decidesHere(namespace)) return this.replicasOfRecordKey(storageKey);
    return region === this.#topology.region ? [] : this.electorateIn(region, storageKey).members;
  }

  /** The epoch of a key's ballots: the last in which its acceptors changed in any region of its quorums. */
  ballotEpochOf(storageKey: Bytes): Epoch {
    const namespace = namespaceOfRecordKey(storageKey);
    const slot = slotOfRecordKey(storageKey);
    if (!this.spansRegions(namespace)) return this.sinceOf(slot);
    const { regions, from = [] } = this.decisionOf(namespace);
    return Math.max(
      ...[...regions, ...from].map((region) => (region === LOST_REGION ? 0 : this.sinceIn(region, slot))),
    );
  }

  /** Returns the members that form a key's quorums in `region`; null means this member's region. */
  electorateIn(region: RegionId | null, storageKey: Bytes): Electorate {
    if (region === null) return this.electorateOfRecordKey(storageKey);
    const members = this.replicasIn(region, namespaceOfRecordKey(storageKey), slotOfRecordKey(storageKey));
    return { members, extra: 0 };
  }

  /** Returns a slot's fallbacks, which may stand in for unavailable replicas, in order of preference. */
  fallbacksOf(slot: number): readonly MemberId[] {
    return preferenceListOf(this.#topology, slot).fallbacks;
  }

  replicasOfRecordKey(storageKey: Bytes): readonly MemberId[] {
    return this.electorateOfRecordKey(storageKey).members;
  }

  /**
   * Returns the members that may hold a key's acknowledged writes. Includes a replaced replica that is still
   * handing over, and the replicas of other regions, which may have the only copy left. Excludes a joining
   * replica, which may lack writes, and lost members, which will never answer.
   */
  keepersOf(storageKey: Bytes): readonly MemberId[] {
    return this.#allKeepersOf(storageKey).filter((member) => !this.#lost.has(member));
  }

  #allKeepersOf(storageKey: Bytes): readonly MemberId[] {
    const info = this.#current().get(namespaceOfRecordKey(storageKey));
    if (info === undefined) return [];
    if (!this.#isHere(info)) return this.#replicasElsewhere(storageKey);
    const { replicas, move } = preferenceListOf(this.#topology, slotOfRecordKey(storageKey));
    const first = [...replicas.slice(0, info.n), ...this.#replicasElsewhere(storageKey)];
    return move?.stage === "draining" && move.position < info.n ? [...first, move.member] : first;
  }

  /** The slot's fencing epoch. Requests routed earlier were meant for other replicas, and are rejected. */
  sinceOf(slot: number): Epoch {
    return preferenceListOf(this.#topology, slot).since ?? 1;
  }

  /** Returns the slot's fencing epoch (see `sinceOf`) in `region`; null means this member's region. */
  sinceIn(region: RegionId | null, slot: number): Epoch {
    const { regions, epoch } = this.#topology;
    if (region === null) return this.sinceOf(slot);
    const lists = regions.find(({ id }) => id === region)?.preferenceLists;
    // The region may have been removed. In that case fence at the current epoch.
    return lists === undefined ? epoch : (lists[partitionOfSlot(slot, lists.length)]?.since ?? 1);
  }

  /** The highest fencing epoch (`since`) of any partition in this region. */
  get lastMove(): Epoch {
    this.#current();
    return this.#lastMove;
  }

  /** The change (syncing or leaving) that keeps this region from serving clients; null if it serves them. */
  get regionChange(): RegionChange | null {
    this.#current();
    return this.#regionChange;
  }

  holds(member: MemberId, storageKey: Bytes): boolean {
    const info = this.#current().get(namespaceOfRecordKey(storageKey));
    if (info === undefined || !this.#isHere(info)) return false;
    const { replicas, move } = preferenceListOf(this.#topology, slotOfRecordKey(storageKey));
    const position = move?.member === member ? move.position : replicas.indexOf(member);
    return position >= 0 && position < info.n;
  }

  /** The partition's move if its member is a *learner*, which gets writes but counts toward no quorum. */
  learnerOf(storageKey: Bytes): Move | null {
    const { move } = preferenceListOf(this.#topology, slotOfRecordKey(storageKey));
    return move !== undefined && move.stage !== "joint" && this.holds(move.member, storageKey) ? move : null;
  }

  isCopying(member: MemberId, storageKey: Bytes): boolean {
    const move = this.learnerOf(storageKey);
    return move?.member === member && move.stage === "copying";
  }

  /** Whether `member` is a fallback of a key that `target` holds, and so may keep a hint for `target`. */
  standsInFor(member: MemberId, target: MemberId, storageKey: Bytes): boolean {
    const isFallback = this.fallbacksOf(slotOfRecordKey(storageKey)).includes(member);
    return isFallback && this.holds(target, storageKey);
  }

  #isHere(info: NamespaceInfo): boolean {
    return isIn(info, this.#topology.region);
  }

  #replicasElsewhere(storageKey: Bytes): readonly MemberId[] {
    const namespace = namespaceOfRecordKey(storageKey);
    const slot = slotOfRecordKey(storageKey);
    return otherRegions(this.#topology).flatMap(({ id }) => this.replicasIn(id, namespace, slot));
  }

  #current(): ReadonlyMap<NamespaceId, NamespaceInfo> {
    if (this.#epoch === this.#topology.epoch) return this.#namespaces;
    const { epoch, members, namespaces, preferenceLists } = this.#topology;
    this.#regionChange = localRegion(this.#topology).change ?? null;
    this.#lost = lostAmong(members);
    const all = [...namespaces, systemNamespaceOf(this.#topology)];
    this.#namespaces = new Map(all.map((info) => [info.id, info]));
    this.#decisions = new Map(all.map((info) => [info.id, decisionOf(this.#topology, info)]));
    this.#views = new Map(fromAll(this.#topology).map((view) => [view.region, view]));
    this.#lastMove = preferenceLists.reduce((last, { since = 1 }) => Math.max(last, since), 1);
    this.#epoch = epoch;
    return this.#namespaces;
  }
}
