/**
 * Chooses the objects from which a restore takes each shard, and reports which data may be missing (design/backup.md#restoring). Every
 * stream contributes, because a region has its own writes before the other regions have them.
 */
import { assert } from "../base/assert.ts";
import { NEVER } from "./changes/coverage.ts";
import type { NamespaceId } from "../model/namespace.ts";
import type { SlotRange } from "../algorithms/ring/placement.ts";
import { type BackupSnapshot, type LogChunk, type BackupStream, shardsIn } from "./archive.ts";
import {
  type BackupCatalog,
  type StreamContents,
  type Period,
  completeMsOf,
  endMsOf,
  exemptPeriods,
  streamsOf,
  reaches,
  timeOfSnapshot,
  united,
  discardedBefore,
  isExemptAt,
} from "./catalog.ts";
import type { ClockTimeline } from "./clock-steps.ts";
import { regionsAboutToBeLost, confirmedRegions, splitRegions } from "./regions.ts";

/** The instant of a restore that takes the newest state of every key. */
export const LATEST = NEVER;

/** Backup processes store their chunks at different times, so the streams of a valid archive end within this time of each other. */
const STREAM_LAG_MS = 15_000;

/** The objects from which one stream restores one shard. */
export interface RestoreSource {
  readonly stream: BackupStream;
  readonly timeline: ClockTimeline;
  /** Null if the stream has no snapshot that can be used. Its log then counts from the stamp `logFrom`. */
  readonly snapshot: BackupSnapshot | null;
  readonly logFrom: number;
  /** The earliest time for which the snapshot's records are valid. */
  readonly snapshotMs: number;
  readonly chunks: readonly LogChunk[];
  /** Bytes of the stream's log since the snapshot began. */
  readonly loggedBytes: number;
  /** If set, the records count only for the instant with this index. */
  readonly only?: number;
}

export interface ShardPlan {
  readonly sources: readonly RestoreSource[];
  /** For each region whose writes are needed, the time until which the sources have them all; 0 if there is none. */
  readonly completeMs: ReadonlyMap<string, number>;
  /** False if no stream has a snapshot and the log that follows it. */
  readonly isIntact: boolean;
  /** The removed regions whose streams are used, because no other stream has the keys. */
  readonly removed: readonly string[];
}

/** The snapshots with which a stream is complete for longest, newest first. */
interface StreamCandidate {
  readonly stream: StreamContents;
  readonly snapshots: readonly BackupSnapshot[];
  readonly completeMs: number;
}

/**
 * Plans a shard for all instants of a period. If the period ends with `LATEST`, its beginning is only a preference for older snapshots.
 *
 * A stream that ends early may have a value that was deleted later, so it is merged only with snapshots that still have the tombstone.
 * If another stream has no such snapshot, the early stream's own snapshot is left out, and its region counts as incomplete.
 */
export function planShard(
  catalog: BackupCatalog,
  shard: number,
  namespace: NamespaceId,
  period: Period,
): ShardPlan {
  const isLatest = period.toMs === LATEST;
  const all = streamsOf(catalog, shard);
  const removed = all
    .filter((stream) => discardedBefore(stream, period.toMs) > 0)
    .map(({ region }) => region);
  // Once a region has been removed, its stream would bring back the writes that the cluster discarded with it.
  const discards =
    removed.length > 0 &&
    all.some(({ region }) => !isExemptAt(catalog, region, shard, namespace, period.toMs));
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
  const isWhole = ({ stream, snapshots }: StreamCandidate): boolean =>
    !isLatest || snapshots.some((snapshot) => reaches(stream.chains[0]?.chunks ?? [], snapshot));
  const completeMs = new Map<string, number>();
  for (const region of new Set(streams.map((stream) => stream.region))) {
    const isExempt = exemptPeriods(catalog, region, shard, namespace).some(
      ({ fromMs, toMs }) => fromMs <= (isLatest ? LATEST : period.fromMs) && period.toMs <= toMs,
    );
    const own = merged.filter((candidate) => candidate.stream.region === region && isWhole(candidate));
    if (!isExempt) completeMs.set(region, own[0]?.completeMs ?? 0);
  }
  // If no region is needed, some region must still have the keys.
  if (completeMs.size === 0)
    completeMs.set(candidates[0]?.stream.region ?? "", merged.find(isWhole)?.completeMs ?? 0);
  return { sources, completeMs, isIntact: merged.some(isWhole), removed: discards ? [] : removed };
}

