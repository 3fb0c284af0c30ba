/** Tests what backups and feeds get when they read the journal behind its writer. */
import { describe, expect, it } from "vitest";
import type { Bytes } from "../base/bytes.ts";
import { latin1Decode, latin1Encode } from "../base/utf8.ts";
import type { JournalPosition, JournalTail, JournalTime, TailOutcome } from "../ports/journal-tail.ts";
import type { Durability } from "../ports/storage.ts";
import {
  EMPTY_DISK,
  flipBit,
  StorageProcess,
  NOOP_HANDLER,
} from "../fixtures/storage/journal-crash.fixture.ts";
import { SEGMENT_HEADER_BYTES, segmentName } from "./journal/segment-header.ts";
import { type FileFault, KEEP_NOTHING } from "../fixtures/simulator/memory-files.ts";

const START: JournalPosition = { commit: 0, segment: 0, offset: 0 };
const SEGMENT_BYTES = 500;
const KEYS = Array.from({ length: 12 }, (_, i) => `k${i}`);

/** A storage with small segments, which it keeps until `keep` is called. */
class JournalHarness extends StorageProcess {
  readonly tail: JournalTail;
  /** The moments of the commit groups that were read. */
  readonly moments: JournalTime[] = [];

  constructor(image = EMPTY_DISK, fault: FileFault | null = null) {
    super(image, { segmentBytesMax: SEGMENT_BYTES, awaitsReaders: true }, fault);
    this.work.drain();
    this.tail = this.opened().tail;
  }

  /** Writes a commit group for each key, with the key as its value. */
  put(keys: readonly string[], durability: Durability = "fsync"): this {
    for (const key of keys) {
      this.opened().append(latin1Encode(key), latin1Encode(key), durability, NOOP_HANDLER, 0);
      this.settle();
    }
    return this;
  }

  /** Reads pages up to the end of the journal, or to the first that fails. A removal is shown as `-key`. */
  read(from = START, bytesMax = 10_000): { seen: string[]; outcome: TailOutcome } {
    const result: { seen: string[]; outcome: TailOutcome } = { seen: [], outcome: from };
    const visitor = {
      onCommitGroup: (moment: JournalTime) => void this.moments.push(moment),
      onEntry: (key: Bytes, value: Bytes | null) =>
        void result.seen.push(value === null ? `-${latin1Decode(key)}` : latin1Decode(value)),
    };
    for (let place = result.outcome; typeof place !== "string"; place = result.outcome) {
      result.outcome = "busy";
      this.tail.read(place, bytesMax, visitor, (outcome) => (result.outcome = outcome));
      this.work.drain();
      if (place.commit === this.tail.end.commit) break;
    }
    return result;
  }
}

