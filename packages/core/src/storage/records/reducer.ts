import type { Bytes } from "../../base/bytes.ts";
import type { Dot, Version } from "../../version/dot.ts";

/** What the policy of a record's namespace makes of it. */
export interface Reducer {
  /**
   * What to store in place of `record`: itself, or less. What is left out has been appended before the call returns
   * (to the conflict ledger), to be durable no later than the next append.
   */
  reduce(storageKey: Bytes, record: Bytes): Bytes;
  /** A merge is about to undo this conditional write (`displacedIn`). Durable no later than the next append. */
  noteDisplaced(storageKey: Bytes, version: Version, by: Dot): void;
}

export const KEEPS_ALL: Reducer = { reduce: (_storageKey, record) => record, noteDisplaced: () => undefined };
