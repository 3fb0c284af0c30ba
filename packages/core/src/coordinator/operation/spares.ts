/**
 * Chooses the replicas that one kind of round can do without (design/writes-and-reads.md#bare-quorums). At
 * ordinary rates, most of a member's CPU time goes into waking up, and a quorum of two needs only two
 * replicas awake. A *spare* is asked only if one of the others fails or is late. To the protocol this is a
 * slow link, so no quorum or guarantee changes.
 *
 * A round has spares only if each of the other replicas was among the first to answer a recent round. A
 * replica that hangs therefore delays only the rounds that are in flight at that moment.
 */
import { HEDGE_MS_MIN, HedgeDelay } from "../../control/hedge-delay.ts";
import type { Timers } from "../../control/timers.ts";
import type { MemberId } from "../../model/member.ts";
import type { Peers } from "../../replication/replica/peers.ts";
import type { Probes } from "../../replication/replica/probes.ts";

export const NO_SPARES: readonly MemberId[] = [];

const LATE_SHARE = 0.05;
/** A replica is relied on for this long after it was among the first to answer. */
const RELIED_ON_MS = 250;

export interface SparesDeps {
  readonly self: MemberId;
  readonly timers: Timers;
  readonly peers: Pick<Peers, "reachable">;
  readonly probes: Pick<Probes, "distanceMs" | "watch">;
}

export class Spares {
  readonly #deps: SparesDeps;
  readonly #delay: HedgeDelay;
  readonly #reliedOnUntilMs = new Map<MemberId, number>();

  constructor(deps: SparesDeps, delayMsMax: number) {
    this.#deps = deps;
    this.#delay = new HedgeDelay(LATE_SHARE, HEDGE_MS_MIN, delayMsMax);
  }

  /** The farthest replicas beyond the `needed` ones, or none if the round should ask all at once. */
  among(replicas: readonly MemberId[], needed: number): readonly MemberId[] {
    const { self, timers, peers } = this.#deps;
    const nowMs = timers.nowMs();
    let spares = NO_SPARES;
    for (const replica of replicas) {
      if (replica !== self && !peers.reachable(replica)) return NO_SPARES;
      if (this.#rankOf(replica, replicas) >= needed) spares = [...spares, replica];
      else if (nowMs >= (this.#reliedOnUntilMs.get(replica) ?? 0)) return NO_SPARES;
    }
    return spares;
  }

  /** Call once for each round that has spares. Returns the ms after which it must ask them. */
  nextDelayMs(): number {
    return this.#delay.next();
  }

  /** Call for each positive answer that a round receives before it has its quorum. */
  onAnswered(replica: MemberId): void {
    this.#reliedOnUntilMs.set(replica, this.#deps.timers.nowMs() + RELIED_ON_MS);
  }

  /** Call when a round's delay has passed without an answer from the `awaited` replicas. */
  onLate(awaited: readonly MemberId[]): void {
    const { self, probes } = this.#deps;
    this.#delay.onLate();
    this.stopRelyingOn(awaited);
    for (const replica of awaited) if (replica !== self) probes.watch(replica);
  }

  stopRelyingOn(replicas: readonly MemberId[]): void {
    for (const replica of replicas) this.#reliedOnUntilMs.delete(replica);
  }

  /** The number of replicas that are nearer than `replica`. This member is the nearest of all. */
  #rankOf(replica: MemberId, replicas: readonly MemberId[]): number {
    const distanceMs = this.#distanceMs(replica);
    let rank = 0;
    for (const other of replicas) if ((this.#distanceMs(other) - distanceMs || other - replica) < 0) rank++;
    return rank;
  }

  #distanceMs(replica: MemberId): number {
    return replica === this.#deps.self ? -1 : this.#deps.probes.distanceMs(replica);
  }
}
