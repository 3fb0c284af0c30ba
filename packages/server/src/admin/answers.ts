/**
 * Schemas of the JSON replies of `KV.ADMIN`, one for each subcommand. The server derives its types from them,
 * and the CLI validates replies with them. Addresses are `host:port`; fields ending in `Ms` are milliseconds.
 */
import * as z from "zod";
import { ADVICE } from "./advice-answer.ts";
import { CONFLICT_POLICIES } from "@kvorum/core";

/** Array schema whose inferred type is read-only, for both the server and the CLI. */
function list<T extends z.ZodType>(item: T): z.ZodReadonly<z.ZodArray<T>> {
  return z.array(item).readonly();
}

const text = z.string();
const number = z.number();
const ids = list(number);

const member = z.object({
  id: number,
  name: text,
  host: text,
  zone: text,
  region: text,
  weight: number,
  peer: text,
  resp: text,
  http: text,
  reachable: z.boolean(),
  isWarmingUp: z.boolean(),
  /** True for the member that sent this reply. */
  self: z.boolean(),
  /**
   * Membership state:
   *
   * - `active`: a normal member.
   * - `leaving`: its partitions are moving to other members.
   * - `left`: its partitions have moved, and it stops.
   * - `lost`: it will never answer again, and its partitions are moving.
   */
  state: text,
  /** Numbers of partitions that the member replicates, is copying in, and is handing over. */
  partitions: number,
  arriving: number,
  leaving: number,
});

const shortages = list(z.object({ member: text, missingBytes: number }));

/** The partition moves that remain until every member has its share. */
const moves = z.object({
  /** Whether moves are paused, so that no further partition starts moving. */
  isPaused: z.boolean(),
  /** Number of partition replicas still to be copied, and their approximate total size. */
  replicas: number,
  bytes: number,
  /** Lower bound on the time that copying will take. */
  minDurationMs: number,
  /** Number of partitions that are moving now, or handing over their remaining data. */
  moving: number,
  /** Names of the unreachable members that the current moves wait for. */
  awaited: list(text),
  /** For each member, the number of partitions that it replicates now, and after the moves (`goal`). */
  members: list(z.object({ name: text, partitions: number, goal: number })),
  /** For a change or dry run: the members that will lack space, and the bytes for an added member. */
  shortages: shortages.optional(),
  newcomerBytes: number.optional(),
});

/**
 * A namespace. `regions` lists the regions that store it. Null means all regions, including future ones; an
 * empty list means that the namespace was lost with its regions.
 */
const namespace = z.object({
  id: number,
  name: text,
  policy: z.enum(CONFLICT_POLICIES),
  n: number,
  multiKey: z.enum(["refuse", "batch"]),
  /** The number for `SELECT`; null if it has none. */
  database: number.nullable(),
  regions: list(text).nullable(),
});

/**
 * A majority of the regions in `decides` decides conditional writes. During a takeover, `before` has the
 * previous regions; otherwise it is empty. Null is the seat of a lost region, which still counts in the
 * length of its list. Both lists are empty in a single-region cluster, and under `merge`, where every region
 * decides.
 */
const decision = z.object({ decides: list(text.nullable()), before: list(text.nullable()) });

/**
 * A namespace with its state across regions.
 *
 * `change` is null if all of `regions` serve the namespace. Otherwise `change.region` does not serve it, and
 * `change.state` says why:
 *
 * - `syncing`: the region is receiving the data from region `other`.
 * - `leaving`: the region is handing the data to region `other`.
 * - `deleting`: the region is no longer in `regions`, and is deleting its copy.
 */
const decided = namespace.extend({
  ...decision.shape,
  /** True if the deciding regions change automatically with the namespace's regions. */
  isAutomatic: z.boolean(),
  /** See `NamespaceInfo.hasGlobalKeys` in core. */
  hasGlobalKeys: z.literal(true).optional(),
  change: z.object({ region: text, state: text, other: text }).nullable(),
});

/**
 * A region and its `state`: `serving` (normal), `announced` (members may join it), `syncing` (receiving data
 * from region `other`) or `leaving` (handing its data to `other`).
 */
const regionState = z.object({
  name: text,
  state: text,
  /** The region that data is copied from or to. Empty while this region serves. */
  other: text,
  /** Number of members that have all the data that is to be copied. */
  ready: number,
  members: number,
  hosts: number,
  hostsNeeded: number,
  /** Whether a backup is registered for the region. This is known even while the region is down. */
  hasBackup: z.boolean(),
  /** Whether the region only breaks ties, and is not meant to serve clients. */
  isWitness: z.boolean(),
  /** At index `n - 1`, the largest failure that leaves all keys with `n` replicas a quorum here. */
  tolerates: list(z.enum(["nothing", "member", "zone"])),
});

