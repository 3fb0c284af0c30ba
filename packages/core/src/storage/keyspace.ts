/**
 * Layout of the storage engine's keys. The first byte of a key selects one of these key spaces:
 *
 * - `0x10` records: slot u16, namespace u16, hash of the key u16, key
 * - `0x18` conflict ledger: instant (HLC) u64, number u32
 * - `0x20` hash trees: nothing (their marker), or slot u16 (its snapshot)
 * - `0x21` log of changes to the hash trees: sequence u64
 * - `0x28` reference hints: target u32, storage key of a record that this member holds and the target may
 *   lack
 * - `0x2c` region backlog: region u32, storage key of a record that this member holds and another region may
 *   lack
 * - `0x30` hinted copies: target u32, storage key of a record that is kept on behalf of the target
 * - `0x38` acceptor state of conditional writes: same layout as records
 * - `0x39` marks of the acceptor rows whose value may not be committed yet: same layout as records
 * - `0x40` metadata: name
 * - `0x48` journal marks: the last commit groups that the engine has applied and flushed
 *
 * Records sort by slot first, so each partition (a run of slots) is one key range, which can be copied,
 * compacted and removed as a whole. Within a slot they sort by namespace, so one namespace can be read
 * without the others. Within a namespace they sort by key hash, so a hash tree leaf is one key range for each
 * namespace of its slot.
 *
 * Nothing sorts before the records: every file that the engine flushes has a mark and a row of the log, and
 * while a copy arrives in key order, a file that spanned the records copied so far would have them compacted
 * again.
 */
import { ByteReader } from "../base/byte-reader.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import { type Bytes, compareBytes } from "../base/bytes.ts";
import { hash32 } from "../base/hash.ts";
import { latin1Encode } from "../base/utf8.ts";
import type { MemberId } from "../model/member.ts";
import type { SlotRange } from "../algorithms/ring/placement.ts";
import { slotOf } from "../algorithms/ring/slot.ts";
import { readU64, writeU64 } from "../algorithms/version/record-layout.ts";

const RECORD_SPACE = 0x10;
export const RECORD_PREFIX_BYTES = 7;
const CONFLICT_SPACE = 0x18;
const CONFLICT_KEY_BYTES = 13;
const TREE_SPACE = 0x20;
const TREE_LOG_SPACE = 0x21;
const HINT_SPACES: Readonly<Record<HintKind, number>> = { reference: 0x28, region: 0x2c, record: 0x30 };
const HINT_KINDS: readonly HintKind[] = ["reference", "region", "record"];
const HINT_PREFIX_BYTES = 5;
const ACCEPTOR_SPACE = 0x38;
const UNFINISHED_SPACE = 0x39;
const METADATA_SPACE = 0x40;
const KEY_HASH_SEED = 0x6b76;

/**
 * Kinds of hint. `reference` and `region` point to a replica's own record, which another replica or a whole
 * region may lack. `record` is a full copy, kept by a fallback that does not replicate the key.
 */
export type HintKind = "reference" | "region" | "record";

export interface HintKeyFields {
  readonly kind: HintKind;
  /** The member that the hint is for; a region ID if `kind` is `region`. */
  readonly target: MemberId;
  /** Storage key of the hinted record: a view into the hint's key, not a copy. */
  readonly storageKey: Bytes;
}

export function metadataKey(name: string): Bytes {
  return latin1Encode(`${String.fromCharCode(METADATA_SPACE)}${name}`);
}

export function recordKey(slot: number, namespace: number, key: Bytes): Bytes {
  const out = new Uint8Array(RECORD_PREFIX_BYTES + key.length);
  const hash = hash32(key, 0, key.length, KEY_HASH_SEED);
  out[0] = RECORD_SPACE;
  out[1] = slot >>> 8;
  out[2] = slot;
  out[3] = namespace >>> 8;
  out[4] = namespace;
  out[5] = hash >>> 8;
  out[6] = hash;
  out.set(key, RECORD_PREFIX_BYTES);
  return out;
}

/** Whether `storageKey` has the key space byte and minimum length of a record's storage key. */
export function isRecordKey(storageKey: Bytes): boolean {
  return storageKey.length >= RECORD_PREFIX_BYTES && storageKey[0] === RECORD_SPACE;
}

/**
 * Validates a record's storage key received from a peer: the slot and hash in its prefix must match the key.
 * With a wrong prefix, the record would be stored where no read finds it.
 */
export function isValidRecordKey(storageKey: Bytes): boolean {
  if (!isRecordKey(storageKey)) return false;
  const key = keyOfRecordKey(storageKey);
  const hash = hash32(key, 0, key.length, KEY_HASH_SEED) & 0xffff;
  return slotOfRecordKey(storageKey) === slotOf(key) && hashOfRecordKey(storageKey) === hash;
}

export function slotOfRecordKey(storageKey: Bytes): number {
  return ((storageKey[1] ?? 0) << 8) | (storageKey[2] ?? 0);
}

export function isWithin(storageKey: Bytes, { first, last }: SlotRange): boolean {
  const slot = slotOfRecordKey(storageKey);
  return slot >= first && slot <= last;
}

export function namespaceOfRecordKey(storageKey: Bytes): number {
  return ((storageKey[3] ?? 0) << 8) | (storageKey[4] ?? 0);
}

export function hashOfRecordKey(storageKey: Bytes): number {
  return ((storageKey[5] ?? 0) << 8) | (storageKey[6] ?? 0);
}

/** The client's key without the storage prefix: a view, not a copy. */
export function keyOfRecordKey(storageKey: Bytes): Bytes {
  return storageKey.subarray(RECORD_PREFIX_BYTES);
}

