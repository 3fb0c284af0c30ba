import type { Bytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import type { Epoch } from "../../model/topology.ts";

/** Where a write goes, and how many must hold it. */
export interface WritePlace {
  readonly storageKey: Bytes;
  readonly replicas: readonly MemberId[];
  /** Those that may stand in for replicas, in order; a coordinator that stands in itself is the first of them. */
  readonly fallbacks: readonly MemberId[];
  /** 1 to as many as there are replicas. */
  readonly w: number;
  /** See `replicasNeeded`. */
  readonly extra: number;
  /** The epoch by which these are the replicas. */
  readonly epoch: Epoch;
  /** The write is acknowledged only when a majority of each other region has it too. */
  readonly awaitsRegions?: boolean;
}
