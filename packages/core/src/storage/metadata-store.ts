/**
 * Loads and saves a member's metadata: its clock ceiling, its directory ID and number of starts, the highest clock and
 * the directory ID received from each peer, the topology by which its data was placed, and the members' addresses.
 */
import { type Bytes, bytesEqual } from "../base/bytes.ts";
import { ByteReader } from "../base/byte-reader.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import type { SeenCommit, MemberId } from "../model/member.ts";
import type { Storage, StorageHandler } from "../ports/storage.ts";
import { utf8Encode } from "../base/utf8.ts";
import { metadataKey } from "./keyspace.ts";

const FORMAT = 7;
/** Values of the state byte that says whether the data directory is valid, recovering or empty. */
const VALID = 0;
const RECOVERING = 1;
const EMPTY = 2;
const CLOCK_KEY = metadataKey("clock");
const TOPOLOGY_KEY = metadataKey("topology");
const LATEST_TOPOLOGY_KEY = metadataKey("latest-topology");
const ADDRESSES_KEY = metadataKey("addresses");
const ABANDONED_KEY = metadataKey("abandoned");

export interface DirectoryState {
  /** Upper bound of every clock that this member has issued for a dot; 0 if it has never issued. */
  readonly ceiling: number;
  /** Distinguishes this cluster from others of the same name; 0 if the directory has not joined a cluster yet. */
  readonly clusterId: number;
  /** Random ID of this data directory, generated on first use; 0 until then. */
  readonly directoryId: number;
  /** IDs of the directories whose data this directory has recovered, including its own earlier IDs. Newest last. */
  readonly formerDirectoryIds: readonly number[];
  /** Number of starts in this directory, including the current one. Unlike a clock, this count never goes back. */
  readonly startCount: number;
  /** The highest clock received from each peer. */
  readonly heard: ReadonlyMap<MemberId, number>;
  /** The ID of each peer's data directory. */
  readonly directoryIds: ReadonlyMap<MemberId, number>;
  /** The last synced commit group that each peer reported. */
  readonly seenCommits: ReadonlyMap<MemberId, SeenCommit>;
  /** True while the directory may lack writes that this member acknowledged, until it has caught up. */
  readonly isRecovering: boolean;
  /** The directory is empty, and it is not known yet whether this member had data in an earlier one. */
  readonly isEmpty: boolean;
  /** The highest member ID of the topology in which the last recovery ended; 0: there was none. */
  readonly recoveredLastId: MemberId;
  /** Acceptors reject ballots up to this clock, because lost rows may have promised them; 0 if no rows were lost. */
  readonly acceptorFloor: number;
  /** See `AcceptorStore.actorFloor`. */
  readonly actorFloor: number;
}

export const NEW_DIRECTORY_STATE: DirectoryState = {
  ceiling: 0,
  clusterId: 0,
  directoryId: 0,
  formerDirectoryIds: [],
  startCount: 0,
  heard: new Map(),
  directoryIds: new Map(),
  seenCommits: new Map(),
  isRecovering: false,
  isEmpty: false,
  recoveredLastId: 0,
  acceptorFloor: 0,
  actorFloor: 0,
};

/** Reads the stored `DirectoryState`. `handler.onRows` gets one value, to be passed to `decodeDirectoryState`. */
export function loadDirectoryState(storage: Storage, handler: StorageHandler, tag: number): void {
  storage.get(CLOCK_KEY, handler, tag);
}

/** Whether `storageKey` is the key of the `DirectoryState` row. */
export function isDirectoryStateKey(storageKey: Bytes): boolean {
  return bytesEqual(storageKey, CLOCK_KEY);
}

