/** What an operator changes of the members, and of how partitions move between them. */
import type { Limits } from "../config/limits.ts";
import type { MemberId, MemberInfo } from "../model/member.ts";
import type { NamespaceId, NamespaceInfo } from "../model/namespace.ts";
import type { Epoch, PreferenceList, Region, Topology } from "../model/topology.ts";
import { hostCount } from "../ring/domains.ts";
import { type Lists, fencedIn, fromAll, listsOfAll, localMembers, seenFrom } from "../ring/regions.ts";
import { topologyProblems } from "../ring/topology-problems.ts";
import { decidedWithout, withDecision } from "./decisions.ts";
import { listsAfterLoss, withoutGuest } from "./lost-replicas.ts";
import { lackingIn } from "./namespace-regions.ts";
import { withPlaces } from "./place-change.ts";
import { decidedAlone, withRegion, withoutRegion } from "./region-change.ts";
import { type MemberWish, type NextTopology, followedBy, withMember } from "./succession.ts";

export type MemberChange =
  /** One member more. `replaces`: it takes the place of one that will never answer again; null: of none. */
  | { readonly kind: "add"; readonly wish: MemberWish; readonly replaces: MemberId | null }
  /** Another share of the data. */
  | { readonly kind: "weigh"; readonly member: MemberId; readonly weight: number }
  /** `leaves`: it hands its partitions over first. `lost`: it will never answer again. */
  | { readonly kind: "remove"; readonly member: MemberId; readonly state: "leaves" | "lost" }
  /** The same for several at once, without those that would have to agree. What only they had is lost. */
  | { readonly kind: "abandon"; readonly members: readonly MemberId[] }
  /** A member that is being removed stays after all. */
  | { readonly kind: "keep"; readonly member: MemberId }
  /** Whether partitions begin to move. */
  | { readonly kind: "pause"; readonly isPaused: boolean }
  /** Into so many partitions, a power of two. No data moves. */
  | { readonly kind: "split"; readonly partitions: number }
  /** The region with this name comes to decide conditional writes. */
  | { readonly kind: "decide"; readonly namespace: NamespaceId; readonly region: string }
  /** The namespace comes to be in the regions with these names alone. */
  | { readonly kind: "place"; readonly namespace: NamespaceId; readonly regions: readonly string[] }
  /** A region of this name comes, or goes. */
  | { readonly kind: "add-region"; readonly region: string }
  | { readonly kind: "remove-region"; readonly region: string };

/** The next epoch; null: the topology is as wanted already. `topology` is a plain value, not a `LiveTopology`. */
export function afterChange(topology: Topology, change: MemberChange, limits: Limits): NextTopology | null {
  if (change.kind === "pause") {
    const { isPaused } = change;
    const isSo = (topology.isPaused ?? false) === isPaused;
    return isSo ? null : { ok: true, topology: followedBy(topology, { isPaused }) };
  }
  if (change.kind === "abandon") return withoutMajority(topology, change.members, limits, topology.epoch + 1);
  if (change.kind === "split") return withPartitions(topology, change.partitions, limits);
  if (change.kind === "decide") return withDecision(topology, change.namespace, change.region);
  if (change.kind === "place") return withPlaces(topology, change.namespace, change.regions);
  if (change.kind === "add-region") return withRegion(topology, change.region, limits);
  if (change.kind === "remove-region") return withoutRegion(topology, change.region);
  if (change.kind === "add") return withAdded(topology, change.wish, change.replaces, limits);
  const member = topology.members.find(({ id }) => id === change.member);
  if (change.kind === "remove")
    return withoutMember(seenFrom(topology, member?.region ?? ""), member, change.state, limits);
  if (member === undefined) return { ok: false, text: "it is no member any more" };
  return change.kind === "keep"
    ? withKept(topology, member)
    : withWeight(topology, member, change.weight, limits);
}

