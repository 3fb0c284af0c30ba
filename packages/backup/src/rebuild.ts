/**
 * Gives the namespaces of a restore's target their archived policies, regions, deciding regions and database
 * numbers (design/backup.md#restoring). Each step follows from the current topology alone, so an interrupted
 * restore continues where it stopped.
 */
import {
  type ConflictPolicy,
  MAJORITY_REGIONS_MIN,
  type NamespaceInfo,
  POLICIES,
  type RegionalNamespaceSpec,
  type Task,
  TaskError,
  type Topology,
  type TopologyRequest,
  automaticDeciders,
  decidesByMajority,
  firstDecision,
  isIn,
  regionNames,
  regionsServing,
  regionsWith,
  replacementOfLoneWitness,
} from "@kvorum/core/for-backup";
import { settingsOf, type ArchivedSettings } from "./history.ts";
import type { Omissions } from "./omissions.ts";
import type { ArchivedNamespace } from "./namespaces.ts";
import type { TargetNamespace } from "./target-reader.ts";

export type NamespaceChange = Extract<TopologyRequest, { kind: "place" | "decide" | "policy" | "set" }>;

/** The administration of the target cluster. Every task throws `TaskError`. */
export interface TargetAdmin {
  topology(): Task<Topology>;
  create(spec: RegionalNamespaceSpec): Task;
  change(name: string, change: NamespaceChange): Task;
  /** Waits briefly, because the regions of this namespace are changing. */
  pause(name: string): Task;
}

export interface RebuildDeps {
  readonly admin: TargetAdmin;
  /** The region through which keys are written if it serves their namespace. */
  readonly region: string;
  readonly sources: readonly ArchivedNamespace[];
  /**
   * How to treat an existing namespace with another policy or other regions. Only a restore of everything may
   * `change` it, because any other restore runs next to live data.
   */
  readonly existing: "change" | "refuse" | "keep";
  readonly omissions: Omissions;
}

interface Goal {
  readonly policy: ConflictPolicy;
  /** Null for all regions. */
  readonly regions: readonly string[] | null;
}

/** Far more changes than a namespace in the largest cluster needs. */
const STEPS_MAX = 100;

export class Rebuild {
  readonly #deps: RebuildDeps;
  /** Differences from the archive that follow from the chosen target, and leave the restore complete. */
  readonly notes: string[] = [];

  constructor(deps: RebuildDeps) {
    this.#deps = deps;
  }

  /** Throws `TaskError` with `SETTINGS` if a namespace cannot get its policy or its regions. */
  *check(into: string | null): Task {
    const topology = yield* this.#deps.admin.topology();
    for (const source of this.#deps.sources) this.#goalOf(topology, source, into ?? source.name);
  }

  *prepare(source: ArchivedNamespace, name: string): Task<TargetNamespace> {
    const { admin, existing } = this.#deps;
    let topology = yield* admin.topology();
    const goal = this.#goalOf(topology, source, name);
    const mayChange = existing === "change" || named(topology, name) === undefined;
    for (let steps = 0; steps < STEPS_MAX; topology = yield* admin.topology()) {
      const info = named(topology, name);
      if (info !== undefined && mayChange && mustWait(topology, info, goal)) {
        yield* admin.pause(name);
        continue;
      }
      steps++;
      if (info === undefined) {
        yield* admin.create(specOf(topology, source, name, goal));
        continue;
      }
      const placing = mayChange
        ? (placementStep(topology, info, goal) ?? decidersStep(topology, info, source))
        : null;
      const step = placing ?? this.#settingsStep(topology, info, source);
      if (step === null) {
        this.#report(topology, info, source, mayChange);
        return targetOf(topology, info, this.#deps.region);
      }
      yield* admin.change(topology.namespaces.find(({ id }) => id === step.namespace)?.name ?? name, step);
    }
    throw new TaskError(
      "CONFLICT",
      `another command keeps changing the settings of namespace ${name}; no key was written; let it finish, and run the restore again`,
    );
  }

  #goalOf(topology: Topology, source: ArchivedNamespace, name: string): Goal {
    const { existing } = this.#deps;
    const info = named(topology, name);
    const current = info === undefined ? null : settingsOf(topology, info);
    if (current !== null && existing === "keep") return current;
    const available = regionNames(topology);
    const listed = source.placement?.regions?.filter((region) => available.includes(region)) ?? [];
    const mayChange = current === null || existing === "change";
    const chosen = current?.regions ?? null;
    if (source.isBound && available.length > 1 && chosen === null && (listed.length === 0 || !mayChange)) {
      const command =
        current === null ? `create ${name} --policy ${source.policy} --regions` : `regions ${name}`;
      throw mismatch(
        `namespace ${source.name} was restricted to ${source.placement?.regions?.join(" and ") || "some regions"}, but this cluster would store it in ${available.join(" and ")}`,
        `choose its regions with: kvorum namespace ${command} ${listed.join() || "NAMES"}`,
      );
    }
    // The target's restriction is lifted only if that brings the data to no new region.
    const wasEverywhere =
      !source.isBound && available.every((region) => source.placement?.clusterRegions.includes(region));
    const regions = listed.length > 0 ? listed : wasEverywhere ? null : chosen;
    return { policy: policyFor(source, current?.policy ?? source.policy, mayChange), regions };
  }

  /** A copy under another name gets no database number, because clients mean the original by it. */
  #settingsStep(topology: Topology, info: NamespaceInfo, source: ArchivedNamespace): NamespaceChange | null {
    const { existing, sources } = this.#deps;
    const wanted = info.name === source.name ? source.database : 0;
    const hasOwn = info.multiKey !== undefined || (info.database ?? wanted) !== wanted;
    if (hasOwn && existing !== "change") return null;
    const holder = topology.namespaces.find((each) => each !== info && each.database === wanted);
    if (holder !== undefined && existing === "change" && sources.some(({ name }) => name === holder.name))
      return { kind: "set", namespace: holder.id, settings: { database: 0 } };
    const database = holder === undefined ? wanted : 0;
    if ((info.database ?? 0) === database && (info.multiKey === "batch") === source.allowsBatches)
      return null;
    return {
      kind: "set",
      namespace: info.id,
      settings: { database, multiKey: source.allowsBatches ? "batch" : "refuse" },
    };
  }

