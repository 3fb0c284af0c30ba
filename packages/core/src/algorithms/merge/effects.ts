/** Builds the next version of a `merge` key from the previous one and the effects of a write's commands. */
import { assert } from "../../base/assert.ts";
import { ByteWriter } from "../../base/byte-writer.ts";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { addDecimals, isInRange } from "../../base/decimal.ts";
import { transientBytes } from "../../base/transient-bytes.ts";
import { latin1Decode } from "../../base/utf8.ts";
import type { FieldEdit, ProgramEffects, LiveValue } from "../../ports/programs.ts";
import { type Dot, type Version, sameActor, typeOf } from "../version/dot.ts";
import { isLiveVersion } from "../version/record.ts";
import { seenOf } from "../version/seen-context.ts";
import {
  type Entry,
  EntryCursor,
  FieldCursor,
  groupByValue,
  hashOfName,
  withSeen,
  writeEntries,
} from "./entries.ts";
import { BLANK_STATE, type MergeVersion } from "./join.ts";
import { convertedDot, versionWithContext } from "./siblings.ts";

export const NO_EFFECTS: ProgramEffects = { isReset: false, isCreated: false, isExpirySet: false, edits: [] };

const ZERO = Uint8Array.of(0x30);

/** Whether commands override writes in other regions, and so must be stored even if the value is the same. */
export function hasEffects({ isReset, isExpirySet, edits }: ProgramEffects): boolean {
  return isReset || isExpirySet || edits.length > 0;
}

/** The edits that write each field of a whole value. */
export function putsOf({ type, value }: Pick<LiveValue, "type" | "value">): FieldEdit[] {
  const edits: FieldEdit[] = [];
  for (const field = new FieldCursor(type, value); field.next();)
    edits.push({ kind: "put", field: field.name, value: field.value });
  return edits;
}

/**
 * The effects of `SET`, or of `DEL` if `after` is null. A delete always resets the key, because another
 * region may have it. Creating a key does not, or rate limiters that begin with `SET NX` would erase each
 * other's counts.
 */
export function overwriteEffects(after: LiveValue | null, existed: boolean): ProgramEffects {
  if (after === null) return { ...NO_EFFECTS, isReset: true };
  return { isReset: existed, isCreated: true, isExpirySet: true, edits: putsOf(after) };
}

export interface MergeWrite {
  readonly dot: Dot;
  readonly nowMs: number;
  /** The key's value after the write; null if it has none. */
  readonly after: LiveValue | null;
  readonly effects: ProgramEffects;
  /** False if clients in this region see no change, as after `SADD` of a member that already exists. */
  readonly isChange: boolean;
}

/** Returns the successor of `before`: the key's only version, perhaps expired or a tombstone, or null. */
export function nextVersion(before: Version | null, write: MergeWrite): MergeVersion {
  const { dot, nowMs, after, effects, isChange } = write;
  const old = before?.merge ?? BLANK_STATE;
  const seen = withSeen(old.seen, dot);
  const reset = effects.isReset ? dot : old.reset;
  const changed = isChange ? dot.clock : old.changed;
  if (after === null) {
    const createdMs = effects.isCreated ? nowMs : Math.min(old.createdMs, nowMs);
    const merge = { ...BLANK_STATE, seen, reset, changed, createdMs };
    return { dot, kind: "tombstone", expiryMs: 0, value: EMPTY_BYTES, merge };
  }
  const { isCreated, isExpirySet, edits } = effects;
  assert(
    isCreated || (before?.kind === "value" && !effects.isReset),
    "a write must either update an existing value or create one",
  );
  const merge = {
    seen,
    reset,
    // If another region has set a TTL since the last reset, that TTL also applies to this new key.
    expirySet: isExpirySet ? dot : isCreated ? reset : old.expirySet,
    createdMs: isCreated ? nowMs : Math.min(old.createdMs, nowMs),
    changed,
    entryTable: editedTable(isCreated ? null : before, after, new EditedFields(edits, dot), seen),
  };
  return { dot, kind: "value", type: after.type, expiryMs: after.expiryMs, value: after.value, merge };
}

/**
 * Returns the version that a write builds on, given the versions of a record that needs no join. A value from
 * before a change of policy is returned as if a `SET` had written it under `merge`, and strings that are
 * siblings stay siblings. The result depends only on those values, so regions that build on them concurrently
 * count them once.
 */
export function asMergeVersion(versions: readonly Version[], nowMs: number): Version | null {
  const live = versions.filter((version) => isLiveVersion(version, nowMs));
  const newest = live.at(-1) ?? versions.at(-1) ?? null;
  if (newest === null || newest.merge !== undefined) return newest;
  const areSiblings = live.length > 1 && live.every((version) => typeOf(version) === "string");
  let converted: Version | null = null;
  for (const version of areSiblings ? live : [newest]) {
    const { kind, value, expiryMs } = version;
    const after = kind === "value" ? { type: typeOf(version), value, expiryMs } : null;
    const write = { dot: convertedDot(version.dot), nowMs: 0, after };
    converted = areSiblings
      ? versionWithContext(converted, { ...write, context: seenOf(null) })
      : nextVersion(null, { ...write, effects: overwriteEffects(after, true), isChange: true });
  }
  return converted;
}

