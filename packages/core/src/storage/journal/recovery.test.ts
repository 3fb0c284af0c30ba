import { assert, describe, expect, it, onTestFinished } from "vitest";
import { latin1Decode, latin1Encode } from "../../base/utf8.ts";
import {
  type DiskImage,
  EMPTY_DISK,
  StorageProcess,
  NOOP_HANDLER,
} from "../../fixtures/storage/journal-crash.fixture.ts";
import { isMarkKey } from "./engine-marks.ts";
import { segmentNumber, spareName } from "./segment-header.ts";
import { KEEP_EVERYTHING } from "../../fixtures/simulator/memory-files.ts";

const OPTIONS = { segmentBytesMax: 1 << 26, groupBytesMax: 1 << 22 };

/**
 * An open storage. It sends each commit group to the engine immediately, so that the engine can get ahead of
 * the journal.
 */
class Session extends StorageProcess {
  constructor(image = EMPTY_DISK, engineMayHaveGaps = false) {
    super(image, { ...OPTIONS, engineMayHaveGaps });
    this.settle();
    onTestFinished(() => assert.deepEqual(this.fatals, []));
  }

  append(key: string, value: string | null): void {
    this.opened().append(
      latin1Encode(key),
      value === null ? null : latin1Encode(value),
      "fsync",
      NOOP_HANDLER,
      0,
    );
    this.settle();
  }

  /** Reopens the journal as after a crash, over an engine that holds `rows`. */
  reopened(rows: Readonly<Record<string, string>>): Session {
    const kept = Object.entries(rows).map(
      ([key, value]) => [latin1Encode(key), latin1Encode(value)] as const,
    );
    return new Session({ ...this.image(), rows: kept });
  }

  get rows(): Record<string, string> {
    const rows = this.engine.remains(0).filter(([key]) => !isMarkKey(key));
    return Object.fromEntries(rows.map(([key, value]) => [latin1Decode(key), latin1Decode(value)]));
  }
}

describe("replaying the journal", () => {
  it("brings a lagging engine up to the last write", () => {
    const session = new Session();
    session.append("a", "x");
    session.append("a", "y");
    session.append("b", "q");
    const next = session.reopened({ a: "w", other: "o" });
    expect(next.rows).toEqual({ a: "y", b: "q", other: "o" });
    expect(next.report).toMatchObject({ segments: 1, commitGroups: 3, entries: 3, cutBytes: 0 });
  });

  it("preserves the data of an engine that is ahead of the journal, and continues from there", () => {
    const session = new Session();
    session.append("a", "x");
    const early = session.image();
    session.append("a", "y");
    session.append("b", "y");
    const next = new Session({ ...early, rows: session.engine.remains(Infinity) });
    expect(next.rows).toEqual({ a: "y", b: "y" });
    expect(next.report?.entries).toBe(0);
    // New commit groups are numbered after those that only the engine had, and must be replayed after another
    // crash.
    next.append("a", "z");
    expect(new Session(next.image()).rows).toEqual({ a: "z", b: "y" });
  });

  it("preserves the data of an engine that is ahead, even if recovery is interrupted and restarted", () => {
    const session = new Session();
    session.append("a", "x");
    const early = session.image();
    session.append("a", "y");
    session.append("b", "y");
    const next = new Session({ ...early, rows: session.engine.remains(Infinity) });
    // Simulate a crash during that recovery: the engine has all of its writes, but the new segment does not
    // exist yet.
    expect(new Session({ ...early, rows: next.engine.remains(Infinity) }).rows).toEqual({ a: "y", b: "y" });
  });

  it("detects gaps in the engine again after being interrupted at any step", () => {
    const session = new Session();
    session.append("a", "x");
    const early = session.image();
    session.append("b", "y");
    const rows = session.engine.remains(Infinity).filter(([key]) => latin1Decode(key) !== "a");
    for (let steps = 0, isOver = false; !isOver; steps++) {
      const cut = new StorageProcess({ ...early, rows }, { ...OPTIONS, engineMayHaveGaps: true });
      for (let step = 0; step < steps; step++) cut.work.step();
      isOver = cut.storage !== null;
      const next = new Session(cut.image(KEEP_EVERYTHING, Infinity), true);
      expect(next.rows).toEqual({ a: "x", b: "y" });
      expect(next.report?.hasLostCommits).toBe(true);
      next.append("a", "z");
      const last = new Session(next.image());
      expect(last.rows).toMatchObject({ a: "z" });
    }
  });

  it("applies a delete to a value that the engine has kept", () => {
    const session = new Session();
    session.append("a", "x");
    session.append("a", null);
    session.append("b", null);
    session.append("b", "y");
    expect(session.reopened({ a: "w", b: "w" }).rows).toEqual({ b: "y" });
  });

  it("applies a range delete to earlier writes in both the journal and the engine", () => {
    const session = new Session();
    session.append("a", "x");
    session.append("c", "x");
    session.opened().deleteRange(latin1Encode("a"), latin1Encode("c"), NOOP_HANDLER, 0);
    session.settle();
    session.append("b", "y");
    expect(session.reopened({ a: "w", b: "w", bb: "w", c: "w" }).rows).toEqual({ b: "y", c: "x" });
  });

  it("handles many pages", () => {
    const session = new Session();
    const storage = session.opened();
    for (let row = 0; row < 5000; row++)
      storage.append(
        latin1Encode(`k${row % 3000}`),
        latin1Encode(row < 3000 ? "a" : "b"),
        "os",
        NOOP_HANDLER,
        0,
      );
    session.settle();
    const next = session.reopened({});
    expect(next.report?.entries).toBe(5000);
    expect(Object.keys(next.rows)).toHaveLength(3000);
    expect(next.rows).toMatchObject({ k0: "b", k1999: "b", k2000: "a", k2999: "a" });
  });

  it("is skipped after a clean shutdown or a completed replay", () => {
    const session = new Session();
    session.append("a", "x");
    const crashed = session.reopened({});
    expect(crashed.report?.entries).toBe(1);
    expect(new Session(crashed.image()).report?.entries).toBe(0);
    session.opened().close(NOOP_HANDLER, 0);
    session.work.drain();
    expect(new Session(session.image()).report).toMatchObject({
      // The only commit group left is the empty one that records the final flush.
      commitGroups: 1,
      entries: 0,
    });
  });
});

