/**
 * Chooses the objects from which a restore takes each shard (design/backup.md#restoring). Every stream
 * contributes, because a region has its own writes before the other regions have them.
 */
import { NEVER, type NamespaceId, type SlotRange, assert } from "@kvorum/core/for-backup";
import { type BackupSnapshot, type BackupStream, shardsIn } from "./archive.ts";
import {
  type BackupCatalog,
  type StreamContents,
  absentMsOf,
  completeMsOf,
  streamsOf,
  timeOfSnapshot,
  discardedBefore,
} from "./catalog.ts";
import type { ClockTimeline } from "./clock-steps.ts";
import type { ChunkRun } from "./listing.ts";
import type { Period } from "./periods.ts";

/** The instant of a restore that takes the newest state of every key. */
export const LATEST = NEVER;

/** The objects from which one stream restores one shard. */
export interface RestoreSource {
  readonly stream: BackupStream;
  readonly timeline: ClockTimeline;
  /** Null if the stream has no snapshot that can be used. Its log then counts from the stamp `logFrom`. */
  readonly snapshot: BackupSnapshot | null;
  readonly logFrom: number;
  /** The earliest time for which the snapshot's records are valid. */
  readonly snapshotMs: number;
  readonly runs: readonly ChunkRun[];
  /** Bytes of the stream's log since the snapshot began. */
  readonly loggedBytes: number;
  /** If set, the records count only for the instant with this index. */
  readonly only?: number;
}

export interface ShardPlan {
  readonly sources: readonly RestoreSource[];
  /** False if no stream has a snapshot and the log from there to its end. */
  readonly isIntact: boolean;
}

/** The snapshots with which a stream is complete for longest, newest first. */
interface StreamCandidate {
  readonly stream: StreamContents;
  readonly snapshots: readonly BackupSnapshot[];
  readonly completeMs: number;
}

/**
 * Plans a shard for all instants of a period. If the period ends with `LATEST`, its beginning is only a
 * preference for older snapshots.
 *
 * A stream that ends early may have a value that was deleted later, so it is merged only with snapshots that
 * still have the tombstone. If another stream has no such snapshot, the early stream's own snapshot is left
 * out.
 */
export function planShard(
  catalog: BackupCatalog,
  shard: number,
  namespace: NamespaceId,
  period: Period,
): ShardPlan {
  const isLatest = period.toMs === LATEST;
  const all = streamsOf(catalog, shard);
  // A removed region's stream would bring back the writes that the cluster discarded with it.
  const discards = all.some((stream) => isSuccessor(stream, shard, namespace, period));
  const floorOf = (stream: StreamContents): number => (discards ? discardedBefore(stream, period.toMs) : 0);
  const streams = all.filter((stream) => floorOf(stream) !== NEVER);
  const candidates = streams
    .map((stream) => candidateOf(stream, shard, namespace, period, floorOf(stream)))
    .sort((a, b) => b.completeMs - a.completeMs);
  const { merged, snapshotByMs } = mergeable(candidates, period.fromMs);
  const sources = merged.flatMap(({ stream, snapshots }) => {
    const snapshot =
      snapshots.find((each) => timeOfSnapshot(stream, each) <= snapshotByMs) ?? snapshots.at(-1) ?? null;
    const [newest = null] = snapshots;
    // The newest snapshot may have writes that the log does not have yet.
    const extra = isLatest && newest !== null && newest !== snapshot ? [newest] : [];
    return [
      sourceOf(stream, snapshot, floorOf(stream)),
      ...extra.map((each) => ({
        ...sourceOf(stream, each, floorOf(stream)),
        snapshotMs: timeOfSnapshot(stream, each),
      })),
    ];
  });
  const logFrom = Math.max(1, ...sources.map(({ snapshot }) => snapshot?.logFrom ?? 0));
  for (const candidate of candidates)
    if (!merged.includes(candidate))
      sources.push(sourceOf(candidate.stream, null, Math.max(logFrom, floorOf(candidate.stream))));
  assert(
    streams.every((stream) => sources.some((source) => source.stream === stream)),
    "every stream of a shard contributes to its restore",
  );
  return { sources, isIntact: merged.some(hasLogAfterSnapshot) };
}

/**
 * The sources of a repeated restore of the latest state, for the instants `sinceMs` and `LATEST`. The first
 * may need older snapshots. They must not count for the second: if the log has a gap, they would bring back
 * values that were deleted in it.
 */
