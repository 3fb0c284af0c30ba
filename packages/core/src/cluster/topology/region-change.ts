/**
 * Adds and removes regions while the cluster serves requests.
 *
 * A new region is announced first, so that members may join it. Once it has enough hosts, it gets preference
 * lists and enters the state `syncing`: from then on it receives the other regions' writes, and copies the
 * older data. It serves clients once a majority of each partition's replicas has all the data.
 *
 * A region in the state `leaving` stops serving clients, and is removed once members of another region have
 * all its data.
 */
import type { Limits } from "../../model/limits.ts";
import type { MemberInfo } from "../../model/member.ts";
import { type NamespaceInfo, POLICIES } from "../../model/namespace.ts";
import type { Region, RegionSpec, Topology } from "../../model/topology.ts";
import { allocate } from "../../algorithms/ring/allocator.ts";
import { candidatesOf } from "../../algorithms/ring/domains.ts";
import {
  type Lists,
  fencedIn,
  fromAll,
  regionNames,
  regionsWith,
  isIn,
  witnessesLast,
} from "../../algorithms/ring/regions.ts";
import { printable } from "../../algorithms/ring/topology-text.ts";
import { decidingProblem, withAutomaticDecisions } from "./decisions.ts";
import { lackingIn, listProblem, withInfo, withinRegions } from "./namespace-regions.ts";
import { type NextTopology, followedBy } from "./succession.ts";

const NAME = /^[A-Za-z0-9._-]{1,64}$/;
export const MOVING = "partitions are still moving; wait for them with: kvorum moves --wait";

/** Announces a region, or starts copying to it once it has enough hosts. Null if there is nothing to do. */
export function withRegion(topology: Topology, spec: RegionSpec, limits: Limits): NextTopology | null {
  const { members, replicas, epoch, regions, preferenceLists, announced } = topology;
  const { name } = spec;
  const existing = regions.find((region) => region.name === name);
  if (existing?.isWitness === false && spec.isWitness)
    return rejected(
      `${name} is a full region, and cannot become a witness; nothing was changed; choose another name`,
    );
  if (existing !== undefined) return null;
  const isAnnounced = announced?.name === name;
  const isWitness = spec.isWitness || (isAnnounced && announced.isWitness);
  const [first] = witnessesLast(regions.filter(({ change }) => change === undefined));
  if (!NAME.test(name))
    return rejected(
      `a region name must be 1 to 64 letters, digits, dots, dashes or underscores, not ${printable(name)}`,
    );
  if (regions.length >= limits.regionsMax)
    return rejected(`the cluster already has ${regions.length} regions, which is the maximum`);
  if ((regions.length + 1) * preferenceLists.length > 2 * limits.partitionsMax)
    return rejected(
      `the cluster has too many partitions (${preferenceLists.length}) to add another region; partitions multiplied by regions cannot exceed ${2 * limits.partitionsMax}`,
    );
  const own = members.filter(({ region, state }) => region === name && state === undefined);
  if (first === undefined || new Set(own.map(({ host }) => host)).size < replicas) {
    if (isAnnounced && announced.isWitness === isWitness) return null;
    const waiting = members.find(({ region }) => region === announced?.name);
    if (!isAnnounced && waiting !== undefined)
      return rejected(`finish adding region ${waiting.region} first; members have already joined it`);
    return { ok: true, topology: followedBy(topology, { announced: { name, isWitness } }) };
  }
  if (fromAll(topology).some(isMoving)) return rejected(MOVING);
  const namespaces = isWitness ? keptOffNewRegion(topology) : topology.namespaces;
  if (typeof namespaces === "string") return rejected(namespaces);
  const { maxFallbacks } = limits;
  const placed = allocate({
    members: candidatesOf(own),
    partitions: preferenceLists.length,
    n: replicas,
    maxFallbacks,
  });
  const created: Region = {
    id: Math.max(...regions.map(({ id }) => id)) + 1,
    name,
    isWitness,
    preferenceLists: fencedIn(placed.lists, epoch + 1),
    change: { kind: "syncing", other: first.id, since: epoch + 1, ready: [] },
  };
  const lists = listsOf(topology, [...regions, created]);
  return { ok: true, topology: followedBy(topology, { ...lists, namespaces, announced: null }) };
}

/**
 * Keeps all but the `strong` namespaces off a new witness, by restricting them to the regions that store them
 * now. Returns an error text if that is not possible.
 */
function keptOffNewRegion({ regions, namespaces }: Topology): readonly NamespaceInfo[] | string {
  // A region that is being added must not enter a list: if its source is lost, it may continue with one that
  // lacks the namespace.
  const changing = regions.find(({ change }) => change !== undefined);
  if (changing !== undefined)
    return `region ${changing.name} is still being added or removed; see: kvorum region list`;
  const all = regions.map(({ id }) => id);
  let restricted = namespaces;
  for (const info of namespaces) {
    if (POLICIES[info.policy].hasSerialReads || info.regions !== undefined) continue;
    const problem = listProblem(restricted, info.n, all);
    if (problem !== null) return problem;
    restricted = withInfo(restricted, { ...info, regions: all });
  }
  return restricted;
}

