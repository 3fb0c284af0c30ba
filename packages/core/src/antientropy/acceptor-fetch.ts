/**
 * Copies Paxos state to a member that lost it or becomes a replica: for each key, the value that the other replicas accepted at
 * the highest ballot. A value that this member and one other had chosen is then held by both again. Copied state never counts
 * as a vote.
 */
import type { Bytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import { defineCall } from "../calls/call.ts";
import type { Calls } from "../calls/calls.ts";
import { bytes, fields, list, u16 } from "../calls/codec.ts";
import type { Budget } from "../control/budget.ts";
import type { MemberId } from "../model/member.ts";
import type { Topology } from "../model/topology.ts";
import { type AcceptorState, NEW_ACCEPTOR, decodeAcceptorRow } from "../paxos/acceptor-row.ts";
import { learnInto } from "../paxos/acceptor.ts";
import { NO_BALLOT, isBallot } from "../paxos/ballot.ts";
import type { Storage } from "../ports/storage.ts";
import { slotsOfPartition } from "../ring/placement.ts";
import type { AcceptorStore } from "../storage/acceptor-store.ts";
import {
  type KeySpace,
  acceptorKey,
  namespaceOfRecordKey,
  slotOfRecordKey,
  slotStart,
} from "../storage/keyspace.ts";
import type { KeyPlacement } from "../topology/key-placement.ts";
import { RowFetch, type RowRange, type RowSink } from "./row-fetch.ts";
import { replyWithPage, rowPage } from "./row-pages.ts";
import { type SharingParts, partitionOf, sharedPartitions, sharesWith } from "./shared-partitions.ts";

/** Partitions in one call. Most have few acceptor rows, so one read of the disk covers many. */
const PARTITIONS_MAX = 1_024;

export interface FetchAcceptorsParts extends SharingParts {
  readonly placement: KeyPlacement;
  readonly storage: Storage;
}

/** Returns one page of the acceptor rows of some partitions, from the storage key `from` on. */
export const fetchAcceptors = defineCall({
  number: 6,
  name: "FetchAcceptors",
  // `partitionCount` is the caller's. After a split that only one side knows of, partition numbers mean different slots.
  request: fields({ partitionCount: u16, partitions: list(u16, PARTITIONS_MAX), from: bytes }),
  reply: rowPage,
  serve(parts: FetchAcceptorsParts, { partitionCount, partitions, from }, caller) {
    const { topology, placement, storage } = parts;
    const isSameSplit = partitionCount === topology.preferenceLists.length;
    const [share] = sharesWith(parts, caller, "goal", isSameSplit ? partitions : []) ?? [];
    if (share === undefined) return;
    const asked = new Set(partitions);
    const choose = (key: Bytes, row: Bytes): Bytes | null => {
      const partition = partitionOf(topology, slotOfRecordKey(key));
      if (!asked.has(partition) || !placement.isIn(share.region, namespaceOfRecordKey(key))) return null;
      // A row with only a promise is not needed: the caller refuses all ballots up to its clock anyway. A row whose value has been
      // committed and cleared is needed, because its ballot shows that values at other acceptors are older.
      return isBallot(decodeAcceptorRow(row)?.accepted ?? NO_BALLOT) ? row : null;
    };
    replyWithPage(storage, caller, rangeOf(partitions, partitionCount), from, choose);
  },
});

/** The storage keys from the first acceptor row of these partitions to the last. Rows of other partitions may lie between. */
function rangeOf(partitions: readonly number[], partitionCount: number): KeySpace {
  const { first } = slotsOfPartition(Math.min(...partitions), partitionCount);
  const { last } = slotsOfPartition(Math.max(...partitions), partitionCount);
  return { from: acceptorKey(slotStart(first)), to: acceptorKey(slotStart(last + 1)) };
}

export interface AcceptorFetchParts {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly calls: Calls;
  readonly budget: Budget;
  readonly acceptors: AcceptorStore;
  readonly isRecovering: () => boolean;
}

/** `ended` runs once, with `OK` when all copied state is on disk. */
export function copyAcceptors(
  parts: AcceptorFetchParts,
  peer: MemberId,
  ended: (code: OutcomeCode) => void,
): void {
  const { self, topology, calls, budget, acceptors, isRecovering } = parts;
  const partitionCount = topology.preferenceLists.length;
  // An intact member copies only partitions that move to it. Elsewhere it may have forgotten a value that the peer still has.
  const needed = sharedPartitions(topology, self, peer).filter(
    (partition) => isRecovering() || topology.preferenceLists[partition]?.move?.member === self,
  );
  const ranges: RowRange[] = [];
  while (needed.length > 0) {
    const partitions = needed.splice(0, PARTITIONS_MAX);
    ranges.push({
      ...rangeOf(partitions, partitionCount),
      fetch: (from, onPage) => calls.call(peer, fetchAcceptors, { partitionCount, partitions, from }, onPage),
    });
  }
  const learn: RowSink = (key, value, stored) => {
    const theirs = decodeAcceptorRow(value);
    const handler = {
      onState: (own: AcceptorState | null): void => {
        // A corrupt row (`own` is null) has unknown promises. Only a recovery may replace it, since it ends by refusing old ballots.
        const known = own ?? (isRecovering() ? NEW_ACCEPTOR : null);
        const next = known === null || theirs === null ? null : learnInto(known, theirs);
        if (next === null) stored("OK");
        else acceptors.put(key, next, handler);
      },
      onDurable: (): void => stored("OK"),
    };
    acceptors.withState(key, handler);
  };
  new RowFetch(budget, isRecovering() ? "recovery" : "exchange", ranges, learn, ended).start();
}
