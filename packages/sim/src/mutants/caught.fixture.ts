/** Tests that each mutant is caught by one of its `checkers`, in a run that unmodified core passes. */
import { expect, test } from "vitest";
import type { Mutant } from "./mutant.ts";
import { findCatch, runsFor } from "./search.ts";

export function testAllCaught(mutants: readonly Mutant[]): void {
  test.each(mutants)("caught: $name", async (mutant) => {
    expect(await findCatch(mutant, runsFor(mutant))).not.toBeNull();
  });
}
