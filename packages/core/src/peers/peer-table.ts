/** The other members of a cluster: which of them can be reached, and where to write to them. */
import type { MemberId } from "../model/member.ts";
import type { Epoch } from "../model/topology.ts";
import type { Lane, LinkWriter } from "../ports/transport.ts";
import type { Peer, PeerState } from "./peer.ts";

export class PeerTable {
  protected readonly peers = new Map<MemberId, Peer>();
  /**
   * Members that were given up. One that lives after all is told the topology and nothing else: an answer of it must count in no
   * quorum, because the member that replaces it would not know of that write (`electorateOf`).
   */
  protected lost: ReadonlySet<MemberId> = new Set();

  /** Linked, heard from lately, with a disk that answers, holding all that it has acknowledged, and not about to stop. */
  reachable(peer: MemberId): boolean {
    const known = this.peers.get(peer);
    if (known === undefined || this.lost.has(peer)) return false;
    return this.linked(peer) && !known.isRecovering && known.leavingMs === Infinity;
  }

  /** The same, though it may be recovering that. */
  linked(peer: MemberId): boolean {
    const known = this.peers.get(peer);
    return known !== undefined && known.links.foreground !== null && !known.suspect && !known.isStalled;
  }

  /**
   * Where to write a message to a peer; null: it is surely not sent. What is written goes out when the turn ends.
   * While there is no bulk link the other one serves for both.
   */
  writer(peer: MemberId, lane: Lane): LinkWriter | null {
    const links = this.peers.get(peer)?.links;
    if (links === undefined || this.lost.has(peer)) return null;
    return ((lane === "bulk" ? links.bulk : null) ?? links.foreground)?.writer() ?? null;
  }

  /** After `writer`: the number of the frame that the foreground link is writing. Later frames have higher numbers. */
  openFrame(peer: MemberId): number {
    return this.peers.get(peer)?.links.foreground?.openFrame ?? 0;
  }

  /** Smoothed, in ms; 0 when unknown. */
  roundTripMs(peer: MemberId): number {
    return this.peers.get(peer)?.roundTripMs.value ?? 0;
  }

  /** The clock at which the peer's process started, which no other process of it shares; 0 when unknown. */
  session(peer: MemberId): number {
    return this.peers.get(peer)?.session ?? 0;
  }

  state(peer: MemberId): PeerState {
    return this.peers.get(peer)?.state ?? "down";
  }

  /** Why a peer is not up; empty when it is. */
  reason(peer: MemberId): string {
    return this.peers.get(peer)?.reason ?? "not a member";
  }

  /** The epoch that the peer's last frame named; 0 while it is not linked. */
  epochOf(peer: MemberId): Epoch {
    return this.peers.get(peer)?.links.foreground?.epoch ?? 0;
  }
}
