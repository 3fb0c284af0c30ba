/** The interface of a member for frontends and the command line. `Member` implements it. */
import type { Bytes } from "../base/bytes.ts";
import type { Limits } from "../config/limits.ts";
import type { BudgetStatus } from "../control/budget.ts";
import type { DiskStatus } from "../control/disk-watch.ts";
import type { HintTotals } from "../hints/hint-tally.ts";
import type { PartitionStatus, MaintenanceStatus } from "./maintenance.ts";
import type { ChangeEnded, NamespaceHandler, NamespaceRequest } from "./topology-changes.ts";
import type { HotKeyRates, HotRequests } from "../coordinator/operation/hot-requests.ts";
import type { ConditionalRequest, ConditionalHandler } from "../coordinator/request/conditional.ts";
import type { ConflictsRequest, ConflictsHandler } from "../coordinator/request/conflicts.ts";
import type {
  CountHandler,
  ExplainHandler,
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
import type { ConflictStatus } from "../ledger/conflict-ledger.ts";
import type { ForgettingStatus } from "../antientropy/forgetting.ts";
import type { ScrubStatus } from "../replica/scrub.ts";
import type { MovePlan } from "../topology/balance.ts";
import type { MemberChange } from "../topology/member-change.ts";
import type { Advice } from "./advice.ts";

export interface MemberApi {
  readonly id: MemberId;
  /** The one in force: it changes while the member runs. */
  readonly topology: Topology;
  readonly limits: Limits;
  /** Which keys clients ask this member for most. */
  readonly hotRequests: Pick<HotRequests, "hottest">;
  /** Answers exactly once, possibly inside the call, at the latest at the deadline. */
  get(request: GetRequest, handler: GetHandler, tag: number): void;
  put(request: PutRequest, handler: PutHandler, tag: number): void;
  /** A conditional write or a serial read. Answers as above. */
  conditional(request: ConditionalRequest, handler: ConditionalHandler, tag: number): void;
  explain(namespace: NamespaceId, key: Bytes, timeoutMs: number, handler: ExplainHandler, tag: number): void;
  count(namespace: NamespaceId, timeoutMs: number, handler: CountHandler, tag: number): void;
  /** One step through a namespace's keys: a bounded number of rows and rounds, whatever it finds. */
  scan(request: ScanRequest, handler: ScanHandler, tag: number): void;
  /** One page of the conflict ledgers of all members that can be reached. Answers at the latest at the deadline. */
  conflicts(request: ConflictsRequest, handler: ConflictsHandler, tag: number): void;
  /** One stretch of a comparison of all replicas of all keys. Answers at the latest at the deadline. */
  verify(request: VerifyRequest, handler: VerifyHandler, tag: number): void;
  /** A namespace that all members have from then on. Answers at the latest at the deadline. */
  createNamespace(request: NamespaceRequest, handler: NamespaceHandler, tag: number): void;
  /** Of `count` partitions from `first` on, those that this member is a replica of, as it sees them. */
  partitions(first: number, count: number): readonly PartitionStatus[];
  /** The time by which values expire, in ms since 1970. Use it to turn a TTL into an instant. */
  nowMs(): number;
  /** By how much what comes in now may have been delayed because the process did not run, ms. To be asked at every input. */
  lateMs(): number;
  /** Whether this member believes it can reach that one now (itself: unless its disk has stalled). */
  reachable(member: MemberId): boolean;
  status(): MemberStatus;
  /** Before a planned stop: other members ask it nothing new, and what is under way goes on. */
  leave(): void;
  /** After `leave`: nothing is under way that a request waits for, and no peer asks anything more. */
  readonly hasLeft: boolean;
  /**
   * Founds the cluster: to be called once, at one member, when all members of the configuration run with empty directories. Returns
   * why that cannot be done now; empty when the cluster is founded, by this call or before. Members serve a moment later.
   */
  found(): string;
  /**
   * Keeps the partitions that this member holds after a restore because no newer replica has them. Keys that were deleted since
   * its copy was made may return. Returns how many partitions these are; 0: it holds none, and nothing was changed.
   */
  keepCopy(): number;
  /** `ended`: once, within `timeoutMs`; then it is in the topology in force, and partitions move while requests go on. */
  changeMembers(change: MemberChange, timeoutMs: number, ended: ChangeEnded): void;
  /** What is to move: as things are, or (`change`) if that were done. A text says why it cannot be. */
  planMoves(change: MemberChange | null): MovePlan | string;
  /** What an operator has to do, as far as this member can see; empty: nothing. */
  advice(): readonly Advice[];
  /** What may be done in the background per second, at most, until the next start; whole numbers from 1. */
  adjustBudget(operations: number, bytes: number): void;
}

/**
 * `recovering`: it may have lost acknowledged data, and does not serve until it has recovered. `leaving`: it is about to
 * stop, and takes no new requests of other members. `stalled`: its disk does not answer, and it refuses requests until it does.
 */
export type MemberState = "starting" | "serving" | "recovering" | "leaving" | "stalled";

/** Plain data, ready for JSON. */
export interface MemberStatus {
  readonly id: MemberId;
  readonly name: string;
  readonly state: MemberState;
  /** Why it is recovering, and what it waits for; else empty. */
  readonly recovery: string;
  readonly cluster: string;
  /** False: its directory is empty, and waits for `found` or for a member of a founded cluster. */
  readonly isFounded: boolean;
  readonly epoch: number;
  /** The topology's digest in hex: equal on members that agree. */
  readonly topologyDigest: string;
  readonly peers: readonly PeerStatus[];
  readonly storage: StorageSizes;
  readonly disk: DiskStatus;
  readonly clock: ClockStatus;
  readonly counters: MemberCounters;
  readonly hotKey: HotKeyRates;
  readonly caches: CacheStatus;
  readonly conflicts: ConflictStatus;
  readonly maintenance: MaintenanceStatus;
  readonly budget: BudgetStatus;
  /** What `maintenance.hints` says of each target, together. */
  readonly hints: HintTotals;
  readonly scrub: ScrubStatus;
  readonly forgetting: ForgettingStatus;
  readonly inFlight: InFlightStatus;
}

export interface PeerStatus {
  readonly id: MemberId;
  readonly name: string;
  /**
   * `up`; `suspect`: linked but silent; `down`: no link; `refused`: linked but of another opinion (see `reason`);
   * `recovering`: linked, but it catches up; `leaving`: it stops; `stalled`: linked, but its disk does not answer.
   */
  readonly state: "up" | "suspect" | "down" | "refused" | "recovering" | "leaving" | "stalled";
  readonly reason: string;
  /** Smoothed round trip in ms; 0 when unknown. */
  readonly roundTripMs: number;
  /** Its wall clock minus ours in ms; 0 when unknown. */
  readonly clockOffsetMs: number;
}

export interface ClockStatus {
  /** The time by which values expire. */
  readonly nowMs: number;
  /** How far the hybrid clock, which orders writes, is ahead of that: it follows the member whose clock is furthest. */
  readonly aheadMs: number;
  readonly driftRefusals: number;
  /** True when this member finds itself too far ahead of its peers and coordinates no writes. */
  readonly suspended: boolean;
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
  /** Overwrites that had to cover what other replicas held. */
  readonly secondRounds: number;
  /** Reads and writes that were served by the round of another one of their key. */
  readonly sharedReads: number;
  readonly sharedWrites: number;
  /** Reads that asked further replicas because one was slow. */
  readonly hedgedReads: number;
  /** Acknowledged writes that fewer than W replicas held: fallbacks held the rest, so reads may miss them for a while. */
  readonly fallbackWrites: number;
  readonly divergentReads: number;
  /** Keys that were repaired after a read, that could not be at every replica, and that there was no room for. */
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

/** What is under way at this moment. */
export interface InFlightStatus {
  /** Requests that this member coordinates or has forwarded. */
  readonly operations: number;
  /** Records that wait for the disk, and their bytes. */
  readonly pendingAppends: number;
  readonly pendingBytes: number;
  /** Reads that wait for the disk. */
  readonly waitingReads: number;
}
