/**
 * Computes the records that keys had at given instants. The rule (design/backup.md#restoring): take a key's
 * record from a snapshot that ended before the instant, and merge into it every entry of the log whose stamp
 * is at least its page's `logFrom`, and whose time is not after the instant. Records merge in any order and
 * any number of times, so repeats and overlaps do no harm.
 *
 * The log of each stream is sorted by key, and then merged with the snapshots, which are in that order
 * already.
 */
import {
  type ByteKeyed,
  ByteMap,
  type Bytes,
  type JournalChange,
  type NamespaceId,
  type SlotRange,
  type Task,
  assert,
  bytesEqual,
  compareBytes,
  isWithin,
  keyHash,
  namespaceOfRecordKey,
  readChanges,
  slotOfRecordKey,
  slotStart,
} from "@kvorum/core/for-backup";
import {
  type Archive,
  type LogChunk,
  snapshotPages,
  chunkName,
  decoded,
  streamName,
  partNames,
  shardOfSlot,
  shardsIn,
  slotsOfShard,
} from "./archive.ts";
import type { BackupCatalog } from "./catalog.ts";
import { chunksIn } from "./listing.ts";
import { type RestoreSource, planShard } from "./plan.ts";
import { Cursor, type Keyed, LogSorter, type Pieces, type Spill, merged } from "./sorting.ts";
import { mergeArchived } from "./values.ts";

export interface ReplayOptions {
  /** Namespaces that are restored from the same objects: one, or a group of `groupsOf`. */
  readonly namespaces: readonly NamespaceId[];
  readonly slots: SlotRange;
  /** In ms since 1970, ascending. The last may be `LATEST`. */
  readonly instants: readonly number[];
  /** Selects among the storage keys of the namespaces and the slots. */
  readonly accepts: (storageKey: Bytes) => boolean;
  /** Whether to fill in `KeyRecords.later`. */
  readonly keepsLater?: boolean;
  /** Replaces the plan of each shard. */
  readonly sourcesOf?: (shard: number) => readonly RestoreSource[];
}

/** A storage key, and its record at each instant. */
export interface KeyRecords extends ByteKeyed {
  readonly records: (Bytes | null)[];
  /** Each record that was stored after the first instant. */
  readonly later: Bytes[];
}

export interface Replayed {
  readonly keys: readonly KeyRecords[];
  /** All storage keys below this one are done. */
  readonly end: Bytes;
  /** The fraction of the slots that is entirely done, from 0 to 1. */
  readonly share: number;
}

/** Returns the fraction of `slots` that lies below the slot `end`. */
export function shareBefore(end: number, { first, last }: SlotRange): number {
  return (end - first) / (last + 1 - first);
}

/** A record from a snapshot or from the log, or, without a record, the beginning of a snapshot's page. */
interface Entry extends Keyed {
  readonly record: Bytes | null;
  readonly source: RestoreSource;
  /** The stamp of an entry of the log, the `logFrom` of a page, or `Infinity` for a snapshot's record. */
  readonly stamp: number;
  readonly ms: number;
}

/** A key takes about this much memory in addition to its name and record. */
const ENTRY_BYTES = 256;

/**
 * Calls `visit` with one batch of keys after the other, in the order of storage keys, until it returns false.
 * It does not check for completeness; callers use `choose` for that. Throws `TaskError`.
 */
export function* replay(
  archive: Archive,
  catalog: BackupCatalog,
  options: ReplayOptions,
  spill: Spill,
  visit: (replayed: Replayed) => Task<boolean>,
): Task {
  const { slots, instants } = options;
  const [namespace = 0] = options.namespaces;
  const namespaces = new Set(options.namespaces);
  const period = { fromMs: instants[0] ?? 0, toMs: instants.at(-1) ?? 0 };
  const plan = shardsIn(slots, archive.shards).map((shard) => ({
    shard,
    sources: options.sourcesOf?.(shard) ?? planShard(catalog, shard, namespace, period).sources,
  }));
  const accepts = (key: Bytes): boolean =>
    namespaces.has(namespaceOfRecordKey(key)) && isWithin(key, slots) && options.accepts(key);
  // A log is sorted only when its first shard is reached, so temporary files hold one range of slots.
  const logs = new Map<string, Cursor<JournalChange>>();
  for (const { shard, sources } of plan) {
    const { last } = slotsOfShard(shard, archive.shards);
    const end = slotStart(Math.min(last, slots.last) + 1);
    const sequences = sources.map((source) => new Cursor(snapshotEntries(archive, source)).before(end));
    for (const source of sources) {
      const isSame = ({ stream }: RestoreSource): boolean => streamName(stream) === streamName(source.stream);
      // A stream can contribute two snapshots. Its log goes with the first.
      if (sources.find(isSame) !== source) continue;
      const readers = plan.filter((each) => each.sources.some(isSame));
      let log = logs.get(streamName(source.stream));
      if (log === undefined) {
        const logFrom = Math.min(
          ...readers.flatMap((each) => each.sources.filter(isSame)).map((each) => each.logFrom),
        );
        const shards = new Set(readers.map((each) => each.shard));
        const isRead = (key: Bytes): boolean =>
          accepts(key) && shards.has(shardOfSlot(slotOfRecordKey(key), archive.shards));
        log = yield* sortedLog(archive, { ...source, logFrom }, period.toMs, isRead, spill);
        logs.set(streamName(source.stream), log);
      }
      if (readers.at(-1)?.shard === shard) logs.delete(streamName(source.stream));
      // Sources for another instant have their own snapshot, and so their own beginning of the log.
      const other = sources.find((each) => isSame(each) && each.only !== source.only);
      sequences.push(logEntries(log.before(end), other === undefined ? [source] : [source, other]));
    }
    if (!(yield* mergeShard(merged(sequences), end, { ...options, accepts }, spill, visit))) return;
  }
}

