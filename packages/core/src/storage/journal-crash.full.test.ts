/** Runs the crash search of journal-crash.test.ts with all workloads of two operations. */
import { expect, it } from "vitest";
import { searchAll } from "../fixtures/storage/journal-crash-search.fixture.ts";

it("loses no acknowledged write and can be reopened", () => {
  const search = searchAll(2);
  expect(search.violations.slice(0, 5)).toEqual([]);
  expect(search.images).toBeGreaterThan(400);
});
