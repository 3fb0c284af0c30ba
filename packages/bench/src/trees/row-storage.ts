/**
 * In-memory `Storage` whose initial records are shared by two members, because two copies of a million records would
 * take much memory. Calls are queued, and complete when `pump` is called.
 */
import {
  assert,
  bytesEqual,
  compareBytes,
  isRecordKey,
  type Bytes,
  type Durability,
  type Storage,
  type StorageSizes,
  type StorageHandler,
} from "@kvorum/core";
import { firstFrom, type FilledRows } from "./filled-rows.ts";

const NOTHING: StorageSizes = {
  journalBytes: 0,
  journalSegments: 0,
  queuedAppends: 0,
  rounds: 0,
  syncs: 0,
  engineLag: 0,
};

export class RowStorage implements Storage {
  readonly syncedRound = 0;
  readonly #keys: readonly Bytes[];
  /** This member's records, at the same indexes as `#keys`. The array is a copy, so writes do not affect the other member. */
  readonly #records: Bytes[];
  /** Entries that are not records, keyed by their storage key as a latin1 string. */
  readonly #others = new Map<string, Bytes>();
  #queue: (() => void)[] = [];

  constructor({ keys, records }: FilledRows) {
    this.#keys = keys;
    this.#records = [...records];
  }

  append(
    key: Bytes,
    value: Bytes | null,
    _durability: Durability,
    handler: StorageHandler,
    tag: number,
  ): void {
    this.#queue.push(() => {
      this.#set(key, value);
      handler.onStored(tag, null);
    });
  }

  setTrailer(): void {
    // No-op: these members never restart, so they need no log of their hash trees.
  }

  get(key: Bytes, handler: StorageHandler, tag: number): void {
    this.#queue.push(() => handler.onRows(tag, null, [key], [this.#get(key)], false));
  }

  range(
    from: Bytes,
    to: Bytes,
    rowsMax: number,
    bytesMax: number,
    handler: StorageHandler,
    tag: number,
  ): void {
    this.#queue.push(() => {
      // Detect a range of records by its first byte: `from` may be just a slot prefix, which is shorter than any record key.
      const { keys, values, more } =
        from[0] === this.#keys[0]?.[0]
          ? this.#recordsOf(from, to, rowsMax, bytesMax)
          : this.#othersOf(from, to, rowsMax);
      handler.onRows(tag, null, keys, values, more);
    });
  }

  deleteRange(from: Bytes, to: Bytes, handler: StorageHandler, tag: number): void {
    this.#queue.push(() => {
      for (const key of this.#othersOf(from, to, Infinity).keys) this.#others.delete(textOf(key));
      handler.onStored(tag, null);
    });
  }

  flush(handler: StorageHandler, tag: number): void {
    this.#queue.push(() => handler.onStored(tag, null));
  }

  onTurnEnd(): void {
    // No-op: queued calls complete in `pump`.
  }

  pendingCalls(): ReturnType<Storage["pendingCalls"]> {
    return { journal: 0, engineRead: 0, engineWrite: 0 };
  }

  sizes(): StorageSizes {
    return NOTHING;
  }

  /** Completes all queued calls. Returns whether there were any. */
  pump(): boolean {
    const queue = this.#queue;
    this.#queue = [];
    for (const answer of queue) answer();
    return queue.length > 0;
  }

  #get(key: Bytes): Bytes | null {
    if (!isRecordKey(key)) return this.#others.get(textOf(key)) ?? null;
    const at = firstFrom(this.#keys, key);
    const found = this.#keys[at];
    return found !== undefined && bytesEqual(found, key) ? (this.#records[at] ?? null) : null;
  }

  #set(key: Bytes, value: Bytes | null): void {
    if (!isRecordKey(key)) {
      if (value === null) this.#others.delete(textOf(key));
      else this.#others.set(textOf(key), value);
      return;
    }
    assert(value !== null && this.#get(key) !== null, "records of keys that are there are replaced");
    this.#records[firstFrom(this.#keys, key)] = value;
  }

  #recordsOf(from: Bytes, to: Bytes, rowsMax: number, bytesMax: number): Page {
    const first = firstFrom(this.#keys, from);
    const keys: Bytes[] = [];
    const values: Bytes[] = [];
    let bytes = 0;
    for (let at = first; at < this.#keys.length; at++) {
      const key = this.#keys[at];
      const record = this.#records[at];
      if (key === undefined || record === undefined || compareBytes(key, to) >= 0) break;
      if (keys.length === rowsMax || bytes >= bytesMax) return { keys, values, more: true };
      keys.push(key);
      values.push(record);
      bytes += key.length + record.length;
    }
    return { keys, values, more: false };
  }

  #othersOf(from: Bytes, to: Bytes, rowsMax: number): Page {
    const [low, high] = [textOf(from), textOf(to)];
    const names = [...this.#others.keys()].filter((name) => name >= low && name < high).toSorted(byBytes);
    const page = names.slice(0, rowsMax);
    return {
      keys: page.map((name) => Buffer.from(name, "latin1")),
      values: page.map((name) => this.#others.get(name) ?? null),
      more: names.length > page.length,
    };
  }
}

interface Page {
  readonly keys: Bytes[];
  readonly values: (Bytes | null)[];
  readonly more: boolean;
}

function textOf(key: Bytes): string {
  return Buffer.from(key).toString("latin1");
}

function byBytes(a: string, b: string): number {
  return a < b ? -1 : Number(a > b);
}