const exchange = z.object({
  peer: number,
  name: text,
  partitions: number,
  inSync: number,
  verifiedAgeMs: number,
  exchanges: number,
  different: number,
  repaired: number,
  bytes: number,
  /** Outcome of the latest anti-entropy exchange with this peer. Empty until the first has ended. */
  lastCode: text,
});

/** A member's backlog of writes for another region, with delivery counters since the member started. */
const region = z.object({
  name: text,
  keys: number,
  bytes: number,
  oldestMs: number,
  delivered: number,
});

const maintenance = z.object({
  slotsUnknown: number,
  treeRecordsRead: number,
  repairIntervalMs: number,
  /** The recovery, moves and handover that the member verifies partitions for, and whom each awaits. */
  goals: list(
    z.object({
      name: text,
      partitions: number,
      verified: number,
      keys: number,
      /** See `CopyEstimate` in core. The remaining amounts are null until they can be estimated. */
      bytes: number,
      bytesPerSecond: number,
      remainingBytes: number.nullable(),
      remainingMs: number.nullable(),
      isYielding: z.boolean(),
      awaited: list(text),
      absent: list(text),
    }),
  ),
  exchanges: list(exchange),
  regions: list(region),
});

/** The hints that a member keeps for one other member, with counters since the member started. */
const hint = z.object({
  target: number,
  name: text,
  references: number,
  copies: number,
  bytes: number,
  oldestMs: number,
  written: number,
  delivered: number,
  refused: number,
  /** Outcome of the latest delivery of hints. Empty until the first has ended. */
  lastCode: text,
});

/** See `PeerStatus` in core. */
const peer = z.object({
  name: text,
  state: text,
  reason: text,
  code: text,
  roundTripMs: number,
  clockOffsetMs: number,
  unsteady: z.object({ silences: number, delays: number, slowDiskCalls: number }).nullable(),
});

/** The latest manual compaction since startup. Sizes are those of the engine's table files. */
const compaction = z.object({
  state: z.enum(["none", "running", "done", "failed"]),
  bytesBefore: number,
  bytesAfter: number,
  error: text,
});

/** Writes that wait to be delivered: their number, their size, and the age of the oldest. */
const backlog = z.object({ keys: number, bytes: number, oldestMs: number });

