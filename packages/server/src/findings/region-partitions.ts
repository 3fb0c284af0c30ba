/** Reports which requests each side of a network partition between regions rejects, and which it still serves. */
import { holdsForMajority } from "@kvorum/core/terms";
import { type Decision, type Placement, canVote, hasMajority } from "./deciders.ts";
import { type ObservedMember, isSilentLink, serves } from "./health.ts";

interface Namespace {
  readonly name: string;
  readonly policy: string;
}

export const SYSTEM_REQUESTS = "user changes and feed reads";

/**
 * Returns one finding for each group of regions that are affected in the same way. A region that does not answer may be running on
 * the other side of the partition, so it is reported too.
 */
export function partitionFindings(seen: readonly ObservedMember[], placement: Placement): string[] {
  const regions = placement.regions.filter(({ state }) => state === "serving" || state === "leaving");
  const membersOf = (region: string): ObservedMember[] =>
    seen.filter(({ member }) => member.region === region && member.state !== "lost");
  const silent = regions
    .map(({ name }) => name)
    .filter((name) => membersOf(name).every(({ status }) => status === null));
  const sides = new Map<string, Side>();
  for (const { name: region } of regions.filter(({ state }) => state === "serving")) {
    const [here, answers] = [membersOf(region), !silent.includes(region)];
    const unreachable = regions
      .map(({ name }) => name)
      .filter(
        (other) =>
          other !== region &&
          (answers ? reachNone(here, membersOf(other)) : reachNone(membersOf(other), here)),
      );
    if (unreachable.length === 0) continue;
    // A region with no status information is assumed to be healthy.
    const counts = (one: ObservedMember): boolean =>
      !unreachable.includes(one.member.region) &&
      (one.status === null ? one.member.reachable || silent.includes(one.member.region) : serves(one));
    const counting = new Set(seen.filter(counts).map(({ member }) => member.name));
    const hasVoters = canVote(placement.deciders, (member) => counting.has(member));
    const effects = effectsIn(
      region,
      placement,
      (other) => holdsForMajority(membersOf(other), counts),
      hasVoters,
    );
    const side = { answers, unreachable, ...effects };
    const key = JSON.stringify(side);
    sides.set(key, { ...side, regions: [...(sides.get(key)?.regions ?? []), region] });
  }
  return [...sides.values()].map(sideText);
}

interface Effects {
  readonly refused: readonly string[];
  readonly served: readonly string[];
}

interface Side extends Effects {
  readonly regions: readonly string[];
  readonly answers: boolean;
  readonly unreachable: readonly string[];
}

function effectsIn(
  region: string,
  { namespaces, deciders }: Placement,
  hasQuorum: (region: string) => boolean,
  hasVoters: boolean,
): Effects {
  const isDecided = ({ decides, before }: Decision): boolean =>
    before.length === 0 && hasMajority(decides, hasQuorum);
  const stored = namespaces.filter(
    ({ regions, change }) => (regions?.includes(region) ?? true) && change?.region !== region,
  );
  // Only the strong policy works without a quorum in the client's own region.
  const able = stored.filter(({ policy }) => policy === "strong" || hasQuorum(region));
  const whole = able.filter((each) => each.policy === "merge" || isDecided(each));
  const rest = able.filter((each) => !whole.includes(each));
  // During a takeover the previous regions may still decide for their own clients; `handoverFindings` reports that case.
  const undecided = rest.filter(({ before }) => before.length === 0);
  const refused = [
    ...(undecided.length === 0 ? [] : [decidedText(undecided)]),
    ...within(
      "requests that need a local quorum",
      stored.filter((each) => !able.includes(each)),
    ),
  ];
  const served = [
    ...within("all commands", whole),
    ...within(
      "plain reads and writes",
      rest.filter(({ policy }) => policy !== "strong"),
    ),
  ];
  (hasVoters ? served : refused).push("cluster changes");
  (isDecided(deciders.system) ? served : refused).push(SYSTEM_REQUESTS);
  return { refused, served };
}

function within(requests: string, namespaces: readonly Namespace[]): string[] {
  return namespaces.length === 0 ? [] : [`${requests} in ${namespacesText(namespaces)}`];
}

function sideText({ regions, answers, unreachable, refused, served }: Side): string {
  const names = regions.join(", ");
  const supposed =
    regions.length === 1 ? `if ${names} is running, it` : `if ${names} are running and connected, they`;
  const [no, yes] = [refused, served].map((list) => list.join("; ") || "nothing");
  return `${answers ? names : supposed} cannot reach ${unreachable.join(", ")}. Rejected locally: ${no}. Still served: ${yes}.`;
}

/** Whether some of `from` answer, and none of those reaches any of `to`. */
function reachNone(from: readonly ObservedMember[], to: readonly ObservedMember[]): boolean {
  const statuses = from.flatMap(({ status }) => status ?? []);
  return (
    statuses.length > 0 &&
    statuses.every(({ peers }) => {
      const isSilent = new Map(peers.map((peer) => [peer.name, isSilentLink(peer)]));
      // The console's reports list only a few links of each member.
      return to.every(({ member, status }) => isSilent.get(member.name) ?? status === null);
    })
  );
}

/** Names the requests in `namespaces` that need the deciding regions. */
export function decidedText(namespaces: readonly Namespace[]): string {
  const strong = namespaces.filter(({ policy }) => policy === "strong");
  const others = namespaces.filter(({ policy }) => policy !== "strong");
  const conditional = "conditional writes (such as INCR, HSET, SADD, SET NX and scripts)";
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
