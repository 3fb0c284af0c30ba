/** Tests which periods an archive of two regions can restore. Times are in seconds. */
import { expect, test } from "vitest";
import { type JournalTime, TaskError } from "@kvorum/core/for-backup";
import { STREAM, momentAt } from "./fixtures/archive.fixture.ts";
import {
  type ChunkFields,
  type Stored,
  archiveWith,
  chunk,
  namespace,
  snapshot,
  stampAt,
} from "./fixtures/objects.fixture.ts";
import type { BackupCatalog } from "./catalog.ts";
import { NO_HISTORY, type StreamHistory, confirmationOf, withConfirmation } from "./history.ts";
import { lifetimeOf } from "./namespaces.ts";
import { Omissions } from "./omissions.ts";
import { contains } from "./periods.ts";
import { LATEST } from "./plan.ts";
import { restorablePeriods } from "./restorable.ts";
import { choose, namespacesNamed } from "./restore-selection.ts";

const SCOPE = { namespace: null, slots: STREAM.slots };
const at = (seconds: number) => momentAt(1_000 * seconds);

/**
 * From each of the given seconds on, these regions accept writes. Each has confirmed all of them, except
 * during `cut`.
 */
function historyOf(writers: Record<number, string[]>, cut: readonly [number, number] | null): StreamHistory {
  const settings = { ...namespace(), regions: null, deciders: [], isAutomatic: false, quorum: 1 };
  const delays = cut === null ? [] : [{ from: at(cut[0]), to: at(cut[1]) }];
  return {
    layouts: Object.entries(writers).map(([second, names], index) => ({
      epoch: index + 1,
      seen: at(Number(second)),
      checked: momentAt(Math.max(0, at(Number(second)).ms - 400)),
      confirmedMs: 0,
      regions: [],
      changed: [{ ...settings, writers: names }],
    })),
    confirmations: ["a", "b"].map((region) => ({ region, through: at(1_000), delays })),
    silentMs: 0,
  };
}

/** A stream with snapshots at the given seconds. */
function stream(region: string, snapshots: number[], end: number, more: ChunkFields): Stored[] {
  const own = { region, slots: more.slots ?? STREAM.slots };
  return [
    ...snapshots.map((second) => snapshot(1_000 * second, own)),
    chunk(1, 1_000 * end, { ...own, ...more }),
  ];
}

/** Also checks that a restore exits with 0 in these periods, and at no other second. */
function periodsOf(objects: Stored[]): string {
  const { catalog } = archiveWith(objects);
  const periods = restorablePeriods(catalog, SCOPE);
  for (let ms = 0; ms < 110_000; ms += 1_000)
    expect([ms, isRestored(catalog, ms)]).toEqual([ms, periods.some((period) => contains(period, ms))]);
  return periods
    .map(({ fromMs, toMs }) => `${Math.round(fromMs / 1_000)}-${Math.round(toMs / 1_000)}`)
    .join(" ");
}

function isRestored(catalog: BackupCatalog, ms: number): boolean {
  const omissions = new Omissions();
  const request = { ...SCOPE, instants: [ms], allowsIncomplete: false, timeText: String };
  try {
    choose(catalog, request, omissions);
  } catch (error) {
    if (error instanceof TaskError) return false;
    throw error;
  }
  return omissions.isEmpty;
}

const hole = (id: number) => ({
  gaps: [{ namespace: id, from: momentAt(30_000), toStamp: stampAt(55_000) }],
});

/**
 * Region a has a backup from 10 to 100. The last column has the periods if the regions are cut apart from 40
 * to 70.
 */
test.each<[string, number[], number, ChunkFields, string]>([
  ["is taking its first snapshot", [], 100, {}, "10-40 70-100"],
  ["has finished its first snapshot late", [60], 100, {}, "10-40 60-100"],
  ["has stopped", [10], 50, {}, "10-50 70-100"],
  ["has a gap", [60, 10], 100, hole(0), "10-40 60-100"],
  ["has a gap in one namespace", [60, 10], 100, hole(1), "10-40 60-100"],
  [
    "no longer follows the namespace",
    [10],
    100,
    { namespaces: [namespace({ absentSince: momentAt(45_000) })] },
    "10-45 70-100",
  ],
  ["is complete", [10], 100, {}, "10-100"],
])("a second region's backup that %s removes no restorable time", (_, snapshots, end, more, ifCut) => {
  const archiveOf = (cut: readonly [number, number] | null): Stored[] => {
    const history = historyOf({ 0: ["a", "b"] }, cut);
    return [...stream("a", [10], 100, { history }), ...stream("b", snapshots, end, { history, ...more })];
  };
  expect([periodsOf(archiveOf(null)), periodsOf(archiveOf([40, 70]))]).toEqual(["10-100", ifCut]);
  expect(isRestored(archiveWith(archiveOf(null)).catalog, LATEST)).toBe(true);
});

