/**
 * Detects that this member's own clock is wrong: it is far ahead of most of its peers. The member then stops
 * coordinating writes until the clocks agree again, because its dots would win over everything that others write.
 */
import type { MemberId } from "../model/member.ts";

/** How long a sample of a peer's clock stays valid: longer than any redial backoff, shorter than it takes to fix a clock. */
const KNOWN_MS = 60_000;

interface Sighting {
  readonly offsetMs: number;
  readonly atMs: number;
}

export class ClockWatch {
  readonly #peers: () => number;
  readonly #maxClockDriftMs: number;
  readonly #sightings = new Map<MemberId, Sighting>();

  /** `peers` returns the number of other members. */
  constructor(peers: () => number, maxClockDriftMs: number) {
    this.#peers = peers;
    this.#maxClockDriftMs = maxClockDriftMs;
  }

  /** Records a sample of a peer's clock. `offsetMs` is the peer's clock minus ours. */
  note(peer: MemberId, offsetMs: number, nowMs: number): void {
    this.#sightings.set(peer, { offsetMs, atMs: nowMs });
  }

  /** Whether our clock is more than `maxClockDriftMs` ahead of a majority of the other members. */
  ahead(nowMs: number): boolean {
    let behind = 0;
    for (const { offsetMs, atMs } of this.#sightings.values()) {
      if (nowMs - atMs <= KNOWN_MS && -offsetMs > this.#maxClockDriftMs) behind++;
    }
    return behind * 2 > this.#peers();
  }
}
