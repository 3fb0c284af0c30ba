/** A working copy of one key's value for running commands, which tracks what was read and changed. */
import {
  type ProgramResult,
  type Bytes,
  EMPTY_BYTES,
  type FieldEdit,
  type LiveValue,
  ITEMS_PER_FIELD,
  type Limits,
  OUTCOMES,
  type ValueType,
  bytesEqual,
  decodeItems,
  encodeItems,
  itemOffsets,
  putsOf,
} from "@kvorum/core";
import { ENTRY_US, Entries, type Entry, STEP_US } from "./entries.ts";

/** An error reply of one command, which has changed nothing. The message begins with the error code. */
export class CommandError extends Error {}

/**
 * An error that Redis would not have, such as a limit. It ends the whole transaction or script, and nothing
 * is written: neither was written to handle such an error.
 */
export class Abort extends Error {}

export const WRONG_TYPE = `${OUTCOMES.WRONGTYPE.resp} ${OUTCOMES.WRONGTYPE.text}`;

/** The collections whose entries have names. */
export type NamedType = Exclude<ValueType, "string" | "list">;

/** Maximum CPU time for the commands of a transaction, in µs, because they block the event loop. */
const COST_US_MAX = 50_000;
/** The limit is raised to allow this many passes over a collection: to decode it, list it, and more. */
const PASSES_MIN = 2.5;
/** CPU time for copying the reference to one element of a list, in µs. */
export const COPY_US = 0.005;

export class KeyState {
  /** The time by which commands judge expiry, as Unix time in ms. */
  readonly nowMs: number;
  readonly limits: Limits;
  /** Estimated CPU time of the commands so far. */
  costUs = 0;
  #costUsMax = COST_US_MAX;
  readonly #before: LiveValue | null;
  #held: LiveValue | null;
  /** The decoded collection. If not null, it replaces the value in `#held`. */
  #decoded: Entries | readonly Bytes[] | null = null;
  #isChanged = false;
  #isExpirySet = false;
  /** Whether the old value has been deleted or overwritten together with its expiry. */
  #isTtlReplaced = false;
  #isExpiryRead = false;
  /** The `ProgramEffects` of the commands so far, which a `merge` namespace stores. */
  #isReset = false;
  #isCreated = false;
  #hasOwnExpiry = false;
  #edits: FieldEdit[] = [];

  constructor(before: LiveValue | null, nowMs: number, limits: Limits) {
    this.#before = before;
    this.#held = before;
    this.nowMs = nowMs;
    this.limits = limits;
  }

  /** The type of the value, or null if there is none. */
  get type(): ValueType | null {
    return this.#held?.type ?? null;
  }

  get exists(): boolean {
    return this.#held !== null;
  }

  /** When the value expires, as Unix time in ms. 0 if it never does, or if there is none. */
  get expiryMs(): number {
    this.#isExpiryRead ||= !this.#isTtlReplaced;
    return this.#held?.expiryMs ?? 0;
  }

  /** The value of any type, encoded as it is stored. */
  get held(): LiveValue | null {
    return this.#encoded();
  }

  /** The string, or null if there is no value. Throws `WRONGTYPE`. */
  string(): Bytes | null {
    this.#expect("string");
    return this.#held?.value ?? null;
  }

