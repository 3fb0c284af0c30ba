/**
 * A restore test verifies a backup against the cluster: it reads some keys from a majority of their replicas,
 * restores the same keys in memory, and compares. Keys that change meanwhile are left out. It reads a limited
 * amount, however large the cluster is.
 *
 * The expected values come from the cluster alone. The archive may be ahead of them, because a journal can
 * have a write that no majority has yet.
 */
import {
  type Bytes,
  EMPTY_BYTES,
  type ExportPage,
  type FollowedNamespace,
  HLC_TICKS,
  type NamespaceId,
  type Row,
  type SlotRange,
  type Task,
  TaskError,
  type Version,
  bucketStart,
  bytesEqual,
  bytesOfRows,
  compareBytes,
  latestClock,
  latin1Decode,
  mergeRecords,
  namespaceOfRecordKey,
  sameRecord,
  slotOfRecordKey,
  slotStart,
} from "@kvorum/core/for-backup";
import {
  type Archive,
  type BackupStream,
  type LogChunk,
  RESTORE_TESTS,
  list,
  overlaps,
  restoreTestPrefix,
  shardOfSlot,
  shardsIn,
} from "./archive.ts";
import { type BackupCatalog, endMsOf, catalogOf, catalogOfRegion } from "./catalog.ts";
import { namespacesOf } from "./namespaces.ts";
import { coveredPeriods } from "./restorable.ts";
import { markingDamage } from "./inspect.ts";
import type { BackedUpRegion, BackupHost } from "./ports.ts";
import { type Replayed, replay } from "./replay.ts";
import type { Spill } from "./sorting.ts";
import { type ChunkRun, type StreamListing, chunksIn } from "./listing.ts";
import { type RestoreSource, planShard } from "./plan.ts";
import { liveValues, sameValues } from "./values.ts";

export interface RestoreTestDeps {
  readonly region: Pick<BackedUpRegion, "export">;
  /** Only this region's streams are restored, because others may have writes that have not arrived. */
  readonly regionName: string;
  /** The streams to choose from. The listing may be old, because their latest objects are listed again. */
  readonly listings: readonly StreamListing[];
  readonly archive: Archive;
  readonly host: BackupHost;
  readonly spill: Spill;
}

export interface RestoreTestResult {
  /** The instant that was restored, and the slots. The last of them may have been compared only in part. */
  readonly atMs: number;
  readonly slots: SlotRange;
  /** Keys with a value that were compared, and keys left out because their log was not read. */
  readonly compared: number;
  readonly changed: number;
  /** The storage keys that differ. */
  readonly different: readonly Bytes[];
}

/** A restore test compares about this much, however large the cluster is. */
const SAMPLE_BYTES = 16 * 1024 * 1024;
/**
 * A key counts as changing if a member has stored it this close to the time of the read. The margin covers
 * clock skew and writes in flight.
 */
const SLACK_MS = 1_000;
const WAIT_MS_MAX = 60_000;
/** By default, anti-entropy takes a third of this time to spread a write that only one replica has. */
const REPAIR_MS_MAX = 30_000;
const REREAD_EVERY_MS = 5_000;
/** A log of up to this many times `Spill.memoryBytes` is read whole. Of a larger one, only a sample is. */
const WHOLE_LOG_MAX = 8;
const EXCERPT_CHUNKS = 16;

interface Sample {
  readonly records: Map<string, { readonly key: Bytes; readonly value: Bytes }>;
  /** The sample has every record from the first slot up to this storage key. */
  readonly end: Bytes;
  readonly fromMs: number;
  readonly toMs: number;
  /** The namespaces that the region serves. */
  readonly served: readonly number[];
}

interface Scope extends Sample {
  readonly slots: SlotRange;
  /** When the replicas should have all writes from before the sample, in monotonic ms. */
  readonly repairedMs: number;
}

/** Compares keys from `slots.first` on, and records a success. Needs a running backup. Throws `TaskError`. */
export function* runRestoreTest(deps: RestoreTestDeps, wanted: SlotRange): Task<RestoreTestResult> {
  const sample = yield* readSample(deps, wanted);
  const slots = { first: wanted.first, last: Math.min(wanted.last, slotOfRecordKey(sample.end)) };
  const [catalog, namespaces] = yield* completeFor(deps, slots, sample);
  const scope = { ...sample, slots, repairedMs: deps.host.nowMs() + REPAIR_MS_MAX };
  // The archive must not decide which namespaces are compared.
  const unlisted = sample.served.filter((id) => !namespaces.some((each) => each.id === id));
  const different = [...sample.records.values()].flatMap(({ key }) =>
    unlisted.includes(namespaceOfRecordKey(key)) ? [key] : [],
  );
  const result = { atMs: sample.toMs, slots, compared: 0, changed: 0, different };
  for (const namespace of namespaces) {
    const period = { fromMs: sample.fromMs, toMs: sample.toMs };
    const plans = new Map(
      shardsIn(slots, catalog.shards).map((shard) => [
        shard,
        planShard(catalog, shard, namespace.id, period).sources,
      ]),
    );
    const wholeLog = { plans, isCovered: () => true };
    const excerpt = yield* excerptOf(deps, plans, sample, namespace.id);
    let found = yield* compare(deps, catalog, scope, namespace, excerpt ?? wholeLog);
    // A late write is not where its timestamp suggests, so only the whole log proves a difference.
    if (excerpt !== null && found.different.length > 0)
      found = yield* compare(deps, catalog, scope, namespace, wholeLog);
    result.compared += found.compared;
    result.changed += found.changed;
    result.different = [...result.different, ...found.different];
  }
  // A test that compared no key has proved nothing.
  if (result.different.length > 0 || result.compared === 0) return result;
  yield* recordSuccess(deps.archive, catalog, result);
  return result;
}

