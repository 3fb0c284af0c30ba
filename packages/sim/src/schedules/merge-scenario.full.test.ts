/** Runs stress scenarios on a namespace with the policy `merge`. */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { MergeScenario } from "../scenarios/merge.ts";

/** Thirty consecutive seeds combine every cluster shape with every event. */
const SEEDS = IS_NIGHTLY ? Array.from({ length: 30 }, (_, i) => i + 1) : [23];
const reached = new Set<string>();

test.each(SEEDS)("scenario %i violates no merge rule", (seed) => {
  const scenario = new MergeScenario(seed, core);
  expect(scenario.run()).toEqual([]);
  for (const each of scenario.merges.reached) reached.add(each);
});

if (IS_NIGHTLY)
  test("the scenarios above covered the rare cases", () => {
    expect([...reached].toSorted()).toEqual([
      "freeing",
      "ledger",
      "lost write",
      "new actor",
      "purge",
      "siblings",
    ]);
  });
