/**
 * Loads and saves a member's metadata: its clock ceiling, its directory ID and latest starts, the highest
 * clock and the directory ID received from each peer, the topology by which its data was placed, and the
 * members' addresses.
 */
import { type Bytes, bytesEqual } from "../base/bytes.ts";
import type { SeenCommit, MemberId } from "../model/member.ts";
import type { Storage, StorageHandler } from "../ports/storage.ts";
import { utf8Encode } from "../base/utf8.ts";
import { type Codec, bool, decode, encode, fields, list, mapped, u16, u32, u64 } from "../wire/codec.ts";
import { metadataKey } from "./keyspace.ts";

const CLOCK_KEY = metadataKey("clock");
const TOPOLOGY_KEY = metadataKey("topology");
const LATEST_TOPOLOGY_KEY = metadataKey("latest-topology");
const ADDRESSES_KEY = metadataKey("addresses");
const JOURNAL_IDENTITY_KEY = metadataKey("journal-identity");
const PROTOCOL_MIN_KEY = metadataKey("protocol-min");
const ABANDONED_KEY = metadataKey("abandoned");

const IGNORED: StorageHandler = { onStored: () => undefined, onRows: () => undefined };

export const STARTS_MAX = 64;

export interface Start {
  readonly session: number;
  /** The last commit group that the directory held when the process started. */
  readonly commit: number;
}

export interface DirectoryState {
  /** Upper bound of every clock that this member has issued for a dot; 0 if it has never issued. */
  readonly ceiling: number;
  /** Distinguishes this cluster from others of the same name; 0 until the directory has joined one. */
  readonly clusterId: number;
  /** Random ID of this data directory, generated on first use; 0 until then. */
  readonly directoryId: number;
  /** IDs of the directories whose data this one has recovered, including its own earlier IDs, newest last. */
  readonly formerDirectoryIds: readonly number[];
  /**
   * The latest starts of this directory, oldest first. They reveal a rollback even after further restarts,
   * when the journal has grown beyond the commit group that a peer remembers (design/recovery.md#rollbacks).
   */
  readonly starts: readonly Start[];
  /** The highest clock received from each peer. */
  readonly heard: ReadonlyMap<MemberId, number>;
  readonly directoryIds: ReadonlyMap<MemberId, number>;
  readonly seenCommits: ReadonlyMap<MemberId, SeenCommit>;
  /** True while the directory may lack writes that this member acknowledged, until it has caught up. */
  readonly isRecovering: boolean;
  /** True if the directory is empty, and it is not yet known whether this member had data in another. */
  readonly isEmpty: boolean;
  /** The highest member ID in the topology when the last recovery ended; 0 if there was no recovery. */
  readonly recoveredLastId: MemberId;
  /** See `AcceptorStore.floor`. */
  readonly acceptorFloor: number;
  /** See `AcceptorStore.actorFloor`. */
  readonly actorFloor: number;
}

export const NEW_DIRECTORY_STATE: DirectoryState = {
  ceiling: 0,
  clusterId: 0,
  directoryId: 0,
  formerDirectoryIds: [],
  starts: [],
  heard: new Map(),
  directoryIds: new Map(),
  seenCommits: new Map(),
  isRecovering: false,
  isEmpty: false,
  recoveredLastId: 0,
  acceptorFloor: 0,
  actorFloor: 0,
};

function byMember<Value>(value: Codec<Value>): Codec<ReadonlyMap<MemberId, Value>> {
  return mapped(
    list(fields<{ member: MemberId; value: Value }>({ member: u32, value }), 0xffff),
    (map) => [...map].map(([member, each]) => ({ member, value: each })),
    (entries) => new Map(entries.map((entry) => [entry.member, entry.value])),
  );
}

export const directoryState = fields<DirectoryState>({
  ceiling: u64,
  clusterId: u64,
  directoryId: u64,
  formerDirectoryIds: list(u64, 0xff),
  starts: list(fields<Start>({ session: u64, commit: u64 }), STARTS_MAX),
  heard: byMember(u64),
  directoryIds: byMember(u64),
  seenCommits: byMember(fields<SeenCommit>({ session: u64, commit: u64 })),
  isRecovering: bool,
  isEmpty: bool,
  recoveredLastId: u32,
  acceptorFloor: u64,
  actorFloor: u64,
});

