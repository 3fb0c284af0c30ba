/**
 * Searches for a seed that catches each mutant: within `SEEDS_MAX` seeds, one of the mutant's checkers must fail on a
 * seed that passes without the mutant.
 */
import * as core from "@kvorum/core";
import { runSeed } from "../runs/run-seed.ts";
import { type Mutant, SEEDS_MAX } from "./mutant.ts";
import { MUTANTS } from "./list.ts";
import { loadPatchedCore } from "./patched-core.ts";

export interface Catch {
  readonly seed: number;
  readonly seeds: number;
  readonly checker: string;
}

/** Runs seeds from `from` on until one catches the mutant. Returns null if none of `seedsMax` seeds does. */
export async function fly(mutant: Mutant, from: number, seedsMax: number): Promise<Catch | null> {
  const code = await loadPatchedCore(mutant.patches);
  for (let tried = 0; tried < seedsMax; tried++) {
    const seed = from + tried;
    const caught = runSeed(seed, { code }).violations.find(({ checker }) =>
      mutant.checkers.includes(checker),
    );
    if (caught === undefined || runSeed(seed, { code: core }).violations.length > 0) continue;
    return { seed, seeds: tried + 1, checker: caught.checker };
  }
  return null;
}

/**
 * Prints a table of each mutant, the number of seeds needed to catch it, and the checker that did. Returns true if all were caught.
 */
export async function searchMutants(from: number, print: (line: string) => void): Promise<boolean> {
  let caught = 0;
  print(`${"planted bug".padEnd(40)} ${"seeds".padStart(5)}  caught by`);
  for (const mutant of MUTANTS) {
    const found = await fly(mutant, from, SEEDS_MAX);
    if (found !== null) caught++;
    const seeds = found === null ? `${SEEDS_MAX}` : `${found.seeds}`;
    const how = found === null ? "NOT CAUGHT" : `${found.checker} (seed ${found.seed})`;
    print(`${mutant.name.padEnd(40)} ${seeds.padStart(5)}  ${how}`);
  }
  print(`mutants: caught ${caught} of ${MUTANTS.length}`);
  return caught === MUTANTS.length;
}
