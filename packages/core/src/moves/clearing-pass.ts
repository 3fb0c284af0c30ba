/** Scans this member's records, acceptor rows, conflicts and hints once, and removes the rows of the given namespaces. */
import { type Bytes, copyBytes } from "../base/bytes.ts";
import type { Budget } from "../control/budget.ts";
import type { Hints } from "../hints/hints.ts";
import type { RegionBacklog } from "../hints/region-backlog.ts";
import type { ConflictLedger } from "../ledger/conflict-ledger.ts";
import type { NamespaceId } from "../model/namespace.ts";
import type { Storage, StorageError, StorageHandler } from "../ports/storage.ts";
import { SLOTS } from "../ring/slot.ts";
import type { AcceptorStore } from "../storage/acceptor-store.ts";
import { decodeConflict } from "../storage/conflict-row.ts";
import {
  type KeySpace,
  acceptorKey,
  conflictSpace,
  hintSpace,
  isAcceptorKey,
  isRecordKey,
  namespaceOfRecordKey,
  placeOfConflictKey,
  placeOfHintKey,
  slotStart,
  successorOf,
} from "../storage/keyspace.ts";
import type { KeyEntry, RecordHandler } from "../storage/records/key-entry.ts";
import type { RecordStore } from "../storage/records/record-store.ts";

export interface ClearingPassParts {
  readonly storage: Storage;
  readonly budget: Budget;
  readonly store: RecordStore;
  readonly acceptors: AcceptorStore;
  readonly ledger: ConflictLedger;
  readonly hints: Hints;
  readonly regions: RegionBacklog;
}

const PAGE_ROWS = 256;
const PAGE_BYTES = 1024 * 1024;
const REMOVE = 0;

export class ClearingPass implements StorageHandler, RecordHandler {
  readonly #parts: ClearingPassParts;
  readonly #isGone: (namespace: NamespaceId) => boolean;
  readonly #ended: (found: number) => void;
  readonly #spaces: KeySpace[] = [
    { from: slotStart(0), to: slotStart(SLOTS) },
    { from: acceptorKey(slotStart(0)), to: acceptorKey(slotStart(SLOTS)) },
    conflictSpace(),
    hintSpace("region"),
    hintSpace("reference"),
    hintSpace("record"),
  ];
  #found = 0;
  /** Record removals in flight for the current page, plus one until all rows of the page have been examined. */
  #left = 0;
  #next: Bytes | null = null;

  /**
   * `isGone` selects the namespaces to remove. `ended` receives the number of their rows that were found. Only a pass
   * that finds 0 proves that none is left.
   */
  constructor(
    parts: ClearingPassParts,
    isGone: (namespace: NamespaceId) => boolean,
    ended: (found: number) => void,
  ) {
    this.#parts = parts;
    this.#isGone = isGone;
    this.#ended = ended;
  }

  start(): void {
    // Wait until the ledger has counted its rows on disk. Otherwise it could count rows that this pass removes.
    this.#parts.ledger.whenCounted(() => this.#read());
  }

  onRows(
    _tag: number,
    error: StorageError | null,
    keys: readonly Bytes[],
    values: readonly (Bytes | null)[],
    more: boolean,
  ): void {
    // Count a read error as a found row, so that another pass follows.
    if (error !== null) {
      this.#ended(this.#found + 1);
      return;
    }
    this.#parts.budget.charge(
      "housekeeping",
      values.reduce((sum, value) => sum + (value?.length ?? 0), 0),
    );
    const last = keys.at(-1);
    this.#next = more && last !== undefined ? successorOf(last) : null;
    if (this.#next === null) this.#spaces.shift();
    this.#left = 1;
    for (const [i, key] of keys.entries()) {
      const value = values[i] ?? null;
      if (value === null || !this.#isGone(namespaceOfRow(key, value))) continue;
      this.#found++;
      this.#remove(copyBytes(key));
    }
    this.onCommitted();
  }

  onStored(): void {
    // No append waits for this callback. The next pass checks that the rows are gone.
  }

  onEntry(_tag: number, entry: KeyEntry): void {
    if (entry.corrupt && !entry.replacing) this.#parts.store.replaceCorrupt(entry, null, this, REMOVE);
    else if (entry.corrupt) this.onCommitted();
    else this.#parts.store.remove(entry, this, REMOVE);
  }

  onCommitted(): void {
    if (--this.#left === 0) this.#read();
  }

  /** Reads the next page, or ends the pass after the last key space. */
  #read(): void {
    const [space] = this.#spaces;
    if (space === undefined) {
      this.#ended(this.#found);
      return;
    }
    const from = this.#next ?? space.from;
    const onGranted = (): void =>
      this.#parts.storage.range(from, space.to, PAGE_ROWS, PAGE_BYTES, this, REMOVE);
    this.#parts.budget.request("housekeeping", { onGranted });
  }

  #remove(key: Bytes): void {
    const { store, acceptors, ledger, regions } = this.#parts;
    const conflict = placeOfConflictKey(key);
    if (isRecordKey(key)) {
      this.#left++;
      store.withEntry(key, false, this, REMOVE);
    } else if (isAcceptorKey(key)) acceptors.remove(key);
    else if (conflict !== null) ledger.remove(conflict);
    else if (placeOfHintKey(key)?.kind === "region") regions.drop(key);
  }
}

/** The namespace that a stored row belongs to, or 0 if it belongs to none. */
function namespaceOfRow(key: Bytes, value: Bytes): NamespaceId {
  if (isRecordKey(key) || isAcceptorKey(key)) return namespaceOfRecordKey(key);
  const hint = placeOfHintKey(key);
  if (hint !== null) return namespaceOfRecordKey(hint.storageKey);
  return decodeConflict(value)?.namespace ?? 0;
}
