/** The interface of a member for frontends and the command line. `Member` implements it. */
import type { LapseCounts } from "../cluster/peers/lapses.ts";
import type { RegionSkew } from "../cluster/peers/wall-clocks.ts";
import type { Bytes } from "../base/bytes.ts";
import type { UserList } from "../access/user-list.ts";
import type { Reports } from "../replication/calls/reports.ts";
import type { Changes } from "../changes/changes.ts";
import type { ReadersStatus } from "../changes/journal-server.ts";
import type { Limits } from "../model/limits.ts";
import type { BudgetStatus } from "../control/budget.ts";
import type { DiskHeadroom } from "../control/disk-headroom.ts";
import type { DiskStatus } from "../control/disk-watch.ts";
import type { HintTotals } from "../repair/hints/hint-tally.ts";
import type { PartitionStatus, MaintenanceStatus } from "./background-status.ts";
import type { ClientRouting } from "./client-routing.ts";
import type { ChangeEnded } from "../membership/moves/proposal.ts";
import type { NamespaceHandler, NamespaceRequest } from "../membership/moves/topology-changes.ts";
import type { HotKeyRates, HotRequests } from "../coordinator/operation/hot-requests.ts";
import type { ConditionalRequest, ConditionalHandler } from "../coordinator/request/conditional.ts";
import type { ConflictsRequest, ConflictsHandler } from "../coordinator/request/conflicts.ts";
import type {
  CountHandler,
  ExplainHandler,
  FlushEnded,
  FlushRequest,
  FlushStatus,
  GetRequest,
  GetHandler,
  PutRequest,
  PutHandler,
  ScanRequest,
  ScanHandler,
} from "../coordinator/request/request.ts";
import type { VerifyRequest, VerifyHandler } from "../coordinator/request/verify.ts";
import type { MemberId } from "../model/member.ts";
import type { NamespaceId } from "../model/namespace.ts";
import type { Topology } from "../model/topology.ts";
import type { StorageSizes } from "../ports/storage.ts";
import type { ConflictStatus } from "../replication/ledger/conflict-ledger.ts";
import type { TombstoneGcStatus } from "../repair/tombstone-gc/tombstone-gc.ts";
import type { AcceptorTrimmer } from "../repair/trimming/acceptor-trimmer.ts";
import type { ScrubStatus } from "../repair/hashtree/scrub.ts";
import type { MovePlan } from "../cluster/topology/balance.ts";
import type { TopologyRequest } from "../cluster/topology/topology-request.ts";
import type { SpaceForecaster } from "../membership/moves/space-forecast.ts";
import type { Advice } from "../membership/moves/advice.ts";

