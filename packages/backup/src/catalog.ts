/** Describes the contents of an archive, from its object names and latest chunk headers. */
import {
  NEVER,
  type NamespaceId,
  type Task,
  TaskError,
  attempt,
  completeUntil,
  inParallel,
} from "@kvorum/core/for-backup";
import {
  type Archive,
  type BackupSnapshot,
  type LogChunk,
  type ChunkHeader,
  RETENTION,
  list,
  retentionOfName,
  usersFolder,
  snapshotsFolder,
  RESTORE_TESTS,
  RESTORE_TEST_NAME,
  restoreTestPrefix,
  type BackupStream,
  type UserList,
  snapshotPrefix,
  chunkName,
  readChunkHeader,
  streamName,
  parseName,
  partNames,
  partName,
  type SnapshotId,
  slotsOfShard,
  shardsIn,
} from "./archive.ts";
import { ClockTimeline } from "./clock-steps.ts";
import { type StreamHistory, NO_HISTORY, type Layout } from "./history.ts";
import {
  type ChunkRun,
  type StreamListing,
  idOf,
  lastRuns,
  latestRuns,
  listStream,
  parentIdOf,
  parentPattern,
  storedParts,
  strayObjects,
  streamsIn,
} from "./listing.ts";
import { type RetentionSetting, newestRetention } from "./retention.ts";

/** An unbroken series of chunks, oldest first, with the last header. A fork or a loss makes several. */
export interface ChunkChain {
  readonly runs: readonly ChunkRun[];
  readonly header: ChunkHeader;
  /** The chain has all entries whose stamps are above this one. */
  readonly afterStamp: number;
}

export interface StreamContents extends StreamListing {
  /** The chain that has followed the cluster furthest comes first. It need not be the longest. */
  readonly chains: ChunkChain[];
  /** The snapshots that have all their parts, newest first. */
  readonly snapshots: BackupSnapshot[];
  /** Like `snapshots`, but also those that lack parts. */
  readonly lastParts: BackupSnapshot[];
  /** The objects that are referenced but missing. A name that is only partly known ends in `*`. */
  readonly missing: string[];
  /** Newest first. */
  readonly users: UserList[];
  timeline: ClockTimeline;
  history: StreamHistory;
  /** Oldest first. A region can be removed several times, because its name can be used again. */
  removals: readonly Removal[];
  /** When a restore test of this stream last succeeded, in ms since 1970; 0 if none has. */
  restoreTestedMs: number;
}

/** The removal of a stream's region from the cluster, which discarded its undelivered writes. */
interface Removal {
  /** Until when the region is known to have delivered its writes, and when a backup noticed the removal. */
  readonly confirmedMs: number;
  readonly removedMs: number;
  /** From this stamp on, the stream follows a new region of the same name. `NEVER` if it does not. */
  readonly resumedStamp: number;
}

export interface BackupCatalog extends Pick<Archive, "shards" | "workers"> {
  readonly streams: readonly StreamContents[];
  /** Each is that of all streams together. `foreign` also has the objects outside of streams. */
  readonly foreign: readonly string[];
  readonly missing: readonly string[];
  readonly damaged: readonly string[];
  /** The retention periods that workers have announced to each other. */
  readonly retentions: readonly RetentionSetting[];
}

/** Limit on concurrent listings and header reads. A header is read with its chunk, of up to 16 MiB. */
const REQUESTS_AT_ONCE = 8;
const MISSING_PARTS_MAX = 100;
const LISTINGS_MAX = 3;

/** Lists the archive, or the streams that are wanted. Throws `TaskError`. */
export function* readCatalog(
  archive: Archive,
  isWanted: (stream: BackupStream) => boolean = () => true,
): Task<BackupCatalog> {
  return yield* catalogOf(archive, yield* listStreams(archive, (yield* streamsIn(archive)).filter(isWanted)));
}

export function listStreams(archive: Archive, streams: readonly BackupStream[]): Task<StreamListing[]> {
  return inParallel(streams, REQUESTS_AT_ONCE, (stream) => listStream(archive, stream));
}