/** The objects that a test reads for each shard, and whether they should match the cluster's state. */
interface Reading {
  readonly plans: ReadonlyMap<number, readonly RestoreSource[]>;
  isCovered(storageKey: Bytes, record: Bytes | null): boolean;
}

/**
 * Chooses a few consecutive chunks, from the last write of a random key on. They cover the keys whose last
 * write is in them or in the snapshot. Returns null if the log is short enough to be read entirely.
 */
function* excerptOf(
  { archive, host, spill }: RestoreTestDeps,
  plans: Reading["plans"],
  { records }: Sample,
  namespace: NamespaceId,
): Task<Reading | null> {
  const sources = [...plans.values()].flat();
  if (sources.every(({ loggedBytes }) => loggedBytes <= WHOLE_LOG_MAX * spill.memoryBytes)) return null;
  const isInSnapshot = (key: Bytes, clock: number): boolean =>
    plans.get(shardOfSlot(slotOfRecordKey(key), archive.shards))?.every(({ logFrom }) => clock < logFrom) ===
    true;
  const clocks = [...records.values()]
    .filter(
      ({ key, value }) => namespaceOfRecordKey(key) === namespace && !isInSnapshot(key, latestClock(value)),
    )
    .map(({ value }) => latestClock(value));
  const fromStamp = clocks[host.random.u32() % clocks.length] ?? Infinity;
  const excerpts = new Map<BackupStream, ChunkRun[]>();
  for (const { stream, runs } of sources) {
    if (excerpts.has(stream)) continue;
    const chunks: LogChunk[] = [];
    for (const run of runs)
      if (run.highStamp >= fromStamp && chunks.length < EXCERPT_CHUNKS)
        for (const chunk of yield* chunksIn(archive, stream, run))
          if (chunk.highStamp >= fromStamp && chunks.length < EXCERPT_CHUNKS) chunks.push(chunk);
    excerpts.set(
      stream,
      chunks.map((chunk) => ({ ...chunk, first: chunk, last: chunk })),
    );
  }
  // Journals are read at different times, so the last chunk may lack writes before its highest stamp.
  const toStamp = Math.min(
    ...[...excerpts.values()].map((runs) =>
      runs.length < EXCERPT_CHUNKS ? Infinity : (runs.at(-1)?.highStamp ?? 0) - SLACK_MS * HLC_TICKS,
    ),
  );
  const shortened = (source: RestoreSource) => ({ ...source, runs: excerpts.get(source.stream) ?? [] });
  return {
    plans: new Map([...plans].map(([shard, own]) => [shard, own.map(shortened)])),
    isCovered(key, record) {
      const clock = latestClock(record);
      return record !== null && (isInSnapshot(key, clock) || (fromStamp <= clock && clock <= toStamp));
    },
  };
}

function* compare(
  deps: RestoreTestDeps,
  catalog: BackupCatalog,
  sample: Scope,
  { id: namespace, firstPolicy: policy }: FollowedNamespace,
  reading: Reading,
): Task<Pick<RestoreTestResult, "compared" | "changed" | "different">> {
  const { archive, host, spill } = deps;
  const result = { compared: 0, changed: 0, different: new Array<Bytes>() };
  const ahead: Row[] = [];
  const unseen = new Map(
    [...sample.records].filter(([, { key }]) => namespaceOfRecordKey(key) === namespace),
  );
  const valuesOf = (record: Bytes | null): Version[] => liveValues(record, policy, sample.toMs);
  const compareKey = (key: Bytes, before: Bytes | null, after: Bytes | null): void => {
    const actual = unseen.get(latin1Decode(key))?.value ?? null;
    unseen.delete(latin1Decode(key));
    const restored = valuesOf(after);
    const isSame = areEqual(restored, valuesOf(actual));
    if (!sameRecord(before, after) || !reading.isCovered(key, actual)) result.changed++;
    else if (isSame) result.compared += Math.min(1, restored.length);
    else if (
      after !== null &&
      !includes(actual, after) &&
      areEqual(restored, valuesOf(mergeRecords(actual, after)))
    )
      ahead.push({ key, value: after });
    else result.different.push(key);
  };
  const options = {
    namespaces: [namespace],
    slots: sample.slots,
    instants: [sample.fromMs, sample.toMs],
    accepts: (key: Bytes) => compareBytes(key, sample.end) < 0,
    sourcesOf: (shard: number) => reading.plans.get(shard) ?? [],
  };
  yield* replay(markingDamage(archive), catalog, options, spill, function* ({ keys, end }: Replayed) {
    for (const { key, records } of keys) compareKey(key, records[0] ?? null, records[1] ?? null);
    // A backup process that runs a restore test must keep reading journals between batches.
    yield* host.sleep(0);
    return compareBytes(end, sample.end) < 0;
  });
  for (const { key } of unseen.values()) compareKey(key, null, null);
  const unknown = yield* unknownToCluster(deps, ahead, sample);
  result.changed += ahead.length - unknown.length;
  return { ...result, different: [...result.different, ...unknown.map(({ key }) => key)] };
}

