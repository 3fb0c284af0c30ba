/**
 * Declares the settings in the `limits` section of `kvorum.yaml`. Each entry becomes a field of `Limits`, a
 * key in the server's configuration schema, and a row in docs/reference/configuration.md.
 */

/** An integer setting. Any value in its range must be valid, whatever the other settings are. */
export interface Setting {
  readonly default: number;
  readonly min: number;
  readonly max: number;
  readonly description: string;
}

export type SettingValues<Settings> = { readonly [Name in keyof Settings]: number };

const KIB = 1024;
const MIB = 1024 * KIB;
const GIB = 1024 * MIB;
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

export const TIMEOUT_MS_MAX = 60_000;
export const CLOCK_RESERVE_MS = 3_000;

export const LIMIT_SETTINGS = {
  // This limits every argument, so its minimum must fit the names and addresses in `KV.ADMIN`.
  maxValueBytes: {
    default: MIB,
    min: KIB,
    max: 8 * MIB,
    description: "Maximum size of a value.",
  },
  maxCollectionBytes: {
    default: 256 * KIB,
    min: KIB,
    max: MIB,
    description:
      "Maximum size of a hash, set, sorted set or list, capped at `maxValueBytes`. Every update rewrites the entire collection.",
  },
  requestTimeoutMs: {
    default: 5_000,
    min: 1,
    max: TIMEOUT_MS_MAX,
    description: "Timeout for requests that do not specify their own.",
  },
  maxClockDriftMs: {
    default: 10_000,
    min: CLOCK_RESERVE_MS + 1,
    max: HOUR_MS,
    description: "Maximum clock difference that members tolerate between each other.",
  },
  diskReserveBytes: {
    default: 256 * MIB,
    min: 0,
    max: 2 ** 50,
    description:
      "The member rejects writes when its free disk space falls below this amount, and pauses background copies below twice this amount.",
  },
  journalRetentionBytes: {
    default: 8 * GIB,
    min: 0,
    max: 2 ** 50,
    description: "Maximum amount of journal retained for backups and change feeds that have fallen behind.",
  },
  diskTimeoutMs: {
    default: 2_000,
    min: 500,
    max: HOUR_MS,
    description: "If a disk operation takes this long, the member rejects requests until the disk responds.",
  },
  memberLostAfterMs: {
    default: 600_000,
    min: 0,
    max: DAY_MS,
    description: "How long a member must be down before `kvorum status` suggests removing it.",
  },
  repairIntervalMs: {
    default: 10_000,
    min: 1_000,
    max: DAY_MS,
    description:
      "How often a member runs anti-entropy repair with each peer in its region that shares partitions with it.",
  },
  regionRepairIntervalMs: {
    default: 60_000,
    min: 1_000,
    max: DAY_MS,
    description: "How often anti-entropy repair compares each partition with the other regions.",
  },
  scrubIntervalMs: {
    default: 7 * DAY_MS,
    min: 0,
    max: 366 * DAY_MS,
    description: "How often the scrub checks every record for corruption. 0 disables scrubbing.",
  },
  maxBackgroundBytesPerSec: {
    default: 256 * MIB,
    min: 64 * KIB,
    max: 64 * GIB,
    description:
      "Maximum throughput of each kind of background work: repair (including hinted handoff and scrubbing), recovery, and moves.",
  },
  targetP99Ms: {
    default: 25,
    min: 1,
    max: TIMEOUT_MS_MAX,
    description:
      "Background work is throttled while the p99 request latency exceeds this target. Requests that wait for another region do not count.",
  },
  minRecoveryBytesPerSec: {
    default: 20 * MIB,
    min: 64 * KIB,
    max: 64 * GIB,
    description: "Throughput reserved for replacing lost replicas, regardless of client load.",
  },
  maxHintBytes: {
    default: GIB,
    min: 16 * MIB,
    max: 100 * GIB,
    description:
      "Maximum disk space for writes that this member stores as a fallback for unavailable replicas.",
  },
  conflictRetentionMs: {
    default: 7 * DAY_MS,
    min: 60_000,
    max: 3_660 * DAY_MS,
    description: "How long the conflict ledger retains an entry, unless the ledger fills up first.",
  },
  maxConflictLedgerBytes: {
    default: 64 * MIB,
    min: 2 * MIB,
    max: 64 * GIB,
    description: "Maximum size of this member's conflict ledger.",
  },
} satisfies Record<string, Setting>;

export type LimitSettings = SettingValues<typeof LIMIT_SETTINGS>;

/** Converts each declaration into a value, such as its default or its schema. */
export function mapSettings<Name extends string, Value>(
  settings: Readonly<Record<Name, Setting>>,
  convert: (setting: Setting) => Value,
): Record<Name, Value> {
  const entries = Object.entries<Setting>(settings).map(([name, setting]) => [name, convert(setting)]);
  return Object.fromEntries(entries) as Record<Name, Value>;
}

/** Limits that scale with a setting and cannot be configured separately. */
export interface DerivedLimits {
  /** Maximum rate of background work, in operations per second. */
  readonly backgroundOpsMax: number;
  /** The background budget is halved while timers fire later than this. */
  readonly backgroundLateMs: number;
  /**
   * Maximum number and size of the copies that a fallback stores for one unavailable replica; further writes
   * are rejected. A replica's references are limited only by disk space. A `hintsMax` of 0 disables both
   * kinds of hints.
   */
  readonly hintsMax: number;
  readonly hintBytesPerTargetMax: number;
  /** Maximum number of copies for all replicas combined. */
  readonly hintsTotalMax: number;
  readonly conflictEntriesMax: number;
}

export function withDerivedLimits(settings: LimitSettings): LimitSettings & DerivedLimits {
  const hintsMax = Math.ceil((100_000 * settings.maxHintBytes) / GIB);
  return {
    ...settings,
    backgroundOpsMax: Math.max(100, Math.ceil((10_000 * settings.maxBackgroundBytesPerSec) / (256 * MIB))),
    // Timers jitter even on an idle machine, so a low latency target does not lower this threshold.
    backgroundLateMs: Math.max(30, settings.targetP99Ms + 5),
    hintsMax,
    // The largest record must always fit.
    hintBytesPerTargetMax: Math.max(16 * MIB, Math.floor(settings.maxHintBytes / 4)),
    hintsTotalMax: 4 * hintsMax,
    conflictEntriesMax: Math.min(1_000_000, Math.floor(settings.maxConflictLedgerBytes / KIB)),
  };
}
