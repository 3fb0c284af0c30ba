/**
 * Limits of a member. `checkLimits` asserts the relations between them at start. Names include the unit. A
 * request beyond a limit fails with a definite error that names the limit.
 */
import { assert } from "../base/assert.ts";
import {
  CLOCK_RESERVE_MS,
  type DerivedLimits,
  LIMIT_SETTINGS,
  type LimitSettings,
  TIMEOUT_MS_MAX,
  mapSettings,
  withDerivedLimits,
} from "./settings.ts";

export interface Limits extends LimitSettings, DerivedLimits {
  readonly keyBytesMax: number;
  /** Maximum versions in a record, tombstones included. A write beyond it is refused; a merge never is. */
  readonly siblingsMax: number;
  /** Maximum actors in a record's context. A write beyond it is refused; a merge never is. */
  readonly contextEntriesMax: number;
  /** Largest record, with all siblings and its context. A write that would exceed it is rejected. */
  readonly recordBytesMax: number;
  readonly ttlMsMax: number;
  readonly membersMax: number;
  readonly regionsMax: number;
  readonly namespacesMax: number;
  readonly replicasMax: number;
  readonly partitionsMin: number;
  readonly partitionsMax: number;
  readonly maxFallbacks: number;

  /** Largest frame between members. */
  readonly frameBytesMax: number;
  /** Records at least this large travel on the bulk link. */
  readonly bulkBytesMin: number;
  /** Maximum number of unsent bytes buffered for one peer. Beyond this the peer counts as unreachable. */
  readonly peerUnsentBytesMax: number;
  /** Maximum operations that a member coordinates at once. Also bounds its waiting appends and reads. */
  readonly operationsMax: number;
  /** Maximum number of conditional writes that may queue for one key at its proposer. */
  readonly conditionalQueueMax: number;
  /** Maximum keys whose promise an acceptor remembers. A round fails if its promise is evicted. */
  readonly promisesMax: number;
  /** Size of the in-memory cache of Paxos acceptor state. */
  readonly acceptorCacheBytesMax: number;
  /** Maximum writes that may wait for the repair of one corrupt record; further ones are rejected. */
  readonly repairWaitersMax: number;
  /** Maximum number of bytes of records that may wait to be written to disk. */
  readonly pendingBytesMax: number;

  /** Maximum rows and bytes that a replica reads for one page of a scan. It reads at least one row. */
  readonly scanPageRowsMax: number;
  readonly scanPageBytesMax: number;
  /** Maximum rounds of page requests in one scan call, which then returns the cursor that it reached. */
  readonly scanRoundsMax: number;
  /** Maximum keys with the same slot and hash that a scan call buffers before it fails with `LIMIT`. */
  readonly scanBucketKeysMax: number;
  /** Maximum scans that a member coordinates at once, and scan pages that it reads as a replica. */
  readonly scansMax: number;

  readonly timeoutMsMax: number;
  /**
   * A replica rejects a record that was read from a store longer ago than this, so that a delayed message
   * cannot bring back a key whose tombstone was removed. See `repair/tombstone-gc/tombstone-gc.ts`.
   */
  readonly recordAgeMsMax: number;
  /** An acceptor completes a value itself if its commit has not arrived after this long. */
  readonly completeAfterMs: number;
  /** Maximum memory for rounds of tombstone GC. They last for minutes, so this limits the purge rate. */
  readonly gcBytesMax: number;
  /** While a member is down, values that expired longer ago are replaced by tombstones to free space. */
  readonly expiredAgeMsMax: number;
  /** The longest delay before a slow read may ask the other replicas too (`ReadHedges`). */
  readonly readHedgeMs: number;
  readonly pingEveryMs: number;
  /** Peers that share no partition with this member take turns, up to this many pings per heartbeat. */
  readonly distantPingsMax: number;
  /** A peer that has not responded for this long receives no requests until it responds again. */
  readonly suspectAfterMs: number;
  readonly handshakeMsMax: number;
  readonly redialMsMin: number;
  readonly redialMsMax: number;

  /** How far the persisted ceiling is ahead of the hybrid clock. A restart may jump ahead by this much. */
  readonly clockReserveMs: number;

