# Prometheus alerting rules, ordered by urgency. Add this file to `rule_files` in prometheus.yml, and scrape the HTTP
# addresses of all members in a single job:
#   scrape_configs:
#     - { job_name: kvorum, static_configs: [{ targets: ["127.0.0.1:7501"] }] }
# Each `runbook` annotation is a path in the repository and in the installed package.
# Check your changes with: promtool test rules alerts.test.yaml
groups:
  - name: kvorum
    rules:
      - alert: KvorumSplitBrain
        expr: kvorum_split_brain == 1
        annotations:
          summary: "{{ $labels.instance }} belongs to one of two clusters that have declared each other lost. Both accept writes. Run kvorum status."
          runbook: docs/runbooks/split-brain.md
      - alert: KvorumMemberDown
        expr: up{job="kvorum"} == 0
        for: 1m
        annotations:
          summary: "{{ $labels.instance }} is not responding. Check its log and restart it."
          runbook: docs/runbooks/member-down.md#bring-the-member-back
      - alert: KvorumDiskStalled
        expr: kvorum_disk_stalled_seconds > 0 or increase(kvorum_disk_stalls_total[10m]) > 2
        annotations:
          summary: "{{ $labels.instance }} is rejecting requests because its disk has stalled. Check the disk."
          runbook: docs/runbooks/disk.md#diagnose-a-stalled-disk
      - alert: KvorumNoQuorum
        expr: kvorum_namespaces_without_quorum > 0 or on (job, instance) kvorum_ready{for="traffic"} == 0
        for: 30s
        annotations:
          summary: "Requests to {{ $labels.instance }} are failing with QUORUM. Its /readyz endpoint lists the unavailable members."
          runbook: docs/runbooks/quorum-loss.md
      - alert: KvorumPeerRejected
        expr: kvorum_peer_state{state="refused"} == 1
        annotations:
          summary: "{{ $labels.instance }} and {{ $labels.peer }} cannot connect because their configurations or clocks differ. Check the log."
          runbook: docs/runbooks/member-down.md#bring-the-member-back
      - alert: KvorumPeerUnreachable
        expr: kvorum_peer_state{state="up"} == 0
        for: 2m
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $labels.peer }}. Run kvorum status."
          runbook: docs/runbooks/member-down.md#bring-the-member-back
      - alert: KvorumPeerUnsteady
        expr: kvorum_peer_unsteady == 1
        for: 2m
        annotations:
          summary: "{{ $labels.instance }} avoids {{ $labels.peer }}, which keeps going silent, losing packets, or waiting for its disk. Run kvorum status."
          runbook: docs/runbooks/unsteady.md
      - alert: KvorumClockTooFarAhead
        expr: kvorum_clock_suspended == 1
        annotations:
          summary: "{{ $labels.instance }} is rejecting writes because its clock is ahead. Correct the clock and restart the member."
          runbook: docs/runbooks/clock-skew.md
      - alert: KvorumClockSkew
        expr: abs(kvorum_peer_clock_offset_seconds) > 1
        for: 5m
        annotations:
          summary: "Member clocks differ by more than 1 s. Check NTP: members reject each other at maxClockDriftMs (10 s by default)."
          runbook: docs/runbooks/clock-skew.md
      - alert: KvorumDiskSpaceLow
        expr: kvorum_disk_free_bytes < 0.1 * kvorum_disk_capacity_bytes
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} has less than 10% free disk space and will reject writes at diskReserveBytes. Add space."
          runbook: docs/runbooks/disk.md#recover-from-a-full-disk
      - alert: KvorumCopyingPaused
        expr: kvorum_copying_paused == 1
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} has paused moves, recovery, and repairs to leave its last disk space to clients. Add space."
          runbook: docs/runbooks/disk.md#continue-a-paused-copy
      - alert: KvorumCertificateUnusable
        expr: kvorum_certificate_unusable == 1
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} has unusable certificate files and would fail to restart. Run kvorum status."
          runbook: docs/runbooks/credentials.md#fix-a-certificate
      - alert: KvorumCertificateExpiring
        expr: kvorum_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        annotations:
          summary: "The certificate or CA of {{ $labels.instance }} expires within 14 days. Renew it."
          runbook: docs/runbooks/credentials.md#fix-a-certificate
      - alert: KvorumCorruptRecords
        expr: rate(kvorum_corrupt_records_total[1h]) > 0
        annotations:
          summary: "{{ $labels.instance }} has read corrupt records. They are repaired from other replicas, but the disk may be failing. Run kvorum verify."
          runbook: docs/runbooks/disk.md#repair-corrupt-data
      - alert: KvorumUnreadableFiles
        expr: increase(kvorum_scrub_unreadable_ranges_total[1h]) > 0
        annotations:
          summary: "{{ $labels.instance }} cannot read some of its data files. Restart it and check the disk."
          runbook: docs/runbooks/disk.md#repair-corrupt-data
      - alert: KvorumCorruptionUnrepaired
        expr: kvorum_scrub_unrepaired_records > 0
        for: 1h
        annotations:
          summary: "Corrupt records cannot be repaired while other replicas are down. Start the unavailable members."
          runbook: docs/runbooks/disk.md#repair-corrupt-data
      - alert: KvorumHintsUndelivered
        expr: kvorum_hints_oldest_age_seconds > 3600
        annotations:
          summary: "Hints have been waiting for an unavailable member for over an hour. Start that member."
          runbook: docs/runbooks/member-down.md#bring-the-member-back
      - alert: KvorumHintStorageFillingUp
        expr: >-
          predict_linear(kvorum_hints_copies[30m], 4 * 3600) > 100000
          or (predict_linear(kvorum_hints_bytes[30m], 4 * 3600) > 268435456 and kvorum_hints_copies > 0)
        for: 10m
        annotations:
          summary: "Hint storage on {{ $labels.instance }} is predicted to fill up within 4 hours. Start the unavailable member."
          runbook: docs/runbooks/member-down.md#bring-the-member-back
      - alert: KvorumHintStorageFull
        expr: increase(kvorum_hints_rejected_total[10m]) > 0
        annotations:
          summary: "{{ $labels.instance }} is rejecting fallback writes because its hint storage is full. Start the unavailable member."
          runbook: docs/runbooks/member-down.md#bring-the-member-back
      - alert: KvorumRegionReplicationLag
        expr: kvorum_region_replication_lag_seconds > 300
        annotations:
          summary: "Replication to {{ $labels.region }} is more than 5 minutes behind. Check the network between the regions."
          runbook: docs/runbooks/region-down.md
      - alert: KvorumConflictLedgerFull
        expr: increase(kvorum_conflict_ledger_evictions_total[1h]) > 0
        annotations:
          summary: "The conflict ledger is evicting entries early. Review kvorum conflicts, or increase maxConflictLedgerBytes."
          runbook: docs/runbooks/application.md#the-conflict-ledger-is-full
      - alert: KvorumLockConflict
        expr: time() - kvorum_lock_conflict_timestamp_seconds < 86400
        annotations:
          summary: "Two regions may have granted the same lock. Review kvorum conflicts, and keep locks out of merge namespaces."
          runbook: docs/runbooks/application.md#find-locks-that-were-granted-twice
      - alert: KvorumAmbiguousWrites
        expr: >-
          sum(rate(kvorum_resp_requests_total{command=~"set|p?setex|m?setnx|setrange|append|getset|getdel|delex|(in|de)cr(by)?|incrbyfloat|mset|getex|p?expire(at)?|persist|del|unlink|kv.put|kv.del|kv.incr|kv.fields|eval(sha)?|exec|h(m?set|setnx|del|incrby(float)?)|s(add|rem|pop|move|(union|inter|diff)store)|[lr](pushx?|pop)|l(insert|move|mpop|rem|set|trim)|rpoplpush|z(add|incrby|mpop|popm(in|ax)|rem(rangeby(lex|rank|score))?)|restore|rename(nx)?|copy|flush(all|db)",outcome=~"TIMEOUT|UNKNOWN"}[5m]))
          > 1
        for: 5m
        annotations:
          summary: "Writes are failing with an unknown outcome. Check for process pauses and slow disks."
          runbook: docs/runbooks/overload.md#find-the-cause-of-high-latency
      - alert: KvorumOverloaded
        expr: rate(kvorum_resp_requests_total{outcome="OVERLOADED"}[5m]) > 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} is overloaded and rejecting requests. Reduce the load or add members."
          runbook: docs/runbooks/overload.md#handle-overload
      - alert: KvorumHighLatency
        expr: histogram_quantile(0.99, rate(kvorum_resp_request_duration_seconds_bucket[5m])) > 0.5
        for: 5m
        annotations:
          summary: "The p99 request latency exceeds 0.5 s. Check event-loop delay and disk latency."
          runbook: docs/runbooks/overload.md#find-the-cause-of-high-latency
      - alert: KvorumAntiEntropyOverdue
        expr: >-
          kvorum_anti_entropy_verification_age_seconds > on (instance) group_left ()
          (30 * kvorum_anti_entropy_interval_seconds)
        for: 10m
        annotations:
          summary: "Anti-entropy between {{ $labels.instance }} and {{ $labels.peer }} is overdue. Run kvorum exchanges."
          runbook: docs/runbooks/repair.md
      - alert: KvorumReplicaMissingWrites
        expr: min_over_time(rate(kvorum_anti_entropy_divergent_keys_total[10m])[1h:10m]) > 0.1
        annotations:
          summary: "{{ $labels.peer }} keeps missing writes. Check for disk problems, network problems and process pauses."
          runbook: docs/runbooks/repair.md
      - alert: KvorumHashTreeRebuildSlow
        expr: kvorum_hash_tree_rebuilding_slots > 0
        for: 1h
        annotations:
          summary: "{{ $labels.instance }} has been rebuilding its Merkle trees for over an hour. Check its disk."
          runbook: docs/runbooks/repair.md
      - alert: KvorumTombstoneGcBlocked
        expr: kvorum_tombstone_gc_blocked_seconds > 86400
        annotations:
          summary: "Tombstones cannot be purged because a member has been down for over a day. Start that member, or run kvorum status."
          runbook: docs/runbooks/member-down.md#bring-the-member-back
      - alert: KvorumScrubOverdue
        expr: time() - (kvorum_scrub_last_pass_timestamp_seconds != 0) > 30 * 86400
        for: 1h
        annotations:
          summary: "No scrub has finished in 30 days. Check kvorum budget and the scrubIntervalMs setting."
          runbook: docs/runbooks/repair.md
      - alert: KvorumBackupLag
        # The worker's number is the value, not a label, so that the alert does not start over when another worker becomes the slowest.
        expr: >-
          max by (backup) (kvorum_backup_slowest_late_worker)
          and abs(time() - min by (backup) (kvorum_backup_restorable_timestamp_seconds)) > 120
        for: 10m
        annotations:
          summary: "{{ $labels.backup }} is more than 2 minutes behind{{ if $value }}, and its slowest worker is number {{ $value }}{{ end }}. Run kvorum status, and check the output of kvorum backup run."
          runbook: docs/runbooks/backup-lag.md
      - alert: KvorumRestoreTestOverdue
        expr: time() - max by (backup) (kvorum_backup_restore_test_timestamp_seconds) > 8 * 86400
        for: 1d
        annotations:
          summary: "{{ $labels.backup }} has not been test-restored in over a week. Run kvorum backup verify --test-restore."
          runbook: docs/runbooks/backup-lag.md
      - alert: KvorumCollectionNearLimit
        expr: max by (namespace_name) (kvorum_resp_collection_fill_ratio) >= 0.75
        for: 5m
        annotations:
          summary: "A collection in {{ $labels.namespace_name }} is approaching maxCollectionBytes. Run kvorum status to find its key."
          runbook: docs/runbooks/application.md#large-collections
      - alert: KvorumEventLoopStalls
        expr: rate(kvorum_event_loop_stalls_total[10m]) > 0.01
        for: 10m
        annotations:
          summary: "{{ $labels.instance }} repeatedly pauses for 300 ms or longer. Check for swapping and noisy neighbors."
          runbook: docs/runbooks/overload.md#find-the-cause-of-high-latency
      - alert: KvorumStorageEngineLag
        expr: kvorum_storage_unapplied_commits > 50
        for: 10m
        annotations:
          summary: "The storage engine on {{ $labels.instance }} is falling behind its journal because the disk is too slow."
          runbook: docs/runbooks/overload.md#find-the-cause-of-high-latency
      - alert: KvorumHighMemoryUsage
        expr: kvorum_process_resident_memory_bytes > 4e9
        for: 10m
        annotations:
          summary: "{{ $labels.instance }} is using over 4 GB of memory. If its settings do not explain that, save the log and report a bug."
          runbook: docs/runbooks/overload.md#check-memory-usage
