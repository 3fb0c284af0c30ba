/**
 * Tests the change of a namespace's policy against writes that are in flight, late, or from a member that has
 * missed it (design/versions.md#changing-a-policy).
 */
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import { policyScenario } from "../scenarios/policies.ts";
import { TrackedKeys } from "../scenarios/tracked-keys.ts";
import { ChosenWrite } from "./chosen-write.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";

/** Three members and one key. Nothing is repaired in the background. */
class Change extends ChosenWrite {
  readonly keys = new TrackedKeys(this.script);
  readonly tracked = this.keys.create(this.key);

  constructor(code: CoreCode, policy: core.ConflictPolicy = "siblings") {
    const limits = { ...core.DEFAULT_LIMITS, hintsMax: 0, repairIntervalMs: 1e9, redialMsMax: 100 };
    super(code, { members: 3, regions: 1, partitions: 16, policy, limits });
    this.keys.run(1, this.tracked, "set", { w: 3 });
  }

  /** Returns as soon as member 2 has the new policy. */
  switchTo(policy: core.ConflictPolicy): void {
    const api = this.sim.member(2).process?.api;
    api?.changeMembers({ kind: "policy", namespace: 1, policy }, 5_000, () => undefined);
    this.until("the change", () => api?.topology.namespaces[0]?.policy === policy);
  }

  heal(): void {
    this.sim.healAll();
    this.sim.pass(3_000);
  }

  /** The size of the longest ledger. A proposer's entries are copied to the other acceptors. */
  get ledgerEntries(): number {
    return Math.max(...this.sim.members.map(({ process }) => process?.api?.status().conflicts.entries ?? 0));
  }
}

/**
 * A SET at member 3 reaches the others only after an increment under the new policy. Either order of the two
 * is linearizable.
 */
function writeInFlight(learnsOfChange: boolean): (code: CoreCode) => string[] {
  return (code) => {
    const c = new Change(code);
    const held = c.hold(3, [1, 2], /REPLICATE /);
    const write = c.script.put(3, c.key, { timeoutMs: 5_000 });
    c.until("the write", () => held.isHeld);
    const { disk } = c.sim.member(3);
    if (!learnsOfChange) disk.hang("all");
    c.switchTo("merge");
    c.keys.run(1, c.tracked, "add");
    held.release();
    const isLost = c.script.ended(write).ending === "ok" && c.keys.check(1).length === 0;
    return isLost ? ["an acknowledged SET has no effect"] : [];
  };
}

/**
 * Member 3 is cut off, and still accepts a write with W = 1 after the others have deleted the key under the
 * new policy.
 */
function lateWrite(policy: core.ConflictPolicy): (code: CoreCode) => string[] {
  return (code) => {
    const c = new Change(code);
    const untouched = c.keys.create();
    c.separate([3], [1, 2]);
    c.switchTo(policy);
    c.keys.run(1, c.tracked, "delete");
    for (const key of [{ ...c.tracked }, untouched]) c.keys.run(3, key, "set", { w: 1 });
    c.heal();
    c.sim.member(2).kill();
    const problems = c.keys.check(3);
    c.keys.run(1, c.tracked, "add");
    return c.ledgerEntries > 0 ? problems : [...problems, "the late write is not in the ledger"];
  };
}

function siblings(code: CoreCode): string[] {
  const c = new Change(code);
  c.keys.run(2, c.tracked, "sibling");
  c.script.ok(c.script.put(1, "other"));
  const reads: string[] = [];
  c.script.conditional(1, "other", { change: "none", want: "record" }, ({ read }) =>
    reads.push(read?.token() ?? ""),
  );
  c.until("the read", () => reads.length > 0);
  c.switchTo("merge");
  c.keys.run(1, c.tracked, "set");
  const codes: string[] = [];
  const write = { condition: "context", operand: Buffer.from(reads.join()), change: "delete" } as const;
  c.script.conditional(1, "other", write, (result) => codes.push(result.code));
  c.until("the write", () => codes.length > 0);
  return [
    ...c.keys.check(1),
    ...(c.ledgerEntries === 2 ? [] : ["the siblings are not in the ledger"]),
    ...(codes[0] === "OK" ? [] : ["a current context is refused"]),
  ];
}

