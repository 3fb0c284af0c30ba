import { describe, expect, it } from "vitest";
import { AssertionError } from "../../base/assert.ts";
import { EMPTY_BYTES } from "../../base/bytes.ts";
import { hex } from "../../base/utf8.ts";
import { unhex } from "../../fixtures/wire/hex.fixture.ts";
import { contextWith } from "./causal-context.ts";
import { decodeToken, encodeToken } from "./context-token.ts";
import type { Version } from "./dot.ts";
import {
  GOLDEN_CONTEXT,
  GOLDEN_KEY,
  GOLDEN_RECORD_HEX,
  GOLDEN_SCOPE,
  GOLDEN_TOKEN,
  GOLDEN_VERSIONS,
} from "../../fixtures/algorithms/record-golden.fixture.ts";
import {
  contextOf,
  encodeRecord,
  encodeSingle,
  hasLive,
  metadataOf,
  isRecordMetadata,
  isRecord,
  newestLive,
  versionsOf,
} from "./record.ts";
import { VERSION_BYTES, sealRecord, versionAt, writeU16, writeU32, writeU64 } from "./record-layout.ts";
import { seenOf } from "./seen-context.ts";

const golden = unhex(GOLDEN_RECORD_HEX);

/** The golden record with some bytes changed and its CRC recomputed. */
function altered(change: (record: Uint8Array) => void): Uint8Array {
  const record = golden.slice();
  change(record);
  sealRecord(record);
  return record;
}

describe("the stable encoding", () => {
  it("of a record with two siblings", () => {
    const record = encodeRecord(GOLDEN_CONTEXT, GOLDEN_VERSIONS);
    expect(hex(record)).toBe(GOLDEN_RECORD_HEX);
    expect(isRecord(golden)).toBe(true);
    expect(contextOf(golden)).toEqual(GOLDEN_CONTEXT);
    expect(versionsOf(golden)).toEqual(GOLDEN_VERSIONS.toReversed());
  });

  it("of its token, built from the record or from its metadata", () => {
    expect(encodeToken(GOLDEN_SCOPE, GOLDEN_KEY, seenOf(golden))).toBe(GOLDEN_TOKEN);
    expect(encodeToken(GOLDEN_SCOPE, GOLDEN_KEY, seenOf(metadataOf(golden)))).toBe(GOLDEN_TOKEN);
    expect(decodeToken(GOLDEN_SCOPE, GOLDEN_KEY, GOLDEN_TOKEN)).toEqual(seenOf(golden));
  });
});

describe("corruption", () => {
  it("is detected for trailing bytes and for metadata truncated at any byte", () => {
    expect(isRecord(new Uint8Array([...golden, 0]))).toBe(false);
    expect(isRecordMetadata(new Uint8Array([...metadataOf(golden), 0]))).toBe(false);
    for (let end = 0; end < metadataOf(golden).length; end++)
      expect(isRecordMetadata(golden.subarray(0, end))).toBe(false);
  });
});

describe("a non-canonical record with a valid CRC", () => {
  const [first, second] = [versionAt(golden, 0), versionAt(golden, 1)];

  it.each<[string, (record: Uint8Array) => void]>([
    ["another format", (record) => void (record[0] = 1)],
    ["a reserved byte", (record) => void (record[1] = 1)],
    ["reserved bytes", (record) => writeU16(record, 6, 1)],
    ["an incorrect length", (record) => writeU32(record, 8, record.length + 1)],
    ["an entry count that is too high", (record) => writeU16(record, 2, 65_535)],
    ["a version count that is too high", (record) => writeU16(record, 4, 65_535)],
    ["a context out of order", (record) => writeU32(record, 16, 9)],
    ["a version with an unknown actor", (record) => writeU16(record, first, 3)],
    ["an invalid version kind", (record) => void (record[first + 2] = 6)],
    ["a version's reserved byte", (record) => void (record[first + 3] = 1)],
    ["a dot that the context does not cover", (record) => writeU64(record, first + 4, 2 ** 52)],
    ["a dot that predates its actor", (record) => writeU64(record, first + 4, 1)],
    ["an expiry that is not a safe integer", (record) => writeU64(record, first + 12, 2 ** 53)],
    ["a seen expiry that is not a safe integer", (record) => writeU64(record, first + 24, 2 ** 53)],
    ["a value length that is too high", (record) => writeU32(record, second + 20, 6)],
    ["the maximum 32-bit value length", (record) => writeU32(record, second + 20, 2 ** 32 - 1)],
    [
      "versions out of order",
      (record) => {
        const versions = record.slice(first, second + VERSION_BYTES);
        record.set(versions.subarray(VERSION_BYTES), first);
        record.set(versions.subarray(0, VERSION_BYTES), second);
      },
    ],
    ["a duplicate version", (record) => void record.copyWithin(first, second, second + VERSION_BYTES)],
  ])("is rejected: %s", (_, change) => {
    const record = altered(change);
    expect(isRecord(record)).toBe(false);
    expect(isRecordMetadata(record.slice(0, second + VERSION_BYTES))).toBe(false);
  });

  it("is rejected: a dot with clock 0 and an unknown actor", () => {
    const record = altered((bytes) => {
      writeU16(bytes, first, 3);
      writeU64(bytes, first + 4, 0);
    });
    expect(isRecord(record)).toBe(false);
  });

  it("is rejected: a duplicate dot in an otherwise consistent record", () => {
    const twice = golden.slice(0, golden.length - 1);
    twice.copyWithin(first, second, second + VERSION_BYTES);
    writeU32(twice, 8, twice.length);
    sealRecord(twice);
    expect(isRecord(twice)).toBe(false);
  });

  it("control: an unmodified record with a recomputed CRC is valid", () => {
    const same = altered(() => undefined);
    expect(isRecord(same)).toBe(true);
    expect(isRecordMetadata(same.slice(0, second + VERSION_BYTES))).toBe(true);
  });
});

describe("record encoding", () => {
  it("rejects a version that the context does not cover", () => {
    const context = contextWith(EMPTY_BYTES, 1, 5, 9);
    const version = (member: number, start: number, clock: number): Version => ({
      dot: { member, start, clock },
      kind: "value",
      expiryMs: 0,
      value: EMPTY_BYTES,
    });
    expect(isRecord(encodeRecord(context, [version(1, 5, 9)]))).toBe(true);
    for (const wrong of [version(1, 5, 10), version(1, 6, 9), version(2, 5, 9)]) {
      expect(() => encodeRecord(context, [wrong])).toThrow(AssertionError);
    }
    expect(() => encodeSingle(context, 2, 5, 9, "string", 0, EMPTY_BYTES)).toThrow(AssertionError);
  });

  it("represents the empty record as null", () => {
    expect(versionsOf(null)).toEqual([]);
    expect(contextOf(null)).toEqual(EMPTY_BYTES);
    expect(hasLive(null, 0)).toBe(false);
    expect(newestLive(null, 0)).toBeNull();
  });
});
