/** Tests how archived records of a `merge` namespace are combined and compared. */
import { expect, test } from "vitest";
import { type Bytes, EMPTY_BYTES, contextCount, latin1Decode, versionCount } from "@kvorum/core/for-backup";
import { decodeItems } from "@kvorum/core/testing";
import { setWritten } from "./fixtures/objects.fixture.ts";
import { liveValues, mergeArchived, undoOf } from "./values.ts";

test("purged incarnations of a key neither accumulate nor change its value, in any merge order", () => {
  const lives = Array.from({ length: 300 }, (_, life) => {
    const made = setWritten(10 * life + 1, "z y", life % 2 === 0 ? 10 * life + 5 : 0);
    return life % 2 === 0 ? [made] : [made, setWritten(10 * life + 2, "", 0, made)];
  });
  const records = [...lives.flat(), setWritten(4_000, "x y"), setWritten(4_001, "z")];
  for (const order of [records, records.toReversed(), [...records, ...records.slice(0, 2)]]) {
    const merged = order.reduce((held: Bytes, record) => mergeArchived(held, record));
    expect([versionCount(merged), contextCount(merged)]).toEqual([32, 256]);
    const [value = EMPTY_BYTES] = liveValues(merged, "merge", 5_000).map((version) => version.value);
    expect(decodeItems(value)?.map((member) => latin1Decode(member))).toEqual(["x", "y", "z"]);
  }
});

test("an undo treats the arrival of an older sibling as a change", () => {
  const newer = setWritten(2, "y");
  const both = mergeArchived(newer, setWritten(1, "x"));
  expect(undoOf([newer, both, both], "merge", 5)).toMatchObject({ isChangedSince: false });
  expect(undoOf([null, newer, both], "merge", 5)).toMatchObject({ isChangedSince: true });
});
