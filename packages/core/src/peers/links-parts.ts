/** Dependencies of the links to other members, and the events they raise. */
import type { Limits } from "../config/limits.ts";
import type { DiskWatch } from "../control/disk-watch.ts";
import type { Timers } from "../control/timers.ts";
import type { MemberId } from "../model/member.ts";
import type { Topology } from "../model/topology.ts";
import type { Clock } from "../ports/clock.ts";
import type { Events } from "../ports/events.ts";
import type { Random } from "../ports/random.ts";
import type { Transport } from "../ports/transport.ts";
import type { HybridClock } from "../version/hlc.ts";
import type { MessageHandler } from "../wire/messages.ts";
import type { AddressBook } from "../topology/address-book.ts";
import type { Relation } from "../topology/succession.ts";
import type { Memory } from "./memory.ts";

/** What the rest of the member wants to know of its peers. */
export interface PeerEvents {
  onPeerUp(peer: MemberId): void;
  /** Its foreground link is gone: what was asked of it on that link gets no answer. */
  onPeerDown(peer: MemberId): void;
  /** It speaks from another data directory than before: what it acknowledged may be lost there. */
  onPeerForgot(peer: MemberId): void;
  /** Its bulk link is gone, and what was under way on it; the other one may be as it was. */
  onBulkDown(peer: MemberId): void;
  /** The peer has gone silent or says that its disk has stalled (true); or that is over (false). */
  onSuspect(peer: MemberId, suspect: boolean): void;
  /** A peer has told the text of its topology. How that is related to ours; if it follows ours, it is adopted soon. */
  onTopology(text: string): Relation["kind"];
  /** A peer knows a later state of this member than its directory holds; `why` is a sentence. */
  onBehind(why: string): void;
}

export interface PeerLinksParts {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly clock: Clock;
  readonly hlc: HybridClock;
  readonly timers: Timers;
  readonly random: Random;
  readonly transport: Transport;
  readonly addresses: AddressBook;
  readonly events: Events;
  /** What the storage held at the start. */
  readonly memory: Memory;
  /** The last journal round that the directory held at the start, and the last one that is on stable storage now. */
  readonly startRound: number;
  readonly syncedRound: () => number;
  /** Looks at this member's disk at every heartbeat. Pings tell peers what it has found. */
  readonly disk: Pick<DiskWatch, "isStalled" | "onBeat">;
  readonly handler: MessageHandler;
  readonly peerEvents: PeerEvents;
}
