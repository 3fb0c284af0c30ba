/**
 * Chooses the replicas that one kind of round can do without. At ordinary rates, most of a member's CPU time
 * goes into waking up, and a quorum of two needs only two replicas awake. A *spare* is asked only if one of
 * the others fails or is late. To the protocol this is a slow link, so no quorum or guarantee changes.
 *
 * A round has spares only if each of the other replicas was among the first to answer a recent round. A
 * replica that hangs therefore delays only the rounds that are in flight at that moment.
 *
 * A clock round, a prepare, and an accept have spares. The record itself always goes to all replicas at once.
 * Delaying the third copy would save more CPU time, but `DBSIZE` and reads with `R 1` would miss acknowledged
 * writes.
 */
import { assert } from "../../base/assert.ts";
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
    const { self, timers, peers, probes } = this.#deps;
    const nowMs = timers.nowMs();
    // The distances are taken once, because a peer can stop counting as slow between two calls.
    const distancesMs = replicas.map((replica) => (replica === self ? -1 : probes.distanceMs(replica)));
    let spares = NO_SPARES;
    for (const [at, replica] of replicas.entries()) {
      if (replica !== self && !peers.reachable(replica)) return NO_SPARES;
      if (rankOf(at, replicas, distancesMs) >= needed) spares = [...spares, replica];
      else if (nowMs >= (this.#reliedOnUntilMs.get(replica) ?? 0)) return NO_SPARES;
    }
    assert(
      spares.length === 0 || replicas.length - spares.length === needed,
      "the replicas that are asked first are exactly a quorum",
    );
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
}

/** The number of replicas that are nearer than the one at `at`. Equal distances are ordered by ID. */
function rankOf(at: number, replicas: readonly MemberId[], distancesMs: readonly number[]): number {
  const [replica = 0, distanceMs = 0] = [replicas[at], distancesMs[at]];
  let rank = 0;
  for (const [otherAt, other] of replicas.entries())
    if (((distancesMs[otherAt] ?? 0) - distanceMs || other - replica) < 0) rank++;
  return rank;
}