export interface MemberApi {
  readonly id: MemberId;
  /** The current topology. It changes while the member runs. */
  readonly topology: Topology;
  readonly limits: Limits;
  /** The keys that clients request most often from this member. */
  readonly hotRequests: Pick<HotRequests, "hottest">;
  /** Backups, feeds and exports. */
  readonly changes: Changes;
  readonly reports: Reports;
  readonly users: Readonly<Pick<UserList, "value" | "isKnown" | "watch" | "read" | "replace">>;
  /** Drops the second copy of a value that a conditional write leaves in the key's Paxos state. */
  readonly trimmer: Readonly<Pick<AcceptorTrimmer, "trimNow" | "trimmedBytes">>;
  /** Reads a key. Calls the handler exactly once, by the deadline and possibly before returning. */
  get(request: GetRequest, handler: GetHandler, tag: number): void;
  put(request: PutRequest, handler: PutHandler, tag: number): void;
  /** Runs a conditional write or a serial read. Calls the handler as `get` does. */
  conditional(request: ConditionalRequest, handler: ConditionalHandler, tag: number): void;
  explain(namespace: NamespaceId, key: Bytes, timeoutMs: number, handler: ExplainHandler, tag: number): void;
  count(namespace: NamespaceId, timeoutMs: number, handler: CountHandler, tag: number): void;
  /**
   * Scans the next part of a namespace's keys. Each call reads a bounded number of rows in a bounded number
   * of round trips, however few keys match.
   */
  scan(request: ScanRequest, handler: ScanHandler, tag: number): void;
  /** Deletes all keys of a namespace while the client waits. Calls `ended` once, maybe before returning. */
  flush(request: FlushRequest, ended: FlushEnded): void;
  /** Reads one page of the conflict ledgers of all reachable members. Calls the handler by the deadline. */
  conflicts(request: ConflictsRequest, handler: ConflictsHandler, tag: number): void;
  /** Runs the next part of a comparison of all replicas of all keys. Calls the handler by the deadline. */
  verify(request: VerifyRequest, handler: VerifyHandler, tag: number): void;
  /** Creates a namespace for the whole cluster. Calls the handler by the deadline. */
  createNamespace(request: NamespaceRequest, handler: NamespaceHandler, tag: number): void;
  /** The status of the partitions that this member replicates, among the `count` starting at `first`. */
  partitions(first: number, count: number): readonly PartitionStatus[];
  /** The time by which values expire, in ms since 1970. Use it to turn a TTL into an instant. */
  nowMs(): number;
  /**
   * How long (ms) input that arrives now may have been delayed because the process was not running. Call it
   * for every input: gaps between calls are how stalls are detected.
   */
  lateMs(): number;
  /** Whether `member` seems reachable now. For this member's own ID, true unless its disk has stalled. */
  reachable(member: MemberId): boolean;
  /** Whether `member`, possibly this one, does not accept clients yet (`server/src/startup/warm-up.ts`). */
  isWarmingUp(member: MemberId): boolean;
  /** Which members clients should use. */
  readonly routing: Pick<
    ClientRouting,
    "hasUnsteadyLinks" | "hasQuorums" | "slotsWithQuorum" | "turnsAway" | "destinations" | "avoids"
  >;
  status(): MemberStatus;
  /** Prepares a planned stop: tells other members to send no new requests, and lets running ones finish. */
  leave(): void;
  /** True once it is safe to stop after `leave`: no request is running here, and no peer will send one. */
  readonly hasLeft: boolean;
  /**
   * Bootstraps the cluster. Call it once, on one member, when all configured members run with empty
   * directories. Returns the reason why that is not possible now, or an empty string if the cluster is
   * bootstrapped, by this call or before. Members start to serve a moment later.
   */
  bootstrap(): string;
  /**
   * Keeps the partitions that this member holds back after a restore because no newer replica has them. Keys
   * that were deleted since its copy was made may return. Returns the number of these partitions; if that is
   * 0, nothing was changed.
   */
  keepCopy(): number;
  /**
   * Changes the cluster's membership. Calls `ended` once, within `timeoutMs`. On success the change is
   * decided, and partitions then move in the background while requests are served.
   */
  changeMembers(change: TopologyRequest, timeoutMs: number, ended: ChangeEnded): void;
  /** The outstanding moves, or those that `change` would cause; an error text if `change` is impossible. */
  planMoves(change: TopologyRequest | null): MovePlan | string;
  /** Forecasts of disk space. `changeMembers` does not consult them, so an operator's command has to. */
  readonly space: Pick<SpaceForecaster, "ofChange" | "ofWrites">;
  /** The actions that an operator has to take, as far as this member can tell. Empty if there are none. */
  advice(): readonly Advice[];
  /** Limits background work per second until the next restart. Both arguments are positive integers. */
  adjustBudget(operations: number, bytes: number): void;
}

/**
 * The lifecycle state of a member.
 * - `recovering`: it may have lost acknowledged data, and does not serve until it has recovered.
 * - `stopping`: it is about to stop, and takes no new requests from other members.
 * - `stalled`: its disk does not respond, and it refuses requests until the disk does.
 */
export type MemberState = "starting" | "serving" | "recovering" | "stopping" | "stalled";

