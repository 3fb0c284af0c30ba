/**
 * Identifies a member's journal, so that a backup can tell its cluster from a copy (`backup/src/copies.ts`).
 * The journal normally has the ID of its data directory. A volume snapshot keeps that ID, so the journal also
 * gets a new one when the member starts at new addresses or with new credentials, as every copy must.
 */
import { type Bytes, EMPTY_BYTES, bytesEqual } from "../base/bytes.ts";
import { bytes, decode, encode, fields, list, u64 } from "../wire/codec.ts";
import type { PersistedPeerState } from "../cluster/peers/peer-state-store.ts";
import type { JournalTime } from "../ports/journal-tail.ts";
import type { Start } from "../storage/metadata-store.ts";
import { NEVER } from "./gaps.ts";
import type { JournalCursor } from "./journal-call.ts";

/** An earlier ID of the journal, and the last commit group that this member had under it. */
interface FormerJournal {
  readonly id: number;
  readonly commit: number;
}

/** What a member tells a backup about its journal. */
export interface JournalOrigin {
  readonly id: number;
  /** The stamp since which the member has used this ID; `NEVER` while it recovers. */
  readonly sinceStamp: number;
  readonly former: readonly FormerJournal[];
  /** When the member was started as part of a copy of its cluster, in ms since 1970; 0 if it never was. */
  readonly copiedMs: number;
}

const RENAMES_MAX = 32;

export const journalOrigin = fields<JournalOrigin>({
  id: u64,
  sinceStamp: u64,
  former: list(fields<FormerJournal>({ id: u64, commit: u64 }), RENAMES_MAX),
  copiedMs: u64,
});

interface Rename extends FormerJournal {
  /** The directory that the journal was in. `nextId` applies until that directory gets a new ID. */
  readonly directoryId: number;
  readonly nextId: number;
  readonly stamp: number;
}

interface Stored {
  readonly credentials: Bytes;
  readonly copiedMs: number;
  readonly renames: readonly Rename[];
}

export const storedIdentity = fields<Stored>({
  credentials: bytes,
  copiedMs: u64,
  renames: list(
    fields<Rename>({ id: u64, commit: u64, directoryId: u64, nextId: u64, stamp: u64 }),
    RENAMES_MAX,
  ),
});

const NOTHING_STORED: Stored = { credentials: EMPTY_BYTES, copiedMs: 0, renames: [] };

type Directory = Pick<
  PersistedPeerState,
  "directoryId" | "formerDirectoryIds" | "isRecovering" | "acceptorFloor"
>;

/** The circumstances of this process's start. */
export interface StartFacts extends Start {
  readonly now: JournalTime;
  /** See `MemberDeps.credentials`. */
  readonly credentials: Bytes;
  /** See `AddressBook`. */
  readonly hasMoved: boolean;
  readonly hasForgottenPeers: boolean;
}

export class JournalIdentity {
  readonly #directory: Directory;
  #stored: Stored;

  /** `directory` changes while the member runs. `stored` is the row that `onStart` last returned. */
  constructor(directory: Directory, stored: Bytes | null) {
    this.#directory = directory;
    this.#stored = (stored === null ? null : decode(storedIdentity, stored)) ?? NOTHING_STORED;
  }

  /** Returns the row to store, or null if it is unchanged. */
  onStart({ session, commit, now, credentials, hasMoved, hasForgottenPeers }: StartFacts): Bytes | null {
    const { isRecovering, formerDirectoryIds, directoryId: current } = this.#directory;
    let { copiedMs, renames } = this.#stored;
    const hasSameCredentials = bytesEqual(credentials, this.#stored.credentials);
    if (hasSameCredentials && !hasMoved) return null;
    if (hasMoved || this.#stored.credentials.length > 0) {
      // A copied directory has already got its new ID.
      const directoryId = (isRecovering ? formerDirectoryIds.at(-1) : undefined) ?? current;
      const rename = { id: this.#idIn(directoryId), commit, directoryId, nextId: session, stamp: now.stamp };
      renames = [...renames, rename].slice(-RENAMES_MAX);
    }
    // A cluster that moves to other machines keeps its credentials, whereas a copy must change them.
    if (isRecovering && hasForgottenPeers && !hasSameCredentials) copiedMs = now.ms;
    this.#stored = { credentials, copiedMs, renames };
    return encode(storedIdentity, this.#stored);
  }

  get id(): number {
    return this.#idIn(this.#directory.directoryId);
  }

  #idIn(directoryId: number): number {
    const last = this.#stored.renames.at(-1);
    return last?.directoryId === directoryId ? last.nextId : directoryId;
  }

  /** Whether this journal has all that followed the position, as far as it is still retained. */
  continues({ directory: id, commit }: JournalCursor): boolean {
    const { directoryId, formerDirectoryIds } = this.#directory;
    if (id === this.id || (id === 0 && formerDirectoryIds.length === 0)) return true;
    return this.#stored.renames.some(
      (each) => each.directoryId === directoryId && each.id === id && commit <= each.commit,
    );
  }

  origin(): JournalOrigin {
    const { renames, copiedMs } = this.#stored;
    // The acceptor floor is the stamp at which the last recovery ended.
    const { isRecovering, acceptorFloor } = this.#directory;
    const sinceStamp = isRecovering ? NEVER : Math.max(acceptorFloor, renames.at(-1)?.stamp ?? 0);
    return { id: this.id, sinceStamp, former: renames.map(({ id, commit }) => ({ id, commit })), copiedMs };
  }
}
