/** Conditional writes on their way to a proposer, and its answers. */
import type { Bytes } from "../base/bytes.ts";
import type { OutcomeCode } from "../base/outcome.ts";
import type { NamespaceId } from "../model/namespace.ts";
import type { Epoch } from "../model/topology.ts";
import type { RemoteReceipt } from "./receipt.ts";

/** What a conditional write depends on. The wire has the index in each of these lists. */
export const CONDITIONS = [
  "none",
  "absent",
  "present",
  "context",
  "value",
  "not-value",
  "digest",
  "not-digest",
  "no-expiry",
  "has-expiry",
  "expires-earlier",
  "expires-later",
  "lives-longer",
] as const;
export type ConditionKind = (typeof CONDITIONS)[number];

/** What a conditional write does. */
export const CHANGES = [
  "none",
  "put",
  "delete",
  "increment",
  "increment-float",
  "append",
  "set-range",
  "touch",
] as const;
export type ChangeKind = (typeof CHANGES)[number];

/** What becomes of the time to live: none, what it was, or the instant given. */
export const EXPIRY_RULES = ["clear", "keep", "at"] as const;
export type ExpiryRule = (typeof EXPIRY_RULES)[number];

/** What is returned with the outcome: the value before or after, its length after in decimal, or the whole record. */
export const WANTED = ["nothing", "before", "after", "length", "record"] as const;
export type Wanted = (typeof WANTED)[number];

/** A client's conditional write on its way to the coordinator; what the fields mean stands at `ConditionalRequest`. */
export interface ForwardedConditional {
  readonly namespace: NamespaceId;
  readonly key: Bytes;
  readonly condition: ConditionKind;
  readonly operand: Bytes;
  readonly change: ChangeKind;
  readonly value: Bytes;
  readonly offset: number;
  readonly expiry: ExpiryRule;
  readonly expiryMs: number;
  readonly want: Wanted;
  readonly wantReceipt: boolean;
}

/** What the member that a client has asked tells the proposer beside the request (ADR 57). */
export interface Asking {
  /** Names a write among the outcomes: a clock of that member. 0 for a read. */
  readonly id: number;
  /** The lowest id that the member still waits for on this key. */
  readonly floor: number;
  /** The id of a write that must be decided first; 0: none. */
  readonly after: number;
  /** The outcome must be chosen even if nothing changes: another copy may be under way, or another write may follow this one. */
  readonly mustRecord: boolean;
  /** The epoch since which the proposer's region decides. */
  readonly since: Epoch;
  /** From a region that does not decide: the record that it holds, empty for none. Then the answer brings the new one. */
  readonly carried: Bytes | null;
}

/** `recorded`: the outcome is part of the agreed value. `early`: not decided, because the write before it is not. */
export const STANDINGS = ["unrecorded", "recorded", "early"] as const;
export type Standing = (typeof STANDINGS)[number];

/** How a conditional write ended, for the member that forwarded it. */
export interface ConditionalOutcome {
  readonly code: OutcomeCode;
  readonly text: string;
  /** A live value was there before. */
  readonly existed: boolean;
  /** The value or record that was wanted; null: there is none. */
  readonly bytes: Bytes | null;
  /** By which expiry was judged, ms since 1970. */
  readonly nowMs: number;
  readonly receipt: RemoteReceipt | null;
  readonly standing: Standing;
  /** For a request that carried a record: the one that is committed now. Otherwise empty. */
  readonly record: Bytes;
}