/** Describes the streams up to their latest chunks, which also updates an old listing. Throws `TaskError`. */
export function* catalogOf(archive: Archive, listings: readonly StreamListing[]): Task<BackupCatalog> {
  const tests = yield* list(archive, RESTORE_TESTS);
  const retentions = yield* list(archive, RETENTION);
  // Listing can take minutes, so find the ends of all logs together, or the first would seem to lag.
  const runs = yield* inParallel(listings, 8 * REQUESTS_AT_ONCE, (listing) => latestRuns(archive, listing));
  const latest = listings
    .map((listing, at) => ({ ...listing, runs: runs[at] ?? [] }))
    .filter((listing) => listing.objects + listing.runs.length > 0);
  const streams = yield* inParallel(latest, REQUESTS_AT_ONCE, (listing) =>
    contentsFrom(archive, listing, tests),
  );
  return {
    shards: archive.shards,
    workers: archive.workers,
    streams: withRemovals(streams),
    foreign: [
      ...(yield* strayObjects(archive)),
      ...tests.filter((name) => !RESTORE_TEST_NAME.test(name)),
      ...retentions.filter((name) => retentionOfName(name) === null),
      ...listings.flatMap(({ foreign }) => foreign),
    ],
    missing: streams.flatMap(({ missing }) => missing),
    damaged: streams.flatMap(({ damaged }) => damaged),
    retentions: retentions.flatMap((name) => retentionOfName(name) ?? []),
  };
}

/** Lists the stream again if an abandoned fork is pruned before its last header has been read. */
function* contentsFrom(
  archive: Archive,
  first: StreamListing,
  tests: readonly string[],
): Task<StreamContents> {
  for (let listing = first, count = 1; ; listing = yield* listStream(archive, first), count++) {
    const stream = emptyStream(listing);
    const outcome = yield* attempt(describe(archive, stream, tests));
    if (!(outcome instanceof TaskError)) return stream;
    if (outcome.code !== "MISSING" || count === LISTINGS_MAX) throw outcome;
  }
}

function* describe(archive: Archive, stream: StreamContents, tests: readonly string[]): Task {
  const prefix = restoreTestPrefix(stream);
  const own = tests.filter((name) => name.startsWith(prefix) && RESTORE_TEST_NAME.test(name));
  stream.restoreTestedMs = Math.max(0, ...own.map((name) => Number(name.slice(prefix.length))));
  for (const named of (yield* list(archive, snapshotsFolder(stream))).map(parseName))
    if (named?.kind === "snapshot") stream.lastParts.push(named.snapshot);
  for (const snapshot of stream.lastParts.sort((a, b) => b.endedStamp - a.endedStamp)) {
    const lacking = yield* lackingParts(archive, stream, snapshot);
    if (lacking.length === 0) stream.snapshots.push(snapshot);
    stream.missing.push(...lacking);
  }
  yield* readChains(archive, stream);
  // The user lists are listed after the headers have been read, because those refer to them.
  for (const named of (yield* list(archive, usersFolder(stream))).map(parseName))
    if (named?.kind === "users") stream.users.push(named.at);
  stream.users.sort((a, b) => b.stamp - a.stamp);
  // Pruning removes the oldest user lists.
  for (const stamp of absentUserLists(stream))
    if (stamp > (stream.users.at(-1)?.stamp ?? 0)) stream.missing.push(`${usersFolder(stream)}${stamp}-*`);
}

/** A count that differs is checked by name, because the snapshot may have ended during the listing. */
function* lackingParts(archive: Archive, stream: StreamListing, snapshot: BackupSnapshot): Task<string[]> {
  const { count = 0 } = stream.partCounts.find((each) => isSameSnapshot(each, snapshot)) ?? {};
  if (count === snapshot.part) return [];
  const present = new Set([...(yield* storedParts(archive, stream, snapshot)), partName(stream, snapshot)]);
  const lacking: string[] = [];
  for (const name of partNames(stream, snapshot))
    if (!present.has(name) && lacking.push(name) === MISSING_PARTS_MAX) break;
  return lacking;
}

export function isSameSnapshot(one: SnapshotId, other: SnapshotId): boolean {
  return one.shard === other.shard && one.startMs === other.startMs && one.id === other.id;
}

export function emptyStream(listing: BackupStream & Partial<StreamListing>): StreamContents {
  return {
    runs: [],
    partCounts: [],
    objects: 0,
    foreign: [],
    damaged: [],
    ...listing,
    chains: [],
    snapshots: [],
    lastParts: [],
    missing: [],
    users: [],
    timeline: new ClockTimeline([]),
    history: NO_HISTORY,
    removals: [],
    restoreTestedMs: 0,
  };
}

