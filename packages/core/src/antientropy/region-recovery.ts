/**
 * A recovering member gets its data from the other replicas of its region. When too many of them have lost theirs too, writes may be
 * left in other regions alone. Then the member also compares itself with replicas there before it counts again.
 */
import { Timer } from "../base/timer-wheel.ts";
import type { MemberId } from "../model/member.ts";
import type { Region, Topology } from "../model/topology.ts";
import { QUORUM, replicasNeeded } from "../quorum/needed.ts";
import { isServedIn, otherRegions } from "../ring/regions.ts";
import { awaitedHere } from "../topology/handovers.ts";
import { isGone } from "../topology/succession.ts";
import { Exchange, type ExchangeHandler, type ExchangeParts, type ExchangeResult } from "./exchange.ts";
import type { Exchanges } from "./exchanges.ts";
import { mostShared } from "./tree-parts.ts";

export interface RegionRecoveryParts extends ExchangeParts {
  readonly isRecovering: () => boolean;
  /** With the other replicas of its region. */
  readonly exchanges: Pick<Exchanges, "isSoundSince" | "unequalSince">;
  readonly isOutdated: () => boolean;
}

/** Since when a partition is known to be the same here and there. */
interface Proof {
  readonly beganMs: number;
  /** The other one had lost nothing. */
  readonly isSound: boolean;
}

const LOOK_EVERY_MS = 50;

export class RegionRecovery extends Timer implements ExchangeHandler {
  readonly #parts: RegionRecoveryParts;
  /** By member of another region, and partition. */
  readonly #proofs = new Map<MemberId, Map<number, Proof>>();
  #sinceMs = 0;
  /** How many partitions there were when the proofs were made. */
  #count = 0;
  /** The exchange that is under way. */
  #proof: Proof | null = null;

  constructor(parts: RegionRecoveryParts) {
    super();
    this.#parts = parts;
  }

  /** What was proven before counts no more. */
  start(): void {
    const { timers } = this.#parts;
    this.#sinceMs = timers.nowMs();
    this.#proofs.clear();
    timers.after(this, LOOK_EVERY_MS);
  }

  /** Members of other regions that this one must be compared with. */
  lacking(): MemberId[] {
    return [...new Set([...this.#lacking().values()].flat())];
  }

  override onTimer(): void {
    const { timers, isRecovering, exchanges, hashTrees, peers } = this.#parts;
    if (!isRecovering()) return;
    timers.after(this, LOOK_EVERY_MS);
    if (this.#proof !== null || this.#parts.isOutdated() || hashTrees.trees.unknown > 0) return;
    // What is left in this region need not come from far away.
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

  /** Partitions whose data may be elsewhere alone, with those that they are still to be compared with. */
  #lacking(): ReadonlyMap<number, readonly MemberId[]> {
    const { topology, self } = this.#parts;
    // After a split a number means other slots, so earlier proofs count no more. `Exchange` drops those that are under way.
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

  /** Each write quorum of these has a replica that has lost nothing. */
  #isWhole(partition: number, replicas: readonly MemberId[]): boolean {
    const { exchanges } = this.#parts;
    const sound = replicas.filter((replica) =>
      exchanges.isSoundSince(partition, replica, this.#sinceMs),
    ).length;
    return sound > replicas.length - replicasNeeded(QUORUM, replicas.length);
  }

  /** A majority of one region that has lost nothing is enough. Else all replicas in all regions, whatever they have lost. */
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
        // One that was recovering too may have more by now.
        const isOpen = proof === null || (!proof.isSound && peers.reachable(replica));
        return isOpen && !isGone(topology, replica);
      }),
    );
    return lefts.find((left) => left.some((member) => peers.linked(member))) ?? lefts.flat();
  }
}

/** Data of this region that others have too. */
interface Need {
  /** It has so many replicas in each region. */
  readonly n: number;
  /** Each has all of it. */
  readonly regions: readonly Region[];
  /** What this member is to have cannot be told from the other replicas here. */
  readonly isElsewhere: boolean;
  /** Every replica there is to be compared with. */
  readonly isLast: boolean;
}

function needsOf(topology: Topology, self: MemberId): readonly Need[] {
  const { region: here = 0, namespaces } = topology;
  const others = otherRegions(topology);
  // The topology says that this member has all that another region had, though its neighbours may not.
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
