/**
 * What members ask of each other's trees:
 *
 * | level    | ids                          | reply, for each id                                                |
 * | -------- | ---------------------------- | ----------------------------------------------------------------- |
 * | `ROOTS`  | partitions, by `partitionId` | state u8 (1: not known now), sum (16 bytes)                       |
 * | `SLOTS`  | slots                        | the same; after all sums, for each id its live keys (u32)         |
 * | `LEAVES` | slots                        | state u8, the sums of its sixteen leaves                          |
 * | `ROWS`   | one: slot * 16 + leaf        | heads of the leaf's records from `from` on, as in `scan-rows.ts`  |
 * | `ACCEPTORS` | partitions, ascending     | rows of their acceptors from `from` on, as in `row-pages.ts`      |
 * | `RECORDS` | first and last slot, of one partition | whole records from `from` on, as in `row-pages.ts`      |
 * | `FORGETTABLE` | clocks of this question and of the first, each as two halves; ms since all answered that | u8 for each claim in `from`: 1 yes; see `forget-server.ts` |
 * | `FORGET` | the clock of the first question | the same: 1 forgotten                                           |
 * | `FORGOTTEN` | 0                         | the orders that are known, as `ForgetClocks` writes them          |
 * | `EXPIRED` | an instant in ms, as two halves | nothing: values that had expired by then, of the keys in `from`, are tombstones |
 *
 * A sum is that of the namespaces whose keys have both members as replicas.
 */
import { ByteReader } from "../base/byte-reader.ts";
import type { ByteWriter } from "../base/byte-writer.ts";
import type { Bytes } from "../base/bytes.ts";
import { LANES, LEAVES_PER_SLOT, type Sum, firstHashOfLeaf, newSum } from "../merkle/leaf-sums.ts";
import type { MemberId } from "../model/member.ts";
import type { Topology } from "../model/topology.ts";
import { partitionOfSlot } from "../ring/placement.ts";
import { bucketStart, slotStart } from "../storage/keyspace.ts";

export const ROOTS = 0;
export const SLOT_SUMS = 1;
export const LEAVES = 2;
export const ROWS = 3;
export const ACCEPTORS = 4;
export const RECORDS = 5;
export const FORGETTABLE = 6;
export const FORGET = 7;
export const FORGOTTEN = 8;
export const EXPIRED = 9;

/** Ids of one question. */
export const IDS_MAX = 1_024;
/** Ids of one question for leaves: 257 bytes each in the reply. */
export const LEAVES_MAX = 64;
/** Rows of one page of a leaf. */
export const ROWS_MAX = 512;

const KNOWN = 0;
const UNKNOWN = 1;

/**
 * The later of the two members' places among a partition's replicas; -1 where one is no replica. A guest has the place that
 * it takes or had.
 */
export function sharedPosition(
  topology: Topology,
  partition: number,
  one: MemberId,
  other: MemberId,
): number {
  const ones = placeOf(topology, partition, one);
  const others = placeOf(topology, partition, other);
  return ones < 0 || others < 0 ? -1 : Math.max(ones, others);
}

/** In its own region. Those that move there are no business of other regions. */
function placeOf(topology: Topology, partition: number, member: MemberId): number {
  const { replicas = [], guest } = topology.preferenceLists[partition] ?? {};
  const place = guest?.member === member ? guest.position : replicas.indexOf(member);
  if (place >= 0) return place;
  for (const { id, preferenceLists } of topology.regions ?? []) {
    const elsewhere = id === topology.region ? -1 : preferenceLists[partition]?.replicas.indexOf(member);
    if (elsewhere !== undefined && elsewhere >= 0) return elsewhere;
  }
  return -1;
}

/** The partitions that both members have; `among`: only these are looked at. */
export function sharedPartitions(
  topology: Topology,
  one: MemberId,
  other: MemberId,
  among: readonly number[] = [...topology.preferenceLists.keys()],
): number[] {
  return among.filter((partition) => sharedPosition(topology, partition, one, other) >= 0);
}