/** Returns false if `visit` has ended the replay. */
function* mergeShard(
  pieces: Pieces<Entry>,
  shardEnd: Bytes,
  options: ReplayOptions,
  { memoryBytes }: Spill,
  visit: (replayed: Replayed) => Task<boolean>,
): Task<boolean> {
  const logFroms = new Map<RestoreSource, number>();
  let [keys, bytes, lastKey]: [Merger, number, Bytes | null] = [new Merger(options), 0, null];
  const endBatch = (end: Bytes): Task<boolean> =>
    visit({
      keys: [...keys.found],
      end,
      share: Math.max(0, shareBefore(slotOfRecordKey(end), options.slots)),
    });
  for (let entries = yield* pieces(); entries !== null; entries = yield* pieces())
    for (const { storageKey, record, source, stamp, ms } of entries) {
      if (bytes >= memoryBytes / 2 && lastKey !== null && !bytesEqual(lastKey, storageKey)) {
        assert(compareBytes(lastKey, storageKey) < 0, "a replay visits keys in order");
        if (!(yield* endBatch(storageKey))) return false;
        [keys, bytes] = [new Merger(options), 0];
      }
      // Keys that are not accepted count too, because an accepted one keeps its whole part in memory.
      bytes += ENTRY_BYTES + storageKey.length + (record?.length ?? 0);
      lastKey = storageKey;
      if (record === null) logFroms.set(source, stamp);
      else if (stamp >= Math.max(source.logFrom, logFroms.get(source) ?? 0) && options.accepts(storageKey))
        keys.merge(storageKey, record, ms, source.only);
    }
  return yield* endBatch(shardEnd);
}

function snapshotEntries(archive: Archive, source: RestoreSource): Pieces<Entry> {
  const { stream, snapshot, snapshotMs: ms } = source;
  const names = snapshot === null ? null : partNames(stream, snapshot);
  return function* () {
    const name = names?.next().value;
    if (name === undefined) return null;
    return decoded(snapshotPages, name, yield* archive.body(name)).flatMap(({ from, logFrom, rows }) => [
      { storageKey: from, record: null, source, stamp: logFrom, ms },
      ...rows.map(({ key, value }) => ({ storageKey: key, record: value, source, stamp: Infinity, ms })),
    ]);
  };
}

function logEntries(changes: Pieces<JournalChange>, sources: readonly RestoreSource[]): Pieces<Entry> {
  return function* () {
    const piece = yield* changes();
    return (
      piece?.flatMap(({ storageKey, record, stamp, ms }) =>
        sources.map((source) => ({ storageKey, record, source, stamp, ms })),
      ) ?? null
    );
  };
}

/** Reads the entries from the source's `logFrom` up to `untilMs`, and corrects their times. */
function* sortedLog(
  archive: Archive,
  { stream, runs, logFrom, timeline }: RestoreSource,
  untilMs: number,
  accepts: (storageKey: Bytes) => boolean,
  spill: Spill,
): Task<Cursor<JournalChange>> {
  const mayHaveEntries = ({ highStamp, lowMs }: Pick<LogChunk, "highStamp" | "lowMs">): boolean =>
    highStamp >= Math.max(1, logFrom) && (lowMs <= untilMs || !timeline.isSteady);
  function* wantedIn(body: Bytes): Generator<JournalChange> {
    for (const change of readChanges(body)) {
      const ms = accepts(change.storageKey) ? timeline.timeOf(change) : Infinity;
      if (ms <= untilMs) yield { ...change, ms };
    }
  }
  const sorter = new LogSorter(spill);
  for (const run of runs.filter(mayHaveEntries))
    for (const chunk of (yield* chunksIn(archive, stream, run, Math.max(1, logFrom))).filter(mayHaveEntries))
      yield* sorter.add(wantedIn(yield* archive.body(chunkName(stream, chunk))));
  return new Cursor(sorter.sorted());
}

class Merger {
  readonly #instants: readonly number[];
  readonly #laterMs: number;
  readonly found = new ByteMap<KeyRecords>();

  constructor({ instants, keepsLater = false }: ReplayOptions) {
    this.#instants = instants;
    this.#laterMs = keepsLater ? (instants[0] ?? 0) : Infinity;
  }

  /** Merges a record that was stored at `ms` into the key's records of all instants from then on. */
  merge(key: Bytes, record: Bytes, ms: number, only?: number): void {
    const hash = keyHash(key);
    let known = this.found.get(key, hash);
    if (known === null)
      this.found.set((known = { key, hash, records: this.#instants.map(() => null), later: [] }));
    if (ms > this.#laterMs && (only ?? 0) === 0) known.later.push(record);
    for (const [at, instant] of this.#instants.entries())
      if (ms <= instant && at === (only ?? at))
        known.records[at] = mergeArchived(known.records[at] ?? null, record);
  }
}
