/** Metrics for the process, its disk and its certificate. */
import type { HostStatus } from "../observability/host-status.ts";
import { type Metric, counter, gauge } from "./metric.ts";

export const PROCESS_METRICS: readonly Metric<HostStatus>[] = [
  gauge("kvorum_build_info", "Versions of kvorum and Node.js, as labels. Always 1.", ({ release, node }) => [
    { labels: { release, node }, value: 1 },
  ]),
  gauge(
    "kvorum_insecure",
    "1 if other machines can connect without TLS or without a password.",
    ({ insecure }) => insecure,
  ),
  gauge(
    "kvorum_certificate_expiry_timestamp_seconds",
    "Unix time at which the active certificate or its CA expires, whichever is earlier.",
    ({ certificate }) => certificate && certificate.expiresMs / 1000,
  ),
  gauge(
    "kvorum_certificate_unusable",
    "1 if the certificate files are unusable, which would prevent a restart.",
    ({ certificate }) => certificate && certificate.problem !== "",
  ),
  gauge(
    "kvorum_process_uptime_seconds",
    "Time since the process started.",
    ({ uptimeMs }) => uptimeMs / 1000,
  ),
  gauge(
    "kvorum_process_resident_memory_bytes",
    "Resident memory size.",
    ({ residentBytes }) => residentBytes,
  ),
  gauge("kvorum_process_heap_used_bytes", "JavaScript heap in use.", ({ heapUsedBytes }) => heapUsedBytes),
  gauge(
    "kvorum_process_heap_size_bytes",
    "JavaScript heap allocated.",
    ({ heapTotalBytes }) => heapTotalBytes,
  ),
  gauge(
    "kvorum_process_external_memory_bytes",
    "Memory used by buffers outside the JavaScript heap.",
    ({ externalBytes }) => externalBytes,
  ),
  counter("kvorum_process_cpu_user_seconds_total", "User CPU time.", ({ cpuUserMs }) => cpuUserMs / 1000),
  counter(
    "kvorum_process_cpu_system_seconds_total",
    "System CPU time.",
    ({ cpuSystemMs }) => cpuSystemMs / 1000,
  ),
  gauge(
    "kvorum_disk_free_bytes",
    "Free space on the data directory's file system.",
    ({ diskFreeBytes }) => diskFreeBytes,
  ),
  gauge(
    "kvorum_disk_capacity_bytes",
    "Capacity of the data directory's file system.",
    ({ diskTotalBytes }) => diskTotalBytes,
  ),
  gauge(
    "kvorum_disk_data_bytes",
    "Size of the data directory, measured every 10 seconds.",
    ({ directoryBytes }) => directoryBytes,
  ),
  gauge(
    "kvorum_storage_record_bytes",
    "Size of this member's records, including keys and tombstones, before compression.",
    ({ dataBytes }) => dataBytes,
  ),
  gauge(
    "kvorum_storage_table_bytes",
    "Size of the storage engine's table files.",
    ({ usage }) => usage && usage.compaction.tableBytes,
  ),
  gauge(
    "kvorum_compactions_running",
    "Compactions that the storage engine is running.",
    ({ usage }) => usage && usage.compaction.running,
  ),
  gauge(
    "kvorum_compaction_pending_bytes",
    "The storage engine's estimate of the bytes that compactions have yet to rewrite.",
    ({ usage }) => usage && usage.compaction.pendingBytes,
  ),
  gauge(
    "kvorum_event_loop_utilization",
    "Fraction of the last two seconds in which the event loop was busy.",
    ({ usage }) => usage && usage.eventLoopShare,
  ),
  counter(
    "kvorum_event_loop_stalls_total",
    "Times that the event loop was blocked for 300 ms or longer.",
    ({ loopStalls }) => loopStalls,
  ),
];
