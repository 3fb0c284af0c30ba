/**
 * Decides whether others have all data of an outdated partition (design/recovery.md#last-copies).
 *
 * Even an intact replica is no proof if the partition once lost all its replicas, because it was then
 * refilled from incomplete data. Members therefore record the time of such a recovery, and copies from before
 * that time are never discarded automatically. Neither is a directory that learns of a missed purge only
 * after such a recovery, because it has acknowledged writes in the meantime.
 */
import type { MemberId } from "../../model/member.ts";
import type { NamespaceInfo } from "../../model/namespace.ts";
import type { PreferenceList, Topology } from "../../model/topology.ts";
import { isServedIn, otherRegions } from "../../algorithms/ring/regions.ts";
import type { GcHistory } from "../../repair/tombstone-gc/gc-history.ts";

/** A peer's answer about the age and state of its directory. */
export interface DirectoryReport {
  readonly history: GcHistory;
  /** True if the peer counted in quorums when it was asked, so that its directory had lost nothing. */
  readonly isIntact: boolean;
}

/** An outdated directory: the name of its region, and its tombstone GC history. */
export interface OutdatedCopy {
  readonly region: string;
  readonly history: GcHistory;
}

/**
 * Whether other members have all the data that the outdated directory (`own`) holds of the namespace in
 * `partition`.
 *
 * A purge request proves that everything stored in its partition before its first GC prepare had reached all
 * replicas (see `tombstone-gc.ts`). So a replica whose directory is from after a purge request that `own`
 * missed has each key of `own`, or a newer version, or has correctly purged it. It takes one such replica (or
 * an intact one) in this region, or a majority of them in another region.
 */
export function isKeptElsewhere(
  topology: Topology,
  info: NamespaceInfo,
  partition: number,
  { region: here, history: own }: OutdatedCopy,
  reportOfPeer: (member: MemberId) => DirectoryReport | null,
): boolean {
  const newerReplicas = (lists: readonly PreferenceList[], region: string): number => {
    const { replicas = [], since = 1 } = lists[partition] ?? {};
    return replicas.slice(0, info.n).filter((member) => {
      const { history, isIntact } = reportOfPeer(member) ?? {};
      if (history === undefined) return false;
      if (isIntact === true) return true;
      const isNewer =
        own.isOutdatedBy(history, here, partition) && !history.isOutdatedBy(own, region, partition);
      // A copy from before the partition's last move may not contain the partition.
      return isNewer && since <= history.intactEpoch;
    }).length;
  };
  return (
    newerReplicas(topology.preferenceLists, here) > 0 ||
    otherRegions(topology).some(
      ({ id, name, change, preferenceLists }) =>
        change?.kind !== "syncing" &&
        isServedIn(info, id) &&
        newerReplicas(preferenceLists, name) > Math.min(info.n, topology.replicas) / 2,
    )
  );
}
