/** Dependencies of the links to other members, and the events they raise. */
import type { Limits } from "../../model/limits.ts";
import type { DiskWatch } from "../../control/disk-watch.ts";
import type { Timers } from "../../control/timers.ts";
import type { MemberId, MemberLoad } from "../../model/member.ts";
import type { Topology } from "../../model/topology.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Events } from "../../ports/events.ts";
import type { Random } from "../../ports/random.ts";
import type { Transport } from "../../ports/transport.ts";
import type { Start, StoredRow } from "../../storage/metadata-store.ts";
import type { HybridClock } from "../../algorithms/version/hlc.ts";
import type { MessageHandler } from "../../wire/messages.ts";
import type { AddressBook } from "../topology/address-book.ts";
import type { TopologyRelation } from "../topology/succession.ts";
import type { PersistedPeerState } from "./peer-state-store.ts";

/** Callbacks through which the links report peer events to the rest of the member. */
export interface PeerEvents {
  onPeerUp(peer: MemberId): void;
  /** The peer's foreground link is gone: requests sent on that link will get no reply. */
  onPeerDown(peer: MemberId): void;
  /** The peer uses another data directory than before, so it may have lost writes that it acknowledged. */
  onPeerLostData(peer: MemberId): void;
  /** The peer's bulk link is gone, with the messages in flight on it. The foreground link may still be up. */
  onBulkDown(peer: MemberId): void;
  /** `suspect` is true when the peer goes silent or reports a stalled disk, and false when that ends. */
  onSuspect(peer: MemberId, suspect: boolean): void;
  /** Takes a peer's topology, and returns how it relates to ours. A successor is adopted soon. */
  onTopology(text: string): TopologyRelation["kind"];
  /** A peer remembers a later state of this member than its directory holds. `why` is for the operator. */
  onBehind(why: string): void;
  /** A trusted peer says that this member was removed from the cluster. */
  onRemoved(): void;
}

export interface PeerLinksDeps {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly clock: Clock;
  readonly hlc: HybridClock;
  readonly timers: Timers;
  readonly random: Random;
  readonly transport: Transport;
  readonly addresses: AddressBook;
  /** See `MemberDeps.protocolMin`. */
  readonly protocolMin?: number;
  /** The members that were removed without a vote, as `SplitWatch` encodes them. */
  readonly abandoned: StoredRow;
  readonly events: Events;
  /** The persistent state as read from storage at startup. */
  readonly memory: PersistedPeerState;
  /** Random ID of this process. */
  readonly session: number;
  /** The latest starts of the directory, oldest first. The last one is that of this process. */
  readonly starts: readonly Start[];
  readonly syncedCommit: () => number;
  /** Checks this member's disk for a stall at every heartbeat. Pings report the result to peers. */
  readonly disk: Pick<DiskWatch, "isStalled" | "isSlow" | "onBeat">;
  /** Checks at every heartbeat whether this member lacks quorums. Pings report that too. */
  readonly routing: { readonly impairment: number; onBeat(): void };
  readonly isDiskLow: () => boolean;
  readonly isDiskFull: () => boolean;
  readonly load: () => MemberLoad;
  readonly handler: MessageHandler;
  readonly peerEvents: PeerEvents;
}
