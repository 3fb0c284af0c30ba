import type { MemberId } from "./member.ts";

export type NamespaceId = number;

/**
 * Internal namespace for values that members agree on, such as the users and the positions of feeds. It is
 * not in the namespace list, so clients cannot find it. Its keys use all replicas of their partition, and a
 * majority of these decides each write.
 */
export const SYSTEM_NAMESPACE: NamespaceId = 0xffff;

/** Prefix of the system namespace keys that hold client scripts. */
export const SCRIPTS_PREFIX = "scripts ";

/** Prefix of the system namespace keys that members use to warm up at startup. */
export const WARM_UP_PREFIX = "warm-up ";

/** The key of the system namespace that holds the users. */
export const USERS_KEY = "users";

/** How a namespace treats concurrent writes. `POLICIES` describes the four choices. */
export type ConflictPolicy = (typeof CONFLICT_POLICIES)[number];

export const CONFLICT_POLICIES = ["siblings", "lww", "strong", "merge"] as const;

export interface PolicyTraits {
  /**
   * Whether `SET` and `DEL` bypass Paxos. Only such a policy can be changed, and only to one without plain
   * writes (design/versions.md#changing-a-policy).
   */
  readonly hasPlainWrites: boolean;
  /**
   * What becomes of concurrent versions: all are `kept` as siblings, all but the last are `dropped` into the
   * conflict ledger, they are `joined` field by field (`algorithms/merge/join.ts`), or they are `prevented`.
   */
  readonly conflicts: "kept" | "dropped" | "joined" | "prevented";
  /**
   * Which regions decide conditional writes (design/regions.md#deciding-regions). A `majority` is one region
   * while there are fewer than three.
   */
  readonly decidedBy: "majority" | "each";
  /** Whether reads are serial (linearizable) by default. */
  readonly hasSerialReads: boolean;
}

// prettier-ignore
export const POLICIES: Readonly<Record<ConflictPolicy, PolicyTraits>> = {
  siblings: { hasPlainWrites: true,  conflicts: "kept",      decidedBy: "majority", hasSerialReads: false },
  lww:      { hasPlainWrites: true,  conflicts: "dropped",   decidedBy: "majority", hasSerialReads: false },
  strong:   { hasPlainWrites: false, conflicts: "prevented", decidedBy: "majority", hasSerialReads: true },
  merge:    { hasPlainWrites: false, conflicts: "joined",    decidedBy: "each",     hasSerialReads: false },
};

/**
 * Whether a majority of regions may decide a namespace, and keeps deciding during a takeover. A namespace
 * with plain writes needs global keys for that. Without them, it is stored in one region, or an upgrade from
 * 1.0.0-rc.3 is in progress, and that release lets only a single region decide.
 */
export function decidesByMajority({
  policy,
  hasGlobalKeys,
}: Pick<NamespaceInfo, "policy" | "hasGlobalKeys">): boolean {
  return POLICIES[policy].hasSerialReads || hasGlobalKeys === true;
}

/** Replaces a lost region among the deciding regions, so that a majority needs as many as before. */
export const LOST_REGION = 0;

/** The regions that decide a namespace's conditional writes, by ID. Times are given as epochs. */
export interface DecidingRegions {
  /**
   * One region, or three or more of which a majority decides (design/regions.md#majority-of-regions).
   * Proposers are preferred in this order. Empty under `merge`, where each region decides for itself, and for
   * a namespace that was lost with its regions.
   */
  readonly regions: readonly number[];
  /** The epoch since which `regions` decide, or have been taking over. */
  readonly since: number;
  /** The epoch in which the current actor of conditional dots began (`cas-actor.ts`); 0 for the first. */
  readonly actorEpoch: number;
  /**
   * Set during a takeover: the regions that decided before or, if those are lost, all that may have their
   * writes. Quorums of both lists decide meanwhile if `decidesByMajority`; otherwise no region does.
   */
  readonly from?: readonly number[];
  /** During a takeover: regions that have lost most replicas of a partition, and perhaps their votes. */
  readonly damaged?: readonly number[];
  /** During a takeover: the members of `regions` that have all writes chosen in `from`, sorted by ID. */
  readonly ready?: readonly MemberId[];
}

