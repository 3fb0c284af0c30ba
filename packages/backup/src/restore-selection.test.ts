import { expect, test } from "vitest";
import { STREAM, finish, momentAt } from "./fixtures/archive.fixture.ts";
import { type ChoiceRequest, choose, usersAt, namespacesNamed } from "./restore-selection.ts";
import type { ChunkFields, Stored } from "./fixtures/objects.fixture.ts";
import { archiveWith, snapshot, chunk, namespace, stampAt, users } from "./fixtures/objects.fixture.ts";
import { slotsOfShard } from "./archive.ts";
import { NO_HISTORY } from "./history.ts";
import { Omissions } from "./omissions.ts";
import { LATEST, planShard } from "./plan.ts";

/** The streams of the regions a and b, which are complete from 10 ms on. */
const a = (more: ChunkFields = {}) => [snapshot(10), chunk(1, 90, more)];
const b = (untilMs: number, more: ChunkFields = {}) => [
  snapshot(10, { region: "b" }),
  chunk(1, untilMs, { region: "b", ...more }),
];
const gap = (id: number) => ({ gaps: [{ namespace: id, from: momentAt(30), toStamp: stampAt(55) }] });
const absent = (absentMs: number) => ({ namespaces: [namespace({ absentSince: momentAt(absentMs) })] });
const BROKEN_LOG = [...a(), chunk(3, 95, { priorStamp: stampAt(92) })];
const MOVED = a({
  namespaces: [namespace(), namespace({ id: 2, name: "moved", absentSince: momentAt(40) })],
});
const STEP_BACK = { from: { ...momentAt(1), ms: 99_000 }, to: momentAt(2) };

function warnings(objects: Stored[], instants: number[], more: Partial<ChoiceRequest> = {}) {
  const request = {
    namespace: null,
    slots: STREAM.slots,
    instants,
    allowsIncomplete: false,
    timeText: String,
  };
  const omissions = new Omissions();
  choose(archiveWith(objects).catalog, { ...request, ...more }, omissions);
  return omissions.warnings;
}

test.each<[string, Stored[], number[], string, string?]>([
  ["an empty archive", [], [50], "has no backup yet"],
  ["an unknown namespace", a(), [50], "has no namespace other; it has default", "other"],
  [
    "a period that ends after the log",
    a(),
    [50, 95],
    "not complete from 50 to 95; it covers the time from 10 to 90;",
  ],
  [
    "an instant in a gap",
    [...a(gap(0)), snapshot(60)],
    [50],
    "at 50; it covers the time from 10 to 30, and from 60 to 90;",
  ],
  [
    "a log without a snapshot",
    [chunk(1, 90)],
    [50],
    "any other time; it is missing a.0-16383/snapshots/000-*; nothing",
  ],
  ["an archive whose namespaces have all moved", a(absent(40)), [50], "nothing to restore"],
])("a restore is refused for %s", (_, objects, instants, text, name) => {
  expect(() => warnings(objects, instants, { namespace: name ?? null })).toThrow(text);
});

test.each<[string, Stored[], number]>([
  ["a namespace moved away later", MOVED, 30],
  ["a later chunk is lost", BROKEN_LOG, 50],
  [
    "a wrong clock dated a restore test after the end of the log",
    [...a({ steps: [STEP_BACK] }), ["restore-tests/a.0-16383-99000"]],
    LATEST,
  ],
])("a restore is complete although %s", (_, objects, ms) => {
  expect(warnings(objects, [ms])).toEqual([]);
});

test.each<[string, Stored[], number, string, string?]>([
  [
    "slots without a stream",
    b(90, { slots: { first: 8_192, last: 16_383 } }).slice(1),
    50,
    "not covered by any backup",
  ],
  ["a lost chunk", BROKEN_LOG, LATEST, "an interrupted log"],
  [
    "a namespace that has moved",
    MOVED,
    50,
    "namespace moved was skipped: no region with a backup served it after 40",
  ],
  [
    "a moved namespace that is requested explicitly",
    MOVED,
    LATEST,
    "writes to namespace moved may be missing: no region with a backup served it after 40",
    "moved",
  ],
])("a restore that may be incomplete warns of %s", (_, objects, ms, text, name) => {
  const request = { allowsIncomplete: true, namespace: name ?? null };
  expect(warnings(objects, [ms], request)).toEqual([expect.stringContaining(text)]);
});

test("a restore names the worker that was never started in a region that is cut off", () => {
  const regions = ["a", "b"].map((name, at) => ({ name, firstId: at + 1, lastId: at + 1, isAdded: true }));
  const settings = {
    ...namespace(),
    regions: null,
    deciders: [],
    isAutomatic: false,
    writers: ["a", "b"],
    quorum: 1,
  };
  const layout = {
    epoch: 1,
    seen: momentAt(1),
    checked: momentAt(1),
    confirmedMs: 0,
    regions,
    changed: [settings],
  };
  const history = { ...NO_HISTORY, layouts: [layout] };
  const stream = (region: string, shard: number): Stored[] => {
    const own = { region, slots: slotsOfShard(shard, 2) };
    return [snapshot(10, { ...own, shard }), chunk(1, 9_000, { ...own, history })];
  };
  const { catalog } = archiveWith([...stream("a", 0), ...stream("a", 1), ...stream("b", 0)], 2);
  const request = {
    namespace: null,
    slots: STREAM.slots,
    instants: [8_000],
    allowsIncomplete: false,
    timeText: String,
  };
  const omissions = new Omissions();
  expect(choose({ ...catalog, workers: 2 }, request, omissions).isComplete).toBe(false);
  expect(omissions.warnings).toEqual([expect.stringMatching(/region b .* of its own by worker 2 of 2,/)]);
});

