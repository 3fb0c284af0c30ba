/**
 * How much history an archive keeps. Every chunk header carries the setting, and all backup processes follow
 * the one with the highest version.
 *
 * The retention period belongs to the archive, because otherwise any process with a shorter one would delete
 * the history that another was told to keep. In the headers, the setting needs no object that could expire,
 * and can be shortened while the archive is full. A process adopts the highest version in its listing before
 * it prunes.
 *
 * Age is not taken from the cluster's clock alone, because one member that starts with a wrong date moves
 * both its wall clock and its hybrid clock. The period is counted back from a *retention clock*, which
 * follows the cluster's time at no more than twice the speed of the process's monotonic clock.
 */
import { fields, u32, u64 } from "@kvorum/core/for-backup";

export interface RetentionSetting {
  /** Counts the changes that operators have made. Of two concurrent ones, the longer period wins. */
  readonly version: number;
  /** How far back a restore must be possible. */
  readonly keepMs: number;
}

export interface RetentionState extends RetentionSetting {
  /** The Unix time in ms from which retention is counted back. 0 until the cluster's time is known. */
  readonly clockMs: number;
  /** For how long backup processes have run while `clockMs` was behind the cluster's time. */
  readonly behindMs: number;
}

export const retentionState = fields<RetentionState>({
  version: u32,
  keepMs: u64,
  clockMs: u64,
  behindMs: u64,
});

export const DEFAULT_RETENTION: RetentionState = {
  version: 0,
  keepMs: 14 * 86_400_000,
  clockMs: 0,
  behindMs: 0,
};

/** The retention clock moves at most this many times as fast as the monotonic clock of the backup process. */
const SPEED_MAX = 2;

export function newestRetention(settings: readonly RetentionSetting[]): RetentionSetting {
  const [{ version, keepMs } = DEFAULT_RETENTION] = settings.toSorted(
    (a, b) => b.version - a.version || b.keepMs - a.keepMs,
  );
  return { version, keepMs };
}

/** The setting that replaces `current`. A shorter period deletes history, so it needs a confirmation. */
export function changedRetention(current: RetentionSetting, keepMs: number): RetentionSetting {
  return current.version > 0 && current.keepMs === keepMs
    ? current
    : { version: current.version + 1, keepMs };
}

/**
 * Moves the retention clock toward the cluster's time `nowMs`, after the process has run for another
 * `elapsedMs`. A jump of the cluster's clock is accepted only once it has lasted for a whole retention
 * period, by which time the earlier history is old on any clock.
 */
export function withRetentionClock(state: RetentionState, nowMs: number, elapsedMs: number): RetentionState {
  const stepMs = Math.ceil(SPEED_MAX * elapsedMs);
  const clockMs = Math.min(state.clockMs + stepMs, Math.max(state.clockMs - stepMs, nowMs));
  const behindMs = clockMs < nowMs ? state.behindMs + Math.floor(elapsedMs) : 0;
  return state.clockMs === 0 || behindMs > state.keepMs
    ? { ...state, clockMs: nowMs, behindMs: 0 }
    : { ...state, clockMs, behindMs };
}