/** Those in which a member compares itself with another. One that still copies a partition does that by itself. */
export function comparedPartitions(
  topology: Topology,
  self: MemberId,
  peer: MemberId,
  among?: readonly number[],
): number[] {
  return sharedPartitions(topology, self, peer, among).filter((partition) => {
    const guest = topology.preferenceLists[partition]?.guest;
    return guest?.member !== peer || guest.stage !== "fills";
  });
}

/** Of partitions with those that they are to be compared with: the peer that is to be compared in most of them, and these. */
export function mostShared(
  lacking: ReadonlyMap<number, readonly MemberId[]>,
  isAble: (member: MemberId) => boolean,
): { readonly peer: MemberId; readonly partitions: readonly number[] } | null {
  const partitionsOf = new Map<MemberId, number[]>();
  for (const [partition, members] of lacking)
    for (const member of members) partitionsOf.set(member, [...(partitionsOf.get(member) ?? []), partition]);
  const able = [...partitionsOf].filter(([member]) => isAble(member));
  const [most] = able.toSorted(([, a], [, b]) => b.length - a.length);
  return most === undefined ? null : { peer: most[0], partitions: most[1] };
}

/**
 * Names a partition between members that may know different numbers of them: its number in a binary tree over all slots, in
 * which the parts of node i are 2i and 2i + 1.
 */
export function partitionId(topology: Topology, partition: number): number {
  return topology.preferenceLists.length + partition;
}

/** Below 0 or too high: this topology has no such partition. */
export function partitionOfId(topology: Topology, id: number): number {
  return id - topology.preferenceLists.length;
}

export function partitionOf(topology: Topology, slot: number): number {
  return partitionOfSlot(slot, topology.preferenceLists.length);
}

export function leafId(slot: number, leaf: number): number {
  return slot * LEAVES_PER_SLOT + leaf;
}

export function slotOfLeafId(id: number): number {
  return Math.floor(id / LEAVES_PER_SLOT);
}

/** The storage keys of a leaf's records: from the first on, below the second. */
export function rangeOfLeaf(id: number): { readonly from: Bytes; readonly to: Bytes } {
  const slot = slotOfLeafId(id);
  const leaf = id % LEAVES_PER_SLOT;
  const from = bucketStart(slot, firstHashOfLeaf(leaf), 0);
  const isLast = leaf + 1 === LEAVES_PER_SLOT;
  return { from, to: isLast ? slotStart(slot + 1) : bucketStart(slot, firstHashOfLeaf(leaf + 1), 0) };
}

/** `sums` null: not known now. */
export function putSums(out: ByteWriter, sums: readonly Sum[] | null, count: number): void {
  out.u8(sums === null ? UNKNOWN : KNOWN);
  for (let i = 0; i < count; i++) {
    const sum = sums?.[i] ?? newSum();
    for (let lane = 0; lane < LANES; lane++) out.u32((sum[lane] ?? 0) >>> 0);
  }
}

/** Bytes that follow the sums of slots for each of them: how many keys with a value it has, of the namespaces that both share. */
export const SLOT_KEYS_BYTES = 4;

/** The sums of several ids, one behind the other. There may be a thousand, so they are no objects of their own. */
export interface SumsRead {
  /** By id, 0: not known now. */
  readonly known: Uint8Array;
  readonly sums: Sum;
}

/** So many sums of each id; null when the bytes make no sense. */
export function readSums(bytes: Bytes, ids: number, count: number): SumsRead | null {
  const reader = new ByteReader(bytes);
  const known = new Uint8Array(ids);
  const lanes = count * LANES;
  const sums = new Int32Array(ids * lanes);
  for (let id = 0; id < ids && !reader.failed; id++) {
    const state = reader.u8();
    for (let lane = 0; lane < lanes; lane++) sums[id * lanes + lane] = reader.u32();
    if (state > UNKNOWN) reader.fail();
    known[id] = state === KNOWN ? 1 : 0;
  }
  return reader.complete ? { known, sums } : null;
}