/** A snapshot of a member's state, as plain data for JSON. */
export interface MemberStatus extends ReadersStatus {
  readonly id: MemberId;
  readonly name: string;
  readonly state: MemberState;
  /** Why the member is recovering and what it waits for. Empty if it is not recovering. */
  readonly recovery: string;
  readonly cluster: string;
  /** False while the directory is empty, until `kvorum init` or a member of a running cluster connects. */
  readonly isBootstrapped: boolean;
  /** Whether this member is in contact with a second cluster, and the two have declared each other lost. */
  readonly isSplitBrain: boolean;
  readonly epoch: number;
  /** The time since this member adopted its topology; null if it has had it since its start. */
  readonly epochAgeMs: number | null;
  /** The topology's digest in hex. It is equal on members that have the same topology. */
  readonly topologyDigest: string;
  readonly peers: readonly PeerStatus[];
  readonly storage: StorageSizes;
  readonly disk: DiskStatus & Pick<DiskHeadroom, "isLow">;
  readonly clock: ClockStatus;
  readonly counters: MemberCounters;
  readonly hotKey: HotKeyRates;
  readonly caches: CacheStatus;
  readonly conflicts: ConflictStatus;
  readonly flushes: readonly FlushStatus[];
  readonly maintenance: MaintenanceStatus;
  readonly budget: BudgetStatus;
  /** The totals of `maintenance.hints` over all targets. */
  readonly hints: HintTotals;
  readonly scrub: ScrubStatus;
  readonly tombstoneGc: TombstoneGcStatus;
  /** The `merge` keys that have siblings. Within a region, each is counted by one member. */
  readonly joins: { readonly unjoinedKeys: number };
  readonly inFlight: InFlightStatus;
}

export interface PeerStatus {
  readonly id: MemberId;
  readonly name: string;
  /**
   * The state of the link to the peer.
   * - `up`: connected and serving.
   * - `suspect`: connected but silent.
   * - `down`: not connected.
   * - `refused`: not connected, because one side rejected the handshake (see `reason`).
   * - `recovering`: connected, but recovering its data.
   * - `stopping`: about to stop.
   * - `stalled`: connected, but its disk does not respond.
   */
  readonly state: "up" | "suspect" | "down" | "refused" | "recovering" | "stopping" | "stalled";
  /** Why the peer is not `up`, for operators. */
  readonly reason: string;
  /**
   * The same for programs: a `RefuseCode` if the peer is `refused`, a `DialCode` if it is `down`, `SLOW` if
   * it became `suspect` only seconds ago, and otherwise empty.
   */
  readonly code: string;
  /** Smoothed round trip in ms; 0 when unknown. */
  readonly roundTripMs: number;
  /** The peer's wall clock minus this member's, in ms; 0 when unknown. */
  readonly clockOffsetMs: number;
  /** The peer's lapses in the last minute if requests avoid it because of them, and otherwise null. */
  readonly unsteady: LapseCounts | null;
  /** The peer's lapses since this member started. */
  readonly lapses: LapseCounts;
}

export interface ClockStatus {
  /** The time by which values expire, in ms since 1970. */
  readonly nowMs: number;
  /** How far the hybrid clock, which follows the fastest member's clock, is ahead of `nowMs`. */
  readonly aheadMs: number;
  readonly driftRejections: number;
  /** True while this member coordinates no writes, because its clock is too far ahead of its region's. */
  readonly suspended: boolean;
  /** The other regions whose wall clocks differ from those of this region by a second or more. */
  readonly skews: readonly RegionSkew[];
}

export interface MemberCounters {
  readonly gets: number;
  readonly puts: number;
  readonly deletes: number;
  readonly conditionals: number;
  readonly failures: Readonly<Record<string, number>>;
  readonly forwarded: number;
  readonly slowdowns: number;
  readonly repeatedConditionals: number;
  /** Overwrites that needed a second round to supersede versions that other replicas held. */
  readonly secondRounds: number;
  /** Reads and writes that shared a round of messages with another request for the same key. */
  readonly sharedReads: number;
  readonly sharedWrites: number;
  /** Reads that asked further replicas because one was slow. */
  readonly hedgedReads: number;
  /** Acknowledged writes that reached W only with fallbacks, so that reads may miss them for a while. */
  readonly fallbackWrites: number;
  readonly divergentReads: number;
  /** Read repairs that succeeded, that failed at some replica, and that were skipped for lack of capacity. */
  readonly readRepairs: number;
  readonly readRepairsFailed: number;
  readonly readRepairsSkipped: number;
  readonly corruptRecords: number;
}

export interface CacheStatus {
  readonly entries: number;
  readonly valueBytes: number;
  readonly hits: number;
  readonly misses: number;
}

export interface InFlightStatus {
  /** Requests that this member coordinates or has forwarded. */
  readonly operations: number;
  /** Number of records waiting to be written to disk, and their bytes. */
  readonly pendingAppends: number;
  readonly pendingBytes: number;
  /** Number of reads waiting for the disk. */
  readonly waitingReads: number;
}