/** Starts to remove the region `name`. Returns null if there is no such region, or it is leaving already. */
export function withoutRegion(topology: Topology, name: string): NextTopology | null {
  const { regions, epoch, namespaces, announced, members } = topology;
  if (announced?.name === name) {
    const waiting = members.filter(({ region, state }) => region === name && state === undefined);
    if (waiting.length > 0)
      return rejected(`the region is not empty; remove its members first: ${namesOf(waiting)}`);
    return { ok: true, topology: followedBy(topology, { announced: null }) };
  }
  const region = regions.find((each) => each.name === name);
  if (regionNames(topology).join() === name) return rejected(`${name} is the only region`);
  if (region === undefined) return null;
  if (region.change?.kind === "leaving") return null;
  // A syncing region can be dropped immediately, because it has acknowledged no client write.
  if (region.change?.kind === "syncing") return { ok: true, topology: regionGone(topology, region) };
  const filled = namespaces.find(({ change }) => [change?.region, change?.other].includes(region.id));
  if (filled !== undefined)
    return rejected(
      `the data of ${filled.name} is still being transferred between regions; see: kvorum namespace list`,
    );
  const others = regions.filter(
    ({ id, change, isWitness }) => id !== region.id && change === undefined && !isWitness,
  );
  if (others.length === 0) return rejected("no other full region has a complete copy of the data");
  const other = others.find((each) => lackingIn(namespaces, region, each).length === 0);
  if (other === undefined) return rejected(keptText(topology, region, others));
  const [problem] = namespaces.flatMap((info) =>
    isIn(info, region.id) ? (decidingProblem(topology, info, region.id, other.id) ?? []) : [],
  );
  if (problem !== undefined) return rejected(problem);
  if (regions.some(({ change }) => change?.other === region.id))
    return rejected(`another region is still copying its data from ${name}; see: kvorum region list`);
  if (fromAll(topology).some(isMoving)) return rejected(MOVING);
  const preferenceLists = fencedIn(region.preferenceLists, epoch + 1);
  const change = { kind: "leaving", other: other.id, since: epoch + 1, ready: [] } as const;
  const next = regions.map((each) => (each.id === region.id ? { ...each, preferenceLists, change } : each));
  return {
    ok: true,
    topology: withAutomaticDecisions(followedBy(topology, listsOf(topology, next))),
  };
}

/** Removes a region whose data others have, and fences all partitions against earlier epochs. */
export function regionGone(topology: Topology, gone: Region): Topology {
  const { regions, epoch } = topology;
  const left = regions
    .filter(({ id }) => id !== gone.id)
    .map((each) => ({ ...each, preferenceLists: fencedIn(each.preferenceLists, epoch + 1) }));
  const members = topology.members.map((member) =>
    member.region === gone.name && member.state !== "lost" ? { ...member, state: "left" as const } : member,
  );
  const lists = listsOf(topology, left);
  const namespaces = withinRegions(topology.namespaces, left);
  return followedBy(topology, { ...lists, members, namespaces });
}

/** The error, with advice, for a region that cannot leave because no other holds all its namespaces. */
function keptText(topology: Topology, region: Region, others: readonly Region[]): string {
  const lacking = others.map((other) => ({ other, infos: lackingIn(topology.namespaces, region, other) }));
  const [least] = lacking.toSorted((a, b) => a.infos.length - b.infos.length);
  const [info] = least?.infos ?? [];
  if (least === undefined || info === undefined) return "no other region has a complete copy of the data";
  const names = [...regionsWith(topology, info), least.other.name].join();
  const all = least.infos.map(({ name }) => name).join(", ");
  return `${least.other.name} would take over the data of ${region.name}, but does not store these namespaces: ${all}; first run: kvorum namespace regions ${info.name} ${names}`;
}

/** The placement fields for `regions`, seen from the same region as before, or else from the first. */
export function listsOf({ region }: Topology, regions: readonly Region[]): Lists {
  const own = regions.find(({ id }) => id === region) ?? regions[0];
  return { regions, region: own?.id ?? 0, preferenceLists: own?.preferenceLists ?? [] };
}

export function isMoving({ preferenceLists }: Topology): boolean {
  return preferenceLists.some(({ move }) => move !== undefined);
}

function namesOf(members: readonly MemberInfo[]): string {
  return members.map(({ name }) => name).join(", ");
}

export function rejected(text: string): NextTopology {
  return { ok: false, text };
}
