/** Helpers for the phases after healing: the keys of a run, their replicas, and the reads that must succeed. */
import { type MemberId, fromAll, replicasOf, partitionOfSlot, slotOf } from "@kvorum/core";
import type { World } from "../world/world.ts";
import { keyBytes } from "../workloads/key-bytes.ts";
import type { Recorder } from "../workloads/recorder.ts";
import { type Wish, plainRead } from "../workloads/stage.ts";

export function keysOf(recorder: Recorder): readonly string[] {
  return [...new Set(recorder.operations.map(({ key }) => key))].toSorted();
}

/** Returns a lookup from a slot to its replicas in all regions. */
export function replicasOfSlot(world: World): (slot: number) => readonly MemberId[] {
  const regions = fromAll(world.latestTopology);
  return (slot) =>
    regions.flatMap((topology) =>
      replicasOf(topology, world.options.replicas, partitionOfSlot(slot, topology.preferenceLists.length)),
    );
}

/** Returns a lookup from a key to its replicas in the region of `member`. */
export function localReplicasOf(world: World, member: MemberId): (key: string) => readonly MemberId[] {
  const local = world.regionOf(member);
  const replicas = replicasOfKey(world);
  return (key) => replicas(key).filter((replica) => local.includes(replica));
}

/** Returns a predicate that is true for a key whose replicas have changed since the first epoch. */
export function hasMoved(world: World): (key: string) => boolean {
  const regions = fromAll(world.latestTopology);
  return (key) =>
    regions.some(({ preferenceLists }) => {
      const partition = partitionOfSlot(slotOf(keyBytes(key)), preferenceLists.length);
      return (preferenceLists[partition]?.since ?? 1) > 1;
    });
}

export function replicasOfKey(world: World): (key: string) => readonly MemberId[] {
  const replicas = replicasOfSlot(world);
  return (key) => replicas(slotOf(keyBytes(key)));
}

/** A read that must succeed, because the members that it needs have healed. */
export function wishAfterHealing(member: MemberId, key: string, replicas: number, timeoutMs: number): Wish {
  return { ...plainRead(member, key, replicas, timeoutMs), isAfterHealing: true };
}
