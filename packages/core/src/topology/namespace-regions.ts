/**
 * Namespaces that are in some of the regions only. A region that such a namespace is not in has none of its data, and is owed
 * none. Without a list a namespace is in all regions, also in those that come later.
 */
import type { NamespaceInfo } from "../model/namespace.ts";
import type { Region, RegionId, Topology } from "../model/topology.ts";
import { isIn, isServedIn, regionNames } from "../ring/regions.ts";
import type { NamespaceWish } from "../ring/topology-problems.ts";
import { printable } from "../ring/topology-text.ts";

/** What is asked for while the cluster runs. */
export interface PlacedWish extends NamespaceWish {
  /** Names of the regions that it is to be in. Missing: all, also those to come. */
  readonly regions?: readonly string[];
}

/** The number of a region that was alone. */
export const FIRST_REGION: RegionId = 1;
/** The region whose shared run this member mints in. A region that was alone goes on with its run when others come. */
export function sharedRunOf({ region = 0 }: Topology): RegionId {
  return region === 0 ? FIRST_REGION : region;
}

/** Members keep sums of their own for each list, so that regions compare only what both have. */
const LISTS_MAX = 16;

/** Ids of the regions with these names, ascending, or why it cannot be. */
export function regionIdsOf(topology: Topology, names: readonly string[]): readonly RegionId[] | string {
  const { regions = [] } = topology;
  const known = regionNames(topology);
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined)
    return `there is no region ${printable(unknown)}; the cluster has ${known.join(", ")}`;
  if (regions.length === 0) return [FIRST_REGION];
  const wanted = regions.filter(({ name }) => names.includes(name));
  const away = wanted.find(({ change }) => change !== undefined);
  if (away !== undefined) return `region ${away.name} does not serve clients now; see: kvorum region list`;
  return wanted.map(({ id }) => id);
}

/** Null: one namespace more may be in these regions alone. */
export function listProblem(
  namespaces: readonly NamespaceInfo[],
  n: number,
  regions: readonly RegionId[],
): string | null {
  const placed = namespaces.filter((info) => info.regions !== undefined && info.regions.length > 0);
  const lists = new Set(placed.map(listOf));
  if (lists.has(listOf({ n, regions })) || lists.size < LISTS_MAX) return null;
  return `there are namespaces with ${LISTS_MAX} different lists of regions, and no more are possible; choose one of these lists`;
}

/** Those with the same have the same replicas everywhere. */
export function listOf({ n, regions }: Pick<NamespaceInfo, "n" | "regions">): string {
  return `${n}:${regions?.join() ?? "all"}`;
}

/** Whether those that had the same list still have. Each list has sums of its own, and those without a list have others. */
export function staysGrouped(before: readonly NamespaceInfo[], now: readonly NamespaceInfo[]): boolean {
  const listsBefore = new Map<string, string>();
  return before.every((info) => {
    const next = now.find(({ id }) => id === info.id);
    if (next === undefined) return true;
    const [list, nextList] = [listOf(info), listOf(next)];
    const others = listsBefore.get(list) ?? nextList;
    listsBefore.set(list, others);
    return others === nextList && (info.regions === undefined) === (next.regions === undefined);
  });
}

/** Namespaces that one region has and the other one has not. */
export function lackingIn(
  namespaces: readonly NamespaceInfo[],
  from: Region,
  to: Region,
): readonly NamespaceInfo[] {
  return namespaces.filter((info) => isIn(info, from.id) && !isServedIn(info, to.id));
}

/** From where a region gets the data of a namespace; null: no other one serves it. */
export function sourceOf(info: NamespaceInfo, to: RegionId, regions: readonly Region[]): RegionId | null {
  const isSource = ({ id, change }: Region): boolean =>
    id !== to && change === undefined && isServedIn(info, id);
  return regions.find(isSource)?.id ?? null;
}

/** With one of them changed. */
export function withInfo(
  namespaces: readonly NamespaceInfo[],
  info: NamespaceInfo,
): readonly NamespaceInfo[] {
  return namespaces.map((each) => (each.id === info.id ? info : each));
}

/** When only these regions are left. One that had all copies of a namespace took it along. */
export function withinRegions(
  namespaces: readonly NamespaceInfo[],
  left: readonly Region[],
): readonly NamespaceInfo[] {
  return namespaces.map((info) => {
    if (info.regions === undefined) return info;
    const regions = info.regions.filter((region) => left.some(({ id }) => id === region));
    const { decision, ...rest } = { ...withSource(info, left), regions };
    return regions.length === 0 || decision === undefined ? rest : { ...rest, decision };
  });
}

/** A region that waits for the data of one that is lost waits for another one, or for none. */
function withSource(info: NamespaceInfo, left: readonly Region[]): NamespaceInfo {
  const { change, ...rest } = info;
  const isLeft = (region: RegionId): boolean => left.some(({ id }) => id === region);
  if (change === undefined) return info;
  if (isLeft(change.region) && (change.kind === "clears" || isLeft(change.other))) return info;
  const other = isLeft(change.region) ? sourceOf(info, change.region, left) : null;
  return other === null ? rest : { ...rest, change: { ...change, other, ready: [] } };
}
