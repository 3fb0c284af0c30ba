/** Checks that an idle key takes its size on disk only once (`core/src/storage/acceptor-store.ts`). */
import {
  type Bytes,
  OUTCOME_BYTES_KEPT,
  decodeAcceptorRow,
  isAcceptorKey,
  isRecordKey,
  keyOfRecordKey,
  supersedes,
} from "@kvorum/core";
import type { SimCluster } from "../environment/sim-cluster.ts";
import type { SimMember } from "../environment/sim-member.ts";
import { keyText } from "../workloads/key-bytes.ts";

/** Makes a running member trim its acceptor rows, as `kvorum compact` does. */
export function trimNow({ process }: SimMember): void {
  if (process?.admits({ onDue: () => undefined }, 0) === true) process.api?.trimmer.trimNow(() => undefined);
}

/** A record and its acceptor row have the same storage key, except for the first byte. */
function nameOf(storageKey: Bytes): string {
  return storageKey.subarray(1).join();
}

/**
 * Reports the acceptor rows that hold a value that the member's record includes, or more than
 * `outcomeBytesMax` of outcomes.
 */
export function checkSizeAtRest(sim: SimCluster, outcomeBytesMax = OUTCOME_BYTES_KEPT): string[] {
  return sim.memberIds.flatMap((id) => {
    const rows = sim.member(id).disk.rows();
    const records = new Map(rows.filter(([key]) => isRecordKey(key)).map(([key, row]) => [nameOf(key), row]));
    return rows.flatMap(([key, row]) => {
      const state = isAcceptorKey(key) ? decodeAcceptorRow(row) : null;
      const record = records.get(nameOf(key));
      if (state === null || record === undefined) return [];
      const name = keyText(keyOfRecordKey(key));
      if (state.record.length > 0)
        return supersedes(record, state.record) ? [`member ${id} stores ${name} twice`] : [];
      return state.outcomes.length > outcomeBytesMax ? [`member ${id} keeps old outcomes of ${name}`] : [];
    });
  });
}
