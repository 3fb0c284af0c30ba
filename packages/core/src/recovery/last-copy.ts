/** Decides whether an outdated directory may delete a partition, because other members have all its data (ADR 46). */
import type { MemberId } from "../model/member.ts";
import type { PreferenceList, RegionId, Topology } from "../model/topology.ts";
import { isServedIn, otherRegions } from "../ring/regions.ts";
import type { ForgetClocks } from "../forgetting/forget-clocks.ts";
import { isAskedIn } from "../forgetting/forget-scope.ts";

/** A peer's answer about the age and state of its directory. */
export interface Testimony {
  readonly clocks: ForgetClocks;
  /** True if the peer counted in quorums when it was asked, which means that its directory had lost nothing. */
  readonly isIntact: boolean;
}

/**
 * Whether other members have all the data that the outdated directory (`own`) holds of `partition`.
 *
 * An order to forget proves that everything stored of its partition before its first question had reached all replicas (see
 * `forgetting.ts`). So a replica whose directory is from after an order that `own` missed has each key of `own`, or a
 * newer version, or has rightly forgotten it. Every namespace needs one such replica (or an intact one) in this region,
 * or a majority of them in another region.
 */
export function isKeptElsewhere(
  topology: Topology,
  partition: number,
  own: ForgetClocks,
  testimonyOf: (member: MemberId) => Testimony | null,
): boolean {
  const here = topology.region ?? 0;
  const witnesses = (lists: readonly PreferenceList[], region: RegionId, n: number): number => {
    const { replicas = [], since = 1 } = lists[partition] ?? {};
    return replicas.slice(0, n).filter((member) => {
      const { clocks, isIntact } = testimonyOf(member) ?? {};
      if (clocks === undefined) return false;
      if (isIntact === true) return true;
      const isNewer =
        own.isOutdatedBy(clocks, here, partition) && !clocks.isOutdatedBy(own, region, partition);
      // A copy from before the partition's last move may not contain the partition.
      return isNewer && since <= clocks.intactEpoch;
    }).length;
  };
  return topology.namespaces
    .filter((info) => isAskedIn(info, here))
    .every(
      (info) =>
        witnesses(topology.preferenceLists, here, info.n) > 0 ||
        otherRegions(topology).some(
          ({ id, change, preferenceLists }) =>
            change?.kind !== "fills" &&
            isServedIn(info, id) &&
            witnesses(preferenceLists, id, info.n) > Math.min(info.n, topology.replicas) / 2,
        ),
    );
}
