import { expect, test, vi } from "vitest";
import { decode, encode } from "../wire/codec.ts";
import { Harness, OTHER } from "../fixtures/changes/journal-server.fixture.ts";
import { KEY, START_MS } from "../fixtures/repair/one-replica.fixture.ts";
import type { MoveStage } from "../model/topology.ts";
import { SLOTS } from "../algorithms/ring/slot.ts";
import { FIRST_POSITION, type JournalRequest, readChanges, slotRange } from "./journal-call.ts";

test.each<[string, string, number[], (harness: Harness) => unknown]>([
  ["recovers", "LOADING", [], (harness) => (harness.isRecovering = true)],
  ["has no peer that can confirm its directory is current", "LOADING", [2, 3], () => null],
  ["is the only replica", "OK", [2, 3], (harness) => harness.place({ replicas: [1] })],
  ["has only lost peers", "OK", [2, 3], (harness) => harness.mark("lost", 2, 3)],
  ["has a busy journal", "OVERLOADED", [], (harness) => harness.endReadsWith("busy")],
])("a member that %s answers a reader with %s", (_, code, away, prepare) => {
  const harness = Object.assign(new Harness(), { away });
  prepare(harness);
  expect(harness.read().code).toBe(code);
});

test("only registered readers are served, 16 at a time, with at most one fsync per second", () => {
  const harness = new Harness();
  const sync = vi.spyOn(Object.assign(harness.storage.tail, { read: () => undefined }), "sync");
  expect(harness.read({ reader: "backup:b" }).code).toBe("EPOCH");
  expect(Array.from({ length: 17 }, () => harness.read().code).indexOf("OVERLOADED")).toBe(16);
  expect(sync).toHaveBeenCalledOnce();
});

test("a position in another directory is a hole, and frees no segments", () => {
  const harness = new Harness();
  const [keep, from] = [
    vi.spyOn(harness.storage.tail, "keep"),
    { ...FIRST_POSITION, directory: 6, commit: 3 },
  ];
  expect(harness.read({ from, saved: from }).isHole).toBe(true);
  harness.pass(1).directory.formerDirectoryIds.push(6);
  expect([keep.mock.lastCall?.[0], harness.read().isHole]).toEqual([0, true]);
});

const savedAt = (number: number, count: number, commit: number) => ({
  worker: { number, count },
  saved: { ...FIRST_POSITION, commit },
});

test("segments are kept until every worker has saved them, and another number of workers starts over", () => {
  const harness = new Harness();
  const keep = vi.spyOn(harness.storage.tail, "keep");
  const requests = [savedAt(1, 2, 4), savedAt(2, 2, 2), savedAt(2, 2, 5), savedAt(3, 3, 5), savedAt(1, 1, 3)];
  const kept = requests.map((request) => {
    harness.read(request);
    harness.pass(1);
    return keep.mock.lastCall?.[0];
  });
  expect(kept).toEqual([0, 2, 4, 0, 3]);
});

test("a backup's status combines the reports of its workers, and lists the late ones oldest first", () => {
  const harness = new Harness();
  const report = (number: number, more: Partial<JournalRequest>) => {
    harness.read({ worker: { number, count: 5 }, ...more });
    return harness.journal.status().backups;
  };
  expect(harness.journal.status().backups).toMatchObject([{ completeMs: 0, workers: 1, lateWorkers: [1] }]);
  report(1, { completeMs: START_MS + 60_001, gapFromMs: 5, gapToMs: 6 });
  report(2, { completeMs: START_MS - 60_001, restoreTestedMs: 9, gapFromMs: 3, gapToMs: 8 });
  report(3, { completeMs: START_MS - 60_000, restoreTestedMs: 7 });
  expect(report(4, {})).toMatchObject([{ completeMs: 0, lateWorkers: [5, 4, 2, 1], silentWorkers: [5] }]);
  report(4, { completeMs: START_MS });
  expect(report(5, { completeMs: START_MS })).toEqual([
    {
      name: "backup:a",
      completeMs: START_MS - 60_001,
      restoreTestedMs: 9,
      gapFromMs: 3,
      gapToMs: 8,
      workers: 5,
      lateWorkers: [2, 1],
      silentWorkers: [],
    },
  ]);
  harness.pass(61);
  expect(report(3, {})).toMatchObject([{ silentWorkers: [1, 2, 4, 5] }]);
});

test("a backup's restore point is one that every worker can restore, and overlapping gaps are reported as one", () => {
  const harness = new Harness();
  const report = (number: number, completeFromMs: number, completeMs: number, gapFromMs = 0) => {
    const gap = { gapFromMs, gapToMs: gapFromMs === 0 ? 0 : completeFromMs };
    harness.read({ worker: { number, count: 2 }, completeFromMs, completeMs, ...gap });
    return harness.journal.status().backups[0];
  };
  report(1, 10, 20);
  expect(report(2, 30, 40)?.completeMs).toBe(0);
  expect(report(1, 10, 50)?.completeMs).toBe(40);
  expect(report(2, 70, 80, 45)?.completeMs).toBe(40);
  expect(report(1, 65, 90, 44)).toMatchObject({ completeMs: 80, gapFromMs: 44, gapToMs: 70 });
  expect(report(1, 0, 0)?.completeMs).toBe(0);
});

test("a backup receives client records and hinted copies, a feed only its namespace's records, and a torn change is skipped", () => {
  const keys = (keysOf: number, end?: number) =>
    Array.from(
      readChanges(new Harness().read({ keysOf }).changes?.subarray(0, end) ?? KEY),
      (change) => change.storageKey,
    );
  expect([keys(0), keys(1), keys(0, -1)]).toEqual([[KEY, OTHER, KEY], [KEY], [KEY, OTHER]]);
});

const moving = (stage: MoveStage) => (harness: Harness) =>
  harness.place({ replicas: [2, 3], move: { member: 1, position: 0, stage } });

test.each<[string, boolean, (harness: Harness) => unknown, number?]>([
  ["has no partitions", true, () => null],
  ["only hands partitions over", true, moving("draining")],
  ["joins a quorum", false, moving("joint")],
  ["is a replica", false, (harness) => harness.place({})],
  ["is writing", false, ({ store }) => vi.spyOn(store, "pendingAppends", "get").mockReturnValue(1)],
  ["has more pages", false, (harness) => harness.endReadsWith(FIRST_POSITION), 0],
])("a leaving member that %s is retired: %s", (_, isRetired, prepare, ms = START_MS + 1_000) => {
  const harness = new Harness().pass(1);
  harness.mark("leaving", 1);
  harness.place({ replicas: [2, 3] });
  prepare(harness);
  expect(harness.read()).toMatchObject({ isRetired, through: { ms } });
});

test.each([0, SLOTS])("the slot range from 1 to %i fails to decode", (last) => {
  expect(decode(slotRange, encode(slotRange, { first: 1, last }))).toBeNull();
});
