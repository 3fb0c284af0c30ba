import { expect, test } from "vitest";
import {
  EMPTY_BYTES,
  type ExportRequest,
  type JournalChange,
  SLOTS,
  latin1Decode,
} from "@kvorum/core/for-backup";
import { BLANK_STATE, latin1Encode } from "@kvorum/core/testing";
import { STREAM, archiveOf, atOnce, finish, written, spillOf } from "./fixtures/archive.fixture.ts";
import { readCatalog } from "./catalog.ts";
import {
  archiveWith,
  snapshot,
  chunk,
  namespace,
  pageOf,
  rowOf,
  setWritten,
} from "./fixtures/objects.fixture.ts";
import { Omissions } from "./omissions.ts";
import { LATEST } from "./plan.ts";
import { type LeadDeps, leadRestore } from "./lead-restore.ts";
import { Restore } from "./restore.ts";
import { TargetReader } from "./target-reader.ts";
import { undoOf } from "./values.ts";

/** The keys `b`, `c` and `a` are in the slots 3,300, 7,365 and 15,495. */
const [B, C, A] = [written(2_000, "b", "v"), written(2_000, "c", "v|w"), written(2_000, "a", "v")];
const [EXPIRING, DELETED] = [written(2_000, "e", "v", { expiryMs: 4_000 }), written(2_000, "d", "")];
const USUAL = {
  archive: archiveOf([B, C, A, EXPIRING, DELETED, written(6_000, "b", "later")]),
  instant: 5_000,
  noteEveryMs: 0,
  prefix: EMPTY_BYTES,
  namespaces: [namespace()],
  // The target. A client writes `meanwhile` once the restore has begun, and the note of `lostShare` is not
  // stored.
  existing: [namespace()],
  nowMs: 3_000,
  stored: new Array<JournalChange>(),
  meanwhile: new Array<JournalChange>(),
  note: "",
  lostShare: -1,
};
const ALONE = { isFirst: true, reach: () => atOnce(null) };
type Setting = Partial<typeof USUAL>;

/** The target after an earlier run that has written only `B`, and has recorded the progress `done`. */
function after(done: number, { groups = 1, refused = 0, extent = 9_000, incomplete = 0 } = {}): Setting {
  return { stored: [B], note: `5000 5000 ${done} ${groups} ${refused} ${extent} ${incomplete}` };
}

function restored(setting: Setting) {
  const given = { ...USUAL, ...setting, omissions: new Omissions(), keyText: latin1Decode };
  const seen = { writes: new Array<string>(), shares: new Array<number>(), pages: 0 };
  const target: LeadDeps["target"] = {
    nowMs: () => given.nowMs,
    namespaces: () => atOnce(given.existing),
    prepare: (source) => atOnce(given.existing[0] ?? source),
    export: ({ from }) => atOnce(pageOf(given.stored.concat(seen.pages++ > 0 ? given.meanwhile : []), from)),
    write: (_, keys) => atOnce(void seen.writes.push(...keys.map(({ key }) => latin1Decode(key)))),
    flush: () => atOnce(0),
    note: () => atOnce(given.note),
    replaceNote(_, before, next) {
      const share = Number(next.split(" ")[2]);
      if (before !== given.note || share === given.lostShare) return atOnce(given.note);
      seen.shares.push(share);
      return atOnce((given.note = next));
    },
  };
  const choice = { namespaces: given.namespaces, atMs: 5_000, completeMs: 5_000, isComplete: true };
  const spill = spillOf();
  const source = { archiveId: "test", catalog: finish(readCatalog(given.archive)), choice, ...STREAM };
  const deps = { ...given, ...source, into: null, target, spill, onProgress: () => undefined };
  const counts = finish(leadRestore({ ...deps, workers: [new Restore(deps)], machines: ALONE }));
  const omitted = given.omissions.keys.flatMap(({ keys }) => keys.map(({ key }) => latin1Decode(key)));
  return { ...seen, ...counts, omitted, note: given.note };
}

const EXPIRED = { archive: archiveOf([B, written(2_000, "e", "v", { expiryMs: 6_000 })]), nowMs: 7_000 };
const EMPTIED = archiveWith([
  snapshot(3_000, {}, { rows: [rowOf(B)] }),
  snapshot(6_000),
  chunk(1, 5_000),
]).archive;

