/**
 * Logs the writes that a rolled-back member accepted before it learned that its partitions are outdated (ADR 102). Those partitions
 * are removed as a whole, and if the member's region was isolated, the newer replicas have never received these writes.
 */
import type { SlotRange } from "../../algorithms/ring/placement.ts";
import { isRecord, versionsOf } from "../../algorithms/version/record.ts";
import type { Bytes } from "../../base/bytes.ts";
import { SYSTEM_NAMESPACE } from "../../model/namespace.ts";
import type { RangeRemovalDeps } from "../../replication/replica/range-removal.ts";
import { namespaceOfRecordKey, slotStart } from "../../storage/keyspace.ts";
import { RowScan } from "../../storage/row-scan.ts";

/** Appends each version in `ranges` that is newer than the hybrid clock value `since` to the conflict ledger, and then calls `ended`. */
export function logWritesSince(
  { storage, store }: RangeRemovalDeps,
  ranges: readonly SlotRange[],
  since: number,
  ended: () => void,
): void {
  const onRow = (key: Bytes, record: Bytes): void => {
    if (namespaceOfRecordKey(key) === SYSTEM_NAMESPACE || !isRecord(record)) return;
    for (const version of versionsOf(record))
      if (version.dot.clock > since) store.reducer.noteDisplaced(key, version, version.dot);
  };
  const spaces = ranges.map(({ first, last }) => ({ from: slotStart(first), to: slotStart(last + 1) }));
  new RowScan(storage, spaces, { onRow, onRowsRead: ended }).start();
}
