/** Computes which partitions two members have in common, and which part of each they compare. */
import type { MemberId } from "../model/member.ts";
import type { RegionId, Topology } from "../model/topology.ts";
import { partitionOfSlot } from "../ring/placement.ts";
import { regionOf } from "../ring/regions.ts";
import { SLOTS } from "../ring/slot.ts";

/**
 * Returns the later of the two members' positions in a partition's list of replicas, or -1 if one of them does not have the
 * partition. They share the namespaces whose n exceeds that position. A moving member has the position that it takes or had.
 */
export function sharedPosition(
  topology: Topology,
  partition: number,
  one: MemberId,
  other: MemberId,
): number {
  const ones = positionOf(topology, partition, one);
  const others = positionOf(topology, partition, other);
  return ones < 0 || others < 0 ? -1 : Math.max(ones, others);
}

/** A member's position in its own region. A moving member of another region does not count until it is a replica. */
function positionOf(topology: Topology, partition: number, member: MemberId): number {
  const { replicas = [], move } = topology.preferenceLists[partition] ?? {};
  const position = move?.member === member ? move.position : replicas.indexOf(member);
  if (position >= 0) return position;
  for (const { id, preferenceLists } of topology.regions ?? []) {
    const elsewhere = id === topology.region ? -1 : preferenceLists[partition]?.replicas.indexOf(member);
    if (elsewhere !== undefined && elsewhere >= 0) return elsewhere;
  }
  return -1;
}

/** The partitions that both members have, in ascending order. */
export function sharedPartitions(topology: Topology, one: MemberId, other: MemberId): number[] {
  return [...topology.preferenceLists.keys()].filter(
    (each) => sharedPosition(topology, each, one, other) >= 0,
  );
}

/** Whether `self` starts exchanges of a partition with `peer`. A peer that still copies the partition starts them itself. */
export function isCompared(topology: Topology, partition: number, self: MemberId, peer: MemberId): boolean {
  const move = topology.preferenceLists[partition]?.move;
  const isCopying = move?.member === peer && move.stage === "copying";
  return !isCopying && sharedPosition(topology, partition, self, peer) >= 0;
}

export function partitionOf(topology: Topology, slot: number): number {
  return partitionOfSlot(slot, topology.preferenceLists.length);
}

/** The state of a member that decides what it may tell a peer about its records. */
export interface SharingParts {
  readonly self: MemberId;
  readonly topology: Topology;
  /** Whether the directory may be an old copy with keys that the others have forgotten. See `recovery/restore-check.ts`. */
  readonly isOutdated: () => boolean;
  /** Partitions that this member has handed over and is deleting. Their missing records must not count as a difference. */
  readonly handedOver: ReadonlySet<number>;
}

/** Selects the namespaces of a partition that two members share: see `sharedPosition`. `region` is the peer's. */
export interface Share {
  readonly partition: number;
  readonly position: number;
  readonly region: RegionId;
}

/**
 * The check that every anti-entropy call begins with. Returns what this member shares with the caller of each partition. Refuses
 * the call and returns null if a partition is not shared, or if this member's data must not spread yet.
 */
export function sharesWith(
  { self, topology, isOutdated }: SharingParts,
  caller: { readonly peer: MemberId; refuse(code: "LOADING" | "INVALID"): void },
  partitions: readonly number[],
): readonly Share[] | null {
  const region = regionOf(topology, caller.peer);
  const shares = partitions.map((partition) => {
    return { partition, position: sharedPosition(topology, partition, self, caller.peer), region };
  });
  if (isOutdated()) caller.refuse("LOADING");
  else if (shares.length === 0 || shares.some(({ position }) => position < 0)) caller.refuse("INVALID");
  else return shares;
  return null;
}

/** Like `sharesWith`, for the partition of each slot. */
export function slotSharesWith(
  parts: SharingParts,
  caller: Parameters<typeof sharesWith>[1],
  slots: readonly number[],
): readonly (Share & { readonly slot: number })[] | null {
  const partitions = slots.map((slot) => (slot < SLOTS ? partitionOf(parts.topology, slot) : -1));
  return (
    sharesWith(parts, caller, partitions)?.map((share, i) => ({ slot: slots[i] ?? 0, ...share })) ?? null
  );
}
