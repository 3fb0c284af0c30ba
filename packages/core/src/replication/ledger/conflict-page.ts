/** Reads one page of the local conflict ledger, the newest entries first, optionally of one key. */
import { assert } from "../../base/assert.ts";
import { keyHash } from "../../base/byte-map.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { Limits } from "../../model/limits.ts";
import type { MemberId } from "../../model/member.ts";
import type { NamespaceId } from "../../model/namespace.ts";
import type { Storage, StorageError, StorageHandler } from "../../ports/storage.ts";
import { slotOf } from "../../algorithms/ring/slot.ts";
import { type ConflictPosition, conflictKey, recordKey } from "../../storage/keyspace.ts";
import type { IndexedConflict } from "./conflict-index.ts";
import type { ConflictLedger } from "./conflict-ledger.ts";

/**
 * A position in the merged conflict ledgers of all members, ordered by instant and number. A page starts with
 * the newest entry below the cursor.
 */
export interface ConflictCursor {
  readonly instant: number;
  readonly member: MemberId;
  readonly number: number;
}

export interface ConflictQuery {
  /** The namespace to list; 0 for all namespaces. */
  readonly namespace: NamespaceId;
  /** The key to list; null for all keys. */
  readonly key: Bytes | null;
  readonly count: number;
  /** Return only entries older than this cursor; null to start at the newest entry. */
  readonly below: ConflictCursor | null;
}

/** A conflict ledger entry in the on-disk encoding of the member that logged it. */
export interface ConflictRow {
  readonly number: number;
  readonly row: Bytes;
}

export interface ConflictPageHandler {
  /** `through` is the oldest position examined, or null at the ledger's end. Corrupt rows are left out. */
  onConflictPage(rows: readonly ConflictRow[], through: ConflictCursor | null): void;
}

export interface ConflictPageDeps {
  readonly self: MemberId;
  readonly storage: Storage;
  readonly ledger: ConflictLedger;
  readonly limits: Limits;
}

const PAGE_BYTES_MAX = 1024 * 1024;
const NUMBER_END = 0x1_0000_0000;

export class ConflictPage implements StorageHandler {
  readonly #deps: ConflictPageDeps;
  readonly #query: ConflictQuery;
  readonly #handler: ConflictPageHandler;
  #items: readonly IndexedConflict[] = [];
  #through: ConflictCursor | null = null;
  readonly #rows = new Map<number, Bytes>();
  #open = 0;

  /** Keeps `query.key` without copying it, so the bytes must stay valid. */
  constructor(deps: ConflictPageDeps, query: ConflictQuery, handler: ConflictPageHandler) {
    this.#deps = deps;
    this.#query = query;
    this.#handler = handler;
  }

  start(): void {
    const { ledger } = this.#deps;
    ledger.readers++;
    ledger.whenCounted(() => this.#read());
  }

  onRows(
    tag: number,
    error: StorageError | null,
    _keys: readonly Bytes[],
    values: readonly (Bytes | null)[],
  ): void {
    const row = values[0] ?? null;
    if (error === null && row !== null) this.#rows.set(tag, row);
    if (--this.#open === 0) this.#answer();
  }

  onStored(): void {
    assert(false, "a ledger page read never appends");
  }

  #read(): void {
    const { ledger, limits, storage, self } = this.#deps;
    const { namespace, key, count, below } = this.#query;
    const asked = Math.min(count, limits.conflictPageMax);
    const isOneKey = key !== null && namespace !== 0;
    const hash = isOneKey ? keyHash(recordKey(slotOf(key), namespace, key)) : null;
    const found = ledger.index.below(localPosition(below, self), hash, asked);
    let bytes = 0;
    const fitting = found.filter((item, at) => at === 0 || (bytes += item.bytes) <= PAGE_BYTES_MAX);
    this.#items = fitting;
    const last = fitting.at(-1);
    const isAll = found.length < asked && fitting.length === found.length;
    if (!isAll && last !== undefined)
      this.#through = { instant: last.instant, member: self, number: last.number };
    for (const [at, item] of fitting.entries()) {
      const row = ledger.unstoredRow(item);
      if (row === null) storage.get(conflictKey(item), this, at);
      else this.#rows.set(at, row);
    }
    this.#open = fitting.length - this.#rows.size;
    if (this.#open === 0) this.#answer();
  }

  #answer(): void {
    const rows = this.#items.flatMap(({ number }, at) => {
      const row = this.#rows.get(at);
      return row === undefined ? [] : [{ number, row }];
    });
    this.#deps.ledger.readers--;
    this.#handler.onConflictPage(rows, this.#through);
  }
}

/**
 * Converts a cursor to the position in this member's ledger below which to read. Only 1.0.0-rc.3 sends the
 * cursor of another member, because it orders the entries of one instant by their members.
 */
function localPosition(below: ConflictCursor | null, self: MemberId): ConflictPosition | null {
  if (below === null) return null;
  const { instant, member, number } = below;
  if (self === member) return { instant, number };
  return { instant, number: self < member ? NUMBER_END : 0 };
}
