import { expect, test } from "vitest";
import { type Bytes, type Task, TaskError } from "@kvorum/core/for-backup";
import { STREAM, finish, momentAt, namesIn } from "./fixtures/archive.fixture.ts";
import { catalogOf, readCatalog } from "./catalog.ts";
import { type Stored, archiveWith, snapshot, chunk, stampAt, users } from "./fixtures/objects.fixture.ts";
import { NO_HISTORY } from "./history.ts";
import { idOf } from "./listing.ts";
import { prune } from "./prune.ts";

/** A chunk for each ms from 1 to 20. */
const LOG = Array.from({ length: 20 }, (_, at) => chunk(at + 1, at + 1, { priorStamp: stampAt(at) }));

test("restore-test and damage markers are not foreign objects, and are found when a single stream is listed", () => {
  const [[name], [backwards]] = [snapshot(10), snapshot(10, { slots: { first: 9, last: 1 } })];
  const names = [
    name,
    `damaged/${name}`,
    "restore-tests/a.0-16383-7",
    "restore-tests/b.0-16383-9",
    "photos/2026",
    backwards,
    snapshot(10, { region: "b" })[0],
  ];
  const { archive, catalog } = archiveWith(names.map((each) => [each]));
  expect(catalog.foreign).toEqual(["photos/2026", backwards]);
  expect(finish(readCatalog(archive, ({ region }) => region === "a"))).toMatchObject({
    streams: [{ ...STREAM, restoreTestedMs: 7 }],
    damaged: [name],
  });
});

test("chunk order does not depend on listing order", () => {
  const { streams } = archiveWith([chunk(2, 20), chunk(1, 10, { id: 2 }), chunk(1, 10)]).catalog;
  expect(streams[0]?.runs.map(({ first, last }) => `${idOf(first)} to ${idOf(last)}`)).toEqual([
    "1 1 to 2 1",
    "1 2 to 1 2",
  ]);
});

test.each<[string, Stored[]]>([
  ["no fork", []],
  [
    "an abandoned fork that is longer",
    Array.from({ length: 30 }, (_, at) => chunk(at + 1, 1, { id: 2, parent: 2 })),
  ],
  ["an abandoned fork that is shorter", [chunk(1, 1, { id: 2 })]],
])("a catalog of a log with %s is brought up to date from wherever the log had ended", (_, fork) => {
  for (let listed = 1; listed < LOG.length; listed++) {
    const { streams } = archiveWith([...fork, ...LOG.slice(0, listed)]).catalog;
    const { archive, catalog } = archiveWith([...fork, ...LOG]);
    expect(finish(catalogOf(archive, streams)).streams[0]?.runs).toEqual(catalog.streams[0]?.runs);
  }
});

test.each<[string, Stored[]]>([
  ["one chunk", [chunk(1, 1, { id: 2 })]],
  ["several folders", Array.from({ length: 10 }, (_, at) => chunk(at + 1, 1, { id: 2, parent: 2 }))],
])("an abandoned fork of %s may be pruned while the catalog is read", (_, fork) => {
  const { archive } = archiveWith([...fork, ...LOG]);
  function* header(name: string): Task<Bytes> {
    for (const [pruned] of fork) yield* archive.remove(pruned);
    if (!namesIn(archive).includes(name)) throw new TaskError("MISSING", `${name} is missing`);
    return yield* archive.header(name);
  }
  expect(finish(readCatalog({ ...archive, header }))).toEqual(archiveWith(LOG).catalog);
});

test.each([
  [0, ["a.0-16383/log/00002/0000000005-1-*"]],
  [10, []],
])("a lost chunk is reported as missing only if a snapshot needs it: a snapshot at %i ms", (ms, missing) => {
  expect(archiveWith([snapshot(ms), ...LOG.toSpliced(4, 1)]).catalog.missing).toEqual(missing);
});

test("a region that was lost earlier and added again does not date the loss of another region", () => {
  /**
   * Each layout has its time, which is also its epoch, the time until which it is confirmed, and the only
   * member of each region.
   */
  const historyOf = (...layouts: [number, number, Record<string, number>][]) => ({
    ...NO_HISTORY,
    layouts: layouts.map(([ms, confirmedMs, ids]) => ({
      epoch: ms,
      seen: momentAt(ms),
      checked: momentAt(ms),
      confirmedMs,
      regions: Object.entries(ids).map(([name, id]) => ({ name, firstId: id, lastId: id, isAdded: true })),
      changed: [],
    })),
  });
  const all = { a: 1, b: 2, c: 3 };
  const { streams } = archiveWith([
    chunk(1, 90, { history: historyOf([1, 0, all], [20, 10, { a: 1, c: 3 }]) }),
    chunk(1, 90, { region: "b", history: historyOf([1, 0, all], [80, 10, { b: 4, c: 3 }]) }),
  ]).catalog;
  expect(streams.map(({ removals }) => removals)).toMatchObject([
    [{ confirmedMs: 80, removedMs: 80 }],
    [{ confirmedMs: 10, removedMs: 20 }],
  ]);
});

const FORKS = [chunk(1, 90), chunk(1, 60, { id: 2, highStamp: 0 })];

test.each<[string, Stored[], Stored[]]>([
  [
    "the last snapshot before then",
    [snapshot(60), snapshot(40)],
    [snapshot(20), snapshot(30, { startMs: 99 })],
  ],
  [
    "a snapshot that is old by both clocks",
    [snapshot(60, { endedMs: 40 }), snapshot(40, { endedMs: 60 }), snapshot(20)],
    [],
  ],
  ["the users since then", [snapshot(80), users(70), users(60), users(40)], [users(20)]],
  ["the log since the oldest snapshot", [snapshot(3), ...LOG.slice(2)], LOG.slice(0, 2)],
  ["the last 16 chunks, however old", [snapshot(40), ...LOG.slice(4)], LOG.slice(0, 4)],
  ["a fork that was written since then", [snapshot(40), ...FORKS], [chunk(1, 20, { id: 3 })]],
])("pruning for restores from 50 ms on keeps %s", (_, kept, removed) => {
  const { archive, catalog } = archiveWith([...kept, ...removed]);
  finish(prune(archive, catalog.streams[0] ?? expect.unreachable(), momentAt(50)));
  expect(namesIn(archive)).toEqual(kept.map(([name]) => name).sort());
});
