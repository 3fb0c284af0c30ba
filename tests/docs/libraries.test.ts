/** Checks that the page on libraries names the versions that `tests/processes/libraries.nightly.test.ts` runs. */
import { expect, test } from "vitest";
import { LIBRARIES } from "../processes/libraries.fixture.ts";

test("the page on libraries has the pinned versions", () => {
  expect(LIBRARIES).toHaveLength(13);
  expect(LIBRARIES.filter(({ documented, pinned }) => documented !== pinned)).toEqual([]);
});
