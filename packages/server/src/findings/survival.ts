/**
 * Determines the largest failure that each namespace survives, and what would improve it. A namespace
 * survives a failure if all its commands still work afterward, without an operator. The result describes the
 * configuration, whoever is down at the moment.
 *
 * A shortfall is a warning and never an error, because it may be intended, as with data residency.
 */
import { MAJORITY_REGIONS_MIN } from "@kvorum/core/for-clients";
import { type Placement, hasMajority } from "./deciders.ts";
import { namesText } from "./region-partitions.ts";
import { POLICIES, decidesByMajority } from "@kvorum/core";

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

export function survivalOf(namespace: Namespace, { regions }: Pick<Cluster, "regions">): Survival {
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
      : regionLimit(namespace, serving, namesOf(stored), namesOf(needed)),
    replicaLimit(namespace, stored),
  ];
  const acrossRegions =
    needed.length === 0 ? "region" : POLICIES[policy].hasPlainWrites ? "region-plain" : null;
  return {
    survives:
      (stored.length > 1 ? acrossRegions : null) ?? toleratedIn(needed.length > 0 ? needed : stored, n),
    limits: limits.filter((limit) => limit !== null),
  };
}

/**
 * Describes the limits of one level. Namespaces with the same limit share a text, which has the commands for
 * the first.
 */
export function survivalTexts(cluster: Cluster, level: Limit["level"]): string[] {
  const groups = new Map<string, { text: string; remedy: string; others: Namespace[] }>();
  for (const namespace of cluster.namespaces)
    for (const { cause, remedy } of survivalOf(namespace, cluster).limits.filter(
      (each) => each.level === level,
    )) {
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
): Limit | null {
  const { name, policy, decides } = namespace;
  const { hasPlainWrites, hasSerialReads } = POLICIES[policy];
  const hasLostRegion = decides.includes(null);
  if (needed.length === 0 && !hasLostRegion) return null;
  const failure =
    hasPlainWrites && stored.length > 1
      ? `needs ${needed.join(" and ")} for conditional writes, such as INCR, HSET and SET NX`
      : `does not survive the loss of ${needed.join(" or ")}`;
  if (stored.length > 1 && !decidesByMajority(namespace))
    return {
      level: "note",
      cause: `${failure}, until the upgrade from 1.0.0-rc.3 is complete`,
      remedy: "Upgrade and start all members.",
    };
  const release = `run: kvorum namespace deciders ${name} auto`;
  if (hasLostRegion) {
    const reason = "still counts a lost region in its majority";
    const cause = needed.length === 0 ? reason : `${failure}, because it ${reason}`;
    return { level: "warning", cause, remedy: `To follow the current regions, ${release}` };
  }
  if (stored.length >= MAJORITY_REGIONS_MIN)
    return {
      level: "warning",
      cause: `${failure}, because an operator or an upgrade has pinned it to that region`,
      remedy: `With a majority of its regions, it would survive the loss of any one. In return, ${hasPlainWrites ? "conditional writes" : "all requests"} would take round trips between regions, even in ${needed.join(" and ")}. To accept that, ${release}`,
    };
  const cause = `${failure}, because ${stored.length === 1 ? "no other region stores it" : "a majority needs three regions that store it"}`;
  // A witness serves no clients, so a copy there helps only as a vote.
  const canUseWitness = hasSerialReads || (hasPlainWrites && stored.length > 1);
  const [spare] = serving
    .filter((region) => !stored.includes(region.name) && (canUseWitness || !region.isWitness))
    .toSorted((a, b) => Number(a.isWitness) - Number(b.isWitness));
  if (spare === undefined)
    return stored.length === 1
      ? { level: "warning", cause, remedy: "Add a region that can store it: kvorum region add NAME" }
      : { level: "note", cause, remedy: "Add a third region or a witness: kvorum region add NAME" };
  const command = `kvorum namespace regions ${name} ${[...stored, spare.name].join()}`;
  // Such a namespace stays off a witness by default, because one machine may be too small for it.
  if (spare.isWitness && hasPlainWrites)
    return {
      level: "note",
      cause,
      remedy: `The witness can be the third, if it has room for the data. Conditional writes then take round trips between regions, even in ${needed.join(" and ")}. To store it there too, run: ${command}`,
    };
  return {
    level: "warning",
    cause,
    remedy: `If its data must stay in ${stored.join(" and ")}, no action is needed. Otherwise, store it in ${spare.name} too. Run: ${command}`,
    addedRegion: spare.name,
  };
}
