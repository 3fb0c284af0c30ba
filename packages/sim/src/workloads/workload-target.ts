/**
 * The interface through which clients reach a cluster: a simulated one in virtual time, or real processes in
 * real time. Clients use nothing else, so the same workloads run on both.
 */
import type { Durability, FallbackUse, MemberId } from "@kvorum/core";
import type { ScheduledTarget } from "../environment/scheduler.ts";
import type { Operation, OperationId } from "../history/history.ts";

/**
 * A context token for a write, the operation that returned it, and whether it belongs to another key
 * (`isForeign`).
 */
export interface Token {
  readonly token: string;
  readonly from: OperationId;
  readonly isForeign: boolean;
}

/** A request that a client wants to send. */
export interface OperationSpec {
  readonly client: number;
  readonly member: MemberId;
  readonly kind: "get" | "put" | "delete";
  readonly key: string;
  /** The ID of the namespace of the key, if it is not the default one. */
  readonly namespace?: number;
  /** The quorum size, R or W: from 1 to N. */
  readonly replicas: number;
  /** For a get: repair stale replicas before answering instead of afterwards. */
  readonly repairsFirst: boolean;
  readonly durability: Durability;
  /** Whether fallbacks may stand in for replicas. */
  readonly fallbacks: FallbackUse;
  readonly context: Token | null;
  /**
   * Whether to also send an EXPIRE with a time far in the future. The EXPIRE must change nothing that a
   * checker sees.
   */
  readonly touches: boolean;
  /**
   * Whether to send the put as a conditional write: decided by a majority, and linearizable with other
   * conditional writes. Only for puts without a token.
   */
  readonly isConditional: boolean;
  /** For a delete: whether to send it as Redis's DEL does, which tries Paxos first in one region. */
  readonly isCounted: boolean;
  /**
   * The set elements to store in the value, in addition to the write's own ID; null if the key is not a set.
   */
  readonly elements: readonly number[] | null;
  readonly valueBytes: number;
  /** For a put: its time to live; 0 means no expiry. */
  readonly ttlMs: number;
  readonly timeoutMs: number;
  /** How long the client waits before it disconnects; Infinity to wait for the outcome. */
  readonly disconnectAfterMs: number;
  /** If true, the operation must succeed, or fail with a code in `excuses`. */
  readonly isAfterHealing: boolean;
  readonly excuses: readonly string[];
}

/** A read with default options. */
export function plainRead(member: MemberId, key: string, replicas: number, timeoutMs: number): OperationSpec {
  return {
    client: 0,
    member,
    kind: "get",
    key,
    replicas,
    repairsFirst: false,
    durability: "fsync",
    fallbacks: "deny",
    context: null,
    touches: false,
    isConditional: false,
    isCounted: false,
    elements: null,
    valueBytes: 24,
    ttlMs: 0,
    timeoutMs,
    disconnectAfterMs: Infinity,
    isAfterHealing: false,
    excuses: [],
  };
}

/**
 * Callback for the end of an operation, successful or not. `token` is the returned context token, or "" if
 * there is none.
 */
export interface OperationListener {
  onEnded(operation: Operation, token: string): void;
}

export interface WorkloadTarget {
  /** The current time in microseconds, from an arbitrary origin. */
  readonly nowUs: number;
  /** Calls `target.onDue(tag)` after `delayUs`. */
  after(delayUs: number, target: ScheduledTarget, tag: number): void;
  /** Sends an operation and records its outcome in the history. */
  ask(spec: OperationSpec, listener: OperationListener): Operation;
}