const STEPPED_BACK_AND_CORRECTED = [
  { from: at(80), to: { ...at(81), ms: 1_000 } },
  { from: { ...at(84), ms: 4_000 }, to: at(85) },
];

test.each([0, 1])(
  "a gap (in namespace %i) keeps its date if the clock is later stepped back and corrected",
  (id) => {
    const more = { ...hole(id), namespaces: [namespace({ n: 1 })], steps: STEPPED_BACK_AND_CORRECTED };
    expect(periodsOf(stream("a", [60, 10], 100, more))).toBe("10-30 60-80 85-100");
  },
);

test.each([
  ["before", at(30), 30_000],
  ["while", { ...at(82), ms: 2_000 }, 80_000],
])("a deletion %s the clock is stepped back is not dated earlier", (_, from, ms) => {
  const { catalog } = archiveWith(
    stream("a", [10], 100, {
      namespaces: [namespace(), namespace({ id: 2, name: "carts", absentSince: from })],
      gaps: [{ namespace: 2, from, toStamp: LATEST }],
      steps: STEPPED_BACK_AND_CORRECTED,
    }),
  );
  expect(lifetimeOf(catalog, 2).toMs).toBe(ms - 1);
});

test("a stream that was down does not revive a namespace that another stream has already forgotten", () => {
  const [old, reused] = [
    namespace({ id: 2, name: "carts", absentSince: at(20) }),
    namespace({ id: 3, name: "carts" }),
  ];
  const { catalog } = archiveWith([
    ...stream("a", [60], 100, { namespaces: [namespace(), reused], lastNamespaceId: 3 }),
    ...stream("b", [10], 100, {
      namespaces: [namespace(), old, reused],
      gaps: [{ namespace: 2, from: at(90), toStamp: LATEST }],
    }),
  ]);
  expect(namespacesNamed(catalog, null, 70_000).map(({ id }) => id)).toEqual([1, 3]);
});

test("a namespace that the backup never saw has no complete state", () => {
  const { catalog } = archiveWith(
    stream("a", [10], 100, {
      history: historyOf({ 0: ["a"] }, null),
      namespaces: [namespace(), namespace({ id: 2, name: "carts", absentSince: at(20) })],
      gaps: [{ namespace: 2, from: at(90), toStamp: LATEST }],
    }),
  );
  expect(restorablePeriods(catalog, { ...SCOPE, namespace: "carts" })).toEqual([]);
});

test.each([
  ["a jump of the stamps does not take a confirmation back", { ...at(70), ms: 51_000 }, 50_000],
  ["a confirmation follows a clock that was stepped back", { ...at(70), ms: 20_000 }, 15_000],
])("%s", (_, asked, throughMs) => {
  const lag = { region: "b", oldestMs: 0, timelyMs: 0, repairMs: 0 };
  const history = withConfirmation(withConfirmation(NO_HISTORY, at(50), lag), asked, {
    ...lag,
    oldestMs: 5_000,
  });
  expect(confirmationOf(history, "b").through.ms).toBe(throughMs);
});

test("a confirmation counts even if only the shorter fork of a log has it", () => {
  const confirmedUntil = (second: number): StreamHistory => ({
    ...historyOf({ 0: ["a", "b"] }, null),
    confirmations: [{ region: "b", through: at(second), delays: [] }],
  });
  const fork = chunk(1, 90_000, { id: 2, history: confirmedUntil(50) });
  expect(periodsOf([...stream("a", [10], 100, { history: confirmedUntil(40) }), fork])).toBe("10-50");
});

