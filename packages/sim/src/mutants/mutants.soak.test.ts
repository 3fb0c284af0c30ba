import { expect, test } from "vitest";
import { SEEDS_MAX } from "./mutant.ts";
import { MUTANTS } from "./list.ts";
import { findCatch, runsFrom } from "./search.ts";

/** Derived from the clock, so that each soak run tries new seeds. */
const from = Math.floor(Date.now() / 1000) * 1000;

test.each(MUTANTS)(`caught within ${SEEDS_MAX} seeds from ${from}: $name`, async (mutant) => {
  expect(await findCatch(mutant, runsFrom(from))).not.toBeNull();
});
