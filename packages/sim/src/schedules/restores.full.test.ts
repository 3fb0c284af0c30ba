/** Tests restoring members from copies of their directories that predate the removal of some tombstones. */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { join } from "../scenarios/operator.ts";
import { RestoreSteps, keysOnDisks } from "../scenarios/restore-steps.ts";
import { restoreScenario } from "../scenarios/restores.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { testSlowPlanted } from "./planted.fixture.ts";

/**
 * Restores all five members: four from copies made before keys were purged, and one from a copy made
 * afterwards.
 */
function copiesOfAllAges(code: CoreCode): RestoreSteps {
  const restores = new RestoreSteps(code, 5);
  restores.write();
  const copies = restores.sim.ids.slice(0, 4).map((id) => restores.copy(id));
  restores.purge();
  restores.restore([...copies, restores.copy(5)]);
  return restores;
}

/** Adds `count` members, one after the other. */
function grow(restores: RestoreSteps, count: number): void {
  for (let i = 0; i < count; i++) {
    join(restores.sim, restores.sim.member(1));
    restores.settle();
  }
}

function remove(restores: RestoreSteps, member: number): void {
  const change = { kind: "remove", member, state: "leaving" } as const;
  restores.sim.member(1).process?.api?.changeMembers(change, 3_000, () => undefined);
  restores.settle();
}

/**
 * Keys are purged, then all members except the first are replaced, and the first is restored from an old
 * copy.
 */
function othersExchanged(code: CoreCode): readonly string[] {
  const restores = new RestoreSteps(code, 5, { spares: 2 });
  restores.write();
  const copy = restores.copy(1);
  restores.purge();
  grow(restores, 2);
  for (const member of [2, 3]) remove(restores, member);
  restores.restore([copy]);
  const problems = restores.judge();
  expect(restores.script.reported("copy-held")).toBe(0);
  return problems;
}

/**
 * Partitions have moved to new members. The old replicas are then restored from copies made before the moves,
 * and the new members lose their disks.
 */
function restoredAcrossMoves(code: CoreCode): readonly string[] {
  const restores = new RestoreSteps(code, 7, { spares: 4 });
  restores.write();
  const copies = [1, 2, 3].map((id) => restores.copy(id));
  grow(restores, 3);
  const heavy = { kind: "weigh", weight: 50 } as const;
  for (const member of [4, 5, 6]) {
    restores.sim.member(1).process?.api?.changeMembers({ ...heavy, member }, 3_000, () => undefined);
    restores.settle();
  }
  // Add one more member, which keeps its disk and so preserves the topology. It holds few partitions.
  grow(restores, 1);
  restores.restore([...copies, ...[4, 5, 6].map((id) => [id, null] as const)]);
  return restores.judge();
}

/**
 * Member 4 is restored from a copy that knows the last purge request, but is older than the move of some
 * partitions to it.
 */
function newerCopyBeforeMove(code: CoreCode): readonly string[] {
  const restores = new RestoreSteps(code, 5, { spares: 1 });
  restores.write();
  const copies = [1, 2, 3].map((id) => restores.copy(id));
  restores.purge();
  copies.push(restores.copy(4));
  restores.change({ kind: "weigh", member: 4, weight: 50 });
  // One more member keeps its disk, and so preserves the topology.
  grow(restores, 1);
  restores.restore(copies);
  return restores.judge();
}

/**
 * Every replica of some partitions loses its disk and starts empty. Later, an old copy of one of those disks
 * is found and restored.
 */
function copyFoundLater(code: CoreCode): readonly string[] {
  const restores = new RestoreSteps(code, 5);
  restores.write();
  const copy = restores.copy(1);
  restores.purge();
  restores.restore([1, 2, 3].map((id) => [id, null]));
  restores.settle();
  restores.restore([copy]);
  return restores.judge();
}

/**
 * Member 3 misses a write and cannot catch up, while other keys become ready to be purged. Then the other two
 * members are restored. The write must survive.
 */