/** Region a is the only writer, and has the only backup, from 10 to 100. */
test.each<[string, Record<string, number>, string[] | null, string, string]>([
  ["its only other region is silent", { b: 40 }, null, "10-40", "10-40"],
  ["its only other region is back", { b: 100 }, null, "10-100", "10-100"],
  ["one of two other regions is silent", { b: 40, c: 100 }, null, "10-100", "10-100"],
  ["both other regions are silent", { b: 40, c: 60 }, null, "10-60", "10-60"],
  ["a region is silent that does not store the namespace", { b: 40 }, ["a"], "10-40", "10-100"],
  ["the namespace's only other region is silent", { b: 40, c: 100 }, ["a", "b"], "10-40", "10-40"],
  ["a region that was added at 30 has never answered", { b: 0 }, null, "10-30", "10-30"],
])("the only writer may have been declared lost: %s", (_, heard, stored, ofCluster, ofNamespace) => {
  const names = ["a", ...Object.keys(heard)];
  const regions = names.map((name, id) => ({ name, firstId: id, lastId: id, isAdded: true }));
  const history = {
    layouts: historyOf({ 0: ["a"] }, null).layouts.map((layout) => ({
      ...layout,
      regions,
      confirmedMs: 30_000,
      changed: layout.changed.map((settings) => ({ ...settings, regions: stored })),
    })),
    confirmations: Object.entries(heard).map(([region, second]) => ({
      region,
      through: at(second),
      delays: second === 100 ? [{ from: at(40), to: at(70) }] : [],
    })),
    silentMs: 0,
  };
  const objects = stream("a", [10], 100, { history });
  const { catalog } = archiveWith(objects);
  const [named] = restorablePeriods(catalog, { ...SCOPE, namespace: "default" });
  expect([periodsOf(objects), `10-${(named?.toMs ?? 0) / 1_000}`]).toEqual([ofCluster, ofNamespace]);
  expect(isRestored(catalog, LATEST)).toBe(ofCluster === "10-100");
});

test("a new region that never answers does not make the time before it was added unrestorable", () => {
  const { layouts } = historyOf({ 0: ["a"], 50: ["a", "b"] }, null);
  const history = {
    ...NO_HISTORY,
    layouts: layouts.map((layout, index) => ({
      ...layout,
      regions: ["a", "b"].map((name, id) => ({ name, firstId: id, lastId: id, isAdded: id <= index })),
    })),
  };
  expect(periodsOf(stream("a", [10], 100, { history }))).toBe("10-50");
});

test("one region's backup can take over from another's", () => {
  const history = historyOf({ 0: ["a", "b"] }, null);
  expect(periodsOf([...stream("a", [10], 60, { history }), ...stream("b", [50], 100, { history })])).toBe(
    "10-100",
  );
});

test.each<[string, Record<number, string[]>, readonly [number, number], string]>([
  ["before it was added", { 0: ["a"], 50: ["a", "b"] }, [0, 50], "10-100"],
  ["after it was removed", { 0: ["a", "b"], 50: ["a"] }, [49, 999], "10-100"],
  ["long after it was added", { 0: ["a"], 50: ["a", "b"] }, [0, 60], "10-50 60-100"],
])("a region has not confirmed its writes %s", (_, writers, cut, periods) => {
  expect(periodsOf(stream("a", [10], 100, { history: historyOf(writers, cut) }))).toBe(periods);
});

test("a namespace that only a second region serves is skipped until that region's first snapshot is complete", () => {
  const listing = (absentSince: JournalTime | null) => ({
    namespaces: [namespace(), namespace({ id: 2, name: "far", absentSince })],
  });
  const objects = [...stream("a", [10], 100, listing(at(0))), ...stream("b", [60], 100, listing(null))];
  expect(periodsOf(objects)).toBe("60-100");
  const omissions = new Omissions();
  const request = { ...SCOPE, instants: [30_000], allowsIncomplete: false, timeText: String };
  expect(choose(archiveWith(objects).catalog, request, omissions).namespaces).toMatchObject([
    { name: "default" },
  ]);
  expect(omissions.warnings).toEqual([expect.stringContaining("namespace far was skipped")]);
});

test.each<[string, ChunkFields]>([
  ["suspects that a namespace was elsewhere", hole(1)],
  ["cannot date a namespace's departure", { namespaces: [namespace({ absentSince: at(30) })] }],
])("a second process that gets ahead, and %s, removes no restorable time", (_, more) => {
  const [first, second] = [chunk(2, 80_000, { id: 2 }), chunk(2, 100_000, { id: 3, ...more })];
  expect(periodsOf([...stream("a", [10], 20, {}), first, second])).toBe("10-80");
  expect(periodsOf([...stream("a", [10], 20, {}), second])).toBe("10-30");
});

test("a second process that gets ahead, and has noticed a deletion late, removes no restorable time", () => {
  const deleted = (checked: number, noticed: number) => ({
    namespaces: [namespace(), namespace({ id: 2, name: "carts", absentSince: at(checked) })],
    gaps: [{ namespace: 2, from: at(noticed), toStamp: LATEST }],
  });
  const first = chunk(2, 80_000, { id: 2, ...deleted(40, 40) });
  const second = chunk(2, 100_000, { id: 3, ...deleted(30, 60) });
  expect(periodsOf([...stream("a", [10], 20, {}), first, second])).toBe("10-100");
  expect(periodsOf([...stream("a", [10], 20, {}), second])).toBe("10-30 60-100");
});
