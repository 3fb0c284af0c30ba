/** Types of the messages that carry a conditional write to its proposer, and the outcome back. */
import type { Bytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { NamespaceId } from "../model/namespace.ts";
import type { Epoch } from "../model/topology.ts";
import type { ValueType } from "../model/value-type.ts";
import type { RemoteReceipt } from "./receipt.ts";

/** Conditions that a conditional write can test. Messages carry indexes into this and the next lists. */
export const CONDITIONS = [
  "none",
  "absent",
  "present",
  "context",
  "fingerprint",
  "value",
  "not-value",
  "has-expiry",
] as const;
export type ConditionKind = (typeof CONDITIONS)[number];

/** Operations that a conditional write can apply if its condition holds. */
export const CHANGES = ["none", "put", "delete", "touch", "apply", "join"] as const;
export type ChangeKind = (typeof CHANGES)[number];

/** What to return with the outcome: nothing, the old value, or the record. A program has its own reply. */
export const RETURN_MODES = ["nothing", "before", "record"] as const;
export type ReturnMode = (typeof RETURN_MODES)[number];

/** A client's conditional write as sent to the proposer. `ConditionalRequest` documents the fields. */
export interface ForwardedConditional {
  readonly namespace: NamespaceId;
  readonly key: Bytes;
  readonly condition: ConditionKind;
  readonly operand: Bytes;
  readonly change: ChangeKind;
  readonly value: Bytes;
  readonly type?: ValueType | undefined;
  readonly expiryMs: number;
  readonly want: ReturnMode;
  readonly wantReceipt: boolean;
}

/**
 * Metadata that the client's member sends to the proposer with a conditional request, so that it takes effect
 * once (design/conditional-writes.md#retries).
 */
export interface ConditionalEnvelope {
  /** Identifies the write in `Outcomes`: a hybrid clock value of the asking member. 0 for a read. */
  readonly id: number;
  /** The lowest request ID that the asking member still waits for on this key. */
  readonly floor: number;
  /** The ID of a write that must be decided before this one; 0 if there is none. */
  readonly after: number;
  /**
   * Forces Paxos to record the outcome even if the value does not change, because another copy of the request
   * may be in flight, or another write may follow this one. For a read, it forces a full round.
   */
  readonly mustRecord: boolean;
  /** The actor (`DecidingRegions.actorEpoch`) that the request is for. Outcomes end with their actor. */
  readonly run: Epoch;
  /** Set only by 1.0.0-rc.3, for a `merge` key that has no majority in the sender's region. It is refused. */
  readonly isFailover: boolean;
  /** A record that the proposer may lack, such as that of the asking region. Empty if there is none. */
  readonly carried: Bytes;
  /** Whether the reply is to return the new record, which the asking member then replicates. */
  readonly wantsRecord: boolean;
}

/**
 * How far a request got. `recorded`: its outcome is part of the value agreed by Paxos. `early`: it was not
 * decided, because the write that it follows has not been decided yet. `without-reply`: another proposer has
 * decided it, and only that one has the reply, which was too large to be recorded.
 */
export const DECISION_STATUSES = ["unrecorded", "recorded", "early", "without-reply"] as const;
export type DecisionStatus = (typeof DECISION_STATUSES)[number];

/** The result of a conditional write, as returned to the member that forwarded it. */
export interface ConditionalOutcome {
  readonly code: OutcomeCode;
  readonly text: string;
  /** Whether the key had a live value before the write. */
  readonly existed: boolean;
  /** The value or record that the request asked for (`want`), or its program's reply; null if none. */
  readonly bytes: Bytes | null;
  /** The time at which the proposer judged expiry, in ms since 1970. */
  readonly nowMs: number;
  readonly receipt: RemoteReceipt | null;
  readonly decisionStatus: DecisionStatus;
  /** The newly committed record if the request asked for it (`wantsRecord`); otherwise empty. */
  readonly record: Bytes;
}
