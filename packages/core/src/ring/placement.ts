/** Maps a slot to its partition, and a partition to its replicas. */
import { assert } from "../base/assert.ts";
import type { MemberId } from "../model/member.ts";
import type { Guest, PreferenceList, Topology } from "../model/topology.ts";
import { SLOTS } from "./slot.ts";

/** Partitions are equal runs of slots; their number is a power of two, at most that of the slots. */
export function partitionOfSlot(slot: number, partitions: number): number {
  return Math.floor((slot * partitions) / SLOTS);
}

export interface SlotRange {
  readonly first: number;
  /** Inclusive. */
  readonly last: number;
}

export function slotsOfPartition(partition: number, partitions: number): SlotRange {
  const width = SLOTS / partitions;
  return { first: partition * width, last: (partition + 1) * width - 1 };
}

export function preferenceListOf(topology: Topology, slot: number): PreferenceList {
  return listOf(topology, partitionOfSlot(slot, topology.preferenceLists.length));
}

/** The replicas of a partition for a namespace whose keys have `n`: the first `n`, or all when there are fewer. */
export function replicasOf(topology: Topology, n: number, partition: number): readonly MemberId[] {
  const replicas = listOf(topology, partition).replicas;
  return n >= replicas.length ? replicas : replicas.slice(0, n);
}

/** The members that answer for a partition's keys in quorums. */
export interface Electorate {
  readonly members: readonly MemberId[];
  /** 1 while one of them, the last, joins: then each quorum has one member more than the replicas alone would need. */
  readonly extra: 0 | 1;
}

/**
 * For a namespace whose keys have `n`. Any q + 1 of the replicas and the guest have a quorum of the old replicas and one of the new
 * ones among them, since the two sets differ in one member.
 *
 * A guest that replaces a lost member does not count before it has arrived. Nothing is sent to a lost member (`PeerTable`), so each
 * quorum of the old replicas consists of members that stay, and is a quorum of the new replicas too. A repair therefore needs no more
 * answers than the loss did, and it does no harm if the guest dies (ADR 53).
 */
export function electorateOf(topology: Topology, n: number, partition: number): Electorate {
  const members = replicasOf(topology, n, partition);
  const { guest } = listOf(topology, partition);
  if (guest === undefined || guest.stage !== "joins" || guest.position >= n) return { members, extra: 0 };
  const replaced = topology.members.find(({ id }) => id === members[guest.position]);
  if (replaced?.state === "lost") return { members, extra: 0 };
  return { members: [...members, guest.member], extra: 1 };
}

/** Those that decide epochs. Each epoch is decided by the members of the one before alone, so none that is lost has to agree. */
export function votersOf(topology: Topology, partition: number, lost: ReadonlySet<MemberId>): Electorate {
  const { members, extra } = electorateOf(topology, topology.replicas, partition);
  return { members: members.filter((member) => !lost.has(member)), extra };
}

/** The replicas when a guest has arrived: in the place of another one, or as one more. */
export function withArrived(replicas: readonly MemberId[], { member, position }: Guest): readonly MemberId[] {
  return position < replicas.length ? replicas.with(position, member) : [...replicas, member];
}

function listOf(topology: Topology, partition: number): PreferenceList {
  const list = topology.preferenceLists[partition];
  assert(list !== undefined, "every partition has a preference list");
  return list;
}