  /** Reports the archived settings that the namespace has not received. */
  #report(topology: Topology, info: NamespaceInfo, source: ArchivedNamespace, wasChanged: boolean): void {
    const { omissions } = this.#deps;
    const { name, database, placement, n, policy } = source;
    if (info.name !== name) return;
    // A client's SELECT before the restore may have created a namespace with this number.
    const holder = topology.namespaces.find((each) => each !== info && each.database === database);
    if (holder !== undefined && info.database === undefined)
      omissions.addWarning(
        `clients that use database ${database} will not see the restored keys, because that number now belongs to namespace ${holder.name} instead of ${name}. Reassign the number, then reconnect the clients: kvorum namespace set ${holder.name} --database none && kvorum namespace set ${name} --database ${database}`,
      );
    if (info.n !== n) this.notes.push(`namespace ${name} has replication factor ${info.n} instead of ${n}`);
    if (info.policy !== policy)
      this.notes.push(`namespace ${name} has the '${info.policy}' policy instead of '${policy}'`);
    if (placement === undefined) return;
    const stored = regionsWith(topology, info);
    const archived = placement.regions ?? placement.clusterRegions;
    const { deciders } = settingsOf(topology, info);
    const hasSameRegions = isSameSet(stored, archived);
    if (!hasSameRegions && (placement.regions ?? info.regions) !== undefined)
      this.notes.push(
        `namespace ${name} is stored in ${stored.join(", ")} instead of ${archived.join(", ") || "its lost regions"}`,
      );
    if (
      placement.isAutomatic ||
      placement.deciders.length === 0 ||
      deciders.length === 0 ||
      deciders.join() === placement.deciders.join()
    )
      return;
    const text = `the deciding regions of namespace ${name} are ${deciders.join(", ")} instead of ${placement.deciders.join(", ")}; choose them with: kvorum namespace deciders ${name} NAMES`;
    if (hasSameRegions && wasChanged) omissions.addWarning(text);
    else this.notes.push(text);
  }
}

/** The namespaces that a restore can fill, if it prefers to write in `region`. */
export function targetNamespaces(topology: Topology, region: string): TargetNamespace[] {
  return topology.namespaces.filter(isStored).map((info) => targetOf(topology, info, region));
}

function targetOf(topology: Topology, info: NamespaceInfo, preferred: string): TargetNamespace {
  const { id, name, policy } = info;
  return { id, name, policy, region: servingRegion(topology, info, preferred) };
}

/** A region that accepts requests for the namespace: `preferred` if it does, or if none does. */
export function servingRegion(topology: Topology, info: NamespaceInfo, preferred: string): string {
  const serving = regionsWith(topology, info, true).filter(
    (region) => topology.regions.find(({ name }) => name === region)?.change === undefined,
  );
  return serving.includes(preferred) ? preferred : (serving[0] ?? preferred);
}

/** A namespace that was lost with its regions counts as absent, because creating it again replaces it. */
function isStored({ regions }: NamespaceInfo): boolean {
  return regions?.length !== 0;
}

function named({ namespaces }: Topology, name: string): NamespaceInfo | undefined {
  return namespaces.find((info) => info.name === name && isStored(info));
}

