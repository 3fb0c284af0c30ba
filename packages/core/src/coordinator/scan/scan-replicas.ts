/** Tracks which replicas have failed or were slow during one SCAN call, and plans its rounds around them. */
import type { Bytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import type { NamespaceId } from "../../model/namespace.ts";
import { regionOf } from "../../algorithms/ring/regions.ts";
import { slotOfRecordKey } from "../../storage/keyspace.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";
import { type ScanPlan, planScan, shortageText } from "./scan-plan.ts";

/** Which slow replicas are not to be asked. */
export type Avoided = "all" | "slowest" | "none";

export class ScanReplicas {
  readonly #deps: CoordinatorDeps;
  readonly #namespace: NamespaceId;
  /** Replicas that have failed, and are not asked again in this call. */
  readonly lost = new Set<MemberId>();
  /** Replicas found slow in this call, which are asked only if there is no majority without them. */
  readonly #slow = new Set<MemberId>();
  /** The replicas that were found slow last. */
  #slowest: readonly MemberId[] = [];

  constructor(deps: CoordinatorDeps, namespace: NamespaceId) {
    this.#deps = deps;
    this.#namespace = namespace;
  }

  noteSlow(members: readonly MemberId[]): void {
    for (const member of members) this.#slow.add(member);
    this.#slowest = members;
  }

  plan(slot: number, slotEnd: number, partitions: number, avoided: Avoided): ScanPlan {
    const { topology, placement, probes } = this.#deps;
    const electoratesOf = (at: number) => placement.readElectoratesOf(this.#namespace, at);
    return planScan(topology, electoratesOf, slot, slotEnd, partitions, (member) => {
      if (avoided === "slowest" && this.#slowest.includes(member)) return Infinity;
      if (avoided === "all" && (this.#slow.has(member) || probes.isSlow(member))) return Infinity;
      return this.#costOf(member);
    });
  }

  /** The members whose copies of a key count. */
  of(storageKey: Bytes): readonly MemberId[] {
    const regions = this.#deps.placement.readElectoratesOf(this.#namespace, slotOfRecordKey(storageKey));
    return regions.length > 1 ? regions.flatMap(({ members }) => members) : (regions[0]?.members ?? []);
  }

  /** Probes those of the members that are in this region. Others could not answer within the few milliseconds that a probe allows. */
  watch(members: readonly MemberId[]): void {
    const { self, topology, probes } = this.#deps;
    for (const member of members)
      if (member !== self && regionOf(topology, member) === regionOf(topology, self)) probes.watch(member);
  }

  /** The longest round trip to a member of the plan, in ms. */
  farthestMs({ members }: ScanPlan): number {
    return Math.max(0, ...[...members].map((member) => this.#costOf(member)));
  }

  shortageAt(slot: number): string {
    return shortageText(this.#deps, this.#namespace, slot, (member) => this.#costOf(member));
  }

  #costOf(member: MemberId): number {
    const { self, peers } = this.#deps;
    if (this.lost.has(member)) return Infinity;
    if (member === self) return -1;
    return peers.reachable(member) ? peers.roundTripMs(member) : Infinity;
  }
}
