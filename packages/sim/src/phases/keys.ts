/**
 * Helpers for the phases after healing: the keys of a run, their replicas, and the reads that must succeed.
 */
import { type MemberId, fromAll, replicasOf, partitionOfSlot, slotOf } from "@kvorum/core";
import type { SimCluster } from "../environment/sim-cluster.ts";
import { keyBytes } from "../workloads/key-bytes.ts";
import type { HistoryRecorder } from "../workloads/recorder.ts";
import { type OperationSpec, plainRead } from "../workloads/workload-target.ts";

export function keysOf(recorder: HistoryRecorder): readonly string[] {
  return [...new Set(recorder.operations.map(({ key }) => key))].toSorted();
}

/** Returns a lookup from a slot to its replicas in all regions. */
export function replicasOfSlot(sim: SimCluster): (slot: number) => readonly MemberId[] {
  const regions = fromAll(sim.latestTopology);
  return (slot) =>
    regions.flatMap((topology) =>
      replicasOf(topology, sim.options.replicas, partitionOfSlot(slot, topology.preferenceLists.length)),
    );
}

/** Returns a lookup from a key to its replicas in the region of `member`. */
export function localReplicasOf(sim: SimCluster, member: MemberId): (key: string) => readonly MemberId[] {
  const local = sim.regionOf(member);
  const replicas = replicasOfKey(sim);
  return (key) => replicas(key).filter((replica) => local.includes(replica));
}

/** Returns a lookup from a key to its replicas in each of the regions that decide conditional writes. */
export function acceptorsOfKey(sim: SimCluster): (key: string) => (readonly MemberId[])[] {
  const { namespaces, regions, members } = sim.latestTopology;
  const lookups = regions
    .filter(({ id }) => namespaces[0]?.decision.regions.includes(id))
    .map(({ name }) => localReplicasOf(sim, members.find(({ region }) => region === name)?.id ?? 1));
  return (key) => lookups.map((replicasIn) => replicasIn(key));
}

/** Whether enough of a key's acceptors still have their disks to decide a conditional write. */
export function isDecidable(sim: SimCluster, key: string): boolean {
  const { lasting } = sim;
  const regions = acceptorsOfKey(sim)(key);
  const able = regions.filter((all) => 2 * all.filter((id) => lasting.includes(id)).length > all.length);
  return 2 * able.length > regions.length;
}

/** Returns a predicate that is true for a key whose replicas have changed since the first epoch. */
export function hasMoved(sim: SimCluster): (key: string) => boolean {
  const regions = fromAll(sim.latestTopology);
  return (key) =>
    regions.some(({ preferenceLists }) => {
      const partition = partitionOfSlot(slotOf(keyBytes(key)), preferenceLists.length);
      return (preferenceLists[partition]?.since ?? 1) > 1;
    });
}

export function replicasOfKey(sim: SimCluster): (key: string) => readonly MemberId[] {
  const replicas = replicasOfSlot(sim);
  return (key) => replicas(slotOf(keyBytes(key)));
}

/** A read that must succeed, because the members that it needs have healed. */
export function readAfterHealing(
  member: MemberId,
  key: string,
  replicas: number,
  timeoutMs: number,
): OperationSpec {
  return { ...plainRead(member, key, replicas, timeoutMs), isAfterHealing: true };
}
