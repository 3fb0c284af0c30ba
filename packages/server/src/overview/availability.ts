/** Determines which requests work for each namespace in each region, for the console's table. */
import { type MemberId, type Topology, fromAll, regionNames, POLICIES } from "@kvorum/core";
import type { AdminAnswers } from "../admin/answers.ts";
import { type ObservedMember, responds } from "../findings/health.ts";
import { sparesOf } from "../findings/health-summary.ts";
import { countingFor, servedIn } from "../findings/region-partitions.ts";

type Overview = AdminAnswers["OVERVIEW"];

/**
 * Returns a row for each namespace, with one of these values for each region:
 *
 * - `all`: every command works.
 * - `plain`: reads and plain writes work, but not conditional writes, which include all those of global keys.
 * - `full`: some keys accept no new values, because too many of their replicas are among the members with a
 *   `full` disk.
 * - `none`: some or all keys have no quorum for reads.
 * - `moving`: the region is receiving the data or handing it over.
 * - `absent`: the region does not store the namespace.
 * - `unknown`: no member of the region responds.
 */
export function availabilityOf(
  topology: Topology,
  { namespaces, regions, links }: Pick<Overview, "namespaces" | "regions" | "links">,
  seen: readonly ObservedMember[],
  full: ReadonlySet<MemberId>,
): Overview["availability"] {
  const quorumsAmong = quorumChecks(topology);
  const columns = regions.map(({ name, state }) => {
    const ids = countingFor(name, seen, links).map(({ member }) => member.id);
    return {
      name,
      state,
      isHeard: seen.some((one) => one.member.region === name && responds(one)),
      reads: quorumsAmong(ids),
      writes: quorumsAmong(ids.filter((id) => !full.has(id))),
    };
  });
  return namespaces.map((namespace) =>
    columns.map(({ name, state, isHeard, reads, writes }) => {
      const { n, policy, change } = namespace;
      if (state === "announced" || namespace.regions?.includes(name) === false) return "absent";
      if (!isHeard) return "unknown";
      if (state !== "serving" || change?.region === name) return "moving";
      const served = servedIn(name, namespace, (region) => reads(region, n));
      if (served !== servedIn(name, namespace, (region) => writes(region, n)))
        return POLICIES[policy].hasPlainWrites && writes(name, n) ? "plain" : "full";
      return served;
    }),
  );
}

/** Whether all keys with `n` replicas have a quorum in `region`. */
type QuorumCheck = (region: string, n: number) => boolean;

/** Results are cached, because a check visits every partition, and most namespaces need the same ones. */
function quorumChecks(topology: Topology): (counting: readonly MemberId[]) => QuorumCheck {
  const names = regionNames(topology);
  const views = fromAll(topology);
  const caches = new Map<string, Map<string, boolean>>();
  return (counting) => {
    const cache = caches.get(counting.join()) ?? new Map<string, boolean>();
    caches.set(counting.join(), cache);
    return (region, n) => {
      const key = `${n} ${region}`;
      const view = views[names.indexOf(region)];
      if (view !== undefined && !cache.has(key))
        cache.set(
          key,
          sparesOf(view, n, new Set(counting)).every((spare) => spare >= 0),
        );
      return cache.get(key) === true;
    };
  };
}
