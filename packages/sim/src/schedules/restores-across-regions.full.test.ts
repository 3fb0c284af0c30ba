/**
 * Tests restoring members from copies of their directories that predate a change of the regions
 * (design/recovery.md#outdated-directories).
 */
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import { patch } from "../mutants/mutant.ts";
import { RegionalKeys } from "../scenarios/regional-keys.ts";
import { join } from "../scenarios/operator.ts";
import { RestoreSteps, keysOnDisks } from "../scenarios/restore-steps.ts";
import { restoreScenario } from "../scenarios/restores.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { testSlowPlanted } from "./planted.fixture.ts";

const [FIRST, SECOND] = ["region-1", "region-2"];

/**
 * Keys are purged in a cluster of one region. It gets a second region, and then the whole first one is
 * restored.
 */
function secondRegionAdded(code: CoreCode): readonly string[] {
  const restores = new RestoreSteps(code, 6, { regions: 2, spares: 3 });
  restores.write();
  const copies = [1, 2, 3].map((id) => restores.copy(id));
  restores.purge();
  restores.addRegion();
  restores.restore(copies);
  return restores.judge();
}

/** Keys are purged in two regions. The first region leaves, and the second is then the only one. */
function firstRegionRemoved(code: CoreCode): readonly string[] {
  const restores = new RestoreSteps(code, 6, { regions: 2 });
  restores.write();
  const copy = restores.copy(4);
  restores.purge();
  restores.removeRegion(FIRST, SECOND);
  restores.restore([copy]);
  return restores.judge();
}

/** The second region drops the namespace, keys are purged without it, and it gets the namespace again. */
function namespaceReturned(restores: RestoreSteps): RestoreSteps {
  restores.place(FIRST);
  restores.purge();
  restores.place(FIRST, SECOND);
  return restores;
}

function restoredAfterReturn(code: CoreCode): readonly string[] {
  const restores = new RestoreSteps(code, 6, { regions: 2 });
  restores.write();
  const copy = restores.copy(4);
  namespaceReturned(restores).restore([copy]);
  return restores.judge();
}

/** The only region that was asked about the keys leaves, after it has given the namespace back. */
function askedRegionRemoved(code: CoreCode): readonly string[] {
  const restores = new RestoreSteps(code, 6, { regions: 2 });
  restores.write();
  const copy = restores.copy(4);
  namespaceReturned(restores).removeRegion(FIRST, SECOND);
  restores.restore([copy]);
  return restores.judge();
}

/**
 * A member is restored while its region lacks the namespace, and stops as soon as it serves. It restarts
 * after the return.
 */
function restoredBeforeReturn(code: CoreCode): readonly string[] {
  const restores = new RestoreSteps(code, 6, { regions: 2 });
  const { sim } = restores;
  restores.write();
  const copy = restores.copy(4);
  restores.place(FIRST);
  restores.restore([copy]);
  sim.passUntil(60_000, () => sim.member(4).events.has("recovered"));
  sim.member(4).kill();
  restores.purge([1, 2, 3]);
  restores.begin({ kind: "place", namespace: 1, regions: [FIRST, SECOND] });
  sim.pass(5_000);
  sim.member(4).boot();
  return restores.judge();
}

/**
 * After the return, the second region is restored from before it dropped the namespace, and the first loses
 * three of four disks.
 */
function returnedAndLost(code: CoreCode): readonly string[] {
  const restores = new RestoreSteps(code, 8, { regions: 2 });
  restores.write();
  const copies = [5, 6, 7, 8].map((id) => restores.copy(id));
  namespaceReturned(restores).restore([...copies, ...[2, 3, 4].map((id) => [id, null] as const)]);
  return restores.judge();
}

/**
 * Restores the whole second region, which alone stores another namespace, from copies made before or after
 * the return.
 */
function wholeRegionRestored(code: CoreCode, copied: "before" | "after"): readonly string[] {
  const restores = new RestoreSteps(code, 6, { regions: 2 });
  const { script, sim } = restores;
  const own = new RegionalKeys(sim, [SECOND]);
  own.create(4);
  for (let i = 0; i < 20; i++) own.write(4);
  restores.write();
  const copy = () => [4, 5, 6].map((id) => restores.copy(id));
  const before = copy();
  namespaceReturned(restores).restore(copied === "before" ? before : copy());
  return [
    ...restores.judge(),
    ...own.judge(sim.memberIds),
    ...(script.reported("copy-held") > 0 ? ["the operator was asked for an unnecessary decision"] : []),
    ...(copied === "after" && script.reported("copy-outdated") > 0 ? ["a current copy is removed"] : []),
  ];
}

/**
 * The first members are restored while all that joined later are down: a second region, or three members of
 * their own. The copies do not know of them, so the restored members serve, and acknowledge a write. Then the
 * others return.
 */
function restoredUnaware(code: CoreCode, added: "region" | "members"): readonly string[] {
  const restores = new RestoreSteps(code, 6, { regions: added === "region" ? 2 : 1, spares: 3 });
  const { script, sim } = restores;
  const later = [4, 5, 6];
  restores.write();
  const copies = [1, 2, 3].map((id) => restores.copy(id));
  restores.purge();
  if (added === "region") restores.addRegion();
  for (const _ of added === "members" ? later : []) {
    join(sim, sim.member(1));
    restores.settle();
  }
  restores.restore(copies);
  for (const id of later) sim.member(id).kill();
  sim.passUntil(60_000, () => sim.isFullyUp([1, 2, 3]));
  const keys = Array.from({ length: 20 }, (_, i) => `meanwhile-${i}`);
  for (const key of keys) script.ok(script.put(1, key, { replicas: 3 }));
  for (const id of later) sim.member(id).boot();
  const problems = restores.judge();
  const lost = keys.filter((key) => script.valuesAt(4, key).length === 0);
  return [...problems, ...lost.map((key) => `${key} is lost`)];
}

