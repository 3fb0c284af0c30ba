/**
 * Detects that this member's own clock is wrong: it is far ahead of most of its peers. The member then stops
 * coordinating writes until the clocks agree again, because its dots would win over everything that others write.
 */
import type { MemberId } from "../model/member.ts";

/** How long a sample of a peer's clock stays valid: longer than any redial backoff, shorter than it takes to fix a clock. */
const KNOWN_MS = 60_000;

export class ClockWatch {
  readonly #peers: () => number;
  readonly #maxClockDriftMs: number;
  /** The peers whose clock was far behind ours in their last sample, with the time of that sample. */
  readonly #behindMs = new Map<MemberId, number>();

  /** `peers` returns the number of other members. */
  constructor(peers: () => number, maxClockDriftMs: number) {
    this.#peers = peers;
    this.#maxClockDriftMs = maxClockDriftMs;
  }

  /** Records a sample of a peer's clock. `offsetMs` is the peer's clock minus ours. */
  note(peer: MemberId, offsetMs: number, nowMs: number): void {
    if (-offsetMs > this.#maxClockDriftMs) this.#behindMs.set(peer, nowMs);
    else this.#behindMs.delete(peer);
  }

  /** Whether our clock is more than `maxClockDriftMs` ahead of a majority of the other members. */
  ahead(nowMs: number): boolean {
    let behind = 0;
    for (const atMs of this.#behindMs.values()) if (nowMs - atMs <= KNOWN_MS) behind++;
    return behind * 2 > this.#peers();
  }
}