test("an archive that needs a newer release is not reported as damaged", () => {
  expect(() => archiveWith(a({ protocol: 900 }))).toThrow("was written by a newer release");
});

test("a lost user list matters only for the time in which it may have applied", () => {
  const { archive, catalog, reads } = archiveWith([users(10), users(30, 10), users(70, 50)]);
  finish(usersAt(archive, catalog, 20));
  expect(reads).toEqual([0]);
  expect(() => finish(usersAt(archive, catalog, 60))).toThrow("is missing the user list");
});

test.each<[string, Stored[], number, number, string]>([
  ["the newest snapshot alone, even if the log is behind it", [...a(), snapshot(95)], LATEST, LATEST, "a 95"],
  ["a later snapshot for the latest state, if there is no earlier one", a(), 5, LATEST, "a 10"],
  [
    "a snapshot that has the tombstones for a lagging stream",
    [...a(), snapshot(60), ...b(40)],
    70,
    70,
    "a 10, b 10",
  ],
  [
    "only the log of a stream that lags behind all snapshots",
    [snapshot(60), chunk(1, 90), ...b(40)],
    70,
    70,
    "a 60, b log",
  ],
])("a restore uses %s", (_, objects, fromMs, toMs, expected) => {
  const { sources } = planShard(archiveWith(objects).catalog, 0, 1, { fromMs, toMs });
  const texts = sources.map((source) => `${source.stream.region} ${source.snapshot?.endedMs ?? "log"}`);
  expect(texts.join(", ")).toBe(expected);
});

test("all omitted keys are counted, and the first thousand are named", () => {
  const omissions = new Omissions();
  for (let count = 0; count < 1_001; count++) omissions.addKey("are too large", "default", Uint8Array.of(1));
  expect(omissions).toMatchObject({ isEmpty: false, keys: [{ count: 1_001, keys: { length: 1_000 } }] });
});

test("a reused name means the namespace that had it at the restore point", () => {
  const deleted = [namespace(), namespace({ id: 2, name: "carts", absentSince: momentAt(40) })];
  const gaps = [{ namespace: 2, from: momentAt(42), toStamp: LATEST }];
  const reused = [...deleted, namespace({ id: 3, name: "carts" })];
  const idsAt = (name: string | null, atMs: number) =>
    namespacesNamed(archiveWith(a({ namespaces: reused, gaps })).catalog, name, atMs).map(({ id }) => id);
  expect([idsAt("carts", 30), idsAt("carts", 50), idsAt(null, 30), idsAt(null, LATEST)]).toEqual([
    [2],
    [3],
    [1, 2],
    [1, 3],
  ]);
  const objects = a({ namespaces: deleted, gaps });
  expect([30, 41, LATEST].map((atMs) => warnings(objects, [atMs]).length)).toEqual([0, 1, 0]);
  expect(() => warnings(objects, [LATEST], { namespace: "carts" })).toThrow(/was deleted.* --at 4/);
});

/** The namespace `carts` was deleted between 40 and 60 ms. If `isReused`, another one has its name. */
function withDeletedCarts(isReused: boolean): Stored[] {
  const namespaces = [namespace(), namespace({ id: 2, name: "carts", absentSince: momentAt(40) })];
  const again = isReused ? [namespace({ id: 3, name: "carts" })] : [];
  return a({
    namespaces: [...namespaces, ...again],
    gaps: [{ namespace: 2, from: momentAt(60), toStamp: LATEST }],
  });
}

test.each([
  [null, false],
  [null, true],
  ["carts", false],
  ["carts", true],
])("a deleted namespace is named, with the selection %s and a reused name: %s", (name, isReused) => {
  const [objects, request] = [withDeletedCarts(isReused), { namespace: name }];
  const advice = `kvorum restore --at 20 --namespace carts${isReused ? " --into OTHER" : ""}`;
  for (const toMs of [30, 70])
    expect(warnings(objects, [20, toMs, 80], request)).toEqual([
      `namespace carts was deleted, which an undo cannot revert; to bring its keys back, use: ${advice}`,
    ]);
  expect(warnings(objects, [50], request)).toEqual([
    expect.stringMatching(/namespace carts .*no backup followed it after 40, and it was deleted by 60/),
  ]);
  if (name !== null)
    expect(warnings(objects, [50], request).join().includes("name was reused")).toBe(isReused);
  expect(warnings(objects, [65, 70, 80], { namespace: isReused ? name : null })).toEqual([]);
});
