/**
 * The history of operations as clients saw them. Apart from disk contents, checkers may look at nothing else.
 * A put writes its operation ID as its value, so that every value identifies its write. Tombstones carry no
 * bytes and cannot be told apart.
 */
import type { Dot, Durability, MemberId } from "@kvorum/core";

export type OperationId = number;

/**
 * How an operation ended. `failed`: definitely nothing was written. `unknown`: the write may have taken
 * effect, or may do so later.
 */
export type OperationOutcome = "running" | "ok" | "failed" | "unknown";

export interface Operation {
  /** Sequence number in order of invocation, starting at 1. */
  readonly id: OperationId;
  readonly client: number;
  /** The member to which the client sent the request. */
  readonly member: MemberId;
  readonly kind: "get" | "put" | "delete";
  readonly key: string;
  /** The requested quorum size: R for a read, W for a write. */
  readonly replicas: number;
  /**
   * For a get: whether it used `REPAIR before`, and so was answered only once `replicas` replicas held its
   * result.
   */
  readonly repairsFirst: boolean;
  readonly durability: Durability;
  /**
   * For a write: the get or acknowledged write whose context token it carried. Null for an overwrite without
   * a token.
   */
  readonly contextOf: OperationId | null;
  /**
   * Whether this is a conditional write, or its receipt shows that it has run as one. A majority decides it,
   * so it has seen every version that any majority of the replicas held.
   */
  isConditional: boolean;
  /** Whether the write carried the token of another key, and so must be refused. */
  readonly isForeign: boolean;
  /**
   * For a put to a set: the elements written, including the put's own ID. For a get: the union of all
   * elements returned.
   */
  elements: readonly number[];
  readonly timeoutUs: number;
  /**
   * Whether the operation was sent after all members that it needs had healed. If so, it must succeed or fail
   * with a code in `excuses`.
   */
  isAfterHealing: boolean;
  readonly excuses: readonly string[];
  readonly invokedUs: number;
  /**
   * End time. Infinity while the operation runs or if its outcome is unknown, because it may then take effect
   * at any later time.
   */
  endedUs: number;
  ending: OperationOutcome;
  /** The member's outcome code, or a client-side code such as `LOST` or `REFUSED` if no answer came. */
  code: string;
  /** False if the member failed to answer by the deadline although it neither crashed nor was paused. */
  isInTime: boolean;
  /** True if the write reached the member long after the client's deadline and was not refused. */
  wasLate: boolean;
  /** True if the write was acknowledged without writing anything: a delete that found nothing to remove. */
  wroteNothing: boolean;
  /**
   * From the receipt of an acknowledged write: the replicas that hold it, the fallbacks that hold it
   * (`standIns`), and its dot.
   */
  holders: readonly MemberId[];
  standIns: readonly MemberId[];
  dot: Dot | null;
  /** For a get: the IDs of the writes whose values it returned. */
  values: readonly OperationId[];
  /**
   * For a get: the write whose value a plain GET would show. 0 if there is no live value; null if unknown.
   */
  newest: OperationId | null;
  /** For a get: the number of tombstones returned. */
  tombstones: number;
  /** For a put: its expiry time in ms since 1970; 0 if it never expires. */
  expiryMs: number;
  /**
   * For a get: the subset of `values` reported as expired, and the time (`evaluatedMs`) against which expiry
   * was evaluated.
   */
  expired: readonly OperationId[];
  evaluatedMs: number;
  /** For a get: the replicas whose replies make up the answer. */
  answered: readonly MemberId[];
  /**
   * Each member's clock reading when the operation began, indexed by id - 1. The entry is 0 if the member was
   * down, or if its process had died or been replaced by the time of the answer.
   */
  clocksMs: readonly number[];
  /** Each member's clock reading when the operation ended, in the same form as `clocksMs`. */
  clocksAfterMs: readonly number[];
  /** The highest clock reading seen at any member up to the end of the operation. */
  latestMs: number;
  /**
   * For a write: the highest time that its coordinator's own clocks had shown by the end (`SimMember.ownMs`);
   * 0 if unknown.
   */
  ownMs: number;
}

export interface History {
  /** How many replicas each key has. */
  readonly n: number;
  /** The operations in order of invocation; the operation with a given ID is `operations[id - 1]`. */
  readonly operations: readonly Operation[];
  /** The completed scans of all keys, in order of completion. */
  readonly scans: readonly FullScan[];
  /** The power cuts. After one, a replica may have lost writes that it acknowledged with durability `os`. */
  readonly powerCuts: readonly Loss[];
  /**
   * The lost disks. Checkers treat such a member as gone permanently, and rely on nothing that it does before
   * it notices the loss.
   */
  readonly lostDisks: readonly Loss[];
  /**
   * How far a member's clock may be ahead: the drift at which members refuse each other, plus the lead that
   * restarts can add.
   */
  readonly clockBoundMs: number;
  /** The largest possible difference between the wall clocks of two members. */
  readonly clocksApartMs: number;
  /**
   * The age at which a tombstone or an expired value may be removed from all replicas. If missing, they are
   * never removed.
   */
  readonly purgesAfterUs?: number;
  /** Whether a conditional write makes its key global (design/regions.md#global-keys). */
  readonly hasGlobalKeys?: boolean;
}

