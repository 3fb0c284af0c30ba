/** Dependencies and counters that all coordinated operations share. */
import type { OutcomeCode } from "../../base/outcome.ts";
import type { Calls } from "../../replication/calls/calls.ts";
import type { Limits } from "../../model/limits.ts";
import type { Budget } from "../../control/budget.ts";
import type { ReadHedges } from "../../control/read-hedges.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { MemberId } from "../../model/member.ts";
import type { NamespaceId } from "../../model/namespace.ts";
import type { Topology } from "../../model/topology.ts";
import { ALL, EACH_QUORUM, QUORUM, replicasNeeded } from "../../algorithms/quorum/needed.ts";
import type { HotRequests } from "./hot-requests.ts";
import type { Spares } from "./spares.ts";
import type { KnownRecords } from "../../replication/replica/known-records.ts";
import type { Events } from "../../ports/events.ts";
import type { Storage } from "../../ports/storage.ts";
import type { HintKeeper } from "../../replication/replica/hint-keeper.ts";
import type { KeyPlacement } from "../../cluster/topology/key-placement.ts";
import type { PeerTable } from "../../cluster/peers/peer-table.ts";
import type { ConflictLedger } from "../../replication/ledger/conflict-ledger.ts";
import type { Programs } from "../../ports/programs.ts";
import type { Random } from "../../ports/random.ts";
import type { CasAcceptor } from "../../replication/replica/cas-acceptor.ts";
import type { TimestampIssuer } from "../../replication/replica/timestamp-issuer.ts";
import { Operation, type OperationDeps } from "../../replication/replica/operation.ts";
import type { RollbackCheck } from "../../cluster/peers/rollback-check.ts";
import type { Peers } from "../../replication/replica/peers.ts";
import type { Probes } from "../../replication/replica/probes.ts";
import { isClientLoad } from "../../replication/replica/admission.ts";
import type { RegionKeeper } from "../../replication/replica/region-keeper.ts";
import type { RecordRepairer, Storable } from "../../replication/replica/record-merge.ts";
import type { ScanServer } from "../../replication/replica/scan-server.ts";
import type { SlotContents } from "../../storage/namespace-page.ts";
import type { RecordStore } from "../../storage/records/record-store.ts";

export interface ReadRepairer {
  /**
   * Sends the merged result of a read to the stale replicas in `behind`. `asked` is the hybrid clock when the
   * read began. Retains `key` and `record`.
   */
  repair(key: Bytes, record: Bytes, behind: readonly MemberId[], asked: number): void;
}

/** The key counts that this member maintains for its own data. */
export interface KeyCounts extends SlotContents {
  /** Whether the count of `partition` is complete. */
  isCounted(partition: number): boolean;
  /** Number of keys of `namespace` in `partition` that have a live value. */
  liveKeys(partition: number, namespace: NamespaceId): number;
}

export interface CoordinatorDeps extends OperationDeps {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly limits: Limits;
  readonly events: Events;
  readonly random: Random;
  readonly programs: Programs;
  readonly issuer: TimestampIssuer;
  /** This member's own Paxos acceptor. */
  readonly acceptor: CasAcceptor;
  readonly storage: Storage;
  readonly store: RecordStore;
  readonly peers: Peers & Pick<PeerTable, "protocolOf">;
  readonly rollbacks: Pick<RollbackCheck, "floorOf">;
  readonly calls: Calls;
  readonly probes: Probes;
  readonly repairer: RecordRepairer;
  readonly repairs: ReadRepairer;
  readonly budget: Budget;
  readonly keyCounts: KeyCounts;
  readonly scans: ScanServer;
  /** Number of scans and verify requests that this member is coordinating. */
  readonly scanning: { count: number };
  readonly ledger: ConflictLedger;
  readonly hints: HintKeeper;
  readonly regions: RegionKeeper;
  /** Writes that have been answered but still wait for their last replicas (`straggler-watch.ts`). */
  readonly watching: { count: number };
  /** Number of conditional writes and serial reads that are queued or being decided at this member. */
  readonly deciding: { count: number };
  readonly placement: KeyPlacement;
  readonly counters: Counters;
  readonly hedges: ReadHedges;
  /** Each kind of round has its own spares, because a replica whose disk hangs still answers the others. */
  readonly spares: Readonly<Record<"clocking" | "preparing" | "accepting", Spares>>;
  readonly known: KnownRecords;
  readonly hotRequests: HotRequests;
  /** A hash of the cluster's name, for context tokens. */
  readonly clusterHash: number;
  /** How long a message that is read now may have waited here, in ms, as during a pause of the process. */
  readonly lateMs: () => number;
  /** True while this member recovers lost data and serves no requests. */
  readonly isRecovering: () => boolean;
  readonly disk: { readonly isStalled: boolean };
  /** See `ClientRouting`. */
  readonly routing: {
    readonly impairment: number;
    avoids(peer: MemberId): boolean;
    leastImpaired(members: readonly MemberId[]): readonly MemberId[];
  };
  /** Whether the disk of this member or a connected peer is down to its reserve, and so misses writes. */
  readonly isDiskFull: (member: MemberId) => boolean;
  /** Like `isDiskFull`, for `DiskHeadroom.isLow`. */
  readonly isDiskLow: (member: MemberId) => boolean;
  /** The clock of the last purge request that this member received (design/tombstone-gc.md#protocol). */
  readonly lastPurgeClock: () => number;
  /** Returns `OK`, or the reason why this member cannot store a record now. */
  readonly storable: Storable;
  /** `OK`, or why this member coordinates no writes now. Some writes `mayUseReserve` of the disk. */
  readonly writable: (mayUseReserve: boolean) => OutcomeCode;
}

