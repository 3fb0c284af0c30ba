/** Answers questions about an archive's contents. Every function throws `TaskError`. */
import { type Bytes, EMPTY_BYTES, bytesEqual } from "../base/bytes.ts";
import { type Task, TaskError, attempt } from "../base/task.ts";
import { type JournalChange, readChanges } from "./changes/journal-call.ts";
import { SLOTS } from "../algorithms/ring/slot.ts";
import { slotOfRecordKey, keyOfRecordKey } from "../storage/keyspace.ts";
import { msOfHlc } from "../algorithms/version/hlc.ts";
import { sameRecord } from "../algorithms/version/reconcile.ts";
import {
  type Archive,
  DAMAGED,
  snapshotPages,
  chunkName,
  decoded,
  partName,
  partNames,
  usersName,
} from "./archive.ts";
import { type BackupCatalog, timeOfSnapshot, catalogOfRegion } from "./catalog.ts";
import { type Period, contains } from "./periods.ts";
import { coveredPeriods } from "./restorable.ts";
import { mergeArchived, sameJoin, liveValues, sameValues } from "./values.ts";
import type { FollowedNamespace } from "./changes/coverage.ts";
import { LATEST, type RestoreSource, isIntact, planShard } from "./plan.ts";
import { replay } from "./replay.ts";
import type { RestoreDeps, RestoredKey } from "./restore.ts";

/** The hybrid clock of a journal entry is never this far behind its time. */
const BEHIND_MS_MAX = 60_000;

/** Calls `visit` for each entry of the log in a period, in no particular order. A write may appear more than once. */
export function* changesBetween(
  archive: Archive,
  { streams }: BackupCatalog,
  { fromMs, toMs }: Period,
  visit: (change: JournalChange) => void,
): Task {
  for (const stream of streams)
    for (const chunk of stream.chunks) {
      const isOutside = chunk.lowMs > toMs || msOfHlc(chunk.highStamp) + BEHIND_MS_MAX < fromMs;
      if (chunk.highStamp === 0 || (isOutside && stream.timeline.uncertain.length === 0)) continue;
      for (const change of readChanges(yield* archive.body(chunkName(stream, chunk)))) {
        const ms = stream.timeline.timeOf(change);
        if (ms >= fromMs && ms <= toMs) visit({ ...change, ms });
      }
    }
}

/** The states that one key went through, oldest first, each with the time at which the archive first has it. */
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
      ({ shard }) => shard === Math.floor((slot * archive.shards) / SLOTS),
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
 * Passes to `visit` the keys with writes that only a removed region had, each with its last values there (none for a delete). Throws with
 * the code `REGION` if the archive cannot tell.
 */
export function* discardedKeys(
  { archive, catalog, spill, omissions }: Pick<RestoreDeps, "archive" | "catalog" | "spill" | "omissions">,
  region: string,
  { id, firstPolicy: policy }: FollowedNamespace,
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
  const removed = catalogOfRegion(catalog, region).streams.map((stream) => ({
    ...stream,
    snapshots: stream.snapshots.filter(({ beganStamp }) => beganStamp < resumedStamp),
  }));
  const others = catalog.streams.filter((stream) => stream.region !== region);
  const resumed = catalog.streams
    .flatMap(({ history }) => history.layouts)
    .find(({ seen }) => seen.stamp === resumedStamp);
  const instants = [removedMs, Math.max(removedMs, resumed?.checked.ms ?? LATEST)];
  const slots = { first: 0, last: SLOTS - 1 };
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
 * Wraps the archive to store a marker for each damaged object that is read, so that the backup process reports itself as
 * incomplete. A reader without write permission continues without the marker.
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

/** Reads the given section of every object in the streams, and returns an error for each invalid object. Updates the damage markers. */
export function* checkObjects(
  archive: Archive,
  { streams }: BackupCatalog,
  section: "header" | "body",
  onProgress: (done: number, count: number) => void,
): Task<TaskError[]> {
  const names = streams.flatMap((stream) => [
    ...stream.chunks.map((chunk) => chunkName(stream, chunk)),
    ...stream.parts.map((part) => partName(stream, part)),
    ...stream.users.map((at) => usersName(stream, at)),
  ]);
  const errors: TaskError[] = [];
  const marking = markingDamage(archive);
  const outdatedMarkers = new Set(yield* archive.list(DAMAGED));
  for (const [at, name] of names.entries()) {
    const outcome = yield* attempt(marking[section](name));
    if (outcome instanceof TaskError && !["DAMAGED", "FOREIGN", "MISSING"].includes(outcome.code))
      throw outcome;
    // An object that has disappeared since the listing was pruned. The catalog reports objects that are needed but missing.
    if (outcome instanceof TaskError && outcome.code !== "MISSING") {
      errors.push(outcome);
      outdatedMarkers.delete(DAMAGED + name);
    }
    onProgress(at + 1, names.length);
  }
  for (const marker of outdatedMarkers) yield* attempt(archive.remove(marker));
  return errors;
}
