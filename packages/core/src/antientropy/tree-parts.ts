/**
 * Request types ("levels") and shared helpers of the anti-entropy protocol:
 *
 * | level         | ids                                   | reply, for each id                                               |
 * | ------------- | ------------------------------------- | ---------------------------------------------------------------- |
 * | `ROOTS`       | partitions, by `partitionId`          | state u8 (1: not known now), sum (16 bytes)                      |
 * | `SLOT_SUMS`   | slots                                 | as `ROOTS`; after all sums, each slot's live keys (u32)          |
 * | `LEAVES`      | slots                                 | state u8, the sums of its sixteen leaves                         |
 * | `ROWS`        | one: slot * 16 + leaf                 | heads of the leaf's records from `from` on, as in `scan-rows.ts` |
 * | `ACCEPTORS`   | partitions, ascending                 | their acceptor rows from `from` on, as in `row-pages.ts`         |
 * | `RECORDS`     | first and last slot, of one partition | whole records from `from` on, as in `row-pages.ts`               |
 * | `FORGETTABLE` | this question's clock, the first      | u8 for each record in `from` (1: yes); see `forget-server.ts`    |
 * |               | one's, ms since all answered that     |                                                                  |
 * | `FORGET`      | the clock of the first question       | u8 for each record in `from` (1: forgotten)                      |
 * | `FORGOTTEN`   | 0                                     | the known orders to forget, as `ForgetClocks` encodes them       |
 * | `EXPIRED`     | an instant in ms                      | empty; values of the keys in `from` that had expired by then     |
 * |               |                                       | have been replaced with tombstones                               |
 *
 * Clocks and instants are sent as two 32-bit halves. A sum covers only the namespaces of which both members are
 * replicas.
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

/** Maximum number of ids in one request. */
export const IDS_MAX = 1_024;
/** Maximum number of slots in one `LEAVES` request. Each takes 257 bytes in the reply. */
export const LEAVES_MAX = 64;
/** Maximum number of rows in one page of a leaf. */
export const ROWS_MAX = 512;

const KNOWN = 0;
const UNKNOWN = 1;

/**
 * The higher of the two members' positions in a partition's replica list, or -1 if either is not a replica. Both hold the
 * namespaces that have more replicas than this. A moving member (a member moving in or out) has the position it takes or had.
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

/** A member's position among the partition's replicas in its own region, or -1. Moving members of other regions are ignored. */
function placeOf(topology: Topology, partition: number, member: MemberId): number {
  const { replicas = [], move } = topology.preferenceLists[partition] ?? {};
  const place = move?.member === member ? move.position : replicas.indexOf(member);
  if (place >= 0) return place;
  for (const { id, preferenceLists } of topology.regions ?? []) {
    const elsewhere = id === topology.region ? -1 : preferenceLists[partition]?.replicas.indexOf(member);
    if (elsewhere !== undefined && elsewhere >= 0) return elsewhere;
  }
  return -1;
}

/** The partitions that both members hold. If `among` is given, only those partitions are considered. */
export function sharedPartitions(
  topology: Topology,
  one: MemberId,
  other: MemberId,
  among: readonly number[] = [...topology.preferenceLists.keys()],
): number[] {
  return among.filter((partition) => sharedPosition(topology, partition, one, other) >= 0);
}

/**
 * The shared partitions that `self` compares with `peer`. Leaves out those that `peer` is still copying, because `peer`
 * runs these exchanges itself.
 */
export function comparedPartitions(
  topology: Topology,
  self: MemberId,
  peer: MemberId,
  among?: readonly number[],
): number[] {
  return sharedPartitions(topology, self, peer, among).filter((partition) => {
    const move = topology.preferenceLists[partition]?.move;
    return move?.member !== peer || move.stage !== "copying";
  });
}

/**
 * Picks the next peer for an exchange. `lacking` maps each partition to the members it must still be compared with. Returns the
 * member that passes `isAble` and has the most such partitions, with those partitions, or null if none passes.
 */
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
 * The wire id of a partition, unambiguous even between members that disagree on the number of partitions. It is the
 * partition's node number in a binary tree over all slots, in which node i has the children 2i and 2i + 1.
 */
export function partitionId(topology: Topology, partition: number): number {
  return topology.preferenceLists.length + partition;
}

/** Inverse of `partitionId`. The result is out of range if this topology has no such partition. */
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

/** The range of storage keys of a leaf's records: `from` inclusive, `to` exclusive. */
export function rangeOfLeaf(id: number): { readonly from: Bytes; readonly to: Bytes } {
  const slot = slotOfLeafId(id);
  const leaf = id % LEAVES_PER_SLOT;
  const from = bucketStart(slot, firstHashOfLeaf(leaf), 0);
  const isLast = leaf + 1 === LEAVES_PER_SLOT;
  return { from, to: isLast ? slotStart(slot + 1) : bucketStart(slot, firstHashOfLeaf(leaf + 1), 0) };
}

/** Writes a state byte and `count` sums. If `sums` is null, writes the state `UNKNOWN` and zeros. */
export function putSums(out: ByteWriter, sums: readonly Sum[] | null, count: number): void {
  out.u8(sums === null ? UNKNOWN : KNOWN);
  for (let i = 0; i < count; i++) {
    const sum = sums?.[i] ?? newSum();
    for (let lane = 0; lane < LANES; lane++) out.u32((sum[lane] ?? 0) >>> 0);
  }
}

/** Size of the per-slot count that follows the sums in a `SLOT_SUMS` reply: the live keys in namespaces that both share. */
export const SLOT_KEYS_BYTES = 4;

/** The decoded sums of several ids, packed into flat arrays to avoid allocating up to a thousand objects. */
export interface SumsRead {
  /** Per id: 1 if the peer knows the sum, 0 if it does not at present. */
  readonly known: Uint8Array;
  readonly sums: Sum;
}

/** Decodes `count` sums for each of `ids` ids. Returns null if the bytes are malformed. */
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