  /** The entries; none if there is no value. To change it, use `put` and `remove`. Throws `WRONGTYPE`. */
  entries(type: NamedType): Entries {
    this.#expect(type);
    if (this.#decoded instanceof Entries) return this.#decoded;
    const stored = this.#held?.value ?? EMPTY_BYTES;
    const offsets = itemOffsets(stored);
    const width = ITEMS_PER_FIELD[type];
    if (offsets === null || (offsets.length - 1) % width !== 0) throw malformed(type);
    const entries = new Entries(stored, offsets, width, (us) => this.charge(us));
    this.#allowPasses(type, entries.size);
    this.charge(entries.size * STEP_US);
    if (this.#held !== null) this.#decoded = entries;
    return entries;
  }

  /** The elements of the list; none if there is no value. Throws `WRONGTYPE`. */
  list(): readonly Bytes[] {
    this.#expect("list");
    if (this.#held === null) return [];
    if (this.#decoded !== null && !(this.#decoded instanceof Entries)) return this.#decoded;
    const elements = decodeItems(this.#held.value);
    if (elements === null) throw malformed("list");
    this.#allowPasses("list", elements.length);
    this.charge(elements.length * ENTRY_US);
    return (this.#decoded = elements);
  }

  /** Stores a changed copy of `list()`, and keeps the expiry. An empty one removes the key. */
  setList(elements: readonly Bytes[]): void {
    this.charge(elements.length * COPY_US);
    // The value of an edit matters only if a later one adds to it, which cannot happen to a list.
    this.#edits = [{ kind: "put", field: EMPTY_BYTES, value: EMPTY_BYTES }];
    if (elements.length === 0) this.#clear();
    else this.#store("list", EMPTY_BYTES, elements);
  }

  /**
   * Stores an entry, and returns whether its name is new. `amount` is given if the value is the
   * result of adding that amount, as decimal text. Throws `WRONGTYPE`.
   */
  put(type: NamedType, entry: Entry, amount?: Bytes): boolean {
    const entries = this.entries(type);
    const [field = EMPTY_BYTES, value = EMPTY_BYTES] = entry;
    const old = entries.set(entry);
    // As in Redis, only HSET counts as a change for WATCH even if it stores the existing value.
    if (old === undefined || type === "hash" || !bytesEqual(old[1] ?? EMPTY_BYTES, value))
      this.#store(type, EMPTY_BYTES, entries);
    this.#edits.push({ kind: amount === undefined ? "put" : "add", field, value: amount ?? value });
    return old === undefined;
  }

  /** Removes a field or member, and the key with its last. Returns whether it existed. Throws `WRONGTYPE`. */
  remove(type: NamedType, field: Bytes): boolean {
    const entries = this.entries(type);
    if (!entries.delete(field)) return false;
    this.#edits.push({ kind: "remove", field, value: EMPTY_BYTES });
    if (entries.size === 0) this.#clear();
    else this.#store(type, EMPTY_BYTES, entries);
    return true;
  }

  /** Stores the `sum` of the string and `amount`, both as decimal text, and keeps the expiry. */
  add(sum: Bytes, amount: Bytes): void {
    this.#store("string", sum, null);
    this.#edits.push({ kind: "add", field: EMPTY_BYTES, value: amount });
  }

  /** Overwrites the whole value, and keeps the expiry. */
  update(value: Bytes, type: ValueType = "string"): void {
    this.#isReset ||= this.exists;
    this.#isCreated = true;
    this.#hasOwnExpiry = true;
    this.#edits = putsOf({ type, value });
    this.#store(type, value, null);
  }

  /** Stores a new value with a new expiry: 0 for none. An expiry in the past deletes the key. */
  replace(value: Bytes, expiryMs: number, type: ValueType = "string"): void {
    if (this.exists) this.delete();
    this.#isTtlReplaced = true;
    this.update(value, type);
    if (expiryMs !== 0) this.expire(expiryMs);
  }

  /** Sets the expiry of an existing value. A time that has passed deletes the key. */
  expire(expiryMs: number): void {
    if (expiryMs <= this.nowMs) this.delete();
    else this.#setExpiry(expiryMs);
  }

  persist(): void {
    this.#setExpiry(0);
  }

  delete(): void {
    this.#isReset = true;
    this.#clear();
  }

  /** Adds to `costUs`. Call it before expensive work: it throws `Abort` beyond the limit. */
  charge(us: number): void {
    this.costUs += us;
    if (this.costUs > this.#costUsMax)
      throw new Abort(
        `LIMIT processing this key would exceed the limit of ${Math.round(this.#costUsMax / 1000)} ms; nothing was written; split the work into smaller requests`,
      );
  }

  /** The key's state after all commands. Throws `Abort` if a collection has grown beyond the limit. */
  result(reply: Bytes): ProgramResult {
    const after = this.#isChanged || this.#isExpirySet ? this.#encoded() : "same";
    const most = Math.min(this.limits.maxCollectionBytes, this.limits.maxValueBytes);
    if (after !== null && after !== "same" && after.type !== "string") {
      const { type, value } = after;
      // A value that is already too large, because the limit was lowered, may still shrink.
      if (value.length > Math.max(most, this.#before?.type === type ? this.#before.value.length : 0))
        throw new Abort(
          `TOOLARGE the ${type} would be ${value.length} bytes, the limit is ${most} (maxCollectionBytes); nothing was written; split it across several keys`,
        );
    }
    // Commands that read the expiry are ordered before a concurrent EXPIRE, even if they replace the value.
    const keepsTtl = !this.#isTtlReplaced || this.#isExpiryRead;
    return {
      after,
      keepsTtl,
      isExpiryOnly: this.#isExpirySet && !this.#isChanged,
      effects: {
        isReset: this.#isReset,
        isCreated: this.#isCreated,
        isExpirySet: this.#hasOwnExpiry,
        edits: this.#edits,
      },
      reply,
      costUs: this.costUs,
    };
  }

  /** Raises the limit of the CPU time for a collection of `count` entries. */
  #allowPasses(type: ValueType, count: number): void {
    // The join of several regions' values can be very large, and it must remain possible to list it or to
    // shrink it. A sorted set must be sorted for that too.
    this.#costUsMax = Math.max(this.#costUsMax, (type === "zset" ? 2 : 1) * PASSES_MIN * count * ENTRY_US);
  }

  #store(type: ValueType, value: Bytes, decoded: Entries | readonly Bytes[] | null): void {
    this.#isCreated ||= this.#held === null;
    this.#held = { type, value, expiryMs: this.#held?.expiryMs ?? 0 };
    this.#decoded = decoded;
    this.#isChanged = true;
  }

  #clear(): void {
    this.#isChanged ||= this.#held !== null;
    this.#held = null;
    this.#decoded = null;
    this.#isTtlReplaced = true;
    this.#hasOwnExpiry = false;
    this.#edits = [];
  }

  #encoded(): LiveValue | null {
    const decoded = this.#decoded;
    if (this.#held === null || decoded === null) return this.#held;
    this.costUs += decoded instanceof Entries ? decoded.encodingUs : decoded.length * ENTRY_US;
    return { ...this.#held, value: decoded instanceof Entries ? decoded.encode() : encodeItems(decoded) };
  }

  #setExpiry(expiryMs: number): void {
    if (this.#held === null) return;
    this.#held = { ...this.#held, expiryMs };
    this.#isExpirySet = true;
    this.#hasOwnExpiry = true;
  }

  #expect(type: ValueType): void {
    if (this.#held !== null && this.#held.type !== type) throw new CommandError(WRONG_TYPE);
  }
}

function malformed(type: ValueType): CommandError {
  return new CommandError(`ERR the value of this key is not a well-formed ${type}; delete it`);
}
