/**
 * Tests that moves neither wait nor read without need (design/moves.md#learners). All costs are counts or
 * virtual time.
 */
import * as core from "@kvorum/core";
import { expect, test } from "vitest";
import type { CoreCode } from "../environment/core-code.ts";
import { patch } from "../mutants/mutant.ts";
import {
  GrowingCluster,
  type WriteKind,
  idleJoinSpeed,
  rowsReadPerRowMoved,
  slowedByWarmUp,
  smallChangesMs,
  writesWhileCopying,
} from "./move-costs.fixture.ts";
import { testPlanted } from "./planted.fixture.ts";

const READS_MAX = 1.5;

/** A new region also waits 0.8 s for the congestion windows of its links to grow. */
function smallChanges(code: CoreCode): string[] {
  return Object.entries(smallChangesMs(code)).flatMap(([what, ms]) =>
    ms < (what === "region" ? 1_800 : 1_000) ? [] : `${what} took ${ms} ms`,
  );
}

function joinUnder(kind: WriteKind): (code: CoreCode) => string[] {
  return (code) => {
    const reads = rowsReadPerRowMoved(code, kind, 4_000);
    return reads >= 1 && reads <= READS_MAX ? [] : [`${reads} rows read for each row moved`];
  };
}

const underPlainWrites = joinUnder("plain");

testPlanted([
  {
    bug: "a new member waits to be dialed",
    problem: /join took/,
    patches: [patch("cluster/peers/dialing.ts", "hasJoined && ", "false && ")],
    run: smallChanges,
  },
  {
    bug: "moves are planned only once a second",
    problem: /took/,
    patches: [patch("membership/moves/planner.ts", "this.#hasChanged = true;", "")],
    run: smallChanges,
  },
  {
    bug: "a draining member gets no writes",
    problem: /rows read/,
    patches: [
      patch("cluster/topology/key-placement.ts", 'move.stage !== "joint"', 'move.stage === "copying"'),
    ],
    run: underPlainWrites,
  },
  {
    bug: "large leaves are read although they differ only by writes in flight",
    problem: /rows read/,
    patches: [patch("repair/antientropy/exchange.ts", "parent.rechecksLeft > 0", "false")],
    run: underPlainWrites,
  },
  {
    bug: "a learner gets no writes from other regions",
    problem: /rows read/,
    patches: [patch("repair/hints/region-delivery.ts", "learner === self", "true")],
    run: joinUnder("remote"),
    isNightly: true,
  },
  {
    bug: "a copying member gets no hints",
    problem: /missed write/,
    patches: [patch("repair/hints/hints.ts", "this.#isForLearner(target, page)", "false")],
    run: writesWhileCopying,
  },
  {
    bug: "a learner gets a write before any replica has stored it",
    problem: /refused write/,
    patches: [
      patch(
        "coordinator/write/replication.ts",
        "this.#message = message;",
        "this.#message = message; this.#sendLearner();",
      ),
    ],
    run: writesWhileCopying,
  },
]);

test("the requests of a warm-up do not count as client load", () => {
  expect(slowedByWarmUp(core)).toBe(0);
});

test("a join under load and a recovery never mispredict their size or their end by a third", () => {
  const cluster = new GrowingCluster(core, { maxBackgroundBytesPerSec: 170_000 }, { partitions: 256 });
  cluster.fill(1_000, (i) => `key-${i}`, 10_000);
  cluster.sim.pass(6_000);
  for (const kind of ["join", "recover"] as const) {
    const predictions: { bytes: number; ms: number }[] = [];
    const tookMs = cluster[kind]((ms) => {
      if (ms % 100 === 0) cluster.script.put(1, "load");
      if (ms % 1_000 !== 0) return;
      const [goal] = cluster.sim.member(4).process?.api?.status().maintenance.goals ?? [];
      if (typeof goal?.remainingMs !== "number") return;
      predictions.push({ bytes: goal.bytes + (goal.remainingBytes ?? NaN), ms: ms + goal.remainingMs });
    });
    expect(predictions.length).toBeGreaterThan(5);
    for (const { bytes, ms } of predictions) {
      expect(Math.abs(bytes / 5e6 - 1)).toBeLessThan(1 / 3);
      expect(Math.abs(ms / tookMs - 1)).toBeLessThan(1 / 3);
    }
  }
});

test("an idle join copies at least 0.8 times as fast as a recovery", () => {
  expect(idleJoinSpeed(core)).toBeGreaterThanOrEqual(0.8);
});

test.each([
  ["plain", 4_000],
  ["conditional", 500],
  ["merge", 500],
] as const)("a join under %s writes reads few rows twice, with %i keys in a leaf", (kind, leafKeys) => {
  expect(rowsReadPerRowMoved(core, kind, 16 * leafKeys)).toBeLessThanOrEqual(READS_MAX);
});
