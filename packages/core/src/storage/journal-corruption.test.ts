/**
 * Tests that recovery rejects, with an explanation, a journal that has lost synced data, and never opens it
 * as if nothing were missing.
 */
import { describe, expect, it } from "vitest";
import { type Bytes, copyBytes } from "../base/bytes.ts";
import {
  EMPTY_DISK,
  flipBit,
  type DiskImage,
  type CrashHarnessOptions,
  AckLog,
  StorageProcess,
} from "../fixtures/storage/journal-crash.fixture.ts";
import { EngineRelay } from "../fixtures/simulator/relays.ts";
import type { EngineHandler } from "../ports/engine.ts";
import { KEEP_EVERYTHING } from "../fixtures/simulator/memory-files.ts";
import {
  encodeSegmentHeader,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
  segmentName,
  segmentNumber,
} from "./journal/segment-header.ts";

const options: CrashHarnessOptions = { segmentBytesMax: 100_000 };

/** An engine that completes only the flush made while opening. Later flushes hang. */
class FlushesOnce extends EngineRelay {
  #flushes = 0;

  override flush(handler: EngineHandler, tag: number): void {
    if (this.#flushes++ === 0) super.flush(handler, tag);
  }
}

/**
 * Builds a disk image whose journal has `commitGroups` fsynced commit groups, none of them flushed by the
 * engine.
 */
function disk(commitGroups: number, { segmentBytesMax }: CrashHarnessOptions = options): DiskImage {
  const instance = new StorageProcess(EMPTY_DISK, {
    segmentBytesMax,
    wrapEngine: (engine) => new FlushesOnce(engine),
  });
  const storage = instance.opened();
  const ledger = new AckLog();
  for (let round = 0; round < commitGroups; round++) {
    ledger.issue(storage, { kind: "put", key: round % 2 === 0 ? "a" : "b", durability: "fsync" });
    instance.settle();
  }
  return instance.image();
}

function change(image: DiskImage, name: string, edit: (bytes: Bytes) => Bytes | null): DiskImage {
  const files = new Map(image.files);
  const bytes = edit(files.get(name) ?? new Uint8Array(0));
  if (bytes === null) files.delete(name);
  else files.set(name, bytes);
  return { ...image, files };
}

function open(image: DiskImage): StorageProcess {
  return new StorageProcess(image, options).open();
}

const FIRST = segmentName(1);
const GROUP_BYTES = 60 + 8 + 1 + "a0-of-some-length".length;

describe("a flipped bit in the journal", () => {
  it("in any byte of a commit group known to be synced is rejected, with the offset and the next step", () => {
    const image = disk(4);
    for (let bit = SEGMENT_HEADER_BYTES * 8; bit < (SEGMENT_HEADER_BYTES + 3 * GROUP_BYTES) * 8; bit += 3) {
      const { refusal } = open(change(image, FIRST, (bytes) => flipBit(bytes, bit)));
      const round = Math.floor((bit / 8 - SEGMENT_HEADER_BYTES) / GROUP_BYTES);
      const at = SEGMENT_HEADER_BYTES + round * GROUP_BYTES;
      expect(refusal?.code, `bit ${bit}`).toBe("JOURNAL_CORRUPT");
      expect(refusal?.text).toContain(
        `data/${FIRST} is corrupt at byte ${at}: commit group ${round + 1} is invalid`,
      );
      expect(refusal?.text).toContain("start this member with an empty directory");
    }
  });

  it("in the last commit group is treated as a torn write and truncated", () => {
    const image = disk(4);
    const instance = open(
      change(image, FIRST, (bytes) => flipBit(bytes, (SEGMENT_HEADER_BYTES + 3 * GROUP_BYTES + 50) * 8)),
    );
    expect(instance.refusal).toBeNull();
  });

  it("in the header of a non-empty segment is rejected", () => {
    const image = disk(2);
    for (let bit = 0; bit < SEGMENT_HEADER_BYTES * 8; bit += 5) {
      const { refusal } = open(change(image, FIRST, (bytes) => flipBit(bytes, bit)));
      expect(["JOURNAL_CORRUPT", "NEWER_FORMAT"], `bit ${bit}`).toContain(refusal?.code);
    }
  });

  it("in an earlier segment is rejected, even in its last commit group", () => {
    const small = { segmentBytesMax: 2 * GROUP_BYTES + SEGMENT_HEADER_BYTES };
    const image = disk(5, small);
    expect([...image.files.keys()].filter((name) => name.startsWith("journal"))).toHaveLength(3);
    for (const name of [segmentName(1), segmentName(2)]) {
      for (let bit = SEGMENT_HEADER_BYTES * 8; bit < small.segmentBytesMax * 8; bit += 7) {
        const { refusal } = open(change(image, name, (bytes) => flipBit(bytes, bit)));
        expect(refusal?.code, `${name} bit ${bit}`).toBe("JOURNAL_CORRUPT");
      }
    }
  });
});

describe("missing journal data", () => {
  const small = { segmentBytesMax: 2 * GROUP_BYTES + SEGMENT_HEADER_BYTES };

  it("a missing first or middle segment is rejected", () => {
    const image = disk(5, small);
    for (const name of [segmentName(1), segmentName(2)]) {
      const { refusal } = open(change(image, name, () => null));
      expect(refusal?.code, `without ${name}`).toBe("JOURNAL_CORRUPT");
      expect(refusal?.text).toContain("is missing");
    }
  });

  it("a truncated earlier segment is rejected", () => {
    const image = disk(5, small);
    const { refusal } = open(change(image, segmentName(2), (bytes) => bytes.subarray(0, bytes.length - 1)));
    expect(refusal?.text).toContain("but the next segment begins with commit group 5");
  });

  it("a missing journal is rejected if the engine contains data", () => {
    const instance = open(disk(3));
    const rows = instance.engine.remains(Number.POSITIVE_INFINITY);
    const files = new Map(
      [...instance.files.remains(KEEP_EVERYTHING)].filter(([name]) => name === "identity"),
    );
    expect(open({ files, rows, key: "" }).refusal?.code).toBe("JOURNAL_MISSING");
    expect(open({ files: new Map(), rows, key: "" }).refusal?.code).toBe("IDENTITY_MISSING");
  });
});

describe("a foreign segment", () => {
  /** Returns an edit that gives a segment another valid header. */
  function header(over: Partial<SegmentHeader>): (bytes: Bytes) => Bytes {
    const commitGroups = { previousSequence: 0, firstSequence: 1, flushedThrough: 0 };
    const head = encodeSegmentHeader({ cluster: "lab", member: 1, number: 1, ...commitGroups, ...over });
    return (bytes) => Uint8Array.of(...head, ...bytes.subarray(head.length));
  }

  it.each([
    ["OTHER_CLUSTER", "belongs to the cluster 'else'", header({ cluster: "else" })],
    ["OTHER_MEMBER", "segment 1 of member 9", header({ member: 9 })],
    ["OTHER_MEMBER", "segment 7 of member 1", header({ number: 7 })],
    // The format is checked before the checksum, which this edit breaks.
    [
      "NEWER_FORMAT",
      "format 3 by a newer release; start the newer release",
      (bytes: Bytes) => bytes.with(11, 3),
    ],
  ])("is rejected with %s: %s", (code, text, edit) => {
    const { refusal } = open(change(disk(2), FIRST, edit));
    expect([refusal?.code, refusal?.text]).toEqual([code, expect.stringContaining(text)]);
  });

  it("does not accept commit groups written for another segment", () => {
    const image = disk(2);
    const moved = new Map(image.files);
    moved.set(segmentName(2), header({ number: 2 })(image.files.get(FIRST) ?? new Uint8Array(0)));
    moved.delete(FIRST);
    const instance = open({ ...image, files: moved });
    expect(instance.refusal).toBeNull();
    expect(instance.engine.rowCount).toBe(0);
  });
});

describe("after a crash", () => {
  it("a zero-filled tail or a commit group torn at any byte is truncated", () => {
    const image = disk(3);
    const whole = image.files.get(FIRST)?.length ?? 0;
    for (let end = whole - GROUP_BYTES; end < whole; end++) {
      const cut = open(change(image, FIRST, (bytes) => bytes.subarray(0, end)));
      expect(cut.refusal, `cut at ${end}`).toBeNull();
      const zeros = open(change(image, FIRST, (bytes) => copyBytes(bytes).fill(0, end)));
      expect(zeros.refusal, `zeros from ${end}`).toBeNull();
    }
  });

  it("a segment with an incomplete header is skipped", () => {
    const image = disk(3);
    for (const bytes of [
      new Uint8Array(0),
      new Uint8Array(SEGMENT_HEADER_BYTES),
      new Uint8Array(60).fill(7),
    ]) {
      const files = new Map(image.files).set(segmentName(2), bytes).set(segmentName(3), bytes);
      const instance = open({ ...image, files });
      expect(instance.refusal).toBeNull();
      instance.work.drain();
      const names = [...instance.files.remains(KEEP_EVERYTHING).keys()];
      expect(names.filter((name) => segmentNumber(name) >= 0)).toEqual([segmentName(4)]);
    }
  });
});
