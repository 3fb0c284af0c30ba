import { describe, expect, it } from "vitest";
import { ByteWriter } from "../../base/byte-writer.ts";
import type { Bytes } from "../../base/bytes.ts";
import { hex, latin1Decode, latin1Encode } from "../../base/utf8.ts";
import { flipBit, NOOP_HANDLER } from "../../fixtures/storage/journal-crash.fixture.ts";
import { findCorruption, scanSegment } from "./recovery.ts";
import { CommitGroup } from "./commit-group.ts";
import { encodeCommitGroup, readCommitGroupHeader, CommitGroupEntries } from "./commit-group-codec.ts";
import {
  encodeSegmentHeader,
  readSegmentHeader,
  segmentName,
  segmentNumber,
  segmentSeed,
} from "./segment-header.ts";

const header = encodeSegmentHeader({
  previousSequence: 37,
  cluster: "golden",
  member: 7,
  number: 3,
  firstSequence: 40,
  flushedThrough: 2 ** 40 + 1,
});
const seed = segmentSeed(header);

function encoded(group: CommitGroup, syncedThrough: number): Bytes {
  const writer = new ByteWriter();
  encodeCommitGroup(group, { syncedThrough, flushedThrough: 12, seed, moment: { stamp: 5, ms: 6 } }, writer);
  return writer.copy();
}

function groupOf(sequence: number, value: Bytes): CommitGroup {
  const group = new CommitGroup();
  group.sequence = sequence;
  group.add(latin1Encode("key"), value, "os", NOOP_HANDLER, 0);
  return group;
}

function segmentOf(...commitGroups: readonly Bytes[]): Bytes {
  return new Uint8Array([header, ...commitGroups].flatMap((bytes) => [...bytes]));
}

describe("the on-disk format", () => {
  it("of a segment's header does not change", () => {
    expect(hex(header)).toBe(
      [
        "6b766f72756d6a6c", // magic
        "00000002", // format
        "00000007", // member
        "0000000000000003", // number
        "0000000000000028", // first commit group
        "0000010000000001", // flushed through
        "0000000000000025", // last commit group before this segment
        `0006${hex(latin1Encode("golden"))}`,
        "00".repeat(124 - 56),
        "428e6cc6", // CRC-32C
      ].join(""),
    );
    expect(readSegmentHeader(header)).toMatchObject({
      kind: "header",
      header: { cluster: "golden", number: 3, previousSequence: 37 },
    });
  });

  it("of a commit group does not change", () => {
    const group = new CommitGroup();
    group.sequence = 40;
    group.add(latin1Encode("put"), latin1Encode("value"), "fsync", NOOP_HANDLER, 0);
    group.add(latin1Encode("gone"), null, "os", NOOP_HANDLER, 1);
    group.addRange(latin1Encode("a"), latin1Encode("b"), NOOP_HANDLER, 2);
    group.copies.push(group.count);
    group.add(latin1Encode("c"), latin1Encode("d"), "os", NOOP_HANDLER, 3);
    const bytes = encoded(group, 39);
    expect(hex(bytes)).toBe(
      [
        "6b767264", // magic
        "a1bee0e1", // CRC-32C
        "0000006c", // length
        "00000004", // entries
        "0000000000000028", // sequence
        "0000000000000027", // synced through
        "000000000000000c", // flushed through
        "00000002", // format
        "0000000000000005", // hybrid clock
        "0000000000000006", // ms
        `0100000300000005${hex(latin1Encode("putvalue"))}`,
        `0200000400000000${hex(latin1Encode("gone"))}`,
        `0300000100000001${hex(latin1Encode("ab"))}`,
        `0400000100000001${hex(latin1Encode("cd"))}`,
      ].join(""),
    );
    const read = readCommitGroupHeader(bytes, 0, seed, 40, 40);
    expect(read).toEqual({
      length: 108,
      count: 4,
      sequence: 40,
      syncedThrough: 39,
      flushedThrough: 12,
      moment: { stamp: 5, ms: 6 },
    });
    const seen: string[] = [];
    const entries = read === null ? null : new CommitGroupEntries(bytes, 0, read);
    const visitor = {
      onPut: (key: Bytes, value: Bytes, isCopy: boolean) =>
        void seen.push(`${isCopy ? "copy" : "put"} ${latin1Decode(key)} ${latin1Decode(value)}`),
      onRemove: (key: Bytes) => void seen.push(`remove ${latin1Decode(key)}`),
      onRemoveRange: (from: Bytes, to: Bytes) =>
        void seen.push(`range ${latin1Decode(from)} ${latin1Decode(to)}`),
    };
    while (entries?.next(visitor) === true);
    expect(seen).toEqual(["put put value", "remove gone", "range a b", "copy c d"]);
  });

  it("of a segment's name does not change", () => {
    expect(segmentName(0xbeef)).toBe("journal-000000000000beef.seg");
    expect(segmentNumber("journal-000000000000beef.seg")).toBe(0xbeef);
    for (const other of [
      "journal-beef.seg",
      "journal-000000000000BEEF.seg",
      "identity",
      "journal-ffffffffffffffff.seg",
    ]) {
      expect(segmentNumber(other)).toBe(-1);
    }
  });
});

