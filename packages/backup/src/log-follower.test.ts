import { expect, test } from "vitest";
import { keyHash, readChanges } from "@kvorum/core/for-backup";
import { FIRST_POSITION } from "@kvorum/core/testing";
import { momentAt, written } from "./fixtures/archive.fixture.ts";
import { ChunkBuffer } from "./chunk-buffer.ts";
import { chunk, clocksAt, logOf } from "./fixtures/objects.fixture.ts";
import { type Setting, membersOf, started } from "./fixtures/process.fixture.ts";

const DOWN = { faults: { journal: "DOWN" } };
const listing = (name: string, region: string) => ({ topology: { readers: [{ name, region }] } });
const withSecond = (more: object) => ({
  members: membersOf(5).map((member) => (member.id === 2 ? { ...member, ...more } : member)),
});

/** The log of an earlier process, which has followed one member. */
function following(member: number): Setting {
  const cursors = [{ member, position: FIRST_POSITION, through: clocksAt(90_000), isRetired: false }];
  return { objects: [chunk(1, 90_000, { epoch: 1, cursors })] };
}

test.each<[string, number, string, Setting]>([
  ["register", 0, "it is listed", {}],
  ["register", 1, "another reader is listed", listing("other", "a")],
  ["register", 1, "it is listed for another region", listing("mine", "b")],
  ["topology", 2, "the cluster is down", { faults: { topology: "DOWN" } }],
  ["topology", 11, "a member has a later epoch", { journal: () => ({ epoch: 2 }) }],
  ["journal 1", 3, "nothing is written", {}],
  ["journal 1", 11, "there is more to read", { journal: () => ({ isMore: true }), faults: { journal: 100 } }],
  ["journal 2", 0, "that member is lost", { ...DOWN, topology: withSecond({ state: "lost" }) }],
  [
    "journal",
    32,
    "40 members are slow",
    { topology: { members: membersOf(40) }, faults: { journal: 2_000 } },
  ],
  ["put log", 1, "nothing is written", {}],
  ["put log", 0, "no member has reported the time", DOWN],
])("in its first second, a backup calls %s %i times if %s", (call, count, _, setting) => {
  expect(started(setting).pass(1_000).calls(call)).toHaveLength(count);
});

test("the topology is read again when a member does not list the reader, and an older topology is ignored", () => {
  const { pass } = started({ topology: { epoch: 2 }, journal: () => ({ epoch: 2 }) });
  expect(pass(1_000, { topology: {}, faults: { "journal 1": "EPOCH" } }).calls("topology")).toHaveLength(2);
});

test("a continued log first asks the region's new members for the time, until one answers", () => {
  const faults = { "journal 1": "DOWN", "journal 3": "DOWN" };
  const { calls } = started({ ...following(1), topology: withSecond({ region: "b" }), faults });
  expect(calls("journal")).toEqual(["journal 1", "journal 3", "journal 4"]);
});

test.each<[string, Setting, string]>([
  ["another cluster", { faults: { topology: "FOREIGN" } }, "ended: FOREIGN"],
  ["a silent member by its name", DOWN, "member member-1 is unavailable"],
  ["a removed member by its id", { ...following(9), ...DOWN }, "member 9 is unavailable"],
  [
    "a cluster that cannot confirm the archive",
    { ...following(1), faults: { topology: "DOWN", ...DOWN.faults } },
    "the cluster is unavailable",
  ],
])("a backup reports %s", (_, setting, text) => {
  expect(started(setting).pass(2_000).events).toContainEqual(expect.stringContaining(text));
});

test.each([
  [1_500, false],
  [5_000, true],
])("a failure is not reported if it is short, or the member has retired: %i ms, %s", (ms, isRetired) => {
  const { pass } = started({ journal: (member) => ({ isRetired: isRetired && member === 3 }) }).pass(2_000);
  const { events } = pass(ms, { faults: { "journal 3": "DOWN" } }).pass(2_000, { faults: {} });
  expect(events).toEqual([expect.stringContaining("backup-complete")]);
});

test("a full chunk is stored immediately, before another journal is read", () => {
  const changes = logOf([{ ...written(100_000, "a", "v"), record: new Uint8Array(16 * 1024 * 1024) }]);
  const { calls } = started({ journal: () => ({ changes }) });
  expect([...calls("journal"), ...calls("put log")]).toEqual(["journal 1", "put log"]);
});

test.each([
  ["at the same stamp", [{ ...clocksAt(100_000), ms: clocksAt(200_000).ms }]],
  ["to the same time", [{ ...clocksAt(200_000), ms: clocksAt(100_000).ms }]],
  ["across a page without a reading", [momentAt(0), { ...clocksAt(100_800), ms: clocksAt(200_000).ms }]],
])("a clock step is recorded %s", (_, readings) => {
  const { pass } = started();
  for (const through of readings) pass(400, { journal: () => ({ through }) });
  expect(pass(600).stream()?.chains[0]?.header.steps).toEqual([
    { from: clocksAt(100_000), to: readings.at(-1) },
  ]);
});

test("one lagging journal does not delay the backup, and each chunk records when the log began", () => {
  const journal = (member: number, nowMs: number) => ({
    through: clocksAt(nowMs - (member === 3 ? 900 : 0)),
  });
  const { backup, stream } = started({ journal }).pass(3_000);
  expect(backup.coveredMs).toBe(clocksAt(102_800).ms);
  expect(stream()?.chains[0]?.header.beganMs).toBe(clocksAt(100_800).ms);
});

test("a chunk drops a duplicate from the previous chunk, but keeps a much later one and a different key with the same hash", () => {
  const [first, other, buffer] = [written(10, "52075k", "v"), written(10, "55103k", "v"), new ChunkBuffer()];
  expect(keyHash(other.storageKey)).toBe(keyHash(first.storageKey));
  buffer.add(logOf([first]));
  buffer.cut();
  buffer.add(logOf([first, other, { ...first, ms: 3_000 }]));
  expect([...readChanges(buffer.cut().body)]).toEqual([other, { ...first, ms: 3_000 }]);
});
