/**
 * Determines the largest failure that each namespace survives, and what would improve it
 * (design/operations.md#survival). A namespace survives a failure if all its commands still work afterward,
 * without an operator. The result describes the configuration, whoever is down at the moment.
 */
import { MAJORITY_REGIONS_MIN } from "@kvorum/core/terms";
import { type Placement, hasMajority } from "./deciders.ts";
import { namesText } from "./region-partitions.ts";
import { POLICIES } from "@kvorum/core";

type Cluster = Pick<Placement, "namespaces" | "regions">;
type Namespace = Cluster["namespaces"][number];
type Region = Cluster["regions"][number];

/** In ascending order. With `region-plain`, conditional writes need their deciding region. */
const LEVELS = ["nothing", "member", "zone", "region-plain", "region"] as const;
type Survives = (typeof LEVELS)[number];

export const SURVIVES_TEXTS: Readonly<Record<Survives, string>> = {
  nothing: "nothing",
  member: "a member",
  zone: "a zone",
  "region-plain": "a region (plain requests)",
  region: "a region",
};

/** A reason why a namespace does not survive more. */
interface Limit {
  /** `warning` if the cluster could do better as it is, or has lost redundancy. Otherwise `note`. */
  readonly level: "warning" | "note";
  /** The predicate of a sentence whose subject is the namespace. */
  readonly cause: string;
  /** Sentences. They end with a command if there is something to do. */
  readonly remedy: string;
  /** The region in which the remedy stores the namespace too, if any. */
  readonly addedRegion?: string;
}

export interface Survival {
  readonly survives: Survives;
  readonly limits: readonly Limit[];
}

export const POLICY_CHOICE =
  "Change the policy, permanently, to 'merge' (local speed; locks hold within a region, and a destroyed region loses its latest writes) or 'strong' (requests cross regions; with three regions, locks hold everywhere and no write is lost)";

/** `hasConditionalWrites` says that clients are known to make conditional writes in the namespace. */
export function survivalOf(
  namespace: Namespace,
  { regions }: Pick<Cluster, "regions">,
  hasConditionalWrites = false,
): Survival {
  const { name, policy, n, decides, change } = namespace;
  if (namespace.regions?.length === 0) {
    const remedy = `To create it again, empty, run: kvorum namespace create ${name} --policy ${policy}`;
    return {
      survives: "nothing",
      limits: [{ level: "warning", cause: "was lost with the regions that stored it", remedy }],
    };
  }
  const serving = regions.filter(({ state }) => state === "serving");
  const stored = serving.filter(
    (region) => isStoredIn(namespace, region.name) && region.name !== change?.region,
  );
  const needed = stored.filter((region) =>
    decides.length === 0 ? stored.length === 1 : !hasMajority(decides, (other) => other !== region.name),
  );
  // A change that is in progress is reported elsewhere, and may be the remedy itself.
  const isChanging = namespace.before.length > 0 || (change !== null && change.state !== "deleting");
  const limits = [
    serving.length < 2 || isChanging
      ? null
      : regionLimit(namespace, serving, namesOf(stored), namesOf(needed), hasConditionalWrites),
    replicaLimit(namespace, stored),
  ];
  const acrossRegions =
    needed.length === 0 ? "region" : hasSingleRegionPolicy(namespace) ? "region-plain" : null;
  return {
    survives:
      (stored.length > 1 ? acrossRegions : null) ?? toleratedIn(needed.length > 0 ? needed : stored, n),
    limits: limits.filter((limit) => limit !== null),
  };
}

/**
 * Describes the limits of one level. Namespaces with the same limit share a text, which has the commands for
 * the first. `conditional` names those in which clients are known to make conditional writes.
 */
export function survivalTexts(
  cluster: Cluster,
  level: Limit["level"],
  conditional: readonly string[] = [],
): string[] {
  const groups = new Map<string, { text: string; remedy: string; others: Namespace[] }>();
  for (const namespace of cluster.namespaces)
    for (const { cause, remedy } of survivalOf(
      namespace,
      cluster,
      conditional.includes(namespace.name),
    ).limits.filter((each) => each.level === level)) {
      const key = `${namespace.policy} ${namespace.regions?.join()} ${cause}`;
      const group = groups.get(key);
      if (group === undefined)
        groups.set(key, { text: `namespace ${namespace.name} ${cause}`, remedy, others: [] });
      else group.others.push(namespace);
    }
  return [...groups.values()].map(
    ({ text, remedy, others }) =>
      `${text}. ${others.length === 0 ? "" : `The same applies to ${namesText(others)}. `}${remedy}`,
  );
}

/** Whether one region executes all the namespace's conditional writes, however many regions store it. */
export function hasSingleRegionPolicy({ policy }: Namespace): boolean {
  return POLICIES[policy].hasPlainWrites;
}