/** Inclusive lower bound of the storage keys with this slot, namespace and key hash. */
export function bucketStart(slot: number, namespace: number, hash: number): Bytes {
  const prefix = [RECORD_SPACE, slot >>> 8, slot, namespace >>> 8, namespace, hash >>> 8, hash];
  return new Uint8Array(prefix);
}

/** Exclusive upper bound of the storage keys of one namespace in a slot. */
export function namespaceEnd(slot: number, namespace: number): Bytes {
  return namespace < 0xffff ? bucketStart(slot, namespace + 1, 0) : bucketStart(slot + 1, 0, 0);
}

export function successorOf(storageKey: Bytes): Bytes {
  const next = new Uint8Array(storageKey.length + 1);
  next.set(storageKey);
  return next;
}

/** Lower bound of a slot's record keys. `slotStart(16384)` is the exclusive upper bound of all records. */
export function slotStart(slot: number): Bytes {
  return new Uint8Array([RECORD_SPACE, slot >>> 8, slot]);
}

/** Position of an entry in the conflict ledger. Entries sort by `instant`, then by `number`. */
export interface ConflictPosition {
  readonly instant: number;
  readonly number: number;
}

export function conflictKey({ instant, number }: ConflictPosition): Bytes {
  const writer = new ByteWriter(CONFLICT_KEY_BYTES);
  writer.u8(CONFLICT_SPACE);
  writer.u64(instant);
  writer.u32(number);
  return writer.copy();
}

/** Returns null if the key is malformed or belongs to another key space. */
export function parseConflictKey(storageKey: Bytes): ConflictPosition | null {
  const reader = new ByteReader(storageKey);
  const space = reader.u8();
  const position = { instant: reader.u64(), number: reader.u32() };
  return reader.complete && space === CONFLICT_SPACE ? position : null;
}

/** A range of storage keys: `from` inclusive, `to` exclusive. */
export interface KeySpace {
  readonly from: Bytes;
  readonly to: Bytes;
}

export function overlaps(one: KeySpace, other: KeySpace): boolean {
  return compareBytes(one.from, other.to) < 0 && compareBytes(other.from, one.to) < 0;
}

export function conflictSpace(): KeySpace {
  return { from: new Uint8Array([CONFLICT_SPACE]), to: new Uint8Array([CONFLICT_SPACE + 1]) };
}

/** The key range of the stored hash trees. `from` is also the key of their marker. */
export function treeSpace(): KeySpace {
  return { from: new Uint8Array([TREE_SPACE]), to: new Uint8Array([TREE_LOG_SPACE + 1]) };
}

export function treeSnapshotKey(slot: number): Bytes {
  return new Uint8Array([TREE_SPACE, slot >>> 8, slot]);
}

export function treeLogKey(sequence: number): Bytes {
  const key = new Uint8Array(9);
  key[0] = TREE_LOG_SPACE;
  writeU64(key, 1, sequence);
  return key;
}

export type TreeKeyFields =
  | { readonly kind: "marker" }
  | { readonly kind: "snapshot"; readonly slot: number }
  | { readonly kind: "log"; readonly sequence: number };

export function parseTreeKey(key: Bytes): TreeKeyFields {
  if (key[0] === TREE_LOG_SPACE) return { kind: "log", sequence: readU64(key, 1) };
  return key.length === 1 ? { kind: "marker" } : { kind: "snapshot", slot: slotOfRecordKey(key) };
}

export function acceptorKey(storageKey: Bytes): Bytes {
  const out = storageKey.slice();
  out[0] = ACCEPTOR_SPACE;
  return out;
}

export function recordKeyOfAcceptorKey(key: Bytes): Bytes {
  return Uint8Array.from(key).fill(RECORD_SPACE, 0, 1);
}

/** The key of the mark for a record's acceptor row. `recordKeyOfAcceptorKey` is its inverse too. */
export function unfinishedKey(storageKey: Bytes): Bytes {
  return Uint8Array.from(storageKey).fill(UNFINISHED_SPACE, 0, 1);
}

export function unfinishedSpace(): KeySpace {
  return { from: new Uint8Array([UNFINISHED_SPACE]), to: new Uint8Array([UNFINISHED_SPACE + 1]) };
}

export function isAcceptorKey(storageKey: Bytes): boolean {
  return storageKey.length >= RECORD_PREFIX_BYTES && storageKey[0] === ACCEPTOR_SPACE;
}

/** The storage key of a hint that the record at `storageKey` must be delivered to `target`. */
export function hintKey(kind: HintKind, target: MemberId, storageKey: Bytes): Bytes {
  const out = new Uint8Array(HINT_PREFIX_BYTES + storageKey.length);
  out[0] = HINT_SPACES[kind];
  new DataView(out.buffer).setUint32(1, target);
  out.set(storageKey, HINT_PREFIX_BYTES);
  return out;
}

/** Parses a hint's storage key; null if the key is malformed or belongs to another key space. */
export function parseHintKey(key: Bytes): HintKeyFields | null {
  const kind = HINT_KINDS.find((each) => HINT_SPACES[each] === key[0]);
  const storageKey = key.subarray(HINT_PREFIX_BYTES);
  if (kind === undefined || !isRecordKey(storageKey)) return null;
  const target = new DataView(key.buffer, key.byteOffset).getUint32(1);
  return { kind, target, storageKey };
}

export function hintSpace(kind: HintKind): KeySpace {
  const space = HINT_SPACES[kind];
  return { from: new Uint8Array([space]), to: new Uint8Array([space + 1]) };
}
