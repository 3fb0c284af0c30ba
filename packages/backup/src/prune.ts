/** Removes the objects that a stream no longer needs. Nothing else deletes from an archive. */
import { type JournalTime, type Task, assert, inParallel } from "@kvorum/core/for-backup";
import {
  type Archive,
  type BackupSnapshot,
  type LogChunk,
  type SnapshotId,
  chunkName,
  partName,
  usersName,
} from "./archive.ts";
import { type StreamContents, isSameSnapshot } from "./catalog.ts";
import { chunksIn, storedParts } from "./listing.ts";

/** The latest chunks of a chain stay even if they are empty, because a restore may have just listed them. */
const CHUNKS_KEPT = 16;
const REMOVALS_AT_ONCE = 8;

/**
 * Keeps the objects needed to restore `since` or any later time. An object must be old by both clocks, so
 * that a wall clock that is far ahead removes nothing. Returns the snapshots that are left, newest first.
 * Throws `TaskError`.
 */
export function* prune(archive: Archive, stream: StreamContents, since: JournalTime): Task<BackupSnapshot[]> {
  const isOld = (at: JournalTime): boolean =>
    at.stamp <= since.stamp && stream.timeline.timeOf(at) <= since.ms;
  const [kept, reached]: [BackupSnapshot[], Set<number>] = [[], new Set()];
  for (const snapshot of stream.snapshots) {
    if (!reached.has(snapshot.shard)) kept.push(snapshot);
    if (isOld({ stamp: snapshot.endedStamp, ms: snapshot.endedMs })) reached.add(snapshot.shard);
  }
  const newestMs = new Map(kept.toReversed().map(({ shard, startMs }) => [shard, startMs]));
  // The last part is deleted first, so that no snapshot ever lacks an earlier one.
  const superseded = stream.lastParts.filter((snapshot) => !kept.includes(snapshot));
  for (const snapshot of superseded) yield* archive.remove(partName(stream, snapshot));
  for (const parts of stream.partCounts) {
    const isOwn = (snapshot: SnapshotId): boolean => isSameSnapshot(snapshot, parts);
    // A snapshot without its last part may still be in progress, unless a later one is complete.
    const isAbandoned = parts.startMs < (newestMs.get(parts.shard) ?? 0) && !kept.some(isOwn);
    if (isAbandoned || superseded.some(isOwn))
      yield* removeAll(archive, yield* storedParts(archive, stream, parts));
  }
  const earliest = Math.min(...kept.map(({ endedStamp }) => endedStamp));
  for (const at of stream.users.filter((list) => isOld(list) && list.stamp <= earliest).slice(1))
    yield* archive.remove(usersName(stream, at));
  const neededFrom = kept.length === 0 ? 0 : Math.min(...kept.map(({ logFrom }) => logFrom));
  // Sequence numbers do not tell which fork is in use: an abandoned one may be longer.
  const inUse = stream.chains.filter(({ header }, at) => at === 0 || !isOld(header.coverage.lastChecked));
  const isNeedless = (chunk: LogChunk): boolean => Math.max(chunk.priorStamp, chunk.highStamp) < neededFrom;
  for (const run of stream.runs.filter(({ first }) => isNeedless(first))) {
    const ends = inUse.flatMap(({ runs }) => (runs.includes(run) ? (runs.at(-1)?.last.sequence ?? []) : []));
    const lastRemoved = Math.min(...ends) - CHUNKS_KEPT;
    if (run.first.sequence > lastRemoved) continue;
    const chunks = yield* chunksIn(archive, stream, run);
    const needless = chunks.filter((chunk) => isNeedless(chunk) && chunk.sequence <= lastRemoved);
    assert(
      kept.every(({ logFrom }) => needless.every(({ highStamp }) => highStamp < logFrom)),
      "pruning keeps the log of every retained snapshot",
    );
    // Chunks are removed oldest first and one at a time, so that an interruption does not split the log.
    for (const chunk of needless) yield* archive.remove(chunkName(stream, chunk));
  }
  return kept;
}

function* removeAll(archive: Archive, names: readonly string[]): Task {
  yield* inParallel(names, REMOVALS_AT_ONCE, (name) => archive.remove(name));
}
