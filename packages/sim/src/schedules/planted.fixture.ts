/**
 * Runs a scripted schedule twice: it must pass with the real core, and fail with a planted bug. Meant for bugs that
 * random seeds rarely reach.
 */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { expect, test } from "vitest";
import { type Patch, loadPatchedCore } from "../mutants/patched-core.ts";
import type { CoreCode } from "../world/core-code.ts";

export interface Schedule {
  readonly bug: string;
  readonly patches: readonly Patch[];
  /** Runs the schedule on `code`, and returns a description of each problem found. */
  readonly run: (code: CoreCode) => readonly string[];
}

export function testPlanted(schedules: readonly Schedule[]): void {
  test.each(schedules)("planted: $bug", async ({ patches, run }) => {
    expect(run(core)).toEqual([]);
    if (IS_NIGHTLY) expect(run(await loadPatchedCore(patches))).not.toEqual([]);
  });
}
