import fc from "fast-check";
import { expect, test } from "vitest";
import { type Bytes, EMPTY_BYTES } from "../../base/bytes.ts";
import { encodeItems } from "../../base/items.ts";
import { latin1Decode, latin1Encode } from "../../base/utf8.ts";
import { unhex } from "../../fixtures/wire/hex.fixture.ts";
import { CAS_MEMBER } from "../../model/member.ts";
import type { ValueType } from "../../model/value-type.ts";
import { contextWith } from "../version/causal-context.ts";
import type { Version } from "../version/dot.ts";
import { encodeRecord, isRecord, versionsOf } from "../version/record.ts";
import { sealRecord } from "../version/record-layout.ts";
import { seenOf } from "../version/seen-context.ts";
import { isDecodable } from "./decodable.ts";
import { NO_EFFECTS, nextVersion, putsOf } from "./effects.ts";
import { stringEntriesOf } from "./entries.ts";
import { type MergeVersion, join } from "./join.ts";
import { seenOfJoin, siblingsOf, versionWithContext, withVector } from "./siblings.ts";

const dotOf = (member: number, clock = 10) => ({ member, start: 5, clock });

function recordOf(...versions: Version[]): Bytes {
  const context = versions.reduce(
    (all, { dot }) => contextWith(all, dot.member, dot.start, dot.clock),
    EMPTY_BYTES,
  );
  return encodeRecord(context, versions).slice();
}

/** A new key of the actor `member`, each of whose fields has been put or incremented. */
function created(member: number, type: ValueType, items: string[], kind: "put" | "add"): MergeVersion {
  const parts = items.map((item) => latin1Encode(item));
  const after = {
    type,
    value: type === "string" ? (parts[0] ?? EMPTY_BYTES) : encodeItems(parts).slice(),
    expiryMs: 0,
  };
  const effects = { ...NO_EFFECTS, isCreated: true, edits: putsOf(after).map((edit) => ({ ...edit, kind })) };
  return nextVersion(null, { dot: dotOf(member), nowMs: 0, after, effects, isChange: true });
}

function withSibling(before: Version, value: string, clock: number): Version {
  const after = { type: "string", value: latin1Encode(value), expiryMs: 0 } as const;
  return versionWithContext(before, { dot: dotOf(1, clock), nowMs: 0, context: seenOf(null), after });
}

const valuesOf = (version: Version): string[] => siblingsOf(version).map(({ value }) => latin1Decode(value));

const SAMPLES = [
  recordOf(created(1, "string", ["41"], "add"), created(2, "string", ["1"], "add")),
  recordOf(created(1, "hash", ["a", "1", "b", "2"], "add"), created(2, "hash", ["b", "3"], "put")),
  recordOf(created(1, "set", ["a", "b"], "put"), created(2, "list", ["a"], "put")),
  recordOf(withSibling(created(1, "string", ["x"], "put"), "y", 11)),
  // A key that a conditional write had written before its namespace changed to `merge`.
  recordOf(withSibling(created(CAS_MEMBER, "string", ["x"], "put"), "y", 11)),
];

test("a damaged record is either recognized, or can be read, joined and replaced", () => {
  expect(SAMPLES.map(isDecodable)).not.toContain(false);
  const change = fc.tuple(fc.nat(), fc.oneof(fc.constantFrom(0, 1, 2, 0x10, 0x20, 0x40, 0x80), fc.nat(255)));
  const damage = fc.tuple(fc.constantFrom(...SAMPLES), fc.array(change, { minLength: 1, maxLength: 3 }));
  let recognized = 0;
  fc.assert(
    fc.property(damage, ([sample, changes]) => {
      const record = sample.slice();
      for (const [at, byte] of changes) record[at % record.length] = byte;
      sealRecord(record);
      if (!isRecord(record)) return;
      if (!isDecodable(record)) return void recognized++;
      const versions = versionsOf(record);
      for (const version of [...versions, join(versions, 0).version]) {
        seenOfJoin(version, 0);
        if (version.type === undefined) withSibling(version, "z", 2 ** 50);
      }
    }),
    { seed: 1, numRuns: 10_000 },
  );
  expect(recognized).toBeGreaterThan(500);
});

test("a counter of 1.0.0-rc.2, whose lengths have two bytes, is read and joined", () => {
  const counter = created(1, "string", ["41"], "add");
  const entryTable = unhex(`6000${"000000000000000a".repeat(2)}00023431`);
  const old = { ...counter, merge: { ...counter.merge, entryTable } };
  expect(isDecodable(recordOf(old))).toBe(true);
  expect(stringEntriesOf(old)).toEqual(stringEntriesOf(counter));
  expect(valuesOf(join([old, created(2, "string", ["1"], "add")], 0).version)).toEqual(["42"]);
});

test.each([65_535, 65_536, 200_000])(
  "an older sibling of %i bytes is not taken for such a counter",
  (length) => {
    const version = withSibling(created(1, "string", ["x".repeat(length)], "put"), "y", 11);
    expect(valuesOf(version)).toEqual(["y", "x".repeat(length)]);
  },
);

test("a context of 1.0.0-rc.2, which has no version vector, covers the value only while that is unchanged", () => {
  const read = created(1, "string", ["1"], "put");
  const old = { ...seenOfJoin(read, 0), vectorEntries: EMPTY_BYTES };
  expect(withVector(old, read)).toEqual(seenOfJoin(read, 0));
  expect(withVector(old, withSibling(read, "2", 11))).toBeNull();
  expect(withVector(old, null)).toBe(old);
});
