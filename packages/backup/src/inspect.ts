/** Answers questions about an archive's contents. Every function throws `TaskError`. */
import {
  ALL_SLOTS,
  type Bytes,
  EMPTY_BYTES,
  type JournalChange,
  type Share,
  type Task,
  TaskError,
  WHOLE,
  assert,
  attempt,
  bytesEqual,
  hash32,
  inParallel,
  keyOfRecordKey,
  msOfHlc,
  readChanges,
  sameRecord,
  slotOfRecordKey,
  utf8Encode,
  wait,
} from "@kvorum/core/for-backup";
import {
  type Archive,
  DAMAGED,
  type BackupStream,
  type LogChunk,
  logFolder,
  logFolderOf,
  partFolder,
  list,
  shardOfSlot,
  snapshotPages,
  chunkName,
  decoded,
  partName,
  partNames,
  usersName,
} from "./archive.ts";
import { type BackupCatalog, timeOfSnapshot, catalogOfRegion } from "./catalog.ts";
import { type ChunkRun, chunksIn, storedParts } from "./listing.ts";
import { type Period, contains } from "./periods.ts";
import { coveredPeriods } from "./restorable.ts";
import { mergeArchived, sameJoin, liveValues, sameValues } from "./values.ts";
import { namespacesNamed } from "./restore-selection.ts";
import { LATEST, type RestoreSource, isIntact, planShard } from "./plan.ts";
import { replay } from "./replay.ts";
import type { RestoreDeps, RestoredKey } from "./restore.ts";

/** The hybrid clock of a journal entry is never this far behind its time. */
const BEHIND_MS_MAX = 60_000;

/** Calls `visit` for each log entry in a period, in no order. A write may appear more than once. */
export function* changesBetween(
  archive: Archive,
  { streams }: BackupCatalog,
  { fromMs, toMs }: Period,
  visit: (change: JournalChange) => void,
): Task {
  for (const stream of streams) {
    const mayHaveEntries = ({ lowMs, highStamp }: Pick<LogChunk, "lowMs" | "highStamp">): boolean =>
      highStamp > 0 &&
      ((lowMs <= toMs && msOfHlc(highStamp) + BEHIND_MS_MAX >= fromMs) ||
        stream.timeline.uncertain.length > 0);
    for (const run of stream.runs.filter(mayHaveEntries))
      for (const chunk of (yield* chunksIn(archive, stream, run)).filter(mayHaveEntries))
        for (const change of readChanges(yield* archive.body(chunkName(stream, chunk)))) {
          const ms = stream.timeline.timeOf(change);
          if (ms >= fromMs && ms <= toMs) visit({ ...change, ms });
        }
  }
}

/** The states of one key, oldest first, each with the time at which the archive first has it. */
export function* historyOf(
  archive: Archive,
  catalog: BackupCatalog,
  storageKey: Bytes,
): Task<{ ms: number; record: Bytes }[]> {
  const slot = slotOfRecordKey(storageKey);
  const streams = catalog.streams.filter(({ slots }) => slots.first <= slot && slot <= slots.last);
  const found: { ms: number; record: Bytes }[] = [];
  for (const stream of streams)
    for (const snapshot of stream.snapshots.filter(
      ({ shard }) => shard === shardOfSlot(slot, archive.shards),
    ))
      for (const name of partNames(stream, snapshot))
        for (const { rows } of decoded(snapshotPages, name, yield* archive.body(name)))
          for (const { key, value } of rows)
            if (bytesEqual(key, storageKey))
              found.push({ ms: timeOfSnapshot(stream, snapshot), record: Uint8Array.from(value) });
  yield* changesBetween(
    archive,
    { ...catalog, streams },
    { fromMs: 0, toMs: Infinity },
    ({ storageKey: key, ms, record }) => {
      if (bytesEqual(key, storageKey)) found.push({ ms, record: Uint8Array.from(record) });
    },
  );
  const states: { ms: number; record: Bytes }[] = [];
  for (const { ms, record } of found.sort((a, b) => a.ms - b.ms)) {
    const before = states.at(-1)?.record ?? null;
    const merged = mergeArchived(before, record);
    if (!sameRecord(before, merged)) states.push({ ms, record: merged });
  }
  return states.filter(({ ms, record }, at) => !sameJoin(states[at - 1]?.record ?? null, record, ms));
}

/**
 * Passes to `visit` the keys with writes that only a removed region had, each with its last values there
 * (none for a delete). Throws with the code `REGION` if the archive cannot tell.
 */