describe("a journal reader", () => {
  it("sees a commit group only after it is synced, and can request that sync", () => {
    const harness = new JournalHarness().put(["a"]).put(["b"], "os");
    const place = harness.tail.end;
    expect(harness.read()).toEqual({ seen: ["a"], outcome: place });
    harness.tail.sync();
    harness.settle();
    expect(harness.read(place).seen).toEqual(["b"]);
  });

  it("causes no commit by requesting a sync when everything is already synced", () => {
    const harness = new JournalHarness().put(["a"]);
    const { end } = harness.tail;
    harness.tail.sync();
    harness.settle();
    expect(harness.tail.end).toEqual(end);
  });

  it.each([1, 150, 10_000])(
    "gets each entry once and in order across segments, in pages of %i bytes",
    (bytesMax) => {
      const harness = new JournalHarness().put(KEYS);
      expect(harness.tail.end.segment).toBeGreaterThan(2);
      expect(harness.read(START, bytesMax)).toEqual({ seen: KEYS, outcome: harness.tail.end });
    },
  );

  it("sees deletes and the commit time, but not copies or range deletes", () => {
    const harness = new JournalHarness();
    const [a, b, c] = [latin1Encode("a"), latin1Encode("b"), latin1Encode("c")];
    harness.tail.setClock(() => ({ stamp: 7, ms: 8 }));
    harness.opened().deleteRange(a, c, NOOP_HANDLER, 0);
    harness.opened().append(a, a, "fsync", NOOP_HANDLER, 0, true);
    harness.opened().append(b, b, "fsync", NOOP_HANDLER, 0);
    harness.opened().append(c, null, "fsync", NOOP_HANDLER, 0, true);
    harness.settle();
    expect(harness.put(["d", "e"]).read().seen).toEqual(["b", "-c", "d", "e"]);
    expect(harness.moments[0]).toEqual({ stamp: 7, ms: 8 });
  });

  it("resumes from any position after restarts", () => {
    const first = new JournalHarness();
    const places = KEYS.map((key) => first.put([key]).tail.end);
    const third = new JournalHarness(new JournalHarness(first.image()).image());
    expect(third.read().seen).toEqual(KEYS);
    third.put(["new"]);
    for (const [at, place] of places.entries())
      expect(third.read(place)).toEqual({ seen: [...KEYS.slice(at + 1), "new"], outcome: third.tail.end });
  });

  it("sees no gap where a power cut has left the engine ahead of the journal", () => {
    const first = new JournalHarness().put(["a"]).put(["unsynced"], "os");
    const place = first.tail.end;
    const second = new JournalHarness(first.image(KEEP_NOTHING, Infinity));
    expect(second.tail.end.commit).toBeGreaterThan(place.commit);
    expect(second.read(place)).toEqual({ seen: [], outcome: second.tail.end });
    const third = new JournalHarness(second.image()).put(["b"]);
    expect(third.read(place)).toEqual({ seen: ["b"], outcome: third.tail.end });
  });

  it("gets a gap error if it is ahead of the journal", () => {
    const { end } = new JournalHarness().put(KEYS).tail;
    expect(new JournalHarness().put(["a"]).read(end)).toEqual({ seen: [], outcome: "lost" });
  });

  it.each([
    ["EMFILE", "busy"],
    ["EIO", "lost"],
  ])("that encounters %s gets %s, and the storage keeps running", (code, outcome) => {
    let isFailing = false;
    const harness = new JournalHarness(EMPTY_DISK, () => (isFailing ? { code, text: code } : null)).put([
      "a",
    ]);
    isFailing = true;
    expect(harness.read()).toEqual({ seen: [], outcome });
    isFailing = false;
    expect(harness.put(["b"]).read().seen).toEqual(["a", "b"]);
  });
});

describe("segments retained for a reader", () => {
  it("are removed once the reader has passed them", () => {
    const harness = new JournalHarness().put(KEYS.slice(0, 7));
    const place = harness.tail.end;
    harness.put(KEYS.slice(7)).tail.keep(place.commit, Infinity);
    harness.settle();
    expect(harness.read()).toEqual({ seen: [], outcome: "lost" });
    expect(harness.read(place).seen).toEqual(KEYS.slice(7));
  });

  it("are removed oldest first when over the limit, and the reader gets a gap error", () => {
    const harness = new JournalHarness();
    harness.tail.keep(0, SEGMENT_BYTES);
    const places = KEYS.map((key) => harness.put([key]).tail.end);
    expect(harness.opened().sizes().journalBytes).toBeLessThanOrEqual(2 * SEGMENT_BYTES);
    expect(harness.read()).toEqual({ seen: [], outcome: "lost" });
    const at = places.findIndex(({ segment }) => segment === harness.tail.end.segment - 1);
    expect(harness.read(places[at]).seen).toEqual(KEYS.slice(at + 1));
  });

  it("report a gap where they are damaged or missing, and return no later entries", () => {
    const first = new JournalHarness();
    const places = KEYS.map((key) => first.put([key]).tail.end);
    const image = new JournalHarness(first.image()).image();
    const name = segmentName(2);
    const bytes = image.files.get(name) ?? new Uint8Array(0);
    const expectGapAt = (at: number, damaged: Bytes | null): void => {
      const files = new Map(image.files);
      if (damaged === null) files.delete(name);
      else files.set(name, damaged);
      const harness = new JournalHarness({ ...image, files });
      const seen = KEYS.slice(
        0,
        places.findLastIndex(({ segment, offset }) => segment < 2 || (segment === 2 && offset <= at)) + 1,
      );
      expect(harness.read(), `byte ${at}`).toEqual({ seen, outcome: "lost" });
      expect(harness.read(places.find(({ segment }) => segment === 3)).seen).toEqual(KEYS.slice(-1));
    };
    expectGapAt(0, null);
    expect(bytes.length).toBeGreaterThan(SEGMENT_HEADER_BYTES);
    for (let at = 0; at < bytes.length; at += 7) {
      expectGapAt(at, flipBit(bytes, 8 * at + 7));
      expectGapAt(at, bytes.slice(0, at));
    }
  });
});
