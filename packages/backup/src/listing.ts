/**
 * Lists an archive in memory that does not grow with the number of its objects. A petabyte has hundreds of
 * millions of them, so only a summary of each folder is kept. A reader that needs the names lists that folder
 * again.
 *
 * A large listing takes minutes, during which the backup goes on. The last folders of all logs are therefore
 * listed again at its end. Otherwise, the streams that were listed first would seem to have stopped.
 */
import { type Task, TaskError } from "@kvorum/core/for-backup";
import {
  type Archive,
  type BackupStream,
  type LogChunk,
  type ParsedObjectName,
  type SnapshotId,
  DAMAGED,
  NOTE_FOLDERS,
  list,
  logFolder,
  logFolderOf,
  logPrefix,
  parseName,
  partFolder,
  streamName,
  streamOfFolder,
} from "./archive.ts";

/** Consecutive chunks in one folder, each of which is the only child of the one before. */
export interface ChunkRun {
  readonly first: LogChunk;
  readonly last: LogChunk;
  /** The highest stamp and the lowest time in these chunks. The stamp is 0 if all of them are empty. */
  readonly highStamp: number;
  readonly lowMs: number;
}

/** The parts of a snapshot other than its last one. */
export interface PartCount extends SnapshotId {
  readonly count: number;
}

/** The summary of one stream. It is plain data, so that a worker can send it to its parent. */
export interface StreamListing extends BackupStream {
  /** In the order of their sequence numbers. */
  readonly runs: readonly ChunkRun[];
  /** Includes the snapshots that are incomplete. */
  readonly partCounts: readonly PartCount[];
  readonly objects: number;
  /** The first of the objects that were not written by a backup. */
  readonly foreign: readonly string[];
  /** Objects that a restore test or a verification has found damaged, and that are still there. */
  readonly damaged: readonly string[];
}

const FOREIGN_MAX = 100;

/** The streams that have a folder in the archive. Throws `TaskError`. */
export function* streamsIn(archive: Archive): Task<BackupStream[]> {
  return (yield* archive.topLevel()).flatMap((name) => streamOfFolder(name) ?? []);
}

/** The first objects that belong neither to a stream nor to the notes. Throws `TaskError`. */
export function* strayObjects(archive: Archive): Task<string[]> {
  const found: string[] = [];
  for (const name of yield* archive.topLevel()) {
    if (streamOfFolder(name) !== null || NOTE_FOLDERS.includes(name)) continue;
    if (name.endsWith("/")) yield* archive.walk(name, (each) => addForeign(found, each));
    else addForeign(found, name);
  }
  return found;
}

function addForeign(found: string[], name: string): void {
  if (found.length < FOREIGN_MAX) found.push(name);
}

/** Throws `TaskError`. */
export function* listStream(archive: Archive, { region, slots }: BackupStream): Task<StreamListing> {
  const prefix = `${streamName({ region, slots })}/`;
  const marked = new Set((yield* list(archive, DAMAGED + prefix)).map((name) => name.slice(DAMAGED.length)));
  const [runs, foreign, damaged]: [ChunkRun[], string[], string[]] = [[], [], []];
  const partCounts = new Map<string, PartCount>();
  let folder: LogChunk[] = [];
  let objects = 0;
  const endFolder = (): void => {
    for (const run of runsOf(folder)) runs.push(run);
    folder = [];
  };
  const add = (named: ParsedObjectName): void => {
    if (named.kind === "chunk") {
      if (logFolderOf(named.chunk.sequence) !== logFolderOf(folder[0]?.sequence ?? 0)) endFolder();
      folder.push(named.chunk);
    } else if (named.kind === "part") {
      const { shard, startMs, id } = named.part;
      const key = `${shard} ${startMs} ${id}`;
      partCounts.set(key, { shard, startMs, id, count: (partCounts.get(key)?.count ?? 0) + 1 });
    }
  };
  yield* archive.walk(prefix, (name) => {
    const named = parseName(name);
    if (named === null) return addForeign(foreign, name);
    objects++;
    if (marked.has(name)) damaged.push(name);
    add(named);
  });
  endFolder();
  runs.sort((a, b) => compareChunks(a.first, b.first));
  return { region, slots, runs, partCounts: [...partCounts.values()], objects, foreign, damaged };
}

/** The runs that no other continues. A live fork may have lower sequences than an abandoned one. */
export function lastRuns(runs: readonly ChunkRun[]): ChunkRun[] {
  const parents = new Set(runs.map(({ first }) => parentIdOf(first)));
  return runs.filter(({ last }) => !parents.has(idOf(last)));
}

