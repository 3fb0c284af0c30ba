/**
 * Finds writes that reads under `lww` no longer return, but that are not lost. An acknowledged write that
 * lost to a concurrent one is in a member's conflict ledger, or still on a replica that has not received the
 * winner. Writes are looked up on the disks by dot, or by value if the client never learned the dot.
 */
import {
  type Bytes,
  type Dot,
  EMPTY_BYTES,
  type VersionKind,
  decodeConflict,
  dotText,
  isRecord,
  isRecordKey,
  keyOfRecordKey,
  issuerOf,
  parseConflictKey,
  versionsOf,
} from "@kvorum/core";
import type { Operation, OperationId } from "../history/history.ts";
import { keyText } from "../workloads/key-bytes.ts";
import { readValue } from "../workloads/values.ts";
import type { Rows } from "./disks.ts";
import type { Supersession } from "./supersession.ts";

export interface RetainedWrites {
  has(write: Operation): boolean;
  /** Whether any of `others` may have a higher dot than `write`, and so be returned in its place. */
  isBeaten(write: Operation, others: readonly Operation[]): boolean;
}

/** The `RetainedWrites` for the `siblings` policy: no missing write is excused. */
export const NOT_KEPT: RetainedWrites = { has: () => false, isBeaten: () => false };

/**
 * Returns a test for the writes that `read` may lack because they have lost to another. A global value may
 * have lost to a global delete that the read does not show.
 */
export function beatenIn(
  read: Operation,
  supersession: Supersession,
  kept: RetainedWrites,
): (write: Operation) => boolean {
  const seen = supersession.seenBy(read);
  const dead = supersession.deadGlobalWrites(read.key).filter(({ invokedUs }) => invokedUs < read.endedUs);
  return (write) =>
    kept.isBeaten(write, seen) ||
    (write.isConditional &&
      kept.isBeaten(
        write,
        dead.filter(({ endedUs }) => endedUs > write.invokedUs),
      ));
}

/** Like `Supersession.accountedFor`, but also with what the global writes that `read` may lack have seen. */
export function accountedWithBeaten(
  read: Operation,
  supersession: Supersession,
  kept: RetainedWrites,
): ReadonlySet<OperationId> {
  const isMixed = supersession.deadGlobalWrites(read.key).length > 0;
  const global = isMixed
    ? supersession.writes(read.key).filter(({ isConditional, dot }) => isConditional || dot === null)
    : [];
  return supersession.accountedFor(read, global.filter(beatenIn(read, supersession, kept)));
}

export class RetainedOnDisk implements RetainedWrites {
  /**
   * Whether the policy is `lww`. If not, no write is ever beaten, and the ledger matters only for displaced
   * conditional writes (`supersession.ts`).
   */
  readonly #isLww: boolean;
  readonly #hasGlobalKeys: boolean;
  readonly #dots = new Set<string>();
  readonly #writers = new Set<OperationId>();
  /** Keys for which a tombstone was found in a record or a conflict ledger. */
  readonly #tombstones = new Set<string>();

  /**
   * `held` are the disks when the final reads began: their records and conflict ledgers count. `later` are
   * the disks at the end: only their ledgers count.
   */
  constructor(held: readonly Rows[], later: readonly Rows[], isLww = true, hasGlobalKeys = false) {
    this.#hasGlobalKeys = hasGlobalKeys;
    this.#isLww = isLww;
    for (const rows of held)
      for (const [key, value] of rows) if (isRecordKey(key)) this.#addRecord(key, value);
    for (const rows of [...held, ...later]) {
      for (const [key, value] of rows) if (parseConflictKey(key) !== null) this.#addEntry(value);
    }
  }

  has({ dot, id, kind, key }: Operation): boolean {
    if (kind === "put" && this.#writers.has(id)) return true;
    // If the client never learned the dot of a delete, any tombstone of the key may come from that delete.
    return dot === null ? kind === "delete" && this.#tombstones.has(key) : this.#dots.has(dotText(dot));
  }

  isBeaten({ dot, isConditional, kind, expiryMs }: Operation, others: readonly Operation[]): boolean {
    if (!this.#isLww) return false;
    if (this.#hasGlobalKeys) {
      // A global value hides every plain one, and no plain one hides it while it lives.
      if (others.some((other) => other.isConditional || other.dot === null)) return true;
      if (isConditional && kind === "put" && expiryMs === 0) return false;
    }
    // A conditional write is ordered by its base, which clients never learn, so any other write may beat it.
    if (dot === null || isConditional) return others.length > 0;
    return others.some(
      (other) =>
        other.dot === null || (other.dot.clock - dot.clock || issuerOf(other.dot) - issuerOf(dot)) > 0,
    );
  }

  #addRecord(storageKey: Bytes, value: Bytes): void {
    if (!isRecord(value)) return;
    const key = keyText(keyOfRecordKey(storageKey));
    for (const { dot, kind, value: bytes } of versionsOf(value)) this.#add(key, dot, kind, bytes);
  }

  #addEntry(row: Bytes): void {
    const entry = decodeConflict(row);
    if (entry !== null)
      this.#add(keyText(entry.key), entry.dot, entry.versionKind, entry.value ?? EMPTY_BYTES);
  }

  #add(key: string, dot: Dot, kind: VersionKind, value: Bytes): void {
    this.#dots.add(dotText(dot));
    if (kind === "tombstone") this.#tombstones.add(key);
    else this.#writers.add(readValue(value).writer);
  }
}
