import { expect, test } from "vitest";
import {
  ByteWriter,
  EMPTY_BYTES,
  type JournalChange,
  SLOTS,
  keyOfRecordKey,
  latin1Decode,
  readChanges,
  writeChange,
} from "@kvorum/core/for-backup";
import { recordKey } from "@kvorum/core/testing";
import {
  STREAM,
  archiveOf,
  atOnce,
  finish,
  momentAt,
  written,
  namesIn,
  spillOf,
} from "./fixtures/archive.fixture.ts";
import { type Archive, RESTORE_TESTS, parseName, partName, usersName } from "./archive.ts";
import { streamsOf, readCatalog } from "./catalog.ts";
import { ChunkBuffer } from "./chunk-buffer.ts";
import { runRestoreTest } from "./restore-test.ts";
import { changesBetween, historyOf } from "./inspect.ts";
import { prune } from "./prune.ts";
import { replay } from "./replay.ts";

const spill = spillOf();
const catalogOf = (archive: Archive) => finish(readCatalog(archive));
const add = (archive: Archive, ...names: string[]) =>
  names.map((name) => finish(archive.put(name, EMPTY_BYTES, EMPTY_BYTES)));
const usersAt = (ms: number, prior = 0, slots = STREAM.slots) =>
  usersName({ ...STREAM, slots }, { ...momentAt(ms), prior });

test("an object name with a wrong checksum or an invalid slot range is not recognized as part of a backup", () => {
  const names = namesIn(archiveOf([])).map((name) => `${name}0`);
  for (const name of [...names, usersAt(1, 0, { first: 0, last: SLOTS })]) expect(parseName(name)).toBeNull();
});

test("a snapshot with a missing part is not used, and a pruned user list is not reported as missing", () => {
  const archive = archiveOf([]);
  const snapshot = catalogOf(archive).streams[0]?.snapshots[0] ?? expect.unreachable();
  add(archive, partName(STREAM, { ...snapshot, id: 2, part: 1 }), usersAt(400, 7));
  const missing = [partName(STREAM, { shard: 0, startMs: 1_000, id: 2, part: 0 })];
  expect(catalogOf(archive)).toMatchObject({ streams: [{ snapshots: [snapshot] }], missing });
});

test("a shard is restored only from the streams that have its slots", () => {
  const archive = archiveOf([]);
  add(archive, usersAt(1, 0, { first: 0, last: 8_191 }), usersAt(1, 0, { first: 8_192, last: SLOTS - 1 }));
  const catalog = { ...catalogOf(archive), shards: 2 };
  expect([0, 1].map((shard) => streamsOf(catalog, shard).length)).toEqual([2, 2]);
});

test("pruning keeps a snapshot in progress and the user list for the oldest restore point, and removes an abandoned snapshot", () => {
  const archive = archiveOf([]);
  add(archive, partName(STREAM, { shard: 0, startMs: 2_000, id: 2, part: 0 }), usersAt(3_000));
  const kept = namesIn(archive);
  add(archive, partName(STREAM, { shard: 0, startMs: 900, id: 3, part: 0 }));
  finish(prune(archive, catalogOf(archive).streams[0] ?? expect.unreachable(), momentAt(8_000)));
  expect(namesIn(archive)).toEqual(kept);
});

// The keys b, c and a are in the slots 3,300, 7,365 and 15,495.
test.each([
  [500, 0, 16_383, ["b", "c", "a"]],
  [500, 7_300, 7_400, ["c"]],
  [2_000, 7_300, 7_400, ["c"]],
  [2_000, 0, 7_300, ["b"]],
])("a replay visits each wanted key once: writes at %i ms, slots %i to %i", (ms, first, last, wanted) => {
  const archive = archiveOf(["a", "b", "c", "{c}2", "{c}unwanted"].map((key) => written(ms, key, "v")));
  const accepts = (key: Uint8Array) => !latin1Decode(key).endsWith("unwanted");
  const options = { namespaces: [1], slots: { first, last }, instants: [5_000], accepts };
  const seen: string[] = [];
  finish(
    replay(archive, catalogOf(archive), options, spill, ({ keys }) =>
      atOnce(seen.push(...keys.map(({ key }) => latin1Decode(keyOfRecordKey(key)))) >= 0),
    ),
  );
  expect(seen).toEqual(wanted);
});

