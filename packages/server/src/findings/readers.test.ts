import type { AdminAnswers } from "../admin/answers.ts";
import { expect, test } from "vitest";
import { namespaceRow, placementOf, regionRow } from "../fixtures/findings/placement.fixture.ts";
import { backupWarnings, readersOf } from "./readers.ts";

type Status = AdminAnswers["STATUS"];

const NOW_MS = 1_800_000_000_000;
const DAY_S = 86_400;
/** The time `seconds` ago; null stands for never. */
const ago = (seconds: number | null): number => (seconds === null ? 0 : NOW_MS - 1_000 * seconds);
const backup = (name: string, completeS: number | null, restoreTestedS: number | null = null) => ({
  name: `backup:${name}`,
  completeMs: ago(completeS),
  restoreTestedMs: ago(restoreTestedS),
  gapFromMs: 0,
  gapToMs: 0,
  workers: 1,
  lateWorkers: [],
  silentWorkers: [],
});
const numbers = (first: number, last: number) =>
  Array.from({ length: last - first + 1 }, (_, at) => first + at);
const of32 = (completeS: number | null, lateWorkers: number[], silentWorkers: number[] = []) => ({
  ...backup("a", completeS),
  workers: 32,
  lateWorkers,
  silentWorkers,
});
const feed = (name: string, completeS: number | null) => ({ name, completeMs: ago(completeS) });

function report(backups: Status["backups"], feeds: Status["feeds"] = [], region = "eu") {
  return { region, status: { backups, feeds, clock: { nowMs: NOW_MS } as Status["clock"] } };
}

test("a reader's newest report is used, because a restarted member has no report", () => {
  const restarted = report([backup("a", null)], [feed("mirror", null)]);
  expect(
    readersOf([restarted, report([backup("a", 60, 8 * DAY_S)], [feed("mirror", 600)]), restarted], ["eu"]),
  ).toEqual({
    warnings: [],
    ok: ["backup a is complete as of 1m ago, and was test-restored 8d ago"],
  });
});

test.each([
  [
    report([backup("a", 61)]),
    /^backup a is complete as of 1m 1s ago; check the output of kvorum backup run$/,
  ],
  [report([backup("a", 601)]), /^backup a is complete as of 10m 1s ago; .* kvorum backup unregister a$/],
  [report([backup("a", -3_600)]), /^backup a has a restore point with a timestamp in the future; /],
  [report([backup("a", null)]), /^backup a has not reported a restore point since .* either stopped /],
  [
    report([backup("a", 5, 9 * DAY_S)]),
    /^backup a was test-restored 9d ago; run kvorum backup verify --test-restore$/,
  ],
  [
    report([of32(90, [12, 3, ...numbers(9, 11), 32])]),
    /^backup a is complete as of 1m 30s ago; workers 3, 9 to 12, 32 of 32 are behind; check the output of kvorum backup run$/,
  ],
  [
    report([of32(90, [7, 2], [7])]),
    /; worker 7 of 32 is not running or cannot reach the members, and worker 2 of 32 is behind; start kvorum backup run on each /,
  ],
  [
    report([of32(null, numbers(1, 32))]),
    /started; workers 1 to 32 of 32 are still taking the first snapshot or behind; check the output /,
  ],
  [
    report([of32(null, numbers(1, 32), numbers(9, 16))]),
    /started; workers 9 to 16 of 32 are not running .*, and workers 1 to 8, 17 to 32 of 32 are still taking /,
  ],
  [
    report([{ ...backup("a", 61), lateWorkers: [1], silentWorkers: [1] }]),
    /^backup a is complete as of 1m 1s ago; check /,
  ],
  [
    report([], [feed("mirror", 601)]),
    /^feed mirror is lagging: changes are acknowledged only up to 10m 1s ago, .* kvorum feed mirror --drop$/,
  ],
  [report([], [feed("mirror", null)]), /^feed mirror has not been read since the members started, /],
  [
    report([{ ...backup("a", 20), gapFromMs: ago(20), gapToMs: ago(2) }]),
    /^backup a has a gap that began 20s ago and is still open; /,
  ],
  [
    report([{ ...backup("a", null), removedRegion: "us" }]),
    /^the cluster has no backup, because region us was removed; /,
  ],
  [
    report([], [{ ...feed("mirror", null), removedRegion: "us" }]),
    /^feed mirror receives no changes, because region us was removed; /,
  ],
])("a reader that needs attention is reported with the next step (%#)", (member, text) => {
  expect(readersOf([member], ["eu"])).toEqual({ warnings: [expect.stringMatching(text)], ok: [] });
});

test("a worker is not named because of a member that it cannot reach, or that has just restarted", () => {
  const restarted = report([{ ...backup("a", null), lateWorkers: [1], silentWorkers: [1] }]);
  const unreachable = report([of32(null, [4, 5, 6], [4, 5, 6])]);
  expect(readersOf([restarted, unreachable, report([of32(5, [])])], ["eu"]).warnings).toEqual([]);
  const others = [report([of32(null, [4, 5], [4, 5])]), report([of32(null, [4, 5, 7], [4, 7])])];
  expect(readersOf([restarted, unreachable, ...others], ["eu"]).warnings).toEqual([
    expect.stringMatching(/; worker 4 of 32 is not running .*, and worker 5 of 32 is still taking /),
  ]);
});

test("the backup of each region is reported separately", () => {
  expect(readersOf([report([of32(20, [])]), report([backup("a", 7)], [], "us")], ["eu", "us"]).ok).toEqual([
    "backup a of eu is complete as of 20s ago, and has not been test-restored",
    "backup a of us is complete as of 7s ago, and has not been test-restored",
  ]);
});

test("the backup of one region is not reported as that of the cluster while another region is down", () => {
  expect(readersOf([report([backup("a", 5)])], ["eu", "us"]).ok).toEqual([
    expect.stringMatching(/^backup a of eu is complete/),
  ]);
});

const US_UNKNOWN = /^the backup status of us is unknown /;
const FAR_UNCOVERED = /^namespace far is not backed up; start a backup in us or asia: kvorum backup run$/;

test.each<[string, string[], string[], RegExp[]]>([
  ["there is no backup at all", [], ["eu"], []],
  ["a namespace is stored only in regions without a backup", ["eu"], ["eu", "us", "asia"], [FAR_UNCOVERED]],
  ["one of two regions with a backup is down", ["eu", "us"], ["eu", "asia"], [US_UNKNOWN]],
  ["the only region with a backup is down", ["us"], ["eu", "asia"], [US_UNKNOWN]],
  ["a region without a backup is down", ["us"], ["eu", "us"], []],
])("backup warnings when %s", (_, backedUp, responding, expected) => {
  const placement = {
    ...placementOf(
      [],
      namespaceRow("everywhere", "lww", []),
      namespaceRow("shared", "lww", [], { regions: ["eu", "us"] }),
      namespaceRow("far", "lww", [], { regions: ["us", "asia"] }),
    ),
    regions: ["eu", "us", "asia"].map((name) => ({ ...regionRow(name), hasBackup: backedUp.includes(name) })),
  };
  expect(backupWarnings(placement, responding)).toEqual(
    expected.map((text): unknown => expect.stringMatching(text)),
  );
});