/** Statistics of the coordinator since the process started. */
export interface Counters {
  gets: number;
  puts: number;
  deletes: number;
  conditionals: number;
  forwarded: number;
  secondRounds: number;
  /** How often a peer turned slow, and how often a conditional request was sent to a second proposer. */
  slowdowns: number;
  repeatedConditionals: number;
  /** Reads and writes that were served by the round of another request for the same key. */
  sharedReads: number;
  sharedWrites: number;
  /** Acknowledged writes that reached W only with fallbacks, so that reads may miss them for a while. */
  fallbackWrites: number;
  /** Reads that asked further replicas because one was slow. */
  hedgedReads: number;
  divergentReads: number;
  /** Read repairs that succeeded, that failed at some replica, and that were skipped for lack of budget. */
  readRepairs: number;
  readRepairsFailed: number;
  readRepairsSkipped: number;
  readonly failures: Map<OutcomeCode, number>;
}

export function newCounters(): Counters {
  return {
    gets: 0,
    puts: 0,
    deletes: 0,
    conditionals: 0,
    forwarded: 0,
    secondRounds: 0,
    slowdowns: 0,
    repeatedConditionals: 0,
    sharedReads: 0,
    sharedWrites: 0,
    fallbackWrites: 0,
    hedgedReads: 0,
    divergentReads: 0,
    readRepairs: 0,
    readRepairsFailed: 0,
    readRepairsSkipped: 0,
    failures: new Map(),
  };
}

export function countFailure(counters: Counters, code: OutcomeCode): void {
  counters.failures.set(code, (counters.failures.get(code) ?? 0) + 1);
}

/** How many of `members` can serve requests, including this member if it is one of them. */
export function reachableAmong({ self, peers }: CoordinatorDeps, members: readonly MemberId[]): number {
  let count = 0;
  for (const member of members) if (member === self || peers.reachable(member)) count++;
  return count;
}

/**
 * Whether a request's R or W asks for more than a majority of this region's replicas. `all` counts as more
 * even with only one or two replicas, because it asks for exactly those of this region.
 */
export function exceedsMajority(
  { topology, placement }: CoordinatorDeps,
  storageKey: Bytes,
  quorum: number,
): boolean {
  if (quorum === QUORUM || quorum === EACH_QUORUM)
    return quorum === EACH_QUORUM && topology.regions.length > 1;
  const { members, extra } = placement.electorateOfRecordKey(storageKey);
  const replicas = members.length - extra;
  if (replicas <= 0 || quorum === 1) return false;
  return quorum === ALL || quorum >= replicas || quorum > replicasNeeded(QUORUM, replicas);
}

export abstract class CoordinatorOperation extends Operation<CoordinatorDeps> {
  /**
   * Retires the operation and reports its latency to the budget that throttles background work. Failures are
   * not reported, because their duration does not measure load.
   */
  protected close(code: OutcomeCode, storageKey: Bytes, timeoutMs: number, deadlineMs: number): void {
    const { timers, budget } = this.deps;
    this.retire();
    if (code === "OK" && isClientLoad(storageKey))
      budget.onForeground(timeoutMs - (deadlineMs - timers.nowMs()));
  }
}