function replicaBehind(code: CoreCode): readonly string[] {
  const limits = { ...new RestoreSteps(core, 3).sim.options.limits, hintsMax: 0, repairIntervalMs: 1e9 };
  const restores = new RestoreSteps(code, 3, { limits });
  const { script, sim } = restores;
  restores.write();
  sim.member(3).kill();
  // A purge request affects only its own partition, so write to the partition of a key that will be deleted.
  const missed = "{deleted-0}-missed";
  const { id } = script.ok(script.put(1, missed));
  sim.member(3).boot();
  restores.settle();
  const copies = [1, 2].map((member) => restores.copy(member));
  restores.purge();
  restores.restore(copies);
  const problems = restores.judge();
  return script.valuesAt(1, missed).includes(id) ? problems : ["a write that two replicas had is lost"];
}

testSlowPlanted([
  {
    bug: "a copy made before a move is assumed to contain the partition",
    problem: /the last copies are gone/,
    patches: [patch("membership/recovery/last-copy.ts", " && since <= history.intactEpoch", "")],
    run: newerCopyBeforeMove,
  },
  {
    bug: "an outdated copy is removed although no newer replica has its partitions",
    problem: /the last copies are gone for/,
    patches: [
      patch(
        "membership/recovery/last-copy.ts",
        "const newerReplicas =",
        "return true;\nconst newerReplicas =",
      ),
    ],
    run: (code) => copiesOfAllAges(code).judge(),
  },
  {
    bug: "new members do not learn of earlier purges",
    problem: /a restored copy resurrected/,
    patches: [patch("repair/tombstone-gc/gc-history-call.ts", "server.learn(history);", "")],
    run: othersExchanged,
  },
  {
    bug: "a restored member removes partitions that have moved away since, without handing them over",
    problem: /the last copies are gone for/,
    patches: [patch("membership/moves/moves.ts", "if (orphaned.size > 0)", "if (false)")],
    run: restoredAcrossMoves,
  },
  {
    bug: "replicas that recovered with no data are assumed to have the data of a restored copy",
    problem: /the last copies are gone for/,
    patches: [patch("membership/recovery/restore-check.ts", "lastLoss > own.lastUse", "false")],
    run: copyFoundLater,
  },
  {
    bug: "keys are purged while a replica is behind",
    problem: /a write that two replicas had is lost/,
    patches: [
      patch(
        "repair/tombstone-gc/gc-server.ts",
        "!this.#deps.isRepairedWithin(waitedMs, partitions, members)",
        "false",
      ),
    ],
    run: replicaBehind,
  },
]);

test("members that may have the last copy remove nothing and serve nothing until the operator decides", () => {
  const { script, sim } = copiesOfAllAges(core);
  const before = keysOnDisks(sim);
  sim.pass(120_000);
  expect(keysOnDisks(sim)).toEqual(before);
  const holding = sim.members.filter(({ events }) => events.has("copy-held"));
  expect(holding.length).toBeGreaterThan(0);
  for (const { id, process } of holding) {
    expect(process?.api?.status().recovery).toContain("kvorum recovery keep");
    expect(process?.api?.advice()).toMatchObject([{ kind: "keep-copy", member: `member-${id}` }]);
    expect(script.ended(script.get(id, "kept-0")).code).toBe("LOADING");
  }
});

test("a directory copied while the cluster had a single member never serves its outdated data", () => {
  const restores = new RestoreSteps(core, 3, { spares: 2 });
  const { script, sim } = restores;
  script.ok(script.put(1, "key", { replicas: 1 }));
  const copy = restores.copy(1);
  grow(restores, 2);
  const { id } = script.ok(script.put(1, "key"));
  restores.restore([copy]);
  for (let ms = 0; ms < 10_000; ms += 50) {
    const { ending, values } = script.ended(script.get(1, "key", { replicas: 1 }));
    if (ending === "ok") expect(values).toEqual([id]);
    sim.pass(50);
  }
  expect(restores.judge()).toEqual([]);
  expect(script.valuesAt(1, "key")).toEqual([id]);
});

// In the last seed, restored members copy from each other before they meet the only member that knows the
// last purge request.
test.each([...(IS_NIGHTLY ? [1, 3, 4, 5, 6, 7, 8] : []), 2, 6_500_193, 1_798_305_646_016])(
  "restore scenario, seed %i",
  (seed) => {
    expect(restoreScenario(seed, core)).toEqual([]);
  },
);
