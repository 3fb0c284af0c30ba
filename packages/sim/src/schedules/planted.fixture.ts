/**
 * Tests scripted schedules, which are meant for bugs that random seeds rarely reach. Each must pass with the
 * real core, and fail in the expected way with its bug. The second run is how a schedule asserts that it
 * still reaches its state: after a change of timing, it could otherwise pass without testing anything.
 */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { type Patch, loadPatchedCore, patchedSources } from "../mutants/patched-core.ts";
import type { CoreCode } from "../environment/core-code.ts";

export interface PlantedSchedule {
  readonly bug: string;
  readonly patches: readonly Patch[];
  /** Runs the schedule on `code`, and returns a description of each problem found. */
  readonly run: (code: CoreCode) => readonly string[];
  /**
   * Matches the problem that the bug must cause. Any other problem would not show that the intended check
   * works.
   */
  readonly problem: RegExp;
  /**
   * Leaves the schedule to the nightly set. Only for a bug that harms no data, or that another test of the
   * gate catches.
   */
  readonly isNightly?: boolean;
}

export function testPlanted(schedules: readonly PlantedSchedule[]): void {
  register(schedules, true);
}

/** For schedules that take long: the gate runs them with the real core, and only the nightly set plants. */
export function testSlowPlanted(schedules: readonly PlantedSchedule[]): void {
  register(schedules, false);
}

function register(schedules: readonly PlantedSchedule[], isPlantedInGate: boolean): void {
  const due = schedules.filter(({ isNightly = false }) => IS_NIGHTLY || !isNightly);
  const distinct = due.filter(({ run }, at) => due.findIndex((other) => other.run === run) === at);
  test.each(distinct)("guards against: $bug", ({ run }) => {
    expect(run(core)).toEqual([]);
  });
  test("the planted bugs apply to the current source of core", () => {
    for (const { patches } of schedules) expect(() => patchedSources(patches)).not.toThrow();
  });
  // The gate plants one bug for each schedule, because that is enough to show that it reaches its state.
  const inGate = isPlantedInGate ? distinct : [];
  test.each(IS_NIGHTLY ? due : inGate)("planted: $bug", async ({ patches, run, problem }) => {
    expect(run(await loadPatchedCore(patches))).toContainEqual(expect.stringMatching(problem));
  });
}
