/**
 * The *entry table* of a version in a `merge` namespace says which writes each field of its value consists
 * of. A member of a set counts as a field without a value, and a string or a list as one field without a
 * name. The value itself is stored as under any other policy, so a read of a single version never looks at
 * the table.
 *
 * The table has the entries of each field, in the order of the value's fields:
 *
 *     u16  flags (0x8000 the field has another entry, 0x4000 share, 0x2000 has its own value,
 *          0x1000 written with a context) and the index of the actor in `seen`
 *     u64  clock of the write; for a share, that of its first increment, followed by that of its last
 *     then its own value after the length (u32), only for a counter or an older sibling of a string
 *
 * 1.0.0-rc.2 wrote that length as a u16. One table can have both, because a write copies the entries of the
 * fields that it does not change.
 */
import { assert } from "../../base/assert.ts";
import type { ByteWriter } from "../../base/byte-writer.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { sumDecimals } from "../../base/decimal.ts";
import { hash32 } from "../../base/hash.ts";
import { ITEM_EXTRA_BYTES } from "../../base/items.ts";
import { ITEMS_PER_FIELD, type ValueType } from "../../model/value-type.ts";
import { type Dot, type Version, compareStamps, sameActor, typeOf } from "../version/dot.ts";
import { readU16, readU32, readU64 } from "../version/record-layout.ts";

/**
 * A value that a write has put into a field, or a *share*: a sum of consecutive increments by one actor. A
 * counter is its value, if it has one, plus all its shares.
 */
export interface Entry {
  /** Identifies the entry. A share keeps the dot of its first increment. */
  readonly dot: Dot;
  readonly isShare: boolean;
  /** Whether this is a string that was written with a context, which a concurrent value does not replace. */
  readonly hasContext: boolean;
  /** The clock of a share's latest increment. For a value, the clock of its dot. */
  readonly last: number;
  readonly value: Bytes;
}

const HAS_NEXT = 0x8000;
const IS_SHARE = 0x4000;
const HAS_VALUE = 0x2000;
const HAS_CONTEXT = 0x1000;
const ACTOR_MASK = 0x0fff;

/**
 * Groups the entries of a field by the value that they belong to, newest first. Each entry that was written
 * with a context is a value of its own, and all others together make up one value.
 */
export function groupByValue<T extends Entry>(entries: readonly T[]): T[][] {
  const values = entries.filter(({ hasContext }) => hasContext).map((entry) => [entry]);
  if (values.length < entries.length) values.push(entries.filter(({ hasContext }) => !hasContext));
  return values.sort((a, b) => compareStamps(latestDotOf(b), latestDotOf(a)));
}

/** The dot of the latest write among `entries`, which must not be empty. */
export function latestDotOf(entries: readonly Entry[]): Dot {
  return entries
    .map(({ dot, last }) => ({ ...dot, clock: last }))
    .reduce((a, b) => (compareStamps(b, a) > 0 ? b : a));
}

/** The value that these entries make up. Null if there are several that cannot be added as numbers. */
export function sumOf(entries: readonly Entry[]): Bytes | null {
  const values = entries.map(({ value }) => value);
  return values.length > 1 ? sumDecimals(values) : (values[0] ?? null);
}

/** Iterates over a value's fields. Skipping one allocates nothing, because each write visits them all. */
export class FieldCursor {
  readonly #bytes: Bytes;
  readonly #items: number;
  #nameAt = 0;
  #nameEnd = 0;
  #valueAt = 0;
  #end = -1;

  constructor(type: ValueType, value: Bytes) {
    this.#bytes = value;
    this.#items = ITEMS_PER_FIELD[type];
  }