function withAdded(
  topology: Topology,
  wish: MemberWish,
  replaces: MemberId | null,
  limits: Limits,
): NextTopology | null {
  const isKnown = topology.members.some(({ name }) => name === wish.name);
  if (replaces === null || isKnown) return withMember(topology, wish, limits);
  const lost = topology.members.find(({ id }) => id === replaces);
  if (lost?.region !== wish.region)
    return { ok: false, text: `a member is replaced in its own region, ${lost?.region ?? "none"}` };
  // The lost member is marked first, so that the new one may have its addresses.
  const marked = { ...topology, members: replaced(topology.members, { ...lost, state: "lost" }) };
  const added = withMember(marked, wish, limits);
  if (added?.ok !== true) return added;
  // Both in one epoch, so that partitions move once.
  return {
    ok: true,
    topology: afterLoss(seenFrom(added.topology, wish.region), limits, added.topology.epoch),
  };
}

function withoutMember(
  topology: Topology,
  member: MemberInfo | undefined,
  state: "leaves" | "lost",
  limits: Limits,
): NextTopology | null {
  if (member === undefined || member.state === state || member.state === "left") return null;
  if (member.state === "lost") return null;
  const members = replaced(topology.members, { ...member, state });
  if (state === "lost") {
    const marked = { ...topology, members };
    if (hasSurvivor(marked)) return { ok: true, topology: afterLoss(marked, limits, topology.epoch + 1) };
    const text = `${member.name} is the last member of its region; give up both with: kvorum member abandon ${member.name}`;
    return { ok: false, text };
  }
  const hosts = hostCount(localMembers({ ...topology, members }).filter((each) => each.state === undefined));
  if (hosts < topology.replicas) {
    const text = `${hosts} hosts would be left, and keys have ${topology.replicas} replicas on different hosts; add a member first`;
    return { ok: false, text };
  }
  // What it has not copied yet it need not copy.
  const preferenceLists = topology.preferenceLists.map((list) =>
    list.guest?.member === member.id && list.guest.stage === "fills" ? withoutGuest(list) : list,
  );
  return { ok: true, topology: followedBy(topology, { members, preferenceLists }) };
}

/** The topology of this epoch. In `marked`, members of the region that it is seen from have just become lost. */
function afterLoss(marked: Topology, { fallbacksMax }: Limits, epoch: Epoch): Topology {
  const preferenceLists = listsAfterLoss(marked, localMembers(marked), fallbacksMax, epoch);
  return followedBy(marked, { preferenceLists }, epoch);
}

/** Whether the region that the topology is seen from has a member that can hold data. */
function hasSurvivor(topology: Topology): boolean {
  return localMembers(topology).some(({ state }) => state === undefined || state === "leaves");
}

/**
 * A later epoch in which these members are lost. Partitions of which nothing is left begin anew, so that each has a replica
 * that can decide the epochs that follow. Too few hosts are no reason to refuse: no member could be added before this is done.
 */
export function withoutMajority(
  topology: Topology,
  lost: readonly MemberId[],
  limits: Limits,
  epoch: Epoch,
): NextTopology {
  const members = topology.members.map((member) =>
    lost.includes(member.id) ? { ...member, state: "lost" as const } : member,
  );
  const marked = { ...topology, members };
  if (!fromAll(marked).some(hasSurvivor)) return { ok: false, text: "no member with data would be left" };
  const lists = listsOfAll(marked, (seen) =>
    hasSurvivor(seen) ? listsAfterLoss(seen, localMembers(seen), limits.fallbacksMax, epoch) : [],
  );
  const isWhole = fromAll(marked).every(hasSurvivor);
  const changes = isWhole ? lists : withoutRegions(topology, lists, epoch);
  return { ok: true, topology: followedBy(topology, { members, ...changes }, epoch) };
}