test("a key's history lists each state once, and the log for a period contains only that period's changes", () => {
  const states = [500, 2_000, 4_000].map((ms) => written(ms, "a", "v"));
  const archive = archiveOf([...states, ...states, written(600, "b", "v"), written(3_000, "b", "v")]);
  const history = finish(historyOf(archive, catalogOf(archive), written(1, "a", "v").storageKey));
  expect(history).toEqual(states.map(({ ms, record }) => ({ ms: Math.max(ms, 1_000), record })));
  const seen: number[] = [];
  const period = { fromMs: 2_500, toMs: 3_500 };
  finish(changesBetween(archive, catalogOf(archive), period, ({ ms }) => seen.push(ms)));
  expect(seen).toEqual([3_000]);
});

/**
 * Runs a restore test against a cluster that has `stored` at `ms`, and returns the number of keys that
 * differ. After ten seconds, the cluster has `later`.
 */
function restoreTested(
  archive: Archive,
  stored: readonly JournalChange[],
  ms = 5_000,
  later = stored,
): number {
  let nowMs = 0;
  const rows = () =>
    (nowMs < 10_000 ? stored : later).map(({ storageKey: key, record: value }) => ({ key, value }));
  const page = { next: EMPTY_BYTES, namespaces: [1, 2, 3], began: momentAt(ms), endedMs: ms, logFrom: 0 };
  const sleep = (forMs: number) => atOnce(expect((nowMs += forMs)).toBeLessThan(100_000));
  const host = { nowMs: () => nowMs, sleep, random: { u32: () => 0 }, events: { event: () => undefined } };
  const deps = {
    region: { export: () => atOnce({ ...page, rows: rows() }) },
    regionName: STREAM.region,
    listings: catalogOf(archive).streams,
    archive,
    host,
    spill,
  };
  return finish(runRestoreTest(deps, STREAM.slots)).different.length;
}

test.each([
  ["the same write", written(2_000, "a2", "v"), 0],
  ["a later write of the same value", written(3_000, "a2", "v"), 1],
  ["the same write with different bytes", written(2_000, "a2", "w"), 1],
  ["the same write with a different type", written(2_000, "a2", "v", { type: "set" }), 1],
])(
  "a restore test is recorded only if it finds no difference: the cluster has %s",
  (_, stored, different) => {
    const archive = archiveOf([written(2_000, "a2", "v")]);
    expect([restoreTested(archive, [stored]), restoreTested(archive, [stored])]).toEqual([
      different,
      different,
    ]);
    expect(namesIn(archive, RESTORE_TESTS)).toHaveLength(1 - different);
  },
);

test.each([
  ["overwrite", [written(1_500, "a2", "old")], written(2_000, "a2", "new")],
  ["delete", [written(1_500, "a2", "old")], written(2_000, "a2", "")],
  ["key", [], written(2_000, "a2", "new")],
])("an archived %s fails a restore test, unless the cluster turns out to have it too", (_, stored, extra) => {
  const archive = archiveOf([...stored, extra]);
  expect([restoreTested(archive, stored), restoreTested(archive, stored, 5_000, [extra])]).toEqual([1, 0]);
});

test("a restore test fails if the archive does not list a namespace that has keys", () => {
  const stored = written(2_000, "a", "v");
  const storageKey = recordKey(1, 3, keyOfRecordKey(stored.storageKey));
  expect(restoreTested(archiveOf([]), [{ ...stored, storageKey }])).toBe(1);
});

test.each([1_500, 20_000])(
  "a restore test at %i ms fails because the backup does not cover that time",
  (ms) => {
    expect(() => restoreTested(archiveOf([]), [], ms)).toThrow("the backup is not complete");
  },
);

test("a chunk drops a duplicate entry, but keeps a much earlier one and a different record with the same checksum", () => {
  const [first, { record }] = [written(5_000, "a", "v"), written(5_001, "a", "w")];
  record.set(first.record.subarray(12, 16), 12);
  const [out, buffer] = [new ByteWriter(), new ChunkBuffer()];
  const kept = [first, { ...first, ms: 4_000 }, { ...first, ms: 4_000, record }];
  for (const change of [first, ...kept]) writeChange(out, change, change.storageKey, change.record);
  buffer.add(out.view());
  expect([...readChanges(buffer.cut().body)]).toEqual(kept);
});
