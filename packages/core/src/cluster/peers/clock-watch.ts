/**
 * Detects that this member's own clock is wrong: it is far ahead of most of its peers. The member then stops
 * coordinating writes until the clocks agree again, because its dots would win over everything that others write.
 */
import type { MemberId } from "../../model/member.ts";

/** How long a sample of a peer's clock stays valid: longer than any redial backoff, shorter than it takes to fix a clock. */
const VALID_MS = 60_000;

export class ClockWatch {
  readonly #peers: () => number;
  readonly #neighbors: () => readonly MemberId[];
  readonly #maxClockDriftMs: number;
  /** The peers whose clock was far behind ours in their last sample, with the time of that sample. */
  readonly #behindMs = new Map<MemberId, number>();

  /** `peers` returns the number of other members, and `neighbors` those of them that are in this region. */
  constructor(peers: () => number, neighbors: () => readonly MemberId[], maxClockDriftMs: number) {
    this.#peers = peers;
    this.#neighbors = neighbors;
    this.#maxClockDriftMs = maxClockDriftMs;
  }

  /** Records a sample of a peer's clock. `offsetMs` is the peer's clock minus ours. */
  note(peer: MemberId, offsetMs: number, nowMs: number): void {
    if (-offsetMs > this.#maxClockDriftMs) this.#behindMs.set(peer, nowMs);
    else this.#behindMs.delete(peer);
  }

  /**
   * Whether our clock is more than `maxClockDriftMs` ahead of a majority of the other members. A majority of this region suffices,
   * because other regions may be partitioned. A single neighbor does not, because its own clock may be the wrong one.
   */
  ahead(nowMs: number): boolean {
    if (this.#behindMs.size === 0) return false;
    const isBehind = (peer: MemberId): boolean => nowMs - (this.#behindMs.get(peer) ?? -Infinity) <= VALID_MS;
    if ([...this.#behindMs.keys()].filter(isBehind).length * 2 > this.#peers()) return true;
    const neighbors = this.#neighbors();
    return neighbors.length > 1 && neighbors.filter(isBehind).length * 2 > neighbors.length;
  }
}