/** Returns the stream's runs with the chunks that were stored since it was listed. Throws `TaskError`. */
export function* latestRuns(archive: Archive, stream: StreamListing): Task<ChunkRun[]> {
  const folderOf = ({ last }: ChunkRun): number => logFolderOf(last.sequence);
  const ends = new Set(stream.runs.length === 0 ? [1] : lastRuns(stream.runs).map(folderOf));
  const fresh = new Map<number, ChunkRun[]>();
  for (const end of ends)
    for (let folder = end; !fresh.has(folder); folder++) {
      const runs = runsOf(yield* chunksInFolder(archive, stream, folder));
      fresh.set(folder, runs);
      const known = new Set(
        stream.runs.filter((run) => folderOf(run) === folder).map(({ last }) => idOf(last)),
      );
      if (!ends.has(folder) && runs.every(({ last }) => known.has(idOf(last)))) break;
    }
  const kept = stream.runs.filter((run) => !fresh.has(folderOf(run)));
  return [...kept, ...[...fresh.values()].flat()].sort((a, b) => compareChunks(a.first, b.first));
}

function* chunksInFolder(archive: Archive, stream: BackupStream, folder: number): Task<LogChunk[]> {
  return (yield* list(archive, logFolder(stream, folder))).flatMap((name) => {
    const named = parseName(name);
    return named?.kind === "chunk" ? named.chunk : [];
  });
}

function compareChunks(one: LogChunk, other: LogChunk): number {
  return one.sequence - other.sequence || one.id - other.id;
}

/** Identifies a chunk, and its parent, within a stream. */
export const idOf = ({ sequence, id }: LogChunk): string => `${sequence} ${id}`;
export const parentIdOf = ({ sequence, parent }: LogChunk): string => `${sequence - 1} ${parent}`;

function runsOf(chunks: LogChunk[]): ChunkRun[] {
  const children = new Map<string, number>();
  for (const chunk of chunks) children.set(parentIdOf(chunk), (children.get(parentIdOf(chunk)) ?? 0) + 1);
  const byLast = new Map<string, ChunkRun>();
  for (const chunk of chunks.sort(compareChunks)) {
    const parentId = parentIdOf(chunk);
    const before = children.get(parentId) === 1 ? byLast.get(parentId) : undefined;
    if (before !== undefined) byLast.delete(parentId);
    byLast.set(idOf(chunk), {
      first: before?.first ?? chunk,
      last: chunk,
      highStamp: Math.max(before?.highStamp ?? 0, chunk.highStamp),
      lowMs: Math.min(before?.lowMs ?? Infinity, chunk.highStamp === 0 ? Infinity : chunk.lowMs),
    });
  }
  return [...byLast.values()].sort((a, b) => compareChunks(a.first, b.first));
}

/**
 * The chunks of a run, oldest first. Its oldest chunks may have been pruned since the listing. Throws
 * `TaskError`, with the code `MISSING` if a chunk is gone that may have had entries from the stamp
 * `neededFrom` on.
 */
export function* chunksIn(
  archive: Archive,
  stream: BackupStream,
  { first, last }: ChunkRun,
  neededFrom = Infinity,
): Task<LogChunk[]> {
  const listed =
    first.sequence === last.sequence
      ? []
      : yield* chunksInFolder(archive, stream, logFolderOf(last.sequence));
  const byId = new Map(listed.map((chunk) => [idOf(chunk), chunk]));
  const chunks = [last];
  for (let chunk = last; chunk.sequence > first.sequence; chunks.push(chunk)) {
    const parent = byId.get(parentIdOf(chunk));
    if (parent === undefined && chunk.priorStamp < neededFrom) break;
    if (parent === undefined)
      throw new TaskError("MISSING", `${parentPattern(stream, chunk)} has disappeared from the archive`);
    chunk = parent;
  }
  return chunks.toReversed();
}

/** As much of the name of a chunk's parent as the chunk tells. */
export function parentPattern(stream: BackupStream, { sequence, parent }: LogChunk): string {
  return `${logPrefix(stream, sequence - 1)}${parent}-*`;
}

/** The names of a snapshot's parts, except its last, that are in the archive now. Throws `TaskError`. */
export function* storedParts(archive: Archive, stream: BackupStream, snapshot: SnapshotId): Task<string[]> {
  return (yield* list(archive, partFolder(stream, snapshot))).filter((name) => parseName(name) !== null);
}
