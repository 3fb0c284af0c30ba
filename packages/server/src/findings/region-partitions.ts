/** Reports unreachable regions, and which requests the responding regions reject as a result. */
import type { Placement } from "./deciders.ts";
import { type ObservedMember, responds, serves } from "./health.ts";
import { type RegionLink, cutFrom } from "./region-links.ts";
import {
  type Availability,
  type ConflictPolicy,
  type MemberId,
  type NamespaceInfo,
  POLICIES,
  SYSTEM_NAMESPACE,
  type Topology,
  availabilityIn,
  seenFrom,
  votersAwaited,
} from "@kvorum/core";
import { groupBy } from "./group-by.ts";

interface Namespace {
  readonly name: string;
  readonly policy: ConflictPolicy;
}

export const SYSTEM_REQUESTS = "user changes and feed reads";

/**
 * Describes all silent regions and broken links between regions in a single error, if there are any. Without
 * the `topology`, it leaves out which requests fail.
 */
export function outageErrors(
  seen: readonly ObservedMember[],
  links: readonly RegionLink[],
  { topology, ...placement }: Placement,
): string[] {
  const responding = [...new Set(links.map(({ from }) => from))];
  const silent = [...new Set(links.map(({ to }) => to))].filter(
    (region) =>
      !responding.includes(region) &&
      seen.some(({ member, error }) => member.region === region && error === ""),
  );
  const cuts = links.filter(({ isCut }) => isCut);
  const reachers = (region: string): string =>
    links
      .flatMap(({ from, to, roundTripMs }) => (to === region && roundTripMs !== null ? from : []))
      .join(", ");
  const causes = [
    ...[...groupBy(silent, reachers)].map(([by, regions]) => {
      const [subject, them] =
        regions.length === 1 ? [`${regions.join()} is`, "it"] : [`${regions.join(", ")} are`, "them"];
      return by === ""
        ? `${subject} down or cut off from ${responding.join(", ")}.`
        : `${subject} not reachable from here, but ${by} can reach ${them}.`;
    }),
    ...cutTexts(cuts.filter(({ to }) => !silent.includes(to))),
  ];
  if (causes.length === 0) return [];
  const affected = placement.regions
    .filter(
      ({ name, state }) =>
        state === "serving" &&
        cuts.some(({ from, to }) => from === name || (to === name && responding.includes(name))),
    )
    .map(({ name }) => name);
  const byRejected =
    topology === undefined
      ? []
      : groupBy(affected, (region) =>
          rejectedIn(seenFrom(topology, region), countingFor(region, seen, links)).join("; "),
        );
  const effects = [...byRejected].map(([rejected, regions]) =>
    rejected === ""
      ? `With the default quorums, all requests still work in ${regions.join(", ")}.`
      : `Rejected in ${regions.join(", ")}: ${rejected}.`,
  );
  const stranded = placement.namespaces.filter(
    ({ regions }) =>
      regions !== null && regions.length > 0 && regions.every((region) => silent.includes(region)),
  );
  const loss = stranded.length === 0 ? [] : [`No responding region stores ${namespacesText(stranded)}.`];
  return [[...causes, ...effects, ...loss].join(" ")];
}

/** Names each broken link once, under the region with the most broken links. */
function cutTexts(cuts: readonly RegionLink[]): string[] {
  const [worst] = cuts
    .map(({ from }) => from)
    .sort((a, b) => cutFrom(cuts, b).length - cutFrom(cuts, a).length);
  if (worst === undefined) return [];
  const others = cutFrom(cuts, worst);
  const rest = cuts.filter(({ from, to }) => from !== worst && !(to === worst && others.includes(from)));
  return [`${worst} cannot reach ${others.join(", ")}.`, ...cutTexts(rest)];
}

/** The members that count in quorums for `region`'s clients, even if silent to the observer. */
export function countingFor(
  region: string,
  seen: readonly ObservedMember[],
  links: readonly RegionLink[],
): Set<MemberId> {
  // A request needs both directions of a link.
  const cut = [
    ...cutFrom(links, region),
    ...links.flatMap(({ from, to, isCut }) => (isCut && to === region ? from : [])),
  ];
  const peers = seen.flatMap(({ member, status }) => (member.region === region ? (status?.peers ?? []) : []));
  const up = new Set(peers.filter(({ state }) => state === "up").map(({ name }) => name));
  const counts = (one: ObservedMember): boolean =>
    !cut.includes(one.member.region) && (responds(one) ? serves(one) : up.has(one.member.name));
  return new Set(seen.filter(counts).map(({ member }) => member.id));
}

/** Names the requests that fail in the region from which `view` is seen. */
function rejectedIn(view: Topology, counting: ReadonlySet<MemberId>): string[] {
  const counts = (member: MemberId): boolean => counting.has(member);
  const availabilityOf = availabilityIn(view, counts);
  const describe = (
    namespaces: readonly NamespaceInfo[],
    works: (partition: Availability) => boolean,
    textOf: (failing: readonly NamespaceInfo[]) => string,
  ): string[] =>
    [...groupBy(namespaces, ({ id }) => shareText(failingShare(availabilityOf(id), works)))].flatMap(
      ([share, group]) =>
        share === "none" ? [] : `${textOf(group)}${share === "all" ? "" : `, for ${share}`}`,
    );
  const { namespaces } = view;
  return [
    ...describe(
      namespaces.filter(({ policy }) => POLICIES[policy].decidedBy === "majority"),
      ({ conditionalWrites }) => conditionalWrites,
      decidedText,
    ),
    ...describe(
      namespaces.filter(({ policy }) => !POLICIES[policy].hasSerialReads),
      ({ reads }) => reads,
      (failing) => `requests that need a local quorum in ${namespacesText(failing)}`,
    ),
    ...(votersAwaited(view, counts).length === 0 ? [] : ["cluster changes"]),
    ...(availabilityOf(SYSTEM_NAMESPACE).every(({ conditionalWrites }) => conditionalWrites)
      ? []
      : [SYSTEM_REQUESTS]),
  ];
}

export function failingShare(
  partitions: readonly Availability[],
  works: (one: Availability) => boolean,
): number {
  return partitions.filter((partition) => !works(partition)).length / (partitions.length || 1);
}

/** Rounds so that neither a few keys nor nearly all are mistaken for none or all. */
export function shareText(share: number): string {
  if (share === 0 || share === 1) return share === 0 ? "none" : "all";
  return `${Math.min(99, Math.ceil(100 * share))}% of the keys`;
}

/** Names the requests in `namespaces` that need the deciding regions. */
export function decidedText(namespaces: readonly Namespace[]): string {
  const strong = namespaces.filter(({ policy }) => POLICIES[policy].hasSerialReads);
  const others = namespaces.filter(({ policy }) => !POLICIES[policy].hasSerialReads);
  const conditional =
    "conditional writes (such as INCR, HSET, SET NX, scripts, and any write of a global key) and serial reads (such as WATCH)";
  return [
    ...(others.length === 0 ? [] : [`${conditional} in ${namespacesText(others)}`]),
    ...(strong.length === 0 ? [] : [`reads and writes in ${namespacesText(strong)}`]),
  ].join(", and ");
}

function namespacesText(namespaces: readonly Namespace[]): string {
  return `${namespaces.length === 1 ? "namespace" : "namespaces"} ${namespaces.map(({ name }) => name).join(", ")}`;
}

export function namesText(namespaces: readonly Namespace[]): string {
  const names = namespaces.slice(0, 3).map(({ name }) => name);
  return `${names.join(", ")}${namespaces.length > names.length ? " and others" : ""}`;
}