/** A complete scan of all keys, from the first page to the last. Other operations run between its pages. */
export interface FullScan {
  readonly beganUs: number;
  readonly endedUs: number;
  /** The keys in the order in which the scan returned them. */
  readonly keys: readonly string[];
}

export interface Loss {
  readonly member: MemberId;
  readonly atUs: number;
}

/** A broken rule found by a checker. `text` is a self-contained description. */
export interface Violation {
  readonly checker: string;
  readonly key: string;
  readonly text: string;
  readonly operations: readonly OperationId[];
}

/**
 * Builds a violation from the message `what` and the operations that demonstrate it, which must all be on one
 * key.
 */
export function violation(checker: string, what: string, ...shown: readonly Operation[]): Violation {
  return {
    checker,
    key: shown[0]?.key ?? "",
    text: [what, ...shown.map(describe)].join("\n  "),
    operations: shown.map(({ id }) => id),
  };
}

/**
 * The replicas that acknowledged `write` and must still hold it, or a version that replaced it, at `atUs`. A
 * replica with a corrupt copy still counts, because it serves nothing for the key until it has fetched the
 * copies of all other replicas.
 */
export function boundHolders(write: Operation, history: History, atUs: number): readonly MemberId[] {
  return stillBound(write, write.holders, history, atUs);
}

/**
 * Whether an acknowledged write must be on its replicas once all members are back. Either a replica must
 * still hold it, or a fallback must, which then hands it off. Fallbacks do not count once a disk is lost,
 * because their target may never return.
 */
export function isKept(write: Operation, history: History, atUs: number): boolean {
  if (boundHolders(write, history, atUs).length > 0) return true;
  return history.lostDisks.length === 0 && stillBound(write, write.standIns, history, atUs).length > 0;
}

function stillBound(
  { durability, invokedUs }: Operation,
  holders: readonly MemberId[],
  history: History,
  atUs: number,
): readonly MemberId[] {
  if (history.lostDisks.length === 0 && (durability === "fsync" || history.powerCuts.length === 0))
    return holders;
  return holders.filter((holder) => {
    if (history.lostDisks.some((loss) => loss.member === holder && loss.atUs <= atUs)) return false;
    if (durability === "fsync") return true;
    return !history.powerCuts.some(
      (cut) => cut.member === holder && cut.atUs >= invokedUs && cut.atUs <= atUs,
    );
  });
}

/**
 * Whether `read` must reflect `write`, which was acknowledged before the read began. True if a replica that
 * must hold the write answered the read, or if the read quorum and those replicas are so many that they must
 * overlap.
 */
export function mustReflect(read: Operation, write: Operation, history: History): boolean {
  const bound = boundHolders(write, history, read.endedUs);
  // While a partition moves, it has N + 1 replicas and a write waits for W + 1 of them
  // (design/moves.md#joint-quorums). So holders beyond W do not prove an overlap. If the read names who
  // answered, those decide.
  const counted = read.answered.length === 0 ? bound.length : Math.min(bound.length, write.replicas);
  if (read.replicas + counted > history.n) return bound.length > 0;
  return bound.some((holder) => read.answered.includes(holder));
}

/** Formats an operation as one readable line. */
export function describe(operation: Operation): string {
  const { id, kind, key, member, replicas, durability, contextOf, invokedUs, endedUs, ending, code } =
    operation;
  const how = kind === "get" ? `r=${replicas}` : `w=${replicas} ${durability}`;
  const foreign = operation.isForeign ? " (another key's)" : "";
  const context = contextOf === null ? "" : ` context of #${contextOf}${foreign}`;
  const expiry = operation.expiryMs === 0 ? "" : ` until ${operation.expiryMs}`;
  const end = endedUs === Infinity ? "" : ` to ${seconds(endedUs)}`;
  return `#${id} ${kind} ${key} at member ${member} ${how}${context}${expiry}: ${seconds(invokedUs)}${end} s ${ending} ${code}${result(operation)}`;
}

function result(operation: Operation): string {
  const { kind, ending, values, expired, tombstones, holders, standIns, answered } = operation;
  if (ending !== "ok") return "";
  if (kind !== "get") return heldBy(holders, standIns);
  const seen = values.map((value) => (expired.includes(value) ? `#${value} expired` : `#${value}`));
  if (tombstones > 0) seen.push("tombstone");
  return ` saw [${seen.join(" ")}] at [${answered.join(" ")}]`;
}

function heldBy(holders: readonly MemberId[], standIns: readonly MemberId[]): string {
  if (holders.length + standIns.length === 0) return "";
  const others = standIns.length === 0 ? "" : ` and kept by [${standIns.join(" ")}]`;
  return ` held by [${holders.join(" ")}]${others}`;
}

export function seconds(us: number): string {
  return (us / 1_000_000).toFixed(6);
}
