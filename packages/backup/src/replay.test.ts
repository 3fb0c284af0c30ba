import { expect, test } from "vitest";
import { type ExportRequest, type Task, TaskError, bucketStart } from "@kvorum/core/for-backup";
import { STREAM, atOnce, finish, momentAt, written, namesIn, spillOf } from "./fixtures/archive.fixture.ts";
import { DAMAGED, partName } from "./archive.ts";
import { runRestoreTest } from "./restore-test.ts";
import { changesBetween, checkObjects, historyOf } from "./inspect.ts";
import {
  type Stored,
  archiveWith,
  snapshot,
  chunk,
  clocksAt,
  pageOf,
  stampAt,
} from "./fixtures/objects.fixture.ts";
import { type Replayed, replay } from "./replay.ts";

const spill = spillOf();
/** Keys in the slots 3,300 and 15,495. */
const [LOW, HIGH] = [written(20, "b", "v"), written(20, "a", "v")];

function replayed(
  objects: Stored[],
  { shards = 1, goesOn = true, instants = [70], keepsLater = false } = {},
) {
  const [{ archive, catalog, reads }, batches] = [archiveWith(objects, shards), new Array<Replayed>()];
  const options = { namespaces: [1], slots: STREAM.slots, instants, keepsLater, accepts: () => true };
  finish(replay(archive, catalog, options, spill, (batch) => atOnce(batches.push(batch) > 0 && goesOn)));
  return { batches, keys: batches.flatMap(({ keys }) => keys), reads };
}

test("a key's log entries are applied from its own snapshot page up to the restore point", () => {
  const [, ...sections] = snapshot(10);
  const first: Stored = [partName(STREAM, { shard: 0, startMs: 10, id: 10, part: 0 }), ...sections];
  const last = snapshot(10, { part: 1 }, { from: bucketStart(8_000, 0, 0), logFrom: stampAt(30) });
  const log = chunk(1, 90, {}, [LOW, HIGH, written(80, "c", "v")]);
  expect(replayed([first, last, log]).keys).toMatchObject([{ key: LOW.storageKey }]);
});

test("the log is read starting from the oldest snapshot of any shard", () => {
  const objects = [
    chunk(1, 5),
    chunk(2, 20, {}, [LOW]),
    chunk(3, 90),
    snapshot(10),
    snapshot(60, { shard: 1 }),
  ];
  expect(replayed(objects, { shards: 2 })).toMatchObject({ keys: { length: 1 }, reads: [1, 2, 3, 4] });
});

test("a slot that does not fit into memory is replayed in several batches, and the visitor can stop after any of them", () => {
  const changes = ["{a}1", "{a}3", "{a}4"].map((key) => written(20, key, "v"));
  const objects = [snapshot(10), chunk(1, 90, {}, [...changes, ...changes])];
  expect(replayed(objects).batches.map(({ keys, share }) => [keys.length, share === 1])).toEqual([
    [0, false],
    [1, false],
    [1, false],
    [1, true],
  ]);
  expect(replayed(objects, { goesOn: false }).batches).toHaveLength(1);
});

test.each([true, false])("records after the first instant are kept only on request: %s", (keepsLater) => {
  const next = written(50, "b", "w");
  const { keys } = replayed([snapshot(10), chunk(1, 90, {}, [LOW, next])], {
    instants: [30, 70],
    keepsLater,
  });
  expect(keys[0]?.later).toEqual(keepsLater ? [next.record] : []);
});

test("a restore test compares all pages with its own region's stream, and does not wait for a time in the past", () => {
  const [stored, pauses] = [[LOW, HIGH, written(20, "c", "")], new Array<number>()];
  const other = [snapshot(10, { region: "b" }), chunk(1, 9_000, { region: "b" }, [written(20, "d", "v")])];
  const { archive, catalog } = archiveWith([snapshot(10), chunk(1, 9_000, {}, stored), ...other]);
  const clock = { nowMs: () => 1_000 * pauses.length, sleep: (ms: number) => atOnce(void pauses.push(ms)) };
  const host = { ...clock, random: { u32: () => 0 }, events: { event: () => undefined } };
  const restoreTestAt = (ms: number) => {
    const region = { export: ({ from }: ExportRequest) => atOnce(pageOf(stored, from, ms)) };
    return finish(
      runRestoreTest(
        { region, regionName: "a", listings: catalog.streams, archive, host, spill },
        STREAM.slots,
      ),
    );
  };
  expect(() => restoreTestAt(5)).toThrow("not complete");
  expect(pauses).toEqual([]);
  expect(restoreTestAt(5_000)).toMatchObject({ compared: 2, different: [] });
});

test("a restore test that compares no key is not recorded", () => {
  const { archive, catalog } = archiveWith([snapshot(10), chunk(1, 9_000)]);
  const host = {
    nowMs: () => 0,
    sleep: () => atOnce(undefined),
    random: { u32: () => 0 },
    events: { event: () => undefined },
  };
  const region = { export: ({ from }: ExportRequest) => atOnce(pageOf([], from)) };
  finish(
    runRestoreTest(
      { region, regionName: "a", listings: catalog.streams, archive, host, spill },
      STREAM.slots,
    ),
  );
  expect(namesIn(archive, "restore-tests/")).toEqual([]);
});

test.each([
  [[], [1]],
  [[{ from: momentAt(9_000), to: { ...momentAt(9_001), ms: 1 } }], [0, 1, 2]],
])("chunks outside a period are read only if the clock was stepped: %j", (steps, expected) => {
  const fromMs = clocksAt(80_000).ms;
  const later = [chunk(3, 99_000, { lowMs: fromMs + 1 }), chunk(4, 99_500, { highStamp: 0, steps })];
  const { archive, catalog, reads } = archiveWith([chunk(1, 10), chunk(2, 85_000), ...later]);
  finish(changesBetween(archive, catalog, { fromMs, toMs: fromMs }, () => undefined));
  expect(reads).toEqual(expected);
});

test("the history of a key is read only from the stream that has its slot", () => {
  const streams = [0, 8_192].map((first) => chunk(1, 90, { slots: { first, last: first + 8_191 } }));
  const { archive, catalog, reads } = archiveWith(streams, 2);
  for (const { storageKey } of [LOW, HIGH]) finish(historyOf(archive, catalog, storageKey));
  expect(reads).toEqual([0, 1]);
});

test.each(["DAMAGED", "MISSING"])(
  "verification reports and marks a damaged object, but not a pruned one: %s",
  (code) => {
    const { archive, catalog } = archiveWith([snapshot(10)]);
    archive.body = function* (name): Task<never> {
      throw yield* atOnce(new TaskError(code, name));
    };
    const { errors } = finish(checkObjects(archive, catalog, "body", () => undefined));
    expect([errors.length, namesIn(archive, DAMAGED).length]).toEqual(code === "DAMAGED" ? [1, 1] : [0, 0]);
  },
);
