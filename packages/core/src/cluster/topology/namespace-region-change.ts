/**
 * Changes the regions of a namespace while it serves requests, one region at a time.
 *
 * An added region receives the other regions' writes from that epoch on, and copies the older data, as a new
 * region does (`region-change.ts`). It serves the namespace once a majority of each partition's replicas has
 * all the data.
 *
 * A removed region stops serving the namespace, and waits until members of another region have all its data.
 * Then it drops out of the namespace, and each of its members deletes its copy. It cannot be added again
 * until all have done so: deleted keys would come back, since the other regions remove their tombstones.
 *
 * A member is finished when a full scan finds no row, and that scan began after records in flight had become
 * too old to be stored.
 */
import type { MemberId } from "../../model/member.ts";
import type { NamespaceId, NamespaceInfo, NamespaceRegionChange } from "../../model/namespace.ts";
import type { Epoch, RegionId, Topology } from "../../model/topology.ts";
import {
  type Lists,
  fencedIn,
  fromAll,
  listsOfAll,
  regionNames,
  regionOf,
  regionsWith,
} from "../../algorithms/ring/regions.ts";
import { listProblem, regionIdsOf, otherRegionOf, withInfo } from "./namespace-regions.ts";
import { MOVING, isMoving, rejected } from "./region-change.ts";
import { type NextTopology, followedBy } from "./succession.ts";
import { decidingProblem, withAutomaticDecisions } from "./decisions.ts";

/**
 * A region that loses a namespace and gets it back does not serve it for at least this many epochs: one each
 * for `leaving`, `deleting`, the end of the removal, and `syncing`.
 */
export const ABSENT_EPOCHS_MIN = 4;

/**
 * Returns the next topology on the way to holding the namespace in exactly the regions `names`. Null if that
 * is so already, or in progress.
 */
export function withNamespaceRegions(
  topology: Topology,
  namespace: NamespaceId,
  names: readonly string[],
): NextTopology | null {
  const { regions, namespaces } = topology;
  const info = namespaces.find(({ id }) => id === namespace);
  if (info === undefined) return rejected("there is no such namespace");
  const { name, change } = info;
  if (info.regions?.length === 0)
    return rejected(
      `${name} was lost because all the regions that stored it were lost; recreate it with: kvorum namespace create ${name}`,
    );
  const isAsNamed = info.regions !== undefined && isSame(names, regionsWith(topology, info));
  if (isAsNamed && change?.kind !== "leaving") return null;
  const wanted = regionIdsOf(topology, names);
  if (typeof wanted === "string") return rejected(wanted);
  if (change !== undefined) return withRequestDuringChange(topology, info, change, wanted);
  const before = info.regions ?? regions.map(({ id }) => id);
  const problem = listProblem(
    namespaces.filter((each) => each !== info),
    info.n,
    wanted,
  );
  if (problem !== null) return rejected(problem);
  const added = wanted.filter((id) => !before.includes(id));
  const gone = before.filter((id) => !wanted.includes(id));
  const [region = null] = [...added, ...gone];
  if (added.length + gone.length > 1) {
    const first = regions.filter(({ id }) => before.includes(id) !== (id === region));
    const list = first.map((each) => each.name).join();
    return rejected(
      `regions must be added or removed one at a time; first run: kvorum namespace regions ${name} ${list}`,
    );
  }
  const next = { ...info, regions: [...new Set([...before, ...added])].toSorted((a, b) => a - b) };
  if (region === null) return { ok: true, topology: following(topology, next) };
  return withChange(topology, next, region, added.length > 0 ? "syncing" : "leaving");
}

/**
 * Returns the next topology on the way to holding the namespace in all present and future regions. Each
 * request adds one missing region, and the last one drops the list. Null if there is no list, or a region is
 * still copying the data.
 */
export function withAllRegions(topology: Topology, namespace: NamespaceId): NextTopology | null {
  const info = topology.namespaces.find(({ id }) => id === namespace);
  if (info === undefined) return rejected("there is no such namespace");
  const { regions, ...rest } = info;
  if (regions === undefined) return null;
  const stored = regionsWith(topology, info);
  const missing = regionNames(topology).filter((name) => !stored.includes(name));
  if (info.change !== undefined && info.change.kind !== "deleting")
    return withNamespaceRegions(topology, namespace, stored);
  if (missing.length > 0)
    return withNamespaceRegions(topology, namespace, [...stored, ...missing.slice(0, 1)]);
  return { ok: true, topology: following(topology, { ...rest, wasRestricted: true }) };
}

