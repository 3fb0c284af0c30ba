/** Reports unreachable regions, and which requests the responding regions reject as a result. */
import { holdsForMajority } from "@kvorum/core/for-clients";
import { type Decision, type Placement, canVote, hasMajority } from "./deciders.ts";
import { type ObservedMember, responds, serves } from "./health.ts";
import { type RegionLink, cutFrom } from "./region-links.ts";
import { POLICIES, type ConflictPolicy, decidesByMajority } from "@kvorum/core";
import { groupBy } from "./group-by.ts";

interface Namespace {
  readonly name: string;
  readonly policy: ConflictPolicy;
}

export const SYSTEM_REQUESTS = "user changes and feed reads";

/** Describes all silent regions and broken links between regions in a single error, if there are any. */
export function outageErrors(
  seen: readonly ObservedMember[],
  links: readonly RegionLink[],
  placement: Placement,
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
  const byRejected = groupBy(affected, (region) => rejectedIn(region, seen, links, placement).join("; "));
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

type Decided = Pick<Placement["namespaces"][number], "policy" | "hasGlobalKeys"> & Decision;

/** Whether the regions for which `hasQuorum` holds can decide. Always true if each region decides. */
function isDecided(namespace: Decided, hasQuorum: (region: string) => boolean): boolean {
  const { decides, before } = namespace;
  if (decides.length > 0 && !hasMajority(decides, hasQuorum)) return false;
  return before.length === 0 || (decidesByMajority(namespace) && hasMajority(before, hasQuorum));
}

/** Whether reads need a quorum in the client's region. Under `strong`, other regions can stand in. */
function readsLocally({ policy, decides }: Decided): boolean {
  return !POLICIES[policy].hasSerialReads || decides.length === 0;
}

/**
 * The requests for a namespace that work in `region`, if it can use the quorums of the regions for which
 * `hasQuorum` holds. `plain` stands for reads, and for plain writes. With `none`, reads fail, though other
 * regions may still decide conditional writes.
 */
export function servedIn(
  region: string,
  namespace: Decided,
  hasQuorum: (region: string) => boolean,
): "all" | "plain" | "none" {
  if (readsLocally(namespace) && !hasQuorum(region)) return "none";
  if (isDecided(namespace, hasQuorum)) return "all";
  return POLICIES[namespace.policy].hasPlainWrites ? "plain" : "none";
}

/** The members that count in quorums for `region`'s clients, even if silent to the observer. */
export function countingFor(
  region: string,
  seen: readonly ObservedMember[],
  links: readonly RegionLink[],
): ObservedMember[] {
  // A request needs both directions of a link.
  const cut = [
    ...cutFrom(links, region),
    ...links.flatMap(({ from, to, isCut }) => (isCut && to === region ? from : [])),
  ];
  const peers = seen.flatMap(({ member, status }) => (member.region === region ? (status?.peers ?? []) : []));
  const up = new Set(peers.filter(({ state }) => state === "up").map(({ name }) => name));
  return seen.filter(
    (one) => !cut.includes(one.member.region) && (responds(one) ? serves(one) : up.has(one.member.name)),
  );
}

function rejectedIn(
  region: string,
  seen: readonly ObservedMember[],
  links: readonly RegionLink[],
  { namespaces, deciders }: Placement,
): string[] {
  const counting = new Set(countingFor(region, seen, links).map(({ member }) => member.name));
  const hasQuorum = (other: string): boolean =>
    holdsForMajority(
      seen.filter(({ member }) => member.region === other),
      ({ member }) => counting.has(member.name),
    );
  const served = namespaces.filter(
    ({ regions, change }) => (regions?.includes(region) ?? true) && change?.region !== region,
  );
  const local = served.filter((each) => readsLocally(each) && !hasQuorum(region));
  const { decides, before } = deciders.system;
  return [
    decidedText(served.filter((each) => !isDecided(each, hasQuorum))),
    local.length === 0 ? "" : `requests that need a local quorum in ${namespacesText(local)}`,
    canVote(deciders, (member) => counting.has(member)) ? "" : "cluster changes",
    servedIn(region, { policy: "strong", decides, before }, hasQuorum) === "all" ? "" : SYSTEM_REQUESTS,
  ].filter((text) => text !== "");
}

/** Names the requests in `namespaces` that need the deciding regions. */
export function decidedText(namespaces: readonly Namespace[]): string {
  const strong = namespaces.filter(({ policy }) => POLICIES[policy].hasSerialReads);
  const others = namespaces.filter(({ policy }) => !POLICIES[policy].hasSerialReads);
  const conditional =
    "conditional writes (such as INCR, HSET, SET NX, scripts, and any write of a global key)";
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
