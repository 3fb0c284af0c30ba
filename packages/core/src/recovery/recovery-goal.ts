/**
 * Recovers data from other regions. A recovering member normally gets its data from the other replicas in its region.
 * If too many of them have lost theirs too, an acknowledged write may survive only in other regions. The member then
 * also runs exchanges with replicas there before it counts in quorums again (ADR 22).
 */
import { Timer } from "../base/timer-wheel.ts";
import type { MemberId } from "../model/member.ts";
import type { Region, Topology } from "../model/topology.ts";
import { QUORUM, replicasNeeded } from "../quorum/needed.ts";
import { isServedIn, otherRegions } from "../ring/regions.ts";
import { awaitedHere } from "../topology/handovers.ts";
import { isGone } from "../topology/succession.ts";
import {
  Exchange,
  type ExchangeHandler,
  type ExchangeParts,
  type ExchangeResult,
} from "../antientropy/exchange.ts";
import type { Exchanges } from "../antientropy/exchanges.ts";
import { mostShared } from "../antientropy/tree-parts.ts";

export interface RegionRecoveryParts extends ExchangeParts {
  readonly isRecovering: () => boolean;
  /** The exchanges with the other replicas in this member's own region. */
  readonly exchanges: Pick<Exchanges, "isSoundSince" | "unequalSince">;
  readonly isOutdated: () => boolean;
}

/** Records that an exchange, begun at `beganMs`, left a partition in sync with a replica in another region. */
interface Proof {
  readonly beganMs: number;
  /** True if the peer had lost no data itself when the exchange began. */
  readonly isSound: boolean;
}

const LOOK_EVERY_MS = 50;

export class RegionRecovery extends Timer implements ExchangeHandler {
  readonly #parts: RegionRecoveryParts;
  /** Results of finished exchanges, by remote member and then by partition. */
  readonly #proofs = new Map<MemberId, Map<number, Proof>>();
  #sinceMs = 0;
  /** Number of partitions in the topology when the proofs were made, to detect a split. */
  #count = 0;
  /** The proof that the running exchange will yield, or null if none is running. */
  #proof: Proof | null = null;

  constructor(parts: RegionRecoveryParts) {
    super();
    this.#parts = parts;
  }

  /** Starts the comparison with other regions, and discards all earlier proofs. */
  start(): void {
    const { timers } = this.#parts;
    this.#sinceMs = timers.nowMs();
    this.#proofs.clear();
    timers.after(this, LOOK_EVERY_MS);
  }

