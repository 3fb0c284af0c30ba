/** Runs the `deletions` scenario with three policies (design/topology.md#deleting-a-namespace). */
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { deletionScenario } from "../scenarios/deletions.ts";
import { testPlanted } from "./planted.fixture.ts";

function run(code: CoreCode): readonly string[] {
  for (const seed of [0, 6, 11]) {
    const problems = deletionScenario(seed, code);
    if (problems.length > 0) return problems;
  }
  return [];
}

testPlanted([
  {
    bug: "a new namespace gets the ID of a deleted one",
    problem: /is used again/,
    patches: [
      patch("cluster/topology/succession.ts", "topology.lastNamespaceId + 1", "namespaces.length + 1"),
    ],
    run,
  },
  {
    bug: "the cleanup overlooks a deleted namespace that had the highest ID",
    problem: /still stores/,
    patches: [
      patch(
        "membership/moves/namespace-cleanup.ts",
        "topology.lastNamespaceId",
        "topology.namespaces.at(-1).id",
      ),
    ],
    run,
  },
  {
    bug: "the hints of a deleted namespace are kept",
    problem: /still stores/,
    patches: [
      patch("repair/hints/hints.ts", "placement.isElsewhere(namespaceOfRecordKey(storageKey))", "false"),
    ],
    run,
  },
  {
    bug: "the hash trees keep the records of a deleted namespace",
    problem: /wrong hash tree/,
    patches: [
      // With a cached rank, the cleanup would subtract the records one by one.
      patch("repair/hashtree/ranks.ts", "if (known !== undefined) return known;", ""),
      patch(
        "cluster/topology/namespace-regions.ts",
        "if (next === undefined) return false;",
        "if (next === undefined) return true;",
      ),
    ],
    run,
  },
]);
