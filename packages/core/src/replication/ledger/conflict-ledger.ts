/**
 * The conflict ledger of a member: versions that were dropped although the winner had not seen them. An entry
 * is appended before the record that drops the version, so a crash can leave an entry without a drop, but
 * never a drop without its entry.
 *
 * Bounded by bytes, entries and age; the oldest entries go first. Early removal is counted and reported.
 * Corrupt entries are left out of answers.
 */
import { assert } from "../../base/assert.ts";
import { keyHash } from "../../base/byte-map.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { Timer } from "../../base/timer-wheel.ts";
import type { Limits } from "../../model/limits.ts";
import type { MemberId } from "../../model/member.ts";
import type { NamespaceId } from "../../model/namespace.ts";
import type { Timers } from "../../control/timers.ts";
import type { Events } from "../../ports/events.ts";
import type { Durability, Storage, StorageError, StorageHandler } from "../../ports/storage.ts";
import type { KeyPlacement } from "../../cluster/topology/key-placement.ts";
import { type ConflictKind, encodeConflict, decodeConflict } from "../../storage/conflict-row.ts";
import {
  type ConflictPosition,
  conflictKey,
  keyOfRecordKey,
  namespaceOfRecordKey,
  conflictSpace,
  parseConflictKey,
  recordKey,
} from "../../storage/keyspace.ts";
import type { Reducer } from "../../storage/records/reducer.ts";
import { looksLikeLock } from "../../algorithms/merge/double-grant.ts";
import type { Dot, Version } from "../../algorithms/version/dot.ts";
import { type HybridClock, HLC_TICKS, msOfHlc } from "../../algorithms/version/hlc.ts";
import { losersOf, withoutLosers } from "../../algorithms/version/last-writer.ts";
import { versionCount } from "../../algorithms/version/record-layout.ts";
import { ConflictIndex, type IndexedConflict } from "./conflict-index.ts";
import { isMergeRecord } from "../../algorithms/version/record.ts";
import { RowScan, type RowScanHandler } from "../../storage/row-scan.ts";
import { slotOf } from "../../algorithms/ring/slot.ts";

export interface ConflictStatus {
  /** False until the entries that were on disk at startup have been loaded into the index. */
  readonly counted: boolean;
  readonly entries: number;
  readonly bytes: number;
  /** Time of the oldest entry in ms since 1970; 0 if the ledger is empty. */
  readonly oldestMs: number;
  /** Entries that the member has made since it started, without the copies that it stores for others. */
  readonly written: number;
  /** Entries evicted for lack of room before their retention ended, since the member started. */
  readonly overflowed: number;
  /**
   * For each namespace, when this member last logged what looks like a lock that two regions both granted, in
   * ms since 1970. A restart empties the list.
   */
  readonly doubleGrants: readonly { readonly namespace: string; readonly lastMs: number }[];
}

/** An entry has the same position in every ledger that stores it, so that readers recognize its copies. */
export interface LedgerEntry extends ConflictPosition {
  readonly row: Bytes;
}

export interface LedgerDeps {
  readonly self: MemberId;
  readonly storage: Storage;
  readonly clock: HybridClock;
  readonly timers: Timers;
  readonly limits: Limits;
  readonly events: Events;
  readonly placement: KeyPlacement;
}

const TRIM_INTERVAL_MS = 60_000;
/** Maximum entries removed in one event-loop iteration. Trimming continues after `TRIM_AGAIN_MS`. */
const TRIM_MAX = 1_000;
const TRIM_AGAIN_MS = 10;
/** Multiplying by this number spreads consecutive member IDs evenly over 32 bits. */
const GOLDEN_RATIO = 0x9e37_79b1;

export class ConflictLedger extends Timer implements Reducer, StorageHandler {
  readonly #deps: LedgerDeps;
  readonly #index = new ConflictIndex();
  /** Rows whose append has not completed, by their position. */
  readonly #unstored = new Map<string, Bytes>();
  readonly #doubleGrantMs = new Map<NamespaceId, number>();
  /** Number of `ConflictPage` reads in progress. */
  readers = 0;
  #counted = false;
  #waiting: (() => void)[] = [];
  #number: number;
  #written = 0;
  #overflowed = 0;
  #reportedMs = -Infinity;
  #reported = 0;

