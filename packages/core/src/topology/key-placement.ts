/** Answers which members replicate a key, and under which policy. */
import type { Bytes } from "../base/bytes.ts";
import type { MemberId } from "../model/member.ts";
import {
  type ConflictPolicy,
  type Decision,
  type NamespaceId,
  type NamespaceInfo,
  SYSTEM_NAMESPACE,
} from "../model/namespace.ts";
import type { Epoch, RegionChange, RegionId, Topology } from "../model/topology.ts";
import {
  type Electorate,
  electorateOf,
  partitionOfSlot,
  preferenceListOf,
  votersOf,
} from "../ring/placement.ts";
import { decisionOf, isIn, otherRegions } from "../ring/regions.ts";
import { namespaceOfRecordKey, slotOfRecordKey } from "../storage/keyspace.ts";
import { lostAmong } from "./lost-replicas.ts";

const NO_ELECTORATE: Electorate = { members: [], extra: 0 };

export class KeyPlacement {
  readonly #topology: Topology;
  #namespaces: ReadonlyMap<NamespaceId, NamespaceInfo> = new Map();
  #lastMove: Epoch = 1;
  #regionChange: RegionChange | null = null;
  #lost: ReadonlySet<MemberId> = new Set();
  /** Of the topology that these were made from. */
  #epoch = 0;

  constructor(topology: Topology) {
    this.#topology = topology;
  }

  /** Null: the topology has no such namespace. */
  namespace(id: NamespaceId): NamespaceInfo | null {
    return this.#current().get(id) ?? null;
  }

  policyOf(namespace: NamespaceId): ConflictPolicy {
    return this.#current().get(namespace)?.policy ?? "siblings";
  }

