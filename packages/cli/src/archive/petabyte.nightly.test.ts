/**
 * Runs the steps of a backup, a restore, an undo and a restore test on an archive with as many objects as a
 * petabyte of snapshots and a petabyte of log have. The objects are tiny, and the memory for sorting is
 * scaled down with them, so that as many temporary files are created and merged as at full size.
 */
import { readdirSync } from "node:fs";
import { ALL_SLOTS, wait } from "@kvorum/core";
import {
  type BackupCatalog,
  LATEST,
  Omissions,
  type Spill,
  catalogOf,
  choose,
  listStreams,
  replay,
  runRestoreTest,
  slotsOfWorker,
  streamsIn,
} from "@kvorum/backup";
import { HugeArchive } from "@kvorum/backup/testing";
import { expect, test } from "vitest";
import { promised } from "../client/tasks.ts";
import { hostOf, withSpill } from "./host.ts";

const PETABYTE = 1e15;
const MEMORY_BYTES_MAX = 2e9;
/** Two entries of the log, which stand for 32 MiB. */
const SORT_BYTES = 150;

function expectLittleMemory(step: string): void {
  const bytes = 1_024 * process.resourceUsage().maxRSS;
  console.log(`${step}: ${Math.round(bytes / 1e6)} MB of peak memory so far`);
  expect(bytes).toBeLessThan(MEMORY_BYTES_MAX);
}

/**
 * Lists the first stream as its worker does. The other streams have the same objects, so the parent gets
 * copies of that listing.
 */
async function catalogIn(archive: HugeArchive): Promise<BackupCatalog> {
  const streams = await promised(streamsIn(archive));
  const [first = expect.unreachable()] = await promised(listStreams(archive, streams.slice(0, 1)));
  const listings = streams.map((stream, at) => ({
    ...structuredClone(first),
    ...stream,
    partCounts: first.partCounts.map((each) => ({
      ...each,
      shard: each.shard + at * first.partCounts.length,
    })),
  }));
  return promised(catalogOf(archive, listings));
}

test.each([32, 256])("the catalog of %i workers is listed and assessed in little memory", async (workers) => {
  const archive = new HugeArchive(PETABYTE, workers);
  const catalog = await catalogIn(archive);
  const omissions = new Omissions();
  const request = {
    namespace: null,
    slots: ALL_SLOTS,
    instants: [LATEST],
    allowsIncomplete: false,
    timeText: String,
  };
  choose(catalog, request, omissions);
  expect([catalog.missing, omissions.warnings]).toEqual([[], []]);
  expectLittleMemory(`${workers} workers, ${workers * (catalog.streams[0]?.objects ?? 0)} objects`);
});

test("one of 256 workers replays its slots for an undo with few temporary files, and a restore test reads few objects", async () => {
  const archive = new HugeArchive(PETABYTE, 256);
  const catalog = await catalogIn(archive);
  const slots = slotsOfWorker({ number: 1, count: 256 }, ALL_SLOTS, archive.shards);
  const openFiles = (): number => readdirSync("/dev/fd").length;
  const [before, counts] = [openFiles(), { keys: 0, changed: 0, created: 0, open: 0 }];
  await withSpill((real) => {
    const spill: Spill = {
      memoryBytes: SORT_BYTES,
      create() {
        // The files are counted whenever a merge has just begun to add one more.
        if (++counts.created % 33 === 0) counts.open = Math.max(counts.open, openFiles() - before);
        return real.create();
      },
    };
    const options = { namespaces: [1], slots, instants: [10_000, archive.endMs], accepts: () => true };
    return promised(
      replay(archive, catalog, options, spill, ({ keys }) => {
        counts.keys += keys.length;
        counts.changed += keys.filter(({ records }) => records[0] !== records[1]).length;
        return wait((resume) => resume(true));
      }),
    );
  });
  expect(counts).toMatchObject({ keys: archive.keys, changed: archive.keys / 2 });
  expect(counts.open).toBeLessThanOrEqual(4 * 32);
  expectLittleMemory(`a replay with ${counts.created} temporary files, at most ${counts.open} at a time`);

  const page = archive.firstPage(20);
  Object.assign(archive.reads, { names: 0, objects: 0 });
  const deps = {
    region: { export: () => wait<typeof page>((resume) => resume(page)) },
    regionName: "a",
    listings: catalog.streams,
    archive,
    host: hostOf({ event: () => undefined }),
  };
  const result = await withSpill((spill) =>
    promised(runRestoreTest({ ...deps, spill: { ...spill, memoryBytes: 2_000 } }, slots)),
  );
  expect([result.different, result.compared > 10, archive.reads.objects <= 46]).toEqual([[], true, true]);
  expectLittleMemory(
    `a restore test that lists ${archive.reads.names} names and reads ${archive.reads.objects} objects`,
  );
});
