/**
 * Finds out when this member has all that another region has acknowledged, and says so in the topology. See
 * `topology/handovers.ts`.
 */
import {
  Exchange,
  type ExchangeHandler,
  type ExchangeParts,
  type ExchangeResult,
} from "../antientropy/exchange.ts";
import { learnOrders } from "../forgetting/forget-history.ts";
import { mostShared } from "../antientropy/tree-parts.ts";
import { Timer } from "../base/timer-wheel.ts";
import type { MemberId } from "../model/member.ts";
import type { Hints } from "../hints/hints.ts";
import type { PeerLinks } from "../peers/links.ts";
import { type Handover, awaitedHere, withReady } from "../topology/handovers.ts";
import { isGone } from "../topology/succession.ts";
import type { Maintenance } from "../member/maintenance.ts";
import type { TopologyChanges } from "./topology-changes.ts";

export interface TakeoversParts extends ExchangeParts {
  readonly links: PeerLinks;
  readonly changes: TopologyChanges;
  readonly isRecovering: () => boolean;
  readonly hints: Hints;
  readonly maintenance: () => Maintenance;
}

const LOOK_EVERY_MS = 100;

/** What is to be proven. */
interface Takeover {
  readonly handover: Handover;
  /** By partition: members of the other region that this one has found itself equal to since then. */
  readonly equal: Map<number, Set<MemberId>>;
}

export class Takeovers extends Timer implements ExchangeHandler {
  readonly #parts: TakeoversParts;
  #takeover: Takeover | null = null;
  /** How many partitions there were. */
  #count = 0;
  /** What the exchange that is under way will add to. */
  #exchange: Takeover["equal"] | null = null;
  #isProposing = false;

  constructor(parts: TakeoversParts) {
    super();
    this.#parts = parts;
  }

  /** At the start, and whenever another topology is in force. One comes after the other. */
  onTopology(): void {
    const { topology, self, timers } = this.#parts;
    const handover = awaitedHere(topology).find(({ ready }) => !ready.includes(self));
    const { length } = topology.preferenceLists;
    const isSame = this.#takeover?.handover.since === handover?.since && this.#count === length;
    const equal = isSame ? this.#takeover?.equal : undefined;
    this.#takeover =
      handover === undefined ? null : { handover, equal: equal ?? new Map<number, Set<MemberId>>() };
    this.#count = length;
    if (handover !== undefined) timers.after(this, LOOK_EVERY_MS);
  }

  override onTimer(): void {
    const takeover = this.#takeover;
    if (takeover === null) return;
    this.#parts.timers.after(this, LOOK_EVERY_MS);
    if (this.#exchange !== null || this.#isProposing || this.#parts.isRecovering()) return;
    if (takeover.handover.from === this.#parts.topology.region) {
      // What it keeps for others of its region is to be compared too.
      if (this.#parts.hints.isEmpty) this.#propose(takeover);
      return;
    }
    if (takeover.handover.isLast && !this.#mayLeave(takeover.handover)) return;
    const lacking = this.#lacking(takeover);
    if (lacking.size === 0) this.#propose(takeover);
    else this.#compare(takeover, lacking);
  }

  onExchanged(peer: MemberId, { inSync }: ExchangeResult): void {
    const equal = this.#exchange;
    this.#exchange = null;
    for (const partition of inSync)
      equal?.set(partition, (equal.get(partition) ?? new Set<MemberId>()).add(peer));
  }

  /** Whether all members of a region that leaves are ready to be compared. */
  #mayLeave({ from, ready }: Handover): boolean {
    const { regions = [], members } = this.#parts.topology;
    const name = regions.find(({ id }) => id === from)?.name;
    return members.every(
      ({ id, region, state }) =>
        region !== name || state === "lost" || state === "left" || ready.includes(id),
    );
  }

  /** Partitions of this member, with those that it is still to be compared with. */
  #lacking({ handover, equal }: Takeover): ReadonlyMap<number, readonly MemberId[]> {
    const { topology, self } = this.#parts;
    const { from, n, isLast } = handover;
    const theirs = topology.regions?.find(({ id }) => id === from)?.preferenceLists ?? [];
    const lacking = new Map<number, readonly MemberId[]>();
    for (const [partition, { replicas }] of topology.preferenceLists.entries()) {
      if (!replicas.slice(0, n).includes(self)) continue;
      const before = theirs[partition]?.replicas.slice(0, n) ?? [];
      const left = before.filter((replica) => equal.get(partition)?.has(replica) !== true);
      const isEnough = isLast
        ? left.every((replica) => isGone(topology, replica))
        : before.length - left.length > before.length / 2;
      if (!isEnough) lacking.set(partition, left);
    }
    return lacking;
  }

  /** With whom most can be proven now. A member that uses the topology of the takeover acknowledges nothing that came before it. */
  #compare(takeover: Takeover, lacking: ReadonlyMap<number, readonly MemberId[]>): void {
    const { links, hashTrees } = this.#parts;
    if (hashTrees.trees.unknown > 0) return;
    const next = mostShared(
      lacking,
      (member) => links.reachable(member) && links.epochOf(member) >= takeover.handover.since,
    );
    if (next === null) return;
    this.#exchange = takeover.equal;
    const exchange = new Exchange(this.#parts, next.peer, this, next.partitions);
    learnOrders(this.#parts, this.#parts.maintenance().forgetServer, next.peer, (code) => {
      if (code === "OK") exchange.start();
      else this.#exchange = null;
    });
  }

  #propose({ handover: { since } }: Takeover): void {
    const { changes, self } = this.#parts;
    this.#isProposing = true;
    changes.proposeStep(
      (current) => withReady(current, self, since),
      () => (this.#isProposing = false),
    );
  }
}
