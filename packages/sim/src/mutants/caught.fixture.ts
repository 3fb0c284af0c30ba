/**
 * Tests that each mutant is caught by one of its `checkers`, in a seed that unmodified core passes. Any change to core
 * can change a seed's run, so the search starts at the seed that last caught the mutant and continues from there.
 */
import { expect, test } from "vitest";
import { type Mutant, SEEDS_MAX } from "./mutant.ts";
import { fly } from "./search.ts";

export function testAllCaught(mutants: readonly Mutant[]): void {
  test.each(mutants)("caught: $name", async (mutant) => {
    expect(await fly(mutant, mutant.seed, SEEDS_MAX)).not.toBeNull();
  });
}
