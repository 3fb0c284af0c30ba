/** Chooses the next range of a scan and the members to ask, so that each partition in it has a majority. */
import { assert } from "../../base/assert.ts";
import type { MemberId } from "../../model/member.ts";
import type { Topology } from "../../model/topology.ts";
import { QUORUM, replicasNeeded } from "../../algorithms/quorum/needed.ts";
import { electorateOf, partitionOfSlot, slotsOfPartition } from "../../algorithms/ring/placement.ts";

export interface ScanPlan {
  readonly members: ReadonlySet<MemberId>;
  /** The planned range ends before this slot. Equals the start slot if the first partition has too few usable replicas. */
  readonly slotEnd: number;
  /** Usable and required replicas of the partition that cut the range short. Both are 0 if none did. */
  readonly able: number;
  readonly needed: number;
}

/**
 * Plans a range that starts at `slot`, spans at most `partitions` partitions, and ends by `slotEnd`. Replicas with a
 * lower `cost` are preferred; Infinity excludes a replica.
 */
export function planScan(
  topology: Topology,
  n: number,
  slot: number,
  slotEnd: number,
  partitions: number,
  cost: (member: MemberId) => number,
): ScanPlan {
  const count = topology.preferenceLists.length;
  const members = new Set<MemberId>();
  let end = slot;
  for (let i = 0; i < partitions && end < slotEnd; i++) {
    const partition = partitionOfSlot(end, count);
    const { members: replicas, extra } = electorateOf(topology, n, partition);
    const needed = replicasNeeded(QUORUM, replicas.length, extra);
    const able = replicas.filter((replica) => cost(replica) < Infinity);
    if (able.length < needed) return { members, slotEnd: end, able: able.length, needed };
    let missing = needed - able.filter((replica) => members.has(replica)).length;
    for (const replica of able.toSorted((a, b) => cost(a) - cost(b))) {
      if (missing <= 0) break;
      if (members.has(replica)) continue;
      members.add(replica);
      missing--;
    }
    assert(missing <= 0, "a scan asks a majority of the replicas of every partition in its range");
    end = slotsOfPartition(partition, count).last + 1;
  }
  return { members, slotEnd: Math.min(end, slotEnd), able: 0, needed: 0 };
}
