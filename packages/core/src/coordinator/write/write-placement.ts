import type { Bytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import type { Epoch } from "../../model/topology.ts";
import { EACH_QUORUM, QUORUM, replicasNeeded } from "../../algorithms/quorum/needed.ts";
import type { CoordinatorDeps } from "../operation/coordination.ts";

/** The members that a write is sent to, and how many must acknowledge it. */
export interface WritePlacement {
  readonly storageKey: Bytes;
  readonly replicas: readonly MemberId[];
  /** Members that may stand in for replicas, in order of preference. A coordinator that acts as a fallback comes first. */
  readonly fallbacks: readonly MemberId[];
  /** Acknowledgments required, from 1 to the number of replicas. */
  readonly w: number;
  /** Number of `replicas` beyond N while one is being replaced (see `replicasNeeded`). */
  readonly extra: number;
  /** Topology epoch in which `replicas` was computed. */
  readonly epoch: Epoch;
  /** If true, the write is acknowledged only when a majority of each other region has it too (`W each_quorum`). */
  readonly awaitsRegions?: boolean;
}

/** Whether the quorum `w` of a write asks for more than a majority of the key's replicas in this region. */
export function exceedsMajority(
  { topology, placement }: CoordinatorDeps,
  storageKey: Bytes,
  w: number,
): boolean {
  if (w === QUORUM || w === EACH_QUORUM) return w === EACH_QUORUM && topology.regions.length > 1;
  const { members, extra } = placement.electorateOfRecordKey(storageKey);
  const replicas = members.length - extra;
  return replicas > 0 && replicasNeeded(w, replicas) > replicasNeeded(QUORUM, replicas);
}
