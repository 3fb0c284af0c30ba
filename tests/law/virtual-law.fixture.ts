/** Plays plans on a simulated cluster, and judges them. */
import { Prng } from "@kvorum/core";
import { expect } from "vitest";
import { Judge } from "./judge.fixture.ts";
import { type Plan, Planner } from "./plans.fixture.ts";
import { Player } from "./play.fixture.ts";
import { SAMPLES, SIBLINGS, SIBLINGS_ANYWHERE } from "./samples.fixture.ts";
import { type VirtualChoices, VirtualSite } from "./virtual-site.fixture.ts";

/** So many histories run at the same time, each on its key. They share the cluster's heartbeats and fsyncs, which saves time. */
const LANES = 64;

/** One for all tests of a process, because its reference remembers what it has run. */
export const JUDGE = new Judge();

export interface Trial extends VirtualChoices {
  /** The members that have clients; all, unless given. */
  readonly asked?: readonly number[];
  /** Does something to the cluster, before the histories begin. */
  readonly disturb?: (site: VirtualSite) => void;
}

/** A description of each history that breaks the law. */
export function violationsOf(trial: Trial, plansOf: (planner: Planner) => readonly Plan[]): string[] {
  const site = new VirtualSite(trial);
  const { seed, asked = site.world.ids, delayUs = 300, syncUs = 500 } = trial;
  // A member that is disturbed may be away.
  const last = [trial.disturb === undefined ? SIBLINGS_ANYWHERE : SIBLINGS];
  const choices = { members: asked, spreadUs: 8 * delayUs + 4 * syncUs, samples: SAMPLES, last };
  const plans = plansOf(new Planner(new Prng(seed).fork("plans"), choices));
  trial.disturb?.(site);
  const player = new Player(site);
  return JUDGE.violations(
    site.run((done) => player.play(plans, trial.regions === undefined ? LANES : 8 * LANES, done)),
  );
}

/** Fails with the number of violations, and the shortest of them in full. */
export function expectNone(violations: readonly string[]): void {
  const shortest = violations.toSorted((a, b) => a.length - b.length).slice(0, 5);
  expect(violations.length, `histories that break the law:\n${shortest.join("\n")}\n`).toBe(0);
}
