/** Metrics for the journal, caches, scrub, conflict ledger, backups and change feeds. */
import type { MemberStatus } from "@kvorum/core";
import { type Metric, counter, gauge, perItem } from "./metric.ts";

const perBackup = perItem("backup", (status: MemberStatus) => status.backups);
const perFeed = perItem("feed", (status: MemberStatus) => status.feeds);

export const STORAGE_METRICS: readonly Metric<MemberStatus>[] = [
  gauge(
    "kvorum_storage_unapplied_commits",
    "Group commits in the journal that the storage engine has not applied yet.",
    ({ storage }) => storage.engineLag,
  ),
  gauge("kvorum_storage_journal_bytes", "Size of the journal.", ({ storage }) => storage.journalBytes),
  gauge(
    "kvorum_storage_journal_segments",
    "Number of journal segment files.",
    ({ storage }) => storage.journalSegments,
  ),
  gauge(
    "kvorum_storage_queued_appends",
    "Journal appends waiting for a group commit to start or finish.",
    ({ storage }) => storage.queuedAppends,
  ),
  counter(
    "kvorum_storage_group_commits_total",
    "Group commits written to the journal.",
    ({ storage }) => storage.commitGroups,
  ),
  counter(
    "kvorum_storage_fsyncs_total",
    "Group commits that were flushed with fsync.",
    ({ storage }) => storage.syncs,
  ),
  gauge(
    "kvorum_storage_pending_writes",
    "Records waiting to be written to disk.",
    ({ inFlight }) => inFlight.pendingAppends,
  ),
  gauge(
    "kvorum_storage_pending_write_bytes",
    "Size of the records waiting to be written to disk.",
    ({ inFlight }) => inFlight.pendingBytes,
  ),
  gauge(
    "kvorum_storage_pending_reads",
    "Reads waiting for the disk.",
    ({ inFlight }) => inFlight.waitingReads,
  ),
  gauge(
    "kvorum_disk_stalled_seconds",
    "Duration of the current disk stall once it exceeds limits.diskTimeoutMs, otherwise 0.",
    ({ disk }) => disk.stalledMs / 1000,
  ),
  gauge(
    "kvorum_copying_paused",
    "1 while moves, recovery, and repairs cannot store data on this member, because its remaining disk space is left to clients.",
    ({ disk }) => Number(disk.isLow),
  ),
  counter(
    "kvorum_disk_stalls_total",
    "Disk stalls that caused this member to reject requests.",
    ({ disk }) => disk.stalls,
  ),
  gauge("kvorum_cache_entries", "Records whose causal context is cached.", ({ caches }) => caches.entries),
  counter("kvorum_cache_hits_total", "Record reads served from the cache.", ({ caches }) => caches.hits),
  counter(
    "kvorum_cache_misses_total",
    "Record reads that went to the storage engine.",
    ({ caches }) => caches.misses,
  ),
  gauge("kvorum_cache_value_bytes", "Size of the cached values.", ({ caches }) => caches.valueBytes),
  counter(
    "kvorum_corrupt_records_total",
    "Records that failed checksum verification when read.",
    ({ counters }) => counters.corruptRecords,
  ),
  counter("kvorum_scrub_bytes_total", "Bytes checked by the scrub.", ({ scrub }) => scrub.bytes),
  counter("kvorum_scrub_records_total", "Records checked by the scrub.", ({ scrub }) => scrub.keys),
  counter(
    "kvorum_scrub_corrupt_records_total",
    "Corrupt records found by the scrub.",
    ({ scrub }) => scrub.corrupt,
  ),
  gauge(
    "kvorum_scrub_unrepaired_records",
    "Corrupt records found by the scrub that have not been repaired yet.",
    ({ scrub }) => scrub.open,
  ),
  gauge(
    "kvorum_scrub_last_pass_timestamp_seconds",
    "Unix time at which the last full scrub finished, or 0 if none has.",
    ({ scrub }) => scrub.passEndedMs / 1000,
  ),
  counter("kvorum_scrub_passes_total", "Completed scrubs of all records.", ({ scrub }) => scrub.passes),
  gauge("kvorum_scrub_slot", "Slot currently being scrubbed, out of 16,384.", ({ scrub }) => scrub.slot),
  counter(
    "kvorum_scrub_unreadable_ranges_total",
    "Key ranges that the scrub skipped because they could not be read.",
    ({ scrub }) => scrub.unreadable,
  ),
  gauge("kvorum_conflict_ledger_bytes", "Size of the conflict ledger.", ({ conflicts }) => conflicts.bytes),
  gauge(
    "kvorum_conflict_ledger_loaded",
    "1 once the existing conflict ledger entries have been counted after startup.",
    ({ conflicts }) => conflicts.counted,
  ),
  gauge(
    "kvorum_conflict_ledger_entries",
    "Entries currently in the conflict ledger.",
    ({ conflicts }) => conflicts.entries,
  ),
  counter(
    "kvorum_conflict_ledger_writes_total",
    "Entries written to the conflict ledger.",
    ({ conflicts }) => conflicts.written,
  ),
  gauge(
    "kvorum_conflict_ledger_oldest_timestamp_seconds",
    "Unix time of the oldest conflict ledger entry, or 0 if the ledger is empty.",
    ({ conflicts }) => conflicts.oldestMs / 1000,
  ),
  counter(
    "kvorum_conflict_ledger_evictions_total",
    "Entries evicted early because the conflict ledger was full.",
    ({ conflicts }) => conflicts.overflowed,
  ),
  gauge(
    "kvorum_lock_conflict_timestamp_seconds",
    "Unix time when this member last found that two regions may have granted the same lock in a merge namespace.",
    ({ conflicts }) =>
      conflicts.doubleGrants.map(({ namespace, lastMs }) => ({
        labels: { namespace },
        value: lastMs / 1000,
      })),
  ),
  gauge(
    "kvorum_backup_restorable_timestamp_seconds",
    "Latest Unix time to which the backup can be restored, or 0 if the backup has not reported its progress since this member started.",
    perBackup((backup) => backup.completeMs / 1000),
  ),
  gauge(
    "kvorum_backup_workers",
    "Workers of the backup, or 1 if none has reported since this member started.",
    perBackup((backup) => backup.workers),
  ),
  gauge(
    "kvorum_backup_slowest_late_worker",
    "Number of the backup worker that is furthest behind, or 0 if all workers are within a minute of this member's time.",
    perBackup((backup) => backup.lateWorkers[0] ?? 0),
  ),
  gauge(
    "kvorum_backup_gap_start_timestamp_seconds",
    "Unix time at which the latest period began that the backup cannot restore completely, or 0 if there is none.",
    perBackup((backup) => backup.gapFromMs / 1000),
  ),
  gauge(
    "kvorum_backup_gap_end_timestamp_seconds",
    "Unix time at which the latest period ended that the backup cannot restore completely, or 0 if there is none.",
    perBackup((backup) => backup.gapToMs / 1000),
  ),
  gauge(
    "kvorum_backup_restore_test_timestamp_seconds",
    "Unix time of the last successful restore test, or 0 if none is known.",
    perBackup((backup) => backup.restoreTestedMs / 1000),
  ),
  gauge(
    "kvorum_feed_acknowledged_timestamp_seconds",
    "Unix time up to which the feed's consumer has acknowledged all changes, or 0 if the feed has not been read since this member started.",
    perFeed((feed) => feed.completeMs / 1000),
  ),
];