  readonly valueCacheBytesMax: number;
  readonly contextCacheEntriesMax: number;

  /** A slot's hash tree deepens when its leaves average more keys, because a leaf is compared whole. */
  readonly leafKeysMax: number;
  /** The hash trees' log, which is replayed at startup, grows at least to this size before a checkpoint. */
  readonly treeLogBytes: number;
  /** A batch of slots is streamed if this many records are lacking. Fewer are not worth a checkpoint. */
  readonly streamKeysMin: number;
  /** Size of a streamed page, which is stored in one step, and of a page of copied acceptor rows. */
  readonly streamPageBytes: number;

  /** Maximum number of read repairs that a member runs at a time; 0 turns read repair off. */
  readonly readRepairsMax: number;
  /** Minimum rate of background work, in operations per second. */
  readonly backgroundOpsMin: number;
  /** Floor of the background budget for hints, in operations per second. An operation is eight hints. */
  readonly backgroundHintsMin: number;

  /** Maximum references in memory for one member. Further ones are only on disk until there is room. */
  readonly hintWindowMax: number;
  /** The same for another region, where it also bounds writes in flight. 0 leaves all to anti-entropy. */
  readonly regionWindowMax: number;
  /** First and longest backoff before a failed hint delivery is retried. */
  readonly hintRetryMsMin: number;
  readonly hintRetryMsMax: number;
  /** A hint older than this raises a warning. */
  readonly hintAgeMsMax: number;

  /** Largest value that the conflict ledger stores. Of a larger one it keeps the length and a digest. */
  readonly conflictValueBytesMax: number;
  /** Maximum number of conflict ledger entries in one reply. */
  readonly conflictPageMax: number;
}

export const DEFAULT_LIMITS: Limits = {
  ...withDerivedLimits(mapSettings(LIMIT_SETTINGS, (setting) => setting.default)),
  keyBytesMax: 4 * 1024,
  siblingsMax: 64,
  contextEntriesMax: 1024,
  recordBytesMax: 9 * 1024 * 1024,
  ttlMsMax: 100 * 366 * 24 * 3600 * 1000,
  membersMax: 1000,
  regionsMax: 8,
  namespacesMax: 1000,
  replicasMax: 7,
  partitionsMin: 16,
  partitionsMax: 16_384,
  maxFallbacks: 3,

  frameBytesMax: 64 * 1024 * 1024,
  bulkBytesMin: 64 * 1024,
  peerUnsentBytesMax: 16 * 1024 * 1024,
  operationsMax: 32_768,
  conditionalQueueMax: 4_096,
  promisesMax: 65_536,
  acceptorCacheBytesMax: 16 * 1024 * 1024,
  repairWaitersMax: 256,
  pendingBytesMax: 64 * 1024 * 1024,

  scanPageRowsMax: 1_000,
  scanPageBytesMax: 1024 * 1024,
  scanRoundsMax: 24,
  scanBucketKeysMax: 1_024,
  scansMax: 128,

  timeoutMsMax: TIMEOUT_MS_MAX,
  recordAgeMsMax: 180_000,
  completeAfterMs: 2_000,
  gcBytesMax: 128 * 1024 * 1024,
  expiredAgeMsMax: 3600 * 1000,
  readHedgeMs: 25,
  pingEveryMs: 100,
  distantPingsMax: 20,
  suspectAfterMs: 600,
  handshakeMsMax: 5_000,
  redialMsMin: 50,
  redialMsMax: 1_000,

  clockReserveMs: CLOCK_RESERVE_MS,

  valueCacheBytesMax: 64 * 1024 * 1024,
  contextCacheEntriesMax: 1_572_864,

  leafKeysMax: 4_096,
  treeLogBytes: 32 * 1024 * 1024,
  streamKeysMin: 1_000,
  streamPageBytes: 512 * 1024,

  readRepairsMax: 64,
  backgroundOpsMin: 200,
  backgroundHintsMin: 1_000,

  hintWindowMax: 16_384,
  regionWindowMax: 32_768,
  hintRetryMsMin: 100,
  hintRetryMsMax: 30_000,
  hintAgeMsMax: 3600 * 1000,

  conflictValueBytesMax: LIMIT_SETTINGS.maxCollectionBytes.default,
  conflictPageMax: 100,
};