interface EditedField {
  before: readonly Entry[];
  readonly edits: FieldEdit[];
}

class EditedFields {
  readonly #dot: Dot;
  readonly #byName = new Map<string, EditedField>();
  /** Hashes of the edited names, so that `find` does not have to decode every other field's name. */
  readonly #hashes = new Set<number>();

  constructor(edits: readonly FieldEdit[], dot: Dot) {
    this.#dot = dot;
    for (const edit of edits) {
      const name = latin1Decode(edit.field);
      const field = this.#byName.get(name) ?? { before: [], edits: [] };
      field.edits.push(edit);
      this.#byName.set(name, field);
      this.#hashes.add(hashOfName(edit.field));
    }
  }

  find(cursor: FieldCursor): EditedField | undefined {
    return this.#hashes.has(cursor.hash) ? this.#byName.get(latin1Decode(cursor.name)) : undefined;
  }

  /**
   * The entries of a field after its edits, which have given it the value `result`. A command such as `INCR`
   * has seen only the newest value of a string, so older values that were written with a context stay.
   */
  entriesOf({ before, edits }: EditedField, result: Bytes): readonly Entry[] {
    if (!before.some(({ hasContext }) => hasContext)) return this.#edited(before, edits, result);
    const [newest = [], ...older] = groupByValue(before);
    const seen = newest.map((entry) => ({ ...entry, hasContext: false }));
    return [...this.#edited(seen, edits, result), ...older.flat().filter(({ hasContext }) => hasContext)];
  }

  #edited(before: readonly Entry[], edits: readonly FieldEdit[], result: Bytes): readonly Entry[] {
    const dot = this.#dot;
    let entries = before;
    for (const { kind, value } of edits) {
      if (kind !== "add") {
        entries = kind === "put" ? [{ dot, isShare: false, hasContext: false, last: dot.clock, value }] : [];
        continue;
      }
      const own = entries.filter((entry) => entry.isShare && sameActor(entry.dot, dot));
      const shares = withIncrement(own, dot, value);
      // A share can overflow while the counter does not. The increment then counts as a new value.
      if (shares === null)
        return [{ dot, isShare: false, hasContext: false, last: dot.clock, value: result }];
      entries = [...entries.filter((entry) => !own.includes(entry)), ...shares];
    }
    return entries;
  }
}

/**
 * Returns an actor's shares after its write `dot` has added `amount`, or null if a sum is out of range. The
 * latest write has a share of its own, so that it survives a concurrent removal of the earlier ones. Those
 * are summed, which keeps the size constant.
 */
function withIncrement(own: readonly Entry[], dot: Dot, amount: Bytes): Entry[] | null {
  const current = own.find((share) => share.dot.clock === dot.clock);
  const latest = sumInRange(current?.value ?? ZERO, amount);
  if (latest === null) return null;
  let earlier: Entry | null = null;
  for (const share of own.filter((each) => each !== current).sort((a, b) => a.dot.clock - b.dot.clock)) {
    earlier = earlier === null ? share : combined(earlier, share);
    if (earlier === null) return null;
  }
  return [
    ...(earlier === null ? [] : [earlier]),
    { dot, isShare: true, hasContext: false, last: dot.clock, value: latest },
  ];
}

function combined(older: Entry, newer: Entry): Entry | null {
  const value = sumInRange(older.value, newer.value);
  return value === null ? null : { ...older, last: newer.last, value };
}

function sumInRange(a: Bytes, b: Bytes): Bytes | null {
  const sum = addDecimals(a, b);
  return typeof sum === "string" || !isInRange(sum) ? null : sum;
}

/** Room for the entries that a typical write adds to the table. */
const GROWTH_BYTES = 48;

/** Builds the entry table of `after`. Runs of entries without edits are copied as raw bytes. */
function editedTable(
  before: Version | null,
  after: LiveValue,
  edited: EditedFields,
  seen: readonly Dot[],
): Bytes {
  const old = before?.merge?.entryTable ?? EMPTY_BYTES;
  const bounds: number[] = [];
  for (const cursor = before === null ? null : new EntryCursor(before); cursor?.next() === true;) {
    const field = edited.find(cursor);
    if (field === undefined) bounds.push(cursor.from, cursor.to);
    else field.before = cursor.entries();
  }
  const table = new ByteWriter(transientBytes(old.length + GROWTH_BYTES));
  let next = 0;
  let from = 0;
  let to = 0;
  const flush = (): void => {
    if (from < to) table.bytes(old.subarray(from, to));
    from = to = bounds[next] ?? 0;
  };
  for (const cursor = new FieldCursor(after.type, after.value); cursor.next();) {
    const field = edited.find(cursor);
    if (field !== undefined || bounds[next] !== to) flush();
    if (field === undefined) to = bounds[(next += 2) - 1] ?? 0;
    else writeEntries(table, edited.entriesOf(field, cursor.value), seen);
  }
  flush();
  assert(next === bounds.length, "a program must report every field that it adds or removes");
  return table.view();
}
