/**
 * Trims one acceptor row: drops the accepted value if this member's committed record includes it, and the outcomes of requests that
 * have ended (ADR 108). The ballots stay, because they show that the values at other acceptors are older.
 */
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { type Task, wait } from "../../base/task.ts";
import type { Topology } from "../../model/topology.ts";
import type { AcceptorState } from "../../algorithms/paxos/acceptor-row.ts";
import { compareBallots } from "../../algorithms/paxos/ballot.ts";
import { Outcomes } from "../../algorithms/paxos/outcomes.ts";
import { termOf } from "../../algorithms/version/dot.ts";
import { supersedes } from "../../algorithms/version/reconcile.ts";
import { isMergeRecord, versionsOf } from "../../algorithms/version/record.ts";
import type { RecordRepairer } from "../../replication/replica/record-merge.ts";
import type { AcceptorStore } from "../../storage/acceptor-store.ts";
import { recordKeyOfAcceptorKey } from "../../storage/keyspace.ts";
import type { KeyEntry } from "../../storage/records/key-entry.ts";
import type { RecordStore } from "../../storage/records/record-store.ts";

export interface TrimRowDeps {
  readonly topology: Topology;
  readonly store: RecordStore;
  readonly acceptors: AcceptorStore;
  readonly repairer: RecordRepairer;
}

/** Whether a row has nothing left that trimming could ever drop. */
export function isTrimmed({ record, outcomes }: AcceptorState): boolean {
  return record.length === 0 && !new Outcomes(outcomes, 0).hasRequests;
}

/** The bytes of a row that trimming may drop. */
export function payloadBytesOf({ record, outcomes }: AcceptorState): number {
  return record.length + outcomes.length;
}

/**
 * Trims the row at `key`, which a scan has read as `scanned`. Requests with an ID below the clock `oldest` must have ended. Returns the
 * state that was written, or `scanned` if the row was left alone.
 */
export function* trimRow(
  deps: TrimRowDeps,
  key: Bytes,
  scanned: AcceptorState,
  oldest: number,
): Task<AcceptorState> {
  const { store, acceptors, repairer } = deps;
  return yield* wait<AcceptorState>((resume) => {
    const onEntry = (_tag: number, entry: KeyEntry): void => {
      // A prepare reads the record before the row. Reading in the same order ensures that a prepare that sees the trimmed row has
      // seen this record too.
      const { committed } = entry;
      if (entry.corrupt) repairer.repair(entry, null);
      const onState = (state: AcceptorState | null): void => {
        const isUnchanged = entry.committed === committed && entry.pendingAppends === 0;
        const mayTrim = state !== null && committed !== null && isUnchanged;
        const next = mayTrim ? trimmed(deps, scanned, state, committed, oldest) : null;
        store.release(entry);
        if (next === null) resume(scanned);
        else acceptors.putTrimmed(key, next, { onDurable: () => resume(next) });
      };
      store.hold(entry);
      acceptors.withState(key, { onState, onDurable: () => undefined });
    };
    store.withBackgroundEntry(
      recordKeyOfAcceptorKey(key),
      false,
      { onEntry, onCommitted: () => undefined },
      0,
    );
  });
}

/** Returns the trimmed form of the `current` state, or null if it must stay as it is or would not shrink. */
function trimmed(
  { topology }: TrimRowDeps,
  scanned: AcceptorState,
  current: AcceptorState,
  committed: Bytes,
  oldest: number,
): AcceptorState | null {
  const order = compareBallots(current.accepted, scanned.accepted);
  if (order > 0) return null;
  // The cache may have dropped a value that is still on disk. A lower ballot means that the value on disk no longer counts.
  const value = order === 0 && current.record.length === 0 ? scanned.record : current.record;
  if (value.length > 0 && !supersedes(committed, value)) return null;
  const kept = (topology.regions?.length ?? 1) > 1 ? expiringWritesOf(committed) : [];
  const outcomes = new Outcomes(current.outcomes, oldest).encodeTrimmed(kept);
  const next = { ...current, outcomes, record: EMPTY_BYTES };
  return isTrimmed(next) || payloadBytesOf(next) < payloadBytesOf(scanned) ? next : null;
}

/** The clocks of the writes whose outcomes tell in which region's time a value expires (`coordinator/cas/request-time.ts`). */
function expiringWritesOf(record: Bytes): number[] {
  if (isMergeRecord(record)) return [];
  return versionsOf(record)
    .filter(({ expiryMs }) => expiryMs !== 0)
    .map((version) => Math.max(version.dot.clock, termOf(version).ttlUpdate.clock));
}
