/**
 * A restore test verifies a backup against the cluster: it reads some keys from a majority of their replicas, restores the same keys in
 * memory, and compares. Keys that change meanwhile are left out.
 */
import { type Bytes, EMPTY_BYTES, bytesEqual, compareBytes } from "../base/bytes.ts";
import { type Task, TaskError } from "../base/task.ts";
import { latin1Decode } from "../base/utf8.ts";
import type { FollowedNamespace } from "./changes/coverage.ts";
import type { ExportPage } from "./changes/export-page.ts";
import { bytesOfRows } from "../repair/pages/record-page.ts";
import type { SlotRange } from "../algorithms/ring/placement.ts";
import { bucketStart, namespaceOfRecordKey, slotOfRecordKey, slotStart } from "../storage/keyspace.ts";
import { mergeRecords, sameRecord } from "../algorithms/version/reconcile.ts";
import { type Archive, RESTORE_TESTS, restoreTestPrefix } from "./archive.ts";
import { type BackupCatalog, endMsOf, readCatalog, catalogOfRegion } from "./catalog.ts";
import { namespacesOf } from "./namespaces.ts";
import { coveredPeriods } from "./restorable.ts";
import { markingDamage } from "./inspect.ts";
import type { BackedUpRegion, BackupHost } from "./ports.ts";
import { type Replayed, type Spill, replay } from "./replay.ts";
import { liveValues, sameValues } from "./values.ts";

export interface RestoreTestDeps {
  readonly region: Pick<BackedUpRegion, "export">;
  /** The name of that region. Only its streams are restored, because those of others may have writes that have not arrived. */
  readonly regionName: string;
  readonly archive: Archive;
  readonly host: BackupHost;
  readonly spill: Spill;
}

export interface RestoreTestResult {
  /** The instant that was restored, and the slots. The last of them may have been compared only in part. */
  readonly atMs: number;
  readonly slots: SlotRange;
  /** Keys with a value that were compared, and keys that were left out because they changed. */
  readonly compared: number;
  readonly changed: number;
  /** The storage keys that differ. */
  readonly different: readonly Bytes[];
}

/** A restore test compares about this much, however large the cluster is. */
const SAMPLE_BYTES = 16 * 1024 * 1024;
/**
 * A key counts as changing if a member has stored it this close to the time of the read. The margin covers clock skew and writes in
 * flight.
 */
const SLACK_MS = 1_000;
const WAIT_MS_MAX = 60_000;

interface Sample {
  readonly records: Map<string, { readonly key: Bytes; readonly value: Bytes }>;
  /** The sample has every record from the first slot up to this storage key. */
  readonly end: Bytes;
  readonly fromMs: number;
  readonly toMs: number;
  /** The namespaces that the region serves. */
  readonly served: readonly number[];
}

/** Compares keys from `slots.first` on, and records a success in the archive. The backup has to be running. Throws `TaskError`. */
export function* runRestoreTest(deps: RestoreTestDeps, wanted: SlotRange): Task<RestoreTestResult> {
  const { archive, spill } = deps;
  const sample = yield* readSample(deps, wanted);
  const slots = { first: wanted.first, last: Math.min(wanted.last, slotOfRecordKey(sample.end)) };
  const [catalog, namespaces] = yield* completeFor(deps, slots, sample);
  const result = { atMs: sample.toMs, slots, compared: 0, changed: 0, different: new Array<Bytes>() };
  for (const { id: namespace, firstPolicy: policy } of namespaces) {
    const compare = (key: Bytes, before: Bytes | null, after: Bytes | null): void => {
      const actual = sample.records.get(latin1Decode(key))?.value ?? null;
      sample.records.delete(latin1Decode(key));
      // A journal may contain a write that reached no majority, so the restore may be ahead, but only for a key that exists in the cluster.
      const [restored, expected] = [after, actual === null ? null : mergeRecords(actual, after)].map(
        (record) => liveValues(record, policy, sample.toMs),
      );
      if (restored === undefined || expected === undefined) return;
      const isSame =
        sameValues(restored, expected) &&
        restored.every(
          ({ type, value }, at) =>
            type === expected[at]?.type && bytesEqual(value, expected[at]?.value ?? EMPTY_BYTES),
        );
      if (!sameRecord(before, after)) result.changed++;
      else if (!isSame) result.different.push(key);
      else if (restored.length > 0) result.compared++;
    };
    const options = {
      namespaces: [namespace],
      slots,
      instants: [sample.fromMs, sample.toMs],
      accepts: (key: Bytes) => compareBytes(key, sample.end) < 0,
    };
    yield* replay(markingDamage(archive), catalog, options, spill, function* ({ keys }: Replayed) {
      for (const { key, records } of keys) compare(key, records[0] ?? null, records[1] ?? null);
      // A backup process that runs a restore test must keep reading journals between buckets.
      yield* deps.host.sleep(0);
      return true;
    });
    for (const { key } of sample.records.values())
      if (namespaceOfRecordKey(key) === namespace) compare(key, null, null);
  }
  // A test that compared no key has proved nothing.
  if (result.different.length > 0 || result.compared === 0) return result;
  yield* recordSuccess(archive, catalog, result);
  return result;
}

/** A test counts only for the streams that it has restored. */
function* recordSuccess(
  archive: Archive,
  { streams }: BackupCatalog,
  { atMs, slots }: RestoreTestResult,
): Task {
  const older = yield* archive.list(RESTORE_TESTS);
  for (const stream of streams) {
    if (stream.slots.last < slots.first || slots.last < stream.slots.first || endMsOf(stream) < atMs)
      continue;
    const prefix = restoreTestPrefix(stream);
    yield* archive.put(`${prefix}${atMs}`, EMPTY_BYTES, EMPTY_BYTES);
    for (const name of older)
      if (name.startsWith(prefix) && name !== `${prefix}${atMs}`) yield* archive.remove(name);
  }
}

function* readSample({ region }: RestoreTestDeps, slots: SlotRange): Task<Sample> {
  const sample = {
    records: new Map<string, { key: Bytes; value: Bytes }>(),
    end: bucketStart(slots.first, 0, 0),
    fromMs: Infinity,
    toMs: 0,
    served: new Array<number>(),
  };
  for (let size = 0; size < SAMPLE_BYTES;) {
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
  { archive, host, regionName }: RestoreTestDeps,
  slots: SlotRange,
  sample: Sample,
): Task<[BackupCatalog, FollowedNamespace[]]> {
  for (const untilMs = host.nowMs() + WAIT_MS_MAX; ; yield* host.sleep(SLACK_MS)) {
    const whole = yield* readCatalog(archive);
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