function specOf(
  topology: Topology,
  source: ArchivedNamespace,
  name: string,
  { policy, regions }: Goal,
): RegionalNamespaceSpec {
  // A cluster has only the replication factors that it was formed with.
  const { n } =
    topology.namespaces.find((each) => each.n === source.n) ?? named(topology, "default") ?? source;
  return { name, policy, n, ...(regions === null ? {} : { regions }) };
}

function policyFor(
  { name, policy, latestPolicy }: ArchivedNamespace,
  current: ConflictPolicy,
  mayChange: boolean,
): ConflictPolicy {
  if (current === policy || current === latestPolicy) return current;
  const isPossible = POLICIES[current].hasPlainWrites && !POLICIES[policy].hasPlainWrites;
  if (isPossible && mayChange) return policy;
  const advice = isPossible
    ? `change the policy with: kvorum namespace set ${name} --policy ${policy}`
    : `create the cluster with that policy, or restore into a new namespace with --namespace ${name} --into OTHER`;
  throw mismatch(
    `namespace ${name} has the '${policy}' policy in the archive but the '${current}' policy in this cluster`,
    `${advice}; or accept the difference with --keep-target-settings`,
  );
}

function mismatch(text: string, advice: string): TaskError {
  return new TaskError("SETTINGS", `${text}; nothing was written; ${advice}`);
}

/** Whether a change in progress has to end first. Deleting a region's copy delays only changes of regions. */
function mustWait(topology: Topology, info: NamespaceInfo, goal: Goal): boolean {
  if (info.decision.from !== undefined) return true;
  if (info.change?.kind === "deleting") return placementStep(topology, info, goal)?.kind === "place";
  return info.change !== undefined;
}

/** Regions change one at a time, and a policy can change only while the namespace is in one region. */
function placementStep(topology: Topology, info: NamespaceInfo, goal: Goal): NamespaceChange | null {
  const { id: namespace } = info;
  const { deciders, isAutomatic } = settingsOf(topology, info);
  const stored = regionsWith(topology, info);
  const changesPolicy = info.policy !== goal.policy;
  if (changesPolicy && stored.length === 1) return { kind: "policy", namespace, policy: goal.policy };
  const wanted = changesPolicy ? deciders.slice(0, 1) : goal.regions;
  if (wanted === null) return info.regions === undefined ? null : { kind: "place", namespace, regions: null };
  const missing = wanted.find((region) => !stored.includes(region));
  if (missing !== undefined) return { kind: "place", namespace, regions: [...stored, missing] };
  const surplus = stored.find((region) => !wanted.includes(region));
  if (surplus === undefined && info.regions !== undefined) return null;
  if (surplus !== undefined && deciders.includes(surplus) && !isAutomatic) {
    const heirs = regionsServing(topology, info).flatMap(({ name }) => (wanted.includes(name) ? name : []));
    return {
      kind: "decide",
      namespace,
      regions: decidesByMajority(info) ? null : heirs.slice(0, 1),
    };
  }
  return { kind: "place", namespace, regions: stored.filter((region) => region !== surplus) };
}

/** Whether an archived list of deciding regions is possible with this cluster's regions and witnesses. */
function mayDecide(
  topology: Topology,
  info: NamespaceInfo,
  { deciders, isAutomatic }: Pick<ArchivedSettings, "deciders" | "isAutomatic">,
): boolean {
  const stored = topology.regions.filter(({ id }) => isIn(info, id));
  const ids = deciders.flatMap((decider) => stored.find(({ name }) => name === decider)?.id ?? []);
  if (ids.length < deciders.length) return false;
  if (isAutomatic)
    return automaticDeciders(topology, { ...info, decision: firstDecision(ids) }).join() === ids.join();
  return (
    ids.length >= MAJORITY_REGIONS_MIN ||
    (ids.length === 1 && replacementOfLoneWitness(topology, info, ids) === null)
  );
}

/** An automatic list keeps its order, so the archived order is pinned first, and then released. */
function decidersStep(
  topology: Topology,
  info: NamespaceInfo,
  { name, placement, policy }: ArchivedNamespace,
): NamespaceChange | null {
  const current = settingsOf(topology, info);
  if (
    placement === undefined ||
    current.deciders.length === 0 ||
    info.policy !== policy ||
    info.name !== name
  )
    return null;
  const { deciders, isAutomatic } = placement;
  const fits = mayDecide(topology, info, placement);
  if (fits && (current.deciders.join() !== deciders.join() || (current.isAutomatic && !isAutomatic)))
    return { kind: "decide", namespace: info.id, regions: deciders };
  return isAutomatic && info.isPinned === true ? { kind: "decide", namespace: info.id, regions: null } : null;
}

function isSameSet(one: readonly string[], other: readonly string[]): boolean {
  return one.length === other.length && one.every((name) => other.includes(name));
}