/** Selects the candidates whose snapshots can be merged, and the time by which those snapshots should have been taken. */
function mergeable(
  candidates: readonly StreamCandidate[],
  fromMs: number,
): { merged: StreamCandidate[]; snapshotByMs: number } {
  const merged: StreamCandidate[] = [];
  let snapshotByMs = fromMs;
  for (const candidate of candidates.filter(({ snapshots }) => snapshots.length > 0)) {
    // A tombstone stays for longer than the margin after the last region has stored it (design/tombstone-gc.md#protocol).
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

/** All chunks of the stream are read, also those of forks: any entry after the snapshot's `logFrom` is safe to merge. */
function sourceOf(stream: StreamContents, snapshot: BackupSnapshot | null, logFrom: number): RestoreSource {
  const { chunks, timeline, chains } = stream;
  const loggedBytes = Math.max(0, (chains[0]?.header.loggedBytes ?? 0) - (snapshot?.loggedBytes ?? 0));
  return {
    stream,
    timeline,
    snapshot,
    logFrom: Math.max(snapshot?.logFrom ?? 0, logFrom),
    snapshotMs: 0,
    chunks,
    loggedBytes,
  };
}

/** How complete a restore from an archive would be. */
export interface RestoreAssessment {
  /** The instant that is restored. For `LATEST`, this is where the archive ends. */
  readonly atMs: number;
  /** The result has all writes of all regions until this time; 0 if there is no such time. */
  readonly completeMs: number;
  /** The regions of which writes may be missing, each with the time until which it is complete. */
  readonly incomplete: readonly { readonly region: string; readonly completeMs: number }[];
  /** The same for regions without a backup of their own, whose writes had not reached a region with one. */
  readonly unconfirmed: RestoreAssessment["incomplete"];
  /** The regions whose writes are included although the cluster may have discarded them. */
  readonly discarded: readonly string[];
  /** The regions that went on as separate clusters, of which only one is restored. */
  readonly split: readonly string[];
  /** The periods around the instants in which the cluster's clock was stepped. */
  readonly uncertain: readonly Period[];
  readonly isIntact: boolean;
}

/** Assesses a restore to ascending instants, or to `LATEST` alone. */
export function assess(
  catalog: BackupCatalog,
  namespaces: readonly NamespaceId[],
  slots: SlotRange,
  instants: readonly number[],
): RestoreAssessment {
  const period = { fromMs: instants[0] ?? 0, toMs: instants.at(-1) ?? 0 };
  assert(period.fromMs <= period.toMs, "restore points are in ascending order");
  const isLatest = period.toMs === LATEST;
  // A restore test proves that the log once reached that far, unless the clock was wrong. A partial copy of the archive may end earlier.
  const restoreTestedMs = uncertainPeriods(catalog).length === 0 ? catalog.restoreTestedMs : 0;
  const atMs = isLatest ? Math.max(restoreTestedMs, ...catalog.streams.map(endMsOf)) : period.toMs;
  const regions = new Map<string, number>();
  const discarded = new Set(instants.flatMap((ms) => regionsAboutToBeLost(catalog, ms)));
  // A backup that could not read any member does not know whether the cluster kept accepting writes.
  const stoppedMs = Math.max(
    atMs,
    ...catalog.streams
      .filter((stream) => discardedBefore(stream, LATEST) !== NEVER)
      .map((stream) => endMsOf(stream) + stream.history.silentMs),
  );
  const neededMsOf = (instant: number): number => (isLatest ? stoppedMs - STREAM_LAG_MS : instant);
  const confirmed = instants.flatMap((instant) =>
    [...confirmedRegions(catalog, namespaces, slots, instant)]
      .filter(([, ms]) => ms < instant)
      .map(([region, completeMs]) => ({ region, completeMs, instant })),
  );
  let isIntact = true;
  for (const namespace of namespaces)
    for (const shard of shardsIn(slots, catalog.shards)) {
      const plan = planShard(catalog, shard, namespace, period);
      isIntact &&= plan.isIntact;
      for (const region of plan.removed) discarded.add(region);
      for (const [region, ms] of plan.completeMs)
        regions.set(region, Math.min(ms, regions.get(region) ?? ms));
    }
  return {
    atMs,
    completeMs: Math.min(atMs, ...regions.values(), ...confirmed.map(({ completeMs }) => completeMs)),
    unconfirmed: confirmed.filter(({ completeMs, instant }) => completeMs < neededMsOf(instant)),
    split: splitRegions(catalog, period.toMs),
    discarded: [...discarded],
    incomplete: [...regions]
      .filter(([, ms]) => ms === 0 || ms < neededMsOf(atMs))
      .map(([region, completeMs]) => ({ region, completeMs })),
    uncertain: uncertainPeriods(catalog).filter(({ fromMs, toMs }) =>
      instants.some((ms) => fromMs <= ms && ms <= toMs),
    ),
    isIntact,
  };
}

/** The periods in which the cluster's clock was stepped, so that the archive cannot tell what came before an instant. */
export function uncertainPeriods({ streams }: BackupCatalog): Period[] {
  return united(streams.flatMap(({ timeline }) => timeline.uncertain));
}

/** Groups namespaces that are restored from the same objects, so that these are read once for each group. Usually there is one. */
export function groupsOf(
  catalog: BackupCatalog,
  namespaces: readonly NamespaceId[],
  period: Period,
): NamespaceId[][] {
  const groups = new Map<string, NamespaceId[]>();
  for (const namespace of namespaces) {
    const name = Array.from({ length: catalog.shards }, (_, shard) =>
      planShard(catalog, shard, namespace, period)
        .sources.map(({ snapshot }) => snapshot?.id ?? -1)
        .sort((a, b) => a - b)
        .join(),
    ).join(";");
    groups.set(name, [...(groups.get(name) ?? []), namespace]);
  }
  return [...groups.values()];
}