/** The fields of a member's status that the CLI and the console read. The actual reply has more. */
const status = z.object({
  state: text,
  recovery: text,
  cluster: text,
  isBootstrapped: z.boolean(),
  epoch: number,
  epochAgeMs: number.nullable(),
  topologyDigest: text,
  /** In a large cluster, only a few peers are listed, and `otherPeers` has the rest. See `PeerGroup`. */
  peers: list(peer),
  otherPeers: list(
    z.object({ state: text, code: text, clockOffsetMs: number, count: number, ids: text }),
  ).optional(),
  storage: z.object({ journalBytes: number }),
  /** `stall` describes the operation on which the member's disk has stalled, or is empty. */
  disk: z.object({ stall: text }),
  clock: z.object({
    suspended: z.boolean(),
    nowMs: number,
    /** How far the member's timestamps are ahead of `nowMs`. */
    aheadMs: number,
    /** Other regions whose clocks differ from those of the member's region (`RegionSkew` in core). */
    skews: list(z.object({ region: text, offsetMs: number, changed: text })),
  }),
  counters: z.object({
    gets: number,
    puts: number,
    deletes: number,
    failures: z.record(text, number),
    corruptRecords: number,
    readRepairs: number,
  }),
  caches: z.object({ valueBytes: number }),
  /** See `ConflictStatus` in core. */
  conflicts: z.object({
    overflowed: number,
    doubleGrants: list(z.object({ namespace: text, lastMs: number })),
  }),
  /** Unused and empty. The command and the console of 1.0.0-rc.3 reject a status without this field. */
  conditionalNamespaces: list(text).optional(),
  /** See `FlushStatus` in core. */
  flushes: list(z.object({ namespace: text, startedMs: number, state: text })),
  /**
   * Tombstones that wait to be removed from disk: their number and size, and for how long and by which
   * unavailable members removal has been blocked.
   */
  tombstoneGc: z.object({ waiting: number, waitingBytes: number, blockedMs: number, awaited: list(text) }),
  maintenance,
  hints: hint.omit({ target: true, name: true, lastCode: true }),
  /** See `ReplicationStatus`. */
  replication: z.object({
    regions: list(
      z.object({ name: text, partitions: number, underReplicated: number, withoutMajority: number }),
    ),
    hintTargets: list(text),
    comparedAgeMs: number.nullable(),
    exchanges: number,
    repairedKeys: number,
  }),
  /**
   * The backups and feeds of the member's region, as they have reported since it started. Times are since
   * 1970; 0 means never. A backup is as complete as its slowest worker. `lateWorkers` lists those that are
   * over a minute off or have not reported, oldest first. `silentWorkers` lists those that have not called
   * for a minute. Only a reader whose region is no longer part of the cluster has `removedRegion`.
   */
  backups: list(
    z.object({
      name: text,
      completeMs: number,
      restoreTestedMs: number,
      gapFromMs: number,
      gapToMs: number,
      workers: number,
      lateWorkers: list(number),
      silentWorkers: list(number),
      removedRegion: text.optional(),
    }),
  ),
  feeds: list(z.object({ name: text, completeMs: number, removedRegion: text.optional() })),
  /** Collections near their limit. `key` is null for a user who may not read it. */
  largeCollections: list(z.object({ namespace: text, key: text.nullable(), percent: number })),
  /** Recently refused commands (`observability/refused.ts`). A newer release may have more reasons. */
  refused: list(z.object({ reason: text, subject: text, count: number, ageMs: number })),
  release: text,
  /** The protocol version, which also numbers these replies. 1.0.0-rc.3 leaves it out. */
  protocol: number.optional(),
  process: z.object({
    pid: number,
    uptimeMs: number,
    residentBytes: number,
    heapUsedBytes: number,
    /** See `Usage`. Null until it has been sampled. */
    usage: z
      .object({
        cores: number,
        eventLoopShare: number,
        compaction: z.object({ running: number, pendingBytes: number, tableBytes: number }),
      })
      .nullable(),
    diskFreeBytes: number,
    diskTotalBytes: number,
    /** Sizes of the member's records and of its data directory. Each is null until it has been measured. */
    dataBytes: number.nullable(),
    directoryBytes: number.nullable(),
    /** Whether the storage engine has found a corrupt block. Only a restart clears this condition. */
    hasCorruptBlock: z.boolean(),
    /** Whether a listener is reachable from other machines without TLS and passwords. */
    insecure: z.boolean(),
    /** The member's TLS certificate, or null. `problem` says why its files are unusable, or is empty. */
    certificate: z.object({ expiresMs: number, problem: text }).nullable(),
  }),
});

const readers = list(z.object({ name: text, region: text }));

const placement = z.object({
  key: text,
  slot: number,
  partition: number,
  replicas: ids,
  fallbacks: ids,
  epoch: number,
});

/** Consecutive partitions that have the same replicas in the same order, and their slots. */
const partitionRange = z.object({
  firstPartition: number,
  lastPartition: number,
  firstSlot: number,
  lastSlot: number,
  replicas: ids,
  fallbacks: ids,
});

const ring = z.object({
  cluster: text,
  epoch: number,
  partitions: number,
  replicas: number,
  members: list(z.object({ id: number, name: text, replicas: number, firstReplicas: number })),
  ranges: list(partitionRange),
});

/**
 * A key's record as one replica holds it. `dot` is the ID of a write, and `commands/kv/writers.ts` names
 * writers and actors. Times are in ms since 1970, and `expiryMs` 0 means no expiry. Only a collection has a
 * `type`.
 */
const view = z.object({
  member: number,
  name: text,
  region: text,
  code: text,
  versions: list(
    z.object({
      dot: text,
      writer: text,
      writtenMs: number,
      kind: text,
      type: text.optional(),
      expiryMs: number,
    }),
  ),
  /** The version vector: for each actor, the time of its latest write that the record includes. */
  vector: list(z.object({ actor: text, writtenMs: number })),
  /** The replica's Paxos acceptor state for the key. Null if the replica did not report it. */
  acceptor: z.object({ accepted: text, unfinished: z.boolean() }).nullable(),
});

/** A partition as one of its replicas sees it. */
const partition = z.object({
  partition: number,
  replicas: ids,
  slots: number,
  slotsKnown: number,
  keys: number,
  bytes: number,
  /** For each other replica, how long ago anti-entropy found it in sync; null if not since startup. */
  verified: list(z.object({ peer: number, ageMs: number.nullable() })),
});