/** Hard upper bound on `maxValueBytes`, which no configuration can raise. */
export const VALUE_BYTES_CEILING = LIMIT_SETTINGS.maxValueBytes.max;

/** Largest program or reply: room for an old and a new value (`SET … IFEQ`), and for a script. */
export function programBytesMax({ maxValueBytes }: Limits): number {
  return 2 * maxValueBytes + 128 * 1024;
}

/**
 * The longest time, by hybrid clocks, between the first journal entry of a write and its acknowledgment: the
 * longest timeout, and the drift of clocks. It leaves a third of `recordAgeMsMax` for reading a page of a
 * backup snapshot (`changes/export-page.ts`).
 */
export function marginMsOf({ timeoutMsMax, maxClockDriftMs, recordAgeMsMax }: Limits): number {
  return timeoutMsMax + Math.min(maxClockDriftMs, Math.floor(recordAgeMsMax / 3));
}

/** Asserts the relations that the rest of the code relies on; call it wherever limits are put together. */
export function checkLimits(limits: Limits): Limits {
  assert(limits.maxValueBytes <= VALUE_BYTES_CEILING, "maxValueBytes must be at most 8 MiB");
  assert(
    limits.recordBytesMax > limits.maxValueBytes + 64 * 1024,
    "the record size limit must fit a value and its context",
  );
  assert(
    limits.frameBytesMax > limits.replicasMax * limits.recordBytesMax,
    "the frame size limit must fit a record with concurrent writes from every replica",
  );
  assert(limits.keyBytesMax <= 65_000, "the key size limit must fit in 16 bits");
  assert(
    limits.maxConflictLedgerBytes > 4 * (limits.conflictValueBytesMax + limits.keyBytesMax),
    "the conflict ledger must be large enough for several entries",
  );
  assert(limits.hintWindowMax >= 1, "the hint limits must allow hints to be delivered");
  assert(
    limits.hintRetryMsMin >= 1 && limits.hintRetryMsMin <= limits.hintRetryMsMax,
    "the minimum hint retry delay must be at least 1 ms and must not exceed the maximum",
  );
  assert(
    limits.suspectAfterMs >= 3 * limits.pingEveryMs,
    "suspectAfterMs must be at least three times pingEveryMs",
  );
  assert(limits.distantPingsMax >= 1, "distantPingsMax must be at least 1");
  assert(limits.redialMsMin <= limits.redialMsMax, "redialMsMin must not exceed redialMsMax");
  assert(
    limits.clockReserveMs < limits.maxClockDriftMs,
    "clockReserveMs must be less than maxClockDriftMs, or a restart would look like clock drift",
  );
  assert(limits.scanPageRowsMax <= 65_535, "scanPageRowsMax must be at most 65535");
  assert(
    limits.scanRoundsMax <= 30 && 1 << limits.scanRoundsMax >= limits.partitionsMax,
    "scanRoundsMax must be at most 30, and large enough to scan all partitions of an empty cluster in one call",
  );
  assert(limits.requestTimeoutMs <= limits.timeoutMsMax, "requestTimeoutMs must not exceed timeoutMsMax");
  assert(
    limits.recordAgeMsMax >= 3 * limits.timeoutMsMax,
    "recordAgeMsMax must be at least three times timeoutMsMax",
  );
  assert(
    limits.backgroundOpsMin >= 1 &&
      limits.backgroundOpsMax >= 1 &&
      limits.maxBackgroundBytesPerSec >= 1 &&
      limits.backgroundHintsMin >= 1 &&
      limits.minRecoveryBytesPerSec >= 1,
    "every background rate limit must be at least 1",
  );
  assert(
    limits.readRepairsMax <= limits.operationsMax / 8,
    "readRepairsMax must be at most one eighth of operationsMax",
  );
  assert(limits.operationsMax <= 65_536 / 2, "operationsMax must be at most 32768");
  return limits;
}
