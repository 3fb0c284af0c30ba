/**
 * Copies Paxos acceptor state from a peer to a member that lost its own or is taking over a partition. For each key,
 * the value accepted at the highest ballot wins. A value that was chosen by this member and one other is then held by
 * both again. Copied state never counts as a vote (ADR 22).
 */
import type { Bytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { MemberId } from "../model/member.ts";
import type { Topology } from "../model/topology.ts";
import { type AcceptorState, NEW_ACCEPTOR, decodeAcceptorRow } from "../paxos/acceptor-row.ts";
import { learnInto } from "../paxos/acceptor.ts";
import { NO_BALLOT, isBallot } from "../paxos/ballot.ts";
import { slotsOfPartition } from "../ring/placement.ts";
import type { AcceptorStore, AcceptorHandler } from "../storage/acceptor-store.ts";
import { acceptorKey, slotStart } from "../storage/keyspace.ts";
import { RowFetch, type RowFetchParts, type RowRange, type RowTaken } from "./row-fetch.ts";
import { ACCEPTORS, IDS_MAX, partitionId, sharedPartitions } from "./tree-parts.ts";

export interface AcceptorFetchParts extends RowFetchParts {
  readonly self: MemberId;
  readonly topology: Topology;
  readonly acceptors: AcceptorStore;
  /** True while this member counts in no quorum. After recovery it refuses every ballot that it may have promised. */
  readonly isRecovering: () => boolean;
}

/**
 * The key range that covers the acceptor rows of `partitions` (ascending, at least one). The range may include rows of
 * other partitions in between.
 */
export function acceptorsOf(topology: Topology, partitions: readonly number[]): RowRange {
  const { length } = topology.preferenceLists;
  const { first } = slotsOfPartition(partitions[0] ?? 0, length);
  const { last } = slotsOfPartition(partitions.at(-1) ?? 0, length);
  const ids = partitions.map((partition) => partitionId(topology, partition));
  return { ids, from: acceptorKey(slotStart(first)), to: acceptorKey(slotStart(last + 1)) };
}

/**
 * Selects the acceptor rows to send to a peer: returns `row` if it has accepted a ballot, else null.
 *
 * A row whose value was cleared after its commit is sent too, because its ballot shows that other acceptors' values are
 * older. Rows with only a promise are left out: the receiver's clock is an upper bound for such promises.
 */
export function acceptedRow(row: Bytes): Bytes | null {
  return isBallot(decodeAcceptorRow(row)?.accepted ?? NO_BALLOT) ? row : null;
}

export class AcceptorFetch extends RowFetch<AcceptorFetchParts> {
  constructor(parts: AcceptorFetchParts, peer: MemberId, onEnd: (code: OutcomeCode) => void) {
    const { topology, self, isRecovering } = parts;
    // Outside recovery, fetch only partitions that are moving to or from this member. In its other partitions it may
    // already have forgotten a deleted value that the peer's acceptor still holds.
    const partitions = sharedPartitions(topology, self, peer).filter(
      (partition) => isRecovering() || topology.preferenceLists[partition]?.move?.member === self,
    );
    const ranges: RowRange[] = [];
    for (let i = 0; i < partitions.length; i += IDS_MAX)
      ranges.push(acceptorsOf(topology, partitions.slice(i, i + IDS_MAX)));
    super(parts, peer, ACCEPTORS, ranges, onEnd);
  }

  protected override take(key: Bytes, value: Bytes, taken: RowTaken): void {
    const state = decodeAcceptorRow(value);
    if (state === null) taken("OK");
    else this.parts.acceptors.withState(key, new Takeover(this.parts, taken, key, state));
  }
}

/** Merges a peer's acceptor state for one key into the local state. The value accepted at the higher ballot wins. */
class Takeover implements AcceptorHandler {
  readonly #parts: AcceptorFetchParts;
  readonly #taken: RowTaken;
  readonly #key: Bytes;
  readonly #theirs: AcceptorState;

  constructor(parts: AcceptorFetchParts, taken: RowTaken, key: Bytes, theirs: AcceptorState) {
    this.#parts = parts;
    this.#taken = taken;
    this.#key = key;
    this.#theirs = theirs;
  }

  onState(own: AcceptorState | null): void {
    const { acceptors, isRecovering } = this.#parts;
    // `own` is null if the local row is corrupt. Its promises are unknown, so leave it corrupt, which keeps the
    // acceptor from voting. Only a recovering member may start afresh, because it will refuse all old ballots.
    const known = own ?? (isRecovering() ? NEW_ACCEPTOR : null);
    const next = known === null ? null : learnInto(known, this.#theirs);
    if (next === null) this.#taken("OK");
    else acceptors.put(this.#key, next, this);
  }

  onDurable(): void {
    this.#taken("OK");
  }
}