  /** The members that count in quorums; none in a namespace that the topology does not have. */
  electorateOf(namespace: NamespaceId, slot: number): Electorate {
    const info = this.#current().get(namespace);
    if (info === undefined || !this.#isHere(info)) return NO_ELECTORATE;
    const partition = partitionOfSlot(slot, this.#topology.preferenceLists.length);
    if (namespace === SYSTEM_NAMESPACE) return votersOf(this.#topology, partition, this.#lost);
    return electorateOf(this.#topology, info.n, partition);
  }

  /** The same members alone. */
  replicasOf(namespace: NamespaceId, slot: number): readonly MemberId[] {
    return this.electorateOf(namespace, slot).members;
  }

  electorateOfRecordKey(storageKey: Bytes): Electorate {
    return this.electorateOf(namespaceOfRecordKey(storageKey), slotOfRecordKey(storageKey));
  }

  /** Those of another region: they take what this one owes them. One that joins, or has been replaced, is none. */
  replicasIn(region: RegionId, namespace: NamespaceId, slot: number): readonly MemberId[] {
    if (!this.isIn(region, namespace)) return [];
    const { regions = [], preferenceLists } = this.#topology;
    const lists = regions.find(({ id }) => id === region)?.preferenceLists ?? [];
    const { replicas = [] } = lists[partitionOfSlot(slot, preferenceLists.length)] ?? {};
    return replicas.slice(0, this.#current().get(namespace)?.n ?? 0);
  }

  /** Whether a region has a namespace; 0: the only one. What it does not have must not get there. */
  isIn(region: RegionId, namespace: NamespaceId): boolean {
    const info = this.#current().get(namespace);
    return info !== undefined && isIn(info, region);
  }

  /** Whether other regions have a namespace, and this one must not. */
  isElsewhere(namespace: NamespaceId): boolean {
    const info = this.#current().get(namespace);
    return info !== undefined && !this.#isHere(info);
  }

  /** Whether this region hands over what it has of a namespace, or of all: it acknowledges nothing more. */
  isHandedOver(namespace: NamespaceId): boolean {
    if (this.regionChange?.kind === "leaves") return true;
    const { kind, region } = this.#current().get(namespace)?.change ?? {};
    return kind === "leaves" && region === this.#topology.region;
  }

  /** Whether a member that is to have nothing of a namespace has said so. */
  hasCleared(member: MemberId, namespace: NamespaceId): boolean {
    const { kind, region, ready = [] } = this.#current().get(namespace)?.change ?? {};
    return kind !== "clears" || region !== this.#topology.region || ready.includes(member);
  }

  /** Which region decides conditional writes of a namespace. */
  decisionOf(namespace: NamespaceId): Decision {
    return decisionOf(this.#topology, this.#current().get(namespace));
  }

  /**
   * Those that decide conditional writes of the key. With several regions one decides for all: majorities of two would not
   * meet. None while another region takes over.
   */
  decidersOf(namespace: NamespaceId, slot: number): readonly MemberId[] {
    if (this.decidesHere(namespace)) return this.replicasOf(namespace, slot);
    const { region, from } = this.decisionOf(namespace);
    return from === undefined ? this.replicasIn(region, namespace, slot) : [];
  }

  /** Whether this region decides conditional writes of a namespace. */
  decidesHere(namespace: NamespaceId): boolean {
    const { regions = [], region } = this.#topology;
    const decision = this.decisionOf(namespace);
    return decision.from === undefined && (regions.length === 0 || decision.region === region);
  }

  decidersOfRecordKey(storageKey: Bytes): readonly MemberId[] {
    return this.decidersOf(namespaceOfRecordKey(storageKey), slotOfRecordKey(storageKey));
  }

  /** Those of which a majority answers for a region; null: this one. */
  electorateIn(region: RegionId | null, storageKey: Bytes): Electorate {
    if (region === null) return this.electorateOfRecordKey(storageKey);
    const members = this.replicasIn(region, namespaceOfRecordKey(storageKey), slotOfRecordKey(storageKey));
    return { members, extra: 0 };
  }

  /** Those that may stand in for replicas of a slot, in order. */
  fallbacksOf(slot: number): readonly MemberId[] {
    return preferenceListOf(this.#topology, slot).fallbacks;
  }

  replicasOfRecordKey(storageKey: Bytes): readonly MemberId[] {
    return this.electorateOfRecordKey(storageKey).members;
  }

  /**
   * Replicas that have what was acknowledged: one that joins may lack it still, one that leaves has it still. Those of other
   * regions too, since what was acknowledged here may be there alone. None that is lost, which will never answer.
   */
  keepersOf(storageKey: Bytes): readonly MemberId[] {
    return this.#allKeepersOf(storageKey).filter((member) => !this.#lost.has(member));
  }

  #allKeepersOf(storageKey: Bytes): readonly MemberId[] {
    const info = this.#current().get(namespaceOfRecordKey(storageKey));
    if (info === undefined) return [];
    if (!this.#isHere(info)) return this.#replicasElsewhere(storageKey);
    const { replicas, guest } = preferenceListOf(this.#topology, slotOfRecordKey(storageKey));
    const first = [...replicas.slice(0, info.n), ...this.#replicasElsewhere(storageKey)];
    return guest?.stage === "leaves" && guest.position < info.n ? [...first, guest.member] : first;
  }

  /** Requests that were placed in an earlier epoch are not for the replicas of today. */
  sinceOf(slot: number): Epoch {
    return preferenceListOf(this.#topology, slot).since ?? 1;
  }

  /** The same of the replicas in another region; null: this one. */
  sinceIn(region: RegionId | null, slot: number): Epoch {
    const { regions = [], epoch } = this.#topology;
    if (region === null) return this.sinceOf(slot);
    const lists = regions.find(({ id }) => id === region)?.preferenceLists;
    // It may have gone.
    return lists === undefined ? epoch : (lists[partitionOfSlot(slot, lists.length)]?.since ?? 1);
  }

  /** The latest epoch since which any partition has its replicas. */
  get lastMove(): Epoch {
    this.#current();
    return this.#lastMove;
  }

  /** Why this region serves no clients; null: it does. */
  get regionChange(): RegionChange | null {
    this.#current();
    return this.#regionChange;
  }

  /** Whether a member keeps the key's record, though it may not count yet, or not any more. */
  holds(member: MemberId, storageKey: Bytes): boolean {
    const info = this.#current().get(namespaceOfRecordKey(storageKey));
    if (info === undefined || !this.#isHere(info)) return false;
    const { replicas, guest } = preferenceListOf(this.#topology, slotOfRecordKey(storageKey));
    const position = guest?.member === member ? guest.position : replicas.indexOf(member);
    return position >= 0 && position < info.n;
  }

  /** Whether this member is a fallback of a record's key, and the target one of its replicas. */
  standsInFor(member: MemberId, target: MemberId, storageKey: Bytes): boolean {
    const isFallback = this.fallbacksOf(slotOfRecordKey(storageKey)).includes(member);
    return isFallback && this.holds(target, storageKey);
  }

  #isHere(info: NamespaceInfo): boolean {
    return isIn(info, this.#topology.region ?? 0);
  }

  #replicasElsewhere(storageKey: Bytes): readonly MemberId[] {
    const namespace = namespaceOfRecordKey(storageKey);
    const slot = slotOfRecordKey(storageKey);
    return otherRegions(this.#topology).flatMap(({ id }) => this.replicasIn(id, namespace, slot));
  }

  #current(): ReadonlyMap<NamespaceId, NamespaceInfo> {
    if (this.#epoch === this.#topology.epoch) return this.#namespaces;
    const { epoch, members, namespaces, replicas, preferenceLists, regions = [], region } = this.#topology;
    this.#regionChange = regions.find(({ id }) => id === region)?.change ?? null;
    this.#lost = lostAmong(members);
    const system = { id: SYSTEM_NAMESPACE, name: "", policy: "strong", n: replicas } as const;
    this.#namespaces = new Map([...namespaces, system].map((namespace) => [namespace.id, namespace]));
    this.#lastMove = preferenceLists.reduce((last, { since = 1 }) => Math.max(last, since), 1);
    this.#epoch = epoch;
    return this.#namespaces;
  }
}
