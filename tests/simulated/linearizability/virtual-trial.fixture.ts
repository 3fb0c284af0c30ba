/** Executes plans on a simulated cluster, and checks the histories for linearizability. */
import { Prng } from "@kvorum/core";
import { expect, vi } from "vitest";
import { CommandChecker } from "./checker.fixture.ts";
import { type CommandPlan, PlanGenerator } from "./plans.fixture.ts";
import { PlanRunner } from "./plan-runner.fixture.ts";
import { type Family, SIBLINGS, SIBLINGS_ANYWHERE, STRINGS } from "../../fixtures/samples.fixture.ts";
import { type VirtualClusterOptions, VirtualCluster } from "../../fixtures/virtual-cluster.fixture.ts";

/**
 * Number of histories that run concurrently, each on its own key. Sharing heartbeats and fsyncs makes the
 * test faster.
 */
const CONCURRENCY = 64;

/** The checker is shared by all tests of a process, because its reference model caches its results. */
export const CHECKER = new CommandChecker();

export interface Trial extends VirtualClusterOptions {
  readonly seed: number;
  /** The members that clients connect to. Default: all. */
  readonly asked?: readonly number[];
  /** Default: the strings. */
  readonly family?: Family;
  /** Starts injecting faults. Called before the histories begin. */
  readonly disturb?: (cluster: VirtualCluster) => void;
}

/**
 * Runs the plans on a new simulated cluster, and returns a description of each history that is not
 * linearizable.
 */
export function violationsOf(
  trial: Trial,
  plansOf: (planner: PlanGenerator) => readonly CommandPlan[],
): string[] {
  const cluster = new VirtualCluster(trial);
  // SPOP and scripts draw from the host's randomness, which is seeded here so that a failure can be repeated.
  const draws = new Prng(trial.seed).fork("programs");
  vi.spyOn(Math, "random").mockImplementation(() => draws.u32() / 2 ** 32);
  const { seed, asked = cluster.sim.ids, delayUs = 300, syncUs = 500 } = trial;
  // With faults a member may be down, so the final read cannot ask all replicas.
  const last = [trial.disturb === undefined ? SIBLINGS_ANYWHERE : SIBLINGS];
  const choices = { ...(trial.family ?? STRINGS), members: asked, spreadUs: 8 * delayUs + 4 * syncUs, last };
  const plans = plansOf(new PlanGenerator(new Prng(seed).fork("plans"), choices));
  trial.disturb?.(cluster);
  const runner = new PlanRunner(cluster);
  return CHECKER.violations(
    cluster.run((done) =>
      runner.play(plans, trial.regions === undefined ? CONCURRENCY : 8 * CONCURRENCY, done),
    ),
  );
}

/** Asserts that there are no violations. The failure message shows the five shortest in full. */
export function expectNone(violations: readonly string[]): void {
  const shortest = violations.toSorted((a, b) => a.length - b.length).slice(0, 5);
  expect(violations.length, `histories that break the rules:\n${shortest.join("\n")}\n`).toBe(0);
}
