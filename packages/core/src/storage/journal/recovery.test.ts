import { describe, expect, it } from "vitest";
import { latin1Decode, latin1Encode } from "../../base/utf8.ts";
import type { Events } from "../../ports/events.ts";
import { DeferredWork } from "../deferred-work.fixture.ts";
import { isMarkKey } from "./engine-marks.ts";
import { ForgetfulFiles, KEEP_EVERYTHING } from "../memory/forgetful-files.ts";
import type { JournaledStorage } from "./journaled-storage.ts";
import { DEFAULT_JOURNAL_LIMITS, openJournaledStorage } from "./journaled-storage-open.ts";
import { MemoryEngine, type MemoryRows } from "../memory/memory-engine.ts";
import type { RecoveryReport } from "./recovery.ts";

const events: Events = {
  event: () => undefined,
  fatal: (code, text) => {
    throw new Error(`${code}: ${text}`);
  },
};

class Session {
  readonly work = new DeferredWork();
  readonly files: ForgetfulFiles;
  readonly engine: MemoryEngine;
  readonly storage: JournaledStorage;
  readonly report: RecoveryReport;

  constructor(
    files: ReadonlyMap<string, Uint8Array> = new Map(),
    rows: MemoryRows = [],
    engineMayHaveGaps = false,
  ) {
    this.files = new ForgetfulFiles(this.work.defer, files);
    this.engine = new MemoryEngine(this.work.defer, rows);
    const parts = { files: this.files, engine: this.engine, events, engineMayHaveGaps };
    const opened: (readonly [JournaledStorage, RecoveryReport])[] = [];
    // Send each round to the engine at once, so that the engine can get ahead of the journal.
    const limits = { ...DEFAULT_JOURNAL_LIMITS, engineBatchBytes: 0 };
    openJournaledStorage(
      { ...parts, limits, cluster: "test", member: 7, createdBy: "test", place: "data" },
      {
        onStorageOpened: (storage, report) => opened.push([storage, report]),
        onStorageRefused: ({ text }) => {
          throw new Error(text);
        },
      },
    );
    this.work.drain();
    const [pair] = opened;
    if (pair === undefined) throw new Error("not opened");
    [this.storage, this.report] = pair;
  }

  append(key: string, value: string | null): void {
    const bytes = value === null ? null : latin1Encode(value);
    this.storage.append(
      latin1Encode(key),
      bytes,
      "fsync",
      { onStored: () => undefined, onRows: () => undefined },
      0,
    );
    this.storage.onTurnEnd();
    this.work.drain();
  }

  deleteRange(from: string, to: string): void {
    const handler = { onStored: () => undefined, onRows: () => undefined };
    this.storage.deleteRange(latin1Encode(from), latin1Encode(to), handler, 0);
    this.storage.onTurnEnd();
    this.work.drain();
  }

  /** Reopens the journal as after a crash, over an engine that holds `rows`. */
  reopened(rows: Readonly<Record<string, string>>): Session {
    const kept = Object.entries(rows).map(
      ([key, value]) => [latin1Encode(key), latin1Encode(value)] as const,
    );
    return new Session(this.files.remains(KEEP_EVERYTHING), kept);
  }

  get rows(): Record<string, string> {
    const rows = this.engine.remains(0).filter(([key]) => !isMarkKey(key));
    return Object.fromEntries(rows.map(([key, value]) => [latin1Decode(key), latin1Decode(value)]));
  }
}

/** Opens a storage over an engine that may have gaps, and stops after at most `steps` I/O completions. */
class CutStart {
  readonly #work = new DeferredWork();
  readonly files: ForgetfulFiles;
  readonly engine: MemoryEngine;
  isOver = false;