function areEqual(restored: readonly Version[], expected: readonly Version[]): boolean {
  return (
    sameValues(restored, expected) &&
    restored.every(
      ({ type, value }, at) =>
        type === expected[at]?.type && bytesEqual(value, expected[at]?.value ?? EMPTY_BYTES),
    )
  );
}

/** Whether `record` reflects all writes that `other` does. */
function includes(record: Bytes | null, other: Bytes | null): boolean {
  return sameRecord(mergeRecords(record, other), record);
}

/**
 * The archive may be ahead of the sample, because a journal can have a write that no majority has yet. Only
 * the cluster can confirm that, when its replicas have been repaired. Returns the rows that it has not.
 */
function* unknownToCluster(
  deps: RestoreTestDeps,
  ahead: readonly Row[],
  { slots, end, repairedMs }: Scope,
): Task<readonly Row[]> {
  for (let left = ahead; ; yield* deps.host.sleep(REREAD_EVERY_MS)) {
    if (left.length === 0) return left;
    const { records } = yield* readSample(deps, slots, end);
    left = left.filter(({ key, value }) => !includes(records.get(latin1Decode(key))?.value ?? null, value));
    if (left.length === 0 || deps.host.nowMs() >= repairedMs) return left;
  }
}

/** A test counts only for the streams that it has restored. */
function* recordSuccess(
  archive: Archive,
  { streams }: BackupCatalog,
  { atMs, slots }: RestoreTestResult,
): Task {
  const older = yield* list(archive, RESTORE_TESTS);
  for (const stream of streams) {
    if (!overlaps(stream.slots, slots) || endMsOf(stream) < atMs) continue;
    const prefix = restoreTestPrefix(stream);
    yield* archive.put(`${prefix}${atMs}`, EMPTY_BYTES, EMPTY_BYTES);
    for (const name of older)
      if (name.startsWith(prefix) && name !== `${prefix}${atMs}`) yield* archive.remove(name);
  }
}

/** Reads `SAMPLE_BYTES`, or with `end`, an earlier sample again. */
function* readSample({ region }: RestoreTestDeps, slots: SlotRange, end: Bytes | null = null): Task<Sample> {
  const sample = {
    records: new Map<string, { key: Bytes; value: Bytes }>(),
    end: bucketStart(slots.first, 0, 0),
    fromMs: Infinity,
    toMs: 0,
    served: new Array<number>(),
  };
  for (let size = 0; end === null ? size < SAMPLE_BYTES : compareBytes(sample.end, end) < 0;) {
    const page: ExportPage = yield* region.export({ from: sample.end, lastSlot: slots.last, namespace: 0 });
    for (const row of page.rows) sample.records.set(latin1Decode(row.key), row);
    size += bytesOfRows(page.rows);
    sample.fromMs = Math.min(sample.fromMs, page.began.ms - SLACK_MS);
    sample.toMs = Math.max(sample.toMs, page.endedMs + SLACK_MS);
    sample.served = [...page.namespaces];
    sample.end = page.next.length === 0 ? slotStart(slots.last + 1) : page.next;
    if (page.next.length === 0) break;
  }
  return sample;
}

/** Waits until the backup covers the time of the sample. */
function* completeFor(
  { archive, host, regionName, listings }: RestoreTestDeps,
  slots: SlotRange,
  sample: Sample,
): Task<[BackupCatalog, FollowedNamespace[]]> {
  const needed = listings.filter((stream) => overlaps(stream.slots, slots));
  for (const untilMs = host.nowMs() + WAIT_MS_MAX; ; yield* host.sleep(SLACK_MS)) {
    const whole = yield* catalogOf(archive, needed);
    const own = catalogOfRegion(whole, regionName);
    const catalog = own.streams.length === 0 ? whole : own;
    const periods = coveredPeriods(catalog, sample.served, slots);
    const period = periods.find(({ toMs }) => toMs >= sample.toMs);
    if (period !== undefined && period.fromMs <= sample.fromMs)
      return [catalog, namespacesOf(catalog).filter(({ id }) => sample.served.includes(id))];
    if (period !== undefined || host.nowMs() >= untilMs)
      throw new TaskError(
        "INCOMPLETE",
        "the backup is not complete: it does not cover the period in which the restore test sampled keys from the live cluster",
      );
  }
}