  /** Members of other regions that this member must still be compared with. */
  lacking(): MemberId[] {
    return [...new Set([...this.#lacking().values()].flat())];
  }

  override onTimer(): void {
    const { timers, isRecovering, exchanges, hashTrees, peers } = this.#parts;
    if (!isRecovering()) return;
    timers.after(this, LOOK_EVERY_MS);
    if (this.#proof !== null || this.#parts.isOutdated() || hashTrees.trees.unknown > 0) return;
    // Finish the exchanges within this region first, so that data that survives nearby is not fetched from far away.
    if (exchanges.unequalSince(this.#sinceMs).length > 0) return;
    const next = mostShared(this.#lacking(), (member) => peers.linked(member));
    if (next === null) return;
    this.#proof = { beganMs: timers.nowMs(), isSound: peers.reachable(next.peer) };
    new Exchange(this.#parts, next.peer, this, next.partitions).start();
  }

  onExchanged(peer: MemberId, { inSync }: ExchangeResult): void {
    const proof = this.#proof;
    this.#proof = null;
    if (proof === null || proof.beganMs < this.#sinceMs) return;
    const proofs = this.#proofs.get(peer) ?? new Map<number, Proof>();
    this.#proofs.set(peer, proofs);
    for (const partition of inSync) proofs.set(partition, proof);
  }

  /** Maps each partition whose data may survive only in other regions to the remote replicas still to be compared with. */
  #lacking(): ReadonlyMap<number, readonly MemberId[]> {
    const { topology, self } = this.#parts;
    // A split renumbers the partitions, which invalidates earlier proofs. `Exchange` discards the results of running exchanges.
    if (this.#count !== topology.preferenceLists.length) this.#proofs.clear();
    this.#count = topology.preferenceLists.length;
    const lacking = new Map<number, readonly MemberId[]>();
    const needs = needsOf(topology, self);
    if (needs.length === 0) return lacking;
    for (const [partition, { replicas }] of topology.preferenceLists.entries()) {
      if (!replicas.includes(self)) continue;
      const left = new Set<MemberId>();
      for (const need of needs) {
        const here = replicas.slice(0, need.n);
        if (!here.includes(self) || (!need.isElsewhere && this.#isWhole(partition, here))) continue;
        for (const member of this.#leftOf(partition, need)) left.add(member);
      }
      if (left.size > 0) lacking.set(partition, [...left]);
    }
    return lacking;
  }

  /** Whether every write quorum of `replicas` includes one that has lost nothing and that this member is in sync with. */
  #isWhole(partition: number, replicas: readonly MemberId[]): boolean {
    const { exchanges } = this.#parts;
    const sound = replicas.filter((replica) =>
      exchanges.isSoundSince(partition, replica, this.#sinceMs),
    ).length;
    return sound > replicas.length - replicasNeeded(QUORUM, replicas.length);
  }

  /**
   * The remote replicas still to be compared with for a partition. A majority of intact replicas in one region is
   * enough, unless `isLast` is set. Failing that, all replicas in all regions are needed, whatever they have lost.
   */
  #leftOf(partition: number, { n, regions, isLast }: Need): readonly MemberId[] {
    const { topology, peers } = this.#parts;
    const proofOf = (replica: MemberId): Proof | null => this.#proofs.get(replica)?.get(partition) ?? null;
    const lists = regions.map(
      ({ preferenceLists }) => preferenceLists[partition]?.replicas.slice(0, n) ?? [],
    );
    const isEnough = (replicas: readonly MemberId[]): boolean =>
      replicas.filter((replica) => proofOf(replica)?.isSound === true).length > replicas.length / 2;
    if (!isLast && lists.some(isEnough)) return [];
    const lefts = lists.map((replicas) =>
      replicas.filter((replica) => {
        const proof = proofOf(replica);
        // Compare again with a replica that was recovering at the time and has finished since: it may have more data now.
        const isOpen = proof === null || (!proof.isSound && peers.reachable(replica));
        return isOpen && !isGone(topology, replica);
      }),
    );
    return lefts.find((left) => left.some((member) => peers.linked(member))) ?? lefts.flat();
  }
}

/** Describes data that this member must have and can get from other regions. */
interface Need {
  /** Number of replicas of the data in each region. */
  readonly n: number;
  /** The other regions that each hold all of the data. */
  readonly regions: readonly Region[];
  /** True if the replicas in this region may not have the data even when intact, so a remote comparison is always needed. */
  readonly isElsewhere: boolean;
  /** True if the source region is giving the data up, so that every replica there must be compared, not just a majority. */
  readonly isLast: boolean;
}

function needsOf(topology: Topology, self: MemberId): readonly Need[] {
  const { region: here = 0, namespaces } = topology;
  const others = otherRegions(topology);
  // If the topology lists this member as ready in a handover, it must again get all the data of the source region. The
  // other replicas here may not have that data yet.
  const needs: Need[] = awaitedHere(topology)
    .filter(({ to, ready }) => to === here && ready.includes(self))
    .map(({ from, n, isLast }) => {
      return { n, regions: others.filter(({ id }) => id === from), isElsewhere: true, isLast };
    });
  const known = new Set<string>();
  for (const info of namespaces) {
    const regions = others.filter(({ id, change }) => change?.kind !== "fills" && isServedIn(info, id));
    const name = `${info.n}:${regions.map(({ id }) => id).join()}`;
    if (regions.length === 0 || known.has(name) || !isServedIn(info, here)) continue;
    known.add(name);
    needs.push({ n: info.n, regions, isElsewhere: false, isLast: false });
  }
  return needs;
}
