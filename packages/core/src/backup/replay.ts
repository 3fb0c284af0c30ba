/**
 * Computes the records that keys had at given instants. The rule (design/backup.md#restoring): take a key's record from a snapshot that
 * ended before the instant, and merge into it every entry of the log whose stamp is at least its page's `logFrom`, and whose time is
 * not after the instant. Records merge in any order and any number of times, so repeats and overlaps do no harm.
 *
 * The log is read once, before anything is returned, and sorted into buckets of whole slots that fit into memory.
 */
import { assert } from "../base/assert.ts";
import { type ByteKeyed, ByteMap, keyHash } from "../base/byte-map.ts";
import { ByteWriter } from "../base/byte-writer.ts";
import { type Bytes, compareBytes } from "../base/bytes.ts";
import type { Task } from "../base/task.ts";
import { readChanges, writeChange } from "./changes/journal-call.ts";
import type { NamespaceId } from "../model/namespace.ts";
import type { SlotRange } from "../algorithms/ring/placement.ts";
import { SLOTS } from "../algorithms/ring/slot.ts";
import { isWithin, namespaceOfRecordKey, slotOfRecordKey } from "../storage/keyspace.ts";
import {
  type Archive,
  type SnapshotPage,
  type BackupStream,
  snapshotPages,
  chunkName,
  decoded,
  streamName,
  partNames,
  shardsIn,
} from "./archive.ts";
import type { BackupCatalog } from "./catalog.ts";
import { type RestoreSource, planShard } from "./plan.ts";
import { mergeArchived } from "./values.ts";

/** Temporary storage for the buckets that do not fit into memory. Both methods throw `TaskError`. */
export interface Spill {
  /** Returns an ID for `read`. `piece` may change afterward. */
  write(piece: Bytes): Task<number>;
  read(id: number): Task<Bytes>;
}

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
  /** The fraction of the slots that is done, from 0 to 1. */
  readonly share: number;
  /** All slots below this are done. */
  readonly slotEnd: number;
}

const BUCKET_BYTES = 16 * 1024 * 1024;
const BUFFERED_BYTES_MAX = 32 * 1024 * 1024;

