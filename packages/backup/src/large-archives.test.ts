/**
 * Checks by counts that the memory, the temporary files and the reads of a restore test do not follow the
 * size of an archive.
 */
import { expect, test } from "vitest";
import {
  ALL_SLOTS,
  type ExportPage,
  type ExportRequest,
  type JournalChange,
  keyOfRecordKey,
  latin1Decode,
} from "@kvorum/core/for-backup";
import { atOnce, finish, namesIn, spillOf, written } from "./fixtures/archive.fixture.ts";
import { HugeArchive } from "./fixtures/huge-archive.fixture.ts";
import { archiveWith, chunk, pageOf, snapshot, stampAt } from "./fixtures/objects.fixture.ts";
import { readCatalog } from "./catalog.ts";
import { replay } from "./replay.ts";
import { runRestoreTest } from "./restore-test.ts";
import { LogSorter } from "./sorting.ts";

const TB = 1e12;
const FIRST_SHARD = { first: 0, last: 63 };
const HOST = {
  nowMs: () => 0,
  sleep: () => atOnce(undefined),
  random: { u32: () => 3 },
  events: { event: () => undefined },
};

const firstStreamOf = (archive: HugeArchive) =>
  finish(readCatalog(archive, ({ slots }) => slots.first === 0));

test("a catalog grows with the square root of the log, and not with the parts of the snapshots", () => {
  const sizes = [TB, 16 * TB].map(
    (bytes) => JSON.stringify(firstStreamOf(new HugeArchive(bytes, 256)).streams[0]?.runs).length,
  );
  expect(sizes[1]).toBeLessThan(5 * (sizes[0] ?? 0));
  expect(firstStreamOf(new HugeArchive(16 * TB, 256)).streams[0]?.partCounts).toHaveLength(1);
});

test.each([
  [30, 30],
  [1_023, 62],
  [5_000, 66],
])("a log of %i times the memory is sorted with at most %i files at a time", (count, filesMax) => {
  const spill = spillOf();
  const sorter = new LogSorter(spill);
  const keys = Array.from({ length: count }, (_, at) => `{a}${(at * 7_919) % 1_000}x`);
  let files = 0;
  for (const key of keys) {
    finish(sorter.add([written(1, key, "v")]));
    files = Math.max(files, spill.files.size);
  }
  const [pieces, sorted] = [sorter.sorted(), new Array<JournalChange>()];
  for (let piece = finish(pieces()); piece !== null; piece = finish(pieces())) sorted.push(...piece);
  const expected = keys.map((key) => latin1Decode(written(1, key, "v").storageKey)).sort();
  expect(sorted.map(({ storageKey }) => latin1Decode(storageKey))).toEqual(expected);
  expect(files).toBeLessThanOrEqual(filesMax);
  expect(spill.files.size).toBe(0);
});

function restoreTested(archive: HugeArchive, page: ExportPage) {
  const { streams: listings } = firstStreamOf(archive);
  archive.reads.objects = 0;
  const deps = {
    region: { export: () => atOnce(page) },
    regionName: "a",
    listings,
    archive,
    host: HOST,
    spill: spillOf(2_000),
  };
  return { ...finish(runRestoreTest(deps, FIRST_SHARD)), objects: archive.reads.objects };
}

test("a restore test reads the same number of objects at any size, and compares keys from the snapshot and from the log", () => {
  const results = [TB, 16 * TB]
    .map((bytes) => new HugeArchive(bytes, 256))
    .map((archive) => restoreTested(archive, archive.firstPage(20)));
  expect(results.map(({ different }) => different)).toEqual([[], []]);
  // Ten keys are only in the snapshot.
  for (const { compared, objects } of results)
    expect([compared > 10, objects <= 16 + 30]).toEqual([true, true]);
});

test("a restore test that reads only a part of the log still finds a key that the archive lacks", () => {
  const archive = new HugeArchive(TB, 256);
  const page = archive.firstPage(20);
  const { key, value } = page.rows[1] ?? expect.unreachable();
  const lacking = { key: Uint8Array.of(...key, 0), value };
  expect(restoreTested(archive, { ...page, rows: [lacking, ...page.rows] }).different).toEqual([lacking.key]);
});

test("a write that was delivered long after its timestamp does not fail a restore test", () => {
  // The fixture's records have timestamps from before the snapshot, whenever they arrive.
  const late = written(5_000, "b", "v");
  const { archive, catalog } = archiveWith([snapshot(10), chunk(1, 9_000, { loggedBytes: TB }, [late])]);
  const region = { export: ({ from }: ExportRequest) => atOnce(pageOf([late], from, 7_000)) };
  const deps = { region, regionName: "a", listings: catalog.streams, archive, host: HOST, spill: spillOf() };
  expect(finish(runRestoreTest(deps, ALL_SLOTS))).toMatchObject({ compared: 1, different: [] });
});

test.each([
  [4, "throws", /log\/00002\/0000000006-1-\* has disappeared/],
  [7, "succeeds", null],
])("if chunks vanish after the listing, a replay from the snapshot at %i ms %s", (ms, _, error) => {
  const log = [4, 5, 6, 7, 8].map((at) =>
    chunk(at, at, { priorStamp: stampAt(at - 1) }, [written(at, `key${at}x`, "v")]),
  );
  const { archive, catalog } = archiveWith([snapshot(ms), ...log]);
  for (const name of namesIn(archive, "a.0-16383/log/").slice(0, 3)) finish(archive.remove(name));
  const seen: string[] = [];
  const options = { namespaces: [1], slots: ALL_SLOTS, instants: [8], accepts: () => true };
  const run = () =>
    finish(
      replay(archive, catalog, options, spillOf(), ({ keys }) =>
        atOnce(seen.push(...keys.map(({ key }) => latin1Decode(keyOfRecordKey(key)))) >= 0),
      ),
    );
  if (error !== null) return expect(run).toThrow(error);
  run();
  expect(seen.sort()).toEqual(["key7x", "key8x"]);
});
