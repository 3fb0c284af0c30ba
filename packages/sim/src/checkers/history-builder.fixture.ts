/**
 * Builds histories by hand, to test the checkers. Times are integers, and all operations are on one key
 * unless a test names another.
 */
import { beginOperation } from "../workloads/begin-operation.ts";
import { plainRead } from "../workloads/workload-target.ts";
import type { History, Loss, Operation, OperationId, FullScan } from "../history/history.ts";

export const TOMBSTONE = "tombstone";

/** A version returned by a read: the ID of the put that wrote it, or a tombstone. */
export type Seen = OperationId | typeof TOMBSTONE;

type Choices = Partial<
  Pick<
    Operation,
    | "replicas"
    | "repairsFirst"
    | "holders"
    | "standIns"
    | "dot"
    | "answered"
    | "durability"
    | "contextOf"
    | "isForeign"
    | "isConditional"
    | "key"
    | "member"
    | "elements"
    | "expiryMs"
    | "expired"
    | "evaluatedMs"
    | "clocksMs"
    | "clocksAfterMs"
    | "latestMs"
    | "ownMs"
    | "code"
    | "excuses"
    | "isAfterHealing"
    | "isInTime"
  >
>;

export class HistoryBuilder implements History {
  readonly n = 3;
  readonly operations: Operation[] = [];
  readonly scans: FullScan[] = [];
  readonly powerCuts: Loss[] = [];
  readonly lostDisks: Loss[] = [];
  readonly clockBoundMs = 13_000;
  clocksApartMs = 0;
  purgesAfterUs = Infinity;
  hasGlobalKeys = false;

  put(invokedUs: number, endedUs: number, choices: Choices = {}): OperationId {
    return this.#add({ ...base, ...choices, kind: "put", invokedUs, endedUs, ending: "ok" });
  }

  /** Adds a put whose client never learned the outcome. */
  unknownPut(invokedUs: number, choices: Choices = {}): OperationId {
    return this.#add({ ...base, ...choices, kind: "put", invokedUs, endedUs: Infinity, ending: "unknown" });
  }

  failedPut(invokedUs: number, endedUs: number, choices: Choices = {}): OperationId {
    return this.#add({ ...base, ...choices, kind: "put", invokedUs, endedUs, ending: "failed" });
  }

  remove(invokedUs: number, endedUs: number, choices: Choices = {}): OperationId {
    return this.#add({ ...base, ...choices, kind: "delete", invokedUs, endedUs, ending: "ok" });
  }

  /** Adds a delete that was acknowledged without writing, because it found nothing to remove. */
  idleRemove(invokedUs: number, endedUs: number): OperationId {
    return this.#add({ ...base, kind: "delete", invokedUs, endedUs, ending: "ok", wroteNothing: true });
  }

  unknownRemove(invokedUs: number, choices: Choices = {}): OperationId {
    return this.#add({
      ...base,
      ...choices,
      kind: "delete",
      invokedUs,
      endedUs: Infinity,
      ending: "unknown",
    });
  }

  read(invokedUs: number, endedUs: number, seen: readonly Seen[], choices: Choices = {}): OperationId {
    const values = seen.filter((one) => one !== TOMBSTONE);
    const tombstones = seen.length - values.length;
    return this.#add({
      ...base,
      ...choices,
      kind: "get",
      invokedUs,
      endedUs,
      ending: "ok",
      values,
      tombstones,
    });
  }

  /** Adds a last read of all replicas, and returns it as the `finalReads` that `checkDurability` expects. */
  finalRead(...seen: Seen[]): readonly Operation[] {
    const id = this.read(9000, 9001, seen, { replicas: 3 });
    return this.operations.slice(id - 1);
  }

  #add(operation: Omit<Operation, "id">): OperationId {
    const id = this.operations.length + 1;
    const isHeld = operation.ending === "ok" && operation.kind !== "get" && !operation.wroteNothing;
    // By default, a write with quorum W is acknowledged by replicas 1 to W.
    const holders =
      isHeld && operation.holders.length === 0 ? [1, 2, 3].slice(0, operation.replicas) : operation.holders;
    this.operations.push({ ...operation, holders, id });
    return id;
  }
}

const base = { ...beginOperation(0, plainRead(1, "k", 2, 1), 0, []), code: "OK" };
