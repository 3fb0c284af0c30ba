/** Determines which requests work for each namespace in each region, for the console's table. */
import {
  type Availability,
  type MemberId,
  POLICIES,
  type Topology,
  availabilityIn,
  seenFrom,
} from "@kvorum/core";
import type { AdminAnswers } from "../admin/answers.ts";
import { type ObservedMember, responds } from "../findings/health.ts";
import { countingFor } from "../findings/region-partitions.ts";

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
  const columns = regions.map(({ name, state }) => {
    const counting = countingFor(name, seen, links);
    return {
      name,
      state,
      isHeard: seen.some((one) => one.member.region === name && responds(one)),
      partitionsOf: availabilityIn(
        seenFrom(topology, name),
        (id) => counting.has(id),
        (id) => full.has(id),
      ),
    };
  });
  return namespaces.map((namespace) =>
    columns.map(({ name, state, isHeard, partitionsOf }) => {
      if (state === "announced" || namespace.regions?.includes(name) === false) return "absent";
      if (!isHeard) return "unknown";
      if (state !== "serving" || namespace.change?.region === name) return "moving";
      const works = (requests: keyof Availability): boolean =>
        partitionsOf(namespace.id).every((each) => each[requests]);
      if (!works("reads")) return "none";
      if (!POLICIES[namespace.policy].hasPlainWrites) return works("conditionalWrites") ? "all" : "full";
      if (!works("plainWrites")) return "full";
      return works("conditionalWrites") ? "all" : "plain";
    }),
  );
}
