/**
 * Stores the Paxos acceptor state of each key. A state changes in memory immediately and is durable when its
 * append completes; callers wait for that before they reply to the proposer. A row that fails its checksum is
 * *corrupt*: its promises are unknown, so the acceptor does not vote on that key until the row is replaced.
 *
 * An acceptor row contains the accepted record, so a key would take twice its size on disk. A replica
 * therefore rewrites the row without its value when it stores the committed record. Both are still in memory
 * then, and the row joins the record's commit group, so this costs no read and no fsync. A prepare sees the
 * value until the record is durable, because it would otherwise find the write in neither place.
 *
 * The accepted value is dropped only if the member's own committed record includes it. The ballots stay until
 * the key is purged, because they show that the values at other acceptors are older. A trimmed row therefore
 * hides those values, and must never reach a member that lacks its record.
 */
import { assert } from "../base/assert.ts";
import { ByteCache } from "../base/byte-cache.ts";
import { ByteMap, type ByteKeyed, keyHash } from "../base/byte-map.ts";
import { type Bytes, EMPTY_BYTES, copyBytes } from "../base/bytes.ts";
import { SlotTable } from "../base/slot-table.ts";
import type { Epoch } from "../model/topology.ts";
import type { Durability, Storage, StorageError, StorageHandler } from "../ports/storage.ts";
import type { SlotRange } from "../algorithms/ring/placement.ts";
import { compareBallots } from "../algorithms/paxos/ballot.ts";
import {
  type AcceptorState,
  NEW_ACCEPTOR,
  decodeAcceptorRow,
  encodeAcceptorRow,
} from "../algorithms/paxos/acceptor-row.ts";
import { supersedes } from "../algorithms/version/reconcile.ts";
import { type KeySpace, acceptorKey, slotStart } from "./keyspace.ts";
import { RangeReaders, type RangeWatch } from "./range-watch.ts";
import { SlotSalts } from "./slot-salts.ts";

export interface StateHandler {
  /** Called when the key's state is in memory. `state` is null if its row is corrupt or unreadable. */
  onState(state: AcceptorState | null): void;
}

export interface AcceptorHandler extends StateHandler {
  onDurable(): void;
}

class ActiveKey implements ByteKeyed {
  readonly key: Bytes;
  readonly hash: number;
  loaded = false;
  /** The key's acceptor state; null if its row is corrupt or could not be read. */
  state: AcceptorState | null = NEW_ACCEPTOR;
  /** `state` encoded for storage; empty if the key has no row. */
  row: Bytes = EMPTY_BYTES;
  pending = 0;
  waiters: StateHandler[] = [];

  constructor(key: Bytes, hash: number) {
    this.key = key;
    this.hash = hash;
  }
}

interface Append {
  readonly activeKey: ActiveKey;
  readonly handler: Pick<AcceptorHandler, "onDurable">;
  readonly bytes: number;
  readonly sequence: number;
}

const LOAD = 0;
const NO_HANDLER: StorageHandler = { onStored: () => undefined, onRows: () => undefined };

/** Looks up, in the current topology, the epochs that limit which ballots of a key are valid. */
export interface AcceptorEpochs {
  /** The epoch that ballots for `key` must carry: the one in which its replicas last changed. */
  readonly sinceOf: (key: Bytes) => Epoch;
  /**
   * The epoch in which the current actor of conditional writes of `key` began. Values accepted earlier no
   * longer count, because the region that decided then is lost (design/regions.md#takeovers).
   */
  readonly actorEpochOf: (key: Bytes) => Epoch;
}

export class AcceptorStore implements StorageHandler {
  readonly #storage: Storage;
  readonly #epochs: AcceptorEpochs;
  /** State of the keys that have a read or an append in flight. */
  readonly #activeKeys = new ByteMap<ActiveKey>();
  /** Encoded rows of keys with no I/O in flight. An empty value means that the key has no row. */
  readonly #cache: ByteCache;
  readonly #salts = new SlotSalts();
  readonly #appends = new SlotTable<Append>();
  readonly #readers = new RangeReaders();
  /** The number of the latest append. */
  #sequence = 0;
  #pendingBytes = 0;
  #waiting = 0;
  /** Ballots up to this clock are refused, because lost rows may have promised them; 0 if none were lost. */
  floor: number;
  /** Under `merge`, actors that began up to this clock are retired: the region may have lost their writes. */
  actorFloor = 0;
  /** Called when a state given to `put` is durable, and so visible to range reads. */
  onWritten: (key: Bytes) => void = () => undefined;
  /** Called when `trimWith` has stored a row without its value. `outcomes` are what remains in the row. */
  onTrimmed: (key: Bytes, outcomes: Bytes) => void = () => undefined;

  constructor(storage: Storage, cacheBytesMax: number, epochs: AcceptorEpochs, floor: number) {
    this.#storage = storage;
    this.#epochs = epochs;
    this.floor = floor;
    this.#cache = new ByteCache(cacheBytesMax, null);
  }