/** Restores the methods that a catalog has lost by being sent to another process. */
export function received(catalog: BackupCatalog): BackupCatalog {
  for (const stream of catalog.streams) adoptHeaders(stream);
  return catalog;
}

export function contentsOf({ streams }: BackupCatalog, stream: BackupStream): StreamContents | undefined {
  return streams.find((each) => streamName(each) === streamName(stream));
}

/** Updates a catalog with one stream's latest header and snapshots, without another listing. */
export function withProgress(
  catalog: BackupCatalog,
  stream: BackupStream,
  head: Omit<ChunkChain, "runs">,
  snapshots: BackupSnapshot[],
): BackupCatalog {
  const listed = contentsOf(catalog, stream) ?? emptyStream(stream);
  const own = { ...listed, snapshots, chains: [{ ...head, runs: [] }, ...listed.chains] };
  adoptHeaders(own);
  return { ...catalog, streams: withRemovals([own, ...catalog.streams.filter((each) => each !== listed)]) };
}

function withRemovals(streams: readonly StreamContents[]): StreamContents[] {
  return streams.map((stream) => ({ ...stream, removals: removalsOf(stream, streams) }));
}

/** The archive's retention period; the default if it has no chunk yet. */
export function retentionOf({ streams, retentions }: BackupCatalog): RetentionSetting {
  const stored = streams.flatMap(({ chains }) => chains.map(({ header }) => header.retention));
  return newestRetention([...stored, ...retentions]);
}

/** The streams of one region, which restore its copy of the data regardless of other regions. */
export function catalogOfRegion(catalog: BackupCatalog, region: string): BackupCatalog {
  const own = catalog.streams.filter((stream) => stream.region === region);
  return { ...catalog, streams: own.map((stream) => ({ ...stream, history: NO_HISTORY, removals: [] })) };
}

/** A region was removed if a later layout has none of the members that it had in an `earlier` one. */
function isRemovedIn(later: Layout, earlier: Layout, region: string): boolean {
  const membersIn = ({ regions }: Layout) => regions.find(({ name }) => name === region);
  return (
    later.epoch > earlier.epoch && (membersIn(later)?.firstId ?? Infinity) > (membersIn(earlier)?.lastId ?? 0)
  );
}

function removalsOf(stream: StreamContents, streams: readonly StreamContents[]): Removal[] {
  const own = stream.history.layouts.filter(({ regions }) =>
    regions.some(({ name }) => name === stream.region),
  );
  return own.flatMap((layout, at) => {
    const isWithout = (later: Layout): boolean => isRemovedIn(later, layout, stream.region);
    const next = own[at + 1];
    if (next !== undefined && !isWithout(next)) return [];
    const observers = streams
      .filter(({ region }) => region !== stream.region)
      .flatMap(({ region, history: { layouts }, timeline }) => {
        const found = layouts.find(isWithout);
        if (found === undefined) return [];
        const before = layouts[layouts.indexOf(found) - 1];
        const isFirst = before === undefined || isRemovedIn(found, before, region);
        return { found, seenMs: timeline.timeOf(found.seen), isFirst };
      });
    if (observers.length === 0 && (next === undefined || next.regions.length === 1)) return [];
    const removedMs = Math.min(
      ...observers.map(({ seenMs }) => seenMs),
      next === undefined ? NEVER : stream.timeline.timeOf(next.seen),
    );
    // A stream cannot tell when the region was cut off if it began after the removal, or if its own region
    // was added again since.
    const confirmed = observers.filter(({ isFirst }) => !isFirst).map(({ found }) => found.confirmedMs);
    return {
      confirmedMs: confirmed.length === 0 ? removedMs : Math.max(...confirmed),
      removedMs,
      resumedStamp: next?.seen.stamp ?? NEVER,
    };
  });
}

/** In a restore to `atMs`, objects from before this stamp belong to a removed region; 0 if none do. */
export function discardedBefore({ removals }: StreamContents, atMs: number): number {
  return removals.findLast(({ removedMs }) => removedMs <= atMs)?.resumedStamp ?? 0;
}