const difference = z.object({
  keyBase64: text,
  /** Replica IDs, grouped so that the replicas in a group hold the same record. */
  groups: list(ids),
  missing: ids,
  corrupt: ids,
});

const hotKeys = list(z.object({ namespace: text, keyBase64: text, perSecond: number }));
const texts = list(text);

export const LOG_EVENT = z.object({ atMs: number, level: text, name: text, text });

/** The whole cluster, as the replying member has gathered it from the others. */
const overview = z.object({
  cluster: text,
  epoch: number,
  nowMs: number,
  /** The interval between refreshes. More frequent requests return the same reply. */
  refreshMs: number,
  /** `warning`: one more failure may cost keys their quorum. `error`: some keys have no quorum. */
  health: z.object({ level: z.enum(["ok", "warning", "error"]), text, detail: text }),
  /** As in `kvorum status`. */
  findings: z.object({
    errors: texts,
    next: texts,
    warnings: texts,
    refused: texts,
    progress: texts,
    ok: texts,
  }),
  /**
   * `condition` is the `state` of the member's status, `joining`, `silent`, or `unreachable` if it is silent
   * but may well be running. `isSlow` is true if it is connected, but its answers are late. `hasQuorum` is
   * false if one of its partitions lacks a quorum. `resp` is empty until the member has connected. `release`
   * and `disk` are null if the member did not respond.
   */
  members: list(
    member.extend({
      condition: text,
      isSlow: z.boolean(),
      /** Whether the member, or one of its links, keeps failing and recovering. */
      isUnsteady: z.boolean(),
      hasQuorum: z.boolean(),
      readsPerSecond: number,
      writesPerSecond: number,
      release: text.nullable(),
      disk: z.object({ freeBytes: number, totalBytes: number }).nullable(),
      dataBytes: number.nullable(),
    }),
  ),
  /** Totals over the reporting members (`findings/replication.ts`). `unreported` counts the others. */
  replication: z.object({
    hints: backlog,
    hintTargets: texts,
    partitions: number,
    underReplicated: number,
    withoutMajority: number,
    comparedAgeMs: number.nullable(),
    regionBacklog: backlog,
    unreported: number,
  }),
  namespaces: list(decided),
  regions: list(regionState),
  /**
   * The ring of each region, in at most 256 equal arcs. An arc of several partitions shows the least healthy
   * partition. `moving` is the member that is copying it in or handing it over.
   */
  rings: list(
    z.object({
      region: text,
      partitions: number,
      arcs: list(z.object({ replicas: ids, moving: number.nullable() })),
    }),
  ),
  /** Null if no moves are pending. */
  moves: moves.nullable(),
  /** The bytes that the receivers of these moves have copied, and still lack. Null while unknown. */
  copied: z.object({ bytes: number, remainingBytes: number }).nullable(),
  /** For each namespace, the requests that work in each of `regions` (`overview/availability.ts`). */
  availability: list(list(z.enum(["all", "plain", "full", "none", "moving", "absent", "unknown"]))),
  /** The link from each responding region to each other, with the writes that it has yet to deliver. */
  links: list(
    z.object({
      from: text,
      to: text,
      isCut: z.boolean(),
      roundTripMs: number.nullable(),
      keys: number,
      bytes: number,
      oldestMs: number,
    }),
  ),
  hasBackup: z.boolean(),
  /** Recent events, newest first. `reporters` names a few of the members that logged the event. */
  events: list(LOG_EVENT.extend({ reporters: texts, reporterCount: number })),
  /** Null if the user may not run `KV.HOTKEYS`. */
  hotKeys: z.object({ reads: hotKeys, writes: hotKeys }).nullable(),
});

/** The percentiles are null without requests. */
const traffic = z.object({ perSecond: number, p50Ms: number.nullable(), p99Ms: number.nullable() });

