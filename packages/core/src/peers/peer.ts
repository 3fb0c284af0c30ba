/** State of one other member: its links, when it was last heard, why it is refused. */
import { Ewma } from "../base/ewma.ts";
import type { MemberId } from "../model/member.ts";
import type { Lane } from "../ports/transport.ts";
import type { Dialer } from "./dialer.ts";
import type { PeerLink } from "./link.ts";

/**
 * `up`; `suspect`: linked but silent; `down`: no link; `refused`: it answers, but is of another opinion (or we are,
 * in its eyes); `recovering`: linked, and it catches up before it counts; `leaving`: it stops, and is asked nothing new;
 * `stalled`: it answers pings, but its disk hangs.
 */
export type PeerState = "up" | "suspect" | "down" | "refused" | "recovering" | "leaving" | "stalled";

const ROUND_TRIP_HALF_LIFE = 8;

export class Peer {
  readonly id: MemberId;
  readonly name: string;
  /** Links that are up. */
  readonly links: Record<Lane, PeerLink | null> = { foreground: null, bulk: null };
  /** Accepted links that await the peer's first ping. */
  readonly confirming: Record<Lane, PeerLink | null> = { foreground: null, bulk: null };
  /** No links come of calls to a peer with a lower id, but it calls back. That takes one lane. */
  readonly dialers: Record<Lane, Dialer | null> = { foreground: null, bulk: null };
  suspect = false;
  isRecovering = false;
  /** Its last ping said that its disk does not answer. */
  isStalled = false;
  /** When it said that it stops, a time of the monotonic clock; Infinity: it has not. */
  leavingMs = Infinity;
  /** The id of this member's directory that the peer has heard of; 0: none since the start. */
  metDirectoryId = 0;
  /** Why the two do not talk although they could; empty when that is not so. */
  refusal = "";
  downReason = "not connected yet";
  /** The process that the newest link leads to, and the last journal round that it told of; 0 before the first. */
  told: { readonly session: number; round: number } = { session: 0, round: 0 };
  readonly roundTripMs = new Ewma(ROUND_TRIP_HALF_LIFE);

  constructor(id: MemberId, name: string) {
    this.id = id;
    this.name = name;
  }

  /** Names the process that the newest link leads to; 0 before the first. */
  get session(): number {
    return this.told.session;
  }

  get state(): PeerState {
    if (this.links.foreground !== null) {
      if (this.leavingMs < Infinity) return "leaving";
      if (this.suspect) return "suspect";
      if (this.isStalled) return "stalled";
      return this.isRecovering ? "recovering" : "up";
    }
    return this.refusal === "" ? "down" : "refused";
  }

  /** Why it is not up; empty when it is. */
  get reason(): string {
    switch (this.state) {
      case "up":
        return "";
      case "suspect":
        return "linked, but silent";
      case "recovering":
        return "it recovers its data from the other replicas, and counts towards no quorum until then";
      case "stalled":
        return "its disk has stalled, and it counts towards no quorum until the disk answers";
      case "leaving":
        return "it stops, and takes no new requests";
      case "refused":
        return this.refusal;
      case "down":
        return this.downReason;
    }
  }

  /** For people: its name and id. */
  get title(): string {
    return `member ${this.id} (${this.name})`;
  }

  /** A frame of one of its processes told of a journal round. */
  hear(session: number, round: number): void {
    if (this.told.session === session && this.told.round < round) this.told.round = round;
  }
}