/** The stamps of the user lists that are referenced in the stream but missing from it. */
export function absentUserLists({ users, chains }: StreamContents): number[] {
  const stamps = new Set([
    ...users.map(({ prior }) => prior),
    ...chains.map(({ header }) => header.usersStamp),
  ]);
  for (const { stamp } of users) stamps.delete(stamp);
  return [...stamps].filter((stamp) => stamp > 0);
}

function* readChains(archive: Archive, stream: StreamContents): Task {
  const byId = new Map(stream.runs.map((run) => [idOf(run.last), run]));
  const parentOf = ({ first }: ChunkRun): ChunkRun | undefined => byId.get(parentIdOf(first));
  for (const end of lastRuns(stream.runs).sort(
    (a, b) => b.last.sequence - a.last.sequence || b.last.id - a.last.id,
  )) {
    const runs: ChunkRun[] = [];
    for (let run: ChunkRun | undefined = end; run !== undefined; run = parentOf(run)) runs.push(run);
    runs.reverse();
    const header = yield* readChunkHeader(archive, chunkName(stream, end.last));
    stream.chains.push({ runs, header, afterStamp: logAfter(runs[0]?.first ?? end.first) });
  }
  adoptHeaders(stream);
  // Pruning removes the oldest chunks, but none that a snapshot needs.
  const neededFrom = Math.min(...stream.snapshots.map(({ logFrom }) => logFrom));
  for (const run of stream.runs)
    if (parentOf(run) === undefined && logAfter(run.first) >= neededFrom)
      stream.missing.push(parentPattern(stream, run.first));
}

function adoptHeaders(stream: StreamContents): void {
  stream.chains.sort((a, b) => b.header.coverage.lastChecked.stamp - a.header.coverage.lastChecked.stamp);
  stream.timeline = new ClockTimeline(stream.chains.flatMap(({ header }) => header.steps));
  stream.history = stream.chains[0]?.header.history ?? NO_HISTORY;
}

function logAfter(first: LogChunk): number {
  return first.sequence === 1 ? -Infinity : first.priorStamp;
}

export function streamsOf({ streams, shards }: BackupCatalog, shard: number): StreamContents[] {
  const { first } = slotsOfShard(shard, shards);
  return streams.filter(({ slots }) => slots.first <= first && first <= slots.last);
}

/** The time until which a stream has followed the cluster. */
export function endMsOf({ chains: [chain], timeline }: StreamContents): number {
  return chain === undefined ? 0 : timeline.timeOf(chain.header.coverage.lastChecked);
}

/** Since when a stream's region may not serve a namespace; `NEVER` if it does, and null if it is unlisted. */
export function absentMsOf(
  { chains: [chain], timeline }: StreamContents,
  namespace: NamespaceId,
): number | null {
  const listed = chain?.header.coverage.namespaces.find(({ id }) => id === namespace);
  if (listed === undefined) return null;
  return listed.absentSince === null ? NEVER : timeline.timeOf(listed.absentSince);
}

/** The earliest instant that can be restored from a snapshot. */
export function timeOfSnapshot(
  { timeline }: Pick<StreamContents, "timeline">,
  snapshot: BackupSnapshot,
): number {
  return timeline.timeOf({ stamp: snapshot.endedStamp, ms: snapshot.endedMs });
}

/** Until when a snapshot and the log have all writes of a namespace; 0 if the log begins too late. */
export function completeMsOf(
  { chains, timeline }: StreamContents,
  snapshot: BackupSnapshot,
  namespace: NamespaceId,
): number {
  // A namespace that is not listed in a header was created later, and was empty until then.
  const times = chains
    .filter(({ afterStamp }) => snapshot.logFrom > afterStamp)
    .map(({ header: { gaps, coverage } }) =>
      Math.min(
        completeUntil(gaps, namespace, snapshot.beganStamp, (at) => timeline.timeOf(at)),
        timeline.timeOf(coverage.lastChecked),
      ),
    );
  return Math.max(0, ...times);
}

/** The name prefixes of snapshots that are missing entirely, except those of removed regions. */
export function missingSnapshots({ streams, shards }: BackupCatalog): string[] {
  return streams.flatMap((stream) => {
    if (stream.removals.at(-1)?.resumedStamp === NEVER) return [];
    const present = new Set(stream.snapshots.map(({ shard }) => shard));
    return shardsIn(stream.slots, shards).flatMap((shard) =>
      present.has(shard) ? [] : [`${snapshotPrefix(stream, shard)}*`],
    );
  });
}
