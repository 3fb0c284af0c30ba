/**
 * A sick member, zone or region is no worse than a dead one. `scenarios/gray-failures.ts` defines the
 * property.
 */
import * as core from "@kvorum/core";
import { IS_NIGHTLY } from "@kvorum/testkit";
import { describe, expect, test } from "vitest";
import {
  GRAY_FAILURE_NAMES,
  GRAY_SETUPS,
  type GrayFailure,
  RECURRING_FAILURE_NAMES,
  needsOneRegion,
  runGrayFailure,
  runRecurringFailure,
  runSwitchedOff,
} from "../scenarios/gray-failures.ts";
import type { LoadRequest } from "../scenarios/mixed-load.ts";

/** The nightly set runs every failure in every setup. */
const IN_GATE: Readonly<Record<string, readonly GrayFailure[]>> = {
  "a member": [
    "the disk is down to its reserve",
    "disk reads fail",
    "the disk is replaced by an empty one",
    "the clock is 8 seconds fast at startup",
    "outgoing packets are lost",
  ],
  "a zone": ["fsyncs hang"],
  "one of two regions": ["the clock is a minute slow at startup"],
  "the deciding region of three": ["the disk is down to its reserve"],
};

test("a member with a full disk extends a TTL outside the deciding region", () => {
  const setup = { seed: 10430002, regions: 2, membersPerRegion: 3, part: "member", member: 4 } as const;
  expect(runGrayFailure(core, setup, "the disk is completely full")).toEqual([]);
});

describe.each(Object.entries(GRAY_SETUPS))(
  "%s does no more harm than if it were switched off",
  (name, setup) => {
    let baseline: readonly LoadRequest[] | undefined;
    test.each(IS_NIGHTLY ? GRAY_FAILURE_NAMES : (IN_GATE[name] ?? []))("when %s", (failure) => {
      baseline ??= runSwitchedOff(core, setup);
      // Without this check, a fault that also breaks the baseline would go unnoticed.
      const mayFail = (each: LoadRequest): boolean =>
        setup.part === "region" && needsOneRegion(each, setup.regions);
      expect(baseline.filter((each) => each.failure !== "" && !mayFail(each))).toEqual([]);
      expect(runGrayFailure(core, setup, failure, baseline)).toEqual([]);
    });
    // The gate has some of these in `unsteady-links.full.test.ts`.
    if (IS_NIGHTLY)
      test.each(RECURRING_FAILURE_NAMES)("in the long run, when %s", (failure) => {
        expect(runRecurringFailure(core, setup, failure)).toEqual([]);
      });
  },
);