it("syncs the name of a spare segment before reusing it, because the last process may not have", () => {
  const image = new Session().image();
  const spare = spareName(99);
  const calls: string[] = [];
  const files = new Map([...image.files, [spare, new Uint8Array(100)]]);
  new StorageProcess({ ...image, files }, OPTIONS, ({ operation, name }) => {
    if (operation === "syncDirectory" || name === spare) calls.push(operation);
    return null;
  }).settle();
  expect(calls.slice(0, 2)).toEqual(["syncDirectory", "open"]);
});

it("begins a new file if a spare segment has been deleted", () => {
  const image = new Session().image();
  const files = new Map([...image.files, [spareName(99), new Uint8Array(100)]]);
  const started = new StorageProcess({ ...image, files }, OPTIONS, ({ operation, name }) =>
    operation === "open" && name === spareName(99) ? { code: "ENOENT", text: "no such file" } : null,
  );
  expect(started.open().refusal).toBeNull();
});

/** Interrupts a start at each step and in each way. The next start must find the value `x` of `a`. */
function expectWholeAfterAnyCrash(image: DiskImage): void {
  const first = new StorageProcess(image, OPTIONS);
  do {
    for (const [, left] of first.crashes()) {
      const next = new Session(left);
      expect([next.rows, next.report?.hasLostCommits]).toEqual([{ a: "x" }, false]);
      expect([...next.image().files.keys()].filter((name) => name.endsWith(".log"))).toEqual([]);
    }
  } while (first.work.step());
}

/** The disk after a third run, which leaves spare segments too. */
function written(isClosed: boolean): DiskImage {
  const session = new Session(new Session(new Session().image()).image());
  session.append("a", "x");
  if (isClosed) session.opened().close(NOOP_HANDLER, 0);
  session.work.drain();
  return session.image();
}

describe("a journal with the file names of an older release", () => {
  const renamed = ({ files }: DiskImage) =>
    new Map([...files].map(([name, bytes]) => [name.replace(".seg", ".log"), bytes]));

  it.each([false, true])("is renamed, even if the first start is interrupted (closed: %s)", (isClosed) => {
    const image = written(isClosed);
    expectWholeAfterAnyCrash({ ...image, files: renamed(image) });
  });

  it("is refused if it was copied over a renamed one", () => {
    const image = written(true);
    const files = new Map([...image.files, ...renamed(image)]);
    expect(new StorageProcess({ ...image, files }, OPTIONS).open().refusal?.text).toContain("contains both");
  });
});

describe.each([
  ["deleted", () => null],
  ["emptied", () => new Uint8Array(0)],
  ["overwritten", () => new Uint8Array(500).fill(7)],
])("a journal that was %s", (_, damage) => {
  const damaged = (image: DiskImage): DiskImage => {
    const files = [...image.files].flatMap(([name, bytes]) => {
      const left = segmentNumber(name) < 0 ? bytes : damage();
      return left === null ? [] : [[name, left] as const];
    });
    return { ...image, files: new Map(files) };
  };
  const refusalOf = (image: DiskImage) => new StorageProcess(image, OPTIONS).open().refusal?.code;

  it("after a clean stop is replaced, even if that is interrupted", () => {
    expectWholeAfterAnyCrash(damaged(written(true)));
  });

  it("after a crash is refused, although the run before it had a clean stop", () => {
    const session = new Session(written(true));
    session.append("a", "y");
    expect(refusalOf(damaged(session.image()))).toMatch(/^JOURNAL_/);
  });
});

it("does not take the clean stop of a restored engine as a reason to replace a later journal", () => {
  const closed = written(true);
  const session = new Session(closed);
  for (const value of ["y", "z"]) session.append("a", value);
  const files = new Map(session.image().files);
  for (const [name, bytes] of files) if (segmentNumber(name) >= 0) files.set(name, bytes.with(140, 0xee));
  expect(new StorageProcess({ ...closed, files }, OPTIONS).open().refusal?.code).toBe("JOURNAL_CORRUPT");
});