export function sourcesSince(
  catalog: BackupCatalog,
  shard: number,
  namespace: NamespaceId,
  sinceMs: number,
): readonly RestoreSource[] {
  const earlier = planShard(catalog, shard, namespace, { fromMs: sinceMs, toMs: LATEST }).sources;
  const latest = planShard(catalog, shard, namespace, { fromMs: LATEST, toMs: LATEST }).sources;
  if (earlier.every(({ snapshot }, at) => snapshot === latest[at]?.snapshot)) return earlier;
  return [earlier, latest].flatMap((sources, only) => sources.map((source) => ({ ...source, only })));
}

function hasLogAfterSnapshot({ stream, snapshots }: StreamCandidate): boolean {
  return snapshots.some(({ logFrom }) => logFrom > (stream.chains[0]?.afterStamp ?? Infinity));
}

/** Whether a stream can replace a removed region's: its region serves the namespace, and has a snapshot. */
function isSuccessor(stream: StreamContents, shard: number, namespace: NamespaceId, period: Period): boolean {
  const { snapshots } = candidateOf(stream, shard, namespace, period, discardedBefore(stream, period.toMs));
  return period.toMs <= (absentMsOf(stream, namespace) ?? NEVER) && snapshots.length > 0;
}

/** Whether each shard has a snapshot and the log that follows it, up to the end of its stream. */
export function isIntact(
  catalog: BackupCatalog,
  namespaces: readonly NamespaceId[],
  slots: SlotRange,
): boolean {
  return namespaces.every((namespace) =>
    shardsIn(slots, catalog.shards).every(
      (shard) => planShard(catalog, shard, namespace, { fromMs: LATEST, toMs: LATEST }).isIntact,
    ),
  );
}

/** The candidates whose snapshots can be merged, and the time by which they should have been taken. */
function mergeable(
  candidates: readonly StreamCandidate[],
  fromMs: number,
): { merged: StreamCandidate[]; snapshotByMs: number } {
  const merged: StreamCandidate[] = [];
  let snapshotByMs = fromMs;
  for (const candidate of candidates.filter(({ snapshots }) => snapshots.length > 0)) {
    // A tombstone outlasts the margin after all regions have it (design/tombstone-gc.md#protocol).
    const safeMs = candidate.completeMs + (candidate.stream.chains[0]?.header.coverage.marginMs ?? 0);
    if (
      !merged.every(({ stream, snapshots }) =>
        snapshots.some((snapshot) => timeOfSnapshot(stream, snapshot) <= safeMs),
      )
    )
      continue;
    if (merged.length > 0) snapshotByMs = Math.min(snapshotByMs, safeMs);
    merged.push(candidate);
  }
  return { merged, snapshotByMs };
}

function candidateOf(
  stream: StreamContents,
  shard: number,
  namespace: NamespaceId,
  period: Period,
  floorStamp: number,
): StreamCandidate {
  const usable = stream.snapshots
    .filter((snapshot) => snapshot.shard === shard && snapshot.beganStamp >= floorStamp)
    .filter((snapshot) => period.toMs === LATEST || timeOfSnapshot(stream, snapshot) <= period.fromMs)
    .map((snapshot) => ({
      snapshot,
      untilMs: Math.min(period.toMs, completeMsOf(stream, snapshot, namespace)),
    }));
  const completeMs = Math.max(0, ...usable.map(({ untilMs }) => untilMs));
  const snapshots = usable.filter(({ untilMs }) => untilMs === completeMs).map(({ snapshot }) => snapshot);
  return { stream, snapshots, completeMs };
}

/** Forks are read too, because any entry after the snapshot's `logFrom` is safe to merge. */
function sourceOf(stream: StreamContents, snapshot: BackupSnapshot | null, logFrom: number): RestoreSource {
  const { runs, timeline, chains } = stream;
  const loggedBytes = Math.max(0, (chains[0]?.header.loggedBytes ?? 0) - (snapshot?.loggedBytes ?? 0));
  return {
    stream,
    timeline,
    snapshot,
    logFrom: Math.max(snapshot?.logFrom ?? 0, logFrom),
    snapshotMs: 0,
    runs,
    loggedBytes,
  };
}

/** Groups namespaces that are restored from the same objects, so that these are read only once. */
export function groupsOf(
  catalog: BackupCatalog,
  namespaces: readonly NamespaceId[],
  period: Period,
): NamespaceId[][] {
  const groups = new Map<string, NamespaceId[]>();
  for (const namespace of namespaces) {
    const name = Array.from({ length: catalog.shards }, (_, shard) =>
      (period.toMs === LATEST
        ? sourcesSince(catalog, shard, namespace, period.fromMs)
        : planShard(catalog, shard, namespace, period).sources
      )
        .map(({ snapshot }) => snapshot?.id ?? -1)
        .sort((a, b) => a - b)
        .join(),
    ).join(";");
    groups.set(name, [...(groups.get(name) ?? []), namespace]);
  }
  return [...groups.values()];
}
