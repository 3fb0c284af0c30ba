/**
 * Base class of all operations: an id that routes replies to it, one timer, and its dependencies. An operation is the
 * whole state of one request. It allocates nothing per message and is dropped after its answer; a late reply finds no
 * operation.
 */
import type { Bytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { SlotTable } from "../base/slot-table.ts";
import { Timer } from "../base/timer-wheel.ts";
import type { Timers } from "../control/timers.ts";
import type { MemberId } from "../model/member.ts";
import { HLC_TICKS, type HybridClock } from "../version/hlc.ts";
import type { Ballot } from "../paxos/ballot.ts";
import type { ConditionalOutcome } from "../wire/conditional.ts";
import type { ConflictCursor, ConflictRow, PreparedReply } from "../wire/messages.ts";
import type { RemoteReceipt } from "../wire/receipt.ts";

/** What an operation of any kind needs. */
export interface OperationParts {
  readonly timers: Timers;
  readonly clock: HybridClock;
  readonly operations: SlotTable<AnyOperation>;
}

export type AnyOperation = Operation<OperationParts>;

export abstract class Operation<Parts extends OperationParts> extends Timer {
  readonly parts: Parts;
  /** 0 when not registered. */
  id = 0;

  constructor(parts: Parts) {
    super();
    this.parts = parts;
  }

  /** Takes a fresh id: replies to an earlier one no longer find this operation. */
  protected register(): void {
    if (this.id !== 0) this.parts.operations.remove(this.id);
    this.id = this.parts.operations.insert(this);
  }

  /** Neither a reply nor its timer finds it any more. */
  protected retire(): void {
    if (this.id !== 0) this.parts.operations.remove(this.id);
    this.id = 0;
    this.parts.timers.cancel(this);
  }

  /** The clock that a deadline of `timeoutMs` from now is, as it travels in frames. */
  protected deadlineClock(timeoutMs: number): number {
    return this.parts.clock.reading() + Math.ceil(timeoutMs) * HLC_TICKS;
  }

  /** This member's disk has stalled. An operation that waits for it, and has written nothing yet, should end now. */
  onDiskStalled(): void {
    // Background work waits, or ends at its deadline.
  }

  onReplicated(
    _peer: MemberId,
    _code: OutcomeCode,
    _fsynced: boolean,
    _isSibling: boolean,
    _claims: Bytes,
  ): void {
    // Not for this kind of operation: an answer without a request.
  }

  onReadReply(_peer: MemberId, _code: OutcomeCode, _headOnly: boolean, _bytes: Bytes): void {
    // As above.
  }

  onWritten(
    _peer: MemberId,
    _code: OutcomeCode,
    _existed: boolean,
    _text: string,
    _receipt: RemoteReceipt | null,
  ): void {
    // As above.
  }

  onCounted(_peer: MemberId, _code: OutcomeCode, _keys: number): void {
    // As above.
  }

  onScanned(_peer: MemberId, _code: OutcomeCode, _next: Bytes, _rows: Bytes): void {
    // As above.
  }

  onConflictsPage(
    _peer: MemberId,
    _code: OutcomeCode,
    _rows: readonly ConflictRow[],
    _through: ConflictCursor | null,
  ): void {
    // As above.
  }

  onTreeReply(_peer: MemberId, _code: OutcomeCode, _next: Bytes, _bytes: Bytes): void {
    // As above.
  }

  onPrepared(_peer: MemberId, _code: OutcomeCode, _reply: PreparedReply): void {
    // As above.
  }

  onAccepted(_peer: MemberId, _code: OutcomeCode, _promised: Ballot): void {
    // As above.
  }

  onConditionalDone(_peer: MemberId, _outcome: ConditionalOutcome): void {
    // As above.
  }

  /** The link to a peer is gone: what was asked of it gets no answer. */
  abstract onPeerDown(peer: MemberId): void;

  /** The bulk link to a peer is gone: what was sent or is to come on it may be lost, what went the other way is not. */
  onBulkDown(_peer: MemberId): void {
    // Only who sends or awaits something large has something to decide.
  }

  /** A peer has lost its disk, or part of it: what it acknowledged until now may be gone. Follows `onPeerDown`. */
  onPeerForgot(_peer: MemberId): void {
    // Only who counts what several have on disk has something to decide.
  }

  /** Another topology is in force. What was asked under the one before may be refused: see `PreferenceList.since`. */
  onTopology(): void {
    // Only who counts answers of several has something to decide.
  }

  /** A peer has not answered a probe in time (`Probes`). It will probably answer later. */
  onPeerSlow(_peer: MemberId): void {
    // Only who has asked fewer replicas than there are has something to decide.
  }

  /** A peer has gone silent. It may answer yet; most operations have asked others as well and go on waiting. */
  onPeerSilent(_peer: MemberId): void {
    // Only who waits for this peer alone has something to decide.
  }
}

/** An operation that waits for one peer alone, and ends with it. */
export abstract class PeerOperation<Parts extends OperationParts> extends Operation<Parts> {
  protected readonly peer: MemberId;

  constructor(parts: Parts, peer: MemberId) {
    super(parts);
    this.peer = peer;
  }

  /** Calls after the first do nothing. */
  protected abstract end(code: OutcomeCode): void;

  override onPeerDown(peer: MemberId): void {
    if (peer === this.peer) this.end("QUORUM");
  }

  override onBulkDown(peer: MemberId): void {
    this.onPeerDown(peer);
  }

  override onTimer(): void {
    this.end("TIMEOUT");
  }
}
