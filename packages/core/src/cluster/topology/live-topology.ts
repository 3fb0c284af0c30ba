/** The member's current topology. It changes while the member runs, so read it at each use and do not cache its fields. */
import { assert } from "../../base/assert.ts";
import type { MemberAddresses, MemberId, MemberInfo } from "../../model/member.ts";
import type { DecidingRegions, NamespaceId, NamespaceInfo } from "../../model/namespace.ts";
import type {
  Epoch,
  JournalReader,
  PreferenceList,
  Region,
  RegionId,
  Topology,
} from "../../model/topology.ts";
import { seenBy } from "../../algorithms/ring/regions.ts";
import { lastIdOf } from "../../algorithms/ring/topology-text.ts";

const NO_REGIONS: readonly Region[] = [];

export class LiveTopology implements Topology {
  #current: Topology;
  readonly #addresses = new Map<MemberId, MemberAddresses>();
  readonly #member: MemberId;

  /** With several regions, the topology is always seen from the region of `member`. */
  constructor(first: Topology, member: MemberId = 0) {
    this.#member = member;
    this.#current = seenBy(first, member);
  }

  /** An immutable snapshot of the topology. Each change produces a new object. */
  get current(): Topology {
    return this.#current;
  }

  get cluster(): string {
    return this.#current.cluster;
  }

  get epoch(): Epoch {
    return this.#current.epoch;
  }

  get lastId(): MemberId {
    return lastIdOf(this.#current);
  }

  get lastDeleted(): NamespaceId {
    return this.#current.lastDeleted ?? 0;
  }

  get origin(): string {
    return this.#current.origin ?? "";
  }

  /** The members with their current addresses. Each change produces a new array. */
  get members(): readonly MemberInfo[] {
    return this.#current.members;
  }

  get namespaces(): readonly NamespaceInfo[] {
    return this.#current.namespaces;
  }

  get replicas(): number {
    return this.#current.replicas;
  }

  get preferenceLists(): readonly PreferenceList[] {
    return this.#current.preferenceLists;
  }

  get regions(): readonly Region[] {
    return this.#current.regions ?? NO_REGIONS;
  }

  get announced(): string {
    return this.#current.announced ?? "";
  }

  get readers(): readonly JournalReader[] {
    return this.#current.readers ?? [];
  }

  get region(): RegionId {
    return this.#current.region ?? 0;
  }

  get isPaused(): boolean {
    return this.#current.isPaused ?? false;
  }

  get decidesSince(): Epoch {
    return this.#current.decidesSince ?? 0;
  }

  get systemDecision(): DecidingRegions | undefined {
    return this.#current.systemDecision;
  }

  get digest(): Uint8Array {
    return this.#current.digest;
  }

  replace(next: Topology): void {
    assert(next.epoch > this.epoch, "a topology is followed by one of a later epoch");
    this.#current = seenBy(next, this.#member);
    this.#locate();
  }

  /** Sets a member's addresses. They override the addresses in this topology and in all later ones. */
  relocate(member: MemberId, { peer, resp, http }: MemberAddresses): void {
    this.#addresses.set(member, { peer, resp, http });
    this.#locate(member);
  }

  /** Applies the known addresses, to all members or `only` to one. */
  #locate(only?: MemberId): void {
    const members = this.#current.members.map((member) =>
      (only ?? member.id) === member.id ? { ...member, ...this.#addresses.get(member.id) } : member,
    );
    this.#current = { ...this.#current, members };
  }
}