const unawareOfRegion = (code: CoreCode): readonly string[] => restoredUnaware(code, "region");

const CURRENT_AFTER_LOSS = patch(
  "membership/recovery/restore-check.ts",
  "this.#markCurrent([...topology.preferenceLists.keys()]);",
  "history.noteCurrent(clock.reading());",
);

const NO_OMISSION = patch("repair/tombstone-gc/gc-server.ts", "this.history.noteOmission(", "void (");

/**
 * The key under which a region's purge requests are stored changes when it becomes the only region, or stops
 * being that.
 */
const FILED_UNSTABLY = [
  patch(
    "repair/tombstone-gc/gc-server.ts",
    "[regionNameOf(topology, self)]",
    "[`${topology.regions.length > 1 && topology.region}`]",
  ),
  patch("repair/tombstone-gc/gc-server.ts", "asked.add(name)", "asked.add(`${id}`)"),
  patch(
    "membership/recovery/restore-check.ts",
    "regionNameOf(this.#deps.topology, this.#deps.self)",
    "`${this.#deps.topology.regions.length > 1 && this.#deps.topology.region}`",
  ),
];

testSlowPlanted([
  {
    bug: "purge requests are stored under an unstable key, and a region is added",
    problem: /a restored copy resurrected/,
    patches: FILED_UNSTABLY,
    run: secondRegionAdded,
  },
  {
    bug: "purge requests are stored under an unstable key, and a region is removed",
    problem: /a restored copy resurrected/,
    patches: FILED_UNSTABLY,
    run: firstRegionRemoved,
  },
  {
    bug: "a purge request is not recorded for a region that lacks the namespace",
    problem: /a restored copy resurrected/,
    patches: [NO_OMISSION],
    run: restoredAfterReturn,
  },
  {
    bug: "a region that regains a namespace does not learn of the purge requests that it missed",
    problem: /a restored copy resurrected/,
    patches: [patch("repair/tombstone-gc/gc-history.ts", "this.noteOmission(omission);", ";")],
    run: askedRegionRemoved,
  },
  {
    bug: "a restored member serves before it has removed a namespace that its region has dropped",
    problem: /a restored copy resurrected/,
    patches: [patch("membership/recovery/restore-check.ts", "cleanup.uncleared()", "[]")],
    run: restoredBeforeReturn,
  },
  {
    bug: "an outdated namespace is removed although no newer replica has it",
    problem: /the last copies are gone for/,
    patches: [patch("membership/recovery/restore-check.ts", "returned.filter(() => holds(partition))", "[]")],
    run: returnedAndLost,
  },
  {
    bug: "a copy made after a region regained a namespace is treated as outdated",
    problem: /a current copy is removed/,
    patches: [
      patch("membership/moves/namespace-cleanup.ts", "this.#arrivals.set(namespace, clock.reading());", ""),
    ],
    run: (code) => wholeRegionRestored(code, "after"),
  },
  {
    bug: "restored members count as current before they have met a later region",
    problem: /a restored copy resurrected/,
    patches: [CURRENT_AFTER_LOSS],
    run: unawareOfRegion,
  },
  {
    bug: "restored members count as current before they have met later members",
    problem: /a restored copy resurrected/,
    patches: [CURRENT_AFTER_LOSS],
    run: (code) => restoredUnaware(code, "members"),
  },
  {
    bug: "a member that has served since its restore discards its data when it learns of a purge request",
    problem: /is lost/,
    patches: [patch("membership/recovery/restore-check.ts", "clock < own.lastLoss", "false")],
    run: unawareOfRegion,
  },
  {
    bug: "purge requests are stored under an unstable key (stress scenario)",
    problem: /a restored copy resurrected/,
    patches: FILED_UNSTABLY,
    run: (code) => restoreScenario(60, code),
    isNightly: true,
  },
  {
    bug: "a purge request is not recorded for a region that lacks the namespace (stress scenario)",
    problem: /a restored copy resurrected/,
    patches: [NO_OMISSION],
    run: (code) => restoreScenario(29, code),
    isNightly: true,
  },
]);

test("a copy that is outdated in one namespace keeps the other namespaces, and needs no operator decision", () => {
  expect(wholeRegionRestored(core, "before")).toEqual([]);
});

test("a restored member removes its records of a namespace that was lost with its region and then recreated", () => {
  const restores = new RestoreSteps(core, 6, { regions: 2 });
  const { sim } = restores;
  const lost = new RegionalKeys(sim, [FIRST, SECOND]);
  lost.create(1);
  for (let i = 0; i < 20; i++) lost.write(1);
  restores.write();
  const copy = restores.copy(1);
  restores.change({ kind: "decide", namespace: 2, regions: [SECOND] });
  restores.change({ kind: "place", namespace: 2, regions: [SECOND] });
  restores.loseRegion(SECOND);
  new RegionalKeys(sim, [FIRST]).create(1);
  restores.restore([copy]);
  expect(restores.judge()).toEqual([]);
  expect([...keysOnDisks(sim, [1, 2, 3])].filter((key) => key.startsWith("apart"))).toEqual([]);
});
