/**
 * The few things a member remembers about itself and its peers, in the metadata key space: the ceiling of its
 * clock, the directory id of its directory and how often it was started, the highest clock it has heard from each peer and the
 * directory id of each one's directory, the topology its data was placed by, and where members can be reached.
 */
import { type Bytes, bytesEqual } from "../base/bytes.ts";
import { ByteReader } from "../base/byte-reader.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import type { HeardRound, MemberId } from "../model/member.ts";
import type { Storage, StorageHandler } from "../ports/storage.ts";
import { utf8Encode } from "../base/utf8.ts";
import { metadataKey } from "./keyspace.ts";

const FORMAT = 6;
/** States of a directory. */
const SOUND = 0;
const RECOVERING = 1;
const EMPTY = 2;
const CLOCK_KEY = metadataKey("clock");
const TOPOLOGY_KEY = metadataKey("topology");
const LATEST_TOPOLOGY_KEY = metadataKey("latest-topology");
const ADDRESSES_KEY = metadataKey("addresses");

export interface ClockMemory {
  /** Nothing was ever minted above it; 0 for a member that never minted. */
  readonly ceiling: number;
  /** Tells this cluster from others of the same name; 0: the directory belongs to none yet. */
  readonly clusterId: number;
  /** Chosen by chance when a member first uses its directory; 0: not yet. */
  readonly directoryId: number;
  /** Ids of directories whose data this one has recovered, its own earlier ones among them. The newest is last. */
  readonly formerDirectoryIds: readonly number[];
  /** Starts of a member in this directory, this one too. Unlike a clock it never goes back. */
  readonly lives: number;
  /** The highest clock heard from each peer. */
  readonly heard: ReadonlyMap<MemberId, number>;
  /** The directory id of each peer's directory. */
  readonly directoryIds: ReadonlyMap<MemberId, number>;
  /** The last journal round that each peer told of. */
  readonly rounds: ReadonlyMap<MemberId, HeardRound>;
  /** The directory may lack what its member has acknowledged, and has not caught up yet. */
  readonly isRecovering: boolean;
  /** The directory is empty, and it is not known yet whether this member had data in an earlier one. */
  readonly isEmpty: boolean;
  /** The highest member id of the topology in which the last recovery ended; 0: there was none. */
  readonly recoveredLastId: MemberId;
  /** An acceptor without a row may have promised all ballots up to this clock; 0: it has promised nothing. */
  readonly acceptorFloor: number;
}

export const NO_CLOCK_MEMORY: ClockMemory = {
  ceiling: 0,
  clusterId: 0,
  directoryId: 0,
  formerDirectoryIds: [],
  lives: 0,
  heard: new Map(),
  directoryIds: new Map(),
  rounds: new Map(),
  isRecovering: false,
  isEmpty: false,
  recoveredLastId: 0,
  acceptorFloor: 0,
};

/** Asks the storage for the memory; `onRows` then gets one value to decode. */
export function loadClockMemory(storage: Storage, handler: StorageHandler, tag: number): void {
  storage.get(CLOCK_KEY, handler, tag);
}

/** Whether a row of the engine is a member's memory. */
export function isClockMemoryKey(storageKey: Bytes): boolean {
  return bytesEqual(storageKey, CLOCK_KEY);
}

/** Null when the bytes are not a memory of a format that this release reads. */
export function decodeClockMemory(bytes: Bytes): ClockMemory | null {
  const reader = new ByteReader(bytes, 0, bytes.length);
  if (reader.u8() !== FORMAT) return null;
  const ceiling = reader.u64();
  const clusterId = reader.u64();
  const directoryId = reader.u64();
  const heard = readNumbers(reader);
  const directoryIds = readNumbers(reader);
  const lives = reader.u32();
  const sessions = readNumbers(reader);
  const numbers = readNumbers(reader);
  const state = reader.u8();
  const recoveredLastId = reader.u32();
  const acceptorFloor = reader.u64();
  const formerDirectoryIds = Array.from({ length: reader.u8() }, () => reader.u64());
  if (!reader.complete) return null;
  const rounds = new Map<MemberId, HeardRound>();
  for (const [member, session] of sessions) rounds.set(member, { session, round: numbers.get(member) ?? 0 });
  return {
    ceiling,
    clusterId,
    directoryId,
    formerDirectoryIds,
    lives,
    heard,
    directoryIds,
    rounds,
    isRecovering: state === RECOVERING,
    isEmpty: state === EMPTY,
    recoveredLastId,
    acceptorFloor,
  };
}

/**
 * Appends the memory, fsynced; `onStored` follows. Format u8, ceiling u64, cluster id u64, directory id u64, clocks heard,
 * directory ids (these two each as count u16 and as often member u32, number u64), lives u32, sessions and rounds heard
 * (as clocks), state u8, last member id at the last recovery u32, acceptors' floor u64, former directories (count u8, as often u64).
 */
export function saveClockMemory(
  storage: Storage,
  memory: ClockMemory,
  handler: StorageHandler,
  tag: number,
): void {
  const { formerDirectoryIds, heard, directoryIds, rounds } = memory;
  const writer = new ByteWriter(
    54 + 8 * formerDirectoryIds.length + (heard.size + directoryIds.size + 2 * rounds.size) * 12,
  );
  writer.u8(FORMAT);
  writer.u64(memory.ceiling);
  writer.u64(memory.clusterId);
  writer.u64(memory.directoryId);
  writeNumbers(writer, heard);
  writeNumbers(writer, directoryIds);
  writer.u32(memory.lives);
  writeNumbers(writer, new Map([...rounds].map(([member, { session }]) => [member, session])));
  writeNumbers(writer, new Map([...rounds].map(([member, { round }]) => [member, round])));
  const notRecovering = memory.isEmpty ? EMPTY : SOUND;
  writer.u8(memory.isRecovering ? RECOVERING : notRecovering);
  writer.u32(memory.recoveredLastId);
  writer.u64(memory.acceptorFloor);
  writer.u8(formerDirectoryIds.length);
  for (const former of formerDirectoryIds) writer.u64(former);
  storage.append(CLOCK_KEY, writer.copy(), "fsync", handler, tag);
}

/** Asks for the text of the topology that the data was placed by, as `saveTopologyText` gave it. */
export function loadTopologyText(storage: Storage, handler: StorageHandler, tag: number): void {
  storage.get(TOPOLOGY_KEY, handler, tag);
}

export function saveTopologyText(storage: Storage, text: string, handler: StorageHandler, tag: number): void {
  storage.append(TOPOLOGY_KEY, utf8Encode(text), "fsync", handler, tag);
}

/** Asks for the text of the latest topology that the member has adopted since; there may be none. */
export function loadLatestTopologyText(storage: Storage, handler: StorageHandler, tag: number): void {
  storage.get(LATEST_TOPOLOGY_KEY, handler, tag);
}

export function saveLatestTopologyText(storage: Storage, text: string, handler: StorageHandler): void {
  storage.append(LATEST_TOPOLOGY_KEY, utf8Encode(text), "fsync", handler, 0);
}

/** Asks for what `saveAddresses` was given last; there may be nothing. */
export function loadAddresses(storage: Storage, handler: StorageHandler, tag: number): void {
  storage.get(ADDRESSES_KEY, handler, tag);
}

/** What is lost of it is learnt again from other members. */
export function saveAddresses(storage: Storage, rows: Bytes): void {
  storage.append(ADDRESSES_KEY, rows, "os", { onStored: () => undefined, onRows: () => undefined }, 0);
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
