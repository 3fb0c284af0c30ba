/** What a member remembers over restarts: of its own data directory, and of those of its peers. */
import type { HeardRound, MemberId } from "../model/member.ts";
import { FORMER_DIRECTORIES_MAX } from "../wire/messages.ts";

/** What outlives a process. */
export interface Memory {
  /** Of our clock, as the storage held it when this process started. */
  readonly ceiling: number;
  /** Tells this cluster from others of the same name; 0: this member belongs to none yet. See `member/founding.ts`. */
  readonly clusterId: number;
  /** Of our data directory: chosen by chance when it was first used, and anew with each recovery. */
  readonly directoryId: number;
  /** Of directories whose data this one has recovered, or recovers now. The newest is last. */
  readonly formerDirectoryIds: readonly number[];
  /** The last journal round that each peer's process told of. */
  readonly rounds: ReadonlyMap<MemberId, HeardRound>;
  /** This member may have forgotten what it acknowledged, and recovers that. */
  readonly isRecovering: boolean;
  /** The directory is empty, and may replace one that had data. Peers do not count this member until that is known. */
  readonly isEmpty: boolean;
  /** The highest member id of the topology in which the last recovery ended; 0: there was none. */
  readonly recoveredLastId: MemberId;
  readonly acceptorFloor: number;
  /** The highest clock that each peer is known to have minted. */
  readonly heard: ReadonlyMap<MemberId, number>;
  /** The id of the directory that each peer spoke from when a link with it was up. */
  readonly directoryIds: ReadonlyMap<MemberId, number>;
}

/** The oldest ones are forgotten. */
export function withDirectoryId(directoryIds: readonly number[], directoryId: number): readonly number[] {
  return [...directoryIds, directoryId].slice(-FORMER_DIRECTORIES_MAX);
}

export class PeerMemory implements Memory {
  readonly ceiling: number;
  clusterId: number;
  directoryId: number;
  formerDirectoryIds: readonly number[];
  isRecovering: boolean;
  isEmpty: boolean;
  recoveredLastId: MemberId;
  acceptorFloor: number;
  readonly rounds: Map<MemberId, HeardRound>;
  readonly heard: Map<MemberId, number>;
  readonly directoryIds: Map<MemberId, number>;

  constructor(stored: Memory) {
    this.ceiling = stored.ceiling;
    this.directoryId = stored.directoryId;
    this.formerDirectoryIds = stored.formerDirectoryIds;
    this.isRecovering = stored.isRecovering;
    this.isEmpty = stored.isEmpty;
    this.recoveredLastId = stored.recoveredLastId;
    this.clusterId = stored.clusterId;
    this.acceptorFloor = stored.acceptorFloor;
    this.rounds = new Map(stored.rounds);
    this.heard = new Map(stored.heard);
    this.directoryIds = new Map(stored.directoryIds);
  }

  /** The directory may lack what this member has acknowledged: it is another one from now on. */
  beginRecovery(directoryId: number): void {
    this.noteFormer(this.directoryId);
    this.directoryId = directoryId;
    this.isRecovering = true;
    this.isEmpty = false;
  }

  noteFormer(directoryId: number): void {
    this.formerDirectoryIds = withDirectoryId(this.formerDirectoryIds, directoryId);
  }

  endRecovery(acceptorFloor: number, lastId: MemberId): void {
    this.recoveredLastId = lastId;
    this.isRecovering = false;
    this.acceptorFloor = acceptorFloor;
  }

  noteMinted(peer: MemberId, clock: number): void {
    if (clock > (this.heard.get(peer) ?? 0)) this.heard.set(peer, clock);
  }

  /**
   * A peer said in its HELLO from which directory it speaks, when this member had told it that it knew `toldKnown`. `outdated`:
   * it has come to speak from another one since, and its other lane was faster to say so.
   */
  learnDirectory(
    peer: MemberId,
    directoryId: number,
    toldKnown: number,
  ): "same" | "first" | "another" | "outdated" {
    const known = this.directoryIds.get(peer) ?? 0;
    if (known === directoryId) return "same";
    if (known !== toldKnown) return "outdated";
    this.directoryIds.set(peer, directoryId);
    this.heard.delete(peer);
    return known === 0 ? "first" : "another";
  }
}