/** Decodes a stored `DirectoryState`; null if the bytes are malformed or in a format that this release cannot read. */
export function decodeDirectoryState(bytes: Bytes): DirectoryState | null {
  const reader = new ByteReader(bytes, 0, bytes.length);
  if (reader.u8() !== FORMAT) return null;
  const ceiling = reader.u64();
  const clusterId = reader.u64();
  const directoryId = reader.u64();
  const heard = readNumbers(reader);
  const directoryIds = readNumbers(reader);
  const startCount = reader.u32();
  const sessions = readNumbers(reader);
  const numbers = readNumbers(reader);
  const state = reader.u8();
  const recoveredLastId = reader.u32();
  const acceptorFloor = reader.u64();
  const actorFloor = reader.u64();
  const formerDirectoryIds = Array.from({ length: reader.u8() }, () => reader.u64());
  if (!reader.complete) return null;
  const seenCommits = new Map<MemberId, SeenCommit>();
  for (const [member, session] of sessions)
    seenCommits.set(member, { session, round: numbers.get(member) ?? 0 });
  return {
    ceiling,
    clusterId,
    directoryId,
    formerDirectoryIds,
    startCount,
    heard,
    directoryIds,
    seenCommits,
    isRecovering: state === RECOVERING,
    isEmpty: state === EMPTY,
    recoveredLastId,
    acceptorFloor,
    actorFloor,
  };
}

/**
 * Appends `state` with fsync; `handler.onStored` follows.
 *
 * Layout: format u8, ceiling u64, cluster ID u64, directory ID u64, map of clocks seen, map of directory IDs, start count
 * u32, map of sessions seen, map of commit groups seen, state u8, last member ID at the last recovery u32, acceptor floor
 * u64, actor floor u64, former directory IDs (count u8, then u64 each). A map is a count u16, then member u32 and number u64 for each
 * entry.
 */
export function saveDirectoryState(
  storage: Storage,
  state: DirectoryState,
  handler: StorageHandler,
  tag: number,
): void {
  const { formerDirectoryIds, heard, directoryIds, seenCommits } = state;
  const writer = new ByteWriter(
    62 + 8 * formerDirectoryIds.length + (heard.size + directoryIds.size + 2 * seenCommits.size) * 12,
  );
  writer.u8(FORMAT);
  writer.u64(state.ceiling);
  writer.u64(state.clusterId);
  writer.u64(state.directoryId);
  writeNumbers(writer, heard);
  writeNumbers(writer, directoryIds);
  writer.u32(state.startCount);
  writeNumbers(writer, new Map([...seenCommits].map(([member, { session }]) => [member, session])));
  writeNumbers(writer, new Map([...seenCommits].map(([member, { round }]) => [member, round])));
  const notRecovering = state.isEmpty ? EMPTY : VALID;
  writer.u8(state.isRecovering ? RECOVERING : notRecovering);
  writer.u32(state.recoveredLastId);
  writer.u64(state.acceptorFloor);
  writer.u64(state.actorFloor);
  writer.u8(formerDirectoryIds.length);
  for (const former of formerDirectoryIds) writer.u64(former);
  storage.append(CLOCK_KEY, writer.copy(), "fsync", handler, tag);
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

/** Stores the members' addresses without fsync: if a crash loses them, they are learned again from peers. */
export function saveAddresses(storage: Storage, rows: Bytes): void {
  storage.append(ADDRESSES_KEY, rows, "os", { onStored: () => undefined, onRows: () => undefined }, 0);
}

export interface StoredRow {
  /** Calls `loaded` unless the row is absent or unreadable. */
  load(loaded: (row: Bytes) => void): void;
  save(row: Bytes): void;
}

/** The row that lists the members that were removed without a vote. */
export function abandonedRow(storage: Storage): StoredRow {
  const ignored: StorageHandler = { onStored: () => undefined, onRows: () => undefined };
  return {
    load(loaded) {
      const onRows: StorageHandler["onRows"] = (_tag, _error, _keys, [row = null]) => {
        if (row !== null) loaded(row);
      };
      storage.get(ABANDONED_KEY, { ...ignored, onRows }, 0);
    },
    save: (row) => storage.append(ABANDONED_KEY, row, "fsync", ignored, 0),
  };
}

function readNumbers(reader: ByteReader): Map<MemberId, number> {
  const count = reader.u16();
  const numbers = new Map<MemberId, number>();
  for (let i = 0; i < count && !reader.failed; i++) {
    const member = reader.u32();
    numbers.set(member, reader.u64());
  }
  return numbers;
}

function writeNumbers(writer: ByteWriter, numbers: ReadonlyMap<MemberId, number>): void {
  writer.u16(numbers.size);
  for (const [member, number] of numbers) {
    writer.u32(member);
    writer.u64(number);
  }
}