function withChange(
  topology: Topology,
  info: NamespaceInfo,
  region: RegionId,
  kind: "syncing" | "leaving",
): NextTopology {
  const { regions, epoch } = topology;
  const names = regionNames(topology);
  const nameOf = (id: RegionId | null): string => names[regions.findIndex((each) => each.id === id)] ?? "";
  if (regions.find(({ id }) => id === region)?.change !== undefined)
    return rejected(`region ${nameOf(region)} is not currently serving clients; see: kvorum region list`);
  const other = otherRegionOf(info, { kind, region }, regions);
  if (other === null)
    return rejected(`no other full region currently serves ${info.name}; see: kvorum region list`);
  const problem = kind === "leaving" ? decidingProblem(topology, info, region, other) : null;
  if (problem !== null) return rejected(problem);
  if (fromAll(topology).some(isMoving)) return rejected(MOVING);
  const since = epoch + 1;
  const lists = listsOfAll(topology, (seen) => fencedIn(seen.preferenceLists, since));
  const next = { ...info, change: { kind, region, other, since, ready: [] } };
  return { ok: true, topology: following(topology, next, lists) };
}

/** Handles a request while a region is being added or removed. It may only confirm or cancel that. */
function withRequestDuringChange(
  topology: Topology,
  info: NamespaceInfo,
  { kind, region }: NamespaceRegionChange,
  wanted: readonly RegionId[],
): NextTopology | null {
  const { regions: all = [], ...rest } = info;
  const without = all.filter((id) => id !== region);
  const isAll = wanted.join() === all.join();
  const isWithout = wanted.join() === without.join();
  if (kind === "leaving" && isWithout) return null;
  // Canceling a removal needs no copying, because the region has received all writes meanwhile.
  if (kind === "leaving" && isAll) {
    const { change: _, ...kept } = rest;
    return { ok: true, topology: following(topology, { ...kept, regions: all }) };
  }
  // Canceling an addition needs no handover, because the syncing region has acknowledged no client write.
  if (kind === "syncing" && isWithout)
    return { ok: true, topology: following(topology, withCleanupStarted(info, region, topology.epoch + 1)) };
  const there = topology.regions.find(({ id }) => id === region)?.name ?? "";
  const what = { syncing: "copying", leaving: "handing over", deleting: "deleting" }[kind];
  return rejected(
    `${there} is still ${what} the data of ${info.name}; wait for it to finish; see: kvorum namespace list`,
  );
}

/** Removes `region` from the namespace at epoch `since`, and has its members delete their data. */
export function withCleanupStarted(info: NamespaceInfo, region: RegionId, since: Epoch): NamespaceInfo {
  const regions = info.regions?.filter((id) => id !== region) ?? [];
  return { ...info, regions, change: { kind: "deleting", region, other: 0, since, ready: [] } };
}

/** Records that `member` has deleted its data of the namespace. Null if that changes nothing. */
export function withCleanupDone(
  topology: Topology,
  member: MemberId,
  namespace: NamespaceId,
): Topology | null {
  const info = topology.namespaces.find(({ id }) => id === namespace);
  if (info === undefined) return null;
  const { change, ...rest } = info;
  if (change?.kind !== "deleting" || regionOf(topology, member) !== change.region) return null;
  const ready = [...new Set([...change.ready, member])].toSorted((a, b) => a - b);
  const isDone = topology.members.every(
    ({ id, state }) =>
      regionOf(topology, id) !== change.region || state === "lost" || state === "left" || ready.includes(id),
  );
  if (isDone) return following(topology, rest);
  return ready.length === change.ready.length
    ? null
    : following(topology, { ...info, change: { ...change, ready } });
}

function following(topology: Topology, info: NamespaceInfo, lists: Partial<Lists> = {}): Topology {
  const next = followedBy(topology, { ...lists, namespaces: withInfo(topology.namespaces, info) });
  return withAutomaticDecisions(next);
}

function isSame(names: readonly string[], others: readonly string[]): boolean {
  const wanted = new Set(names);
  return wanted.size === others.length && others.every((name) => wanted.has(name));
}