/**
 * Calls `visit` with one bucket after the other, in the order of slots, until it returns false. It does not check for completeness;
 * callers use `assess` for that. Throws `TaskError`.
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
  const sources = plan.flatMap((each) => each.sources);
  const sizeOf = ({ stream, snapshot, loggedBytes }: RestoreSource): number =>
    (snapshot?.bytes ?? 0) + loggedBytes / shardsIn(stream.slots, archive.shards).length;
  const largest = Math.max(0, ...sources.map(sizeOf));
  let split = 1;
  while (split < SLOTS / archive.shards && largest / split > BUCKET_BYTES) split *= 2;
  const width = SLOTS / archive.shards / split;
  const accepts = (key: Bytes): boolean =>
    namespaces.has(namespaceOfRecordKey(key)) && isWithin(key, slots) && options.accepts(key);
  const log = new SortedLog(spill, width);
  for (const [name, source] of chunksOf(sources, period.toMs))
    yield* log.add(source, yield* archive.body(name), (key, ms) => ms <= period.toMs && accepts(key));

  for (const { shard, sources: own } of plan) {
    const snapshots = own.map((source) => new SnapshotReader(archive, source));
    for (let bucket = shard * split; bucket < (shard + 1) * split; bucket++) {
      const from = bucket * width;
      const to = (bucket + 1) * width;
      if (to <= slots.first || from > slots.last) continue;
      const keys = new Merger(options);
      for (const snapshot of snapshots) {
        for (const { rows } of yield* snapshot.pagesOf(from, to))
          for (const { key, value } of rows)
            if (isWithin(key, { first: from, last: to - 1 }) && accepts(key))
              keys.merge(key, value, snapshot.source.snapshotMs, snapshot.source.only);
        yield* log.take(snapshot.source.stream, bucket, (piece) => {
          for (const { storageKey, record, stamp, ms } of readChanges(piece))
            if (stamp >= snapshot.logFromOf(storageKey))
              keys.merge(storageKey, record, ms, snapshot.source.only);
        });
      }
      const share = Math.min(1, (to - slots.first) / (slots.last + 1 - slots.first));
      if (!(yield* visit({ keys: [...keys.found], share, slotEnd: to }))) return;
    }
  }
  assert(log.isEmpty, "every entry that was read from the log belongs to a bucket that was visited");
}

/** The names of the chunks that may have entries for these sources up to `untilMs`, each with a source of its stream. */
function chunksOf(sources: readonly RestoreSource[], untilMs: number): Map<string, RestoreSource> {
  const earliest = new Map<BackupStream, RestoreSource>();
  for (const source of sources)
    if (source.logFrom < (earliest.get(source.stream)?.logFrom ?? Infinity))
      earliest.set(source.stream, source);
  const names = new Map<string, RestoreSource>();
  for (const source of earliest.values()) {
    const { stream, chunks, logFrom, timeline } = source;
    for (const chunk of chunks)
      if (chunk.highStamp >= Math.max(1, logFrom) && (chunk.lowMs <= untilMs || !timeline.isSteady))
        names.set(chunkName(stream, chunk), source);
  }
  return names;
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
    if (ms > this.#laterMs) known.later.push(record);
    for (const [at, instant] of this.#instants.entries())
      if (ms <= instant && at === (only ?? at))
        known.records[at] = mergeArchived(known.records[at] ?? null, record);
  }
}

/** The log's entries by stream and bucket. */
class SortedLog {
  readonly #spill: Spill;
  readonly #width: number;
  readonly #buckets = new Map<string, Map<number, { out: ByteWriter; readonly pieces: number[] }>>();
  #bytes = 0;

  constructor(spill: Spill, width: number) {
    this.#spill = spill;
    this.#width = width;
  }

  get isEmpty(): boolean {
    return [...this.#buckets.values()].every(({ size }) => size === 0);
  }

  *add(
    { stream, timeline }: RestoreSource,
    changes: Bytes,
    isWanted: (storageKey: Bytes, ms: number) => boolean,
  ): Task {
    const buckets =
      this.#buckets.get(streamName(stream)) ??
      new Map<number, { out: ByteWriter; readonly pieces: number[] }>();
    this.#buckets.set(streamName(stream), buckets);
    for (const change of readChanges(changes)) {
      const { storageKey, record, stamp } = change;
      const ms = timeline.timeOf(change);
      if (!isWanted(storageKey, ms)) continue;
      const at = Math.floor(slotOfRecordKey(storageKey) / this.#width);
      const bucket = buckets.get(at) ?? { out: new ByteWriter(), pieces: [] };
      buckets.set(at, bucket);
      writeChange(bucket.out, { stamp, ms }, storageKey, record);
      this.#bytes += storageKey.length + record.length;
    }
    if (this.#bytes < BUFFERED_BYTES_MAX) return;
    this.#bytes = 0;
    for (const each of this.#buckets.values())
      for (const bucket of each.values()) {
        if (bucket.out.length > 0) bucket.pieces.push(yield* this.#spill.write(bucket.out.view()));
        bucket.out = new ByteWriter(0);
      }
  }

  /** Passes a bucket's changes to `use`, piece by piece, and discards them. */
  *take(stream: BackupStream, at: number, use: (changes: Bytes) => void): Task {
    const buckets = this.#buckets.get(streamName(stream));
    const bucket = buckets?.get(at);
    buckets?.delete(at);
    for (const id of bucket?.pieces ?? []) use(yield* this.#spill.read(id));
    if (bucket !== undefined) use(bucket.out.view());
  }
}

/** Reads a snapshot from its first part to its last, and holds only the pages of one bucket. */
class SnapshotReader {
  readonly #archive: Archive;
  readonly source: RestoreSource;
  readonly #names: string[];
  #pages: SnapshotPage[] = [];

  constructor(archive: Archive, source: RestoreSource) {
    const { stream, snapshot } = source;
    this.#archive = archive;
    this.source = source;
    this.#names = snapshot === null ? [] : partNames(stream, snapshot);
  }

  /** Returns all pages with keys in the slots from `from` to below `to`, and perhaps some after these. */
  *pagesOf(from: number, to: number): Task<readonly SnapshotPage[]> {
    for (;;) {
      this.#pages = this.#pages.slice(
        Math.max(
          0,
          this.#pages.findLastIndex((page) => slotOfRecordKey(page.from) < from),
        ),
      );
      const last = this.#pages.at(-1);
      const name = last !== undefined && slotOfRecordKey(last.from) >= to ? undefined : this.#names.shift();
      if (name === undefined) return this.#pages;
      this.#pages.push(...decoded(snapshotPages, name, yield* this.#archive.body(name)));
    }
  }

  /** `logFrom` of the page that covers the key's position. The key must be in the last bucket that was asked for. */
  logFromOf(storageKey: Bytes): number {
    let low = 0;
    let high = this.#pages.length - 1;
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (compareBytes(this.#pages[middle]?.from ?? storageKey, storageKey) <= 0) low = middle;
      else high = middle - 1;
    }
    return Math.max(this.#pages[low]?.logFrom ?? 0, this.source.logFrom);
  }
}
