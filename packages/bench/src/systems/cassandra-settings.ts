/** How the benchmark configures Cassandra. The published results link to this file. */

export const CASSANDRA_VERSION = "5.0.9";

/** Follows `cassandra_latest.yaml`, which the project recommends for new clusters, but for a small node. */
export const SETTINGS = {
  // `group` would make each write wait for a timer, which takes longer than an fsync here.
  commitlog_sync: "batch",
  // This selects direct I/O with `O_DSYNC`.
  commitlog_disk_access_mode: "auto",
  commitlog_segment_size: "16MiB",
  partitioner: "Murmur3Partitioner",
  // Unlike `SimpleSnitch`, this one lets a coordinator read its own replica first.
  endpoint_snitch: "GossipingPropertyFileSnitch",
  num_tokens: 1,
  storage_compatibility_mode: "NONE",
  sstable: { selected_format: "bti" },
  memtable: { configurations: { default: { class_name: "TrieMemtable" } } },
  memtable_allocation_type: "offheap_objects",
  memtable_offheap_space: "128MiB",
  key_cache_size: "0MiB",
  concurrent_compactors: 1,
  compaction_throughput: "32MiB/s",
  trickle_fsync: true,
};

export const KEYSPACE =
  "CREATE KEYSPACE bench WITH replication = {'class': 'NetworkTopologyStrategy', 'dc1': 3}";

/**
 * The values are random, so compression would only cost time. Reads do not wait for repairs, because kvorum's
 * do not either. A read asks the third replica after 10 ms at the latest, since the default (the table's p99)
 * rises while a node hangs.
 */
export const TABLE = `CREATE TABLE bench.pairs (k text PRIMARY KEY, v blob)
  WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': 'T4'}
  AND compression = {'enabled': false}
  AND read_repair = 'NONE'
  AND speculative_retry = 'MIN(99p,10ms)'`;

/**
 * The heap can be small, because the memtables are outside it. The rest of the memory is for them, the JVM
 * itself, and the page cache. The parallel collector has no threads that compete with requests for two cores.
 */
export function tuningFlags(memoryBytes: number): string[] {
  const [heap, young] = [3, 6].map((parts) => `${Math.floor(memoryBytes / parts / 2 ** 20)}m`);
  const sizes = [`-Xms${heap}`, `-Xmx${heap}`, `-Xmn${young}`, "-Xss256k"];
  return [...sizes, "-XX:+UseParallelGC", "-XX:+PerfDisableSharedMem"];
}