  /** Moves to the next field. Returns false after the last one. */
  next(): boolean {
    const bytes = this.#bytes;
    if (this.#end >= bytes.length) return false;
    if (this.#items === 0) {
      this.#end = bytes.length;
      return true;
    }
    const at = Math.max(0, this.#end);
    this.#nameAt = at + ITEM_EXTRA_BYTES;
    this.#nameEnd = this.#nameAt + readU32(bytes, at);
    this.#valueAt = this.#nameEnd + (this.#items === 1 ? 0 : ITEM_EXTRA_BYTES);
    this.#end = this.#valueAt + (this.#items === 1 ? 0 : readU32(bytes, this.#nameEnd));
    return this.#end <= bytes.length;
  }

  /** Whether the fields so far make up the whole value. */
  get isAtEnd(): boolean {
    return this.#end === this.#bytes.length;
  }

  get name(): Bytes {
    return this.#items === 0 ? EMPTY_BYTES : this.#bytes.subarray(this.#nameAt, this.#nameEnd);
  }

  /** Equals `hashOfName(this.name)`. */
  get hash(): number {
    return hashOfName(this.#bytes, this.#nameAt, this.#nameEnd);
  }

  get value(): Bytes {
    return this.#items === 0 ? this.#bytes : this.#bytes.subarray(this.#valueAt, this.#end);
  }
}

/** A hash of a field's name that fits V8's small integers. */
export function hashOfName(bytes: Bytes, from = 0, to = bytes.length): number {
  return hash32(bytes, from, to, 0) >>> 2;
}

/** Iterates over the fields of a version that is not a tombstone, together with their entries. */
export class EntryCursor extends FieldCursor {
  readonly #table: Bytes;
  readonly #seen: readonly Dot[];
  readonly #isString: boolean;
  /** Where the current field's entries begin and end in the table. */
  from = 0;
  to = 0;

  constructor(version: Version) {
    super(typeOf(version), version.value);
    this.#table = version.merge?.entryTable ?? EMPTY_BYTES;
    this.#seen = version.merge?.seen ?? [];
    this.#isString = typeOf(version) === "string";
  }

  /**
   * Consumes the cursor, and returns whether the table has valid entries for exactly the fields of the value.
   * The other methods assert that.
   */
  isConsistent(): boolean {
    const table = this.#table;
    let at = 0;
    while (super.next())
      for (let hasNext = true; hasNext; at = this.#endOf(at)) {
        const flags = readU16(table, at);
        const last = readU64(table, at + ((flags & IS_SHARE) === 0 ? 2 : 10));
        const seenClock = this.#seen[flags & ACTOR_MASK]?.clock ?? -1;
        if (at >= table.length || readU64(table, at + 2) > last || last > seenClock) return false;
        hasNext = (flags & HAS_NEXT) !== 0;
      }
    return this.isAtEnd && at === table.length;
  }

  override next(): boolean {
    if (!super.next()) return false;
    this.from = this.to;
    for (let hasNext = true; hasNext; this.to = this.#endOf(this.to))
      hasNext = (readU16(this.#table, this.to) & HAS_NEXT) !== 0;
    assert(this.to <= this.#table.length, "the entry table must have entries for every field");
    return true;
  }

  entries(): Entry[] {
    const table = this.#table;
    const entries: Entry[] = [];
    for (let at = this.from; at < this.to; at = this.#endOf(at)) {
      const flags = readU16(table, at);
      const actor = this.#seen[flags & ACTOR_MASK];
      assert(actor !== undefined, "a version must have seen the actors of its entries");
      const isShare = (flags & IS_SHARE) !== 0;
      const lastAt = at + (isShare ? 10 : 2);
      const valueAt = lastAt + 8 + (this.#hasShortLength(lastAt + 8) ? 2 : 4);
      entries.push({
        dot: { member: actor.member, start: actor.start, clock: readU64(table, at + 2) },
        isShare,
        hasContext: (flags & HAS_CONTEXT) !== 0,
        last: readU64(table, lastAt),
        value: (flags & HAS_VALUE) === 0 ? this.value : table.subarray(valueAt, this.#endOf(at)),
      });
    }
    return entries;
  }

  #endOf(at: number): number {
    const flags = readU16(this.#table, at);
    const end = at + ((flags & IS_SHARE) === 0 ? 10 : 18);
    if ((flags & HAS_VALUE) === 0) return end;
    return end + (this.#hasShortLength(end) ? 2 + readU16(this.#table, end) : 4 + readU32(this.#table, end));
  }

  /**
   * Whether the length at `at` is a u16 of 1.0.0-rc.2. That release stored only numbers here, so its length
   * is never 0. A u32 begins with 0, except for a string's sibling of 64 KiB or more, which then fits the
   * table.
   */
  #hasShortLength(at: number): boolean {
    const table = this.#table;
    return readU16(table, at) !== 0 && (!this.#isString || at + 4 + readU32(table, at) > table.length);
  }
}

/** The entries of a string. Empty for any other version, and for metadata. */
export function stringEntriesOf(version: Version): Entry[] {
  if (typeOf(version) !== "string" || (version.merge?.entryTable.length ?? 0) === 0) return [];
  const cursor = new EntryCursor(version);
  return cursor.next() ? cursor.entries() : [];
}

/** Appends the entries of one field to the entry table of a version that has seen `seen`. */
export function writeEntries(out: ByteWriter, entries: readonly Entry[], seen: readonly Dot[]): void {
  assert(entries.length > 0, "every field must have at least one entry");
  const isCounter = entries.some(({ isShare }) => isShare);
  const [newest = []] = entries.length === 1 ? [entries] : groupByValue(entries);
  let left = entries.length;
  for (const entry of entries) {
    const { dot, isShare, hasContext, last, value } = entry;
    const hasValue = isCounter || !newest.includes(entry);
    const actor = seen.findIndex((each) => sameActor(each, dot));
    assert(
      actor <= ACTOR_MASK && last <= (seen[actor]?.clock ?? 0),
      "a version must have seen its own entries",
    );
    const flags = (isShare ? IS_SHARE : 0) | (hasValue ? HAS_VALUE : 0) | (hasContext ? HAS_CONTEXT : 0);
    out.u16(actor | (--left > 0 ? HAS_NEXT : 0) | flags);
    out.u64(dot.clock);
    if (isShare) out.u64(last);
    if (!hasValue) continue;
    out.u32(value.length);
    out.bytes(value);
  }
}

/**
 * Returns `seen` with the version vector entry for the actor of `dot` raised to it. Actors keep their
 * indexes, to which the entry table refers.
 */
export function withSeen(seen: readonly Dot[], dot: Dot): readonly Dot[] {
  const at = seen.findIndex((each) => sameActor(each, dot));
  if (at < 0) return [...seen, dot];
  return dot.clock > (seen[at]?.clock ?? 0) ? seen.with(at, dot) : seen;
}
