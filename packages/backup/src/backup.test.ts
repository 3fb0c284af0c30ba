import { expect, test } from "vitest";
import { EMPTY_BYTES, bucketStart } from "@kvorum/core/for-backup";
import { finish, namesIn } from "./fixtures/archive.fixture.ts";
import { PART_PAGES_MAX } from "./archive.ts";
import { type Stored, snapshot, chunk, clocksAt, namespace, stampAt } from "./fixtures/objects.fixture.ts";
import { type Setting, started } from "./fixtures/process.fixture.ts";

const namesOf = (events: string[]) => events.map((text) => /^backup-([\w-]+)/.exec(text)?.[1]).join(" ");
const [ONE_DOWN, TWO_DOWN] = [{ "journal 3": "DOWN" }, { "journal 2": "DOWN", "journal 3": "DOWN" }];
const NO_HOLES = { journal: () => ({ isHole: false }) };
const logged = (loggedBytes: number) => ({
  ...NO_HOLES,
  objects: [snapshot(99_000), chunk(1, 99_500, { loggedBytes })],
});

test.each<[number, string, Setting, Setting?]>([
  [0, "the topology is older than the members'", { journal: () => ({ epoch: 2 }) }],
  [0, "two replicas have never answered", { faults: TWO_DOWN }],
  [
    1,
    "a namespace's only replica is down",
    {
      faults: ONE_DOWN,
      topology: {
        namespaces: [{ ...namespace({ n: 1 }), decision: { regions: [1], since: 0, actorEpoch: 0 } }],
      },
    },
  ],
  [
    2,
    "the first snapshot becomes outdated while two replicas are down",
    { keepMs: 11_500 },
    { faults: TWO_DOWN },
  ],
  [0, "little was logged since the last snapshot", logged(1e6)],
  [1, "much was logged since the last snapshot", logged(300e6)],
])("a backup takes %i snapshots if %s", (count, _, setting, later) => {
  expect(started(setting).pass(1_000).pass(12_000, later).calls("put snapshots")).toHaveLength(count);
});

test.each([
  [2, [{ key: bucketStart(0, 1, 0), value: new Uint8Array(8 * 1024 * 1024) }]],
  [PART_PAGES_MAX + 1, []],
])("a snapshot whose %i pages do not fit into one part is stored in two", (pages, rows) => {
  let left = pages;
  const page = { rows, next: bucketStart(1, 0, 0) };
  const { stream } = started({ faults: { export: 0 }, export: () => (--left > 0 ? page : {}) }).pass(600);
  expect(stream()?.snapshots).toMatchObject([{ part: 1 }]);
});

test("a new backup becomes complete after the margin although one member has never answered", () => {
  const { backup, calls } = started({ faults: ONE_DOWN }).pass(3_000);
  expect([backup.coveredMs, calls("put snapshots").length]).toEqual([clocksAt(102_800).ms, 1]);
});

test("four shards are copied at a time, and a chunk is stored early once the last one has its snapshot", () => {
  const { pass } = started({ shards: 8, everyMs: 60_000, faults: { export: 2_000 } });
  expect([4_000, 2_000].map((ms) => pass(ms).calls("put log").length)).toEqual([0, 1]);
});

test.each<[string, Setting, string]>([
  ["are each reported once", {}, "complete hole hole gap retrying resumed complete"],
  [
    "are not reported until the log reaches a snapshot",
    { export: () => ({ endedMs: clocksAt(200_000).ms }) },
    "hole hole retrying resumed",
  ],
])("completeness and gap events %s", (_, setting, names) => {
  const { pass } = started(setting).pass(2_000);
  pass(400, { journal: (member) => ({ isHole: member > 1 }), faults: { export: "DOWN" } });
  expect(namesOf(pass(4_000, NO_HOLES).pass(3_000, { faults: {} }).events)).toBe(names);
});

test("after a gap, a backup is not reported as complete before the log reaches the end of the new snapshot", () => {
  const { pass } = started({}).pass(2_000);
  pass(400, { journal: (member) => ({ isHole: member > 1 }), faults: { export: "DOWN" } });
  pass(4_000, NO_HOLES);
  const { events } = pass(3_000, { faults: {}, export: () => ({ endedMs: clocksAt(200_000).ms }) });
  expect(namesOf(events)).toBe("complete hole hole gap retrying resumed");
});

test("gaps are remembered while there is no snapshot", () => {
  const { stream } = started({ faults: { export: "DOWN" } }).pass(11_000);
  expect(stream()?.chains[0]?.header.coverage.gaps).toHaveLength(1);
});

test.each<[number, string, Setting, Setting]>([
  [0, "they cannot be read", { faults: { users: "DOWN" } }, {}],
  [1, "they change, but no new stamp is known", {}, { users: Uint8Array.of(1), faults: { journal: "DOWN" } }],
])("the users are stored %i times if %s", (count, _, setting, later) => {
  expect(started(setting).pass(2_000, later).stream()?.users).toHaveLength(count);
});

test("a failed upload of the user list is retried every second", () => {
  const { calls } = started({ faults: { "put users": "DOWN" } }).pass(3_000);
  expect(calls("put users")).toHaveLength(4);
});

test.each([
  ["DOWN", false, clocksAt(110_800).ms],
  ["DOWN", true, 0],
  ["DAMAGED", false, 0],
])(
  "after a listing fails with %s (restore test failed: %s), the backup reports that it is complete until %i ms",
  (list, hasFailedRestoreTest, ms) => {
    const { backup } = started().pass(11_000, { faults: { list } });
    expect(Object.assign(backup, { hasFailedRestoreTest }).report().completeMs).toBe(ms);
  },
);

test("a damaged object is reported once, and each object lengthens the pause between listings", () => {
  const objects: Stored[] = [snapshot(50_000), [`damaged/${snapshot(50_000)[0]}`]];
  const { events, calls } = started({ objects }).pass(20_100);
  expect(namesOf(events)).toBe("bad-object complete");
  expect(events[0]).toContain(`${snapshot(50_000)[0]} is damaged`);
  expect(calls("list").filter((call) => call === "list a.0-16383/")).toHaveLength(1 + 2);
});

test.each([
  ["after the snapshot", 10, "complete objects-lost complete"],
  ["while the snapshot is taken", 12_000, ""],
])("if the entire log disappears %s, exactly one new snapshot is started", (_, exportMs, names) => {
  const { store, pass } = started({ everyMs: 3_500, faults: { export: exportMs } }).pass(9_900);
  for (const name of namesIn(store, "a.0-16383/log/")) finish(store.remove(name));
  const { events, calls } = pass(6_000);
  expect([namesOf(events), calls("export").length]).toEqual([names, 2]);
});

test("a process that has not stored a chunk yet detects that its predecessor's log does not reach back to the snapshot", () => {
  const { store, pass } = started({ faults: { "put log": "DOWN" } }).pass(9_000);
  const [name, header = EMPTY_BYTES] = chunk(3, 109_000, { priorStamp: stampAt(105_000) });
  finish(store.put(name, header, EMPTY_BYTES));
  expect(namesOf(pass(2_000).events)).toBe("retrying objects-lost");
});