export function* discardedKeys(
  { archive, catalog, spill, omissions }: Pick<RestoreDeps, "archive" | "catalog" | "spill" | "omissions">,
  region: string,
  name: string,
  visit: (keys: readonly RestoredKey[]) => Task,
): Task {
  const removal = catalog.streams
    .flatMap((stream) => (stream.region === region ? stream.removals : []))
    .at(-1);
  if (removal === undefined)
    throw new TaskError(
      "REGION",
      `the archive does not show that ${region} was removed; it needs a backup of that region, and a later one of another region`,
    );
  const { removedMs, resumedStamp } = removal;
  const [namespace] = namespacesNamed(catalog, name, removedMs);
  assert(namespace !== undefined, "a name that no namespace has had is refused");
  const { id, firstPolicy: policy } = namespace;
  const removed = catalogOfRegion(catalog, region).streams.map((stream) => ({
    ...stream,
    snapshots: stream.snapshots.filter(({ beganStamp }) => beganStamp < resumedStamp),
  }));
  const others = catalog.streams.filter((stream) => stream.region !== region);
  const resumed = catalog.streams
    .flatMap(({ history }) => history.layouts)
    .find(({ seen }) => seen.stamp === resumedStamp);
  const instants = [removedMs, Math.max(removedMs, resumed?.checked.ms ?? LATEST)];
  const slots = ALL_SLOTS;
  if (!coveredPeriods({ ...catalog, streams: others }, [id], slots).some((each) => contains(each, removedMs)))
    omissions.addWarning(
      `no other region has a complete backup from when ${region} was removed, so some of these writes may not have been lost`,
    );
  if (!isIntact({ ...catalog, streams: removed }, [id], slots))
    omissions.addWarning(`the backup of ${region} is missing objects, so more writes may have been lost`);
  const sourcesOf = (shard: number): RestoreSource[] =>
    [others, removed].flatMap((streams, only) => {
      const { sources } = planShard({ ...catalog, streams }, shard, id, { fromMs: removedMs, toMs: LATEST });
      return sources.map((source) => ({ ...source, only }));
    });
  const options = { namespaces: [id], slots, instants, accepts: () => true, sourcesOf };
  yield* replay(archive, catalog, options, spill, function* ({ keys }) {
    yield* visit(
      keys.flatMap(({ key, records: [kept = null, own = null] }) => {
        if (own === null || sameRecord(kept, mergeArchived(kept, own))) return [];
        const values = liveValues(own, policy, removedMs);
        const isUnwritten =
          sameValues(values, liveValues(kept, policy, removedMs)) &&
          sameValues(values, liveValues(mergeArchived(kept, own), policy, removedMs));
        return isUnwritten ? [] : { key: keyOfRecordKey(key), values };
      }),
    );
    return true;
  });
}

/**
 * Wraps the archive to store a marker for each damaged object that is read, so that the backup process
 * reports itself as incomplete. A reader without write permission continues without the marker.
 */
export function markingDamage(archive: Archive): Archive {
  function* read(part: "header" | "body", name: string): Task<Bytes> {
    const outcome = yield* attempt(archive[part](name));
    if (!(outcome instanceof TaskError)) return outcome;
    if (["DAMAGED", "FOREIGN"].includes(outcome.code))
      yield* attempt(archive.put(DAMAGED + name, EMPTY_BYTES, EMPTY_BYTES));
    throw outcome;
  }
  return { ...archive, header: (name) => read("header", name), body: (name) => read("body", name) };
}

const READS_AT_ONCE = 4;
/** A verification stops when it has found this many invalid objects. */
const ERRORS_MAX = 1_000;

/** Objects whose names fit into memory, under the name of their folder or of the only one. */
type Group = [name: string, objects: () => Task<string[]>];

function single(name: string): Group {
  return [name, () => wait((resume) => resume([name]))];
}

function objectGroups(archive: Archive, { streams }: BackupCatalog): Group[] {
  function* chunkNames(stream: BackupStream, run: ChunkRun): Task<string[]> {
    return (yield* chunksIn(archive, stream, run)).map((chunk) => chunkName(stream, chunk));
  }
  return streams.flatMap((stream) => [
    ...stream.runs.map((run): Group => [
      logFolder(stream, logFolderOf(run.last.sequence)),
      () => chunkNames(stream, run),
    ]),
    ...stream.partCounts.map((parts): Group => [
      partFolder(stream, parts),
      () => storedParts(archive, stream, parts),
    ]),
    ...stream.lastParts.map((part) => single(partName(stream, part))),
    ...stream.users.map((at) => single(usersName(stream, at))),
  ]);
}

/**
 * Reads the given section of every object in the streams, or of one worker's part of a machine's share.
 * Returns the number of objects, and a message for each invalid one. Updates the damage markers.
 */
export function* checkObjects(
  archive: Archive,
  catalog: BackupCatalog,
  section: "header" | "body",
  onProgress: (share: number, objects: number) => void,
  { machine = WHOLE, worker = WHOLE }: { readonly machine?: Share; readonly worker?: Share } = {},
): Task<{ objects: number; errors: string[] }> {
  // Machines may differ in their listings and their workers, so only a group's name decides which reads it.
  const isOwn = (name: string): boolean => {
    const hash = hash32(utf8Encode(name), 0, name.length, 0) >>> 0;
    const turn = Math.floor(hash / machine.count);
    return hash % machine.count === machine.number - 1 && turn % worker.count === worker.number - 1;
  };
  const groups = objectGroups(archive, catalog).filter(([name]) => isOwn(name));
  const result = { objects: 0, errors: new Array<string>() };
  const marking = markingDamage(archive);
  const damaged = new Set(catalog.damaged);
  for (const marker of yield* list(archive, DAMAGED))
    if (isOwn(marker) && (yield* isGone(archive, marker.slice(DAMAGED.length))))
      yield* attempt(archive.remove(marker));
  for (const [at, [, names]] of groups.entries())
    yield* inParallel(yield* names(), READS_AT_ONCE, function* (name) {
      if (result.errors.length >= ERRORS_MAX) return;
      const outcome = yield* attempt(marking[section](name));
      if (outcome instanceof TaskError && !["DAMAGED", "FOREIGN", "MISSING"].includes(outcome.code))
        throw outcome;
      // An object that has vanished since the listing was pruned. The catalog reports needed ones.
      if (outcome instanceof TaskError && outcome.code !== "MISSING") result.errors.push(outcome.message);
      else if (damaged.has(name)) yield* attempt(archive.remove(DAMAGED + name));
      onProgress(at / groups.length, ++result.objects);
    });
  if (result.errors.length >= ERRORS_MAX)
    result.errors.push(`the verification stopped after ${ERRORS_MAX} invalid objects`);
  return result;
}

function* isGone(archive: Archive, name: string): Task<boolean> {
  const outcome = yield* attempt(archive.header(name));
  return outcome instanceof TaskError && outcome.code === "MISSING";
}