  constructor(deps: LedgerDeps) {
    super();
    this.#deps = deps;
    // Entries of different members, or from before and after a restart, must hardly ever share a position.
    this.#number = (deps.clock.reading() + Math.imul(deps.self, GOLDEN_RATIO)) >>> 0;
  }

  /** Loads the index of the entries on disk in the background, and starts periodic trimming. */
  start(): void {
    const { storage, timers } = this.#deps;
    timers.after(this, TRIM_INTERVAL_MS);
    new ConflictScan(storage, (items) => {
      // The scan may also have read entries that were added while it ran. Do not index those twice.
      const own = new Set(this.#index.below(null, null, Infinity).map(positionName));
      this.#index.addEarlier(items.filter((item) => !own.has(positionName(item))));
      this.#counted = true;
      this.#trim();
      const waiting = this.#waiting;
      this.#waiting = [];
      for (const resume of waiting) resume();
    }).start();
  }

  /** Calls `resume` once the index has been loaded from disk, which is at once except just after startup. */
  whenCounted(resume: () => void): void {
    if (this.#counted) resume();
    else this.#waiting.push(resume);
  }

  get index(): ConflictIndex {
    return this.#index;
  }

  /**
   * Returns the row of an entry whose append is still in flight, or null. Readers need it because other
   * replicas can acknowledge a write before this member has stored it.
   */
  unstoredRow(position: ConflictPosition): Bytes | null {
    return this.#unstored.get(positionName(position)) ?? null;
  }

  /** Under `lww`, logs the losing versions and keeps only the winner. Other records stay unchanged. */
  reduce(storageKey: Bytes, record: Bytes): Bytes {
    if (versionCount(record) < 2) return record;
    if (isMergeRecord(record) || !this.#deps.placement.isLww(namespaceOfRecordKey(storageKey))) return record;
    const lost = losersOf(record);
    for (const { loser, winner } of lost) this.#enter(storageKey, "concurrent", loser, winner.dot, "fsync");
    return lost.length === 0 ? record : withoutLosers(record);
  }

  /** Logs siblings that an overwrite replaces unread. Must be called before the overwrite is stored. */
  noteOverwritten(
    storageKey: Bytes,
    siblings: readonly Version[],
    winner: Dot,
    durability: Durability,
  ): void {
    for (const sibling of siblings) this.#enter(storageKey, "overwritten", sibling, winner, durability);
  }

  noteDisplaced(storageKey: Bytes, version: Version, by: Dot): void {
    this.#enter(storageKey, "concurrent", version, by, "fsync");
  }

  /** Notes that two regions created the key at once, if `loser` looks like a lock (`doubleGrants`). */
  noteCreatedTwice(storageKey: Bytes, loser: Version): void {
    if (!looksLikeLock(keyOfRecordKey(storageKey), loser)) return;
    this.#doubleGrantMs.set(namespaceOfRecordKey(storageKey), msOfHlc(this.#deps.clock.reading()));
  }

  remove(position: ConflictPosition): void {
    this.#index.remove(position);
    this.#deps.storage.append(conflictKey(position), null, "os", this, 0);
  }

  status(): ConflictStatus {
    const { size, bytes, oldest } = this.#index;
    return {
      counted: this.#counted,
      entries: size,
      bytes,
      oldestMs: oldest === null ? 0 : msOfHlc(oldest.instant),
      written: this.#written,
      overflowed: this.#overflowed,
      doubleGrants: [...this.#doubleGrantMs].flatMap(([id, lastMs]) => {
        const info = this.#deps.placement.namespace(id);
        return info === null ? [] : [{ namespace: info.name, lastMs }];
      }),
    };
  }

  override onTimer(): void {
    this.#deps.timers.after(this, TRIM_INTERVAL_MS);
    if (this.#counted) this.#trim();
  }

  onStored(_tag: number, error: StorageError | null): void {
    assert(error === null, "a failed append must stop the member instead of calling back");
  }

  onRows(): void {
    assert(false, "the ledger never reads from storage directly");
  }

  #enter(storageKey: Bytes, kind: ConflictKind, loser: Version, winner: Dot, durability: Durability): void {
    this.store(storageKey, this.newEntry(storageKey, kind, loser, winner), durability);
  }

  /** Builds an entry without storing it. */
  newEntry(storageKey: Bytes, kind: ConflictKind, loser: Version, winner: Dot): LedgerEntry {
    const { clock, limits } = this.#deps;
    const instant = Math.max(clock.reading(), this.#index.newest?.instant ?? 0);
    this.#number = (this.#number + 1) % 0x1_0000_0000;
    this.#written++;
    const row = encodeConflict(
      {
        instant,
        namespace: namespaceOfRecordKey(storageKey),
        key: keyOfRecordKey(storageKey),
        kind,
        dot: loser.dot,
        versionKind: loser.kind,
        type: loser.type,
        expiryMs: loser.expiryMs,
        value: loser.value,
        winner,
      },
      limits.conflictValueBytesMax,
    );
    return { instant, number: this.#number, row };
  }

  /** Stores an entry of this member or of another one. Storing an entry again changes nothing. */
  store(storageKey: Bytes, entry: LedgerEntry, durability: Durability, stored?: () => void): void {
    const { instant, number, row } = entry;
    const key = conflictKey(entry);
    const name = positionName(entry);
    const onStored: StorageHandler["onStored"] = (tag, error) => {
      this.onStored(tag, error);
      this.#unstored.delete(name);
      stored?.();
    };
    this.#index.add({ instant, number, keyHash: keyHash(storageKey), bytes: key.length + row.length });
    this.#unstored.set(name, row);
    this.#deps.storage.append(key, row, durability, { onStored, onRows: () => this.onRows() }, 0);
    if (this.#counted) this.#trim();
  }

  /** Removes up to `TRIM_MAX` of the oldest entries, while they have expired or the ledger is too large. */
  #trim(): void {
    const { storage, clock, limits } = this.#deps;
    const keptFrom = clock.reading() - limits.conflictRetentionMs * HLC_TICKS;
    for (let gone = 0; ; gone++) {
      const oldest = this.#index.oldest;
      if (oldest === null) break;
      const isOld = oldest.instant < keptFrom;
      const isFull =
        this.#index.bytes > limits.maxConflictLedgerBytes || this.#index.size > limits.conflictEntriesMax;
      if (!isOld && !isFull) break;
      if (gone === TRIM_MAX) {
        this.#deps.timers.after(this, TRIM_AGAIN_MS);
        break;
      }
      if (!isOld) this.#overflowed++;
      this.#index.removeOldest();
      storage.append(conflictKey(oldest), null, "os", this, 0);
    }
    this.#reportOverflow();
  }

  #reportOverflow(): void {
    const nowMs = this.#deps.timers.nowMs();
    if (this.#overflowed === this.#reported || nowMs < this.#reportedMs + TRIM_INTERVAL_MS) return;
    const dropped = this.#overflowed - this.#reported;
    this.#reported = this.#overflowed;
    this.#reportedMs = nowMs;
    const { maxConflictLedgerBytes, conflictEntriesMax } = this.#deps.limits;
    this.#deps.events.event(
      "error",
      "conflict-ledger-overflow",
      `the conflict ledger, which records values discarded in write conflicts, is full (maxConflictLedgerBytes ${maxConflictLedgerBytes}, at most ${conflictEntriesMax} entries): ${dropped} entries were evicted before their retention period ended; use KV.CONFLICTS to find out which keys are being written concurrently`,
      { dropped, entries: this.#index.size, bytes: this.#index.bytes },
    );
  }
}

function positionName({ instant, number }: ConflictPosition): string {
  return `${instant} ${number}`;
}

class ConflictScan implements RowScanHandler {
  readonly #storage: Storage;
  readonly #ended: (items: readonly IndexedConflict[]) => void;
  readonly #items: IndexedConflict[] = [];

  /** `ended` gets the entries on disk, oldest first. Corrupt rows count too, until they are trimmed. */
  constructor(storage: Storage, ended: (items: readonly IndexedConflict[]) => void) {
    this.#storage = storage;
    this.#ended = ended;
  }

  start(): void {
    new RowScan(this.#storage, [conflictSpace()], this).start();
  }

  onRow(key: Bytes, row: Bytes): void {
    const position = parseConflictKey(key);
    if (position === null) return;
    const conflict = decodeConflict(row);
    const about =
      conflict === null ? EMPTY_BYTES : recordKey(slotOf(conflict.key), conflict.namespace, conflict.key);
    this.#items.push({
      ...position,
      keyHash: keyHash(about),
      bytes: key.length + row.length,
    });
  }

  /** Read errors are ignored: unreadable ledger rows go uncounted, and do not affect any record. */
  onRowsRead(): void {
    this.#ended(this.#items);
  }
}
