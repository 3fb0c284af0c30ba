import { expect, test } from "vitest";
import { DEFAULT_LIMITS } from "../../model/limits.ts";
import { slotOf } from "../../algorithms/ring/slot.ts";
import { NOW, recordOf } from "../../scenarios/forged-messages.fixture.ts";
import { recordKey } from "../../storage/keyspace.ts";
import type { RecordStore } from "../../storage/records/record-store.ts";
import { HybridClock, msOfHlc } from "../../algorithms/version/hlc.ts";
import { ManualClock } from "../../fixtures/algorithms/manual-clock.fixture.ts";
import { type StorePageDeps, storePage } from "./merge-page.ts";
import { outcomesOf } from "./record-page.ts";

const clock = new HybridClock(new ManualClock(msOfHlc(NOW)), 1_000, 0);
const key = recordKey(slotOf(Uint8Array.of(1)), 1, Uint8Array.of(1));

test.each([
  ["acknowledges a record once it is stored", 1, "OK"],
  ["does not acknowledge a record whose partition has moved meanwhile", 2, "EPOCH"],
])("a page refuses a malformed row, and %s", (_, laterSince, code) => {
  const commits: (() => void)[] = [];
  const store: Partial<RecordStore> = {
    withEntry: (_key, _whole, handler, tag) => commits.push(() => handler.onCommitted(tag, "fsync")),
    withBackgroundEntry: () => expect.unreachable("only an old page bypasses the cache"),
  };
  const placement = { sinceOf: () => 1 };
  const parts: object = { clock, store, placement, limits: DEFAULT_LIMITS, storable: () => "OK" };
  const page = {
    rows: [Uint8Array.of(0), recordOf([2], NOW)].map((value) => ({ key, value })),
    deadline: NOW,
  };
  const codes: string[] = [];
  const onEnded = (ended: readonly string[]) => codes.push(...ended);
  storePage(parts as StorePageDeps, { ...page, isCopy: false }, { epoch: 1 }, () => true, onEnded);
  expect(codes).toEqual([]);
  placement.sinceOf = () => laterSince;
  for (const commit of commits) commit();
  expect(codes).toEqual(["INVALID", code]);
});

test("a failed call's error code applies to all its rows", () => {
  expect(outcomesOf(2, "TIMEOUT", undefined)).toEqual(["TIMEOUT", "TIMEOUT"]);
});
