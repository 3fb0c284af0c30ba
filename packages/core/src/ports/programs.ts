/**
 * Programs are changes of one key that are computed from its value: INCR, HSET, a transaction, a script
 * (design/conditional-writes.md#programs). Core sends a program to the key's proposer as opaque bytes, runs
 * it there through this port, and replicates the result.
 */
import type { Bytes } from "../base/bytes.ts";
import type { ValueType } from "../model/value-type.ts";

/** The live value of a key. */
export interface LiveValue {
  readonly type: ValueType;
  readonly value: Bytes;
  /** When the value expires, in ms since 1970; 0 if it never does. */
  readonly expiryMs: number;
}

/** A change of one field. A set's member is a field without a value; a string or list has no name. */
export interface FieldEdit {
  readonly kind: "put" | "remove" | "add";
  readonly field: Bytes;
  /** The new value for `put`, and the amount as decimal text for `add`. */
  readonly value: Bytes;
}

/**
 * How a program has arrived at its result, which a `merge` namespace needs (design/regions.md#active-active).
 * Comparing the old value with the new one could not tell `INCR` from `SET`, and would miss `SADD` of a
 * member that already exists.
 */
export interface ProgramEffects {
  /** The key was deleted, whether it existed or not, or an existing value was overwritten as a whole. */
  readonly isReset: boolean;
  /** The result was built up from an absent key: it had no value, or the program removed all of it first. */
  readonly isCreated: boolean;
  /** The expiry of the result was set or removed. */
  readonly isExpirySet: boolean;
  /** In order; with `isCreated`, only those since then. Fields without an edit must keep their order. */
  readonly edits: readonly FieldEdit[];
}

export interface ProgramResult {
  /** What to store. Null deletes the key, and `same` writes nothing. */
  readonly after: LiveValue | null | "same";
  /**
   * Whether `after` keeps the old value's TTL, as INCR does, and so takes on a concurrent change of the
   * expiry. If false, it overrides such a change, as SET does (design/conditional-writes.md#ttl-updates).
   */
  readonly keepsTtl: boolean;
  /** True if only the expiry was set. The versions then stay, so that no concurrent delete is undone. */
  readonly isExpiryOnly?: boolean;
  /** If absent, the program counts as `SET` or `DEL`. */
  readonly effects?: ProgramEffects;
  /** The answer for the client, including errors of the program. */
  readonly reply: Bytes;
  /** Estimated CPU time in µs. A proposer ends a batch when these add up, so that other work can run. */
  readonly costUs: number;
}

export interface Programs {
  /**
   * Runs `program` on the value of `key` (null if it has none) at `nowMs`, in ms since 1970. Must not throw,
   * and must have no side effects on data: a proposer may run a program several times, and discards all
   * results but the one that Paxos chooses. For the same reason, two runs need not give the same result.
   */
  run(program: Bytes, key: Bytes, before: LiveValue | null, nowMs: number): ProgramResult;
}
