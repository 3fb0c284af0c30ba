/**
 * Tests adding and removing regions, for a cluster and for a namespace. Background replication is off, so only the data
 * that the change itself copies crosses between regions.
 */
import { DEFAULT_LIMITS } from "@kvorum/core";
import { patch } from "../mutants/mutant.ts";
import type { CoreCode } from "../environment/core-code.ts";
import { testPlanted } from "./planted.fixture.ts";
import { addRegion, change, takeOver } from "./regions.fixture.ts";
import { RegionalKeys } from "../scenarios/regional-keys.ts";
import { Script } from "../scenarios/script.ts";

const LIMITS = {
  ...DEFAULT_LIMITS,
  repairIntervalMs: 1e9,
  regionRepairIntervalMs: 1e9,
  regionWindowMax: 0,
  hintsMax: 0,
  readRepairsMax: 0,
  scrubIntervalMs: 0,
};
const KEYS = 30;

/**
 * Lists the keys that each member reads wrongly: every third key was deleted and must be absent, and all others must be present.
 */
function lacking(script: Script, members: readonly number[]): readonly string[] {
  return Array.from({ length: KEYS }, (_, i) => `key-${i}`).flatMap((key, i) =>
    members
      .filter((member) => (script.ok(script.get(member, key)).values.length === 0) !== (i % 3 === 0))
      .map((member) => `${key} at ${member}`),
  );
}

function write(script: Script, member: number): void {
  for (let i = 0; i < KEYS; i++) {
    script.ok(script.put(member, `key-${i}`));
    if (i % 3 === 0) script.ok(script.remove(member, `key-${i}`));
  }
}

function grow(code: CoreCode): readonly string[] {
  const script = new Script({ members: 6, code, change: { replicas: 3, spares: 3, limits: LIMITS } });
  const { sim } = script;
  sim.boot();
  if (!sim.passUntil(60_000, () => sim.isFullyUp([1, 2, 3]))) throw new Error("the cluster did not form");
  write(script, 1);
  addRegion(script, "far", [4, 5, 6]);
  const isServing = (): boolean => sim.latestTopology.regions[1]?.change === undefined;
  if (!sim.passUntil(60_000, () => isServing() && sim.isSettled(sim.memberIds)))
    throw new Error("the region does not get its data");
  return lacking(script, [1, 4, 5, 6]);
}

function shrink(code: CoreCode): readonly string[] {
  const script = new Script({ members: 6, code, change: { replicas: 3, regions: 2, limits: LIMITS } });
  const { sim } = script;
  script.form();
  takeOver(script, 1, "region-2");
  write(script, 1);
  change(script, 1, { kind: "remove-region", region: "region-1" });
  const isGone = (): boolean => sim.latestTopology.regions.length === 1;
  if (!sim.passUntil(60_000, isGone)) throw new Error("the region does not leave");
  sim.pass(10_000);
  return lacking(script, [4, 5, 6]);
}

/** A namespace stored in one region is extended to the other region. */
function spread(code: CoreCode): readonly string[] {
  const script = new Script({ members: 6, code, change: { replicas: 3, regions: 2, limits: LIMITS } });
  const { sim } = script;
  script.form();
  const keys = new RegionalKeys(sim, ["region-1"]);
  keys.create(1);
  for (let i = 0; i < KEYS; i++) keys.write(1 + (i % 3));
  sim.pass(5_000);
  for (let i = 0; i < KEYS; i += 3) keys.remove(1);
  keys.place(4, ["region-1", "region-2"]);
  sim.pass(1_000);
  if (!sim.passUntil(60_000, () => keys.waits === "")) throw new Error(`the region waits: ${keys.waits}`);
  return keys.judge([4, 5, 6]);
}

/** A namespace is removed from a region that has acknowledged writes to it. */
function gather(code: CoreCode): readonly string[] {
  const limits = { ...LIMITS, timeoutMsMax: 5_000, recordAgeMsMax: 15_000 };
  const script = new Script({ members: 6, code, change: { replicas: 3, regions: 2, limits } });
  const { sim } = script;
  script.form();
  const keys = new RegionalKeys(sim, ["region-1", "region-2"]);
  keys.create(1);
  for (let i = 0; i < KEYS; i++) keys.write(4 + (i % 3));
  sim.pass(5_000);
  for (let i = 0; i < KEYS; i += 3) keys.remove(4);
  sim.pass(5_000);
  keys.place(1, ["region-1"]);
  sim.pass(1_000);
  if (!sim.passUntil(120_000, () => keys.waits === "")) throw new Error(`the region waits: ${keys.waits}`);
  return keys.judge(sim.memberIds);
}

const isReadyAtOnce = patch(
  "membership/moves/handover-sync.ts",
  "peer === self || log.isIntactSince(",
  "true || log.isIntactSince(",
);

testPlanted([
  {
    bug: "a region serves before it has its data",
    problem: /key-\d+ at \d/,
    patches: [isReadyAtOnce],
    run: grow,
  },
  {
    bug: "a region serves a namespace before it has its data",
    problem: /was written, and member/,
    patches: [isReadyAtOnce],
    run: spread,
  },
  {
    bug: "a region drops a namespace before other regions have its acknowledged writes",
    problem: /was written, and member/,
    patches: [isReadyAtOnce],
    run: gather,
  },
  {
    bug: "a region reports that it has dropped a namespace before deleting its keys",
    problem: /holds keys of apart, which its region does not have/,
    patches: [patch("membership/moves/cleanup-pass.ts", "isGone(namespaceOfRow(borrowed, value))", "false")],
    run: gather,
  },
  {
    bug: "a region leaves before other regions have its acknowledged writes",
    problem: /key-\d+ at \d/,
    patches: [isReadyAtOnce],
    run: shrink,
  },
]);