/** Regions of which nothing is left are none any more. If their members live, what they send is refused from now on. */
function withoutRegions(
  topology: Topology,
  lists: Lists,
  epoch: Epoch,
): Lists & Pick<Topology, "decidesSince" | "namespaces"> {
  const { regions: before = [], decidesSince = 0 } = topology;
  const left = (lists.regions ?? []).filter(({ preferenceLists }) => preferenceLists.length > 0);
  const fenced = left.map((region) => ({
    ...withoutSource(region, left, topology.namespaces, epoch),
    preferenceLists: fencedIn(region.preferenceLists, epoch),
  }));
  const { id = 0, preferenceLists = [] } = fenced.find((region) => region.id === lists.region) ?? {};
  const isOther = fenced[0]?.id !== before[0]?.id;
  const namespaces = decidedWithout(topology, fenced, epoch);
  const isOne = fenced.length === 1 && (topology.announced ?? "") === "";
  return {
    preferenceLists,
    regions: isOne ? [] : fenced,
    region: isOne ? 0 : id,
    decidesSince: isOther ? epoch : decidesSince,
    namespaces: isOne ? decidedAlone(namespaces) : namespaces,
  };
}

/** A region that waits for one that is lost waits for another, or for none. */
function withoutSource(
  region: Region,
  left: readonly Region[],
  namespaces: readonly NamespaceInfo[],
  epoch: Epoch,
): Region {
  const { change, ...rest } = region;
  if (change === undefined || left.some(({ id }) => id === change.other)) return region;
  const other = left.find(
    (each) =>
      each.id !== region.id &&
      each.change === undefined &&
      (change.kind === "fills" || lackingIn(namespaces, region, each).length === 0),
  );
  return other === undefined
    ? rest
    : { ...rest, change: { ...change, other: other.id, since: epoch, ready: [] } };
}

function withKept(topology: Topology, { state, ...member }: MemberInfo): NextTopology | null {
  if (state === undefined) return null;
  if (state === "leaves") {
    const seen = seenFrom(topology, member.region);
    // What has not been copied from it yet stays where it is.
    const preferenceLists = seen.preferenceLists.map((list) =>
      list.guest?.stage === "fills" && list.replicas[list.guest.position] === member.id
        ? withoutGuest(list)
        : list,
    );
    const members = replaced(topology.members, member);
    return { ok: true, topology: followedBy(seen, { members, preferenceLists }) };
  }
  const text =
    state === "left"
      ? "it has left already; start it anew with --join"
      : "it was given up as lost; it can only join anew, with an empty directory";
  return { ok: false, text };
}

function withWeight(
  topology: Topology,
  member: MemberInfo,
  weight: number,
  limits: Limits,
): NextTopology | null {
  if (member.weight === weight) return null;
  const members = replaced(topology.members, { ...member, weight });
  const { cluster, namespaces, preferenceLists } = topology;
  const lists = {
    cluster,
    members,
    namespaces,
    partitions: preferenceLists.length,
    fallbacksMax: 0,
    replicas: topology.replicas,
  };
  const [problem] = topologyProblems(lists, limits);
  if (problem !== undefined) return { ok: false, text: problem.text };
  return { ok: true, topology: followedBy(topology, { members }) };
}

function isMoving({ guest }: PreferenceList): boolean {
  return guest !== undefined;
}

function withPartitions(topology: Topology, partitions: number, limits: Limits): NextTopology | null {
  const { cluster, members, namespaces, preferenceLists: lists } = topology;
  if (partitions === lists.length) return null;
  const [problem] = topologyProblems(
    { cluster, members, namespaces, partitions, fallbacksMax: 0, replicas: topology.replicas },
    limits,
  );
  if (problem !== undefined) return { ok: false, text: problem.text };
  if (partitions < lists.length)
    return { ok: false, text: `there are ${lists.length} partitions already, and they cannot be merged` };
  if (fromAll(topology).some((seen) => seen.preferenceLists.some(isMoving)))
    return { ok: false, text: "partitions are moving; wait for the end with: kvorum moves --wait" };
  const parts = partitions / lists.length;
  const split = listsOfAll(topology, (seen) =>
    seen.preferenceLists.flatMap((list) => Array.from({ length: parts }, () => list)),
  );
  return { ok: true, topology: followedBy(topology, split) };
}

function replaced(members: readonly MemberInfo[], member: MemberInfo): readonly MemberInfo[] {
  return members.map((each) => (each.id === member.id ? member : each));
}