describe("a commit group is invalid", () => {
  const bytes = encoded(groupOf(40, latin1Encode("value")), 39);

  it("with an unexpected sequence, another segment's seed, or a missing byte", () => {
    expect(readCommitGroupHeader(bytes, 0, seed, 40, 41)).not.toBeNull();
    expect(readCommitGroupHeader(bytes, 0, seed, 41, 50)).toBeNull();
    expect(readCommitGroupHeader(bytes, 0, seed, 30, 39)).toBeNull();
    expect(readCommitGroupHeader(bytes, 0, seed ^ 1, 40, 40)).toBeNull();
    for (let end = 0; end < bytes.length; end++) {
      expect(readCommitGroupHeader(bytes.subarray(0, end), 0, seed, 40, 40)).toBeNull();
    }
  });

  it("with any bit flipped", () => {
    for (let bit = 0; bit < bytes.length * 8; bit++)
      expect(readCommitGroupHeader(flipBit(bytes, bit), 0, seed, 0, 100)).toBeNull();
  });
});

describe("an invalid commit group", () => {
  const first = encoded(groupOf(40, latin1Encode("one")), 39);
  const second = encoded(groupOf(41, latin1Encode("two")), 39);
  const torn = second.slice().fill(0, 50);

  it("ends the journal if no later group shows that it had been synced", () => {
    const third = encoded(groupOf(42, latin1Encode("three")), 40);
    const bytes = segmentOf(first, torn, third);
    const scan = scanSegment(bytes, 40, seed);
    const end = 128 + first.length;
    expect(scan).toEqual({
      commitGroups: 1,
      end,
      lastSequence: 40,
      cutBytes: scan.cutBytes,
      flushedThrough: 12,
    });
    expect(findCorruption(bytes, scan, seed)).toBe(-1);
  });

  it("is corruption if any later group shows that it had been synced", () => {
    const third = encoded(groupOf(42, latin1Encode("three")), 40);
    const fourth = encoded(groupOf(43, latin1Encode("four")), 41);
    const bytes = segmentOf(first, torn, third, new Uint8Array(77), fourth);
    const scan = scanSegment(bytes, 40, seed);
    expect(findCorruption(bytes, scan, seed)).toBe(bytes.length - fourth.length);
  });

  it("is not misclassified because of a header forged inside a user's value", () => {
    const forged = encoded(groupOf(43, latin1Encode("forged")), 41);
    const third = encoded(groupOf(42, forged), 40);
    const bytes = segmentOf(first, torn, third);
    expect(findCorruption(bytes, scanSegment(bytes, 40, seed), seed)).toBe(-1);
  });
});
