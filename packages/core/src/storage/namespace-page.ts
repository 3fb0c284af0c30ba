/**
 * Reads the records of one namespace at a cost that does not depend on the other namespaces. A namespace has
 * one run of keys in each slot. The counts in memory say which slots have such a run, so the reader seeks to
 * those and skips the rest (design/storage.md#key-order).
 *
 * Without these counts, listing a hundred keys would take 16,384 seeks. A slot is never skipped while its
 * counts are in doubt: it is not counted yet, is being streamed or written, or has a corrupt record.
 */
import { type Bytes, EMPTY_BYTES, compareBytes } from "../base/bytes.ts";
import type { NamespaceId } from "../model/namespace.ts";
import type { Row, Storage, StorageHandler } from "../ports/storage.ts";
import { SLOTS } from "../algorithms/ring/slot.ts";
import {
  type KeySpace,
  bucketStart,
  namespaceEnd,
  namespaceOfRecordKey,
  slotOfRecordKey,
  successorOf,
} from "./keyspace.ts";

/** The counts that a member keeps for its slots, which it can consult without reading them. */
export interface SlotContents {
  /** Whether the slot may have records of the namespace, including tombstones. */
  mayHoldIn(slot: number, namespace: NamespaceId): boolean;
  /** Whether the slot may have live (not deleted) keys of the namespace. */
  mayLive(slot: number, namespace: NamespaceId): boolean;
  /** The approximate number of the slot's records in other namespaces; `Infinity` if it is unknown. */
  othersIn(slot: number, namespace: NamespaceId): number;
}

export interface NamespacePageRequest extends KeySpace {
  /** Null reads all namespaces. */
  readonly namespace: NamespaceId | null;
  readonly rowsMax: number;
  readonly bytesMax: number;
}

export interface NamespacePage {
  /** The engine's rows: unchecked, and perhaps not committed yet. Any page may be empty. */
  readonly rows: readonly Row[];
  /** The storage key at which the next page begins. Empty after the last page. */
  readonly next: Bytes;
}

/**
 * A seek costs as much as stepping over `SLOTS_OF_SEEK` empty slots, which may hold deleted rows, or as
 * reading `ROWS_OF_SEEK` rows of other namespaces.
 */
const SLOTS_OF_SEEK = 64;
export const ROWS_OF_SEEK = 16;
/** Seeks run one at a time, so a page gets them in proportion to its rows, but at least this many. */
const SEEKS_MIN = 8;

/** Reads the first page of a range. `ended` runs once, asynchronously, and gets null if a read fails. */
export function readNamespacePage(
  storage: Storage,
  slots: SlotContents,
  request: NamespacePageRequest,
  ended: (page: NamespacePage | null) => void,
): void {
  const { namespace } = request;
  const rows: Row[] = [];
  let { rowsMax: rowsLeft, bytesMax: bytesLeft } = request;
  let seeksLeft = Math.max(SEEKS_MIN, rowsLeft / ROWS_OF_SEEK);
  const rangeAt = (from: Bytes): KeySpace | null => {
    if (compareBytes(from, request.to) >= 0) return null;
    return namespace === null
      ? { from, to: request.to }
      : nextRange(slots, namespace, { from, to: request.to }, request.rowsMax);
  };
  const read = ({ from, to }: KeySpace): void => {
    const onRows: StorageHandler["onRows"] = (_tag, error, keys, values, more) => {
      if (error !== null) return ended(null);
      for (const [i, key] of keys.entries()) {
        const value = values[i] ?? EMPTY_BYTES;
        rowsLeft--;
        bytesLeft -= key.length + value.length;
        if (namespace === null || namespaceOfRecordKey(key) === namespace) rows.push({ key, value });
      }
      const last = keys.at(-1);
      const rest = rangeAt(more && last !== undefined ? successorOf(last) : to);
      const isFull = more || rowsLeft <= 0 || bytesLeft <= 0 || --seeksLeft <= 0;
      if (rest === null || isFull) ended({ rows, next: rest?.from ?? EMPTY_BYTES });
      else read(rest);
    };
    storage.range(from, to, rowsLeft, bytesLeft, { onRows, onStored: () => undefined }, 0);
  };
  const first = rangeAt(request.from);
  if (first !== null) return read(first);
  // The answer must be asynchronous. A point read defers it, and need not step over deleted rows.
  const onRows = (): void => ended({ rows, next: EMPTY_BYTES });
  storage.get(request.from, { onRows, onStored: () => undefined }, 0);
}

/**
 * The next range that may have records of the namespace; null if there is none. It ends at a gap that is
 * worth a seek, or when it has more such slots than a page has rows.
 */
function nextRange(
  slots: SlotContents,
  namespace: NamespaceId,
  { from, to }: KeySpace,
  rowsMax: number,
): KeySpace | null {
  const lastSlot = Math.min(slotOfRecordKey(to), SLOTS - 1);
  let first = slotOfRecordKey(from) + (namespaceOfRecordKey(from) > namespace ? 1 : 0);
  while (first <= lastSlot && !slots.mayHoldIn(first, namespace)) first++;
  const runStart = bucketStart(first, namespace, 0);
  const start = compareBytes(from, runStart) > 0 ? from : runStart;
  if (compareBytes(start, to) >= 0) return null;
  let last = first;
  let others = slots.othersIn(last, namespace);
  let held = 1;
  for (let slot = first + 1; slot <= lastSlot && slot - last <= SLOTS_OF_SEEK && held <= rowsMax; slot++) {
    others += slots.othersIn(slot, namespace);
    if (others > ROWS_OF_SEEK) break;
    if (!slots.mayHoldIn(slot, namespace)) continue;
    last = slot;
    held++;
    others = slots.othersIn(last, namespace);
  }
  const end = namespaceEnd(last, namespace);
  return { from: start, to: compareBytes(end, to) < 0 ? end : to };
}
