/** Metrics for background work: repair, hinted handoff, cross-region replication and tombstone GC. */
import type { MemberStatus } from "@kvorum/core";
import { type Metric, byKey, counter, gauge, perItem } from "./metric.ts";

type Exchange = MemberStatus["maintenance"]["exchanges"][number];

/** Placement gives a member fewer partners than this, except while partitions move. */
const PARTNERS_MAX = 32;

/** Reads one sample per peer that shares partitions. If there are too many, the highest are kept. */
function perPeer(read: (exchange: Exchange) => number) {
  return perItem("peer", ({ maintenance }: MemberStatus) =>
    maintenance.exchanges.toSorted((a, b) => read(b) - read(a)).slice(0, PARTNERS_MAX),
  )(read);
}

function overPeers(read: (exchange: Exchange) => number) {
  return ({ maintenance }: MemberStatus): number =>
    maintenance.exchanges.reduce((sum, each) => sum + read(each), 0);
}

const perGoal = perItem("goal", (status: MemberStatus) => status.maintenance.goals);
const perRegion = perItem("region", (status: MemberStatus) => status.maintenance.regions);

export const REPAIR_METRICS: readonly Metric<MemberStatus>[] = [
  counter(
    "kvorum_background_bytes_total",
    "Bytes processed by background work, by class of work.",
    ({ budget }) => byKey("class", budget.bytes),
  ),
  counter(
    "kvorum_background_operations_total",
    "Background operations started, by class of work.",
    ({ budget }) => byKey("class", budget.operations),
  ),
  gauge(
    "kvorum_background_queued_operations",
    "Background operations delayed by throttling, by class of work.",
    ({ budget }) => byKey("class", budget.waiting),
  ),
  gauge(
    "kvorum_background_limit_bytes_per_second",
    "Current throughput limit for background work.",
    ({ budget }) => budget.bytesRate,
  ),
  gauge(
    "kvorum_background_move_limit_bytes_per_second",
    "Current throughput limit for the partition moves that this member copies.",
    ({ budget }) => budget.moveBytesRate,
  ),
  gauge(
    "kvorum_background_max_bytes_per_second",
    "Highest value that the adaptive throughput limit for background work can reach.",
    ({ budget }) => budget.bytesRateMax,
  ),
  gauge(
    "kvorum_background_limit_operations_per_second",
    "Current rate limit for background operations.",
    ({ budget }) => budget.operationsRate,
  ),
  gauge(
    "kvorum_background_max_operations_per_second",
    "Maximum number of background operations per second, before any automatic slowdown.",
    ({ budget }) => budget.operationsRateMax,
  ),
  gauge(
    "kvorum_background_observed_latency_seconds",
    "Recent p99 latency of client requests, as used to throttle background work.",
    ({ budget }) => budget.observedLatencyMs / 1000,
  ),
  gauge(
    "kvorum_background_target_latency_seconds",
    "The p99 latency of client requests above which background work is throttled.",
    ({ budget }) => budget.targetLatencyMs / 1000,
  ),
  counter(
    "kvorum_background_throttles_total",
    "Times that the limits on background work, such as repair, were halved because request latency or event-loop delay was too high.",
    ({ budget }) => budget.backoffs,
  ),
  counter(
    "kvorum_read_repairs_total",
    "Keys repaired after a read found stale replicas.",
    ({ counters }) => counters.readRepairs,
  ),
  counter(
    "kvorum_read_repairs_failed_total",
    "Read repairs that did not reach every stale replica.",
    ({ counters }) => counters.readRepairsFailed,
  ),
  counter(
    "kvorum_read_repairs_skipped_total",
    "Read repairs skipped because of concurrency limits or throttling.",
    ({ counters }) => counters.readRepairsSkipped,
  ),
  gauge("kvorum_hints_bytes", "Size of the hints on disk.", ({ hints }) => hints.bytes),
  gauge(
    "kvorum_hints_copies",
    "Records that this member stores as a fallback for unavailable replicas.",
    ({ hints }) => hints.copies,
  ),
  gauge(
    "kvorum_hints_references",
    "Local records that another replica may be missing. A record counts twice if two replicas may be missing it.",
    ({ hints }) => hints.references,
  ),
  counter("kvorum_hints_written_total", "Hints written.", ({ hints }) => hints.written),
  counter(
    "kvorum_hints_delivered_total",
    "Hints delivered to and persisted by their target.",
    ({ hints }) => hints.delivered,
  ),
  counter(
    "kvorum_hints_rejected_total",
    "Fallback writes rejected because hint storage was full.",
    ({ hints }) => hints.refused,
  ),
  gauge(
    "kvorum_hints_oldest_age_seconds",
    "Age of the oldest hint, or 0 if there are none.",
    ({ hints }) => hints.oldestMs / 1000,
  ),
  gauge(
    "kvorum_anti_entropy_interval_seconds",
    "Configured interval between anti-entropy exchanges with each peer.",
    ({ maintenance }) => maintenance.repairIntervalMs / 1000,
  ),
  counter(
    "kvorum_anti_entropy_exchanges_total",
    "Anti-entropy exchanges that this member started within its region.",
    ({ maintenance }) => maintenance.exchangeTotals.exchanges,
  ),
  counter(
    "kvorum_anti_entropy_bytes_total",
    "Bytes sent and received during anti-entropy within the region.",
    ({ maintenance }) => maintenance.exchangeTotals.bytes,
  ),
  counter(
    "kvorum_anti_entropy_divergent_keys_total",
    "Keys found to differ during anti-entropy with the peer.",
    perPeer((peer) => peer.different),
  ),
  counter(
    "kvorum_anti_entropy_repaired_keys_total",
    "Keys repaired during anti-entropy within the region.",
    ({ maintenance }) => maintenance.exchangeTotals.repaired,
  ),
  counter(
    "kvorum_streamed_keys_total",
    "Keys that recoveries, moves and new regions have loaded in bulk at this member, instead of one by one.",
    ({ maintenance }) => maintenance.streamedKeys,
  ),
  gauge(
    "kvorum_anti_entropy_verification_age_seconds",
    "Time since a partition was last verified as in sync with the peer. Reports the maximum across partitions.",
    perPeer((peer) => peer.verifiedAgeMs / 1000),
  ),
  gauge(
    "kvorum_anti_entropy_shared_partitions",
    "Partitions replicated by both this member and a peer, summed over all peers.",
    overPeers((peer) => peer.partitions),
  ),
  gauge(
    "kvorum_anti_entropy_verified_partitions",
    "Partitions verified as in sync with a peer since startup, summed over all peers.",
    overPeers((peer) => peer.inSync),
  ),
  gauge(
    "kvorum_hash_tree_rebuilding_slots",
    "Hash slots whose Merkle tree hashes are being recomputed. Until this finishes, anti-entropy cannot verify the partitions that contain these slots.",
    ({ maintenance }) => maintenance.slotsUnknown,
  ),
  counter(
    "kvorum_hash_tree_records_read_total",
    "Records read to rebuild or enlarge the Merkle trees used by anti-entropy. A normal startup reads none.",
    ({ maintenance }) => maintenance.treeRecordsRead,
  ),
  gauge(
    "kvorum_sync_goal_partitions",
    "Partitions that this member must sync with other replicas to complete a recovery, move or region handover.",
    perGoal((goal) => goal.partitions),
  ),
  gauge(
    "kvorum_sync_goal_verified_partitions",
    "Partitions synced and verified so far for the recovery, move or region handover.",
    perGoal((goal) => goal.verified),
  ),
  gauge(
    "kvorum_sync_goal_copied_keys",
    "Keys copied or repaired so far by an ongoing task, such as a member recovery or a partition move.",
    perGoal((goal) => goal.keys),
  ),
  gauge(
    "kvorum_sync_goal_copied_bytes",
    "Bytes transferred so far for the recovery, move or region handover.",
    perGoal((goal) => goal.bytes),
  ),
  gauge(
    "kvorum_sync_goal_bytes_per_second",
    "Recent speed of the recovery, move or region handover.",
    perGoal((goal) => goal.bytesPerSecond),
  ),
  gauge(
    "kvorum_sync_goal_remaining_bytes",
    "Estimated bytes left in the recovery, the current batch of moves, or the region handover.",
    perGoal((goal) => goal.remainingBytes ?? NaN),
  ),
  gauge(
    "kvorum_sync_goal_remaining_seconds",
    "Estimated time left in the recovery, the current batch of moves, or the region handover.",
    perGoal((goal) => (goal.remainingMs ?? NaN) / 1000),
  ),
  gauge(
    "kvorum_sync_goal_yielding",
    "1 while the move or region handover is slowed down to keep client latency low.",
    perGoal((goal) => Number(goal.isYielding)),
  ),
  gauge(
    "kvorum_region_pending_keys",
    "Keys waiting to be replicated from this member to the region.",
    perRegion((region) => region.keys),
  ),
  gauge(
    "kvorum_region_pending_bytes",
    "Disk space used by the replication queue for the region.",
    perRegion((region) => region.bytes),
  ),
  gauge(
    "kvorum_region_replication_lag_seconds",
    "Age of the oldest write waiting to be replicated to the region, or 0 if there are none.",
    perRegion((region) => region.oldestMs / 1000),
  ),
  counter(
    "kvorum_region_replicated_records_total",
    "Records replicated from this member to the region.",
    perRegion((region) => region.delivered),
  ),
  counter(
    "kvorum_region_exchanges_total",
    "Anti-entropy exchanges that this member started with the region.",
    perRegion((region) => region.exchanges),
  ),
  counter(
    "kvorum_region_exchanged_bytes_total",
    "Bytes sent and received during anti-entropy with the region.",
    perRegion((region) => region.exchangedBytes),
  ),
  counter(
    "kvorum_region_divergent_keys_total",
    "Keys found to differ during anti-entropy with the region.",
    perRegion((region) => region.different),
  ),
  counter(
    "kvorum_region_repaired_keys_total",
    "Keys repaired during anti-entropy with the region.",
    perRegion((region) => region.repaired),
  ),
  gauge(
    "kvorum_tombstone_gc_blocked_seconds",
    "How long tombstone GC has purged nothing because of an unavailable or restarting member, or 0.",
    ({ tombstoneGc }) => tombstoneGc.blockedMs / 1000,
  ),
  counter(
    "kvorum_tombstone_gc_purged_records_total",
    "Deleted or expired records purged from all replicas.",
    ({ tombstoneGc }) => tombstoneGc.purged,
  ),
  counter(
    "kvorum_tombstone_gc_freed_bytes_total",
    "Bytes freed by replacing expired values with tombstones while an unavailable member blocked tombstone GC.",
    ({ tombstoneGc }) => tombstoneGc.freedBytes,
  ),
  gauge(
    "kvorum_tombstone_gc_pending_records",
    "Deleted or expired records waiting to be purged. Only one replica counts each key, so you can sum this metric across members.",
    ({ tombstoneGc }) => tombstoneGc.waiting,
  ),
  gauge(
    "kvorum_tombstone_gc_pending_bytes",
    "Size of the records waiting to be purged. Only one replica counts each key, so you can sum this metric across members.",
    ({ tombstoneGc }) => tombstoneGc.waitingBytes,
  ),
  gauge(
    "kvorum_merge_pending_keys",
    "Keys in 'merge' namespaces whose concurrent values are waiting to be merged on disk. Only one replica counts each key, so you can sum this metric across members.",
    ({ joins }) => joins.unjoinedKeys,
  ),
];
