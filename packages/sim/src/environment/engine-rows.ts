/** The rows of a simulated engine, as checkers and faults see them. */
import {
  type Bytes,
  type JournaledStorage,
  type MemberId,
  decodeDirectoryState,
  isDirectoryStateKey,
} from "@kvorum/core";
import { type MemoryEngine, MemoryTable } from "@kvorum/core/for-simulator";

export type EngineRows = readonly (readonly [Bytes, Bytes])[];

/** Whether the member that owns `rows` has recorded the directory ID of member `id`. */
export function hasMet(rows: EngineRows, id: MemberId): boolean {
  const row = rows.find(([key]) => isDirectoryStateKey(key));
  return row !== undefined && decodeDirectoryState(row[1])?.directoryIds.has(id) === true;
}

/** Returns `rows` with the writes and range deletes of the journal `commitGroups` applied. */
export function withCommitGroups(rows: EngineRows, commitGroups: JournaledStorage["unapplied"]): EngineRows {
  const table = new MemoryTable();
  for (const [key, value] of rows) table.set(key, value);
  for (const { keys, values, ranges } of commitGroups) {
    for (const [at, key] of keys.entries()) {
      const value = values[at] ?? null;
      const isRange = value !== null && ranges.includes(at);
      const removed = isRange ? [...table.rows(key, value)] : [];
      for (const [each] of removed) table.set(each, null);
      if (!isRange) table.set(key, value);
    }
  }
  return [...table];
}

/**
 * Caches `engine.remains(kept)` until the engine changes, because observers and faults read the rows very
 * often.
 */
export class SurvivingRows {
  readonly #kept: number;
  #engine: MemoryEngine | null = null;
  #changeCount = 0;
  #rows: EngineRows = [];

  constructor(kept: number) {
    this.#kept = kept;
  }

  of(engine: MemoryEngine): EngineRows {
    if (engine !== this.#engine || engine.changeCount !== this.#changeCount) {
      this.#engine = engine;
      this.#changeCount = engine.changeCount;
      this.#rows = engine.remains(this.#kept);
    }
    return this.#rows;
  }
}
