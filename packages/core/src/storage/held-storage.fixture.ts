/**
 * An in-memory storage whose appends and reads complete only when a test calls `pump`. Tests can also hold them back or lose them.
 */
import { type Bytes, copyBytes } from "../base/bytes.ts";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import type { Durability, Storage, StorageSizes, StorageHandler, Row, Trailer } from "../ports/storage.ts";
import { HeldTail } from "./held-tail.fixture.ts";
import type { BulkWorker } from "../ports/bulk-worker.ts";
import { MemoryBulkWorker } from "../repair/streaming/memory-worker.ts";

interface Append {
  readonly key: string;
  /** Exclusive end key, if this append is a range removal. */
  readonly to?: string;
  readonly value: Bytes | null;
  readonly durability: Durability;
  readonly handler: StorageHandler;
  readonly tag: number;
  /** Each append is a batch of its own, with this as its second row. */
  trailer?: Row | null;
}

/** Stores keys as latin1 strings, so that string order equals byte order. */
export class HeldStorage implements Storage {
  readonly rows = new Map<string, Bytes>();
  readonly tail = new HeldTail();
  syncedCommit = 0;
  /** While true, `pump` completes no appends. */
  held = false;
  /** While true, `pump` answers no reads or flushes. */
  silent = false;
  rangesRead = 0;
  #appends: Append[] = [];
  /** The previous values of rows changed since the last fsynced append, which `lose` restores. */
  readonly #unsynced = new Map<string, Bytes | null>();
  #answers: (() => void)[] = [];
  #trailer: Trailer | null = null;

  /** Number of appends that have not completed. */
  get waiting(): number {
    return this.#appends.length;
  }

  /** Holds back the appends whose key ends with `suffix` and whose value passes `isHeld`, until `release`. Other appends continue. */
  holdRows(
    suffix: string,
    isHeld: (value: Bytes) => boolean = () => true,
  ): { readonly waiting: readonly unknown[]; release(): void } {
    const append = this.append.bind(this);
    const waiting: Parameters<typeof append>[] = [];
    this.append = (key, value, ...rest) => {
      if (value !== null && latin1Decode(key).endsWith(suffix) && isHeld(value))
        waiting.push([copyBytes(key), copyBytes(value), ...rest]);
      else append(key, value, ...rest);
    };
    const release = (): void => {
      this.append = append;
      for (const asked of waiting.splice(0)) append(...asked);
    };
    return { waiting, release };
  }