  /** Number of appends in flight. `pendingBytes` is their total size. */
  get pending(): number {
    return this.#appends.size;
  }

  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  get waiting(): number {
    return this.#waiting;
  }

  /** Loads the key's state and calls `handler.onState`, at once if it is in memory. `key` is not copied. */
  withState(key: Bytes, handler: StateHandler): void {
    const hash = keyHash(key);
    const activeKey = this.#activeKeys.get(key, hash);
    if (activeKey === null) {
      this.#load(key, hash, handler);
      return;
    }
    if (activeKey.loaded) handler.onState(this.#effective(key, activeKey.state));
    else this.#wait(activeKey, handler);
  }

  /** Begins to read the key's row, to shorten the wait of a later `withState`. */
  prefetch(key: Bytes): void {
    const hash = keyHash(key);
    if (this.#activeKeys.get(key, hash) !== null || this.#cachedRow(key, hash) !== null) return;
    this.#activate(key, hash);
    this.#storage.get(key, this, LOAD);
  }

  /** Watches a range that is about to be read, for `withAbsent`. Each call needs a matching `unwatch`. */
  watch(range: KeySpace): RangeWatch {
    return this.#readers.watch(range);
  }

  unwatch(watch: RangeWatch): void {
    this.#readers.unwatch(watch);
  }

  /**
   * Like `withState`, for a key that had no row in a range read under `watch`. The key is read again only if
   * this acceptor may have changed it since.
   */
  withAbsent(key: Bytes, watch: RangeWatch, handler: StateHandler): void {
    const isInUse = this.#activeKeys.get(key, keyHash(key)) !== null;
    if (isInUse || !watch.isUnchanged(key)) this.withState(key, handler);
    else handler.onState(this.#stateOf(key, EMPTY_BYTES));
  }

  /** Calls `ended` after all appends now in flight, when all state read so far is on disk. */
  afterAppends(ended: () => void): void {
    this.#readers.after(this.#sequence, this.pending, ended);
  }

  /**
   * Sets the key's state and appends it with fsync; `handler.onDurable` follows. Must be called from within
   * `onState`, so that `state` builds on the current state.
   */
  put(key: Bytes, state: AcceptorState, handler: AcceptorHandler): void {
    const onDurable = (): void => {
      this.onWritten(key);
      handler.onDurable();
    };
    this.#append(key, state, "fsync", { onDurable });
  }

  /** The key's state if it is in memory and not corrupt, otherwise null. */
  peek(key: Bytes): AcceptorState | null {
    const hash = keyHash(key);
    const row = this.#activeKeys.get(key, hash)?.row ?? this.#cachedRow(key, hash) ?? EMPTY_BYTES;
    return row.length === 0 ? null : this.#stateOf(key, copyBytes(row));
  }

  /**
   * Drops the accepted value from a key's row if `record`, which has just been appended, includes it. The row
   * joins the record's commit group, so it needs no fsync of its own and is never durable without the record.
   * Until then, readers of the state still see the value. A row that is not in memory is left to the trimmer.
   */
  trimWith(storageKey: Bytes, record: Bytes, durability: Durability): void {
    const key = acceptorKey(storageKey);
    const state = this.peek(key);
    if (state === null || state.record.length === 0 || !supersedes(record, state.record)) return;
    const onDurable = (): void => this.onTrimmed(key, state.outcomes);
    this.#append(key, state, durability, { onDurable }, { ...state, record: EMPTY_BYTES });
  }

  /**
   * Like `put`, for a state that only omits data. No fsync is needed: a power failure may bring back the
   * untrimmed row, but cannot keep this append while losing the record that was appended earlier.
   */
  putTrimmed(key: Bytes, state: AcceptorState, handler: Append["handler"]): void {
    this.#append(key, state, "os", handler);
  }

  /** Readers see `state` until the append has completed, and `stored` afterward. */
  #append(
    key: Bytes,
    state: AcceptorState,
    durability: Durability,
    handler: Append["handler"],
    stored = state,
  ): void {
    const hash = keyHash(key);
    const activeKey = this.#activeKeys.get(key, hash) ?? this.#activate(key, hash);
    assert(
      activeKey.waiters.length === 0 || activeKey.loaded,
      "acceptor state must be loaded before it is updated",
    );
    activeKey.loaded = true;
    activeKey.state = state;
    activeKey.pending++;
    activeKey.row = encodeAcceptorRow(stored);
    this.#pendingBytes += activeKey.row.length;
    const sequence = ++this.#sequence;
    const tag = this.#appends.insert({ activeKey, handler, bytes: activeKey.row.length, sequence });
    this.#storage.append(key, activeKey.row, durability, this, tag);
  }

  /**
   * Deletes the key's acceptor row. The deletion is durable no later than the next append. Returns false, and
   * deletes nothing, if the key has a read or append in flight.
   */
  remove(key: Bytes): boolean {
    const hash = keyHash(key);
    const activeKey = this.#activeKeys.get(key, hash);
    if (activeKey !== null && (activeKey.pending > 0 || !activeKey.loaded)) return false;
    if (activeKey === null) this.#remember(key, hash, EMPTY_BYTES);
    else {
      activeKey.state = NEW_ACCEPTOR;
      activeKey.row = EMPTY_BYTES;
    }
    this.#storage.append(key, null, "os", NO_HANDLER, 0);
    return true;
  }

  /** Deletes the acceptor rows of all keys in `slots`. Calls `ended` when the deletion is durable. */
  removeSlots(slots: SlotRange, ended: () => void): void {
    this.#salts.invalidate(slots);
    const onStored = (): void => {
      // Invalidate the cache again: a row may have been read while the deletion was in flight.
      this.#salts.invalidate(slots);
      ended();
    };
    const from = acceptorKey(slotStart(slots.first));
    const to = acceptorKey(slotStart(slots.last + 1));
    this.#storage.deleteRange(from, to, { ...NO_HANDLER, onStored }, 0);
  }

  onRows(
    _tag: number,
    error: StorageError | null,
    keys: readonly Bytes[],
    values: readonly (Bytes | null)[],
  ): void {
    const key = keys[0] ?? EMPTY_BYTES;
    const activeKey = this.#activeKeys.get(key, keyHash(key));
    if (activeKey === null || activeKey.loaded) return;
    const row = values[0] ?? null;
    activeKey.loaded = true;
    if (row !== null) activeKey.row = copyBytes(row);
    activeKey.state = error === null ? this.#stateOf(key, activeKey.row) : null;
    const { waiters } = activeKey;
    activeKey.waiters = [];
    this.#waiting -= waiters.length;
    for (const waiter of waiters) waiter.onState(this.#effective(key, activeKey.state));
    this.#settle(activeKey);
  }

  onStored(tag: number, error: StorageError | null): void {
    assert(error === null, "a failed append must stop the member instead of calling back");
    const append = this.#appends.get(tag);
    assert(append !== null, "an append must complete only once");
    this.#appends.remove(tag);
    const { activeKey, handler, bytes, sequence } = append;
    this.#pendingBytes -= bytes;
    activeKey.pending--;
    this.#readers.onAppended(activeKey.key, sequence);
    handler.onDurable();
    this.#settle(activeKey);
    this.#readers.release();
  }

  #load(key: Bytes, hash: number, handler: StateHandler): void {
    const cached = this.#cachedRow(key, hash);
    if (cached !== null) return handler.onState(this.#effective(key, this.#stateOf(key, copyBytes(cached))));
    this.#wait(this.#activate(key, hash), handler);
    this.#storage.get(key, this, LOAD);
  }

  /** A view that is valid until the cache changes, or null if the key is not cached. */
  #cachedRow(key: Bytes, hash: number): Bytes | null {
    const at = this.#cache.find(key, this.#salts.hashOf(key, hash));
    return at < 0 ? null : this.#cache.view(at);
  }

  /**
   * Returns `state` without its accepted value if that predates the current actor of conditional writes: the
   * lost region may have replaced that value since. The promise is kept.
   */
  #effective(key: Bytes, state: AcceptorState | null): AcceptorState | null {
    if (state === null || state.accepted.epoch >= this.#epochs.actorEpochOf(key)) return state;
    return { ...NEW_ACCEPTOR, promised: state.promised };
  }

  #wait(activeKey: ActiveKey, handler: StateHandler): void {
    activeKey.waiters.push(handler);
    this.#waiting++;
  }

  #activate(key: Bytes, hash: number): ActiveKey {
    const activeKey = new ActiveKey(key, hash);
    this.#activeKeys.set(activeKey);
    return activeKey;
  }

  #stateOf(key: Bytes, row: Bytes): AcceptorState | null {
    const state = row.length === 0 ? NEW_ACCEPTOR : decodeAcceptorRow(row);
    if (state === null || this.floor === 0) return state;
    const promised = { epoch: this.#epochs.sinceOf(key), clock: this.floor, member: 0xffff_ffff };
    return compareBallots(state.promised, promised) >= 0 ? state : { ...state, promised };
  }

  /** Moves an idle key to the cache. A corrupt row is not cached, so that the next access reads it again. */
  #settle({ key, hash, loaded, state, row, pending }: ActiveKey): void {
    if (pending > 0 || !loaded) return;
    this.#activeKeys.delete(key, hash);
    if (state === null) this.#cache.remove(key, this.#salts.hashOf(key, hash));
    else this.#remember(key, hash, row);
  }

  #remember(key: Bytes, hash: number, row: Bytes): void {
    this.#cache.put(key, this.#salts.hashOf(key, hash), row);
  }
}
