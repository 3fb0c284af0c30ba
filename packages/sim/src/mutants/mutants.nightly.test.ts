/** Tests that each mutant is caught by one of its `checkers`, in a run that unmodified core passes. */
import { expect, test } from "vitest";
import { MUTANTS } from "./list.ts";
import { findCatch, runsFor } from "./search.ts";

test.each(MUTANTS)("caught: $name", async (mutant) => {
  expect(await findCatch(mutant, runsFor(mutant))).not.toBeNull();
});