/** The commands that give a namespace the `merge` policy, after reducing `stored` to one region. */
export function policyCommands({ name, decides, regions }: Namespace, stored: readonly string[]): string[] {
  const ordered = stored.toSorted((a, b) => Number(decides.includes(b)) - Number(decides.includes(a)));
  // Regions are added and removed one at a time.
  const lists = ordered.map((_, at) => ordered.slice(0, at + 1).join());
  const place = (list: string): string => `kvorum namespace regions ${name} ${list}`;
  return [
    ...lists.slice(0, -1).toReversed().map(place),
    `kvorum namespace set ${name} --policy merge`,
    ...(regions === null && lists.length > 1 ? ["all"] : lists.slice(1)).map(place),
  ];
}

export const POLICY_CHANGE_COST =
  "Only one region stores and serves the namespace during the change, so move its clients there first. After removing a region, wait a few minutes for it to delete its copy";

function isStoredIn({ regions }: Namespace, region: string): boolean {
  return regions?.includes(region) ?? true;
}

function namesOf(regions: readonly Region[]): string[] {
  return regions.map(({ name }) => name);
}

/** The largest failure that keys with `n` replicas survive in every one of `regions`. */
function toleratedIn(regions: readonly Region[], n: number): Survives {
  const levels: Survives[] = regions.map(({ tolerates }) => tolerates.slice(0, n).at(-1) ?? "nothing");
  return LEVELS.find((level) => levels.includes(level)) ?? "nothing";
}

function replicaLimit({ policy, n }: Namespace, stored: readonly Region[]): Limit | null {
  const most = stored[0]?.hostsNeeded ?? n;
  const actual = toleratedIn(stored, n);
  const possible = toleratedIn(stored, most);
  if (LEVELS.indexOf(actual) >= LEVELS.indexOf(possible)) return null;
  return {
    level: "warning",
    cause: `has a replication factor of ${n}, so some keys lose their quorum if a ${actual === "nothing" ? "member" : "zone"} fails`,
    remedy: `The factor cannot be changed, but you can export the keys and import them into a new namespace: kvorum namespace create NAME --policy ${policy} --n ${most}`,
  };
}

/** `needed` has those of the `stored` regions that the namespace cannot do without. */
function regionLimit(
  namespace: Namespace,
  serving: readonly Region[],
  stored: readonly string[],
  needed: readonly string[],
  hasConditionalWrites: boolean,
): Limit | null {
  const { name, policy, decides } = namespace;
  const hasLostRegion = decides.includes(null);
  if (needed.length === 0 && !hasLostRegion) return null;
  const failure = `does not survive the loss of ${needed.join(" or ")}`;
  if (hasSingleRegionPolicy(namespace) && stored.length > 1) {
    const need = `needs ${needed.join(" and ")} for conditional writes, such as INCR, HSET and SET NX`;
    return hasConditionalWrites
      ? {
          level: "warning",
          cause: `${need}, and clients have made some in the last hour. They fail wherever that region cannot be reached`,
          remedy: `${POLICY_CHOICE}. ${POLICY_CHANGE_COST}. Run, one at a time: ${policyCommands(namespace, stored).join("; ")}`,
        }
      : { level: "note", cause: need, remedy: "Reads, SET and DEL need only the client's region." };
  }
  if (hasLostRegion || stored.length >= MAJORITY_REGIONS_MIN) {
    const reason = hasLostRegion
      ? "still counts a lost region in its majority"
      : "does not use a majority of its regions";
    return {
      level: "warning",
      cause: needed.length === 0 ? reason : `${failure}, because it ${reason}`,
      remedy: `To follow the current regions, run: kvorum namespace deciders ${name} auto`,
    };
  }
  const cause = `${failure}, because ${stored.length === 1 ? "no other region stores it" : "the 'strong' policy needs three regions for that"}`;
  // A witness is too small for anything but the votes of strong namespaces.
  const [spare] = serving
    .filter(
      (region) => !stored.includes(region.name) && (POLICIES[policy].hasSerialReads || !region.isWitness),
    )
    .toSorted((a, b) => Number(a.isWitness) - Number(b.isWitness));
  if (spare === undefined)
    return stored.length === 1
      ? { level: "warning", cause, remedy: "Add a region that can store it: kvorum region add NAME" }
      : { level: "note", cause, remedy: "Add a third region or a witness: kvorum region add NAME" };
  const commands = [
    ...(hasSingleRegionPolicy(namespace) && hasConditionalWrites ? policyCommands(namespace, stored) : []),
    `kvorum namespace regions ${name} ${[...stored, spare.name].join()}`,
  ];
  const choice = commands.length > 1 ? `${POLICY_CHOICE}. ` : "";
  return {
    level: "warning",
    cause,
    remedy: `If its data must stay in ${stored.join(" and ")}, no action is needed. Otherwise, store it in ${spare.name} too. ${choice}Run: ${commands.join("; ")}`,
    addedRegion: spare.name,
  };
}
