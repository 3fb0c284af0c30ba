/**
 * Routes requests around replicas whose disks are full, so that such a replica does no more harm than one
 * that is down (design/storage.md#full-disks).
 */
import { hasQuorum } from "../../algorithms/quorum/regions.ts";
import type { MemberId } from "../../model/member.ts";
import type { Electorate } from "../../model/topology.ts";
import type { CoordinatorDeps } from "./coordination.ts";

/** Moves the members with a full disk to the end, and otherwise keeps the order. */
export function fullDisksLast(
  { isDiskFull }: CoordinatorDeps,
  members: readonly MemberId[],
): readonly MemberId[] {
  if (!members.some((member) => isDiskFull(member))) return members;
  return members.toSorted((a, b) => Number(isDiskFull(a)) - Number(isDiskFull(b)));
}

/** Whether some of these acceptors have a full disk, and the other reachable ones are not a quorum. */
export function isQuorumOutOfSpace(
  { self, peers, isDiskFull }: CoordinatorDeps,
  regions: readonly Electorate[],
): boolean {
  return (
    regions.some(({ members }) => members.some((member) => isDiskFull(member))) &&
    !hasQuorum(regions, (member) => !isDiskFull(member) && (member === self || peers.reachable(member)))
  );
}

/** Whether some of `replicas` have a full disk, and fewer than `w` have space. */
export function lacksSpaceFor(
  { isDiskFull }: CoordinatorDeps,
  replicas: readonly MemberId[],
  w: number,
): boolean {
  return replicas.filter((member) => !isDiskFull(member)).length < Math.min(w, replicas.length);
}

/** The reserve is for deletes that free space. One that finds no value would only add a tombstone. */
export const FREES_NOTHING =
  "too few replicas of this key have free disk space, and this delete would free none, because no value was found";
