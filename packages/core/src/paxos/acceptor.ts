/**
 * Decisions of an acceptor as pure functions of its state (Rystsov, "CASPaxos", 2018, section 2.2; Lamport, "Paxos
 * Made Simple", 2001). A returned state must be durable before the acceptor answers.
 */
import { type Bytes, bytesEqual } from "../base/bytes.ts";
import type { AcceptorState } from "./acceptor-row.ts";
import { type Ballot, compareBallots, isBallot } from "./ballot.ts";

/** A record that is to become the value of a key. */
export interface Proposal {
  readonly ballot: Ballot;
  /** See `Outcomes`. Acceptors do not look into them. */
  readonly outcomes: Bytes;
  readonly record: Bytes;
  /** Promised along with it, so that its proposer need not prepare the next time; `NO_BALLOT`: nothing. */
  readonly next: Ballot;
}

/** Null: a higher ballot, or this very one, has been promised. */
export function promiseTo(state: AcceptorState, ballot: Ballot): AcceptorState | null {
  return compareBallots(ballot, state.promised) > 0 ? { ...state, promised: ballot } : null;
}

/** Null: a higher ballot has been promised. */
export function acceptInto(state: AcceptorState, proposal: Proposal): AcceptorState | null {
  const { ballot, outcomes, record, next } = proposal;
  if (compareBallots(ballot, state.promised) < 0) return null;
  const promised = isBallot(next) ? next : ballot;
  return { promised, accepted: ballot, outcomes, record };
}

/** With what another acceptor has accepted; null: that is no news. Its own promise stays, because a proposer may count on it. */
export function learnInto(state: AcceptorState, other: AcceptorState): AcceptorState | null {
  if (compareBallots(state.accepted, other.accepted) >= 0) return null;
  const isHigher = compareBallots(state.promised, other.promised) > 0;
  return isHigher ? { ...other, promised: state.promised } : other;
}

/** Whether another record was accepted at the very same ballot, which no proposer of ours does. One let go is not compared. */
export function isSecondValue(state: AcceptorState, { ballot, record }: Proposal): boolean {
  if (compareBallots(state.accepted, ballot) !== 0 || state.record.length === 0) return false;
  return !bytesEqual(state.record, record);
}