/**
 * The addition of one region to a namespace, or its removal. During the change, that region does not serve
 * the namespace.
 *
 * - `syncing`: the region receives new writes, and its members copy the older data from region `other`.
 * - `leaving`: the members of region `other` copy the region's data.
 * - `deleting`: the region is no longer one of the namespace's regions, and its members delete their data.
 */
export interface NamespaceRegionChange {
  readonly kind: "syncing" | "leaving" | "deleting";
  readonly region: number;
  /** The region that supplies the data (`syncing`) or receives it (`leaving`); 0 for `deleting`. */
  readonly other: number;
  /** The epoch in which the change began. The source region refuses requests routed before it. */
  readonly since: number;
  /** Members that have finished copying the data (for `deleting`: deleting it), sorted by ID. */
  readonly ready: readonly MemberId[];
}

export interface NamespaceInfo {
  /** The namespace's ID: u16, at least 1, issued by the agreed topology. */
  readonly id: NamespaceId;
  /** The namespace's name: 1 to 64 characters of `[A-Za-z0-9._-]`. */
  readonly name: string;
  readonly policy: ConflictPolicy;
  /** Set if the policy has been changed. A key is read by the former policy until it is written again. */
  readonly formerPolicy?: ConflictPolicy | undefined;
  /** How many replicas a key of this namespace has: the first `n` of its partition's preference list. */
  readonly n: number;
  /**
   * Set if transactions, RENAME and COPY may name several keys, and then run as a batch of steps that are
   * each atomic for one key. If absent, they are rejected.
   */
  readonly multiKey?: "batch" | undefined;
  /** The number by which `SELECT` chooses the namespace: 1 to `DATABASE_MAX`, unique in the cluster. */
  readonly database?: number | undefined;
  /** The regions that decide conditional writes. */
  readonly decision: DecidingRegions;
  /** Set if the deciding regions stay as they are, because an operator or an older release chose them. */
  readonly isPinned?: true | undefined;
  /** Set while several regions store a namespace with plain writes (`cluster/topology/global-keys.ts`). */
  readonly hasGlobalKeys?: true | undefined;
  /** Set if the namespace has returned to all regions, because a backup may have missed its absence. */
  readonly wasRestricted?: true | undefined;
  /**
   * IDs of the regions that hold the namespace, ascending. Absent means all regions, including future ones.
   * Empty means that its regions were lost, and its data with them.
   */
  readonly regions?: readonly number[] | undefined;
  /** The addition or removal of a region in progress. If absent, all the namespace's regions serve it. */
  readonly change?: NamespaceRegionChange | undefined;
}

export const DATABASE_MAX = 0xffff;

/** Databases up to this number are created when first selected (design/requests.md#databases). */
export const AUTOMATIC_DATABASE_MAX = 15;

export const MULTI_KEY_MODES = ["refuse", "batch"] as const;

/** New values for the settings of a namespace that can change at run time. An absent one stays as it is. */
export interface NamespaceSettings {
  readonly multiKey?: (typeof MULTI_KEY_MODES)[number] | undefined;
  /** 0 for no number. */
  readonly database?: number | undefined;
}

export function withSettings(info: NamespaceInfo, settings: NamespaceSettings): NamespaceInfo {
  const { multiKey: keysBefore = "refuse", database: databaseBefore = 0, ...rest } = info;
  const { multiKey = keysBefore, database = databaseBefore } = settings;
  if (multiKey === keysBefore && database === databaseBefore) return info;
  return {
    ...rest,
    ...(multiKey === "batch" ? { multiKey } : {}),
    ...(database === 0 ? {} : { database }),
  };
}

export const DELETED_NAMESPACE_TEXT =
  "the selected namespace was deleted; nothing was done; reconnect, or select a database (SELECT) or namespace (KV.USE) again";

type Replicated = Pick<NamespaceInfo, "name" | "n">;

/** Returns why one of a cluster's `namespaces` cannot be deleted, or null if it can. */
export function deletionProblem(namespaces: readonly Replicated[], { name, n }: Replicated): string | null {
  if (name === "default")
    return "the namespace default cannot be deleted; nothing was changed; to delete its keys, use FLUSHDB";
  // The replication factors in use determine the hash trees' layout, so new namespaces must reuse one.
  if (namespaces.some((other) => other.name !== name && other.n === n)) return null;
  return `${name} is the last namespace with replication factor ${n}, and the cluster must keep one; nothing was changed; first run: kvorum namespace create spare-${n} --n ${n}`;
}