/** Reads the stored `DirectoryState`. `handler.onRows` gets one value for `decodeDirectoryState`. */
export function loadDirectoryState(storage: Storage, handler: StorageHandler, tag: number): void {
  storage.get(CLOCK_KEY, handler, tag);
}

export function isDirectoryStateKey(storageKey: Bytes): boolean {
  return bytesEqual(storageKey, CLOCK_KEY);
}

/** Decodes a stored `DirectoryState`; null if the bytes are malformed. */
export function decodeDirectoryState(bytes: Bytes): DirectoryState | null {
  return decode(directoryState, bytes);
}

export function saveDirectoryState(
  storage: Storage,
  state: DirectoryState,
  handler: StorageHandler,
  tag: number,
): void {
  storage.append(CLOCK_KEY, encode(directoryState, state), "fsync", handler, tag);
}

/** Reads the text that `saveTopologyText` stored: the topology by which the data on disk was placed. */
export function loadTopologyText(storage: Storage, handler: StorageHandler, tag: number): void {
  storage.get(TOPOLOGY_KEY, handler, tag);
}

export function saveTopologyText(storage: Storage, text: string, handler: StorageHandler, tag: number): void {
  storage.append(TOPOLOGY_KEY, utf8Encode(text), "fsync", handler, tag);
}

/** Reads the text of the latest topology adopted since the data was placed. The row may be absent. */
export function loadLatestTopologyText(storage: Storage, handler: StorageHandler, tag: number): void {
  storage.get(LATEST_TOPOLOGY_KEY, handler, tag);
}

export function saveLatestTopologyText(storage: Storage, text: Bytes, handler: StorageHandler): void {
  storage.append(LATEST_TOPOLOGY_KEY, text, "fsync", handler, 0);
}

/** Reads the members' addresses as last stored by `saveAddresses`. The row may be absent. */
export function loadAddresses(storage: Storage, handler: StorageHandler, tag: number): void {
  storage.get(ADDRESSES_KEY, handler, tag);
}

/** Stores the members' addresses without fsync: if a crash loses them, peers provide them again. */
export function saveAddresses(storage: Storage, rows: Bytes): void {
  storage.append(ADDRESSES_KEY, rows, "os", IGNORED, 0);
}

/** Reads the row that `saveJournalIdentity` stored, which may be absent. */
export function loadJournalIdentity(storage: Storage, handler: StorageHandler, tag: number): void {
  storage.get(JOURNAL_IDENTITY_KEY, handler, tag);
}

export function saveJournalIdentity(storage: Storage, row: Bytes): void {
  storage.append(JOURNAL_IDENTITY_KEY, row, "fsync", IGNORED, 0);
}

/** Reads the row of `saveProtocolMin`, which may be absent, for `decodeProtocolMin`. */
export function loadProtocolMin(storage: Storage, handler: StorageHandler, tag: number): void {
  storage.get(PROTOCOL_MIN_KEY, handler, tag);
}

export function decodeProtocolMin(row: Bytes | null): number {
  return (row === null ? null : decode(u16, row)) ?? 0;
}

/** Stores the oldest protocol version that this member accepts from a peer, whatever the topology allows. */
export function saveProtocolMin(storage: Storage, protocol: number): void {
  storage.append(PROTOCOL_MIN_KEY, encode(u16, protocol), "fsync", IGNORED, 0);
}

export interface StoredRow {
  /** Calls `loaded` unless the row is absent or unreadable. */
  load(loaded: (row: Bytes) => void): void;
  save(row: Bytes): void;
}

/** The row that lists the members that were removed without a vote. */
export function abandonedRow(storage: Storage): StoredRow {
  return {
    load(loaded) {
      const onRows: StorageHandler["onRows"] = (_tag, _error, _keys, [row = null]) => {
        if (row !== null) loaded(row);
      };
      storage.get(ABANDONED_KEY, { ...IGNORED, onRows }, 0);
    },
    save: (row) => storage.append(ABANDONED_KEY, row, "fsync", IGNORED, 0),
  };
}
