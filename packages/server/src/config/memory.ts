/**
 * Divides the setting `memoryBytes` among a member's caches and buffers, so that all of them fit when they
 * are full. What they do not use is left to the operating system's page cache, which holds the engine's
 * blocks: the engine's library fixes the size of its own block cache at 32 MB.
 */
import { availableParallelism, totalmem } from "node:os";
import type { Limits } from "@kvorum/core";

const MIB = 1024 * 1024;
const GIB = 1024 * MIB;

export const MEMORY_BYTES = { min: 512 * MIB, default: GIB, max: 1024 * GIB };

/** The memory that any member needs for its code, its heap and the engine's block cache. */
const BASE_BYTES = 256 * MIB;
/** RocksDB keeps 10 bits of a Bloom filter for each key in memory, and an index entry for each block. */
const FILTER_BYTES_PER_KEY = 1.25;
const INDEX_BYTES_PER_BLOCK = 20;
const BLOCK_BYTES = 8_192;

export interface EngineSizes {
  /** Size of a memtable; there are at most two. */
  readonly writeBufferBytes: number;
  /** Threads for flushes and compactions. */
  readonly backgroundJobs: number;
}

export function cacheLimitsOf(
  memoryBytes: number,
): Pick<Limits, "valueCacheBytesMax" | "contextCacheEntriesMax" | "gcBytesMax" | "pendingBytesMax"> {
  const spareBytes = memoryBytes - BASE_BYTES;
  return {
    gcBytesMax: Math.floor(Math.min(memoryBytes / 8, spareBytes / 6)),
    pendingBytesMax: Math.min(128 * MIB, Math.floor(spareBytes / 12)),
    valueCacheBytesMax: Math.floor(memoryBytes / 16),
    // An entry takes about 128 bytes with the index, so the cache gets a quarter of the remaining memory.
    contextCacheEntriesMax: Math.min(10_000_000, Math.floor(spareBytes / 512)),
  };
}

/** The memory budgets of client connections, which `RespLimits` describes. */
export function clientBuffersOf(memoryBytes: number) {
  const share = Math.min(256 * MIB, Math.floor((memoryBytes - BASE_BYTES) / 8));
  return {
    unfinishedTotalBytesMax: share,
    // A running write is copied for the journal, the engine and each peer.
    inFlightTotalBytesMax: Math.floor(share / 2),
    outputTotalBytesMax: share,
  };
}

export function engineSizesOf(memoryBytes: number, cores = availableParallelism()): EngineSizes {
  return {
    // Four memtables of 64 MiB fill RocksDB's first level. Larger ones would save no compaction.
    writeBufferBytes: Math.min(64 * MIB, Math.floor(memoryBytes / 32)),
    backgroundJobs: Math.max(2, Math.min(8, cores, 2 + Math.floor(memoryBytes / (4 * GIB)))),
  };
}

/**
 * Estimates the memory of the engine's indexes and filters. RocksDB knows the exact figure, but would visit
 * each of its files on the event loop to report it.
 */
function indexBytesOf(records: number, engineBytes: number): number {
  const blocks = Math.min(records, engineBytes / BLOCK_BYTES);
  return FILTER_BYTES_PER_KEY * records + INDEX_BYTES_PER_BLOCK * blocks;
}

/** The memory of this machine, or the limit of this process's cgroup if that is lower. */
export function usableMemoryBytes(): number {
  return Math.min(totalmem(), process.constrainedMemory() || Infinity);
}

/** Warns if the member may not use `memoryBytes`, or its indexes and key counts take a third of it. */
export function memoryWarning(
  counts: { readonly records: number; readonly memoryBytes: number },
  engineBytes: number,
  memoryBytes: number,
  usableBytes = usableMemoryBytes(),
): string | null {
  if (memoryBytes > usableBytes)
    return `this member sizes its caches for ${Math.round(memoryBytes / MIB)} MiB (memoryBytes), but its machine, container or cgroup allows only ${Math.round(usableBytes / MIB)} MiB, so the kernel may kill it when they fill; raise that limit, or lower memoryBytes and restart the member`;
  const indexBytes = indexBytesOf(counts.records, engineBytes) + counts.memoryBytes;
  if (indexBytes <= memoryBytes / 3) return null;
  const needed = Math.ceil((4 * indexBytes) / GIB) * GIB;
  return `this member needs more memory: its indexes, filters and key counts use about ${Math.round(indexBytes / MIB)} MiB, which is more than a third of memoryBytes. They grow with the numbers of keys and namespaces. Give this member ${needed / GIB} GiB of memory, set memoryBytes to ${needed} and restart it`;
}