/** Under `lww`, member 3 has a value that loses to a later delete at the others. */
function unmergedLoser(code: CoreCode): string[] {
  const c = new Change(code, "lww");
  c.separate([3], [1, 2]);
  c.sim.pass(100);
  c.keys.run(3, c.tracked, "set", { w: 1 });
  c.keys.run(1, c.tracked, "delete");
  c.switchTo("merge");
  c.heal();
  c.sim.member(2).kill();
  return c.keys.check(3);
}

/** Each member always has a write in flight. */
function underLoad(code: CoreCode): string[] {
  const c = new Change(code);
  const clients = c.sim.ids.map((member) => ({ member, key: c.keys.create(), sinceMs: 0 }));
  const problems = new Set<string>();
  for (const { disk } of c.sim.members) disk.slowness = 30;
  c.sim
    .member(2)
    .process?.api?.changeMembers({ kind: "policy", namespace: 1, policy: "strong" }, 5_000, () => undefined);
  for (let ms = 0; ms < 1_000; ms++) {
    for (const client of clients) {
      if (ms - client.sinceMs > 600) problems.add("a write waits for more than 600 ms");
      if (client.key.code === "") continue;
      if (client.key.code !== "OK") problems.add(`a write ends in ${client.key.code}`);
      client.sinceMs = ms;
      c.keys.start(client.member, client.key, "set");
    }
    c.sim.pass(1);
  }
  if (c.sim.latestTopology.namespaces[0]?.policy !== "strong") problems.add("the policy is unchanged");
  c.sim.pass(200);
  return [...problems, ...c.keys.check(1)];
}

const lateUnderMerge = lateWrite("merge");
const fromLwwToRegions = (code: CoreCode): readonly string[] => policyScenario(6, code);

test("a namespace that became strong outlives its first region", () => {
  expect(policyScenario(9, core)).toEqual([]);
});

test("a late write is logged in the ledger under merge", () => {
  expect(lateUnderMerge(core)).toEqual([]);
});

testPlanted([
  {
    bug: "the change fences no partition",
    problem: /an acknowledged SET has no effect/,
    patches: [
      patch("cluster/topology/policy-change.ts", "fencedIn(preferenceLists, epoch + 1)", "preferenceLists"),
    ],
    run: writeInFlight(false),
  },
  {
    bug: "a plain write is sent again after the change",
    problem: /an acknowledged SET has no effect/,
    patches: [
      patch("coordinator/write/replicated-write.ts", "placement.hasChangedPolicy(namespace)", "false"),
    ],
    run: writeInFlight(true),
  },
  {
    bug: "a late write undoes a delete under strong",
    problem: /at member 3, and not null/,
    patches: [patch("coordinator/cas/batch-rules.ts", "placement.hasChangedPolicy(namespace)", "false")],
    run: lateWrite("strong"),
  },
  {
    bug: "old siblings are discarded silently",
    problem: /the siblings are not in the ledger/,
    patches: [
      patch(
        "coordinator/cas/merge-write.ts",
        "if (edited === null) return siblings;",
        "if (edited === null) return [];",
      ),
    ],
    run: siblings,
  },
  {
    bug: "a context from before the change never matches",
    problem: /a current context is refused/,
    patches: [patch("coordinator/cas/evaluate.ts", "isMergeRecord(record)", "true")],
    run: siblings,
  },
  {
    bug: "old records are no longer read as lww",
    problem: /at member 3, and not null/,
    patches: [patch("cluster/topology/key-placement.ts", "info?.formerPolicy ?? ", "")],
    run: unmergedLoser,
  },
  {
    bug: "lww drops the siblings of merge",
    problem: /at member 5, and not/,
    patches: [patch("replication/ledger/conflict-ledger.ts", "isMergeRecord(record) ||", "")],
    run: fromLwwToRegions,
  },
  {
    bug: "an old value counts as a write of each region that builds on it",
    problem: /at member 5, and not/,
    patches: [
      patch(
        "coordinator/cas/evaluate.ts",
        "asMergeVersion(versionsOf(record)",
        "asMergeVersion(versionsOf(record).map((v) => (v.merge ? v : { ...v, dot: { ...v.dot, clock: rules.issue(0) } }))",
      ),
    ],
    run: fromLwwToRegions,
  },
  {
    bug: "writes are not paused",
    problem: /a write ends in/,
    patches: [patch("coordinator/coordinator.ts", "this.writePause.covers(namespace)", "false")],
    run: underLoad,
  },
  {
    bug: "the pause outlasts the change",
    problem: /a write waits/,
    patches: [patch("member/member.ts", "this.#coordinator.writePause.onTopology();", "")],
    run: underLoad,
  },
]);