  append(
    key: Bytes,
    value: Bytes | null,
    durability: Durability,
    handler: StorageHandler,
    tag: number,
  ): void {
    this.#endBatch();
    this.#appends.push({
      key: latin1Decode(key),
      value: value === null ? null : copyBytes(value),
      durability,
      handler,
      tag,
    });
  }

  setTrailer(trailer: Trailer): void {
    this.#trailer = trailer;
  }

  #endBatch(): void {
    const last = this.#appends.at(-1);
    if (last !== undefined && last.trailer === undefined) last.trailer = this.#trailer?.takeRow() ?? null;
  }

  get(key: Bytes, handler: StorageHandler, tag: number): void {
    this.#answers.push(() =>
      handler.onRows(tag, null, [key], [this.rows.get(latin1Decode(key)) ?? null], false),
    );
  }

  range(
    from: Bytes,
    to: Bytes,
    rowsMax: number,
    _bytesMax: number,
    handler: StorageHandler,
    tag: number,
  ): void {
    this.rangesRead++;
    const [low, high] = [latin1Decode(from), latin1Decode(to)];
    const keys = [...this.rows.keys()].filter((key) => key >= low && key < high).toSorted();
    const page = keys.slice(0, rowsMax);
    const values = page.map((key) => this.rows.get(key) ?? null);
    this.#answers.push(() =>
      handler.onRows(tag, null, page.map(latin1Encode), values, keys.length > page.length),
    );
  }

  deleteRange(from: Bytes, to: Bytes, handler: StorageHandler, tag: number): void {
    const [key, end] = [latin1Decode(from), latin1Decode(to)];
    this.#endBatch();
    this.#appends.push({ key, to: end, value: null, durability: "fsync", handler, tag });
  }

  ingest(keys: readonly Bytes[], values: readonly Bytes[], ended: () => void): void {
    for (const [i, key] of keys.entries()) this.rows.set(latin1Decode(key), copyBytes(values[i] ?? key));
    this.#answers.push(ended);
  }

  /** Returns a worker whose checkpoints have all completed appends, and whose jobs `pump` answers. */
  newBulkWorker(): BulkWorker {
    return new MemoryBulkWorker(
      () => [...this.rows].map(([key, value]) => [latin1Encode(key), value]),
      (_operation, _bytes, deliver) => void this.#answers.push(deliver),
    );
  }

  flush(handler: StorageHandler, tag: number): void {
    this.#answers.push(() => handler.onStored(tag, null));
  }

  onIterationEnd(): void {
    // No action needed: only `pump` makes progress.
  }

  pendingCalls(): ReturnType<Storage["pendingCalls"]> {
    return { journal: 0, engineRead: 0, engineWrite: 0 };
  }

  /** From now on reports a journal write that never ends, so that the member finds its disk stalled. Appends still complete. */
  stall(): void {
    this.pendingCalls = () => ({ journal: 1, engineRead: 0, engineWrite: 0 });
  }

  /** Makes all further range reads fail. */
  failRanges(): void {
    const error = { code: "CORRUPT", text: "a block is corrupt" };
    this.range = (_from, _to, _rows, _bytes, handler, tag) =>
      void this.#answers.push(() => handler.onRows(tag, error, [], [], false));
  }

  sizes(): StorageSizes {
    return { journalBytes: 0, journalSegments: 0, queuedAppends: 0, commitGroups: 0, syncs: 0, engineLag: 0 };
  }

  /** Answers pending reads and completes pending appends. Returns whether there was anything to do. */
  pump(): boolean {
    const answers = this.silent ? [] : this.#answers;
    if (!this.silent) this.#answers = [];
    for (const answer of answers) answer();
    if (this.held || this.#appends.length === 0) return answers.length > 0;
    this.#endBatch();
    const appends = this.#appends;
    this.#appends = [];
    for (const append of appends) this.#complete(append);
    return true;
  }

  /** Completes only the oldest append. Returns its key, or "" if no append is pending. */
  completeFirst(): string {
    this.#endBatch();
    const first = this.#appends.shift();
    if (first !== undefined) this.#complete(first);
    return first?.key ?? "";
  }

  #complete({ key, to, value, durability, handler, tag, trailer = null }: Append): void {
    const set = (name: string, row: Bytes | null): void => {
      if (!this.#unsynced.has(name)) this.#unsynced.set(name, this.rows.get(name) ?? null);
      if (row === null) this.rows.delete(name);
      else this.rows.set(name, row);
    };
    if (to === undefined) set(key, value);
    else for (const each of this.rows.keys()) if (each >= key && each < to) this.rows.delete(each);
    if (to === undefined) this.tail.add(key, value);
    if (trailer !== null) set(latin1Decode(trailer.key), trailer.value);
    if (durability === "fsync") {
      this.#unsynced.clear();
      this.syncedCommit++;
    }
    handler.onStored(tag, null);
  }

  /** Makes pending appends visible to reads without completing them, which the `Storage` port allows. */
  showAppends(): void {
    for (const { key, value } of this.#appends) if (value !== null) this.rows.set(key, value);
  }

  /** Treats all completed appends as synced, so that `lose` keeps them, as in a crash without a power cut. */
  keepUnsynced(): void {
    this.#unsynced.clear();
  }

  /** Simulates a power cut: discards pending calls, and undoes completed appends that were not synced. */
  lose(): void {
    for (const [key, value] of this.#unsynced)
      if (value === null) this.rows.delete(key);
      else this.rows.set(key, value);
    this.#unsynced.clear();
    this.#appends = [];
    this.#answers = [];
    this.#trailer = null;
    this.held = false;
    this.silent = false;
  }
}

/** Returns a copy of `bytes` with one bit of the last byte flipped. */
export function flipped(bytes: Bytes): Bytes {
  const broken = copyBytes(bytes);
  broken[broken.length - 1] = (broken[broken.length - 1] ?? 0) ^ 1;
  return broken;
}