test.each<[string, Setting, Partial<ReturnType<typeof restored>>]>([
  [
    "counts only live keys",
    { stored: [written(1, "x", "")] },
    { written: 3, present: 0, expired: 0, omitted: [] },
  ],
  ["does not search a namespace that it has yet to create", { existing: [] }, { pages: 1 }],
  ["ignores keys outside its prefix", { stored: [B], prefix: latin1Encode("a") }, { writes: ["a"] }],
  ["names the keys that lose siblings", { existing: [namespace({ policy: "lww" })] }, { omitted: ["c"] }],
  [
    "names a key that cannot be decoded, and restores the others",
    { archive: archiveOf([B, A, written(2_000, "c", "v", { merge: BLANK_STATE })]) },
    { writes: ["b", "a"], omitted: ["c"] },
  ],
  ["does not touch a client's copy of an expired value", { meanwhile: [EXPIRING] }, { omitted: ["e"] }],
  ["of the latest state ignores older bases", { archive: EMPTIED, instant: LATEST }, { writes: [] }],
  ["always records its start and its end", { noteEveryMs: 1_000 }, { shares: [0, 1] }],
  [
    "keeps recording progress after one update failed",
    { lostShare: 3_300 / SLOTS },
    { note: "5000 5000 1 1 0 9000 0" },
  ],
  ["writes the keys that an earlier run had not reached", after(0.25), { writes: ["c", "a"], present: 1 }],
  ["ignores the progress of a run with other groups", after(0.5, { groups: 2 }), { writes: ["c", "a"] }],
  [
    "retries rejected keys, and its recorded progress never decreases",
    after(1, { refused: 2 }),
    { written: 2, shares: [1] },
  ],
  ["from a grown archive misses no expired key", after(1, { refused: 2, extent: 8_000 }), { written: 2 }],
  ["that is repeated counts an expired key once", { ...after(1), ...EXPIRED }, { expired: 1 }],
])("a restore %s", (_, setting, expected) => {
  expect(restored(setting)).toMatchObject(expected);
});

test.each<[string, Setting, string]>([
  ["a progress note for a different restore point", { instant: 4_000 }, "it contains the key b"],
  ["a malformed note", { note: "5000", prefix: latin1Encode("b") }, "under the prefix b is not empty"],
  [
    "a missing namespace",
    { namespaces: [namespace(), namespace({ id: 2, name: "gone" })] },
    "contains the key b",
  ],
  ["a missing key after a finished run", after(1, { groups: 2 }), "a client has deleted keys, such as c"],
  [
    "a missing key that was archived last",
    { instant: LATEST, note: `${LATEST} 1500 1 1 0 9000 0` },
    "a client has deleted keys, such as c",
  ],
  [
    "a missing key after a run from an incomplete archive",
    after(1, { incomplete: 1 }),
    "which was incomplete, has gained data, or a client has deleted",
  ],
  ["another type", { stored: [written(1, "b", "v", { type: "set" })] }, "a client has written b"],
  ["another expiry", { stored: [written(1, "b", "v", { expiryMs: 9_000 })] }, "a client has written b"],
])("a repeated restore refuses a target with %s", (_, setting, text) => {
  expect(() => restored({ ...after(0), ...setting })).toThrow(text);
});

test("a repeated restore recognizes its own join of records that no member has stored together", () => {
  const made = (ms: number, members: string) => ({
    ...written(ms, "b", "v"),
    record: setWritten(ms, members),
  });
  const namespaces = [namespace({ policy: "merge" })];
  const setting = {
    archive: archiveOf([made(2_000, "w"), made(6_000, "x"), made(7_000, "y"), made(8_000, "z")]),
    namespaces,
    existing: namespaces,
    instant: LATEST,
    note: `${LATEST} 5000 1 1 0 8000 0`,
  };
  expect(restored({ ...setting, stored: [made(1, "w x z")] })).toMatchObject({ writes: ["b"], omitted: [] });
  expect(() => restored({ ...setting, stored: [made(1, "x z")] })).toThrow("a client has written b");
});

test.each([1, 2])(
  "a repeated restore finds its keys if batches end within a slot, and the target's namespace has the ID %i",
  (id) => {
    // A key that ends in 2 is in the second namespace.
    const inNamespace = (ending: number) =>
      ["{a}x", "{a}y", "{a}z"].map((key) => written(2_000, `${key}${ending}`, "v"));
    const archived = inNamespace(3 - id);
    const stored = archived.map((change) => ({ ...change, storageKey: change.storageKey.with(4, id) }));
    const setting = {
      archive: archiveOf(archived),
      namespaces: [namespace({ id: 3 - id })],
      existing: [namespace({ id })],
    };
    expect(restored({ ...after(1), ...setting, stored })).toMatchObject({ present: 3, writes: [] });
  },
);

test("the target is read page by page, and no further than needed", () => {
  const asked: number[] = [];
  const read = (request: ExportRequest) => {
    asked.push(request.namespace);
    return atOnce(pageOf([B, C, A], request.from));
  };
  const reader = new TargetReader({ export: read }, { id: 1, name: "default", policy: "lww" }, STREAM.slots);
  for (const rows of [[rowOf(B)], [rowOf(C)], null]) expect(finish(reader.next(A.storageKey))).toEqual(rows);
  expect(asked).toEqual([1, 1]);
});

test("an undo reverts a new sibling and a new expiry, and skips an unchanged key", () => {
  const states = [C, EXPIRING, B].map(({ record }) => undoOf([B.record, record, record], "siblings", 0));
  expect(states.map((undo) => undo?.after.length)).toEqual([2, 1, undefined]);
});