export const ADMIN_ANSWERS = {
  /** All that the new member needs to start: its ID, the topology as text, and the members' addresses. */
  "ADD-MEMBER": z.object({ id: number, topology: text, members: list(member) }),
  BUDGET: z.object({
    operationsRate: number,
    operationsRateMax: number,
    bytesRate: number,
    bytesRateMax: number,
    observedLatencyMs: number,
    targetLatencyMs: number,
    moveBytesRate: number,
    backoffs: number,
    waiting: z.record(text, number),
    operations: z.record(text, number),
  }),
  "CREATE-NAMESPACE": namespace,
  "DECIDE-NAMESPACE": decided,
  "DELETE-NAMESPACE": namespace,
  /**
   * `voters` has a list of members for each region that votes on changes of the cluster. A change needs a
   * majority in a majority of the lists. `system` is about the system namespace, which holds the users and
   * the positions of feeds.
   */
  DECIDERS: z.object({ voters: list(texts), system: decision }),
  EXCHANGES: maintenance.extend({ id: number, name: text, unreachable: list(number) }),
  EXPLAIN: placement.extend({
    equal: z.boolean(),
    merged: z.boolean(),
    keepsSiblings: z.boolean().optional(),
    views: list(view),
  }),
  HINTS: z.object({ id: number, name: text, hints: list(hint) }),
  /** Statistics of key commands across all members. Each point covers the `stepMs` before `atMs`. */
  HISTORY: z.object({
    stepMs: number,
    points: list(z.object({ atMs: number, reads: traffic, writes: traffic, failedPerSecond: number })),
  }),
  /** `error` says why the cluster cannot be bootstrapped now. Empty if the cluster is bootstrapped. */
  INIT: z.object({ error: text }),
  /** Number of partitions that the member had held back after a restore, and now keeps. */
  "KEEP-COPY": z.object({ partitions: number }),
  "CANCEL-REMOVAL": moves,
  /** The latest report of one member, for the console. `status` is null if there is no recent one. */
  "MEMBER-REPORT": z.object({ status: status.nullable(), events: list(LOG_EVENT) }),
  MEMBERS: list(member),
  MOVES: moves,
  NAMESPACES: list(decided),
  OVERVIEW: overview,
  "PAUSE-MOVES": moves,
  /** A page of partitions. `next` is the first partition of the next page; null on the last page. */
  PARTITIONS: z.object({
    id: number,
    name: text,
    count: number,
    partitions: list(partition),
    next: number.nullable(),
  }),
  PLACE: placement,
  "PLACE-NAMESPACE": decided,
  /**
   * Reasons why keys would lose their quorum if the named member stopped, as far as the replying member can
   * see. Empty if a restart is safe. `hasCorruptBlock` is about the replying member's engine.
   */
  "RESTART-SAFE": z.object({ missing: list(text), hasCorruptBlock: z.boolean(), isLeased: z.boolean() }),
  "RESTART-LEASE": z.object({ leaseMs: number }),
  /** Actions that an operator has to take, as far as the replying member can see. */
  ADVICE: list(ADVICE),
  /** Only the advice about the replying member, and the number of members that it cannot reach. */
  "OWN-ADVICE": z.object({ advice: list(ADVICE), missed: number }),
  "ADD-REGION": list(regionState),
  REGIONS: list(regionState),
  "REMOVE-REGION": list(regionState),
  "REMOVE-MEMBER": moves,
  REVOCATIONS: list(z.object({ name: text, atMs: number })),
  "RESUME-MOVES": moves,
  RING: ring,
  "SET-NAMESPACE": decided,
  "ABANDON-MEMBERS": moves,
  "SPLIT-PARTITIONS": moves,
  COMPACT: compaction,
  COMPACTION: compaction,
  STATUS: status,
  /** The topology as text, and the replying member's region name, cluster ID, Unix time and limits. */
  TOPOLOGY: z.object({
    text,
    region: text,
    clusterId: number,
    nowMs: number,
    keyBytesMax: number,
    maxValueBytes: number,
    maxCollectionBytes: number,
  }),
  FEEDS: list(z.object({ name: text, namespace: number })),
  "ADD-BACKUP": readers,
  "REMOVE-BACKUP": readers,
  /** A note as it was before the call, or empty. It was replaced if this equals the expected text. */
  NOTE: z.object({ text }),
  SPACE: shortages,
  /** Result of one step of comparing all replicas of all keys in the connection's namespace. */
  VERIFY: z.object({
    keys: number,
    compared: number,
    different: number,
    /** A sample of the keys whose replicas differ. */
    differences: list(difference),
    /** Replicas that could not be asked, and why. */
    unavailable: list(z.object({ member: number, code: text })),
    /** Progress: the first slot that is not completed. */
    slots: number,
    /** Cursor for the next call, valid at any member. Null when the comparison is complete. */
    cursor: text.nullable(),
  }),
  "SET-WEIGHT": moves,
};

export type AdminVerb = keyof typeof ADMIN_ANSWERS;
export type AdminAnswers = { readonly [V in AdminVerb]: z.output<(typeof ADMIN_ANSWERS)[V]> };
export type MemberRow = AdminAnswers["MEMBERS"][number];