  constructor(files: ReadonlyMap<string, Uint8Array>, rows: MemoryRows, steps: number) {
    this.files = new ForgetfulFiles(this.#work.defer, files);
    this.engine = new MemoryEngine(this.#work.defer, rows);
    const parts = { files: this.files, engine: this.engine, events, engineMayHaveGaps: true };
    openJournaledStorage(
      { ...parts, cluster: "test", member: 7, createdBy: "test", place: "data" },
      { onStorageOpened: () => (this.isOver = true), onStorageRefused: () => undefined },
    );
    for (let step = 0; step < steps && !this.isOver; step++) this.#work.step();
  }
}

describe("replaying the journal", () => {
  it("brings an engine that is behind to what was written last", () => {
    const session = new Session();
    session.append("a", "x");
    session.append("a", "y");
    session.append("b", "q");
    const next = session.reopened({ a: "w", other: "o" });
    expect(next.rows).toEqual({ a: "y", b: "q", other: "o" });
    expect(next.report).toMatchObject({ segments: 1, rounds: 3, entries: 3, cutBytes: 0 });
  });

  it("takes nothing from an engine that has more than the journal, and goes on from there", () => {
    const session = new Session();
    session.append("a", "x");
    const files = session.files.remains(KEEP_EVERYTHING);
    session.append("a", "y");
    session.append("b", "y");
    const next = new Session(files, session.engine.remains(Infinity));
    expect(next.rows).toEqual({ a: "y", b: "y" });
    expect(next.report.entries).toBe(0);
    // New rounds are numbered after those that only the engine had, and must be replayed after another crash.
    next.append("a", "z");
    expect(new Session(next.files.remains(KEEP_EVERYTHING), next.engine.remains(0)).rows).toEqual({
      a: "z",
      b: "y",
    });
  });

  it("takes nothing from such an engine when it is cut short, and begins anew", () => {
    const session = new Session();
    session.append("a", "x");
    const files = session.files.remains(KEEP_EVERYTHING);
    session.append("a", "y");
    session.append("b", "y");
    const next = new Session(files, session.engine.remains(Infinity));
    // Simulate a crash during that recovery: the engine has all of its writes, but the new segment does not exist yet.
    expect(new Session(files, next.engine.remains(Infinity)).rows).toEqual({ a: "y", b: "y" });
  });

  it("finds again that an engine had gaps, wherever it was cut short", () => {
    const session = new Session();
    session.append("a", "x");
    const files = session.files.remains(KEEP_EVERYTHING);
    session.append("b", "y");
    const rows = session.engine.remains(Infinity).filter(([key]) => latin1Decode(key) !== "a");
    for (let steps = 0, isOver = false; !isOver; steps++) {
      const cut = new CutStart(files, rows, steps);
      isOver = cut.isOver;
      const next = new Session(cut.files.remains(KEEP_EVERYTHING), cut.engine.remains(Infinity), true);
      expect(next.rows).toEqual({ a: "x", b: "y" });
      expect(next.report.hasLostRounds).toBe(true);
      next.append("a", "z");
      const last = new Session(next.files.remains(KEEP_EVERYTHING), next.engine.remains(0));
      expect(last.rows).toMatchObject({ a: "z" });
    }
  });

  it("a removal makes what the engine has kept count no more", () => {
    const session = new Session();
    session.append("a", "x");
    session.append("a", null);
    session.append("b", null);
    session.append("b", "y");
    expect(session.reopened({ a: "w", b: "w" }).rows).toEqual({ b: "y" });
  });

  it("a range removal takes what came before it, in the journal and in the engine", () => {
    const session = new Session();
    session.append("a", "x");
    session.append("c", "x");
    session.deleteRange("a", "c");
    session.append("b", "y");
    expect(session.reopened({ a: "w", b: "w", bb: "w", c: "w" }).rows).toEqual({ b: "y", c: "x" });
  });

  it("goes through many pages", () => {
    const session = new Session();
    const handler = { onStored: () => undefined, onRows: () => undefined };
    for (let row = 0; row < 5000; row++) {
      session.storage.append(
        latin1Encode(`k${row % 3000}`),
        latin1Encode(row < 3000 ? "a" : "b"),
        "os",
        handler,
        0,
      );
    }
    session.storage.onTurnEnd();
    session.work.drain();
    const next = session.reopened({});
    expect(next.report.entries).toBe(5000);
    expect(Object.keys(next.rows)).toHaveLength(3000);
    expect([next.rows["k0"], next.rows["k1999"], next.rows["k2000"], next.rows["k2999"]]).toEqual([
      "b",
      "b",
      "a",
      "a",
    ]);
  });

  it("is not done again after an orderly end, nor when it has been done", () => {
    const session = new Session();
    session.append("a", "x");
    const crashed = session.reopened({});
    expect(crashed.report.entries).toBe(1);
    expect(
      new Session(crashed.files.remains(KEEP_EVERYTHING), crashed.engine.remains(0)).report.entries,
    ).toBe(0);
    session.storage.close({ onStored: () => undefined, onRows: () => undefined }, 0);
    session.work.drain();
    expect(
      new Session(session.files.remains(KEEP_EVERYTHING), session.engine.remains(0)).report,
    ).toMatchObject({
      // The only round left is the empty one that records the final flush.
      rounds: 1,
      entries: 0,
    });
  });
});
